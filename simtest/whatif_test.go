package simtest

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// whatIfLayout is a company whose first office is the master.
type whatIfLayout struct {
	name       string
	offices    []string
	branches   []string
	exchangers []string // the offices with a published MX record
}

var whatIfLayouts = []whatIfLayout{
	{name: "one candidate", offices: three, branches: three[1:], exchangers: []string{"hq"}},
	{name: "three candidates", offices: three, exchangers: []string{"hq", "plzen"}},
	{name: "two offices", offices: two, exchangers: []string{"hq"}},
	{name: "relay server", offices: []string{"hq", "plzen", "relay"}, exchangers: []string{"relay"}},
}

// run sets the company up as far as its layout allows, so that no answer on mail or elections is unknown.
func (l whatIfLayout) run(t *testing.T, f func(t *testing.T, w *World)) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWorld(t, l.offices...)
		defer w.Close()
		for _, o := range w.Offices {
			o.isBranchOnly = slices.Contains(l.branches, o.Name)
			o.isRelay = o.Name == "relay"
		}
		w.Found()
		w.exchangers.Store(&l.exchangers)
		succeeds(t, api.ChangeReplicas.Do(Ctx(), w.admin(), apitypes.ReplicasChange{On: true}))

		for _, o := range candidates(w.Offices) {
			succeeds(t, api.TestMailRoute.Do(Ctx(), w.admin(), apitypes.MailRouteTest{Domain: outsideDomain, Office: o.Name}))
		}
		for _, name := range l.exchangers {
			succeeds(t, w.deliverFromInternet(name, "hq", "first through "+name))
		}
		if !w.leavesWithin(time.Minute, "plzen", "first") {
			t.Fatal("mail does not leave before the fault")
		}
		time.Sleep(2 * time.Minute) // the votes and the master's role settle, and the replicas are made
		f(t, w)
	})
}

// deliverFromInternet hands a message for an office's user to an MX, from the external server's address.
func (w *World) deliverFromInternet(mx, office, subject string) error {
	w.mu.Lock()
	isCut := w.lines[[2]netip.Addr{outsideAddr, w.Office(mx).Addr}].cut
	w.mu.Unlock()
	if isCut {
		return errRefused // instead of waiting for a timeout
	}

	c, err := w.smtpFrom(outsideAddr, mx, 25, "", "")
	if err != nil {
		return err
	}
	defer c.close()
	from, to := "somebody@"+outsideDomain, office+"@"+Domain
	replies, err := c.send(from, []string{to}, text(from, to, subject))
	if err == nil && replies[0] != 250 {
		err = fmt.Errorf("rejected with %d", replies[0])
	}
	return err
}

func (w *World) hasMessage(office, subject string) bool {
	subjects, err := w.Inbox(office)
	return err == nil && slices.Contains(subjects, subject)
}

// submitAs sends a message as an office's user.
func (w *World) submitAs(office, to, subject string) {
	from := office + "@" + Domain
	c, err := w.smtp(office, 587, from, testPassword)
	w.mustSucceed(err)
	defer c.close()
	_, err = c.send(from, []string{to}, text(from, to, subject))
	w.mustSucceed(err)
}

// leavesWithin reports whether a message from an office's user reaches the external server in time.
func (w *World) leavesWithin(limit time.Duration, office, subject string) bool {
	w.submitAs(office, "keep@"+outsideDomain, subject)
	return w.hasLeftWithin(limit, subject)
}

func (w *World) hasLeftWithin(limit time.Duration, subject string) bool {
	_, hasLeft := w.within(limit, func() bool {
		time.Sleep(time.Second)
		return len(w.Outside.recipientsOf(subject)) > 0
	})
	return hasLeft
}

func (w *World) whatIf(office string) apitypes.OfficeWhatIf {
	all, err := api.WhatIf.Call(Ctx(), w.admin(), apitypes.WhatIfRequest{Office: office})
	w.mustSucceed(err)
	return all.Offices[0]
}

// answerOn returns the first answer on a topic.
func answerOn(all []apitypes.Answer, topic string) apitypes.Answer {
	if i := slices.IndexFunc(all, func(a apitypes.Answer) bool { return a.Topic == topic }); i >= 0 {
		return all[i]
	}
	return apitypes.Answer{}
}

// predictedEffects translates the codes of answers into what observeEffects reports.
var predictedEffects = map[string]string{
	"incoming.unaffected":         "arrives",
	"incoming.other-mx":           "arrives",
	"incoming.waits":              "waits",
	"outgoing.unaffected":         "leaves",
	"outgoing.other-gateway":      "leaves",
	"outgoing.own-lines":          "leaves late",
	"outgoing.waits":              "waits",
	"administration.continues":    "same master",
	"administration.elected":      "new master",
	"administration.promotion":    "no changes",
	"administration.no-candidate": "no changes",
}

