package simtest

import (
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// expectIfDestroyed fails unless whatif has an answer for the destruction of an office, and returns its text.
func (w *World) expectIfDestroyed(office, code string) string {
	w.tb.Helper()
	result, err := api.WhatIf.Call(Ctx(), w.admin(), apitypes.WhatIfRequest{Office: office})
	w.mustSucceed(err)
	answers := result.Offices[0].Destroyed
	i := slices.IndexFunc(answers, func(a apitypes.Answer) bool { return a.Code == code })
	if i < 0 {
		w.tb.Fatalf("whatif lacks %s for %s: %+v", code, office, answers)
	}
	return answers[i].Text
}

func (w *World) awaitTestMessages(office string, want int) {
	w.tb.Helper()
	w.Until("the mail has arrived at "+office, 2*time.Minute, func() bool {
		subjects, _ := w.Inbox(office)
		return len(slices.DeleteFunc(subjects, func(s string) bool { return !isTest(s) })) == want
	})
}

func TestWaitingMailSurvivesTheMaster(t *testing.T) {
	runScenarioWithPlayer(t, 3, func(x *player) {
		w := x.w
		w.TurnOnReplicas()
		w.mustSucceed(api.ChangeArchive.Do(Ctx(), w.admin(), apitypes.ArchiveChange{On: true}))
		w.mustSucceed(api.ChangeNode.Do(Ctx(), w.admin(), apitypes.NodeChange{Name: "hq", Outbound: new("direct")}))
		w.Stop("praha")
		w.Cut("hq").From("plzen")
		w.Send(5).From("hq").To("praha")
		w.Send(1).By("hq").To("later@" + outsideDomain)
		time.Sleep(20 * time.Second)
		w.expectIfDestroyed("hq", "queued.waiting")

		w.HealAll()
		time.Sleep(2 * time.Minute)
		w.expectIfDestroyed("hq", "queued.copied")
		w.Burn("hq")
		w.Start("praha")
		x.failOver(w.Office("hq"), false)
		x.revoke(w.Office("hq"))

		w.awaitTestMessages("praha", 5)
		w.Until("the external message is on hold", 10*time.Second, func() bool { return w.Office("plzen").has(alerts.MailHeld) })
		if len(w.Outside.acceptances(delivery{"c2-0", "later@" + outsideDomain})) > 0 {
			t.Error("the external message has left")
		}
		found, err := api.SearchArchive.Call(Ctx(), w.admin(), apitypes.ArchiveSearch{Text: "c1-0"})
		if err != nil || len(found.Messages) != 1 {
			t.Errorf("the archive has %+v (error %v), want the message once", found, err)
		}
	})
}

// The holder passes the mail on although the office where it entered is no member anymore.
func TestWaitingMailOfARevokedOfficeReachesALaterHome(t *testing.T) {
	runScenarioWithPlayer(t, 3, func(x *player) {
		w := x.w
		w.TurnOnReplicas()
		w.Office("praha").Fill(0)
		w.Send(3).By("hq").To("praha")
		time.Sleep(time.Minute)
		w.Burn("hq")
		x.failOver(w.Office("hq"), false)
		x.revoke(w.Office("hq"))
		w.Office("praha").Fill(-1)
		w.awaitTestMessages("praha", 3)
	})
}

func TestWaitingMailSurvivesARevert(t *testing.T) {
	runScenario(t, 3, func(w *World) {
		w.TurnOnReplicas()
		w.mustSucceed(api.ChangeNode.Do(Ctx(), w.admin(), apitypes.NodeChange{Name: "plzen", Outbound: new("direct")}))
		w.mustSucceed(w.Image("plzen"))
		time.Sleep(30 * time.Second)
		w.Cut("praha").FromAll()
		w.Send(3).From("plzen").To("praha")
		w.Send(1).By("plzen").To("later@" + outsideDomain)
		time.Sleep(time.Minute)
		w.mustSucceed(w.Restore("plzen"))
		w.HealAll()
		w.awaitTestMessages("praha", 3)
		w.Until("the external message is on hold", 10*time.Second, func() bool { return w.Office("hq").has(alerts.MailHeld) })
		w.Until("the diverged replica is given up", time.Minute, func() bool { return api.ResetReplicas.Do(Ctx(), w.admin(), "plzen") == nil })
	})
}

func (w *World) alertText(office, name string) string {
	for _, c := range w.Office(office).Status().Conditions {
		if c.Name == name {
			return c.Text + " " + c.NextStep
		}
	}
	return ""
}

// awaitAutoFailover fails unless an office's user has another home after the delay, and at most a minute later.
func (w *World) awaitAutoFailover(office string) {
	w.tb.Helper()
	o := w.Office(office)
	took := w.Until("the failover of "+office, automaticDelay+time.Minute, func() bool {
		time.Sleep(time.Second)
		w.followAutoFailover(o)
		return w.Home(office) != o
	})
	if took < automaticDelay {
		w.tb.Errorf("%s was failed over after only %v", office, took)
	}
}

func (w *World) automate(office string) {
	w.tb.Helper()
	if !w.setAutoFailover(office, automaticDelay.String()) {
		w.tb.Fatalf("%s has no automatic failover", office)
	}
	time.Sleep(20 * time.Second)
}

func TestADestroyedMasterIsFailedOverAutomatically(t *testing.T) {
	runScenarioWithPlayer(t, 3, func(x *player) {
		w := x.w
		w.TurnOnReplicas()
		w.automate("hq")
		w.expectIfDestroyed("hq", "users.automatic-failover")
		dnsStep := w.expectIfDestroyed("hq", "users.dns")

		w.Send(3).From("plzen").To("hq")
		x.wg.Go(func() { w.Send(20).From("praha").Every(5 * time.Second).To("hq") })
		w.Burn("hq")
		w.awaitAutoFailover("hq")
		w.awaitTestMessages("hq", 23)
		for _, office := range []string{"plzen", "praha"} {
			if text := w.alertText(office, alerts.FailedOver); !strings.Contains(text, dnsStep) || !strings.Contains(text, "DNS") {
				t.Errorf("the alert at %s is %q, and whatif said %q", office, text, dnsStep)
			}
		}

		w.mustSucceed(api.AcknowledgeAlerts.Do(Ctx(), w.Office("praha").API(), apitypes.AlertAcknowledgment{Name: alerts.FailedOver}))
		w.Until("the alert ends everywhere", 5*time.Second, func() bool { return !w.Office("plzen").has(alerts.FailedOver) })
		x.revoke(w.Office("hq"))
	})
}

func TestAutomaticFailoverSparesAnOfficeThatMayBeWorking(t *testing.T) {
	runScenarioWithPlayer(t, 3, func(x *player) {
		w := x.w
		w.SetLine("hq", "plzen", Quality{Latency: 200 * time.Microsecond}) // two machines at one site
		w.TurnOnReplicas()
		w.automate("praha")
		expectBlocked := func(reason string) {
			t.Helper()
			time.Sleep(3 * automaticDelay)
			text := w.alertText("hq", alerts.FailoverBlocked)
			if w.Office("hq").has(alerts.FailedOver) || (reason == "") != (text == "") || !strings.Contains(text, reason) {
				t.Errorf("the alerts are %+v, want no failover and the reason %q", w.Office("hq").Status().Conditions, reason)
			}
		}

		w.Cut("hq").From("praha")
		expectBlocked("")
		w.Cut("hq", "plzen").From("praha", "outside")
		expectBlocked("own Internet connection")
		w.HealAll()
		expectBlocked("")

		x.r.Plan.Events = []Event{{Do: EvHang}} // so that its alert is no false alarm
		w.HangDisk("praha")
		expectBlocked("switch the machine off")
		w.Kill("praha")
		w.awaitAutoFailover("praha")
		w.ThawDisk("praha")
	})
}

func TestFeaturesMeetFailovers(t *testing.T) {
	for _, want := range [][]Kind{{EvBurn, EvAutoFailover}, {EvFailOver, EvMoveBack}} {
		for seed := uint64(firstFeatureFailoverSeed); ; seed++ {
			p := RandomPlan(seed, 3, 3*time.Minute)
			if !slices.ContainsFunc(want, func(k Kind) bool { return !p.has(k) }) {
				report(t, Run(t, p, Watcher{}))
				break
			}
		}
	}
}
