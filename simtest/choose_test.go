package simtest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/webapp/outbox"
)

// startTwin clones an office and waits until all other offices see both machines.
func (w *World) startTwin(office string) *Office {
	w.tb.Helper()
	clone := w.Clone(office)
	w.Until("every status names both addresses", time.Minute, func() bool { return namesTwins(w, w.Office(office), clone) })
	return clone
}

func choose(at *Office, office string, machine *Office) error {
	return api.ChooseTwin.Do(Ctx(), at.API(), apitypes.TwinChoice{Office: office, Address: machine.Addr.String()})
}

// submitAt sends a message of an office's user at one of its machines.
func (w *World) submitAt(machine *Office, user, to, subject string) {
	w.tb.Helper()
	from := user + "@" + Domain
	c, err := w.smtp(machine.Name, 587, from, testPassword)
	if err != nil {
		w.tb.Fatal(err)
	}
	defer c.close()
	if answers, err := c.send(from, []string{to}, text(from, to, subject)); err != nil || answers[0] != 250 {
		w.tb.Fatalf("send %s: %v, %v", subject, answers, err)
	}
}

// uidLog has the subject that any machine has shown under each UIDVALIDITY and UID of one user.
type uidLog map[string]string

// read returns the sorted subjects in a user's INBOX at a machine, and fails the test if a UID was reused.
func (shown uidLog) read(w *World, machine *Office, user string) (subjects []string) {
	w.tb.Helper()
	box, err := w.open(viewKey{user, machine.Name}, false, nil)
	if err != nil {
		return nil
	}
	for _, m := range box.Messages {
		uid := fmt.Sprintf("%d/%d", box.UIDValidity, m.UID)
		if was, ok := shown[uid]; ok && was != m.Subject {
			w.tb.Fatalf("%s shows %q as %s, which was %q", machine.Name, m.Subject, uid, was)
		}
		shown[uid] = m.Subject
		if strings.HasPrefix(m.Subject, "twin ") {
			subjects = append(subjects, m.Subject)
		}
	}
	slices.Sort(subjects)
	return subjects
}

func (shown uidLog) await(w *World, machine *Office, user string, want ...string) {
	w.tb.Helper()
	var got []string
	_, ok := w.within(time.Minute, func() bool {
		got = shown.read(w, machine, user)
		return slices.Equal(got, want)
	})
	if !ok {
		w.explain()
		w.tb.Fatalf("%s at %s has %q, want %q", user, machine.Name, got, want)
	}
}

func (w *World) deleteFirstMessage(machine *Office, user string) {
	w.tb.Helper()
	c, err := w.LogInAs(machine.Name, user, testPassword)
	if err != nil {
		w.tb.Fatal(err)
	}
	defer c.Close()
	_, err = c.Select("INBOX", nil).Wait()
	deleted := &imap.StoreFlags{Op: imap.StoreFlagsAdd, Flags: []imap.Flag{imap.FlagDeleted}}
	if err := errors.Join(err, c.Store(imap.SeqSetNum(1), deleted, nil).Close(), c.Expunge().Close()); err != nil {
		w.tb.Fatal(err)
	}
}

func (w *World) recoverTwin(at *Office, office string) {
	w.tb.Helper()
	result, err := w.recoverOffice(at.Name, apitypes.RecoveryRequest{Office: office, Cause: apitypes.LineCut})
	if err != nil || result.Error != "" {
		w.explain()
		w.tb.Fatalf("recover %s: %v, %+v", office, err, result)
	}
}

func (w *World) timesSent(subject string) int {
	return len(w.Outside.acceptances(delivery{subject, "keep@" + outsideDomain}))
}

func describeReplicas(t *testing.T, at *Office) (all string) {
	t.Helper()
	list, err := api.Replicas.Call(Ctx(), at.API())
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range list.Offices {
		all += fmt.Sprintf("[%s at %s, diverged: %v]", x.Office, x.At, x.Diverged)
	}
	return all
}

func TestChoosingTheOriginalLosesNothing(t *testing.T) {
	forEachRole(t, func(t *testing.T, w *World, o, other *Office) { chooseAndRecover(t, w, o, other, false) })
}

func TestChoosingTheCloneLosesNothing(t *testing.T) {
	forEachRole(t, func(t *testing.T, w *World, o, other *Office) { chooseAndRecover(t, w, o, other, true) })
}

