package calendar

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/webapp/layout"
	"posthouse/appliance/webapp/portal"
	"posthouse/freebusy"
	"posthouse/freebusy/ical"
)

// view is how much of the calendar a page shows.
type view string

const (
	daily    view = "day"
	weekly   view = "week"
	monthly  view = "month"
	listed   view = "list"
	tasked   view = "tasks"
	searched view = "found"
)

// listLong is how many days the list has.
const listLong = 30

// entry is an event on a page.
type entry struct {
	freebusy.Interval // in the zone of the person
	place
	AllDay bool
	Title  string
	Place  string
	Said   string // what the guests have answered
	// RoomWarning names the rooms that have declined this date, or is "".
	RoomWarning string
	Colour      int
	Open        bool     // the person has not answered, or not for certain
	Maybe       bool     // the person has answered so
	Off         bool     // it does not take place, or not with the person
	Link        string   // to the event; "" for busy times
	Calendar    string   // its name
	Moves       bool     // the mouse may move it
	Goes        bool     // it has begun on the day before
	key         string   // of the calendar
	own         bool     // it stands in a calendar of the person
	uid         string   // the same in the calendars of all who are invited; "": of whom only the times are known
	who         []string // is invited, or busy
}

// Minutes are when it begins, after midnight, and how long it takes.
func (e *entry) Minutes() [2]int {
	return [2]int{e.Start.Hour()*60 + e.Start.Minute(), int(e.End.Sub(e.Start).Minutes())}
}

// Times is when it takes place that day, for people.
func (e *entry) Times() string {
	switch {
	case e.AllDay:
		return ""
	case e.Start.Equal(e.End):
		return e.Start.Format("15:04")
	}
	return e.Start.Format("15:04") + " – " + e.End.Format("15:04")
}

// column is a day on a page.
type column struct {
	Day           time.Time
	Calendar      *ticked // that it is for; nil: for all
	Today, Chosen bool
	Other         bool // it belongs to another month
	Whole         []*entry
	Tasks         []*taskLine // that are due then
	Entries       []*entry
	More          int    // events that have no room
	Free          []free // where a click makes an event
	Now           string // class of the line that shows the time, or ""
}

// free is half an hour that can be clicked.
type free struct {
	place
	At string
}

// shown is what the page says.
type shown struct {
	View               view
	Day                time.Time
	Title              string
	Before, After      time.Time
	Today              time.Time
	Hours              []free
	Hour               int   // the first one
	Long               place // the height of a day
	Columns            []*column
	Weeks              [][]*column
	Own, Colleagues    []ticked
	Rooms, Internet    []ticked
	Notes              []string
	Error              string
	Done               *done
	Did                string // its token
	Booked             []roomAnswer
	Waits              bool   // for a room's answer
	Again              string // the address of a meeting whose room is not free, or ""
	Zone               string
	Back               string // the address of this page
	Views              []viewLink
	Coming, Earlier    []*entry  // that were searched
	First, Last, Until time.Time // the days that are shown, and the first one that is not
}

type viewLink struct {
	View view
	Text string
	Key  string
}

var views = []viewLink{{daily, i18n.Text("Day"), "d"}, {weekly, i18n.Text("Week"), "w"}, {monthly, i18n.Text("Month"), "m"},
	{listed, i18n.Text("List"), "l"}, {tasked, i18n.Text("Tasks"), "k"}}

// At is the address of the calendar at a day.
func (p *shown) At(v view, day time.Time) string { return at(v, day) }

func at(v view, day time.Time) string {
	q := url.Values{"day": {day.Format(time.DateOnly)}}
	if v != "" && v != weekly {
		q.Set("view", string(v))
	}
	return Path + "?" + q.Encode()
}

// Month has the weeks of the month, for who goes to another day.
func (p *shown) Month() (weeks [][]time.Time) {
	first := time.Date(p.Day.Year(), p.Day.Month(), 1, 0, 0, 0, 0, p.Day.Location())
	for d := monday(first); d.Before(first.AddDate(0, 1, 0)); d = midnight(d, 7) {
		var week []time.Time
		for i := range 7 {
			week = append(week, midnight(d, i))
		}
		weeks = append(weeks, week)
	}
	return weeks
}

