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

// drainUntilSafe drains an office from another one and returns the final progress report.
func drainUntilSafe(t *testing.T, w *World, from, office string) apitypes.Maintenance {
	t.Helper()
	m, err := api.DrainNode.Call(Ctx(), w.Office(from).API(), office)
	for limit := time.Now().Add(30 * time.Second); err == nil && len(m.Pending) > 0 && time.Now().Before(limit); {
		time.Sleep(200 * time.Millisecond)
		m, err = api.MaintenanceStatus.Call(Ctx(), w.Office(from).API(), office)
	}
	if err != nil || !m.IsSafe {
		t.Fatalf("drain %s: %+v, %v", office, m, err)
	}
	return m
}

// submitExternal sends a message to the Internet as the user of an office.
func submitExternal(t *testing.T, w *World, office, subject string) {
	t.Helper()
	from, to := office+"@"+Domain, "keep@example.net"
	c, err := w.smtp(office, 587, from, testPassword)
	if err != nil {
		t.Fatal(err)
	}
	defer c.close()
	if replies, err := c.send(from, []string{to}, text(from, to, subject)); err != nil || replies[0] != 250 {
		t.Fatal(replies, err)
	}
}

// replyToExternalSender returns an office's reply to MAIL FROM on port 25.
func replyToExternalSender(t *testing.T, w *World, office string) int {
	t.Helper()
	c, err := w.smtp(office, 25, "", "")
	if err != nil {
		t.Fatal(err)
	}
	defer c.close()
	code, _, err := c.say("MAIL FROM:<keep@example.net>")
	if err != nil {
		t.Fatal(err)
	}
	return code
}

func TestDrainedMasterHandsOverItsQueueAndStaysSilent(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		w.Until("the mesh is whole", time.Minute, w.isHealthy)
		plzen := w.Office("plzen")
		if err := api.ChangeSettings.Do(Ctx(), plzen.API(), apitypes.SettingsChange{Postmaster: new("plzen@" + Domain)}); err != nil {
			t.Fatal(err)
		}
		expectSentOnce := func(subjects ...string) {
			t.Helper()
			for _, subject := range subjects {
				if got := w.Outside.acceptances(delivery{subject, "keep@example.net"}); len(got) != 1 || got[0].from == w.Office("hq").Addr {
					t.Errorf("%q was sent %d times, or by hq: %v", subject, len(got), got)
				}
			}
		}

		// hq holds deferred mail of its own and of praha.
		w.Outside.Shut()
		submitExternal(t, w, "hq", "own")
		submitExternal(t, w, "praha", "entrusted")
		time.Sleep(5 * time.Second)
		drainUntilSafe(t, w, "praha", "hq")
		w.Kill("hq")
		// Mail that praha offered to hq again, on its open stream, would be deferred for 30 s.
		w.Until("plzen has both messages", 5*time.Second, func() bool { return plzen.Status().QueuedExternal == 2 })
		w.Outside.Open()
		if err := w.addUser("plzen", "eva", "plzen"); err != nil {
			t.Errorf("no master right after hq was switched off: %v", err)
		}
		time.Sleep(15 * time.Minute)
		expectSentOnce("own", "entrusted")
		for _, name := range []string{"plzen", "praha"} {
			o := w.Office(name)
			if s := o.Status(); s.Health.Level != "ok" || o.condition(alerts.Maintenance) == "" {
				t.Errorf("%s: want only the maintenance notice, got %+v", name, s.Conditions)
			}
		}
		if in, err := w.Inbox("plzen"); err != nil || slices.ContainsFunc(in, func(s string) bool { return strings.Contains(s, "hq") }) {
			t.Errorf("the postmaster got %q, %v", in, err)
		}

		// After a restart, it serves only its own users and does not take the master role back.
		w.Start("hq")
		time.Sleep(3 * time.Minute)
		if master := plzen.Status().Master; master == "hq" || plzen.sees("hq").StateLabel() != "maintenance" {
			t.Errorf("master %q, hq is %q", master, plzen.sees("hq").StateLabel())
		}
		if here, there := replyToExternalSender(t, w, "hq"), replyToExternalSender(t, w, "plzen"); here != 451 || there != 250 {
			t.Errorf("hq replies %d and plzen %d to an external sender", here, there)
		}
		submitExternal(t, w, "hq", "during")
		time.Sleep(10 * time.Second)
		expectSentOnce("own", "entrusted", "during")

		// Resuming it while it is off brings its alerts back.
		w.Stop("hq")
		w.Until("hq is seen to be off", time.Minute, func() bool { return plzen.sees("hq").State != "serving" })
		if m, err := api.ResumeNode.Call(Ctx(), plzen.API(), "hq"); err != nil || !strings.Contains(m.Summary, "not running") {
			t.Errorf("resume: %+v, %v", m, err)
		}
		if s := plzen.Status(); s.Health.Level != "warning" || plzen.condition(alerts.Maintenance) != "" {
			t.Errorf("after resume: %+v", s.Conditions)
		}
		w.Start("hq")
		w.Until("hq is the master again", 10*time.Minute, func() bool { return plzen.Status().Master == "hq" })
		if code := replyToExternalSender(t, w, "hq"); code != 250 {
			t.Errorf("hq replies %d after resume", code)
		}
	})
}

func TestDrainOfOneOfTwoOfficesMovesTheVoteAndWaitsForReplicas(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		w.Until("the mesh is whole", time.Minute, w.isHealthy)
		// The first copies are still running when the drain begins.
		w.mail("hq", "hq", "kept", 3)
		if err := api.ChangeReplicas.Do(Ctx(), w.Office("hq").API(), apitypes.ReplicasChange{On: true}); err != nil {
			t.Fatal(err)
		}
		submitExternal(t, w, "plzen", "before")
		drainUntilSafe(t, w, "hq", "hq")
		w.Kill("hq")
		if err := w.addUser("plzen", "eva", "plzen"); err != nil {
			t.Errorf("plzen cannot make changes alone: %v", err)
		}
		if n := w.Office("plzen").Status().QueuedExternal; n > 0 {
			t.Errorf("plzen does not know the outcome of %d messages", n)
		}

		// plzen's replicas at hq fall behind without a warning.
		w.mail("plzen", "plzen", "new", 1)
		time.Sleep(65 * time.Minute)
		if s := w.Office("plzen").Status(); s.Health.Level != "ok" {
			t.Errorf("want only the maintenance notice, got %+v", s.Conditions)
		}

		// hq does not come back, and nothing is missing.
		if err := api.FailOver.Do(Ctx(), w.Office("plzen").API(), apitypes.FailoverRequest{Office: "hq"}); err != nil {
			t.Fatal(err)
		}
		c, err := w.LogInAs("plzen", "hq", testPassword)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if inbox, err := c.Select("INBOX", nil).Wait(); err != nil || inbox.NumMessages != 3 {
			t.Errorf("the inbox after the failover: %+v, %v", inbox, err)
		}
	})
}