// observeEffects tries Internet mail and a change at the witness, an office that still runs.
func (l whatIfLayout) observeEffects(w *World, witness, formerMaster string) map[string]string {
	effects := map[string]string{apitypes.TopicIncoming: "waits", apitypes.TopicOutgoing: "waits", apitypes.TopicAdministration: "no changes"}
	for _, mx := range l.exchangers { // as a sender does
		if w.deliverFromInternet(mx, witness, "incoming") != nil {
			continue
		}
		if _, hasArrived := w.within(time.Minute, func() bool { return w.hasMessage(witness, "incoming") }); hasArrived {
			effects[apitypes.TopicIncoming] = "arrives"
		}
		break
	}

	master := w.Office(witness).Status().Master
	if master != "" && api.CreateUser.Do(Ctx(), w.Office(master).API(), apitypes.UserChange{Address: "new@" + Domain, Home: &witness}) == nil {
		effects[apitypes.TopicAdministration] = map[bool]string{true: "same master", false: "new master"}[master == formerMaster]
	}

	if w.leavesWithin(2*time.Minute, witness, "outgoing") {
		effects[apitypes.TopicOutgoing] = "leaves"
	} else if w.hasLeftWithin(18*time.Minute, "outgoing") {
		effects[apitypes.TopicOutgoing] = "leaves late"
	}
	return effects
}

// checkStoredMail fails a destroyed office over, and compares the result with the answer.
func checkStoredMail(t *testing.T, w *World, lost, witness string, predicted apitypes.Answer) {
	at := w.Office(witness)
	if survivors := slices.DeleteFunc(candidates(w.Offices), func(o *Office) bool { return o.Name == lost }); len(survivors) > 0 {
		at = survivors[0]
	}
	err := api.FailOver.Do(Ctx(), at.API(), apitypes.FailoverRequest{Office: lost, Promote: true})

	_, hasSurvived := w.within(time.Minute, func() bool {
		time.Sleep(time.Second)
		c, err := w.LogInAs(at.Name, lost, testPassword)
		if err != nil {
			return false
		}
		defer c.Close()
		inbox, err := c.Select("INBOX", nil).Wait()
		return err == nil && inbox.NumMessages > 0
	})
	want := map[bool]string{true: "stored.replicated", false: "stored.none"}[hasSurvived]
	if predicted.Code != want {
		t.Errorf("the answer was %s (%s), but the failover (error: %v) shows %s", predicted.Code, predicted.Text, err, want)
	}
}

func (l whatIfLayout) compare(t *testing.T, w *World, lost string, isDestroyed bool) {
	hasUsers := lost != "relay"
	if hasUsers {
		succeeds(t, w.deliverFromInternet(l.exchangers[0], lost, "stored"))
		time.Sleep(time.Minute)
	}
	predicted := w.whatIf(lost)
	formerMaster := w.Office("hq").Status().Master
	for _, o := range candidates(w.Offices) { // each looks up the present MX records, and has a report from before the fault
		succeeds(t, api.WhatIf.Do(Ctx(), o.API(), apitypes.WhatIfRequest{}))
		readMap(w, o.Name)
	}

	answers := predicted.Cut
	if isDestroyed {
		answers = predicted.Destroyed
		w.Burn(lost)
	} else {
		w.Cut(lost).FromAll().From("outside")
	}
	time.Sleep(time.Minute)
	if !isDestroyed {
		checkNothingWorks(t, readMap(w, lost))
	}

	witness := l.offices[slices.IndexFunc(l.offices, func(name string) bool { return name != lost })]
	for topic, effect := range l.observeEffects(w, witness, formerMaster) {
		if a := answerOn(answers, topic); predictedEffects[a.Code] != effect {
			t.Errorf("the answer was %s (%s), but the effect at %s is: %s", a.Code, a.Text, witness, effect)
		}
	}
	l.checkMaps(t, w, lost, witness)
	if isDestroyed && hasUsers {
		checkStoredMail(t, w, lost, witness, answerOn(answers, apitypes.TopicStored))
	}
}

func TestWhatIfPredictsEachFault(t *testing.T) {
	for _, l := range whatIfLayouts {
		for _, lost := range l.offices {
			for _, fault := range []string{"cut", "destroyed"} {
				t.Run(fmt.Sprintf("%s, %s %s", l.name, lost, fault), func(t *testing.T) {
					l.run(t, func(t *testing.T, w *World) { l.compare(t, w, lost, fault == "destroyed") })
				})
			}
		}
	}
}