func chooseAndRecover(t *testing.T, w *World, o, other *Office, choosesClone bool) {
	user, shown := o.Name+"@"+Domain, uidLog{}
	change := apitypes.NodeChange{Name: o.Name, Priority: new(o.sees(o.Name).Priority + 7), ClientName: new("imap." + Domain)}
	if err := api.ChangeNode.Do(Ctx(), other.API(), change); err != nil {
		t.Fatal(err)
	}
	w.submitAt(other, other.Name, user, "twin both")
	shown.await(w, o, o.Name, "twin both")
	time.Sleep(steady)
	before, replicas := other.sees(o.Name), describeReplicas(t, other)

	chosen, rest := o, w.startTwin(o.Name)
	if choosesClone {
		chosen, rest = rest, chosen
	}
	w.submitAt(other, other.Name, user, "twin queued")
	for name, machine := range map[string]*Office{"chosen": chosen, "other": rest} {
		w.submitAt(machine, o.Name, user, "twin "+name)
		w.submitAt(machine, o.Name, other.Name+"@"+Domain, "twin from "+name)
		w.submitAt(machine, o.Name, "keep@"+outsideDomain, name)
		uidLog{}.await(w, machine, o.Name, "twin both", "twin "+name)
	}
	shown.read(w, rest, o.Name) // a client of the machine that goes away
	if next := other.says(alerts.Twins).NextStep; !strings.Contains(next, "office choose") || !strings.Contains(next, "report-stolen") {
		t.Errorf("the next step is %q", next)
	}

	if err := choose(other, o.Name, chosen); err != nil {
		w.explain()
		t.Fatal(err)
	}
	shown.await(w, chosen, o.Name, "twin both", "twin chosen", "twin queued")
	w.Until("the other machine's mail is offered", time.Minute, func() bool {
		return strings.Contains(other.condition(alerts.TwinMail), rest.Addr.String()) && rest.condition(alerts.TwinNotChosen) != ""
	})
	time.Sleep(steady)
	w.recoverTwin(other, o.Name)
	shown.await(w, chosen, o.Name, "twin both", "twin chosen", "twin other", "twin queued")
	uidLog{}.await(w, other, other.Name, "twin from chosen", "twin from other")

	if n := w.timesSent("other"); n != 0 {
		t.Errorf("the other machine's external mail was sent %d times before its release", n)
	}
	if err := api.QueueRelease.Do(Ctx(), chosen.API(), apitypes.QueueSelector{All: true}); err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Minute)
	if a, b := w.timesSent("chosen"), w.timesSent("other"); a != 1 || b != 1 {
		t.Errorf("external mail of the chosen machine was sent %d times, and of the other %d times", a, b)
	}
	after := other.sees(o.Name)
	if after.ID != before.ID || after.Priority != before.Priority || after.Role != before.Role || after.MX != before.MX ||
		after.ClientName != before.ClientName {
		t.Errorf("the office was %+v and is %+v", before, after)
	}
	if c := other.condition(alerts.Twins) + other.condition(alerts.TwinMail) + chosen.condition(alerts.Twins); c != "" {
		t.Errorf("afterward: %s", c)
	}
	if w.hasReplicas {
		w.waitForCurrentReplicas(t, chosen.Name)
	}
	if now := describeReplicas(t, other); now != replicas {
		t.Errorf("the replicas were %s and are %s", replicas, now)
	}
	if next := rest.says(alerts.TwinNotChosen).NextStep; !strings.Contains(next, "has been recovered") {
		t.Errorf("the other machine says %q", next)
	}
}

// Before it can be chosen, the machine that continues makes a second candidate, of which the other machine knows nothing.
func TestChoosingTheOnlyCandidate(t *testing.T) {
	for name, choosesClone := range map[string]bool{"original": false, "clone": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := NewWorld(t, "hq", "brno")
				defer w.Close()
				brno := w.Office("brno")
				brno.isBranchOnly = true
				w.Found()
				w.works("before")
				time.Sleep(steady)
				chosen, rest := w.Office("hq"), w.startTwin("hq")
				if choosesClone {
					chosen, rest = rest, chosen
				}
				w.submitAt(chosen, "hq", "hq@"+Domain, "twin chosen")
				w.submitAt(rest, "hq", "hq@"+Domain, "twin other")
				w.submitAt(brno, "brno", "hq@"+Domain, "twin queued")
				expectRefusal(t, choose(chosen, "hq", chosen), "hq is the only master candidate")

				rest.Stop()
				w.Until("one machine is left", 2*time.Minute, func() bool { return brno.condition(alerts.Twins) == "" })
				time.Sleep(steady)
				w.makeMaster(chosen, brno)
				rest.Start()
				w.Until("both machines run", time.Minute, func() bool { return brno.condition(alerts.Twins) != "" })
				if err := api.Follow.Do(Ctx(), rest.API(), "brno"); err != nil {
					t.Fatal(err)
				}
				if err := choose(brno, "hq", chosen); err != nil {
					w.explain()
					t.Fatal(err)
				}
				w.recoverTwin(brno, "hq")
				uidLog{}.await(w, chosen, "hq", "twin chosen", "twin other", "twin queued")
				w.submitAt(chosen, "hq", "brno@"+Domain, "twin after") // with a password that was sealed to the old key
				uidLog{}.await(w, brno, "brno", "twin after")
			})
		})
	}
}

