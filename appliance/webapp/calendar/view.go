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
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
	"posthouse/freebusy"
	"posthouse/freebusy/ical"
)

// view selects the period and the layout of the page.
type view string

const (
	daily    view = "day"
	weekly   view = "week"
	monthly  view = "month"
	listed   view = "list"
	tasked   view = "tasks"
	noted    view = "notes"
	searched view = "found"
)

// listDays is the number of days in the list view.
const listDays = 30

// entry is an occurrence of an event, or a busy time, on a page.
type entry struct {
	freebusy.Interval // in the user's time zone
	place
	AllDay        bool
	Title         string
	Place         string
	Responses     string // summarizes the guests' responses for the organizer
	RoomWarning   string // names the rooms that have declined this date, or is ""
	WaitingChange string // says that an unverified update or cancellation is waiting, or is ""
	Colour        int
	IsUnconfirmed bool // the user has not accepted or declined, or is the organizer and no guest has accepted
	IsTentative   bool
	Off           bool   // canceled, or declined by the user
	Link          string // to the event's page; "" for busy times
	Calendar      string // its name
	IsDraggable   bool
	Details       *agendaDetails // set only in the agenda of a replica
	IsContinued   bool           // started on the previous day
	key           string         // of the calendar
	own           bool           // in one of the user's calendars
	uid           string         // the same in all participants' calendars; "" for busy times and colleagues' private events
	who           []string       // addresses of the attendees, or of the busy room or colleague
	copies        []meetingCopy  // one for each calendar that has it
	lang          *i18n.Language
}

// Minutes returns the start in minutes after midnight, and the duration in minutes.
func (e *entry) Minutes() [2]int {
	return [2]int{e.Start.Hour()*60 + e.Start.Minute(), int(e.End.Sub(e.Start).Minutes())}
}

// Times formats the start and end time. It returns "" for an all-day event.
func (e *entry) Times() string {
	switch {
	case e.AllDay:
		return ""
	case e.Start.Equal(e.End):
		return e.From()
	}
	from, to := e.From(), e.To()
	if midnight(e.Start, 0).Equal(midnight(e.End, 0)) && e.Start.Hour()/12 == e.End.Hour()/12 {
		from, _, _ = strings.Cut(from, "\u00a0") // as in "9 – 10:30 AM"
	}
	return from + " – " + to
}

// From formats the start time.
func (e *entry) From() string { return shortTime(e.lang, e.Start) }

// To formats the end time.
func (e *entry) To() string { return shortTime(e.lang, e.End) }

// shortTime formats the time of day where space is limited: a 12-hour clock omits the minutes of a full hour.
func shortTime(l *i18n.Language, t time.Time) string {
	if l.Formats().Hour12 {
		return strings.Replace(l.Time(t), ":00", "", 1)
	}
	return l.Time(t)
}

// column is one day on a page.
type column struct {
	Day           time.Time
	Calendar      *ticked // nil if the column shows all calendars
	Today, Chosen bool
	Other         bool // the day belongs to another month
	Whole         []*entry
	Tasks         []*taskLine // due on this day
	Entries       []*entry
	More          int // the number of events that do not fit
	OffHours      []place
	Free          []slot // a click on one creates an event
	Now           string // CSS classes of the current-time line, or ""
}

// slot is a period in the grid with its start time: a clickable half hour, or an hour's label.
type slot struct {
	place
	At time.Time
}

// shown is the data of pages/calendar.html.
type shown struct {
	View               view
	Day                time.Time
	Title              string
	Before, After      time.Time
	Today              time.Time
	Hours              []slot
	Hour               int   // the first hour of the grid
	Long               place // the height of a day
	Columns            []*column
	Weeks              [][]*column
	Own, Colleagues    []ticked
	SharedMailboxes    []ticked
	Rooms, Internet    []ticked
	Notes              []string
	Error              string
	Done               *done
	Did                string // the undo token of Done
	Booked             []roomAnswer
	Waits              bool   // a room has yet to respond
	Again              string // URL of a meeting whose room has declined, or ""
	Zone               string
	Back               string // URL of this page
	Views              []viewLink
	Coming, Earlier    []*entry  // search results
	First, Last, Until time.Time // the first and last day shown, and the day after

	lang *i18n.Language
}

