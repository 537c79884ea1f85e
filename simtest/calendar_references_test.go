package simtest

import (
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/freebusy/ical"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/calendars"
)

// soleEvent returns the only event in the calendar of a user hosted at this office, or nil.
func (o *Office) soleEvent(address string) (event *ical.Component, name string) {
	o.w.tb.Helper()
	if err := o.process().node.Calendars().Objects(o.mailbox(address), calendars.DefaultCalendar, func(x *calendars.Object) bool {
		data, err := ical.Parse(x.Data)
		if err != nil || event != nil {
			o.w.tb.Fatalf("%s has a second or an unreadable event: %v", address, err)
		}
		event, name = data.Events()[0], x.Name
		return true
	}); err != nil {
		o.w.tb.Fatal(err)
	}
	return event, name
}

// isBooked reports whether a room is busy in the hour from start.
func (o *Office) isBooked(room string, start time.Time) bool {
	return len(o.busy(room, start).Busy) > 0
}

// reschedule moves the only event of a user hosted at this office.
func (o *Office) reschedule(address string, to time.Time) error {
	o.w.tb.Helper()
	event, name := o.soleEvent(address)
	event.Set("DTSTART", ical.UTC(to))
	_, err := o.process().node.Calendars().Write(Ctx(), calendars.Write{Mailbox: o.mailbox(address), Collection: calendars.DefaultCalendar,
		Name: name, Data: ical.New("", event).Bytes()})
	return err
}

// referencesOfKind returns the references that a user holds or that point to the user.
func (o *Office) referencesOfKind(user string, kind apitypes.ReferenceKind) []apitypes.Reference {
	o.w.tb.Helper()
	list, err := api.References.Call(Ctx(), o.API(), apitypes.ReferenceQuery{User: user})
	if err != nil || len(list.Unreachable) > 0 {
		o.w.tb.Fatalf("references of %s: %+v, %v", user, list, err)
	}
	return slices.DeleteFunc(list.References, func(r apitypes.Reference) bool { return r.Kind != kind })
}

// renameAndReuse renames a user and gives the old address to a new user at hq.
func (w *World) renameAndReuse(t *testing.T, from, to string) {
	t.Helper()
	hq, address := w.Office("hq").API(), to+"@"+Domain
	succeeds(t, api.ChangeUser.Do(Ctx(), hq, apitypes.UserChange{Address: from + "@" + Domain, NewAddress: &address}),
		api.DeleteAlias.Do(Ctx(), hq, from+"@"+Domain), w.addUser("hq", from, "hq"))
}

