package simtest

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/log/simfs"
	"posthouse/mesh"
)

// mailbox returns a user's mailbox ID, as the office knows it.
func (o *Office) mailbox(address string) (m mesh.MailboxID) {
	o.w.tb.Helper()
	us, err := api.Users.Call(Ctx(), o.API())
	if err != nil {
		o.w.tb.Fatal(err)
	}
	for _, u := range us {
		if u.Address == address && m.UnmarshalText([]byte(u.Mailbox)) != nil {
			o.w.tb.Fatal(u.Mailbox)
		}
	}
	return m
}

// books has an office's user invite a room, and any further attendees, for an hour.
func (o *Office) books(uid, room string, at time.Time, more ...string) {
	o.w.tb.Helper()
	me := o.Name + "@" + Domain
	o.w.note("%s books %s for %s, %s", me, room, at.Format("2 January 15:04"), uid)
	for _, a := range more {
		room += "\r\nATTENDEE:mailto:" + a
	}
	event := fmt.Sprintf("BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:%s\r\nSUMMARY:%s\r\nDTSTART:%s\r\nDURATION:PT1H\r\nORGANIZER:mailto:%s\r\n"+
		"ATTENDEE;PARTSTAT=ACCEPTED:mailto:%s\r\nATTENDEE:mailto:%s\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n",
		uid, uid, at.UTC().Format("20060102T150405Z"), me, me, room)
	if _, err := o.process().node.Calendars().Write(Ctx(), calendars.Write{Mailbox: o.mailbox(me), Collection: calendars.DefaultCalendar,
		Name: uid, Data: []byte(event)}); err != nil {
		o.w.tb.Fatal(err)
	}
}

// event returns the object with a UID in the calendar of an office's user, or nil.
func (o *Office) event(uid string) (found *calendars.Object) {
	o.w.tb.Helper()
	var p *process
	o.w.Until(o.Name+" serves", time.Minute, func() bool { // its power may just have failed
		p = o.process()
		return p != nil && o.Status().State == "serving"
	})
	if err := p.node.Calendars().Objects(o.mailbox(o.Name+"@"+Domain), calendars.DefaultCalendar, func(x *calendars.Object) bool {
		if x.UID == uid {
			found = x
		}
		return found == nil
	}); err != nil {
		o.w.tb.Fatal(err)
	}
	return found
}

// accepts has the user of an office accept an invitation.
func (o *Office) accepts(uid string) {
	o.w.tb.Helper()
	me, x := o.Name+"@"+Domain, o.event(uid)
	o.w.note("%s accepts %s", me, uid)
	var lines []string
	for l := range strings.Lines(strings.ReplaceAll(string(x.Data), "\r\n ", "")) {
		if strings.HasSuffix(strings.TrimSpace(l), ":mailto:"+me) {
			l = strings.Replace(l, "NEEDS-ACTION", "ACCEPTED", 1)
		}
		lines = append(lines, l)
	}
	if _, err := o.process().node.Calendars().Write(Ctx(), calendars.Write{Mailbox: o.mailbox(me), Collection: calendars.DefaultCalendar,
		Name: x.Name, Data: []byte(strings.Join(lines, ""))}); err != nil {
		o.w.tb.Fatal(err)
	}
}

// answer returns an attendee's response as recorded in the calendar of an office's user.
func (o *Office) answer(uid, room string) string {
	o.w.tb.Helper()
	x := o.event(uid)
	if x == nil {
		return ""
	}
	for l := range strings.Lines(strings.ReplaceAll(string(x.Data), "\r\n ", "")) {
		if strings.HasSuffix(strings.TrimSpace(l), ":mailto:"+room) {
			_, l, _ = strings.Cut(l, "PARTSTAT=")
			return l[:strings.IndexAny(l, ";:")]
		}
	}
	return ""
}

func (o *Office) busy(address string, at time.Time) apitypes.FreeBusy {
	o.w.tb.Helper()
	f, err := api.FreeBusy.Call(Ctx(), o.API(), apitypes.FreeBusyRequest{Address: address, From: at, To: at.Add(time.Hour)})
	var e *apitypes.Error
	if err != nil && (!errors.As(err, &e) || e.Code != "freebusy.unknown") { // it was not published yet
		o.w.tb.Fatal(err)
	}
	return f
}