func midnight(t time.Time, days int) time.Time {
	return time.Date(t.Year(), t.Month(), t.Day()+days, 0, 0, 0, 0, t.Location())
}

// monday returns the first day of a week.
func monday(t time.Time) time.Time { return midnight(t, -int(t.Weekday()+6)%7) }

// read reads which days a request asks for.
func read(v *visit) *shown {
	p := &shown{View: view(v.Form.Get("view")), Day: midnight(v.Now, 0), Today: midnight(v.Now, 0), Zone: v.zone().String(), Views: views}
	if d, err := time.ParseInLocation(time.DateOnly, v.Form.Get("day"), v.zone()); err == nil && d.Year() > 1900 && d.Year() < 3000 {
		p.Day = d
	}
	first := time.Date(p.Day.Year(), p.Day.Month(), 1, 0, 0, 0, 0, v.zone())
	switch p.View {
	case daily:
		p.First, p.Until = p.Day, midnight(p.Day, 1)
		p.Before, p.After = midnight(p.Day, -1), p.Until
		p.Title = v.Lang.Date(p.Day, "Monday, 2 January 2006")
	case monthly:
		next := time.Date(p.Day.Year(), p.Day.Month()+1, 1, 0, 0, 0, 0, v.zone())
		p.First, p.Until = monday(first), midnight(monday(midnight(next, -1)), 7)
		p.Before, p.After = first.AddDate(0, -1, 0), next
		p.Title = v.Lang.T(monthNames[p.Day.Month()-1]) + p.Day.Format(" 2006")
	case listed:
		p.First, p.Until = p.Day, midnight(p.Day, listLong)
		p.Before, p.After = midnight(p.Day, -listLong), p.Until
	case tasked:
		p.First, p.Until, p.Title = p.Day, midnight(p.Day, 1), v.Lang.T("Tasks")
	default:
		p.View = weekly
		p.First, p.Until = monday(p.Day), midnight(monday(p.Day), 7)
		p.Before, p.After = midnight(p.Day, -7), midnight(p.Day, 7)
	}
	if p.Last = midnight(p.Until, -1); p.Title == "" {
		p.Title = span(v.Lang, p.First, p.Last)
	}
	p.Back = at(p.View, p.Day)
	return p
}

// monthNames are those that stand alone: a language may have other forms for them in a date.
var monthNames = []string{i18n.Text("January§alone"), i18n.Text("February§alone"), i18n.Text("March§alone"),
	i18n.Text("April§alone"), i18n.Text("May§alone"), i18n.Text("June§alone"), i18n.Text("July§alone"),
	i18n.Text("August§alone"), i18n.Text("September§alone"), i18n.Text("October§alone"), i18n.Text("November§alone"),
	i18n.Text("December§alone")}

// span writes two days as shortly as people do: 11 – 17 January 2027.
func span(l *i18n.Language, from, to time.Time) string {
	first := l.Date(from, "2 January")
	switch {
	case from.Year() != to.Year():
		first = l.Date(from, "2 January 2006")
	case from.Month() == to.Month():
		first = strings.TrimSuffix(l.Date(from, "2 January"), " "+l.T(from.Month().String()))
	}
	return first + " – " + l.Date(to, "2 January 2006")
}

