package simtest

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func TestExternalMailLeavesThroughGateway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWorld(t, "hq", "plzen", "praha") // only hq is a gateway
		defer w.Close()
		w.Found()
		send := func(to, subject string) {
			t.Helper()
			c, err := w.smtp("plzen", 587, "plzen@"+Domain, testPassword)
			if err != nil {
				t.Fatal(err)
			}
			defer c.close()
			if answers, err := c.send("plzen@"+Domain, []string{to}, text("plzen@"+Domain, to, subject)); err != nil || answers[0] != 250 {
				t.Fatal(answers, err)
			}
		}
		taken := func(to, subject string) (n int) {
			w.Outside.mu.Lock()
			defer w.Outside.mu.Unlock()
			for _, x := range w.Outside.got[delivery{subject, to}] {
				if x.from != w.Office("hq").Addr {
					t.Errorf("%s was brought by %v", subject, x.from)
				}
				n++
			}
			return n
		}
		send("keep@example.net", "one")
		took := w.Until("the message is outside", 10*time.Second, func() bool { return taken("keep@example.net", "one") == 1 })
		t.Logf("it took %v", took)
		w.Until("its origin knows", 30*time.Second, func() bool { return w.Office("plzen").Status().QueuedExternal == 0 })

		// The gateway dies with a message in its custody, which leaves once when the gateway is back.
		w.Outside.Shut()
		send("keep@example.net", "two")
		time.Sleep(5 * time.Second)
		w.Kill("hq")
		time.Sleep(time.Minute)
		w.Outside.Open()
		w.Start("hq")
		w.Until("what the dead gateway held is outside", 10*time.Minute, func() bool { return taken("keep@example.net", "two") > 0 })
		time.Sleep(10 * time.Minute)
		if n := taken("keep@example.net", "two"); n != 1 {
			t.Errorf("it was sent %d times", n)
		}

		// A rejection returns to the sender as one report.
		send("refuse@example.net", "three")
		w.Until("the report is in the sender's mailbox", time.Minute, func() bool {
			there, err := w.Inbox("plzen")
			return err == nil && len(there) == 1
		})
	})
}

// The simulated DNS has a wildcard, as many companies' does. It must not catch mail for a nonexistent domain.
func TestMailForNonexistentDomainBounces(t *testing.T) {
	runPartlyJoined(t, two, 1, func(t *testing.T, w *World) {
		w.Send(1).By("hq").To("keep@gone.example")
		w.Until("the report is in the sender's mailbox", time.Minute, func() bool {
			there, err := w.Inbox("hq")
			return err == nil && len(there) == 1
		})
		w.Outside.mu.Lock()
		defer w.Outside.mu.Unlock()
		if len(w.Outside.got) > 0 {
			t.Errorf("the outside took %v", w.Outside.got)
		}
	})
}

// A gateway is destroyed with mail that it had accepted but not sent. The originating office still has the mail, and
// sends it through another gateway.
func TestMailAtDestroyedGatewayLeavesThroughAnother(t *testing.T) {
	runScenario(t, 3, func(w *World) {
		if err := api.ChangeNode.Do(Ctx(), w.Office("hq").API(), apitypes.NodeChange{Name: "plzen", MX: new(true)}); err != nil {
			t.Fatal(err)
		}
		w.Outside.Shut()
		m := w.Send(5).By("praha")
		m.To("keep@example.net")
		time.Sleep(10 * time.Second)
		w.Burn("hq")
		w.Outside.Open()
		w.Until("another master", 15*time.Second, func() bool { m := masters(w, "plzen", "praha"); return len(m) == 1 && !m[""] && !m["hq"] })
		if _, err := w.Revoke("hq"); err != nil {
			t.Fatal(err)
		}
		for i := range 5 {
			w.Until("it is outside", time.Minute, func() bool {
				return len(w.Outside.acceptances(delivery{fmt.Sprintf("%s-%d", m.name, i), "keep@example.net"})) == 1
			})
		}
	})
}

func TestFailedOverGatewayDoesNotSendWhatAnotherHasSent(t *testing.T) {
	t.Run("the origin is connected", func(t *testing.T) { failOverGateway(t, false) })
	t.Run("the origin connects after the users have moved back", func(t *testing.T) { failOverGateway(t, true) })
}

func failOverGateway(t *testing.T, isOriginLate bool) {
	runMesh(t, three, func(t *testing.T, w *World) {
		if err := api.ChangeNode.Do(Ctx(), w.Office("hq").API(), apitypes.NodeChange{Name: "plzen", MX: new(true)}); err != nil {
			t.Fatal(err)
		}
		w.TurnOnReplicas()
		const to, subject = "later@example.net", "deferred twice"
		retry := func(office string) {
			if _, err := api.QueueRetry.Call(Ctx(), w.Office(office).API(), apitypes.QueueSelector{All: true}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(5 * time.Second)
		}
		w.submitOutside("praha", to, subject)
		time.Sleep(5 * time.Second)
		retry("hq") // its next attempt is due in five minutes
		w.Cut("hq").From("plzen", "praha")
		w.Until("hq is failed over", time.Minute, func() bool { time.Sleep(time.Second); return w.FailOver("hq") == nil })
		w.Until("another gateway has sent it", 2*time.Minute, func() bool { return len(w.Outside.acceptances(delivery{subject, to})) > 0 })
		if isOriginLate {
			time.Sleep(5 * time.Second) // for the gateway's report
			w.Office("praha").Stop()
		}
		w.HealAll()
		time.Sleep(steady)
		for _, user := range []string{"hq", "admin"} {
			succeeds(t, api.MoveMailbox.Do(Ctx(), w.Office("plzen").API(), apitypes.MoveRequest{User: user + "@" + Domain, To: "hq"}))
			w.Until(user+" is back", time.Minute, func() bool { return w.isHost(w.Office("hq"), user) })
		}
		w.Office("praha").Start()
		w.Until("all offices are connected", time.Minute, w.isHealthy)
		time.Sleep(time.Second)
		retry("hq")
		if took := w.Outside.acceptances(delivery{subject, to}); len(took) != 1 {
			t.Errorf("it was sent %s", w.deliveredBy(took))
		}
	})
}

// In this seed, hq returns from a failover and accepts praha's mail. praha loses its line while hq is still marked as lost.
func TestGatewayThatReturnedFromAFailoverKeepsItsNewMail(t *testing.T) {
	p := RandomPlan(41355, 0, 5*time.Minute)
	p.Length = 112 * time.Second
	p.Events = slices.DeleteFunc(p.Events, func(e Event) bool { return e.At > 100*time.Second })
	// The origin asks for the outcome after 2 s, which is after the cut.
	last := Event{At: 94500 * time.Millisecond, Do: EvMail, A: []string{"praha"}, B: []string{"keep@example.net"}, Way: "submission", N: 1}
	p.Events = slices.Insert(p.Events, slices.IndexFunc(p.Events, func(e Event) bool { return e.At > last.At }), last)
	r := Run(t, p, Watcher{})
	report(t, r)
	if r.Mail.Repeated > 0 {
		t.Errorf("%d external messages were sent twice", r.Mail.Repeated)
	}
}
