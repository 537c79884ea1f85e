package simtest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

const (
	forwardTarget = "private@" + outsideDomain
	listMember    = "reader@" + outsideDomain
	ruleList      = "news@" + Domain
	ruleGroup     = "trainees@" + Domain
)

// ruleStory is a company in which plzen's user is a trainee who forwards all mail to the outside without keeping a copy.
// A list at praha has praha's user and an external member.
type ruleStory struct{ migration }

func runRuleStory(t *testing.T, f func(ruleStory)) {
	runMesh(t, three, func(t *testing.T, w *World) {
		s := ruleStory{migration{w, t, w.Office("hq").API()}}
		group := apitypes.Group{Address: ruleGroup, Members: []string{plzenUser}, AllowsExternal: true}
		s.must(api.PutGroup.Do(Ctx(), s.hq, apitypes.GroupChange{Group: group}))
		s.must(api.CreateMailingList.Do(Ctx(), s.hq, apitypes.MailingListChange{Address: ruleList, Home: new("praha"), Policy: new("anyone")}))
		s.untilConnected()
		s.must(api.AddListMembers.Do(Ctx(), s.hq, apitypes.ListAddresses{List: ruleList, Addresses: []string{"praha@" + Domain, listMember}}))
		s.forwardPlzen()
		f(s)
	})
}

func (s ruleStory) forwardPlzen() {
	s.must(api.ChangeMailRules.Do(Ctx(), s.hq, apitypes.MailRulesChange{Address: plzenUser, ForwardTo: new(forwardTarget),
		KeepCopy: new(false)}))
}

func (s ruleStory) addRule(r apitypes.CompanyRule, kind, text string) {
	s.t.Helper()
	r.Conditions = []apitypes.RuleCondition{{Kind: kind, Text: text}}
	s.must(api.AddCompanyRule.Do(Ctx(), s.hq, r))
	s.Until("all offices have the rule", time.Minute, s.Equal)
}

// send returns the SMTP reply code. A colleague signs in.
func (s ruleStory) send(office, from, subject string, to ...string) int {
	s.t.Helper()
	port, login := 25, ""
	if strings.HasSuffix(from, "@"+Domain) {
		port, login = 587, from
	}
	c, err := s.smtp(office, port, login, testPassword)
	s.must(err)
	defer c.close()
	codes, err := c.send(from, to, text(from, to[0], subject))
	s.must(err)
	return codes[0]
}

// copies counts a message at an external address or in a user's inbox and Junk folder.
func (s ruleStory) copies(subject, address string) int {
	office, isColleague := strings.CutSuffix(address, "@"+Domain)
	if !isColleague {
		return len(s.Outside.acceptances(delivery{subject, address}))
	}
	all := strings.Split(s.subjectsIn(office, "INBOX")+", "+s.subjectsIn(office, "Junk"), ", ")
	return len(slices.DeleteFunc(all, func(other string) bool { return other != subject }))
}

func (s ruleStory) expectCopies(subject string, want map[string]int) {
	s.t.Helper()
	for address, count := range want {
		if got := s.copies(subject, address); got != count {
			s.t.Errorf("%s has %d copies of %s, want %d", address, got, subject, count)
		}
	}
}

func (s ruleStory) releaseAll() (subjects []string) {
	held, err := api.CompanyQuarantine.Call(Ctx(), s.hq)
	s.must(err)
	for _, m := range held.Entries {
		if m.MayBeHarmful || !strings.HasPrefix(m.Reason, "mail rule: ") {
			s.t.Errorf("it warns of a virus, or it does not name the rule: %+v", m)
		}
		s.must(api.ReleaseQuarantined.Do(Ctx(), s.hq, apitypes.QueueSelector{Office: m.Office, ID: m.ID}))
		subjects = append(subjects, m.Subject)
	}
	time.Sleep(10 * time.Second)
	return subjects
}

func TestTraineesCannotWriteOutside(t *testing.T) {
	runRuleStory(t, func(s ruleStory) {
		s.addRule(apitypes.CompanyRule{Name: "Trainees stay inside", Direction: "outgoing", Action: "reject", Reply: "Ask your mentor"},
			"from-group", ruleGroup)
		s.send("hq", customerAddress, "forwarded", plzenUser)
		s.send("plzen", plzenUser, "posted", ruleList)
		time.Sleep(10 * time.Second)
		s.expectCopies("forwarded", map[string]int{plzenUser: 1, forwardTarget: 0})
		s.expectCopies("posted", map[string]int{listMember: 0})
		s.releaseAll()
		s.expectCopies("posted", map[string]int{listMember: 1})
		trace, err := api.Trace.Call(Ctx(), s.hq, apitypes.TraceRequest{Text: "forwarded"})
		if got := fmt.Sprint(trace, err); !strings.Contains(got, "Trainees stay inside") || !strings.Contains(got, "Ask your mentor") {
			s.t.Errorf("the trace does not name the rule and its text: %s", got)
		}

		s.Kill("hq", "praha")
		time.Sleep(time.Minute)
		if code := s.send("plzen", plzenUser, "isolated", "hq@"+Domain, customerAddress); code != 550 {
			s.t.Errorf("an isolated office answers %d", code)
		}
	})
}

