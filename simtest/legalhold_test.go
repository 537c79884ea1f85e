package simtest

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/calendars"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// awaitHold waits until a mailbox's home has confirmed a copy, and returns the hold.
func (l *lifecycle) awaitHold(mailbox string, q apitypes.HoldQuery) (hold apitypes.Hold) {
	l.t.Helper()
	l.w.Until("the hold is active", 5*time.Minute, func() bool {
		time.Sleep(time.Second)
		list, _ := api.Holds.Call(Ctx(), l.admin(), q)
		for _, h := range list.Holds {
			if h.Mailbox == mailbox {
				hold = h
			}
		}
		return hold.State == apitypes.HoldActive
	})
	return hold
}

// file stores a message that the archive has never seen, and deletes it again if isDeleted is set.
func (l *lifecycle) file(office, user, folder, subject string, date time.Time, isDeleted bool) {
	l.t.Helper()
	c, err := l.w.LogInAs(office, user, testPassword)
	l.must(err)
	defer c.Close()

	options := &imap.AppendOptions{Time: date}
	if isDeleted {
		options.Flags = []imap.Flag{imap.FlagDeleted}
	}
	message := text(customerAddress, user+"@"+Domain, subject)
	put := c.Append(folder, int64(len(message)), options)
	_, err = io.WriteString(put, message)
	l.must(errors.Join(err, put.Close()))
	_, err = put.Wait()
	l.must(err)
	_, err = c.Select(folder, nil).Wait()
	l.must(errors.Join(err, c.Expunge().Close()))
}

func (l *lifecycle) recoverable(office string, m mesh.MailboxID) int {
	l.t.Helper()
	box, err := l.w.Office(office).process().node.Mail().Mailbox(m)
	l.must(err)
	deleted, err := box.Deleted()
	l.must(err)
	return len(deleted)
}

func (l *lifecycle) wantRefusal(code string, err error) {
	l.t.Helper()
	if e, ok := errors.AsType[*apitypes.Error](err); !ok || e.Code != code {
		l.t.Errorf("got %v, want the refusal %s", err, code)
	}
}

