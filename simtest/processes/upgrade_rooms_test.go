package processes

import (
	"encoding/xml"
	"fmt"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/demo"
	"posthouse/freebusy/ical"
)

const (
	// hallAddress is a room at plzen, which is updated second and later rolled back.
	hallAddress = "hall@company.test"
	// hallWeeks is how many dates of a series are compared. They reach beyond the hall's booking window.
	hallWeeks = 40
	// takenWeek is the week in which the release has booked the hall.
	takenWeek = 2
	weekly    = "RRULE:FREQ=WEEKLY\r\n"
)

// roomBookings follows weekly series without an end.
type roomBookings struct {
	*workload
	series []hallSeries
	others []time.Time // the single bookings that the hall has accepted besides those in takenWeek
}

type hallSeries struct {
	uid       string
	first     time.Time
	organizer demo.User
	guests    []demo.User
}

func (s hallSeries) date(week int) time.Time { return s.first.AddDate(0, 0, 7*week) }

func (w *workload) resident(office string) demo.User {
	return *w.residents[slices.Index(three, office)].User
}

// bookHall creates the hall and books one date of each future series. All offices still run the release.
func (w *workload) bookHall() *roomBookings {
	w.t.Helper()
	first := meetingDay().Add(9 * time.Hour)
	r := &roomBookings{workload: w, series: []hallSeries{
		{"from-hq", first, w.resident("hq"), []demo.User{w.User("hq", 1), w.resident("praha")}},
		{"from-praha", first.AddDate(0, 0, 1), w.resident("praha"), []demo.User{w.User("hq", 1)}},
	}}
	w.typed("hq", "", "room", "add", hallAddress, "--office", "plzen")
	w.Barrier("hq")
	for _, s := range r.series {
		r.request(w.resident("plzen"), "before-"+s.uid, s.date(takenWeek), "", "ACCEPTED")
	}
	return r
}

func (r *roomBookings) put(organizer demo.User, uid, event string) {
	r.t.Helper()
	if code, answer := r.dav(organizer, organizer.Home, "PUT", "calendar/"+uid+".ics", event); code != 201 && code != 204 {
		r.t.Fatalf("round %d: store %s: %d %s", r.round, uid, code, answer)
	}
}

// request invites the hall and waits until it gives the same response for every date.
func (r *roomBookings) request(organizer demo.User, uid string, start time.Time, rule, want string) {
	r.t.Helper()
	r.put(organizer, uid, strings.Replace(meeting(uid, start, organizer.Address, hallAddress), "DURATION", rule+"DURATION", 1))
	r.awaitAnswers(organizer, uid, start, hallAddress, func(int) string { return want })
}

// awaitAnswers waits until a user's calendar shows an attendee's response for each week of a meeting.
func (r *roomBookings) awaitAnswers(u demo.User, uid string, first time.Time, attendee string, want func(week int) string) {
	r.t.Helper()
	r.eventually(fmt.Sprintf("%s sees the responses of %s to %s", u.Address, attendee, uid), func() error {
		var report struct {
			Events []string `xml:"response>propstat>prop>calendar-data"`
		}
		if err := xml.Unmarshal([]byte(r.events(u)), &report); err != nil {
			return err
		}
		i := slices.IndexFunc(report.Events, func(data string) bool { return strings.Contains(data, "\nUID:"+uid+"\r") })
		if i < 0 {
			return fmt.Errorf("no event %s", uid)
		}
		data := report.Events[i]
		o, err := ical.Parse([]byte(data))
		if err != nil {
			return err
		}
		weeks := 1
		if strings.Contains(data, weekly) {
			weeks = hallWeeks
		}
		dates, err := o.Occurrences(first, first.AddDate(0, 0, 7*hallWeeks), time.UTC)
		if err != nil || len(dates) != weeks {
			return fmt.Errorf("%d dates, want %d: %v\n%s", len(dates), weeks, err, data)
		}
		for week, x := range dates {
			if !x.Start.Equal(first.AddDate(0, 0, 7*week)) || !slices.ContainsFunc(x.Event.All("ATTENDEE"), func(a *ical.Property) bool {
				return ical.Address(a) == attendee && a.Param("PARTSTAT") == want(week)
			}) {
				return fmt.Errorf("week %d is not %s:\n%s", week, want(week), data)
			}
		}
		return nil
	})
}

