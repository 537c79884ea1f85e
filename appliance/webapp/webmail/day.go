package webmail

import (
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/freebusy"
	"posthouse/freebusy/schedule"
)

// Sizes in the day view, in pixels.
const (
	hourHeight = 36
	hourWidth  = 44 // of the column with the hours
	dayWidth   = 190
)

// day is the layout of an SVG image of the hours around a meeting.
type day struct {
	Height  int
	Hours   []hour
	Entries []entry
	Words   string // the image's text alternative
}

type hour struct {
	Y    int
	Text string
}

// entry is an event in the day view.
type entry struct {
	X, Y, W, H int
	Title      string
	This       bool // the meeting that the message is about

	freebusy.Interval
}

// dayOf returns the day that contains t, from midnight to midnight in t's zone.
func dayOf(t time.Time) freebusy.Interval {
	midnight := func(day int) time.Time { return time.Date(t.Year(), t.Month(), day, 0, 0, 0, 0, t.Location()) }
	return freebusy.Interval{Start: midnight(t.Day()), End: midnight(t.Day() + 1)}
}

// layOutDay places a meeting and the user's other events, from one hour before it to three hours after.
func layOutDay(l *i18n.Language, m *schedule.Meeting, busy []freebusy.Busy, zone *time.Location) *day {
	whole := dayOf(m.Start.In(zone))
	from := whole.Start.Add(m.Start.Sub(whole.Start).Truncate(time.Hour) - time.Hour)
	if from.Before(whole.Start) {
		from = whole.Start
	}
	hours := min(int((m.End.Sub(from)+4*time.Hour-1)/time.Hour), 12, int(whole.End.Sub(from)/time.Hour))
	shown := freebusy.Interval{Start: from, End: from.Add(time.Duration(hours) * time.Hour)}
	d := &day{Height: hours*hourHeight + 1}
	for i := range hours {
		label := l.Time(from.Add(time.Duration(i) * time.Hour).In(zone))
		if l.Formats().Hour12 { // "10 AM" fits the column
			label = strings.Replace(label, ":00", "", 1)
		}
		d.Hours = append(d.Hours, hour{i * hourHeight, label})
	}
	add := func(b freebusy.Busy, this bool) {
		y := func(t time.Time) int { return int(min(t.Sub(from), shown.End.Sub(from)) * hourHeight / time.Hour) }
		top, height := y(b.Start)+1, max(y(b.End)-y(b.Start)-2, 16)
		d.Entries = append(d.Entries, entry{Interval: b.Interval, Y: top, H: height, Title: b.Title, This: this})
	}
	add(freebusy.Busy{Interval: m.Interval, Title: m.Title}, true)
	for _, b := range freebusy.Within(busy, shown) {
		add(b, false)
	}
	slices.SortStableFunc(d.Entries, func(a, b entry) int { return a.Start.Compare(b.Start) })
	var words []string
	for i := 0; i < len(d.Entries); { // overlapping events are placed side by side
		end, n := d.Entries[i].End, i+1
		for ; n < len(d.Entries) && d.Entries[n].Start.Before(end); n++ {
			if e := d.Entries[n].End; e.After(end) {
				end = e
			}
		}
		width := (dayWidth - hourWidth) / (n - i)
		for k := range d.Entries[i:n] {
			e := &d.Entries[i+k]
			e.X, e.W = hourWidth+k*width, width-2
			words = append(words, l.Time(e.Start.In(zone))+" "+e.Title)
		}
		i = n
	}
	d.Words = strings.Join(words, ", ")
	return d
}