func TestRoomBookedOnBothSidesOfPartitionGoesToOne(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		hq, plzen, praha := w.Office("hq"), w.Office("plzen"), w.Office("praha")
		w.Until("the mesh is whole", time.Minute, w.isHealthy)
		const room = "big@" + Domain
		at, seats := hq.now().Truncate(24*time.Hour).AddDate(0, 0, 3).Add(10*time.Hour), 12
		if _, err := api.CreateRoom.Call(Ctx(), hq.API(), apitypes.RoomChange{Address: room, Capacity: &seats}); err != nil {
			t.Fatal(err)
		}
		w.Until("everybody knows the room", time.Minute, func() bool {
			return !slices.ContainsFunc(w.Offices, func(o *Office) bool {
				r, err := api.Rooms.Call(Ctx(), o.API())
				return err != nil ||
					len(r) == 0
			})
		})
		praha.books("monday", room, at)
		took := w.Until("praha has the room", time.Minute, func() bool { return praha.answer("monday", room) == "ACCEPTED" })
		t.Logf("a room of another office answered after %v", took)
		took = w.Until("plzen knows that it is taken", time.Minute, func() bool { return len(plzen.busy(room, at).Busy) == 1 })
		t.Logf("another office knew that it is taken after %v more", took)

		w.Cut("hq").FromAll()
		time.Sleep(2 * time.Hour)
		if f := plzen.busy(room, at); len(f.Busy) != 1 || f.Reachable || plzen.now().Sub(f.AsOf) < time.Hour {
			t.Errorf("with hq cut off plzen says %+v", f)
		}
		tuesday := at.AddDate(0, 0, 1)
		for _, o := range []*Office{plzen, hq, praha} {
			o.books("tuesday-"+o.Name, room, tuesday.Add(time.Duration(len(o.Name))*time.Minute))
		}
		time.Sleep(time.Hour)
		for _, o := range []*Office{plzen, praha} {
			if a := o.answer("tuesday-"+o.Name, room); a != "NEEDS-ACTION" {
				t.Errorf("%s was told %s across the cut", o.Name, a)
			}
		}
		if a := hq.answer("tuesday-hq", room); a != "ACCEPTED" {
			t.Errorf("the room's own office was told %s", a)
		}
		w.Heal("hq").FromAll()
		w.Until("everybody has an answer", 10*time.Minute, func() bool {
			return plzen.answer("tuesday-plzen", room) == "DECLINED" && praha.answer("tuesday-praha", room) == "DECLINED"
		})
		if f := hq.busy(room, tuesday.Add(-30*time.Minute)); len(f.Busy) != 1 {
			t.Errorf("the room has %+v", f.Busy)
		}
	})
}

func TestColleaguesSeeResponsesAndArchiveHasThemOnce(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		hq, plzen, praha := w.Office("hq"), w.Office("plzen"), w.Office("praha")
		w.Until("the mesh is whole", time.Minute, w.isHealthy)
		if _, err := api.ChangeArchive.Call(Ctx(), hq.control(), apitypes.ArchiveChange{On: true}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		guests := []string{plzen.Name + "@" + Domain, praha.Name + "@" + Domain}
		hq.books("lunch", guests[0], hq.now().Truncate(time.Hour).AddDate(0, 0, 3), guests[1])
		w.Until("both are invited", time.Minute, func() bool { return plzen.event("lunch") != nil && praha.event("lunch") != nil })
		plzen.accepts("lunch")
		praha.accepts("lunch")
		for _, o := range []*Office{hq, plzen, praha} {
			w.Until(o.Name+" sees both answers", time.Minute, func() bool {
				return o.answer("lunch", guests[0]) == "ACCEPTED" && o.answer("lunch", guests[1]) == "ACCEPTED"
			})
		}
		time.Sleep(time.Minute)
		f, err := api.SearchArchive.Call(Ctx(), hq.control(), apitypes.ArchiveSearch{Text: "lunch"})
		if err != nil || len(f.Unreachable) > 0 {
			t.Fatal(f.Unreachable, err)
		}
		subjects := map[string]string{}
		for _, m := range f.Messages {
			subjects[m.ID] = m.Subject
		}
		got := slices.Sorted(maps.Values(subjects))
		if want := []string{"Accepted: lunch", "Accepted: lunch", "Invitation: lunch", "Invitation: lunch",
			"Responses: lunch"}; !slices.Equal(got, want) {
			t.Errorf("the archive has %q, want %q", got, want)
		}
		for o, want := range map[*Office]int{hq: 0, plzen: 1, praha: 1} { // responses cause no mail
			if n, all := o.invitationCounts("lunch"); n != want || all != want {
				t.Errorf("%s has %d invitations among %d mails", o.Name, n, all)
			}
		}

		only := true // one of them opts out of invitation mail
		change := apitypes.MailRulesChange{Address: guests[1], CalendarOnly: &only}
		if r, err := api.ChangeMailRules.Call(Ctx(), hq.control(), change); err != nil || !r.CalendarOnly {
			t.Fatal(r, err)
		}
		hq.books("dinner", guests[0], hq.now().Truncate(time.Hour).AddDate(0, 0, 4), guests[1])
		w.Until("both are invited again", time.Minute, func() bool { return plzen.event("dinner") != nil && praha.event("dinner") != nil })
		time.Sleep(time.Minute)
		a, _ := plzen.invitationCounts("dinner")
		if _, b := praha.invitationCounts("dinner"); a != 1 || b != 0 {
			t.Errorf("%d invitations for who wants them, %d for who does not", a, b)
		}
	})
}

// invitationCounts counts the invitations to an event in the mailbox of an office's user, and all mail
// about it.
func (o *Office) invitationCounts(uid string) (invitations, all int) {
	o.w.tb.Helper()
	subjects, err := o.w.Inbox(o.Name)
	if err != nil {
		o.w.tb.Fatal(err)
	}
	for _, s := range subjects {
		if strings.HasSuffix(s, ": "+uid) {
			all++
		}
		if s == "Invitation: "+uid {
			invitations++
		}
	}
	return invitations, all
}

