package calendar

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/webapp/contacts/groups"
	"posthouse/appliance/webapp/layout"
	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/access"
	"posthouse/mesh"
	"posthouse/mesh/identity"
)

// eventPage is the form of an event, or what somebody reads who may not change it.
type eventPage struct {
	details
	Calendar  Calendar
	Calendars []Calendar // where a new one may stand
	ID        string     // of a new event: sent twice, it is the same one
	Name      string     // of the object; "" for a new one
	Tag       string     // how far it was known
	Date      string     // of a series
	Scope     scope
	Series    bool
	May       bool   // the person may change it
	Answer    string // of the person, a PARTSTAT; "" for who is not invited
	Invited   []invited
	New       []invited // who shall be invited too
	Rooms     []invited // that are not invited yet
	NoRoom    []noRoom
	Typed     []string // who is nobody that is known
	Organiser string
	Everybody []Somebody
	Repeating []repeat
	Day, Last string // as the form has them
	From, To  string
	Ends      string
	When      string
	Zone      string
	ZoneName  string // for people
	Elsewhere string // the place by whose clocks the fields are, "" for the person's
	Error     string
	Next      bool   // the next guest is typed now
	Held      bool   // Enter was pressed, which sends no invitations
	Chosen    bool   // the person has said whether to be free meanwhile
	Moved     bool   // by the mouse: the person has yet to say that it shall be so
	Lost      string // says who is not known
	Ask       bool   // whether those who are invited shall hear that it is cancelled
	Back      string

	lang   *i18n.Language
	groups *groups.Book
	was    freebusy.Interval // when it takes place as long as nothing is saved
	object object
	event  *ical.Component // of the date that is shown
	at     time.Time       // the date, zero for what does not repeat
}

// Reminders are those that the form offers.
func (p *eventPage) Reminders() []reminder { return reminders }

// On is the date of a series that is shown, and Which says of how many the question is.
func (p *eventPage) On() string { return p.lang.Date(p.was.Start, "Monday, 2 January") }

func (p *eventPage) Which() string {
	switch {
	case !p.Series:
		return ""
	case p.Scope == all:
		return p.lang.T("All events in the series.")
	case p.Scope == later:
		return p.lang.T("%s and all following events.", p.On())
	}
	return p.lang.T("Only the event on %s.", p.On())
}

// Called is what the person calls a calendar.
func (p *eventPage) Called(c Calendar) string { return label(p.lang, c) }

// Told is how many hear of it when the event is deleted.
func (p *eventPage) Told() int { return len(p.Guests) }

func some(list []Somebody, rooms bool) (out []Somebody) {
	for _, x := range list {
		if x.Room == rooms {
			out = append(out, x)
		}
	}
	return out
}

// calendar returns one that the person may read.
func (s *Pages) calendar(v *visit, id string) (Calendar, error) {
	cs, err := s.d.Calendars(v.Who)
	if err != nil {
		return Calendar{}, err
	}
	i := slices.IndexFunc(cs, func(c Calendar) bool { return c.ID == id })
	if i < 0 {
		return Calendar{}, &refusal{http.StatusNotFound, i18n.Text("This event or calendar no longer exists.")}
	}
	return cs[i], nil
}