// show draws the calendar.
func (s *Pages) show(v *visit) error {
	if begins := v.Form.Get(notified); begins != "" {
		return s.meeting(v, begins)
	}
	p := read(v)
	if v.Form.Has(portal.NotSavedParam) {
		p.Error = v.Lang.T("Your change was not saved because you had to sign in first. Make the change again.")
	}
	p.Did = v.Form.Get("did")
	p.Done = s.undo.show(p.Did, v.Who.Mailbox)
	s.booked(v, p)
	if p.View == tasked {
		return s.tasks(v, p)
	}
	cs, err := s.ticked(v)
	if err != nil {
		return err
	}
	find := strings.TrimSpace(v.Form.Get("find"))
	for _, c := range cs {
		switch {
		case c.Owner.Room:
			p.Rooms = append(p.Rooms, c)
		case c.Internet:
			p.Internet = append(p.Internet, c)
		case c.Mine:
			p.Own = append(p.Own, c)
		default:
			p.Colleagues = append(p.Colleagues, c)
		}
	}
	if find != "" {
		s.search(v, p, cs, find)
		return s.pages.Render(v.ResponseWriter, v.Request, http.StatusOK, "calendar.html",
			layout.Page{Title: p.Title, Section: "calendar", User: v.Who, SearchQuery: find, Body: p})
	}
	cs = slices.DeleteFunc(cs, func(c ticked) bool { return !c.On })
	es, notes := s.entries(v, cs, freebusy.Interval{Start: p.First, End: p.Until})
	p.Notes = notes
	for _, c := range cs {
		if !c.AsOf.IsZero() {
			p.Notes = append(p.Notes, v.Lang.T("%s was last updated on %s and cannot be refreshed right now.", c.Label,
				v.Lang.Date(c.AsOf.In(v.zone()), "2 January")))
		}
	}
	for d := p.First; d.Before(p.Until); d = midnight(d, 1) {
		p.Columns = append(p.Columns, &column{Day: d, Today: d.Equal(p.Today), Chosen: d.Equal(p.Day), Other: d.Month() != p.Day.Month()})
	}
	if p.View != daily {
		es = together(es)
	} else if len(cs) > 1 { // calendars stand side by side
		day := p.Columns[0]
		p.Columns = nil
		for i := range cs {
			c := *day
			c.Calendar = &cs[i]
			p.Columns = append(p.Columns, &c)
		}
	}
	p.fill(es)
	switch p.View {
	case monthly:
		for _, c := range p.Columns {
			c.shorten()
		}
		p.Weeks = slices.Collect(slices.Chunk(p.Columns, 7))
	case listed:
		p.Columns = slices.DeleteFunc(p.Columns, func(c *column) bool { return len(c.Whole)+len(c.Entries) == 0 && !c.Chosen })
	default:
		p.hours(v.Now)
		s.due(v, p)
	}
	return s.draw(v, http.StatusOK, "calendar.html", p.Title, p)
}

// entries returns what calendars have at a time, and what people should know of them.
func (s *Pages) entries(v *visit, cs []ticked, within freebusy.Interval) (out []*entry, notes []string) {
	found, failed := make([][]object, len(cs)), make([]error, len(cs))
	var wg sync.WaitGroup
	for i, c := range cs {
		if c.Room {
			es, note := s.taken(v, c, within)
			out, notes = append(out, es...), append(notes, note...)
			continue
		}
		wg.Go(func() { found[i], failed[i] = s.program(v).events(v.Context(), c.ID, within) })
	}
	wg.Wait()
	for i, c := range cs {
		if failed[i] != nil {
			notes = append(notes, s.missing(v, c, failed[i]))
		}
		for _, o := range found[i] {
			l, err := o.Occurrences(within.Start, within.End, v.zone())
			if err != nil {
				notes = append(notes, v.Lang.T("Some occurrences of “%s” cannot be shown.", o.Events()[0].Get("SUMMARY").Text()))
			}
			for _, x := range l {
				out = append(out, s.entry(v, c, o, x))
			}
		}
	}
	slices.SortStableFunc(out, func(a, b *entry) int { return cmp.Or(a.Start.Compare(b.Start), b.End.Compare(a.End)) })
	return out, notes
}

// taken returns when a room is.
func (s *Pages) taken(v *visit, c ticked, within freebusy.Interval) (out []*entry, notes []string) {
	t := s.d.Times(c.Owner.Address, within)
	if t.Away {
		notes = append(notes, v.Lang.T("The office that hosts %s is unreachable. Showing availability as of %s.", c.Name,
			v.Lang.Date(t.AsOf.In(v.zone()), "Monday, 2 January 15:04")))
	}
	for _, b := range t.Busy {
		out = append(out, &entry{Interval: freebusy.Interval{Start: b.Start.In(v.zone()), End: b.End.In(v.zone())}, Colour: c.Colour,
			Title: c.Name, Place: b.Title, Calendar: c.Label, key: c.Key, who: []string{c.Owner.Address}})
	}
	return out, notes
}