// The colleague's office loses power between storing the event, storing the mail and acknowledging both, so the
// delivery is repeated.
func TestInvitationIsStoredOnceAcrossPowerCuts(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		hq, plzen := w.Office("hq"), w.Office("plzen")
		w.Until("the mesh is whole", time.Minute, w.isHealthy)
		at, failed := hq.now().Truncate(time.Hour).AddDate(0, 0, 3), 0
		for n := 1; n <= 12; n++ {
			uid := fmt.Sprintf("meeting-%d", n)
			plzen.CrashAtOp(n, simfs.Random, KeepView, func() {
				failed++
				time.Sleep(time.Second)
				plzen.Start()
			})
			hq.books(uid, plzen.Name+"@"+Domain, at.Add(time.Duration(n)*time.Hour))
			w.Until("plzen has the mail", 5*time.Minute, func() bool {
				all, err := w.Inbox(plzen.Name)
				return err == nil && slices.Contains(all, "Invitation: "+uid)
			})
			if plzen.event(uid) == nil {
				t.Errorf("%s: there is mail, and no event", uid)
			}
			time.Sleep(time.Minute)
		}
		w.Until("plzen works", time.Minute, plzen.Up)
		time.Sleep(5 * time.Minute)
		events := map[string]int{}
		me := plzen.mailbox(plzen.Name + "@" + Domain)
		if err := plzen.process().node.Calendars().Objects(me, calendars.DefaultCalendar, func(x *calendars.Object) bool {
			events[x.UID]++
			return true
		}); err != nil {
			t.Fatal(err)
		}
		for n := 1; n <= 12; n++ {
			uid := fmt.Sprintf("meeting-%d", n)
			if mails, all := plzen.invitationCounts(uid); mails != 1 || all != 1 || events[uid] != 1 {
				t.Errorf("%s: %d invitations among %d mails, %d events", uid, mails, all, events[uid])
			}
		}
		if failed < 6 {
			t.Errorf("the power failed %d times only", failed)
		}
	})
}

// A user who has only a mail client replies by mail, through any office.
func TestReplyByMailUpdatesBothCalendars(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		hq, plzen := w.Office("hq"), w.Office("plzen")
		w.Until("the mesh is whole", time.Minute, w.isHealthy)
		me, organiser := plzen.Name+"@"+Domain, hq.Name+"@"+Domain
		hq.books("lunch", me, hq.now().Truncate(time.Hour).AddDate(0, 0, 3))
		w.Until("plzen is invited", time.Minute, func() bool { return plzen.event("lunch") != nil })
		s, err := w.smtp("hq", 587, me, testPassword)
		if err != nil {
			t.Fatal(err)
		}
		defer s.close()
		reply := fmt.Sprintf("From: <%s>\r\nTo: <%s>\r\nSubject: Yes: lunch\r\nContent-Type: text/calendar; method=REPLY\r\n\r\n"+
			"BEGIN:VCALENDAR\r\nMETHOD:REPLY\r\nBEGIN:VEVENT\r\nUID:lunch\r\nDTSTAMP:%s\r\nORGANIZER:mailto:%s\r\n"+
			"ATTENDEE;PARTSTAT=ACCEPTED:mailto:%s\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n", me, organiser, hq.now().UTC().Format("20060102T150405Z"),
			organiser, me)
		if said, err := s.send(me, []string{organiser}, reply); err != nil || said[0] != 250 {
			t.Fatal(said, err)
		}
		if a := plzen.answer("lunch", me); a != "ACCEPTED" { // as soon as the client's message is accepted
			t.Errorf("the own calendar says %s", a)
		}
		w.Until("the organiser has the answer", time.Minute, func() bool { return hq.answer("lunch", me) == "ACCEPTED" })
		w.Until("the organizer has the message", time.Minute, func() bool {
			_, all := hq.invitationCounts("lunch")
			return all == 1
		})
	})
}

// Colleagues have used the mailbox in the meantime.
func TestReturningUserHasSoleAccessToCalendar(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		hq, praha, me := w.Office("hq"), w.Office("praha"), "praha@"+Domain
		box, colleague := praha.mailbox(me), hq.mailbox("hq@"+Domain).String()
		seenBy := func(who map[string]bool) func() bool {
			return func() bool {
				c, err := praha.process().node.Calendars().Collection(box, calendars.DefaultCalendar)
				return err == nil && maps.Equal(c.Shares, who)
			}
		}
		if _, err := api.OffboardUser.Call(Ctx(), hq.API(), apitypes.Offboarding{Address: me, Members: []string{"hq@" + Domain}}); err != nil {
			t.Fatal(err)
		}
		w.Until("a colleague has the calendar", time.Minute, seenBy(map[string]bool{colleague: true}))
		if _, err := api.UndoOffboarding.Call(Ctx(), hq.API(), me); err != nil {
			t.Fatal(err)
		}
		w.Until("its owner has it alone", time.Minute, seenBy(nil))
	})
}
