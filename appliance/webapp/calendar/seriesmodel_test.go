package calendar

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"pgregory.net/rapid"

	"posthouse/freebusy"
)

// This file has random histories of a series, and the list of dates that they must produce. It uses no calendar code.

// The values of PARTSTAT.
const (
	noAnswer        = "NEEDS-ACTION"
	acceptedAnswer  = "ACCEPTED"
	tentativeAnswer = "TENTATIVE"
	declinedAnswer  = "DECLINED"
)

// seriesLength is the number of dates in the list. Eight weeks include the clock changes of all zones in drawHistory.
const seriesLength = 8

var seriesGuests = []string{nearGuest, farGuest}

// seriesHistory is a series with two guests and a room, and what happens to it.
type seriesHistory struct {
	HomeZone, FarZone string
	Monday            string // of the first week
	Weeks             int    // from one date to the next
	End               string // "count", "date" or "never"
	Weekday           int    // days after Monday
	From, Length      time.Duration
	Place             string // "" makes the room the location
	Steps             []seriesStep
}

type stepKind string

const (
	organizerEdits   stepKind = "edit"
	organizerCancels stepKind = "cancel"
	guestResponds    stepKind = "respond"
	guestDeletes     stepKind = "delete"
)

// seriesStep is what a user does on the page of one date. A step whose date is not in that user's calendar is skipped.
type seriesStep struct {
	Kind  stepKind
	Date  int // an index into the list
	Scope scope
	Pause time.Duration // before the step

	// An edit leaves the fields as the form shows them where these are zero.
	From, Length time.Duration
	DaysLater    int // wraps around within the date's week, so that dates never collide
	IsNewPlace   bool

	Guest, Answer string
}

func drawHistory(t *rapid.T) seriesHistory {
	h := seriesHistory{
		HomeZone: rapid.SampledFrom([]string{"Europe/Prague", "America/Los_Angeles"}).Draw(t, "home zone"),
		FarZone:  rapid.SampledFrom([]string{"America/New_York", "Pacific/Auckland", "Asia/Kolkata"}).Draw(t, "far zone"),
		Monday:   rapid.SampledFrom([]string{"2027-03-01", "2027-09-20"}).Draw(t, "first week"),
		Weeks:    rapid.SampledFrom([]int{1, 1, 2}).Draw(t, "weeks"),
		End:      rapid.SampledFrom([]string{"count", "date", "never"}).Draw(t, "end"),
		Weekday:  rapid.IntRange(0, 6).Draw(t, "weekday"),
		From:     drawFrom(t),
		Length:   drawLength(t),
		Place:    rapid.SampledFrom([]string{"", "Lobby"}).Draw(t, "place"),
	}

	// Most faults need a response to the series that differs from the one to a date.
	for _, guest := range seriesGuests {
		answer := rapid.SampledFrom([]string{acceptedAnswer, acceptedAnswer, noAnswer, declinedAnswer}).Draw(t, "first response")
		if answer != noAnswer {
			h.Steps = append(h.Steps, seriesStep{Kind: guestResponds, Scope: all, Guest: guest, Answer: answer})
		}
	}
	h.Steps = append(h.Steps, rapid.SliceOfN(rapid.Custom(drawStep), 1, 10).Draw(t, "steps")...)
	return h
}

// drawFrom returns a time from 06:00 to 21:00, so that a date neither passes midnight nor includes a clock change.
func drawFrom(t *rapid.T) time.Duration {
	return 6*time.Hour + time.Duration(rapid.IntRange(0, 60).Draw(t, "from"))*15*time.Minute
}

func drawLength(t *rapid.T) time.Duration {
	return time.Duration(rapid.IntRange(1, 4).Draw(t, "length")) * 30 * time.Minute
}

