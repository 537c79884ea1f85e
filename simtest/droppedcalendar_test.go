package simtest

import (
	"testing"

	"posthouse/mailstore/calendars"
)

func TestDeletedCalendarReleasesItsRoomsAndNotifiesItsGuests(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		s := newHallStory(t, w, "hq")
		store, mailbox := s.plzen.process().node.Calendars(), s.plzen.mailbox(plzenUser)
		copyMeeting := func(uid, from, to string) {
			o, err := store.Object(mailbox, from, uid)
			s.must(err)
			s.write("plzen", calendars.Write{Mailbox: mailbox, Collection: to, Name: uid, Data: o.Data})
		}
		s.must(store.Make(Ctx(), mailbox, calendars.Collection{ID: "project", Kind: calendars.Calendar, Name: "Project"}))
		for day, uid := range []string{"dropped", "saved"} {
			s.plzen.books(uid, hall, s.day(day), "praha@"+Domain)
			s.await(s.plzen, uid, "ACCEPTED")
			copyMeeting(uid, calendars.DefaultCalendar, "project")
			s.cancel(s.plzen, uid) // completes the move
		}
		s.book(s.plzen, "elsewhere", 2)
		copyMeeting("saved", "project", calendars.DefaultCalendar) // the client leaves the original to the deletion
		s.awaitBusy(0, 1, 2)

		s.must(store.Drop(Ctx(), mailbox, "project"))
		s.awaitNotice("praha", "Canceled: dropped")
		s.awaitBusy(1, 2)
		s.book(s.praha, "next", 0)
		if len(bySubject(t, w, "hq", "praha", "INBOX")["Canceled: saved"]) > 0 {
			t.Error("a meeting that had moved to another calendar was canceled")
		}
	})
}
