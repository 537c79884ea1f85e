package simtest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/mailflow/recall"
	"posthouse/mesh"
)

// Mail still flows with this much free disk space.
const (
	tooFullForAPass   = 100 << 20 // but not for the recoverable items
	tooFullForAnyCopy = 4 << 20
)

// putOnHold also turns on the archive, and waits for the outcome of the first pass.
func (l *lifecycle) putOnHold(user string, want apitypes.HoldState) {
	l.t.Helper()
	l.must(api.AddHold.Do(Ctx(), l.admin(), apitypes.HoldRequest{User: user, TurnsOnArchive: true}))
	l.awaitHoldState(user, want)
}

func (l *lifecycle) awaitHoldState(user string, want apitypes.HoldState) {
	l.t.Helper()
	l.w.Until("the hold of "+user+" is "+string(want), 5*time.Minute, func() bool {
		time.Sleep(time.Second)
		list, _ := api.Holds.Call(Ctx(), l.admin(), apitypes.HoldQuery{})
		return slices.ContainsFunc(list.Holds, func(h apitypes.Hold) bool { return h.Address == user+"@"+Domain && h.State == want })
	})
}

// wantExported checks that a user's export is complete, and has each subject once.
func (l *lifecycle) wantExported(user string, subjects ...string) {
	l.t.Helper()
	files := l.exportArchive(apitypes.ArchiveSearch{User: user})
	for _, subject := range subjects {
		if got := strings.Count(files["mail.mbox"], "\nSubject: "+subject+"\n"); got != 1 {
			l.t.Errorf("the export has %s %d times:\n%s", subject, got, files["index.csv"])
		}
	}
	if strings.Contains(files["README.txt"], "INCOMPLETE") {
		l.t.Errorf("the export is incomplete:\n%s", files["README.txt"])
	}
}

func TestLegalHoldOnAFullDiskErasesOnlyWhatIsArchived(t *testing.T) {
	runMesh(t, []string{"hq"}, func(t *testing.T, w *World) {
		s, hq, now := &lifecycle{t: t, w: w}, w.Office("hq"), time.Now()
		s.must(w.addUser("hq", "anna", "hq"))
		s.must(w.addUser("hq", "olga", "hq"))
		anna, olga := hq.mailbox("anna@"+Domain), hq.mailbox("olga@"+Domain)
		wantRecoverable := func(when string, annas, olgas int) {
			t.Helper()
			if a, o := s.recoverable("hq", anna), s.recoverable("hq", olga); a != annas || o != olgas {
				t.Fatalf("%s, Anna can recover %d messages and Olga %d, want %d and %d", when, a, o, annas, olgas)
			}
		}
		reclaim := func() { s.must(api.ReclaimDisk.Do(Ctx(), s.admin(), apitypes.ReclaimRequest{DeletedMail: true})) }
		s.file("hq", "anna", "INBOX", "copied", now, true)
		s.putOnHold("anna", apitypes.HoldActive)
		s.file("hq", "anna", "Drafts", "not-copied", now, true)
		for i := range 100 { // enough to end the shortage
			s.file("hq", "olga", "INBOX", fmt.Sprint("not-held-", i), now, true)
		}
		s.must(api.ReclaimDisk.Do(Ctx(), s.admin(), apitypes.ReclaimRequest{})) // this writes the checkpoints that compaction needs
		time.Sleep(time.Minute)
		wantRecoverable("at first", 2, 100)

		hq.Fill(diskFloor - 1)
		time.Sleep(15 * time.Minute)
		wantRecoverable("after the office has made room by itself", 1, 0)

		hq.Fill(tooFullForAnyCopy)
		time.Sleep(time.Minute)
		s.file("hq", "olga", "INBOX", "not-held", now, true)
		reclaim()
		wantRecoverable("after a reclaim without a pass", 1, 0)
		s.awaitHoldState("anna", apitypes.HoldIncomplete)
		if readme := s.exportArchive(apitypes.ArchiveSearch{User: "anna"})["README.txt"]; !strings.Contains(readme, "too full") {
			t.Errorf("the export does not say what is missing:\n%s", readme)
		}

		w.Stop("hq")
		w.Start("hq")
		time.Sleep(time.Minute)
		reclaim()
		wantRecoverable("after a restart", 1, 0)
		time.Sleep(20 * time.Minute)
		s.wantHidden("legal", "hold")

		s.file("hq", "anna", "INBOX", "kept", now, false)
		hq.Fill(tooFullForAPass)
		reclaim()
		wantRecoverable("with room for the recoverable mail", 0, 0)
		s.awaitHoldState("anna", apitypes.HoldIncomplete)

		hq.Fill(-1)
		s.wantExported("anna", "copied", "not-copied", "kept")
	})
}

