package simtest

import (
	"crypto/sha256"
	"fmt"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/mailstore/rows"
)

// A mailbox's old home is isolated during a move: once while the mailbox is copied, and on the way back during the
// handover.
func TestAMailboxMovesAcrossASplit(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		w.works("before the move")
		const who = "plzen" // always reads at plzen, wherever the mailbox is hosted
		w.mail("hq", who, "old", 200)
		w.Until("old mail", time.Minute, func() bool { return w.got(who, "old", 200) })
		validity, before := w.uids(t, who)
		home, last, same := func() string { return w.homeOf(t, who) }, func(office string) apitypes.Move { return w.lastMove(t, office) },
			func() { w.sameUIDs(t, who, validity, before) }
		if _, err := api.MoveMailbox.Call(Ctx(), w.Office("hq").API(), apitypes.MoveRequest{User: who + "@" + Domain, To: "praha"}); err != nil {
			t.Fatal(err)
		}
		w.Until("some of it is copied", time.Minute, func() bool { return last("plzen").Messages > 0 })
		t.Logf("cut: %+v", last("plzen"))
		w.Cut("plzen").FromAll()
		w.mail("plzen", who, "near", 3)
		w.mail("hq", who, "far", 5)
		time.Sleep(time.Hour)
		if home() != "plzen" || !w.got(who, "near", 3) || !w.got(who, "old", 200) {
			t.Fatalf("cut off, the mailbox is at %s: %+v", home(), last("plzen"))
		}
		w.Heal("plzen").FromAll()
		w.Until("it has moved", 5*time.Minute, func() bool { return home() == "praha" && last("plzen").State == apitypes.MoveDone })
		w.Until("all mail is there", time.Minute, func() bool { return w.got(who, "old", 200) && w.got(who, "near", 3) && w.got(who, "far", 5) })
		same()

		if _, err := api.MoveMailbox.Call(Ctx(), w.Office("hq").API(), apitypes.MoveRequest{User: who + "@" + Domain, To: "plzen"}); err != nil {
			t.Fatal(err)
		}
		for last("praha").State != apitypes.MoveSwitching {
			time.Sleep(time.Millisecond / 10)
		}
		w.Cut("praha").FromAll()
		w.mail("hq", who, "last", 5)
		time.Sleep(time.Hour)
		w.Heal("praha").FromAll()
		w.Until("it is decided", 5*time.Minute, func() bool { m := last("praha"); return m.IsFinished() })
		t.Logf("decided: %+v", last("praha"))
		w.Until("all mail is there", time.Minute, func() bool { return w.got(who, "old", 200) && w.got(who, "far", 5) && w.got(who, "last", 5) })
		same()
	})
}

// homeOf returns the office that hosts a user's mailbox.
func (w *World) homeOf(t *testing.T, who string) string {
	us, err := api.Users.Call(Ctx(), w.Office("hq").API())
	if err != nil {
		t.Fatal(err)
	}
	for _, u := range us {
		if u.Address == who+"@"+Domain {
			return u.Home
		}
	}
	return ""
}

// lastMove returns the last move that began at an office.
func (w *World) lastMove(t *testing.T, office string) (m apitypes.Move) {
	ms, err := api.Moves.Call(Ctx(), w.Office(office).API())
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range ms {
		if x.From == office {
			m = x
		}
	}
	return m
}

// sameUIDs checks that UIDs are unchanged, so that clients need not download messages again.
func (w *World) sameUIDs(t *testing.T, who string, validity uint32, before map[string]string) {
	t.Helper()
	now, after := w.uids(t, who)
	if now != validity {
		t.Errorf("UIDVALIDITY was %d and is %d", validity, now)
	}
	for uid, subject := range before {
		if after[uid] != subject {
			t.Errorf("%s was %q and is %q", uid, subject, after[uid])
		}
	}
}

// Either office loses power at each step of the handover. The mailbox must be complete at one of them.
func TestMailboxSurvivesPowerCutAtEveryStepOfMove(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		const who = "plzen"
		w.mail("hq", who, "old", 20)
		w.Until("old mail", time.Minute, func() bool { return w.got(who, "old", 20) })
		validity, before := w.uids(t, who)
		other := map[string]string{"plzen": "praha", "praha": "plzen"}
		begin := func() (from string) {
			w.Until("it moves", time.Minute, func() bool {
				from = w.homeOf(t, who)
				_, err := api.MoveMailbox.Call(Ctx(), w.Office("hq").API(), apitypes.MoveRequest{User: who + "@" + Domain, To: other[from]})
				return err == nil
			})
			for m := w.lastMove(t, from); m.State != apitypes.MoveSwitching && !m.IsFinished(); m = w.lastMove(t, from) {
				time.Sleep(time.Millisecond / 10)
			}
			return from
		}
		for k := range 20 { // first the old home crashes, then the new one, later each round
			from, after := begin(), time.Duration((k/2)*(k/2))*time.Millisecond
			time.Sleep(after)
			dies := []string{from, other[from]}[k%2]
			w.Kill(dies)
			w.mail("hq", who, fmt.Sprint("during ", k), 1)
			time.Sleep(10 * time.Second)
			w.Start(dies)
			w.Until("all mail is there", 5*time.Minute, func() bool { return w.got(who, "old", 20) && w.got(who, fmt.Sprint("during ", k), 1) })
			w.Until("the move has ended", 5*time.Minute, func() bool { m := w.lastMove(t, from); return m.State == "" || m.IsFinished() })
			t.Logf("%s lost its power %v after the lock: the mailbox of %s is at %s", dies, after, from, w.homeOf(t, who))
			w.sameUIDs(t, who, validity, before)
		}
	})
}

// Every round describes the whole mailbox. Here that takes about a minute, as it does for a large mailbox at 2 Mbit/s.
func TestMoveFinishesAlthoughEveryRoundIsSlow(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		w.storeAttachments(t, "hq", "hq", "old", 1)
		node := w.Office("hq").process().node
		space := part.SettingsRows(w.Office("hq").mailbox("hq@" + Domain))
		err := node.Rows().Update(Ctx(), space, func(tx *rows.Tx) error {
			for i := range 15_000 {
				value := fmt.Append(nil, i)
				tx.Put(fmt.Sprintf("%scollected/test/%x", space, sha256.Sum256(value)), value)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}

		w.SetLine("hq", "plzen", Quality{Latency: 20 * time.Millisecond, Bandwidth: 128e3})
		if _, err := api.MoveMailbox.Call(Ctx(), w.Office("hq").API(), apitypes.MoveRequest{User: "hq@" + Domain, To: "plzen"}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Minute)
		if m := w.lastMove(t, "hq"); m.State != apitypes.MoveDone || m.ReadOnlyDuration < 30*time.Second {
			t.Errorf("the move is %+v", m)
		}
	})
}
