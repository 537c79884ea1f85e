package simtest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// A help desk acknowledges each forward with a new message, which is forwarded again.
func TestAForwardingLoopWaitsAtTheHourlyLimit(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		const user, desk = "plzen@" + Domain, "keep-desk@" + outsideDomain
		hq, plzen := w.Office("hq"), w.Office("plzen")
		succeeds(t, api.ChangeFilter.Do(Ctx(), hq.API(), apitypes.FilterChange{Settings: map[string]string{"hourly": "4"}}))
		succeeds(t, api.ChangeMailRules.Do(Ctx(), hq.API(), apitypes.MailRulesChange{Address: user, ForwardTo: new(desk), KeepCopy: new(false)}))
		w.Until("all offices have the setting", time.Minute, w.Equal)

		round := 0
		subject := func() string { return fmt.Sprint("ticket-", round) }
		hasLeft := func() bool { return len(w.Outside.acceptances(delivery{subject(), desk})) == 1 }
		hasAlert := func() bool {
			alert := w.alertText("plzen", alerts.AutomaticMailLimited)
			return strings.Contains(alert, user) && strings.Contains(alert, desk)
		}
		loop := func() (forwards int) {
			for ; forwards < 10; forwards++ {
				round++
				w.deliverFromOutside(t, desk, user, text(desk, user, subject()))
				time.Sleep(2 * time.Minute)
				if !hasLeft() {
					break
				}
			}
			return forwards
		}

		if got := loop(); got != 3 || !hasAlert() {
			t.Fatalf("%d forwards have left, want 3; alert: %t", got, hasAlert())
		}
		if plzen.has(alerts.MailHeld) || plzen.Status().QueuedOnHold != 0 {
			t.Error("mail that only waits asks for an administrator's decision")
		}
		w.submitOutside("plzen", externalRecipient, "by-hand")
		w.Until("the user's own mail has left", time.Minute, func() bool {
			return len(w.Outside.acceptances(delivery{"by-hand", externalRecipient})) == 1
		})

		w.Until("the next hour has sent the waiting forward", time.Hour, hasLeft)
		time.Sleep(3 * time.Minute)
		if !hasAlert() {
			t.Error("the alert has ended, although the loop may continue")
		}
		if got := loop(); got != 2 {
			t.Fatalf("in the second hour, %d more forwards have left, want 2", got)
		}

		queued, err := api.Queue.Call(Ctx(), plzen.API())
		if err != nil || len(queued) != 1 || !strings.Contains(queued[0].Reason, "hourly limit") {
			t.Fatalf("queued: %+v, %v", queued, err)
		}
		succeeds(t, api.QueueDelete.Do(Ctx(), plzen.API(), apitypes.QueueSelector{ID: queued[0].ID}))
		w.Until("the alert has ended", 2*time.Minute, func() bool { return !hasAlert() })
		time.Sleep(time.Hour)

		inbox, err := w.Inbox("plzen")
		succeeds(t, err)
		if hasLeft() || strings.Count(strings.Join(inbox, " "), "ticket-") != 2 {
			t.Errorf("the deleted forward has left (%t), or the inbox lacks the two that waited: %q", hasLeft(), inbox)
		}
	})
}

func TestAutomaticRepliesCountTowardTheHourlyLimit(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		const user, replySubject = "plzen@" + Domain, "Automatic reply: question"
		hq, plzen := w.Office("hq"), w.Office("plzen")
		succeeds(t, api.ChangeFilter.Do(Ctx(), hq.API(), apitypes.FilterChange{Settings: map[string]string{"hourly": "4"}}))
		succeeds(t, api.ChangeMailRules.Do(Ctx(), hq.API(), apitypes.MailRulesChange{Address: user, AutoReply: new("Away")}))
		w.Until("all offices have the setting", time.Minute, w.Equal)

		for i := range 5 {
			sender := fmt.Sprintf("customer%d@%s", i, outsideDomain)
			message := strings.Replace(text(sender, user, "question"), "question@client", sender, 1) // each has its own Message-ID
			w.deliverFromOutside(t, sender, user, message)
		}
		time.Sleep(3 * time.Minute)
		if got := w.Outside.recipientsOf(replySubject); len(got) != 3 || !plzen.has(alerts.AutomaticMailLimited) {
			t.Fatalf("replies have left for %q, want 3 and an alert: %+v", got, plzen.Status().Conditions)
		}

		// Only the reply that an administrator holds needs a decision, and only the other one leaves by itself.
		queued, err := api.Queue.Call(Ctx(), plzen.API())
		if err != nil || len(queued) != 2 || queued[0].Held != "hourly limit" {
			t.Fatalf("queued: %+v, %v", queued, err)
		}
		succeeds(t, api.QueueHold.Do(Ctx(), plzen.API(), apitypes.QueueSelector{ID: queued[0].ID}))
		w.Until("one reply needs a decision", time.Minute, func() bool { return plzen.has(alerts.MailHeld) && plzen.Status().QueuedOnHold == 1 })

		time.Sleep(time.Hour + 5*time.Minute)
		if got := w.Outside.recipientsOf(replySubject); len(got) != 4 {
			t.Errorf("after the next hour has begun, replies have left for %q, want 4", got)
		}
		succeeds(t, api.QueueDelete.Do(Ctx(), plzen.API(), apitypes.QueueSelector{ID: queued[0].ID}))
	})
}

func TestAWaitingForwardStaysHeldOnceItsUserIsDisabled(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		const user, desk = "plzen@" + Domain, "keep-desk@" + outsideDomain
		hq, plzen := w.Office("hq"), w.Office("plzen")
		succeeds(t, api.ChangeFilter.Do(Ctx(), hq.API(), apitypes.FilterChange{Settings: map[string]string{"hourly": "4"}}))
		succeeds(t, api.ChangeMailRules.Do(Ctx(), hq.API(), apitypes.MailRulesChange{Address: user, ForwardTo: new(desk), KeepCopy: new(false)}))
		w.Until("all offices have the setting", time.Minute, w.Equal)
		for i := range 4 {
			w.deliverFromOutside(t, desk, user, text(desk, user, fmt.Sprint("ticket-", i)))
			time.Sleep(2 * time.Minute)
		}

		succeeds(t, api.ChangeUser.Do(Ctx(), hq.API(), apitypes.UserChange{Address: user, Disabled: new(true)}))
		w.Until("the forward needs a decision", 3*time.Minute, func() bool { return plzen.has(alerts.MailHeld) })
		succeeds(t, api.ChangeUser.Do(Ctx(), hq.API(), apitypes.UserChange{Address: user, Disabled: new(false)}))
		time.Sleep(time.Hour + 5*time.Minute)

		queued, err := api.Queue.Call(Ctx(), plzen.API())
		if err != nil || len(queued) != 1 || len(w.Outside.acceptances(delivery{"ticket-3", desk})) != 0 {
			t.Fatalf("the forward is not held: %+v, %v", queued, err)
		}
		succeeds(t, api.QueueDelete.Do(Ctx(), plzen.API(), apitypes.QueueSelector{ID: queued[0].ID}))
	})
}