func drawStep(t *rapid.T) seriesStep {
	kinds := []stepKind{organizerEdits, guestResponds, organizerEdits, guestResponds, organizerEdits, organizerCancels, guestDeletes}
	s := seriesStep{
		Kind:  rapid.SampledFrom(kinds).Draw(t, "kind"),
		Date:  rapid.IntRange(0, seriesLength-1).Draw(t, "date"),
		Scope: one,
		Pause: rapid.SampledFrom([]time.Duration{time.Hour, 0}).Draw(t, "pause"), // a quick cancellation leaves no trace
	}

	switch s.Kind {
	case organizerEdits:
		s.Scope = rapid.SampledFrom([]scope{all, later, one}).Draw(t, "scope")
		fields := rapid.SliceOfN(rapid.SampledFrom([]string{"from", "day", "length", "place"}), 1, 2).Draw(t, "fields")
		if slices.Contains(fields, "from") {
			s.From = drawFrom(t)
		}
		if slices.Contains(fields, "day") {
			s.DaysLater = rapid.IntRange(1, 6).Draw(t, "days later")
		}
		if slices.Contains(fields, "length") {
			s.Length = drawLength(t)
		}
		s.IsNewPlace = slices.Contains(fields, "place")
	case organizerCancels:
		s.Scope = rapid.SampledFrom([]scope{one, one, one, later, later, all}).Draw(t, "scope")
	case guestResponds:
		s.Guest = rapid.SampledFrom(seriesGuests).Draw(t, "guest")
		s.Scope = rapid.SampledFrom([]scope{one, one, all}).Draw(t, "scope")
		s.Answer = rapid.SampledFrom([]string{declinedAnswer, acceptedAnswer, tentativeAnswer}).Draw(t, "answer")
	case guestDeletes:
		s.Guest = rapid.SampledFrom(seriesGuests).Draw(t, "guest")
	}
	return s
}

// listedDate is a date of the series. Its times are on the organizer's wall clock.
type listedDate struct {
	monday       time.Time
	weekday      int // days after monday
	from, length time.Duration
	place        string
	isCanceled   bool
	answers      map[string]string // by guest
	isDeletedBy  map[string]bool   // the guest's calendar lacks it, which declines it

	// "This and following" starts a new part, which is a separate invitation. A date's weekday and place differ from those of its
	// part if they were changed for that date alone.
	partWeekday int
	partPlace   string
}

func (d listedDate) interval() freebusy.Interval {
	start := time.Date(d.monday.Year(), d.monday.Month(), d.monday.Day()+d.weekday, 0, int(d.from.Minutes()), 0, 0, d.monday.Location())
	return freebusy.Interval{Start: start, End: start.Add(d.length)}
}

// listedDates has one date in each period of seriesHistory.Weeks, so a time identifies a date however it was moved.
type listedDates []listedDate

func newListedDates(h seriesHistory, monday time.Time) (list listedDates) {
	place := h.Place
	if place == "" {
		place = roomName
	}
	for i := range seriesLength {
		list = append(list, listedDate{
			monday:      monday.AddDate(0, 0, 7*h.Weeks*i),
			weekday:     h.Weekday,
			from:        h.From,
			length:      h.Length,
			place:       place,
			answers:     map[string]string{nearGuest: noAnswer, farGuest: noAnswer},
			isDeletedBy: map[string]bool{},
			partWeekday: h.Weekday,
			partPlace:   place,
		})
	}
	return list
}

// indexAt returns the index of the date whose week includes t, or -1.
func (list listedDates) indexAt(t time.Time) int {
	return slices.IndexFunc(list, func(d listedDate) bool { return !t.Before(d.monday) && t.Before(d.monday.AddDate(0, 0, 7)) })
}

// chosen returns the dates within the scope of an organizer's step.
func (list listedDates) chosen(s seriesStep) listedDates {
	switch s.Scope {
	case one:
		return list[s.Date : s.Date+1]
	case later:
		return list[s.Date:]
	}
	return list
}