func TestTheWebmailRefusesInTheFormWhatARuleRejects(t *testing.T) {
	runRuleStory(t, func(s ruleStory) {
		s.addRule(apitypes.CompanyRule{Name: "Secrets", Direction: "outgoing", Action: "reject", Reply: "Ask your mentor"}, "subject", "secret")
		u := signInAtPlzen(s.t, s.World)

		draft := newWebDraft("secret", plzenUser, customerAddress)
		if got := alertText(u.post(draft, "send").body); !strings.Contains(got, "Ask your mentor") {
			s.t.Errorf("the form shows %q", got)
		}
		trace, err := api.Trace.Call(Ctx(), s.hq, apitypes.TraceRequest{Text: "secret"})
		if got := fmt.Sprint(trace, err); !strings.Contains(got, "Secrets") {
			s.t.Errorf("the trace does not name the rule: %s", got)
		}

		draft.Set("subject", "offer")
		draft.attachment = strings.Repeat("x", 1<<20) // spooled to a file
		u.undoToken(u.post(draft, "send"))
		time.Sleep(time.Minute)
		if got := s.subjectsIn("plzen", "Sent"); got != `offer \Seen` {
			s.t.Errorf("Sent has %q", got)
		}

		s.must(api.ChangeFilter.Do(Ctx(), s.hq, apitypes.FilterChange{Settings: map[string]string{"attachments": "bin"}}))
		s.Until("all offices block the type", time.Minute, s.Equal)
		draft = newWebDraft("program", plzenUser, customerAddress)
		draft.attachment = "x"
		if got := alertText(u.post(draft, "send").body); !strings.Contains(got, "type .bin are not accepted") {
			s.t.Errorf("the form shows %q", got)
		}
	})
}

func TestAddedRecipientsStayHiddenFromTheSender(t *testing.T) {
	runRuleStory(t, func(s ruleStory) {
		const sender, hidden = "praha@" + Domain, "hq@" + Domain
		s.must(api.ChangeSettings.Do(Ctx(), s.hq, apitypes.SettingsChange{Postmaster: new(hidden)}))
		s.must(api.ChangeMailRules.Do(Ctx(), s.hq, apitypes.MailRulesChange{Address: hidden, AutoReply: new("Away")}))
		s.addRule(apitypes.CompanyRule{Name: "Colleague", Action: "copy", CopyTo: hidden}, "from", sender)
		s.addRule(apitypes.CompanyRule{Name: "Failing", Action: "copy", CopyTo: "refuse@" + outsideDomain}, "from", sender)
		s.send("praha", sender, "order", customerAddress)
		time.Sleep(time.Minute)
		praha := s.Office("praha")
		status, err := api.OfficeSentStatus.Call(Ctx(), praha.API(),
			apitypes.DeliveryReportRequest{Login: sender, Messages: []apitypes.SentMessage{{ID: "order@client", At: time.Now()}}})
		s.must(err)
		recall, err := praha.recalls().Recall(Ctx(), praha.mailbox(sender), "order@client")
		s.must(err)
		for _, shown := range []string{fmt.Sprint(status), fmt.Sprint(recall)} {
			if !strings.Contains(shown, customerAddress) || strings.Contains(shown, hidden) || strings.Contains(shown, "refuse") {
				s.t.Errorf("the sender sees %s", shown)
			}
		}
		if got, err := s.Inbox("praha"); len(got) != 0 || err != nil {
			s.t.Errorf("the sender has received %q, %v", got, err)
		}
		if got, err := s.Inbox("hq"); !slices.Contains(got, "order") || len(got) < 2 {
			s.t.Errorf("the postmaster lacks the copy or the failure report: %q, %v", got, err)
		}
	})
}

type ruleProbe struct {
	from, subject string
	to            []string
	code          int
}