// open reads the event that a form or an address names.
func (s *Pages) open(v *visit) (*eventPage, error) {
	p := &eventPage{Everybody: s.d.Everybody(), Repeating: repeats, Zone: v.zone().String(),
		ZoneName: layout.TimeZoneName(v.Now), Name: v.Form.Get("name"), Scope: one, lang: v.Lang, groups: s.contactGroups(v)}
	if p.Name == "" {
		return p, s.blank(v, p)
	}
	var err error
	if p.Calendar, err = s.calendar(v, v.Form.Get("in")); err != nil {
		return nil, err
	}
	if p.object, err = s.program(v).get(v.Context(), p.Calendar.ID, p.Name); err != nil {
		return nil, err
	}
	p.Tag = p.object.Tag
	e := series(p.object.Component)
	p.Series = repeating(e)
	if date, err := time.Parse("20060102T150405Z", v.Form.Get("date")); err == nil {
		if p.event = on(p.object.Component, v.zone(), date); p.event == nil && p.Series {
			p.event = p.object.Single(e, ical.Stamp{Time: date, Zone: v.zone()})
		}
		if p.at = date; p.event != nil {
			p.Date = v.Form.Get("date")
		}
	}
	if p.event == nil {
		if p.event = e; p.Series {
			if s, ok := p.object.Stamp(e.Get("DTSTART"), v.zone()); ok {
				p.at, p.Date = s.Time, ical.UTC(s.Time)
			}
		} else if e == nil { // invited to some dates of a series only
			p.event = p.object.Events()[0]
		}
	}
	s.read(v, p)
	return p, nil
}

// blank is a new event at the time that the address names.
func (s *Pages) blank(v *visit, p *eventPage) error {
	cs, err := s.d.Calendars(v.Who)
	if err != nil {
		return err
	}
	p.Calendars = slices.DeleteFunc(cs, func(c Calendar) bool { return !c.Write })
	i := max(0, slices.IndexFunc(p.Calendars, func(c Calendar) bool { return c.ID == v.Form.Get("in") }))
	if len(p.Calendars) == 0 {
		return &refusal{http.StatusForbidden, i18n.Text("You do not have a calendar that you can edit.")}
	}
	p.Calendar, p.May, p.ID = p.Calendars[i], true, identity.NewID().String()
	if id, err := mesh.ParseID(v.Form.Get("id")); err == nil {
		p.ID = id.String()
	}
	day := midnight(v.Now, 0)
	if d, err := time.ParseInLocation(time.DateOnly, v.Form.Get("day"), v.zone()); err == nil {
		day = d
	}
	hour := v.Now.Hour() + 1
	if !day.Equal(midnight(v.Now, 0)) || hour > 22 {
		hour = 9
	}
	p.Start = time.Date(day.Year(), day.Month(), day.Day(), hour, 0, 0, 0, v.zone())
	if t, err := time.Parse("15:04", v.Form.Get("from")); err == nil {
		p.Start = time.Date(day.Year(), day.Month(), day.Day(), t.Hour(), t.Minute(), 0, 0, v.zone())
	}
	p.End = p.Start.Add(time.Hour)
	if t, err := time.Parse("15:04", v.Form.Get("to")); err == nil {
		end := time.Date(day.Year(), day.Month(), day.Day(), t.Hour(), t.Minute(), 0, 0, v.zone())
		if !end.Before(p.Start) {
			p.End = end
		}
	}
	p.Title, p.Place, p.Note = v.Form.Get("title"), v.Form.Get("place"), lines(v.Form.Get("note"))
	s.chosen(v, p)
	p.fields()
	return nil
}

// read fills the page with what the event says.
func (s *Pages) read(v *visit, p *eventPage) {
	e, home := p.event, v.zone()
	p.Title, p.Place, p.Note = e.Get("SUMMARY").Text(), e.Get("LOCATION").Text(), lines(e.Get("DESCRIPTION").Text())
	p.Reminder, p.Colour = reminderOf(e), colourOf(e)
	p.Private, p.Free = e.Private(), strings.EqualFold(e.Value("TRANSP"), "TRANSPARENT")
	start, _ := p.object.Stamp(e.Get("DTSTART"), home)
	p.AllDay = start.Date
	p.Start = start.In(home)
	if p.End = p.Start.Add(p.object.Length(e, home)); p.AllDay {
		p.End = midnight(p.Start, max(1, int(p.object.Length(e, home).Hours()/24)))
	}
	if p.Series {
		p.Repeats, p.Until = repetition(p.object, home)
	}
	p.was = p.Interval
	organiser, owner := ical.Address(e.Get("ORGANIZER")), p.Calendar.Owner.Address
	p.May = p.Calendar.Write && (organiser == "" || s.d.Same(organiser, owner) || s.d.Same(organiser, v.Who.Address))
	p.Organiser = s.participant(v, p, e.Get("ORGANIZER")).Name
	s.readGuests(v, p, organiser)
	if !p.May {
		p.Scope = all
	}
	p.fields()
	p.When = when(v, &p.details)
}

