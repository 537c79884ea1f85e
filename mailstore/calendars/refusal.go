package calendars

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
)

// OtherRoom is a room that an organizer could book instead of one that has declined.
type OtherRoom struct {
	Name string
	Busy []freebusy.Busy
	// Horizon is the latest end of a first date that the room accepts, and Known the end of the period
	// that Busy covers.
	Horizon, Known time.Time
}

// Limits of the lists in a refusal.
const (
	maxListedDates = schedule.MaxDeclinedDates
	maxListedTimes = 10
	maxListedRooms = 3
)

// explainRefusal mails the organizer why a room has declined, on which dates, and what is available then.
func (x *change) explainRefusal(r *schedule.Refusal) {
	e := r.Object.Events()[0]
	organizer := x.d.Main(ical.Address(e.Get("ORGANIZER")))
	if x.d.Users.IsDeleted(organizer) {
		return
	}
	in := x.d.Words(organizer)
	subject, reason := x.refusalReason(r, title(in, e), in)
	lines := []string{reason, "", x.describe(r.Object, e, in)}
	switch {
	case len(r.Dates) == 0:
	case r.Reason == "" || len(r.Dates) == 1 && r.Reason == schedule.Occupied:
		lines = append(lines, x.alternatives(r, organizer, in)...)
	default:
		lines = append(lines, "", in.T("Already booked:"))
		for _, c := range r.Dates[:min(len(r.Dates), maxListedTimes)] {
			lines = append(lines, "- "+formatPeriod(in, c.Taken[0], x.p.Zone, false))
		}
		if n := len(r.Dates) - maxListedTimes; n > 0 {
			lines = append(lines, "- "+in.Count(n, "%d more|%d more"))
		}
	}
	// One message for each set of times, whatever else changes before the organizer has the reply.
	key := fmt.Sprint("declined ", e.Value("UID"), " ", r.Reason)
	for _, name := range []string{"SEQUENCE", "DTSTART", "DTEND", "DURATION", "RRULE"} {
		key += " " + e.Value(name)
	}
	for _, c := range r.Dates {
		key += fmt.Sprint(" ", c.Start.Unix(), " ", c.End.Unix())
	}
	x.mail(organizer, e.Value("UID"), key, text(subject, strings.Join(lines, "\r\n")))
}

// refusalReason returns the subject and the first paragraph of a refusal.
func (x *change) refusalReason(r *schedule.Refusal, title string, in Words) (subject, reason string) {
	room := x.p.Name
	subject = in.T("%s could not be booked: %s", room, title)
	switch r.Reason {
	case schedule.TooFarAhead:
		last := in.Date(x.now.Add(x.p.Room.Horizon).In(x.p.Zone), "2 January 2006")
		if schedule.IsRecurring(r.Object) {
			return subject, in.T("%s could not be booked because the first date of a series must be no later than %s.", room, last)
		}
		return subject, in.T("%s could not be booked because it does not accept bookings for dates after %s.", room, last)
	case schedule.UnclearSeries:
		return subject, in.T("%s could not be booked because the recurrence is too complex to check for conflicts.", room)
	case schedule.NotAllowed:
		return subject, in.T("%s could not be booked because you do not have permission to book it.", room)
	case schedule.TooManyConflicts:
		return in.T("%s is unavailable on too many dates: %s", room, title),
			in.T("%s is not booked for this series because it is taken on too many of its dates. Choose another room or time.", room)
	case schedule.Occupied:
		return in.T("%s is unavailable: %s", room, title), in.T("%s could not be booked because it is unavailable at that time.", room)
	}
	subject = in.T("%s is unavailable on some dates: %s", room, title)
	if len(r.Dates) == 1 {
		subject = in.T("%s is unavailable on %s: %s", room, in.Date(r.Dates[0].Start.In(x.p.Zone), "2 January 2006"), title)
	}
	return subject, in.T("%s is taken on the dates below; this does not affect the other dates of the series. "+
		"Open each of these dates in your calendar and choose another time or room.", room)
}

// alternatives lists each declined date with the times and the rooms that are available instead.
func (x *change) alternatives(r *schedule.Refusal, organizer string, in Words) (lines []string) {
	listed := r.Dates[:min(len(r.Dates), maxListedDates)]
	last := slices.MaxFunc(listed, func(a, b schedule.Conflict) int { return a.End.Compare(b.End) })
	rooms := x.d.OtherRooms(x.p.Address, organizer, freebusy.Interval{Start: listed[0].Start, End: last.End})
	list := func(heading string, times []freebusy.Interval) {
		if len(times) > 0 {
			lines = append(lines, heading)
		}
		for _, t := range times[:min(len(times), maxListedTimes)] {
			lines = append(lines, "- "+formatPeriod(in, t, x.p.Zone, false))
		}
	}
	for _, c := range listed {
		if lines = append(lines, ""); r.Reason == "" {
			lines = append(lines, in.T("Not booked: %s", formatPeriod(in, c.Interval, x.p.Zone, false)))
		} else {
			list(in.T("Already booked:"), c.Taken)
		}
		list(in.T("Available alternatives:"), c.Free)
		var names []string
		for _, room := range rooms {
			if len(names) < maxListedRooms && !c.End.After(room.Horizon) && !c.End.After(room.Known) &&
				!slices.ContainsFunc(room.Busy, func(b freebusy.Busy) bool { return b.Overlaps(c.Interval) }) {
				names = append(names, oneLine(room.Name))
			}
		}
		if len(names) > 0 {
			lines = append(lines, in.T("Available at that time:")+" "+strings.Join(names, ", "))
		}
	}
	for i, c := range r.Dates[len(listed):] {
		if i == 0 {
			lines = append(lines, "")
		}
		lines = append(lines, in.T("Not booked: %s", formatPeriod(in, c.Interval, x.p.Zone, false)))
	}
	return lines
}
