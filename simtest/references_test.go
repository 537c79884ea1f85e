package simtest

import (
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/calendars"
)

func succeeds(t *testing.T, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
}

// TestForwardToAUserDeletedMeanwhileComesBack starts an office that does not know of the deletion yet.
func TestForwardToAUserDeletedMeanwhileComesBack(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		hq, dana := w.Office("hq").API(), "dana@"+Domain
		succeeds(t, w.addUser("hq", "dana", "hq"))
		w.Until("all offices know Dana", time.Minute, w.Equal)
		succeeds(t, api.ChangeMailRules.Do(Ctx(), hq, apitypes.MailRulesChange{Address: "plzen@" + Domain, ForwardTo: &dana}))
		time.Sleep(5 * time.Second) // for the notice about the forwarding to be delivered
		before := w.inboxCount("hq", "dana")
		w.Cut("plzen").From("hq", "praha")
		succeeds(t, api.DeleteUser.Do(Ctx(), hq, dana))
		succeeds(t, w.Submit("plzen", "customer@"+outsideDomain, "plzen@"+Domain, "order"))
		time.Sleep(5 * time.Second)
		w.HealAll()
		w.Until("the forwarder has a bounce with the whole message", 5*time.Minute, func() bool {
			box, err := w.Open("plzen", true)
			return err == nil && slices.ContainsFunc(box.Messages, func(l Message) bool {
				return l.Subject == "A message could not be forwarded" && strings.Contains(l.Text, "The body of order.")
			})
		})
		time.Sleep(time.Minute) // so is the bounce, and that must fail too
		succeeds(t, api.RestoreUser.Do(Ctx(), hq, dana))
		if n := w.inboxCount("hq", "dana"); n != before || n < 0 {
			t.Errorf("the user had %d messages before the deletion and has %d now", before, n)
		}
	})
}

func TestSuccessorHandsOverBeforeLeaving(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		hq := w.Office("hq").API()
		const karel, klara, olga, invoices = "karel@" + Domain, "klara@" + Domain, "hq@" + Domain, "invoices@" + Domain
		succeeds(t, w.addUser("hq", "karel", "plzen"), w.addUser("hq", "klara", "hq"))
		w.Until("all offices know the users", time.Minute, w.Equal)
		succeeds(t, api.OffboardUser.Do(Ctx(), hq, apitypes.Offboarding{Address: karel, ForwardTo: klara, ForwardOnly: true}),
			api.CreateSharedMailbox.Do(Ctx(), hq, apitypes.SharedMailboxChange{Address: invoices, Add: []string{klara}}))
		w.Until("all offices have the changes", time.Minute, w.Equal)

		q, err := api.DeleteUser.FetchConfirmation(Ctx(), hq, klara)
		succeeds(t, err)
		for _, want := range []string{klara + " receives the mail of " + karel + ".", klara + " is the only member of the shared mailbox " +
			invoices + "."} {
			if !slices.Contains(q.Lines, want) || q.HandoverFrom != klara {
				t.Errorf("the confirmation lacks %q or the handover: %+v", want, q)
			}
		}
		unread := func() (n int) {
			for _, c := range w.Office("hq").Status().Conditions {
				if c.Name == "mailbox.unread" {
					n++
				}
			}
			return n
		}
		succeeds(t, api.DeleteUser.Do(Ctx(), hq, klara))
		w.Until("both mailboxes are reported as unread", time.Minute, func() bool { return unread() == 2 })
		succeeds(t, api.RestoreUser.Do(Ctx(), hq, klara))
		w.Until("all offices have the change", time.Minute, w.Equal)

		done, err := api.HandOver.Call(Ctx(), hq, apitypes.Handover{From: klara, To: olga})
		if err != nil || len(done.References) != 2 {
			t.Fatalf("handover: %+v, %v", done, err)
		}
		succeeds(t, api.DeleteUser.Do(Ctx(), hq, klara), w.Submit("hq", "customer@"+outsideDomain, karel, "order"))
		w.Until("the new successor has Karel's mail", time.Minute, func() bool { return w.subjectsIn("hq", "INBOX") == "order" })
		if r, err := api.MailRules.Call(Ctx(), hq, karel); err != nil || !strings.Contains(r.AutoReply, olga) || unread() != 0 {
			t.Errorf("automatic reply %q, %v; %d unread mailboxes", r.AutoReply, err, unread())
		}

		enabled := false
		u, err := api.ChangeUser.Call(Ctx(), hq, apitypes.UserChange{Address: karel, Disabled: &enabled})
		succeeds(t, err)
		if r, err := api.MailRules.Call(Ctx(), hq, karel); err != nil || r.ForwardTo != "" || r.AutoReply != "" || !u.OffboardedAt.IsZero() {
			t.Errorf("enabling sign-in did not undo the offboarding: %+v, %+v, %v", u, r, err)
		}
	})
}

func TestCalendarSharingEndsWhileTheOwnerIsDeleted(t *testing.T) {
	runMesh(t, []string{"hq"}, func(t *testing.T, w *World) {
		hq := w.Office("hq")
		const owner, colleague = "eva@" + Domain, "hq@" + Domain
		hq.enableWeb()
		succeeds(t, w.addUser("hq", "eva", "hq"),
			api.ShareCalendar.Do(Ctx(), hq.API(), apitypes.CalendarShare{Owner: owner, With: colleague, Access: apitypes.AccessRead}))
		path := "/dav/calendars/" + colleague + "/~" + hq.mailbox(owner).String() + "~calendar/dentist.ics"
		_, err := hq.process().node.Calendars().Write(Ctx(), calendars.Write{Mailbox: hq.mailbox(owner), Collection: calendars.DefaultCalendar,
			Name: "dentist.ics", Data: []byte("BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:test\r\nBEGIN:VEVENT\r\nUID:dentist\r\n" +
				"DTSTAMP:20000101T000000Z\r\nDTSTART:20000105T100000Z\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n")})
		succeeds(t, err)
		expect := func(when string, want int) {
			t.Helper()
			if code, text := hq.browse("hq", path, nil); code != want {
				t.Errorf("%s: status %d, want %d: %s", when, code, want, text)
			}
		}
		expect("shared", 200)
		succeeds(t, api.DeleteUser.Do(Ctx(), hq.API(), owner))
		expect("deleted", 404)
		succeeds(t, api.RestoreUser.Do(Ctx(), hq.API(), owner))
		expect("restored", 200)
	})
}