// makeMaster follows the manual's steps to pass the role from a machine to a branch-only office.
func (w *World) makeMaster(from, to *Office) {
	w.tb.Helper()
	if from.condition(alerts.RolledBack) != "" {
		if _, err := api.Promote.Call(Ctx(), to.API(), apitypes.PromoteRequest{Confirm: true}); err != nil {
			w.tb.Fatal(err)
		}
		if err := api.Follow.Do(Ctx(), from.API(), to.Name); err != nil {
			w.tb.Fatal(err)
		}
		time.Sleep(steady)
		return
	}
	if err := api.ChangeNode.Do(Ctx(), from.API(), apitypes.NodeChange{Name: to.Name, Candidate: new(true)}); err != nil {
		w.tb.Fatal(err)
	}
	time.Sleep(steady)
	if err := api.TransferMaster.Do(Ctx(), from.API(), to.Name); err != nil {
		w.tb.Fatal(err)
	}
}

func TestRecoveringATwinRepeatsNothing(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		hq, praha, shown := w.Office("hq"), w.Office("praha"), uidLog{}
		w.submitAt(praha, "praha", "hq@"+Domain, "twin deleted")
		shown.await(w, hq, "hq", "twin deleted")
		w.Outside.Shut()
		w.submitAt(hq, "hq", "keep@"+outsideDomain, "both")
		clone := w.startTwin("hq")
		w.Outside.Open()
		w.deleteFirstMessage(hq, "hq")
		w.submitAt(clone, "hq", "hq@"+Domain, "twin other")
		if err := choose(praha, "hq", hq); err != nil {
			t.Fatal(err)
		}
		clone.Stop() // the offer outlasts a restart
		clone.Start()
		w.recoverTwin(praha, "hq")
		shown.await(w, hq, "hq", "twin other")
		w.Until("it is sent", 20*time.Minute, func() bool { return w.timesSent("both") > 0 })
		time.Sleep(5 * time.Minute)
		if n := w.timesSent("both"); n != 1 {
			t.Errorf("mail from the queue of both machines was sent %d times", n)
		}
	})
}

// Either machine may have sent a scheduled message, so the chosen one treats its own as it does after a restore.
func TestScheduledMailOfATwinReturnsToDrafts(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		hq := w.Office("hq")
		a, due := startScheduling(t, w, 0), time.Now().Add(10*time.Minute)
		a.schedule("twin both", plzenUser, hqUser, due)
		clone := w.startTwin("plzen")
		a.schedule("twin other", plzenUser, hqUser, due)
		if err := choose(hq, "plzen", clone); err != nil {
			t.Fatal(err)
		}
		w.recoverTwin(hq, "plzen")
		time.Sleep(time.Until(due) + time.Minute)
		if sent := (uidLog{}).read(w, hq, "hq"); len(sent) > 0 {
			t.Errorf("%q was sent", sent)
		}
		if drafts := bySubject(t, w, clone.Name, "plzen", "Drafts"); len(drafts["twin both"]) != 1 || len(drafts["twin other"]) != 1 {
			t.Errorf("Drafts has %v", drafts)
		}
		if scheduled := bySubject(t, w, clone.Name, "plzen", outbox.ScheduledFolder); len(scheduled) != 0 {
			t.Errorf("%s has %v", outbox.ScheduledFolder, scheduled)
		}
	})
}

func TestTwoAdministratorsChooseAtOnce(t *testing.T) {
	for _, agree := range []bool{false, true} {
		runMesh(t, three, func(t *testing.T, w *World) {
			hq, plzen := w.Office("hq"), w.Office("plzen")
			clone := w.startTwin("plzen")
			machines := []*Office{plzen, clone}
			if agree {
				machines[1] = plzen
			}
			results := make([]error, 2)
			var wg sync.WaitGroup
			for i, at := range []*Office{hq, w.Office("praha")} {
				wg.Go(func() { results[i] = choose(at, "plzen", machines[i]) })
			}
			wg.Wait()
			winner := slices.Index(results, nil)
			if winner < 0 || agree && results[1-winner] != nil {
				t.Fatalf("the results are %v", results)
			}
			chosen, rest := machines[winner], clone
			if !agree {
				rest = machines[1-winner]
				expectRefusal(t, results[1-winner], "The machine at "+chosen.Addr.String()+":44337 has already been chosen")
			}
			w.submitAt(hq, "hq", "plzen@"+Domain, "twin after")
			uidLog{}.await(w, chosen, "plzen", "twin after")

			if err := api.DeclineTwin.Do(Ctx(), hq.API(), "plzen"); err != nil {
				t.Fatal(err)
			}
			w.Until("the offer has ended", time.Minute, func() bool {
				return hq.condition(alerts.TwinMail) == "" && strings.Contains(rest.says(alerts.TwinNotChosen).NextStep, "declined")
			})
		})
	}
}