// Time formats the start of a slot.
func (p *shown) Time(t time.Time) string { return shortTime(p.lang, t) }

// Hour12 reports whether the user has a 12-hour clock.
func (p *shown) Hour12() bool { return p.lang.Formats().Hour12 }

type viewLink struct {
	View view
	Text string
	Key  string
}

var views = []viewLink{{daily, i18n.Text("Day"), "d"}, {weekly, i18n.Text("Week"), "w"}, {monthly, i18n.Text("Month"), "m"},
	{listed, i18n.Text("List"), "l"}, {tasked, i18n.Text("Tasks"), "k"}, {noted, i18n.Text("Notes"), "o"}}

// At returns the URL of a view at a day.
func (p *shown) At(v view, day time.Time) string { return at(v, day) }

// DayURL returns the URL of the day view.
func DayURL(day time.Time) string { return at(daily, day) }

func at(v view, day time.Time) string {
	q := url.Values{"day": {day.Format(time.DateOnly)}}
	if v != "" && v != weekly {
		q.Set("view", string(v))
	}
	return Path + "?" + q.Encode()
}

// Month returns the weeks of the month for the date picker.
func (p *shown) Month() (weeks [][]time.Time) {
	first := time.Date(p.Day.Year(), p.Day.Month(), 1, 0, 0, 0, 0, p.Day.Location())
	for d := startOfWeek(p.lang, first); d.Before(first.AddDate(0, 1, 0)); d = midnight(d, 7) {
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

// startOfWeek returns the first day of t's week.
func startOfWeek(l *i18n.Language, t time.Time) time.Time { return midnight(t, -l.DaysIntoWeek(t)) }

// parseView returns the page for the view and day in a request, without events.
func parseView(v *visit) *shown {
	p := &shown{View: view(v.Form.Get("view")), Day: midnight(v.Now, 0), Today: midnight(v.Now, 0), Zone: v.zone().String(), Views: views,
		lang: v.Lang}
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
		p.First, p.Until = startOfWeek(v.Lang, first), midnight(startOfWeek(v.Lang, midnight(next, -1)), 7)
		p.Before, p.After = first.AddDate(0, -1, 0), next
		p.Title = v.Lang.T(monthNames[p.Day.Month()-1]) + p.Day.Format(" 2006")
	case listed:
		p.First, p.Until = p.Day, midnight(p.Day, listDays)
		p.Before, p.After = midnight(p.Day, -listDays), p.Until
	case tasked:
		p.First, p.Until, p.Title = p.Day, midnight(p.Day, 1), v.Lang.T("Tasks")
	case noted:
		p.Title = v.Lang.T("Notes")
	default:
		p.View = weekly
		p.First, p.Until = startOfWeek(v.Lang, p.Day), midnight(startOfWeek(v.Lang, p.Day), 7)
		p.Before, p.After = midnight(p.Day, -7), midnight(p.Day, 7)
	}
	if p.Last = midnight(p.Until, -1); p.Title == "" {
		p.Title = formatDateRange(v.Lang, p.First, p.Last)
	}
	p.Back = at(p.View, p.Day)
	return p
}

// monthNames are the standalone forms; a language may use other forms within a date.
var monthNames = []string{i18n.Text("January§alone"), i18n.Text("February§alone"), i18n.Text("March§alone"),
	i18n.Text("April§alone"), i18n.Text("May§alone"), i18n.Text("June§alone"), i18n.Text("July§alone"),
	i18n.Text("August§alone"), i18n.Text("September§alone"), i18n.Text("October§alone"), i18n.Text("November§alone"),
	i18n.Text("December§alone")}

// formatDateRange omits what both days share, as in "11 – 17 January 2027".
func formatDateRange(l *i18n.Language, from, to time.Time) string {
	first := l.Date(from, "2 January")
	switch {
	case from.Year() != to.Year():
		first = l.Date(from, "2 January 2006")
	case from.Month() == to.Month():
		first = strings.TrimSuffix(l.Date(from, "2 January"), " "+l.T(from.Month().String()))
	}
	return first + " – " + l.Date(to, "2 January 2006")
}

// show renders the calendar.
func (s *Pages) show(v *visit) error {
	if begins := v.Form.Get(notified); begins != "" {
		return s.meeting(v, begins)
	}
	if v.Form.Has(calendarParam) {
		return s.editCalendar(v)
	}
	p := parseView(v)
	if v.Form.Has(portal.NotSavedParam) {
		p.Error = v.Lang.T("Your change was not saved because you had to sign in first. Make the change again.")
	}
	p.Did = v.Form.Get("did")
	p.Done = s.undo.Get(p.Did, v.Who.Mailbox)
	s.booked(v, p)
	switch p.View {
	case tasked:
		return s.tasks(v, p)
	case noted:
		return s.showNotes(v, p)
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
		case c.Owner.IsTeam:
			p.SharedMailboxes = append(p.SharedMailboxes, c)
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
			p.Notes = append(p.Notes, v.Lang.T("The calendar “%s” was last updated on %s and cannot be refreshed right now.", c.Label,
				v.Lang.Date(c.AsOf.In(v.zone()), "2 January")))
		}
	}
	for d := p.First; d.Before(p.Until); d = midnight(d, 1) {
		p.Columns = append(p.Columns, &column{Day: d, Today: d.Equal(p.Today), Chosen: d.Equal(p.Day), Other: d.Month() != p.Day.Month()})
	}
	if p.View != daily {
		es = mergeDuplicates(es)
	} else if len(cs) > 1 { // one column for each calendar
		day := p.Columns[0]
		p.Columns = nil
		for i := range cs {
			c := *day
			c.Calendar = &cs[i]
			p.Columns = append(p.Columns, &c)
		}
	}
	p.fillColumns(es)
	s.due(v, p)
	switch p.View {
	case monthly:
		for _, c := range p.Columns {
			c.shorten()
		}
		p.Weeks = slices.Collect(slices.Chunk(p.Columns, 7))
	case listed:
		p.dropEmptyDays()
	default:
		p.layOutGrid(v.Now)
		s.shadeOffHours(v, p)
	}
	return s.draw(v, http.StatusOK, "calendar.html", p.Title, p)
}