// bookSeries books the series. The hall's office and praha are updated, and hq is not.
func (r *roomBookings) bookSeries() {
	r.t.Helper()
	for _, s := range r.series {
		invited := []string{hallAddress}
		for _, guest := range s.guests {
			invited = append(invited, guest.Address)
		}
		r.put(s.organizer, s.uid, strings.Replace(meeting(s.uid, s.first, s.organizer.Address, invited...), "DURATION", weekly+"DURATION", 1))
	}
	r.checkSeries()
}

// rename has an organizer change the title of the main component, as a calendar client does.
func (r *roomBookings) rename(s hallSeries) {
	r.t.Helper()
	_, event := r.dav(s.organizer, s.organizer.Home, "GET", "calendar/"+s.uid+".ics", "")
	r.put(s.organizer, s.uid, strings.Replace(event, "SUMMARY:", "SUMMARY:Weekly ", 1))
	r.eventually("the guest sees the new title", func() error {
		if events := r.events(s.guests[0]); !strings.Contains(events, "Weekly Planning "+s.uid) {
			return fmt.Errorf("the calendar has %s", events)
		}
		return nil
	})
}

// checkSeries checks that everyone sees the hall on all dates but one, and that the hall holds those dates.
func (r *roomBookings) checkSeries() {
	r.t.Helper()
	for _, s := range r.series {
		for _, u := range append([]demo.User{s.organizer}, s.guests...) {
			r.awaitAnswers(u, s.uid, s.first, hallAddress, func(week int) string {
				if week == takenWeek {
					return "DECLINED"
				}
				return "ACCEPTED"
			})
		}
	}
	r.checkBusy()
}

func (r *roomBookings) checkBusy() {
	r.t.Helper()
	want, first := slices.Clone(r.others), r.series[0].first
	for _, s := range r.series {
		for week := range hallWeeks {
			want = append(want, s.date(week))
		}
	}
	slices.SortFunc(want, time.Time.Compare)
	r.eventually("the hall's busy times", func() error {
		got, err := api.FreeBusy.Call(r.t.Context(), r.API("plzen"),
			apitypes.FreeBusyRequest{Address: hallAddress, From: first, To: first.AddDate(0, 0, 7*hallWeeks)})
		if err == nil && !slices.EqualFunc(got.Busy, want, func(p apitypes.BusyPeriod, t time.Time) bool { return p.Start.Equal(t) }) {
			return fmt.Errorf("got %v, want the starts %v", got.Busy, want)
		}
		return err
	})
}

// checkSeriesBlocksOthers checks that the hall refuses a booking that overlaps a series, and accepts a later one on that day.
func (r *roomBookings) checkSeriesBlocksOthers() {
	r.t.Helper()
	u, date := r.resident("plzen"), r.series[0].date(takenWeek+r.round)
	r.request(u, fmt.Sprint("overlap-", r.round), date.Add(30*time.Minute), "", "DECLINED")
	r.request(u, fmt.Sprint("later-", r.round), date.Add(2*time.Hour), "", "ACCEPTED")
	r.others = append(r.others, date.Add(2*time.Hour))
	r.checkSeries()
}

// acceptSeries has a guest accept each series, which must not cost it the hall.
func (r *roomBookings) acceptSeries() {
	r.t.Helper()
	for _, s := range r.series {
		r.accepts(s.guests[0], s.uid)
	}
	// The organizer's office passes replies on a few seconds later, so wait until the other guest has this one too.
	for _, s := range r.series {
		for _, u := range append([]demo.User{s.organizer}, s.guests...) {
			r.awaitAnswers(u, s.uid, s.first, s.guests[0].Address, func(int) string { return "ACCEPTED" })
		}
	}
}
