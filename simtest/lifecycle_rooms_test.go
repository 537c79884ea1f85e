package simtest

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
)

// roomSeries is the model of a weekly meeting without an end in the hall. The meeting alternates between two
// hours. Dana has booked the hall at each of them, in different weeks, so it always declines one date.
type roomSeries struct {
	*lifecycle
	hall      *account // not in lifecycle.accounts, which has only users
	organizer *account
	first     time.Time // the first date at the earlier hour
	hour      int       // 0 or 1
}

const (
	seriesUID = "standup"
	// seriesWeeks reaches beyond the hall's booking window.
	seriesWeeks = 40
)

// takenAt returns Dana's booking at one of the two hours.
func (s *roomSeries) takenAt(hour int) time.Time {
	return s.first.AddDate(0, 0, 7*(2+hour)).Add(time.Duration(hour) * time.Hour)
}

func (l *lifecycle) bookSeries() *roomSeries {
	s := &roomSeries{lifecycle: l, hall: &account{local: "hall"}, organizer: l.eva,
		first: time.Now().UTC().Truncate(24*time.Hour).AddDate(0, 0, 14).Add(10 * time.Hour)}
	l.must(api.CreateRoom.Do(Ctx(), l.admin(), apitypes.RoomChange{Address: l.address(s.hall), Home: new("praha")}))
	l.settle()
	book := func(user *account, uid string, start time.Time, rule string, guests ...*account) {
		data := fmt.Sprintf("BEGIN:VCALENDAR\nVERSION:2.0\nPRODID:test\nBEGIN:VEVENT\nUID:%s\nSUMMARY:%[1]s\nSEQUENCE:0\nDTSTART:%s\n"+
			"DURATION:PT30M\n%sORGANIZER:mailto:%s\nATTENDEE;PARTSTAT=ACCEPTED:mailto:%[4]s\n", uid, icalTime(start), rule, l.address(user))
		for _, guest := range guests {
			data += "ATTENDEE;PARTSTAT=NEEDS-ACTION;RSVP=TRUE:mailto:" + l.address(guest) + "\n"
		}
		l.putEvent(user, l.calendarPath(user, user)+uid+".ics", data+"END:VEVENT\nEND:VCALENDAR\n")
		l.settle()
	}
	for hour := range 2 {
		book(l.dana, fmt.Sprint("training-", hour), s.takenAt(hour), "", s.hall)
	}
	book(l.eva, seriesUID, s.first, "RRULE:FREQ=WEEKLY\n", s.hall, l.olga, l.petr)
	return s
}

func (s *roomSeries) parse(data string) *ical.Component {
	s.t.Helper()
	o, err := ical.Parse([]byte(data))
	s.must(err)
	return o
}

// switchHour moves the series to its other hour as a calendar client does, which changes only the main component.
func (s *roomSeries) switchHour() {
	s.hour = 1 - s.hour
	stored := s.events(s.organizer, s.organizer)[seriesUID]
	o := s.parse(stored.Data)
	for _, e := range o.Events() {
		if e.Get("RECURRENCE-ID") == nil {
			sequence, err := strconv.Atoi(e.Value("SEQUENCE"))
			s.must(err)
			e.Set("SEQUENCE", strconv.Itoa(sequence+1))
			e.Set("DTSTART", icalTime(s.first.Add(time.Duration(s.hour)*time.Hour)))
		}
	}
	s.putEvent(s.organizer, stored.Path, strings.ReplaceAll(string(o.Bytes()), "\r", ""))
}

// answers returns "START PARTSTAT" with the hall's response for each date of a copy of the series.
func (s *roomSeries) answers(data string) (all []string) {
	if data == "" {
		return nil
	}
	dates, err := s.parse(data).Occurrences(s.first, s.first.AddDate(0, 0, 7*seriesWeeks), time.UTC)
	s.must(err)
	for _, x := range dates {
		answer := "not invited"
		for _, a := range x.Event.All("ATTENDEE") {
			if slices.Contains(s.addresses(s.hall), ical.Address(a)) {
				answer = a.Param("PARTSTAT")
			}
		}
		all = append(all, icalTime(x.Start)+" "+answer)
	}
	return all
}

// booking returns the hall's copy of the series, and the number of its ledgers.
func (s *roomSeries) booking() (data string, ledgers int) {
	rooms, err := api.Rooms.Call(Ctx(), s.admin())
	s.must(err)
	s.hall.home = rooms[slices.IndexFunc(rooms, func(r apitypes.Room) bool { return r.Address == s.address(s.hall) })].Home
	node := s.w.Office(s.hall.home).process().node
	if s.hall.mailbox == "" { // the API does not name a room's mailbox, and only the hall has three ledgers
		counts := map[string]int{}
		s.must(node.Rows().Scan("cal/", func(key string, _ []byte) bool {
			if mailbox, _, ok := strings.Cut(strings.TrimPrefix(key, "cal/"), "/q/"); ok {
				if counts[mailbox]++; counts[mailbox] == 3 {
					s.hall.mailbox = mailbox
				}
			}
			return true
		}))
	}
	m := s.mailboxID(s.hall)
	s.must(node.Calendars().Objects(m, calendars.DefaultCalendar, func(o *calendars.Object) bool {
		if o.UID == seriesUID {
			data = string(o.Data)
		}
		return true
	}))
	s.must(node.Rows().Scan(calendars.RowPrefix(m)+"q/", func(string, []byte) bool { ledgers++; return true }))
	return data, ledgers
}

