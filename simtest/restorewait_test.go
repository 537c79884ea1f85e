package simtest

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// newBackupStory turns on backups to hq, without restore points.
func newBackupStory(t *testing.T, w *World) *pointStory {
	b, err := api.ChangeBackup.Call(Ctx(), w.Office("hq").API(), apitypes.BackupChange{To: "hq"})
	succeeds(t, err)
	w.Until("all offices have the settings", time.Minute, w.Equal)
	return &pointStory{lifecycle: &lifecycle{t: t, w: w, backupKey: b.Key}, zone: time.UTC, at: "hq"}
}

// burnAndRevoke destroys plzen and revokes it at hq.
func (s *pointStory) burnAndRevoke() {
	s.w.Burn("plzen")
	s.w.Until("plzen is revoked", 3*time.Minute, func() bool { _, err := s.w.Revoke("plzen"); return err == nil })
}

func (s *pointStory) replacePlzenWith(office string) {
	s.t.Helper()
	s.must(api.ChangeNode.Do(Ctx(), s.w.Office("hq").API(), apitypes.NodeChange{Name: office, Replaces: "plzen"}))
}

// wantAwaiting compares the local parts of the addresses that await a restore with a sorted list.
func (s *pointStory) wantAwaiting(want ...string) {
	s.t.Helper()
	list, err := api.AwaitedRestores.Call(Ctx(), s.w.Office("hq").API())
	s.must(err)
	var got []string
	for _, m := range list.Mailboxes {
		got = append(got, strings.TrimSuffix(m.User, "@"+Domain))
	}
	if !slices.Equal(got, want) || len(list.Unreachable) > 0 {
		s.t.Fatalf("awaiting a restore: %+v, want %q", list, want)
	}
}

func (s *pointStory) wantMessages(office, user string, want int) {
	s.t.Helper()
	s.w.Until("the inbox of "+user+" is complete", 20*time.Second, func() bool { return s.w.messageCount(office, user, "INBOX") == want })
}

func TestReplacementThatHasBackedUpByItselfRestoresTheOldMail(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		s, hq := newBackupStory(t, w), w.Office("hq")
		s.at = "plzen"
		w.mail("plzen", "plzen", "old", 29)
		s.wantMessages("plzen", "plzen", 29)
		s.backUp()
		oldID := hq.sees("plzen").ID
		w.LoseDisk("plzen")
		s.must(w.Replace("plzen", 5*time.Minute))
		w.mail("hq", "plzen", "new", 1)
		newID := hq.sees("plzen").ID
		w.Until("the status lists the backups of both machines", 5*time.Minute, func() bool {
			b, err := api.Backup.Call(Ctx(), hq.API())
			s.must(err)
			text, err := json.Marshal(b.Offices[0].Stored)
			s.must(err)
			return strings.Contains(string(text), `"machine":"`+oldID+`","former":true`) && strings.Contains(string(text), `"machine":"`+newID)
		})

		if got := s.restore(apitypes.RestoreRequest{Office: newID}); got.Machine != newID || got.Messages != 0 {
			t.Errorf("restoring the new machine's backup: %+v", got)
		}
		s.wantAwaiting("plzen")
		if got := s.restore(apitypes.RestoreRequest{Office: "plzen"}); got.Machine != oldID || got.Messages != 29 || got.Error != "" {
			t.Errorf("restoring by name: %+v", got)
		}
		s.wantMessages("plzen", "plzen", 30)
	})
}