func TestWhatIfNamesTheCopiesOfASingleCandidate(t *testing.T) {
	whatIfLayouts[0].run(t, func(t *testing.T, w *World) {
		expect := func(office, code, text string) {
			t.Helper()
			var answers []apitypes.Answer
			_, isFound := w.within(5*time.Minute, func() bool {
				time.Sleep(10 * time.Second)
				answers = w.whatIf(office).Answers()
				return slices.ContainsFunc(answers, func(a apitypes.Answer) bool { return a.Code == code && strings.Contains(a.Text, text) })
			})
			if !isFound {
				t.Fatalf("%s has no answer %s with %q: %+v", office, code, text, answers)
			}
		}
		expect("hq", "stored.none", "All of its mail")
		expect("hq", "others.outside", "plzen and praha")

		succeeds(t, api.ChangeBackup.Do(Ctx(), w.admin(), apitypes.BackupChange{To: "plzen"}))
		expect("hq", "stored.continuous", "About a minute")
		expect("plzen", "others.only-copy", "the mail of hq,")
		expect("plzen", "others.backups", "keys outside hq")

		succeeds(t, api.ChangeNode.Do(Ctx(), w.admin(), apitypes.NodeChange{Name: "plzen", CopyLimit: new("1Mbit")}))
		expect("hq", "stored.continuous", "The copy limit of plzen (1 Mbit/s)")

		w.Kill("plzen")
		expect("hq", "stored.keeper-down", "unless plzen returns")
	})
}

func TestWhatIfCountsQueuedMailAndAdmitsWhatIsUnknown(t *testing.T) {
	whatIfLayouts[1].run(t, func(t *testing.T, w *World) {
		summary := func() string {
			list, err := api.Replicas.Call(Ctx(), w.admin())
			succeeds(t, err)
			return list.Offices[0].Summary
		}
		if got := summary(); !strings.Contains(got, "no mail would be missing") {
			t.Errorf("with an empty queue: %s", got)
		}

		w.Kill("praha")
		time.Sleep(time.Minute)
		succeeds(t, w.deliverFromInternet("hq", "praha", "queued"))
		time.Sleep(time.Second) // the 250 waits only for the log, not for the queue's index
		if got := summary(); strings.Contains(got, "no mail would be missing") || !strings.Contains(got, "no second copy of 1 message.") {
			t.Errorf("with a queued message: %s", got)
		}
		if got := answerOn(w.whatIf("hq").Destroyed, apitypes.TopicQueued); got.Text != "1 queued message has no second copy." {
			t.Errorf("hq: %+v", got)
		}
		praha := w.whatIf("praha")
		for _, got := range []apitypes.Answer{answerOn(praha.Destroyed, apitypes.TopicQueued), answerOn(praha.Cut, apitypes.TopicUsers)} {
			if got.Level != apitypes.AnswerUnknown || !strings.Contains(got.Text, "unreachable since") {
				t.Errorf("praha: %+v", got)
			}
		}
	})
}

func TestAnAcceptedRiskEndsWithTheRisk(t *testing.T) {
	whatIfLayouts[2].run(t, func(t *testing.T, w *World) {
		accept := func(topic string, isUndo bool) error {
			return api.AcceptAnswer.Do(Ctx(), w.admin(), apitypes.AnswerAcceptance{Office: "hq", Topic: topic, Undo: isUndo})
		}
		expect := func(when string, isAccepted bool) {
			t.Helper()
			hq := w.whatIf("hq")
			for _, got := range []apitypes.Answer{answerOn(hq.Cut, apitypes.TopicIncoming), answerOn(hq.Destroyed, apitypes.TopicIncoming)} {
				if got.Code != "incoming.waits" || got.IsAccepted != isAccepted {
					t.Errorf("%s: %+v", when, got)
				}
			}
		}
		expectRefusal(t, accept(apitypes.TopicOutgoing, false), "The office hq has no risk")
		expectRefusal(t, accept(apitypes.TopicQueued, false), "There is no risk with the topic")

		succeeds(t, accept(apitypes.TopicIncoming, false))
		succeeds(t, accept(apitypes.TopicIncoming, true))
		expect("after the undo", false)
		succeeds(t, accept(apitypes.TopicIncoming, false))
		time.Sleep(time.Hour)
		expect("while the risk lasts", true)

		w.exchangers.Store(&two)
		succeeds(t, w.deliverFromInternet("plzen", "hq", "second MX"))
		time.Sleep(time.Hour)
		w.exchangers.Store(new(two[:1]))
		expect("when the risk has returned", false)
	})
}