func TestMeetingSurvivesRenameOffboardingAndTransfer(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		hq, plzen := w.Office("hq"), w.Office("plzen")
		const room, guest, successor, organizer = "big@" + Domain, "hq@" + Domain, "olga@" + Domain, "eva@" + Domain
		at := hq.now().Truncate(24*time.Hour).AddDate(0, 0, 3).Add(10 * time.Hour)
		waitForMeetingAt := func(why string, start time.Time) {
			t.Helper()
			w.Until(why, 5*time.Minute, func() bool {
				invitation, _ := hq.soleEvent(guest)
				return hq.isBooked(room, start) && !hq.isBooked(room, start.Add(-time.Hour)) && invitation.Value("DTSTART") == ical.UTC(start)
			})
		}
		succeeds(t, api.CreateRoom.Do(Ctx(), hq.API(), apitypes.RoomChange{Address: room}), w.addUser("hq", "olga", "hq"))
		w.Until("all offices know the room", time.Minute, w.Equal)
		plzen.books("review", room, at, guest)
		waitForMeetingAt("the meeting is booked", at)
		succeeds(t, api.ShareCalendar.Do(Ctx(), hq.API(), apitypes.CalendarShare{Owner: "plzen@" + Domain, With: guest,
			Access: apitypes.AccessRead}))

		// The organizer's office still uses the old address when it already belongs to someone else.
		w.Cut("plzen").From("hq", "praha")
		w.renameAndReuse(t, "plzen", "eva")
		succeeds(t, plzen.reschedule("plzen@"+Domain, at.Add(time.Hour)))
		time.Sleep(5 * time.Second)
		w.HealAll()
		waitForMeetingAt("the update from before the rename applies", at.Add(time.Hour))
		w.Until("all offices know the new address", 5*time.Minute, w.Equal)
		succeeds(t, plzen.reschedule(organizer, at.Add(2*time.Hour)))
		waitForMeetingAt("the update from after the rename applies", at.Add(2*time.Hour))
		if event, _ := hq.soleEvent("plzen@" + Domain); event != nil {
			t.Errorf("the new owner of the address has %s", event.Bytes())
		}

		succeeds(t, api.OffboardUser.Do(Ctx(), hq.API(), apitypes.Offboarding{Address: organizer, Members: []string{successor}}))
		w.Until("all offices know of the offboarding", time.Minute, w.Equal)
		time.Sleep(time.Second)
		shares := hq.referencesOfKind(organizer, apitypes.RefCalendarShare)
		if len(shares) != 1 || shares[0].Target != guest {
			t.Fatalf("calendar shares after offboarding: %+v", shares)
		}
		calendar := plzen.process().node.Calendars()
		succeeds(t, api.RemoveReference.Do(Ctx(), hq.API(), shares[0].ReferenceKey),
			calendar.Publish(Ctx(), plzen.mailbox(organizer), strings.Repeat("s", 26), calendars.Link{Calendar: calendars.DefaultCalendar}))
		links := hq.referencesOfKind(organizer, apitypes.RefCalendarLink)
		if len(links) != 1 {
			t.Fatalf("public links: %+v", links)
		}
		succeeds(t, api.RemoveReference.Do(Ctx(), hq.API(), links[0].ReferenceKey))
		c, err := calendar.Collection(plzen.mailbox(organizer), calendars.DefaultCalendar)
		if err != nil || len(c.Shares) != 1 || len(hq.referencesOfKind(organizer, apitypes.RefCalendarLink)) > 0 {
			t.Errorf("the share or the link remains, or the successor lost access: %v, %v", c.Shares, err)
		}

		meetings := hq.referencesOfKind(organizer, apitypes.RefMeeting)
		if len(meetings) != 1 || !meetings[0].IsSolelyResponsible || !meetings[0].HasRoom || meetings[0].External ||
			meetings[0].Label != "review" {
			t.Fatalf("meetings: %+v", meetings)
		}
		succeeds(t, api.TransferReference.Do(Ctx(), hq.API(), apitypes.ReferenceTransfer{ReferenceKey: meetings[0].ReferenceKey, To: successor}))
		w.Until("the successor has the meeting", time.Minute,
			func() bool { return len(hq.referencesOfKind(successor, apitypes.RefMeeting)) == 1 })
		succeeds(t, api.DeleteUser.Do(Ctx(), hq.API(), organizer), hq.reschedule(successor, at.Add(3*time.Hour)))
		waitForMeetingAt("the successor moves the meeting", at.Add(3*time.Hour))

		succeeds(t, api.OffboardUser.Do(Ctx(), hq.API(), apitypes.Offboarding{Address: successor}),
			api.RemoveReference.Do(Ctx(), hq.API(), hq.referencesOfKind(successor, apitypes.RefMeeting)[0].ReferenceKey))
		w.Until("the room is free and the guest knows", time.Minute, func() bool {
			invitation, _ := hq.soleEvent(guest)
			return !hq.isBooked(room, at.Add(3*time.Hour)) && (invitation == nil || invitation.Value("STATUS") == "CANCELLED")
		})
	})
}

