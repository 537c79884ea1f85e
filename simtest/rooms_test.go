package simtest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
)

// booksSeries is like books for a recurring meeting.
func (o *Office) booksSeries(uid, rule string, at time.Time, attendees ...string) {
	o.w.tb.Helper()
	me := o.Name + "@" + Domain
	event := fmt.Sprintf("BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:%s\r\nSUMMARY:%s\r\nDTSTART:%s\r\nDURATION:PT1H\r\nRRULE:%s\r\n"+
		"ORGANIZER:mailto:%s\r\nATTENDEE:mailto:%s\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n",
		uid, uid, ical.UTC(at), rule, me, strings.Join(attendees, "\r\nATTENDEE:mailto:"))
	if _, err := o.process().node.Calendars().Write(Ctx(), calendars.Write{Mailbox: o.mailbox(me), Collection: calendars.DefaultCalendar,
		Name: uid, Data: []byte(event)}); err != nil {
		o.w.tb.Fatal(err)
	}
}

// roomless returns the number of a meeting's dates in the coming year, and those on which the calendar of
// an office's user does not show the big room as the location.
func (o *Office) roomless(uid string) (all int, dates []time.Time) {
	o.w.tb.Helper()
	stored := o.event(uid)
	if stored == nil {
		return 0, nil
	}
	data, err := ical.Parse(stored.Data)
	if err != nil {
		o.w.tb.Fatal(err)
	}
	list, _ := data.Occurrences(o.now(), o.now().Add(freebusy.Known), time.UTC)
	for _, x := range list {
		if x.Event.Text("LOCATION") != "Big room" {
			dates = append(dates, x.Start)
		}
	}
	return len(list), dates
}

func TestSeriesWithoutAnEndKeepsItsRoom(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		hq, plzen, praha := w.Office("hq"), w.Office("plzen"), w.Office("praha")
		w.Until("the mesh is whole", time.Minute, w.isHealthy)
		const room = "big@" + Domain
		for address, name := range map[string]string{room: "Big room", "small@" + Domain: "Small room"} {
			succeeds(t, api.CreateRoom.Do(Ctx(), hq.API(), apitypes.RoomChange{Address: address, Name: &name, Home: new("hq")}))
		}
		w.Until("every office knows the rooms", time.Minute, w.Equal)
		monday := hq.now().UTC().Truncate(24*time.Hour).AddDate(0, 0, 7).Add(10 * time.Hour)
		monday = monday.AddDate(0, 0, int(time.Monday-monday.Weekday()))
		thursday := monday.AddDate(0, 0, 10)
		lacksRoom := func(uid string, want ...time.Time) func(*Office) bool {
			return func(o *Office) bool {
				all, dates := o.roomless(uid)
				return all > 0 && slices.EqualFunc(dates, want, time.Time.Equal)
			}
		}
		everywhere := func(f func(*Office) bool) func() bool { return func() bool { return f(hq) && f(plzen) && f(praha) } }
		hasMail := func(o *Office, subject string) func() bool {
			return func() bool { subjects, err := w.Inbox(o.Name); return err == nil && slices.Contains(subjects, subject) }
		}

		// Both sides of a split ask for the second Thursday.
		w.Cut("hq").FromAll()
		praha.booksSeries("standup", "FREQ=WEEKLY;BYDAY=MO,TH", monday, room, "hq@"+Domain, "plzen@"+Domain)
		hq.books("board", room, thursday)
		time.Sleep(2 * time.Minute)
		if a, b := hq.answer("board", room), praha.answer("standup", room); a != "ACCEPTED" || b != "NEEDS-ACTION" {
			t.Fatalf("during the split, hq has %s and praha %s", a, b)
		}
		w.Heal("hq").FromAll()
		w.Until("all calendars show the room on every date but one", 10*time.Minute, everywhere(lacksRoom("standup", thursday)))
		w.Until("the organizer is told", time.Minute, hasMail(praha, "Big room is unavailable on "+thursday.Format("2 January 2006")+": standup"))

		// This series first meets the older one on a Monday in more than a year.
		collision := monday.AddDate(0, 0, 1+405)
		plzen.booksSeries("audit", "FREQ=DAILY;INTERVAL=405", monday.AddDate(0, 0, 1), room)
		w.Until("the younger series has the room", time.Minute, func() bool {
			return plzen.answer("audit", room) == "ACCEPTED" && lacksRoom("audit")(plzen)
		})

		w.Stop("hq", "plzen", "praha")
		time.Sleep(371 * 24 * time.Hour)
		w.Start("hq", "plzen", "praha")
		w.Until("the mesh is whole again", 10*time.Minute, w.isHealthy)
		w.Until("the younger series has lost the date", 10*time.Minute, func() bool { return lacksRoom("audit", collision)(plzen) })
		w.Until("its organizer is told", time.Minute, hasMail(plzen, "Big room is unavailable on "+collision.Format("2 January 2006")+": audit"))
		if !everywhere(lacksRoom("standup"))() {
			t.Error("a year later, the series lacks its room")
		}
		farAhead := monday.AddDate(0, 0, 7*100)
		w.Until("another office knows the room's next year", time.Minute, func() bool { return len(plzen.busy(room, farAhead).Busy) == 1 })
		plzen.books("late", room, monday.AddDate(0, 0, 7*60))
		w.Until("a conflicting booking is declined", time.Minute, func() bool { return plzen.answer("late", room) == "DECLINED" })
	})
}