func TestMailAndBookingsWaitForTheRestore(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		const room, owner = "big@" + Domain, "plzen@" + Domain
		s, hq, praha := newBackupStory(t, w), w.Office("hq"), w.Office("praha")
		s.must(api.CreateRoom.Do(Ctx(), hq.API(), apitypes.RoomChange{Address: room, Home: new("plzen")}))
		s.must(api.CreateSharedMailbox.Do(Ctx(), hq.API(),
			apitypes.SharedMailboxChange{Address: "info@" + Domain, Home: new("plzen"), Add: []string{"praha@" + Domain}}))
		list := newList(t, w, "news", "plzen", subscriberAddress, "praha@"+Domain)
		s.store("plzen", "plzen", "Sales", 1000, "offer")
		s.must(api.ShareFolder.Do(Ctx(), hq.API(),
			apitypes.FolderShare{Owner: owner, Folder: "Sales", With: "praha@" + Domain, Access: apitypes.AccessRead}))
		s.must(api.ChangeMailRules.Do(Ctx(), hq.API(),
			apitypes.MailRulesChange{Address: owner, ForwardTo: new("praha@" + Domain), KeepCopy: new(true)}))
		hour := hq.now().Truncate(time.Hour).AddDate(0, 0, 7)
		praha.books("older", room, hour)
		w.Until("the room is booked", time.Minute, func() bool { return praha.answer("older", room) == "ACCEPTED" })
		s.backUp()
		s.must(w.addUser("hq", "newbie", "plzen"))

		s.burnAndRevoke()
		hq.books("newer", room, hour)
		s.must(w.Submit("praha", customerAddress, list, "post"))
		s.must(w.Submit("praha", customerAddress, "info@"+Domain, "inquiry"))
		w.mail("hq", "newbie", "welcome", 1)
		s.replacePlzenWith("hq")
		c, err := w.smtp("praha", 25, "", "")
		s.must(err)
		_, err = c.send(customerAddress, []string{owner, "hq@" + Domain}, text(customerAddress, owner, "order"))
		c.close()
		s.must(err)
		s.store("hq", "plzen", "Meanwhile", 1000, "note")
		w.Stop("hq")
		w.Start("hq")
		time.Sleep(10 * time.Minute) // the next regular attempt is minutes away

		s.wantAwaiting("big", "info", "newbie", "news", "plzen")
		for _, o := range []*Office{hq, praha} {
			if c := o.says(alerts.RestoreAwaited); !strings.Contains(c.Text, room) || o.Status().Health.OK {
				t.Errorf("%s shows %+v and %+v", o.Name, c, o.Status().Health)
			}
		}
		if answer, n := hq.answer("newer", room), w.messageCount("hq", "plzen", "INBOX"); answer != "NEEDS-ACTION" || n != 0 {
			t.Errorf("before the restore, the request is %s and the inbox has %d messages", answer, n)
		}
		if len(bySubject(t, w, "hq", "hq", "INBOX")["order"]) != 1 {
			t.Error("the message did not reach its other recipient")
		}

		if got := s.restore(apitypes.RestoreRequest{Office: "plzen"}); got.Error != "" || len(got.Skipped) != 1 { // newbie
			t.Fatalf("the restore ended with %+v", got)
		}
		s.wantAwaiting()
		expectPostOnce(t, w, "post", "praha")
		if older, newer := praha.answer("older", room), hq.answer("newer", room); older != "ACCEPTED" || newer != "DECLINED" {
			t.Errorf("the older booking is %s and the newer one %s", older, newer)
		}
		for _, at := range [][4]string{{"hq", "plzen", "INBOX", "order"}, {"praha", "praha", "INBOX", "order"},
			{"hq", "newbie", "INBOX", "welcome 0"}, {"praha", "praha", "Shared/info", "inquiry"},
			{"praha", "praha", "Shared/plzen/Sales", "offer"}} {
			if n := len(bySubject(t, w, at[0], at[1], at[2])[at[3]]); n != 1 {
				t.Errorf("%q: %d copies", at, n)
			}
		}
		if hq.has(alerts.RestoreAwaited) || praha.has(alerts.RestoreAwaited) {
			t.Error("the alert has not ended")
		}
	})
}

func TestRestoreDoesNotUndoARemovalSilently(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		const owner, colleague = "plzen@" + Domain, "praha@" + Domain
		s, hq := newBackupStory(t, w), w.Office("hq")
		hq.enableWeb()
		list := newList(t, w, "news", "plzen", subscriberAddress, colleague)
		s.must(w.Submit("plzen", customerAddress, list, "welcome"))
		expectPostOnce(t, w, "welcome", "praha")
		link, err := url.Parse(w.Outside.acceptances(delivery{"welcome", subscriberAddress})[0].unsubscribeURL)
		s.must(err)
		s.must(api.ChangeMailRules.Do(Ctx(), hq.API(), apitypes.MailRulesChange{Address: owner, ForwardTo: new(colleague)}))
		s.must(api.ShareCalendar.Do(Ctx(), hq.API(), apitypes.CalendarShare{Owner: owner, With: colleague, Access: apitypes.AccessRead}))
		s.backUp()
		s.burnAndRevoke()
		s.replacePlzenWith("hq")
		s.wantAwaiting("news", "plzen")

		remove := func(wantStatus int, wantCode string) {
			t.Helper()
			for _, form := range []url.Values{nil, {"List-Unsubscribe": {"One-Click"}}} {
				if status, _ := hq.browse("hq", link.Path, form); status != wantStatus {
					t.Errorf("the link with the form %v has the status %d, want %d", form, status, wantStatus)
				}
			}
			for i, err := range []error{
				api.RemoveListMembers.Do(Ctx(), hq.API(), apitypes.ListAddresses{List: list, Addresses: []string{colleague}}),
				api.ShareCalendar.Do(Ctx(), hq.API(), apitypes.CalendarShare{Owner: owner, With: colleague, Access: apitypes.AccessNone}),
			} {
				if e, _ := errors.AsType[*apitypes.Error](err); (err == nil) != (wantCode == "") || err != nil && (e == nil || e.Code != wantCode) {
					t.Errorf("removal %d: %v, want the code %q", i, err, wantCode)
				}
			}
		}
		remove(http.StatusServiceUnavailable, "restore.awaited")
		s.must(api.ChangeMailRules.Do(Ctx(), hq.API(), apitypes.MailRulesChange{Address: owner, ForwardTo: new("")}))
		s.must(api.ShareCalendar.Do(Ctx(), hq.API(), apitypes.CalendarShare{Owner: owner, With: "hq@" + Domain, Access: apitypes.AccessRead}))
		w.mail("hq", "plzen", "private", 1)
		if got := s.restore(apitypes.RestoreRequest{Office: "plzen"}); got.Error != "" {
			t.Fatal(got.Error)
		}
		w.Until("the mail stays with its recipient", time.Minute,
			func() bool { return len(bySubject(t, w, "hq", "plzen", "INBOX")["private 0"]) == 1 })
		if forwarded := bySubject(t, w, "praha", "praha", "INBOX")["private 0"]; len(forwarded) > 0 {
			t.Error("the forwarding has come back")
		}
		if all, err := api.RestoreReports.Call(Ctx(), hq.API()); err != nil || len(all.Reports[0].Review) != 2 {
			t.Errorf("a new share has displaced the backup's: %+v, %v", all, err)
		}
		remove(http.StatusOK, "")
	})
}