// missing says why a calendar is not on the page.
func (s *Pages) missing(v *visit, c ticked, err error) string {
	if x, ok := errors.AsType[*refusal](err); !ok && !errors.Is(err, context.DeadlineExceeded) {
		s.d.Log.Warn("cannot read calendar", "user", v.Who.Address, "err", err)
	} else if ok && x.code == http.StatusServiceUnavailable {
		return v.Lang.T("%s is hosted at an office that is currently unreachable.", c.Label)
	}
	return v.Lang.T("%s could not be loaded. Try again in a moment.", c.Label)
}

func (s *Pages) entry(v *visit, c ticked, o object, x ical.Occurrence) *entry {
	e := &entry{Interval: freebusy.Interval{Start: x.Start.In(v.zone()), End: x.End.In(v.zone())}, AllDay: x.AllDay, Colour: c.Colour,
		Title: cmp.Or(x.Event.Get("SUMMARY").Text(), v.Lang.T("(no title)")), Place: x.Event.Get("LOCATION").Text(),
		Calendar: c.Label, key: c.Key, own: c.Mine, uid: x.Event.Value("UID")}
	if c.hides(o.Component, x.Event) {
		e.Title, e.Place = v.Lang.T("Busy"), ""
	}
	q := url.Values{"in": {c.ID}, "name": {o.Name}}
	if !x.ID.IsZero() {
		q.Set("date", ical.UTC(x.ID))
	}
	if now := v.Form.Get("view"); now != "" {
		q.Set("view", now)
	}
	e.Link = Path + "/event?" + q.Encode()
	e.Off = strings.EqualFold(x.Event.Value("STATUS"), "CANCELLED")
	guests, yes := 0, 0
	organiser := ical.Address(x.Event.Get("ORGANIZER"))
	e.Moves = c.canChange(o.Component) && (organiser == "" || s.d.Same(organiser, c.Owner.Address) || s.d.Same(organiser, v.Who.Address))
	var declinedRooms, pendingRooms []string
	for _, a := range x.Event.All("ATTENDEE") {
		who, says := ical.Address(a), strings.ToUpper(a.Param("PARTSTAT"))
		e.who = append(e.who, strings.ToLower(who))
		switch {
		case who == organiser:
		case strings.EqualFold(who, c.Owner.Address):
			e.Off = e.Off || says == "DECLINED"
			e.Open, e.Maybe = says != "ACCEPTED" && says != "DECLINED", says == "TENTATIVE"
		case ical.Person(a):
			if guests++; says == "ACCEPTED" {
				yes++
			}
		case says == "DECLINED":
			declinedRooms = append(declinedRooms, v.Lang.T("%s is not booked", cmp.Or(a.Param("CN"), who)))
		case says != "ACCEPTED":
			pendingRooms = append(pendingRooms, v.Lang.T("%s is awaiting confirmation", cmp.Or(a.Param("CN"), who)))
		}
	}
	// Whoever invites has chosen a colour for the own calendar, not for those of the guests.
	if i := slices.Index(inEvent, colourOf(x.Event)); i >= 0 && (organiser == "" || strings.EqualFold(organiser, c.Owner.Address)) {
		e.Colour = i
	}
	if guests > 0 && strings.EqualFold(organiser, c.Owner.Address) {
		e.Said = v.Lang.T("%d of %d accepted", yes, guests)
		e.Open = e.Open || yes == 0
	}
	if len(pendingRooms) > 0 && strings.EqualFold(organiser, c.Owner.Address) {
		e.Said = strings.TrimPrefix(e.Said+", "+strings.Join(pendingRooms, ", "), ", ")
	}
	if !e.Off {
		e.RoomWarning = strings.Join(declinedRooms, ", ")
	}
	return e
}

