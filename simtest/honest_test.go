package simtest

import (
	"fmt"
	"net/mail"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/emersion/go-imap/v2"
	"github.com/emersion/go-msgauth/dkim"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/access"
	"posthouse/mailstore/calendars"
)

// branchStory is a company that signs its mail. praha is branch-only, and hq has its replicas.
type branchStory struct {
	replicaAdmin
	hq, plzen, praha *Office
}

func runBranchStory(t *testing.T, f func(s branchStory)) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWorld(t, three...)
		defer func() {
			w.Close()
			for _, violation := range w.violations {
				t.Error(violation)
			}
		}()
		for _, o := range w.Offices {
			o.cfg.Listen.HTTPS = netip.AddrPortFrom(o.Addr, 443).String()
		}
		w.Office("praha").isBranchOnly = true
		w.Found()

		s := branchStory{replicaAdmin{t, w, w.admin()}, w.Office("hq"), w.Office("plzen"), w.Office("praha")}
		records, err := api.DomainDNS.Call(Ctx(), s.at, apitypes.DNSRequest{})
		s.must(err)
		w.publishDKIM(s.hq, records)
		w.Until("all offices have the keys", time.Minute, w.Equal)
		f(s)
	})
}

func (s branchStory) replicateBranch() {
	s.must(api.ChangeReplicas.Do(Ctx(), s.at, apitypes.ReplicasChange{On: true}))
	s.must(api.PlaceReplicas.Do(Ctx(), s.at, apitypes.ReplicaPlacement{Office: "praha", At: "hq"}))
	time.Sleep(2 * time.Minute)
	s.await("praha", apitypes.ReplicasReplicating)
}

// loseBranch destroys praha once hq has copies of its waiting mail, and fails it over.
func (s branchStory) loseBranch() {
	time.Sleep(2 * time.Minute)
	s.w.Burn("praha")
	s.await("praha", apitypes.ReplicasHomeDown)
	s.must(api.FailOver.Do(Ctx(), s.at, apitypes.FailoverRequest{Office: "praha"}))
	time.Sleep(time.Minute)
}

// headers returns the header of each message in a user's INBOX whose subject ends as given.
func (s branchStory) headers(home *Office, address, subject string) (found []string) {
	s.t.Helper()
	user, _ := localPart(address)
	c, err := s.w.LogInAs(home.Name, user, testPassword)
	if err != nil { // a restarted office opens its ports last
		s.t.Log(err)
		return nil
	}
	defer c.Close()
	box, err := c.Select("INBOX", &imap.SelectOptions{ReadOnly: true}).Wait()
	s.must(err)
	if box.NumMessages == 0 {
		return nil
	}

	header := &imap.FetchItemBodySection{Peek: true, Specifier: imap.PartSpecifierHeader}
	items := &imap.FetchOptions{Envelope: true, BodySection: []*imap.FetchItemBodySection{header}}
	messages, err := c.Fetch(imap.SeqSet{{Start: 1}}, items).Collect()
	s.must(err)
	for _, m := range messages {
		if strings.HasSuffix(m.Envelope.Subject, subject) {
			found = append(found, string(m.FindBodySection(header)))
		}
	}
	return found
}

// awaitTrust waits for a message, and reports whether it has a warning, and whether the webmail takes its author as authenticated.
func (s branchStory) awaitTrust(home *Office, address, subject string) (isMarked, isAuthenticated bool) {
	s.t.Helper()
	var found []string
	s.w.Until(subject+" has reached "+address, 5*time.Minute, func() bool {
		found = s.headers(home, address, subject)
		return len(found) > 0
	})
	if len(found) > 1 {
		s.t.Errorf("%s has %s %d times", address, subject, len(found))
	}

	message, err := mail.ReadMessage(strings.NewReader(found[0]))
	s.must(err)
	var received []access.Field
	for _, value := range message.Header["Received"] {
		received = append(received, access.Field{Name: "Received", Value: value})
	}
	isAuthenticated, _ = access.Provenance(received, func(host string) bool { return strings.HasSuffix(host, "."+Domain) })
	return message.Header.Get(unverifiedField) != "", isAuthenticated
}

func (s branchStory) wantTrusted(home *Office, address, subject string, wantsAuthenticated bool) {
	s.t.Helper()
	isMarked, isAuthenticated := s.awaitTrust(home, address, subject)
	if isMarked || wantsAuthenticated && !isAuthenticated {
		s.t.Errorf("%s is not trusted:\n%s", subject, s.headers(home, address, subject))
	}
}

// wantSigned waits until a message is the last that has left, and verifies the company's signature.
func (s branchStory) wantSigned(subject string) {
	s.t.Helper()
	var message string
	s.w.Until(subject+" has left", 5*time.Minute, func() bool {
		s.w.Outside.mu.Lock()
		defer s.w.Outside.mu.Unlock()
		message = s.w.Outside.lastUnmarked
		return strings.Contains(message, subject+"\r\n")
	})

	lookup := func(name string) ([]string, error) {
		record, _ := s.w.txt.Load(name + ".")
		return []string{fmt.Sprint(record)}, nil
	}
	results, err := dkim.VerifyWithOptions(strings.NewReader(message), &dkim.VerifyOptions{LookupTXT: lookup})
	s.must(err)
	if !slices.ContainsFunc(results, func(v *dkim.Verification) bool { return v.Err == nil && v.Domain == Domain }) {
		s.t.Errorf("%s has no valid signature:\n%s", subject, message)
	}
}