// Both messages are older than the archive, so the hold has the only lasting copy of them.
func TestLegalHoldCopiesAMessageBeforeItIsRecalled(t *testing.T) {
	recallAt := func(s *lifecycle, office, subject string) recall.State {
		o := s.w.Office(office)
		result, err := o.recalls().Recall(Ctx(), o.mailbox(office+"@"+Domain), subject+"@client")
		s.must(err)
		return result.Recipients[0].State
	}

	t.Run("the first pass has failed", func(t *testing.T) {
		runMesh(t, []string{"hq"}, func(t *testing.T, w *World) {
			s := &lifecycle{t: t, w: w}
			s.must(w.addUser("hq", "anna", "hq"))
			s.submitAs("hq", "hq", "hq@"+Domain, "regretted", "anna@"+Domain)
			time.Sleep(5 * time.Second)
			w.Office("hq").Fill(tooFullForAPass)
			s.putOnHold("anna", apitypes.HoldIncomplete)
			if state := recallAt(s, "hq", "regretted"); state != recall.Pending {
				t.Errorf("without a copy, the recall is %q", state)
			}

			w.Office("hq").Fill(-1)
			w.Until("the recall has ended", 5*time.Minute, func() bool {
				time.Sleep(time.Second)
				return len(bySubject(t, w, "hq", "anna", "INBOX")["regretted"]) == 0
			})
			s.wantExported("anna", "regretted")
		})
	})

	t.Run("it arrives after the first pass", func(t *testing.T) {
		runMesh(t, three, func(t *testing.T, w *World) {
			s := &lifecycle{t: t, w: w}
			s.must(w.addUser("hq", "anna", "hq"))
			w.Until("all offices know Anna", time.Minute, w.Equal)
			w.Cut("plzen").FromAll()
			s.submitAs("plzen", "plzen", "plzen@"+Domain, "regretted", "anna@"+Domain)
			time.Sleep(time.Minute)
			s.putOnHold("anna", apitypes.HoldActive)
			w.HealAll()
			w.Until("the message has arrived", 10*time.Minute, func() bool {
				time.Sleep(time.Second)
				return len(bySubject(t, w, "hq", "anna", "INBOX")["regretted"]) == 1
			})

			if state := recallAt(s, "plzen", "regretted"); state != recall.Recalled {
				t.Errorf("the sender can tell that Anna is on hold, because the recall is %q", state)
			}
			s.wantExported("anna", "regretted")
		})
	})
}