func TestLegalHoldOutlastsEverythingAndExportsItOnce(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		s, now := archiveStory{&lifecycle{t: t, w: w}}, time.Now()
		anna, renamed := "anna@"+Domain, "anna.urban@"+Domain
		s.must(w.addUser("hq", "anna", "plzen"))
		s.must(api.ChangeReplicas.Do(Ctx(), s.admin(), apitypes.ReplicasChange{On: true}))
		w.Until("all offices know Anna", time.Minute, w.Equal)
		mailbox := w.Office("plzen").mailbox(anna)
		s.submitAs("hq", "hq", "hq@"+Domain, "before-the-archive", anna)
		s.file("plzen", "anna", "INBOX", "imported", now.AddDate(-3, 0, 0), false)
		s.file("plzen", "anna", "INBOX", "deleted-before", now, true)
		_, err := w.Office("plzen").process().node.Calendars().Write(Ctx(), calendars.Write{Mailbox: mailbox,
			Collection: calendars.DefaultCalendar, Name: "lunch.ics", Data: []byte("BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:lunch\r\n" +
				"SUMMARY:Secret lunch\r\nDTSTART:20270105T120000Z\r\nDURATION:PT1H\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n")})
		s.must(err)
		time.Sleep(5 * time.Second)

		s.wantRefusal("hold.archive", api.AddHold.Do(Ctx(), s.admin(), apitypes.HoldRequest{User: anna}))
		w.Cut("plzen").FromAll()
		w.Until("the others have a master", time.Minute, func() bool {
			return api.AddHold.Do(Ctx(), s.admin(), apitypes.HoldRequest{User: anna, TurnsOnArchive: true}) == nil
		})
		list, err := api.Holds.Call(Ctx(), s.admin(), apitypes.HoldQuery{CopyNow: true})
		if err != nil || len(list.Holds) != 1 || list.Holds[0].State != apitypes.HoldPending {
			t.Fatalf("without its home, the hold is %+v, %v", list, err)
		}
		w.HealAll()
		s.awaitHold(mailbox.String(), apitypes.HoldQuery{})
		s.wantRefusal("archive.held", api.ChangeArchive.Do(Ctx(), s.admin(), apitypes.ArchiveChange{}))
		s.wantRefusal("archive.held", api.ChangeArchive.Do(Ctx(), s.admin(), apitypes.ArchiveChange{On: true, ExternalOnly: true}))
		s.wantRefusal("reclaim.held", api.ReclaimDisk.Do(Ctx(), s.admin(), apitypes.ReclaimRequest{User: anna}))

		// A full disk gives up only what has been copied, and a reclaim copies the rest first.
		s.file("plzen", "anna", "Drafts", "deleted-draft", now, true)
		_, err = w.Office("plzen").process().node.Mail().GiveUp(Ctx(), func(mesh.MailboxID) bool { return true })
		if left := s.recoverable("plzen", mailbox); err != nil || left != 1 {
			t.Errorf("%d messages are recoverable, want the one that is not copied yet: %v", left, err)
		}
		s.must(api.ReclaimDisk.Do(Ctx(), s.admin(), apitypes.ReclaimRequest{DeletedMail: true}))
		if left := s.recoverable("plzen", mailbox); left != 0 {
			t.Errorf("%d messages are recoverable after a reclaim", left)
		}

		s.must(api.ChangeUser.Do(Ctx(), s.admin(), apitypes.UserChange{Address: anna, NewAddress: &renamed}))
		s.file("plzen", "anna", "INBOX", "deleted-before-the-move", now, true)
		time.Sleep(2 * time.Minute) // for the archive's copies
		s.must(api.MoveMailbox.Do(Ctx(), s.admin(), apitypes.MoveRequest{User: renamed, To: "praha"}))
		w.Until("Anna has moved", 5*time.Minute, func() bool { return w.homeOf(t, "anna.urban") == "praha" && w.Equal() })
		s.awaitHold(mailbox.String(), apitypes.HoldQuery{})

		s.submitAs("hq", "hq", "hq@"+Domain, "later-mail", renamed)
		s.file("praha", "anna", "INBOX", "deleted-before-the-failover", now, true)
		time.Sleep(3 * time.Minute) // for the replica
		w.Kill("praha")
		w.Until("praha is failed over", 5*time.Minute, func() bool {
			time.Sleep(5 * time.Second)
			return api.FailOver.Do(Ctx(), s.admin(), apitypes.FailoverRequest{Office: "praha"}) == nil
		})
		home := s.awaitHold(mailbox.String(), apitypes.HoldQuery{}).Home
		w.Start("praha")

		s.file(home, "anna", "Drafts", "last-draft", now, false)
		lower := apitypes.WithActor(Ctx(), apitypes.Actor{Name: "lower", Role: apitypes.DomainAdmin})
		s.must(api.DeleteUser.Do(lower, s.admin(), renamed))
		s.must(api.CreateUser.Do(Ctx(), s.admin(), apitypes.UserChange{Address: renamed, Password: new(testPassword), New: true}))
		time.Sleep(2 * time.Minute)
		hold := s.awaitHold(mailbox.String(), apitypes.HoldQuery{})
		s.wantHidden("legal", "archiv")
		s.wantAudited("Put "+anna+" on legal hold", 1)

		// Only the home, whose pass has followed the deletion, may erase the mailbox.
		erasure, refusals := apitypes.OfficeReclaimRequest{Mailbox: mailbox.String()}, 0
		for _, o := range w.Offices {
			if o.Name != home && o.process().node.Mail().Has(mailbox) {
				s.wantRefusal("reclaim.kept", api.ReclaimOfficeDisk.Do(Ctx(), o.API(), erasure))
				refusals++
			}
		}
		if err := api.ReclaimOfficeDisk.Do(Ctx(), w.Office(home).API(), erasure); err != nil || refusals == 0 {
			t.Errorf("the erasure at the home: %v, after %d refusals", err, refusals)
		}

		files := s.exportArchive(apitypes.ArchiveSearch{User: hold.User})
		for subject, want := range map[string]int{"before-the-archive": 1, "imported": 1, "deleted-before": 1, "deleted-draft": 1,
			"deleted-before-the-move": 1, "deleted-before-the-failover": 1, "last-draft": 1, "later-mail": 2} {
			if got := strings.Count(files["mail.mbox"], "\nSubject: "+subject+"\n"); got != want {
				t.Errorf("the export has %s %d times, want %d:\n%s", subject, got, want, files["index.csv"])
			}
		}
		if !strings.Contains(files["Calendars/000001.ics"], "Secret lunch") || strings.Contains(files["README.txt"], "INCOMPLETE") {
			t.Errorf("the export lacks the calendar, or is incomplete:\n%s%s", files["index.csv"], files["README.txt"])
		}

		if !strings.Contains(files["README.txt"], "has 1 message twice") || strings.Count(files["index.csv"], "<later-mail@client>") != 2 {
			t.Errorf("the export does not explain the two forms of the later mail:\n%s%s", files["index.csv"], files["README.txt"])
		}

		found, err := api.SearchArchive.Call(Ctx(), s.admin(), apitypes.ArchiveSearch{User: hold.User, To: now.AddDate(-2, 0, 0)})
		if err != nil || len(found.Messages) != 1 || found.Messages[0].Subject != "imported" {
			t.Errorf("the new homes did not resume by content, or the date is not the message's: %+v, %v", found.Messages, err)
		}
	})
}