// The replacement is a branch-only office.
func TestDecliningARestoreDeliversTheMail(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		s, hq := newBackupStory(t, w), w.Office("hq").API()
		s.must(w.addUser("hq", "eva", "plzen"))
		w.Until("the user exists", time.Minute, w.Equal)
		s.store("plzen", "eva", "Sales", 1000, "offer")
		s.must(api.ShareFolder.Do(Ctx(), hq,
			apitypes.FolderShare{Owner: "eva@" + Domain, Folder: "Sales", With: "hq@" + Domain, Access: apitypes.AccessRead}))
		s.backUp()
		s.burnAndRevoke()
		w.mail("hq", "eva", "new", 1)
		w.mail("hq", "plzen", "new", 1)
		s.replacePlzenWith("praha")
		s.wantAwaiting("eva", "plzen")

		for _, r := range []apitypes.RestoreRefusal{{}, {Office: "brno"}, {Office: "plzen", User: "nobody@" + Domain}} {
			if err := api.DeclineRestore.Do(Ctx(), hq, r); err == nil {
				t.Errorf("%+v was accepted", r)
			}
		}
		one, all := apitypes.RestoreRefusal{User: "plzen@" + Domain}, apitypes.RestoreRefusal{Office: "plzen"}
		if q, err := api.DeclineRestore.FetchConfirmation(Ctx(), hq, all); err != nil || !strings.Contains(q.Text, "eva@") {
			t.Errorf("the confirmation is %+v, %v", q, err)
		}
		s.must(api.DeclineRestore.Do(Ctx(), hq, one))
		s.wantMessages("praha", "plzen", 1)
		s.wantAwaiting("eva")

		w.Stop("praha")
		if err := api.DeclineRestore.Do(Ctx(), hq, all); err == nil || !strings.Contains(err.Error(), "praha") {
			t.Errorf("declining while the home is down: %v", err)
		}
		w.Start("praha")
		time.Sleep(10 * time.Minute)
		s.wantMessages("praha", "eva", 0)
		for _, want := range []int{1, 0} {
			if list, err := api.DeclineRestore.Call(Ctx(), hq, all); err != nil || len(list.Mailboxes) != want {
				t.Errorf("declining returns %+v, %v; want %d mailboxes", list, err, want)
			}
		}
		s.wantMessages("praha", "eva", 1)

		s.store("praha", "eva", "Meanwhile", 1000, "note")
		s.restore(apitypes.RestoreRequest{Office: "plzen"})
		w.Until("a later restore shares the folder again", time.Minute,
			func() bool { return w.subjectsIn("hq", "Shared/eva/Sales") == "offer" })
	})
}

func TestMailDoesNotWaitForABackupThatDoesNotExist(t *testing.T) {
	for name, areBackupsOn := range map[string]bool{"backups are off": false, "plzen has made none": true} {
		t.Run(name, func(t *testing.T) {
			runMesh(t, two, func(t *testing.T, w *World) {
				s := &pointStory{lifecycle: &lifecycle{t: t, w: w}}
				if areBackupsOn {
					s = newBackupStory(t, w)
				}
				s.burnAndRevoke()
				w.mail("hq", "plzen", "queued", 1)
				s.replacePlzenWith("hq")
				s.wantMessages("hq", "plzen", 1)
				if s.wantAwaiting(); w.Office("hq").has(alerts.RestoreAwaited) {
					t.Error("a restore is awaited")
				}
			})
		})
	}
}