// Anna's home has no room for a pass until long after her deletion. Olga's has. Each mailbox has a replica at the other office.
func TestLegalHoldOutlastsThePurgeOfItsUser(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		s, days := &lifecycle{t: t, w: w}, 0
		addDay := func() {
			days++
			for _, o := range w.Offices {
				o.Clock(time.Duration(days) * 24 * time.Hour)
			}
		}
		passNights := func(count int) {
			for range count {
				addDay()
				time.Sleep(11 * time.Minute)
			}
		}
		mailboxes := map[string]mesh.MailboxID{}
		wantStored := func(when, user, office string, want bool) {
			t.Helper()
			if got := w.Office(office).process().node.Mail().Has(mailboxes[user]); got != want {
				t.Fatalf("%s, %s has the mailbox of %s: %v", when, office, user, got)
			}
		}

		s.must(api.ChangeReplicas.Do(Ctx(), s.admin(), apitypes.ReplicasChange{On: true}))
		for _, u := range []struct{ name, home string }{{"anna", "plzen"}, {"olga", "hq"}} {
			s.must(w.addUser("hq", u.name, u.home))
			w.Until("all offices know "+u.name, time.Minute, w.Equal)
			mailboxes[u.name] = w.Office(u.home).mailbox(u.name + "@" + Domain)
			s.file(u.home, u.name, "INBOX", "imported", time.Now().AddDate(-3, 0, 0), false)
			s.putOnHold(u.name, apitypes.HoldActive)
			s.file(u.home, u.name, "Drafts", "last-draft", time.Now(), false)
			s.file(u.home, u.name, "Drafts", "last-deleted", time.Now(), true)
		}
		time.Sleep(3 * time.Minute) // for the replicas
		wantStored("at first", "anna", "hq", true)
		wantStored("at first", "olga", "plzen", true)

		w.Office("plzen").Fill(tooFullForAPass)
		s.must(api.DeleteUser.Do(Ctx(), s.admin(), "anna@"+Domain))
		s.must(api.DeleteUser.Do(Ctx(), s.admin(), "olga@"+Domain))
		passNights(33)
		wantStored("after 33 nights", "anna", "plzen", true)
		wantStored("after 33 nights", "olga", "hq", false)
		s.awaitHoldState("olga", apitypes.HoldClosed)

		for range 31 { // the purge distrusts a clock that jumps, but counts a day for which the offices were off
			w.Stop(two...)
			addDay()
			w.Start(two...)
			time.Sleep(10 * time.Second)
		}
		time.Sleep(time.Minute)
		s.must(w.addUser("hq", "newcomer", "hq")) // this purges the expired users
		passNights(2)
		if _, isKnown := w.Office("plzen").state().UserByMailbox(mailboxes["anna"]); isKnown {
			t.Fatal("Anna was not purged")
		}
		wantStored("after the purge", "anna", "plzen", true)

		w.Office("plzen").Fill(-1)
		passNights(2)
		for _, user := range []string{"anna", "olga"} {
			wantStored("in the end", user, "hq", false)
			wantStored("in the end", user, "plzen", false)
			s.awaitHoldState(user, apitypes.HoldClosed)
			s.wantExported(user+"@"+Domain, "imported", "last-draft", "last-deleted")
			s.must(api.EndHold.Do(Ctx(), s.admin(), user))
			s.wantExported(user+"@"+Domain, "imported", "last-draft", "last-deleted")
		}
	})
}

func TestLegalHoldKeepsExpiredMailUntilItIsCopied(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		s, plzen := &lifecycle{t: t, w: w}, w.Office("plzen")
		s.must(w.addUser("hq", "anna", "plzen"))
		w.Until("all offices know Anna", time.Minute, w.Equal)
		anna := plzen.mailbox("anna@" + Domain)
		s.file("plzen", "anna", "INBOX", "copied", time.Now(), true)
		s.putOnHold("anna", apitypes.HoldActive)
		plzen.Fill(tooFullForAnyCopy)
		s.file("plzen", "anna", "Drafts", "not-copied", time.Now(), true)

		for day := range 18 { // expiry distrusts a clock that jumps, but counts a day for which the offices were off
			w.Stop(two...)
			for _, o := range w.Offices {
				o.Clock(time.Duration(day+1) * 24 * time.Hour)
			}
			w.Start(two...)
			time.Sleep(10 * time.Second)
		}
		s.awaitHoldState("anna", apitypes.HoldIncomplete)
		s.must(api.ReclaimDisk.Do(Ctx(), s.admin(), apitypes.ReclaimRequest{})) // this compacts the log
		time.Sleep(time.Minute)
		if count := s.recoverable("plzen", anna); count != 0 {
			t.Errorf("Anna can tell that she is on hold, because she can recover %d expired messages", count)
		}

		s.must(api.MoveMailbox.Do(Ctx(), s.admin(), apitypes.MoveRequest{User: "anna@" + Domain, To: "hq"}))
		w.Until("Anna has moved", 5*time.Minute, func() bool { return w.homeOf(t, "anna") == "hq" && w.Equal() })
		plzen.Fill(-1)
		s.awaitHoldState("anna", apitypes.HoldActive)
		s.wantExported("anna", "copied", "not-copied")

		box, err := w.Office("hq").process().node.Mail().Mailbox(anna)
		s.must(err)
		if left, err := box.Retained(); err != nil || len(left) > 0 {
			t.Errorf("%d expired messages are left after the copy: %v", len(left), err)
		}
	})
}