// overnight reports whether an event ends after midnight in a way that needs no date, as 22:00 to 02:00.
func overnight(d *details) bool {
	return !d.AllDay && midnight(d.End, 0).Equal(midnight(d.Start, 1)) && d.End.Sub(d.Start) <= 12*time.Hour
}

// fields writes the times as the form has them.
func (p *eventPage) fields() {
	p.Day, p.From, p.To = p.Start.Format(time.DateOnly), p.Start.Format("15:04"), p.End.Format("15:04")
	end := p.End
	if p.AllDay {
		end, p.From, p.To = midnight(p.End, -1), "", ""
	}
	if p.Last = end.Format(time.DateOnly); p.Last == p.Day || overnight(&p.details) {
		p.Last = ""
	}
	if p.Ends = ""; !p.Until.IsZero() {
		p.Ends = p.Until.Format(time.DateOnly)
	}
}

// when writes when an event takes place.
func when(v *visit, d *details) string {
	date := func(t time.Time) string { return v.Lang.Date(t, "Monday, 2 January 2006") }
	end := d.End
	if d.AllDay {
		end = midnight(d.End, -1)
	}
	out, same := date(d.Start), midnight(d.Start, 0).Equal(midnight(end, 0))
	if !d.AllDay {
		out += d.Start.Format(", 15:04")
	}
	switch {
	case same && !d.AllDay:
		out += d.End.Format(" – 15:04")
	case !same:
		if out += " – " + date(end); !d.AllDay {
			out += d.End.Format(", 15:04")
		}
	}
	return out
}

// typed reads what somebody has written into the form; the error says what is wrong with it.
func (s *Pages) typed(v *visit, p *eventPage) (d details, wrong string) {
	f := v.Form
	p.Day, p.Last, p.From, p.To, p.Ends = f.Get("day"), f.Get("last"), f.Get("from"), f.Get("to"), f.Get("ends")
	d = details{Title: strings.TrimSpace(f.Get("title")), Place: strings.TrimSpace(f.Get("place")),
		Note:   strings.TrimSpace(lines(f.Get("note"))),
		AllDay: f.Has("allday"), Private: f.Has("private"), Free: f.Has("free"), Repeats: f.Get("repeats")}
	if d.Note == strings.TrimSpace(p.Note) {
		d.Note = p.Note
	}
	if d.Title == strings.TrimSpace(p.Title) {
		d.Title = p.Title
	}
	if d.Repeats == custom && p.Repeats != custom || !slices.ContainsFunc(repeats, func(r repeat) bool { return r.Key == d.Repeats }) {
		d.Repeats = p.Repeats
	}
	if d.Reminder = f.Get("reminder"); !slices.ContainsFunc(reminders, func(r reminder) bool { return r.Key == d.Reminder }) {
		d.Reminder = p.Reminder
	}
	if d.Colour = f.Get("colour"); !slices.Contains(inEvent, d.Colour) {
		d.Colour = ""
	}
	// A birthday keeps nobody from a meeting, unless the person says so.
	p.Chosen = f.Has("chosen")
	d.Free = d.Free || p.Name == "" && d.AllDay && d.Repeats == "year" && !p.Chosen
	p.Scope = scope(f.Get("scope"))
	defer func() { // the page shows what was typed, also when it is wrong
		p.details = d
	}()
	wrong = within(v, p, &d)
	if d.Guests = s.guests(v, p); wrong == "" && len(d.Guests) > maxGuests {
		wrong = v.Lang.T("An event can have at most %d guests. Invite a group instead.", maxGuests)
	}
	return d, cmp.Or(wrong, p.Lost)
}