func TestLegalHoldCopiesAtNightAndItsEndIsPreviewed(t *testing.T) {
	runMesh(t, []string{"hq"}, func(t *testing.T, w *World) {
		s, old := newArchiveStory(t, w), time.Now().AddDate(-3, 0, 0)
		expiring := func() int { // unlike a search, this adds no record
			e, err := api.OfficeArchiveExpiry.Call(Ctx(), s.admin(), 366)
			s.must(err)
			return e.Records
		}
		s.must(w.addUser("hq", "anna", "hq"))
		s.must(w.addUser("hq", "olga", "hq"))
		s.file("hq", "anna", "INBOX", "first", old, false)
		s.must(api.AddHold.Do(Ctx(), s.admin(), apitypes.HoldRequest{User: "anna"}))
		s.must(api.AddHold.Do(Ctx(), s.admin(), apitypes.HoldRequest{User: "olga"}))
		mailbox := w.Office("hq").mailbox("anna@" + Domain).String()
		s.awaitHold(mailbox, apitypes.HoldQuery{})

		s.file("hq", "anna", "Drafts", "second", old, false)
		// Release 1.5 did not know of holds, and a company may update from it directly.
		olderChange := &domain.SetSettings{Values: map[string]string{"archive.days": "7", "archive.on": ""}}
		_, err := w.Office("hq").process().node.Company().Propose(Ctx(), olderChange)
		s.must(err)
		w.Until("the master has undone the change", time.Minute, func() bool {
			values := w.Office("hq").state().Settings().Values
			return values["archive.days"] == "" && values["archive.on"] == "yes"
		})
		s.must(api.ChangeArchive.Do(Ctx(), s.admin(), apitypes.ArchiveChange{On: true, Days: 30}))
		time.Sleep(25 * time.Hour)
		if records := expiring(); records != 2 {
			t.Errorf("after a night, the archive has %d old records", records)
		}
		w.Stop("hq")
		w.Start("hq")
		if hold := s.awaitHold(mailbox, apitypes.HoldQuery{}); hold.Items != 2 || expiring() != 2 {
			t.Fatalf("after a restart, the hold is %+v, with %d records", hold, expiring())
		}

		s.must(api.EndHold.Do(Ctx(), s.admin(), "olga"))
		preview, err := api.EndHold.FetchConfirmation(Ctx(), s.admin(), "anna")
		s.must(err)
		if lines := strings.Join(preview.Lines, "\n"); !strings.Contains(lines, "30 days") || !strings.Contains(lines, "2 records (") {
			t.Errorf("the preview is %+v", preview)
		}

		s.must(api.EndHold.Do(Ctx(), s.admin(), "anna"))
		w.Until("the previewed records have expired", time.Minute, func() bool { return expiring() == 0 })
		if status, err := api.Archive.Call(Ctx(), s.admin()); err != nil || status.Days != 30 || status.IsExpiryPaused {
			t.Errorf("the archive is %+v, %v", status, err)
		}
		s.wantAudited("Ended the legal hold of", 2)
		s.wantHidden("legal", "archive list", "archive later", "→ 30")
	})
}