// The administrator's office, the master and the chosen machine all lose their power.
func TestChoiceSurvivesACrash(t *testing.T) {
	for name, isReached := range map[string]func(w *World, tokens, members int) bool{
		"token created": func(w *World, tokens, _ int) bool { return w.tokenCount("praha") > tokens },
		"key revoked":   func(w *World, _, members int) bool { return len(w.Office("praha").Status().Members) < members },
		"restarting":    func(w *World, _, _ int) bool { return w.Office("plzen").Status().State != serving },
	} {
		t.Run(name, func(t *testing.T) {
			runMesh(t, three, func(t *testing.T, w *World) {
				plzen, praha := w.Office("plzen"), w.Office("praha")
				w.startTwin("plzen")
				w.submitAt(plzen, "plzen", "plzen@"+Domain, "twin chosen")
				w.submitAt(praha, "praha", "plzen@"+Domain, "twin queued")
				tokens := w.tokenCount("praha")
				var wg sync.WaitGroup
				wg.Go(func() { choose(praha, "plzen", plzen) }) // the crash interrupts it
				for began := time.Now(); !isReached(w, tokens, len(three)); time.Sleep(50 * time.Millisecond) {
					if time.Since(began) > time.Minute {
						t.Fatal("the choice did not get that far")
					}
				}
				for _, o := range w.Offices {
					o.Kill()
				}
				for _, o := range w.Offices {
					o.Start()
				}
				wg.Wait()
				w.Until("the repeated choice succeeds", 3*time.Minute, func() bool { return choose(praha, "plzen", plzen) == nil })
				uidLog{}.await(w, plzen, "plzen", "twin chosen", "twin queued")
				w.Until("the other machine's mail is offered", time.Minute, func() bool { return praha.condition(alerts.TwinMail) != "" })
				w.works("after the choice")
			})
		})
	}
}

func (w *World) tokenCount(office string) int {
	w.tb.Helper()
	tokens, err := api.Tokens.Call(Ctx(), w.Office(office).API())
	if err != nil {
		w.tb.Fatal(err)
	}
	return len(tokens)
}

func TestTwinLearnsOfTheChoiceFromAnOfficeWithASilentAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWorld(t, two...)
		defer w.Close()
		hq := w.Office("hq")
		hq.cfg.Advertise = append(hq.cfg.Advertise, "10.0.99.1:44337")
		w.Found()
		w.startTwin("plzen")
		if err := choose(hq, "plzen", w.Office("plzen")); err != nil {
			t.Fatal(err)
		}
	})
}

func TestChoicesThatAreRefused(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		hq, plzen := w.Office("hq"), w.Office("plzen")
		expectRefusal(t, choose(hq, "plzen", plzen), "The office plzen is not running on two machines")
		clone := w.startTwin("plzen")
		expectRefusal(t, choose(plzen, "plzen", plzen), "An office cannot choose its own machine")
		expectRefusal(t, choose(hq, "plzen", hq), "Specify one of the machines")
		w.Discard(clone)
		expectRefusal(t, choose(hq, "plzen", clone), "The machine at "+clone.Addr.String()+":44337 did not confirm")
		w.works("after the refusals")

		if err := api.ChangeNode.Do(Ctx(), hq.API(), apitypes.NodeChange{Name: "plzen", Candidate: new(false)}); err != nil {
			t.Fatal(err)
		}
		expectRefusal(t, choose(hq, "hq", hq), "hq is the only master candidate")
	})
}

func TestRevokedMachineIsNotAdvisedToRevokeItsReplacement(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		hq := w.Office("hq")
		w.Office("plzen").Stop()
		former := w.Clone("plzen")
		former.Stop()
		w.LoseDisk("plzen")
		if err := w.Replace("plzen", time.Minute); err != nil {
			t.Fatal(err)
		}
		former.Start()
		w.Until("it knows that it was revoked", time.Minute, func() bool { return former.condition(alerts.OfficeRevoked) != "" })
		token, err := api.CreateToken.Call(Ctx(), hq.API(), apitypes.TokenRequest{})
		if err != nil {
			t.Fatal(err)
		}
		w.join(t, former.Name, apitypes.JoinRequest{Target: token.Secret, At: w.joinAddress("hq")})
		w.Until("its name is refused", time.Minute, func() bool { return former.condition("join.name-taken") != "" })
		if next := former.says("join.name-taken").NextStep; strings.Contains(next, "revoke") || !strings.Contains(next, "another name") {
			t.Errorf("the next step is %q", next)
		}
	})
}