// zoneOf returns the time zone of a large city, or one of that name.
func zoneOf(place string) (zone *time.Location, ok bool) {
	if zone, ok = freebusy.Zone(place); ok || strings.Contains(place, "/") {
		return zone, ok
	}
	words := strings.Fields(access.Fold(place))
	for i, w := range words {
		words[i] = strings.ToUpper(w[:1]) + w[1:]
	}
	city := strings.Join(words, "_")
	for _, part := range []string{"Europe/", "America/", "Asia/", "Africa/", "Australia/", "Pacific/", "Atlantic/", "Indian/"} {
		if zone, ok = freebusy.Zone(part + city); ok {
			return zone, true
		}
	}
	return nil, false
}

// within reads when the event takes place, by the fields of the form.
func within(v *visit, p *eventPage, d *details) (wrong string) {
	zone := v.zone()
	if p.Elsewhere = strings.TrimSpace(v.Form.Get("zone")); p.Elsewhere != "" && !d.AllDay {
		var ok bool
		if zone, ok = zoneOf(p.Elsewhere); !ok {
			return v.Lang.T("No time zone was found for %s. Enter a major city, such as New York.", p.Elsewhere)
		}
		d.Zone = zone
	}
	day, err := time.ParseInLocation(time.DateOnly, p.Day, zone)
	if err != nil || day.Year() < 1900 || day.Year() > 3000 {
		return v.Lang.T("Enter a valid start date.")
	}
	last := day
	if p.Last != "" {
		if last, err = time.ParseInLocation(time.DateOnly, p.Last, zone); err != nil || last.Year() > 3000 {
			return v.Lang.T("%s is not a valid date.", p.Last)
		}
	}
	if p.Ends != "" && d.Repeats != "" {
		if d.Until, err = time.ParseInLocation(time.DateOnly, p.Ends, v.zone()); err != nil || p.Ends < p.Day {
			return v.Lang.T("The recurrence cannot end before the event starts.")
		}
	}
	if d.Interval = (freebusy.Interval{Start: day, End: midnight(last, 1)}); !d.AllDay {
		from, err1 := time.Parse("15:04", p.From)
		to, err2 := time.Parse("15:04", p.To)
		if err1 != nil || err2 != nil {
			return v.Lang.T("Enter a start and end time, or select “All day”.")
		}
		d.Start = time.Date(day.Year(), day.Month(), day.Day(), from.Hour(), from.Minute(), 0, 0, zone)
		d.End = time.Date(last.Year(), last.Month(), last.Day(), to.Hour(), to.Minute(), 0, 0, zone)
	}
	if next := *d; p.Last == "" && d.End.Before(d.Start) {
		if next.End = d.End.AddDate(0, 0, 1); overnight(&next) {
			d.End = next.End
		}
	}
	if d.End.Before(d.Start) || d.AllDay && last.Before(day) {
		return v.Lang.T("The event cannot end before it starts.")
	}
	return ""
}

// event shows the form.
func (s *Pages) event(v *visit) error {
	p, err := s.open(v)
	if err != nil {
		return err
	}
	if p.Name != "" && v.Form.Has("day") { // it was moved by the mouse, and somebody has to be asked
		p.Day, p.Last, p.From, p.To = v.Form.Get("day"), v.Form.Get("last"), v.Form.Get("from"), v.Form.Get("to")
		d := p.details
		if wrong := within(v, p, &d); wrong == "" && p.May {
			p.details, p.When, p.Moved = d, when(v, &d), true
			s.chosen(v, p)
		}
	}
	return s.form(v, http.StatusOK, p)
}

func (s *Pages) form(v *visit, code int, p *eventPage) error {
	if p.May {
		s.look(v, p)
	}
	day := p.Start
	if day.IsZero() {
		day = v.Now
	}
	if p.Back = v.Form.Get("back"); !strings.HasPrefix(p.Back, Path+"?") {
		p.Back = at(view(v.Form.Get("view")), day)
	}
	return s.draw(v, code, "event.html", cmp.Or(p.Title, v.Lang.T("New event")), p)
}
