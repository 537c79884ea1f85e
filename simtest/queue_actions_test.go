package simtest

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

const deferringAddress = "later@" + outsideDomain

// queueRow returns the selector that the console sends for an office's row with a recipient.
func (w *World) queueRow(office, recipient string) apitypes.QueueSelector {
	w.tb.Helper()
	found, err := api.FindQueued.Call(Ctx(), w.admin(), apitypes.QueueSelector{Office: office, All: true})
	w.mustSucceed(err)
	for _, e := range found.Entries {
		s := apitypes.QueueSelector{Office: office, ID: e.ID}
		for _, r := range e.Recipients {
			s.Recipients = append(s.Recipients, r.Address)
		}
		if slices.Contains(s.Recipients, recipient) {
			return s
		}
	}
	w.tb.Fatalf("%s has no row for %s: %+v", office, recipient, found)
	return apitypes.QueueSelector{}
}

// expectQueueRows checks the number of rows at all offices, and how many of them are on hold.
func (w *World) expectQueueRows(want, wantHeld int) {
	w.tb.Helper()
	found, err := api.CompanyQueue.Call(Ctx(), w.admin())
	w.mustSucceed(err)
	held := slices.DeleteFunc(slices.Clone(found.Entries), func(e apitypes.QueueEntry) bool { return e.Held == "" })
	if len(found.Entries) != want || len(held) != wantHeld {
		w.tb.Errorf("the queue has %+v, want %d rows with %d on hold", found.Entries, want, wantHeld)
	}
}

func (w *World) expectSentAfter(d time.Duration, subject string, want int) {
	w.tb.Helper()
	time.Sleep(d)
	if got := len(w.Outside.acceptances(delivery{subject, deferringAddress})); got != want {
		w.tb.Errorf("%q was sent %d times, want %d", subject, got, want)
	}
}

func (w *World) expectUnconfirmed(err error, office string) {
	w.tb.Helper()
	if e, ok := errors.AsType[*apitypes.Error](err); !ok || e.Code != "queue.unconfirmed" || !strings.Contains(e.Text, office) {
		w.tb.Errorf("got %v, want %s named as unconfirmed", err, office)
	}
}

func TestHeldOrDeletedMessageDoesNotLeave(t *testing.T) {
	const allAttempts = 8 * time.Minute // the third one succeeds
	runMesh(t, two, func(t *testing.T, w *World) {
		for _, offices := range [][2]string{{"plzen", "hq"}, {"hq", "plzen"}} {
			chosen, other := offices[0], offices[1]
			w.submitOutside("plzen", deferringAddress, "deleted at "+chosen)
			time.Sleep(5 * time.Second)
			w.mustSucceed(api.QueueDelete.Do(Ctx(), w.admin(), w.queueRow(chosen, deferringAddress)))
			w.expectQueueRows(0, 0)

			w.submitOutside("plzen", deferringAddress, "held at "+chosen)
			time.Sleep(5 * time.Second)
			w.mustSucceed(api.QueueHold.Do(Ctx(), w.admin(), w.queueRow(chosen, deferringAddress)))
			w.expectSentAfter(allAttempts, "held at "+chosen, 0)
			w.expectQueueRows(1, 1)

			w.mustSucceed(api.QueueRelease.Do(Ctx(), w.admin(), w.queueRow(other, deferringAddress)))
			time.Sleep(5 * time.Second)
			w.mustSucceed(api.QueueRetry.Do(Ctx(), w.admin(), w.queueRow(chosen, deferringAddress)))
			w.expectSentAfter(time.Minute, "held at "+chosen, 1)
			w.expectSentAfter(0, "deleted at "+chosen, 0)
			w.expectQueueRows(0, 0)
		}

		w.submitOutside("plzen", deferringAddress, "missed")
		time.Sleep(5 * time.Second)
		row := w.queueRow("plzen", deferringAddress)
		w.Cut("plzen").From("hq")
		w.expectUnconfirmed(api.QueueHold.Do(Ctx(), w.Office("plzen").API(), row), "hq")
		w.expectSentAfter(allAttempts, "missed", 1)
		w.HealAll()
		time.Sleep(2 * time.Minute)
		w.expectQueueRows(0, 0)
	})
}

// The two rows of the origin have the same ID and name the same office: the recipient's home is also the gateway.
func TestQueueActionLeavesTheOtherRowsOfAMessage(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		const from, colleague = "plzen@" + Domain, "hq@" + Domain
		w.mustSucceed(api.ChangeUser.Do(Ctx(), w.admin(), apitypes.UserChange{Address: colleague, Quota: new(int64(1 << 20))}))
		w.Until("all offices have the change", time.Minute, w.Equal)
		client, err := w.smtp("plzen", 587, from, testPassword)
		w.mustSucceed(err)
		defer client.close()
		large := text(from, colleague, "both") + strings.Repeat(strings.Repeat("x", 70)+"\r\n", 10_000)
		for _, to := range [][]string{{colleague}, {colleague, deferringAddress}} {
			if codes, err := client.send(from, to, large); err != nil || codes[0] != 250 {
				t.Fatal(codes, err)
			}
		}
		time.Sleep(10 * time.Second)
		w.expectQueueRows(2, 0)

		w.mustSucceed(api.QueueDelete.Do(Ctx(), w.admin(), w.queueRow("plzen", deferringAddress)))
		w.expectQueueRows(1, 0)
		w.queueRow("plzen", colleague)
	})
}

func TestTakeoverDoesNotReviveADeletedMessage(t *testing.T) {
	runScenarioWithPlayer(t, 3, func(x *player) {
		w := x.w
		w.TurnOnReplicas()
		w.submitOutside("praha", deferringAddress, "deleted")
		w.submitOutside("praha", "later2@"+outsideDomain, "kept")
		time.Sleep(5 * time.Second)
		w.mustSucceed(api.QueueHold.Do(Ctx(), w.admin(), apitypes.QueueSelector{Office: "praha", All: true}))
		time.Sleep(time.Minute) // held mail gets a second copy

		w.Burn("praha")
		w.expectUnconfirmed(api.QueueDelete.Do(Ctx(), w.admin(), w.queueRow("hq", deferringAddress)), "praha")
		x.failOver(w.Office("praha"), false)
		x.revoke(w.Office("praha"))
		w.expectSentAfter(time.Minute, "deleted", 0)

		found, err := api.CompanyQueue.Call(Ctx(), w.admin())
		w.mustSucceed(err)
		isTakenOver := func(e apitypes.QueueEntry) bool { return strings.HasPrefix(e.Reason, "taken over") }
		isRevived := func(e apitypes.QueueEntry) bool { return e.Subject != "kept" }
		if !slices.ContainsFunc(found.Entries, isTakenOver) || slices.ContainsFunc(found.Entries, isRevived) {
			t.Errorf("the queue has %+v, want only the kept message, taken over", found.Entries)
		}
	})
}