// together leaves of a meeting that stands in several calendars one entry, the person's own if there
// is one, and nothing of what colleagues have cancelled or declined.
func together(es []*entry) (out []*entry) {
	at := map[string]int{}
	for _, e := range es {
		if e.Off && !e.own || e.uid == "" && slices.ContainsFunc(es, e.isFor) {
			continue
		}
		key := e.uid + ical.UTC(e.Start)
		i, there := at[key]
		switch {
		case e.uid == "" || !there:
			at[key] = len(out)
			out = append(out, e)
		case e.own && !out[i].own:
			e.Calendar += ", " + out[i].Calendar
			out[i] = e
		default:
			out[i].Calendar += ", " + e.Calendar
		}
	}
	return out
}

// isFor reports whether the time at which somebody is busy is that of a meeting.
func (e *entry) isFor(m *entry) bool {
	return m.uid != "" && !m.Off && m.Start.Equal(e.Start) && m.End.Equal(e.End) && slices.Contains(m.who, strings.ToLower(e.who[0]))
}

// fill puts events into the columns of their days.
func (p *shown) fill(es []*entry) {
	for _, e := range es {
		for _, c := range p.Columns {
			next := midnight(c.Day, 1)
			switch {
			case c.Calendar != nil && c.Calendar.Key != e.key:
			case !e.Start.Before(next) || e.End.Before(c.Day) || e.End.Equal(c.Day) && !e.Start.Equal(e.End):
			case e.AllDay, e.End.Sub(e.Start) >= 24*time.Hour:
				c.Whole = append(c.Whole, e)
			default:
				x := *e // it may go on after midnight
				x.Goes = x.Start.Before(c.Day)
				x.Moves = x.Moves && (p.View == monthly || !x.Goes && !x.End.After(next))
				end := dayLong
				if x.End.Before(next) {
					end = steps(x.End.Add((step - 1) * time.Minute))
				}
				if x.Start.After(c.Day) {
					x.Top = steps(x.Start)
				}
				x.Height = max(end-x.Top, shortest)
				x.Top = min(x.Top, dayLong-x.Height)
				c.Entries = append(c.Entries, &x)
			}
		}
	}
}

// Hours that a page has in any case.
const firstHour, lastHour = 8, 18

// hours draws the hours of a day or a week, from the first that has something to the last.
func (p *shown) hours(now time.Time) {
	first, last := firstHour, lastHour
	for _, c := range p.Columns {
		for _, e := range c.Entries {
			first, last = min(first, e.Top/hourLong), max(last, (e.Top+e.Height+hourLong-1)/hourLong)
		}
	}
	p.Hour = first
	p.Long = place{Height: (last - first) * hourLong}
	for h := first; h < last; h++ {
		p.Hours = append(p.Hours, free{place{Top: (h - first) * hourLong, Height: hourLong}, clock(2 * h)})
	}
	for _, c := range p.Columns {
		for _, e := range c.Entries {
			e.Top -= first * hourLong
		}
		var off []*entry // lies below what takes place
		on := slices.DeleteFunc(c.Entries, func(e *entry) bool {
			if e.Off {
				e.Lanes = 1
				off = append(off, e)
			}
			return e.Off
		})
		on, c.More = arrange(on)
		c.Entries = append(off, on...)
		for half := 2 * first; half < 2*last; half++ {
			c.Free = append(c.Free, free{place{Top: (half - 2*first) * hourLong / 2, Height: hourLong / 2, Lanes: 1}, clock(half)})
		}
		if t := steps(now) - first*hourLong; c.Today && t >= 0 && t < p.Long.Height {
			c.Now = place{Top: t}.Class()
		}
	}
}

// clock is what a clock shows some half hours after midnight.
func clock(halves int) string {
	return time.Date(0, 1, 1, 0, 30*halves, 0, 0, time.UTC).Format("15:04")
}

// maxInMonth is how many events a day of a month names.
const maxInMonth = 4

func (c *column) shorten() {
	if n := len(c.Whole) + len(c.Entries); n > maxInMonth {
		c.More = n - (maxInMonth - 1)
		c.Whole = c.Whole[:min(len(c.Whole), maxInMonth-1)]
		c.Entries = c.Entries[:maxInMonth-1-len(c.Whole)]
	}
}