// entries returns the calendars' entries in a period, and notices about missing or outdated data.
func (s *Pages) entries(v *visit, cs []ticked, within freebusy.Interval) (out []*entry, notes []string) {
	found, failed := make([][]object, len(cs)), make([]error, len(cs))
	var wg sync.WaitGroup
	for i, c := range cs {
		if c.Room {
			es, note := s.busyEntries(v, c, within)
			out, notes = append(out, es...), append(notes, note...)
			continue
		}
		s.goRead(&wg, &found[i], &failed[i], func() ([]object, error) { return s.program(v).events(v.Context(), c.ID, within) })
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
				e := s.entry(v, c, o, x)
				e.WaitingChange = s.describeWaitingChange(v, c.Calendar, o, x)
				out = append(out, e)
			}
		}
	}
	slices.SortStableFunc(out, func(a, b *entry) int { return cmp.Or(a.Start.Compare(b.Start), b.End.Compare(a.End)) })
	return out, notes
}

// busyEntries returns the busy times of a room or a colleague.
func (s *Pages) busyEntries(v *visit, c ticked, within freebusy.Interval) (out []*entry, notes []string) {
	t := s.d.Times(c.Owner.Address, within)
	if t.Away {
		notes = append(notes, v.Lang.T("The office that hosts %s is unreachable. Showing availability as of %s.", c.Name,
			v.Lang.Date(t.AsOf.In(v.zone()), "Monday, 2 January 15:04")))
	}
	for _, b := range t.Busy {
		out = append(out, &entry{Interval: freebusy.Interval{Start: b.Start.In(v.zone()), End: b.End.In(v.zone())}, Colour: c.Colour,
			Title: c.Name, Place: b.Title, Calendar: c.Label, key: c.Key, who: []string{c.Owner.Address}, lang: v.Lang,
			copies: []meetingCopy{newCopy(v.Lang, c, "")}})
	}
	return out, notes
}