// typed returns the opened date with the values that an edit enters. number makes a new location unique.
func (list listedDates) typed(s seriesStep, number int) listedDate {
	d := list[s.Date]
	d.weekday = (d.weekday + s.DaysLater) % 7
	if s.From != 0 {
		d.from = s.From
	}
	if s.Length != 0 {
		d.length = s.Length
	}
	if s.IsNewPlace {
		d.place = fmt.Sprint("Hall ", number)
	}
	return d
}

// edit applies an edit, except for its effect on the answers. It reports whether the new day has missed a part of the series.
//
//   - A new start or end becomes that of every chosen date.
//   - A new day becomes that of every chosen date, except in parts on another weekday and for dates that were given their own day.
//   - A new location becomes that of every chosen date, except for dates that were given their own.
func (list listedDates) edit(s seriesStep, typed listedDate) (isPartial bool) {
	shown := list[s.Date]
	hasNewHours := typed.from != shown.from || typed.length != shown.length
	hasNewDay := typed.weekday != shown.weekday
	hasNewPlace := typed.place != shown.place
	if s.Scope == one {
		list[s.Date] = typed
		return false
	}

	chosen := list.chosen(s)
	for i := range chosen {
		d := &chosen[i]
		if hasNewHours {
			d.from, d.length = typed.from, typed.length
		}
		if hasNewPlace {
			if d.place == d.partPlace || d.place == shown.place {
				d.place = typed.place
			}
			d.partPlace = typed.place
		}

		switch {
		case !hasNewDay:
		case d.partWeekday != shown.partWeekday:
			isPartial = isPartial || !d.isCanceled && d.weekday != typed.weekday
		default:
			if d.weekday == d.partWeekday || d == &list[s.Date] {
				d.weekday = typed.weekday
			}
			d.partWeekday = typed.weekday
		}
	}
	return isPartial
}

func (list listedDates) cancel(s seriesStep) {
	chosen := list.chosen(s)
	for i := range chosen {
		chosen[i].isCanceled = true
	}
}

// respond applies a guest's response to a date, or to all dates.
func (list listedDates) respond(s seriesStep) {
	for i, d := range list {
		isCovered := i == s.Date || s.Scope == all
		if isCovered && !d.isDeletedBy[s.Guest] {
			d.answers[s.Guest] = s.Answer
		}
	}
}

func (list listedDates) remove(s seriesStep) {
	list[s.Date].answers[s.Guest] = declinedAnswer
	list[s.Date].isDeletedBy[s.Guest] = true
}

// allowedAnswers returns what an answer to a date may be after an organizer's edit. A new time needs a new answer (RFC 6638 section
// 3.2.8), but may stay declined. The guest may also be asked again about a date that stays while its series moves.
func allowedAnswers(before string, hasDateMoved, hasSeriesMoved bool) []string {
	switch {
	case hasDateMoved && before != declinedAnswer:
		return []string{noAnswer}
	case hasDateMoved || hasSeriesMoved:
		return []string{before, noAnswer}
	}
	return []string{before}
}

// describeTime formats an interval on the organizer's wall clock.
func (list listedDates) describeTime(i freebusy.Interval) string {
	home := list[0].monday.Location()
	return i.Start.In(home).Format("Mon 2006-01-02 15:04") + i.End.In(home).Format("-15:04")
}

// times describes the dates that take place and are in the calendar of an address.
func (list listedDates) times(address string) (times []string) {
	for _, d := range list {
		if !d.isCanceled && !d.isDeletedBy[address] {
			times = append(times, list.describeTime(d.interval()))
		}
	}
	return times
}

// differences describes the lines that only one of two lists has, in any order, or returns "".
func differences(got, want []string) string {
	var lines []string
	missing := slices.Clone(want)
	for _, line := range got {
		if i := slices.Index(missing, line); i >= 0 {
			missing = slices.Delete(missing, i, i+1)
		} else {
			lines = append(lines, "\n\tgot  "+line)
		}
	}
	for _, line := range missing {
		lines = append(lines, "\n\twant "+line)
	}
	return strings.Join(lines, "")
}