func (s branchStory) playHonestCase(c honestCase) {
	subject := "honest-" + c.name
	if c.afterwards != nil { // the message then waits at the branch
		s.plzen.Stop()
	}
	if !c.send(subject) {
		s.t.Fatalf("%s is refused", subject)
	}
	if c.isExternal {
		s.wantSigned(subject)
	}

	if c.afterwards != nil {
		if !c.afterwards() {
			s.t.Fatalf("the %s has failed", c.name)
		}
		time.Sleep(time.Minute)
		s.plzen.Start()
		s.w.Until("the mesh is whole", time.Minute, s.w.isHealthy)
	}
	if c.isInternal {
		s.wantTrusted(s.plzen, honestReader, subject, c.isAuthenticated)
	}
}

// respondByDelegate has a colleague of another office accept an invitation for praha's user, as her home does for the colleague.
func (s branchStory) respondByDelegate() {
	const owner = "praha@" + Domain
	s.hq.books("lunch", owner, s.hq.now().Add(72*time.Hour))
	s.w.Until("the owner is invited", time.Minute, func() bool { return s.praha.event("lunch") != nil })

	invitation := s.praha.event("lunch")
	unfolded := strings.ReplaceAll(string(invitation.Data), "\r\n ", "")
	_, err := s.praha.process().node.Calendars().Write(Ctx(), calendars.Write{
		Mailbox:    s.praha.mailbox(owner),
		Collection: calendars.DefaultCalendar,
		Name:       invitation.Name,
		Data:       []byte(strings.Replace(unfolded, "NEEDS-ACTION", "ACCEPTED", 1)),
		Sender:     calendars.Member{Address: honestReader},
	})
	s.must(err)
	s.w.Until("the organizer has the response", time.Minute, func() bool { return s.hq.answer("lunch", owner) == "ACCEPTED" })
}

// Closing the world also checks that no office has an alert about a sender.
func TestHonestMailOfABranchIsTrustedAndSigned(t *testing.T) {
	runBranchStory(t, func(s branchStory) {
		branch := s.w.newHonestBranch(s.praha)
		branch.prepare()
		for _, c := range branch.cases() {
			s.playHonestCase(c)
		}
		if answer := s.hq.answer("honest-room", honestRoom); answer != "ACCEPTED" {
			s.t.Errorf("the room's response is %q", answer)
		}
		if state := s.w.lastMove(s.t, "praha").State; state != apitypes.MoveDone {
			s.t.Errorf("the move is %s", state)
		}

		s.respondByDelegate()
		s.praha.books("visit", plzenUser, s.praha.now().Add(96*time.Hour), honestCustomer)
		s.wantSigned("visit")
		s.w.Until("the guest has the meeting", time.Minute, func() bool { return s.plzen.event("visit") != nil })

		s.replicateBranch()
		s.plzen.Stop()
		isAccepted := branch.submit(s.praha, honestClerk, honestShared, "honest-failover", honestReader) &&
			branch.submit(s.hq, honestWriter, honestWriter, "honest-forward-failover", honestForward)
		if !isAccepted {
			s.t.Fatal("the mail before the failover is refused")
		}
		s.loseBranch()
		s.plzen.Start()
		s.w.Until("plzen serves", time.Minute, func() bool { return s.plzen.Status().State == serving })
		s.wantTrusted(s.plzen, honestReader, "honest-failover", true)
		s.wantTrusted(s.plzen, honestReader, "honest-forward-failover", true)
	})
}

func TestHonestPlansHaveABranchAndEveryCase(t *testing.T) {
	features := map[Kind]bool{}
	for seed := range uint64(60) {
		p := RandomPlan(firstHonestSeed+seed, 0, 5*time.Minute)
		for _, c := range (honestBranch{}).cases() {
			isCase := func(e Event) bool { return e.Do == EvHonest && e.Way == c.name && p.Sites[e.A[0]].IsBranchOnly }
			if !slices.ContainsFunc(p.Events, isCase) {
				t.Errorf("seed %d lacks the case %s at a branch-only office", p.Seed, c.name)
			}
		}
		for _, k := range p.Kinds {
			features[k] = true
		}
	}

	for _, feature := range Features() {
		if !features[Kind(feature)] {
			t.Errorf("no plan has %s", feature)
		}
	}
}

func TestHonestPlans(t *testing.T) {
	for seed := range uint64(2) {
		t.Run(fmt.Sprint(firstHonestSeed+seed), func(t *testing.T) {
			r := Run(t, RandomPlan(firstHonestSeed+seed, 0, 3*time.Minute), Watcher{})
			for _, violation := range r.Violations {
				t.Error(violation)
			}
		})
	}
}