func (p ruleProbe) hasDirection(direction string) bool {
	isExternal := func(address string) bool { return address == customerAddress }
	switch direction {
	case apitypes.RuleIncoming:
		return isExternal(p.from)
	case apitypes.RuleOutgoing:
		return slices.ContainsFunc(p.to, isExternal)
	case apitypes.RuleInternal:
		return !isExternal(p.from) && !slices.Equal(p.to, []string{customerAddress})
	}
	return true
}

// Each seed has its own rules, which match only subjects with its tag.
func TestNoSetOfRulesLosesLoopsOrActsTwice(t *testing.T) {
	runRuleStory(t, func(s ruleStory) {
		for seed := range uint64(16) {
			random := rand.New(rand.NewPCG(seed, 79))
			pick := func(from ...string) string { return from[random.IntN(len(from))] }
			tag := fmt.Sprintf("seed%d-", seed)
			var rules []apitypes.CompanyRule
			for i := range 1 + random.IntN(4) {
				r := apitypes.CompanyRule{Name: fmt.Sprint(tag, i), Direction: pick("", "incoming", "outgoing", "outgoing", "internal"),
					Action: pick("reject", "quarantine", "spam", "copy", "copy", "copy")}
				if r.Action == "copy" {
					r.CopyTo = pick(r.Name+"@"+outsideDomain, r.Name+"@"+outsideDomain, plzenUser, "hq@"+Domain)
				}
				if r.Action == "spam" {
					r.Direction = "incoming"
				}
				s.addRule(r, "subject", tag)
				rules = append(rules, r)
			}
			var probes []ruleProbe
			for i := range 4 {
				p := ruleProbe{from: pick(customerAddress, "hq@"+Domain, plzenUser), subject: fmt.Sprint(tag, i)}
				p.to = slices.Compact([]string{pick(ruleList, ruleGroup, "praha@"+Domain), pick(ruleList, plzenUser)})
				if p.from != customerAddress && random.IntN(2) == 0 {
					p.to = append(p.to, customerAddress)
				}
				p.code = s.send(pick(three...), p.from, p.subject, p.to...)
				probes = append(probes, p)
			}
			time.Sleep(10 * time.Second)
			held := s.releaseAll() // at the entry, or when a message was passed on
			s.releaseAll()         // when a released message was passed on
			if again := s.releaseAll(); len(again) > 0 || !s.drained() {
				s.t.Fatalf("mail is still moving: %q, with the rules %+v", again, rules)
			}
			for _, p := range probes {
				s.checkProbe(p, rules, slices.Contains(held, p.subject))
			}
		}
	})
}

func (s ruleStory) checkProbe(p ruleProbe, rules []apitypes.CompanyRule, wasHeld bool) {
	atEntry := map[string]bool{}
	isOwed := map[string]bool{}
	for _, r := range rules {
		if p.hasDirection(r.Direction) {
			atEntry[r.Action] = true
			isOwed[r.CopyTo] = true
		}
	}
	for _, address := range p.to {
		isOwed[address] = true
	}
	isPosted := isOwed[ruleList] && !atEntry["spam"] // a list holds spam for its moderators
	isOwed[listMember] = isPosted
	isOwed["praha@"+Domain] = isOwed["praha@"+Domain] || isPosted
	forwards := s.copies(p.subject, forwardTarget)
	isOwed[plzenUser] = (isOwed[plzenUser] || isOwed[ruleGroup]) && forwards == 0
	expect := func(address string, least, most int) {
		if atEntry["reject"] {
			least, most = 0, 0
		}
		if got := s.copies(p.subject, address); got < least || got > most {
			s.t.Errorf("%s has %d copies of %+v, want %d to %d; rules: %+v", address, got, p, least, most, rules)
		}
	}
	if isRejected := p.code == 550; isRejected != atEntry["reject"] || !isRejected && atEntry["quarantine"] && !wasHeld {
		s.t.Errorf("%+v, held: %v; rules: %+v", p, wasHeld, rules)
	}
	count := map[bool]int{true: 1}
	for _, address := range []string{"hq@" + Domain, plzenUser, "praha@" + Domain, listMember, customerAddress, forwardTarget} {
		expect(address, count[isOwed[address]], 1)
	}
	for _, r := range rules {
		switch {
		case !strings.HasSuffix(r.CopyTo, outsideDomain):
		case p.hasDirection(r.Direction) && !atEntry["spam"]:
			expect(r.CopyTo, 1, 1)
		case r.Direction == apitypes.RuleOutgoing: // the forward and the post are outgoing messages of their own
			expect(r.CopyTo, max(forwards, count[isPosted]), forwards+count[isPosted])
		default:
			expect(r.CopyTo, 0, 0)
		}
	}
}