// checkDates checks that the hall holds exactly the dates that the organizer and the guests see as accepted.
func (s *roomSeries) checkDates(when string) {
	s.settle()
	var want, accepted []string
	wantBusy := []string{icalTime(s.takenAt(1 - s.hour))}
	for week := range seriesWeeks {
		start := s.first.AddDate(0, 0, 7*week).Add(time.Duration(s.hour) * time.Hour)
		if wantBusy = append(wantBusy, icalTime(start)); start.Equal(s.takenAt(s.hour)) {
			want = append(want, icalTime(start)+" DECLINED")
		} else {
			accepted = append(accepted, icalTime(start)+" ACCEPTED")
		}
	}
	want = append(want, accepted...)
	slices.Sort(want)
	slices.Sort(wantBusy)
	for _, user := range []*account{s.eva, s.olga, s.petr} {
		if user.canSignIn() {
			var got []string
			s.w.within(time.Minute, func() bool { // guests learn of responses in batches
				if got = s.answers(s.events(user, user)[seriesUID].Data); !slices.Equal(got, want) {
					time.Sleep(5 * time.Second)
				}
				return slices.Equal(got, want)
			})
			s.compare(when+": the hall's responses in the calendar of "+user.role, got, want)
		}
	}
	data, ledgers := s.booking()
	if s.compare(when+": the dates that the hall holds", s.answers(data), accepted); ledgers != 3 {
		s.t.Errorf("%s: the hall has %d ledgers for its 3 bookings", when, ledgers)
	}
	var busy []string
	s.w.within(time.Minute, func() bool {
		published, err := api.FreeBusy.Call(Ctx(), s.admin(),
			apitypes.FreeBusyRequest{Address: s.address(s.hall), From: s.first, To: s.first.AddDate(0, 0, 7*seriesWeeks)})
		busy = nil
		for _, period := range published.Busy {
			busy = append(busy, icalTime(period.Start))
		}
		return err == nil && slices.Equal(busy, wantBusy)
	})
	if s.compare(when+": the hall's busy times", busy, wantBusy); s.t.Failed() {
		s.t.FailNow()
	}
}

// After each event the series still has its dates, and the hall decides again when the organizer moves it.
// The other lifecycle tests run the checks that have nothing to do with rooms.
func TestLifecycleSeriesWithADeclinedDate(t *testing.T) {
	runLifecycle(t, 0, func(l *lifecycle) {
		s := l.bookSeries()
		s.checkDates("at first")
		moveHall := func(to string) { l.move(l.address(s.hall), s.hall.home, to) }
		for _, e := range []lifecycleEvent{
			{name: "rename the organizer and reuse her address", do: func(l *lifecycle) { l.rename(l.eva, "eva"); l.reuseAlias() }},
			{name: "rename the room", do: func(l *lifecycle) { // a room's address changes only with the domain
				l.must(api.ChangeRoom.Do(Ctx(), l.admin(), apitypes.RoomChange{Address: l.address(s.hall), Name: new("Great hall")}))
				l.renameDomain()
			}},
			removeOldDomain,
			{name: "move the room", do: func(*lifecycle) { moveHall("plzen") }},
			{name: "move the organizer", do: func(l *lifecycle) { l.move(l.address(l.eva), l.eva.home, "praha") }},
			{name: "restore the organizer's office", do: (*lifecycle).restoreOffice},
			{name: "hand the meeting over and offboard", do: func(l *lifecycle) {
				l.must(api.HandOver.Do(Ctx(), l.admin(), apitypes.Handover{From: l.address(l.eva), To: l.address(l.olga)}))
				l.offboard()
				s.organizer = l.olga
			}},
			{name: "restore the room from its previous office's backup", do: func(l *lifecycle) {
				l.sinceBackup = &lifecycleEvent{do: func(l *lifecycle) { moveHall(l.eva.home) }} // the office that is lost
				l.restoreOffice()
				l.sinceBackup = nil
			}},
			{name: "restore the room's office", do: (*lifecycle).restoreOffice},
		} {
			l.history, l.stepBegan = append(l.history, e.name), time.Now()
			e.do(l)
			s.checkDates("after the event")
			s.switchHour()
			s.checkDates("after moving the series")
		}
	})
}