// missing returns the notice for a calendar that could not be loaded.
func (s *Pages) missing(v *visit, c ticked, err error) string {
	if x, ok := errors.AsType[*refusal](err); !ok && !errors.Is(err, context.DeadlineExceeded) {
		s.d.Log.Warn("cannot read calendar", "user", v.Who.Address, "err", err)
	} else if ok && x.code == http.StatusServiceUnavailable {
		return v.Lang.T("The calendar “%s” is hosted at an office that is currently unreachable.", c.Label)
	}
	return v.Lang.T("%s could not be loaded. Try again in a moment.", c.Label)
}

func (s *Pages) entry(v *visit, c ticked, o object, x ical.Occurrence) *entry {
	e := &entry{Interval: freebusy.Interval{Start: x.Start.In(v.zone()), End: x.End.In(v.zone())}, AllDay: x.AllDay, Colour: c.Colour,
		Title: cmp.Or(x.Event.Get("SUMMARY").Text(), v.Lang.T("(no title)")), Place: x.Event.Get("LOCATION").Text(),
		Calendar: c.Label, key: c.Key, own: c.Mine, uid: x.Event.Value("UID"), lang: v.Lang,
		copies: []meetingCopy{newCopy(v.Lang, c, c.ID+"/"+o.Name)}}
	if c.hides(o.Component, x.Event) {
		e.Title, e.Place, e.uid = v.Lang.T("Busy"), "", "" // merging it with another copy would show which meeting it is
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
	organizer := ical.Address(x.Event.Get("ORGANIZER"))
	isOrganizer := organizer == "" || s.d.Same(organizer, c.Owner.Address) || s.d.Same(organizer, v.Who.Address)
	e.IsDraggable = isOrganizer && c.canChange(o.Component)
	var declinedRooms, pendingRooms []string
	for _, a := range x.Event.All("ATTENDEE") {
		who, status := ical.Address(a), strings.ToUpper(a.Param("PARTSTAT"))
		e.who = append(e.who, strings.ToLower(who))
		switch {
		case who == organizer:
		case strings.EqualFold(who, c.Owner.Address):
			e.Off = e.Off || status == "DECLINED"
			e.IsUnconfirmed, e.IsTentative = status != "ACCEPTED" && status != "DECLINED", status == "TENTATIVE"
		case ical.Person(a):
			if guests++; status == "ACCEPTED" {
				yes++
			}
		case status == "DECLINED":
			declinedRooms = append(declinedRooms, v.Lang.T("%s is not booked", cmp.Or(a.Param("CN"), who)))
		case status != "ACCEPTED":
			pendingRooms = append(pendingRooms, v.Lang.T("%s is awaiting confirmation", cmp.Or(a.Param("CN"), who)))
		}
	}
	// The organizer's choice of color does not apply to the guests' calendars.
	if i := slices.Index(inEvent, colourOf(x.Event)); i >= 0 && (organizer == "" || strings.EqualFold(organizer, c.Owner.Address)) {
		e.Colour = i
	}
	if guests > 0 && strings.EqualFold(organizer, c.Owner.Address) {
		e.Responses = v.Lang.T("%d of %d accepted", yes, guests)
		e.IsUnconfirmed = e.IsUnconfirmed || yes == 0
	}
	if len(pendingRooms) > 0 && strings.EqualFold(organizer, c.Owner.Address) {
		e.Responses = strings.TrimPrefix(e.Responses+", "+strings.Join(pendingRooms, ", "), ", ")
	}
	if !e.Off {
		e.RoomWarning = strings.Join(declinedRooms, ", ")
	}
	return e
}

// fillColumns adds entries to the columns of their days.
func (p *shown) fillColumns(es []*entry) {
	for _, e := range es {
		for _, c := range p.Columns {
			next := midnight(c.Day, 1)
			switch {
			case c.Calendar != nil && c.Calendar.Key != e.key:
			case !e.Start.Before(next) || e.End.Before(c.Day) || e.End.Equal(c.Day) && !e.Start.Equal(e.End):
			case e.AllDay, e.End.Sub(e.Start) >= 24*time.Hour:
				c.Whole = append(c.Whole, e)
			default:
				x := *e // a copy, because the event may continue after midnight
				x.IsContinued = x.Start.Before(c.Day)
				x.IsDraggable = x.IsDraggable && (p.View == monthly || !x.IsContinued && !x.End.After(next))
				end := daySteps
				if x.End.Before(next) {
					end = stepOfDay(x.End.Add((step - 1) * time.Minute))
				}
				if x.Start.After(c.Day) {
					x.Top = stepOfDay(x.Start)
				}
				x.Height = max(end-x.Top, minSteps)
				x.Top = min(x.Top, daySteps-x.Height)
				c.Entries = append(c.Entries, &x)
			}
		}
	}
}

// dropEmptyDays removes the columns without entries, except for the chosen day.
func (p *shown) dropEmptyDays() {
	p.Columns = slices.DeleteFunc(p.Columns, func(c *column) bool { return len(c.Whole)+len(c.Entries)+len(c.Tasks) == 0 && !c.Chosen })
}

// The grid always includes these hours.
const firstHour, lastHour = 8, 18

// layOutGrid positions the entries of a day or week view, and extends the grid to include all of them.
func (p *shown) layOutGrid(now time.Time) {
	first, last := firstHour, lastHour
	for _, c := range p.Columns {
		for _, e := range c.Entries {
			first, last = min(first, e.Top/hourSteps), max(last, (e.Top+e.Height+hourSteps-1)/hourSteps)
		}
	}
	p.Hour = first
	p.Long = place{Height: (last - first) * hourSteps}
	for h := first; h < last; h++ {
		p.Hours = append(p.Hours, slot{place{Top: (h - first) * hourSteps, Height: hourSteps}, clock(2 * h)})
	}
	for _, c := range p.Columns {
		for _, e := range c.Entries {
			e.Top -= first * hourSteps
		}
		var off []*entry // canceled and declined events appear behind the others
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
			c.Free = append(c.Free, slot{place{Top: (half - 2*first) * hourSteps / 2, Height: hourSteps / 2, Lanes: 1}, clock(half)})
		}
		if t := stepOfDay(now) - first*hourSteps; c.Today && t >= 0 && t < p.Long.Height {
			c.Now = place{Top: t}.Class()
		}
	}
}

// clock returns the time of day that is a number of half hours after midnight.
func clock(halves int) time.Time { return time.Date(0, 1, 1, 0, 30*halves, 0, 0, time.UTC) }

// maxInMonth is how many lines of events a day has in the month view.
const maxInMonth = 4

func (c *column) shorten() {
	if n := len(c.Whole) + len(c.Entries) + len(c.Tasks); n > maxInMonth {
		c.More = n - (maxInMonth - 1)
		c.Whole = c.Whole[:min(len(c.Whole), maxInMonth-1)]
		c.Entries = c.Entries[:min(len(c.Entries), maxInMonth-1-len(c.Whole))]
		c.Tasks = c.Tasks[:maxInMonth-1-len(c.Whole)-len(c.Entries)]
	}
}