func TestRoomIsReleasedOnceItsOrganizerCannotBeRestored(t *testing.T) {
	runMesh(t, []string{"hq"}, func(t *testing.T, w *World) {
		hq := w.Office("hq")
		const room, organizer = "big@" + Domain, "hq@" + Domain
		at := hq.now().AddDate(0, 0, 60)
		isBooked := func() bool { return hq.isBooked(room, at) }
		succeeds(t, api.CreateRoom.Do(Ctx(), hq.API(), apitypes.RoomChange{Address: room}), w.addUser("hq", "olga", "hq"))
		hq.books("review", room, at)
		w.Until("the room is booked", time.Minute, isBooked)
		const leaver = "olga@" + Domain
		key := hq.referencesOfKind(organizer, apitypes.RefMeeting)[0].ReferenceKey
		succeeds(t, api.TransferReference.Do(Ctx(), hq.API(), apitypes.ReferenceTransfer{ReferenceKey: key, To: leaver}))
		time.Sleep(time.Minute)
		succeeds(t, api.DeleteUser.Do(Ctx(), hq.API(), leaver))
		if time.Sleep(61 * time.Minute); !isBooked() {
			t.Fatal("the room was released while the organizer could be restored")
		}
		w.Stop("hq")
		time.Sleep(31 * 24 * time.Hour)
		w.Start("hq")
		if time.Sleep(62 * time.Minute); isBooked() {
			t.Error("the room is still booked")
		}
	})
}

func TestAssignmentFollowsItsUser(t *testing.T) {
	runMesh(t, []string{"hq"}, func(t *testing.T, w *World) {
		hq := w.Office("hq")
		const info, old, renamed = "info@" + Domain, "eva@" + Domain, "eve@" + Domain
		succeeds(t, w.addUser("hq", "eva", "hq"),
			api.CreateSharedMailbox.Do(Ctx(), hq.API(), apitypes.SharedMailboxChange{Address: info, Add: []string{old, "hq@" + Domain}}),
			w.Submit("hq", "customer@"+outsideDomain, info, "order"))
		time.Sleep(5 * time.Second)
		mail, err := hq.mail("hq", "info")
		succeeds(t, err)
		message := func() access.Message {
			t.Helper()
			time.Sleep(time.Second)
			page, err := mail.Search(Ctx(), "INBOX", access.Query{}, 0, 1)
			if err != nil || len(page.Messages) != 1 {
				t.Fatalf("inbox: %+v, %v", page, err)
			}
			return page.Messages[0]
		}
		if refs := hq.referencesOfKind(old, apitypes.RefAssignment); len(refs) > 0 {
			t.Fatalf("assignments: %+v", refs)
		}
		succeeds(t, mail.SetFlags(Ctx(), []access.ID{message().ID}, mailstore.FlagsAdd, "for:"+old, "re:"+old))
		if message(); len(hq.referencesOfKind(old, apitypes.RefAssignment)) != 1 {
			t.Error("a new assignment is not listed")
		}
		w.renameAndReuse(t, "eva", "eve")
		if m := message(); !slices.Equal(m.Flags, []mailstore.Flag{"for:" + renamed, "re:" + renamed}) {
			t.Errorf("flags after the rename: %q", m.Flags)
		}
		succeeds(t, api.DeleteUser.Do(Ctx(), hq.API(), renamed))
		if m := message(); m.HasFlag("for:"+renamed) || len(m.Flags) != 2 {
			t.Errorf("flags after the deletion: %q", m.Flags)
		}
		succeeds(t, api.RestoreUser.Do(Ctx(), hq.API(), renamed))
		message()
		refs := hq.referencesOfKind(renamed, apitypes.RefAssignment)
		if len(refs) != 1 || len(hq.referencesOfKind(old, apitypes.RefAssignment)) > 0 {
			t.Fatalf("assignments after the restore: %+v", refs)
		}
		succeeds(t, api.RemoveReference.Do(Ctx(), hq.API(), refs[0].ReferenceKey))
		if m := message(); !slices.Equal(m.Flags, []mailstore.Flag{"re:" + renamed}) {
			t.Errorf("flags after the removal: %q", m.Flags)
		}
	})
}
