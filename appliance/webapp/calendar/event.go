package calendar

import (
	"cmp"
	"html/template"
	"net/http"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/webapp/contacts/groups"
	"posthouse/appliance/webapp/eventtext"
	"posthouse/freebusy"
	"posthouse/freebusy/editing"
	"posthouse/freebusy/ical"
	"posthouse/mesh"
	"posthouse/mesh/identity"
)

// eventPage is the event form, or the read-only page for a user who cannot edit the event.
type eventPage struct {
	details
	Calendar     Calendar
	Calendars    []Calendar // that can take a new event
	MoveTargets  []Calendar // that can take the stored event
	MoveTo       string     // the ID of the selected one
	ID           string     // of a new event, so that submitting the form twice creates one event
	Name         string     // of the object; "" for a new event
	Tag          string     // the version that the form shows
	Date         string     // the recurrence ID of the opened occurrence
	Scope        scope
	Series       bool
	May          bool   // the user can edit the event
	CanRemind    bool   // the user cannot edit the event, but can set reminders on this copy
	Answer       string // the user's PARTSTAT; "" if the user is not invited
	Invited      []invited
	New          []invited // guests to add
	Rooms        []invited // that are not invited yet
	NoRoom       []noRoom
	Grid         *availabilityGrid
	Typed        []string // entries that match no guest
	Organiser    string
	Everybody    []Somebody
	Recurrence   recurrenceForm
	Day, Last    string // the dates and times as the form has them
	From, To     string
	Ends         string
	When         string
	Zone         string
	ZoneName     string // for display
	Elsewhere    string // the city whose time zone the fields are in; "" for the user's
	Error        string
	PrivateNote  string // why privacy makes the event read-only
	Next         bool   // the field for the next guest has the focus
	Held         bool   // the user pressed Enter, which sends no invitations
	Chosen       bool   // the user has set "Show as free" explicitly
	Moved        bool   // the event was dragged or given a suggested time, and the user has yet to confirm
	AtReminders  bool   // the user has just added or removed a reminder without JavaScript
	Lost         string // the message about an unknown guest
	Ask          bool   // the page asks for confirmation before notifying guests of a cancellation
	IsProposing  bool   // the page is the form for proposing another time
	Proposals    []shownProposal
	FollowUps    followUps
	OmittedFiles []string // a sentence for each
	Back         string
	Comment      string              // for the organizer, as the user has entered it
	Unbooked     map[string][]string // by address, the dates that a room has declined although it has accepted the series

	lang    *i18n.Language
	home    *time.Location    // the user's time zone
	stored  details           // the form's values before any change
	was     freebusy.Interval // the stored time
	object  object
	groups  *groups.Book
	event   *ical.Component     // of the opened occurrence
	at      time.Time           // its recurrence ID; zero if the event does not repeat
	planned []freebusy.Interval // caches dates
	problem string              // what is wrong with the submitted time or recurrence

	// These say what is wrong with the submitted call link and files.
	detailProblem, refusedFiles string

	// These cache storedTimes.
	replaced       []freebusy.Interval
	replacedWithin freebusy.Interval
}

// DescriptionHTML returns the description with links.
func (p *eventPage) DescriptionHTML() template.HTML {
	return eventtext.Description(p.event).HTML(p.lang)
}

// LocationHTML returns the location with links.
func (p *eventPage) LocationHTML() template.HTML { return eventtext.ParsePlain(p.Place).HTML(p.lang) }

// Call returns the stored event's video call, or nil.
func (p *eventPage) Call() *eventtext.Call {
	if p.event == nil {
		return nil
	}
	return eventtext.FindCall(p.event)
}

// LineCount returns the number of rows that a field needs for text, up to 12.
func (p *eventPage) LineCount(text string) int { return min(strings.Count(text, "\n")+1, 12) }

// Hour12 reports whether the user has a 12-hour clock.
func (p *eventPage) Hour12() bool { return p.lang.Formats().Hour12 }

// On returns the date of the opened occurrence.
func (p *eventPage) On() string { return p.lang.Date(p.was.Start, "Monday, 2 January") }

// Which names the occurrences that a confirmation is about.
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

// Called returns the display name of a calendar.
func (p *eventPage) Called(c Calendar) string { return label(p.lang, c) }

// OnBehalfOf returns the name of the calendar's owner, or "" if that is the user.
func (p *eventPage) OnBehalfOf() string {
	if p.Calendar.Mine {
		return ""
	}
	return p.Calendar.Owner.Name
}

// OffersOthersCalendars reports whether the new event can go into a calendar that is not the user's.
func (p *eventPage) OffersOthersCalendars() bool {
	return slices.ContainsFunc(p.Calendars, func(c Calendar) bool { return !c.Mine })
}

// Told returns how many guests are notified if the event is deleted.
func (p *eventPage) Told() int { return len(some(p.Guests, false)) }

// BookedRooms returns how many rooms are released if the event is deleted.
func (p *eventPage) BookedRooms() int { return len(some(p.Guests, true)) }

// some returns either the rooms in list or the other entries.
func some(list []Somebody, rooms bool) (out []Somebody) {
	for _, x := range list {
		if x.Room == rooms {
			out = append(out, x)
		}
	}
	return out
}

// calendar returns the calendar with the given ID if the user may read it.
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

// open reads the event that the request names.
func (s *Pages) open(v *visit) (*eventPage, error) {
	p := &eventPage{Everybody: s.d.Everybody(), Zone: v.zone().String(),
		ZoneName: layout.TimeZoneName(v.Now), Name: v.Form.Get("name"), Scope: one, lang: v.Lang, home: v.zone(), groups: s.contactGroups(v)}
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
		if p.event = p.object.Override(date, v.zone()); p.event == nil && p.Series {
			p.event = editing.NewOverride(p.object.Component, v.zone(), date)
		}
		if p.at = date; p.event != nil {
			p.Date = v.Form.Get("date")
		}
	}
	if p.event == nil {
		if p.event = e; p.Series {
			if s, ok := p.object.Stamp(e.Get("DTSTART"), v.zone()); ok {
				p.at, p.Date = s.Time, ical.UTC(s.Time)
				p.event = cmp.Or(p.object.Override(s.Time, v.zone()), e)
			}
		} else if e == nil { // the user is invited to only some occurrences
			p.event = p.object.Events()[0]
		}
	}
	s.read(v, p)
	return p, nil
}

// blank fills the page with a new event at the time that the request names.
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
	p.showStoredRecurrence()
	return nil
}

// read fills the page from the stored event.
func (s *Pages) read(v *visit, p *eventPage) {
	e, o, home := p.event, p.object.Component, v.zone()
	p.Title, p.Place, p.Note = formText(e, "SUMMARY"), formText(e, "LOCATION"), formText(e, "DESCRIPTION")
	if p.PrivateNote = p.Calendar.privateNote(v.Lang, o, e); p.Calendar.hides(o, e) {
		p.Title = v.Lang.T("Busy")
	}
	p.CallLink = eventtext.CallLink(e)
	p.Attachments = p.storedAttachments()
	p.OmittedFiles = eventtext.OmittedFiles(v.Lang, e)
	p.Reminders, p.Colour = reminderKeys(e), colourOf(e)
	p.Private, p.Free = o.IsPrivate(e), e.IsFree()
	start, _ := o.Stamp(e.Get("DTSTART"), home)
	p.AllDay = start.Date
	p.Start = start.In(home)
	if p.End = p.Start.Add(o.Length(e, home)); p.AllDay {
		p.End = midnight(p.Start, max(1, int(o.Length(e, home)/oneDay)))
	}
	if p.Series {
		p.repetition(o, home)
	}
	p.was = p.Interval
	organizer, owner := ical.Address(e.Get("ORGANIZER")), p.Calendar.Owner.Address
	canChange := p.Calendar.canChange(o)
	p.May = canChange && (organizer == "" || s.d.Same(organizer, owner) || s.d.Same(organizer, v.Who.Address))
	p.CanRemind = canChange && !p.May
	p.Organiser = s.participant(v, p, e.Get("ORGANIZER")).Name
	if s.readGuests(v, p, organizer); !canChange {
		p.Answer = ""
	}
	// The first response is for the series. A later one is usually an exception.
	if !p.May && (p.Answer == "" || p.Answer == "NEEDS-ACTION") {
		p.Scope = all
	}
	s.readUnbooked(v, p)
	p.stored = p.details
	p.fields()
	p.showStoredRecurrence()
	p.When = when(v, &p.details)
}

// maxOvernight is the longest event for which overnight is true.
const maxOvernight = 12 * time.Hour

// overnight reports whether an event ends after midnight in a way that needs no date, as 22:00 to 02:00.
func overnight(d *details) bool {
	return !d.AllDay && midnight(d.End, 0).Equal(midnight(d.Start, 1)) && d.End.Sub(d.Start) <= maxOvernight
}

// fields sets the date and time fields of the form.
func (p *eventPage) fields() {
	p.Day, p.From, p.To = p.Start.Format(time.DateOnly), p.Start.Format("15:04"), p.End.Format("15:04")
	end := p.End
	if p.AllDay {
		end, p.From, p.To = midnight(p.End, -1), "", ""
	}
	if p.Last = end.Format(time.DateOnly); p.Last == p.Day || overnight(&p.details) {
		p.Last = ""
	}
}

// when describes the date and time of an event.
func when(v *visit, d *details) string {
	date := func(t time.Time) string { return v.Lang.Date(t, "Monday, 2 January 2006") }
	end := d.End
	if d.AllDay {
		end = midnight(d.End, -1)
	}
	out, same := date(d.Start), midnight(d.Start, 0).Equal(midnight(end, 0))
	if !d.AllDay {
		out += ", " + v.Lang.Time(d.Start)
	}
	switch {
	case same && !d.AllDay:
		out += " – " + v.Lang.Time(d.End)
	case !same:
		if out += " – " + date(end); !d.AllDay {
			out += ", " + v.Lang.Time(d.End)
		}
	}
	return out
}

// event shows the form.
func (s *Pages) event(v *visit) error {
	p, err := s.open(v)
	if err != nil {
		return err
	}
	if v.Form.Has(fileParam) {
		return p.download(v)
	}
	if v.Form.Has(duplicateParam) && p.Name != "" {
		return s.duplicate(v, p)
	}
	if v.Form.Has(proposeParam) {
		return s.showProposalForm(v, http.StatusOK, p)
	}
	if p.Name != "" && v.Form.Has("day") { // the event was dragged, and the move needs confirmation
		p.Day, p.Last, p.From, p.To = v.Form.Get("day"), v.Form.Get("last"), v.Form.Get("from"), v.Form.Get("to")
		d := p.details
		if wrong := within(v, p, &d); wrong == "" && p.May {
			p.details, p.When, p.Moved = d, when(v, &d), true
		}
	}
	if p.Name != "" && p.May {
		s.chosen(v, p) // also lists the rooms that can be added
	}
	if !p.Moved {
		p.Proposals = s.shownProposals(v, p)
	}
	return s.form(v, http.StatusOK, p)
}

func (s *Pages) form(v *visit, code int, p *eventPage) error {
	targets, err := s.moveTargets(v, p)
	if err != nil {
		return err
	}
	p.MoveTargets, p.MoveTo = targets, cmp.Or(v.Form.Get("into"), p.Calendar.ID)

	if p.May {
		p.summarizeRecurrence()
		s.look(v, p)
		s.showAvailability(v, p)
	}
	p.FollowUps = s.followUpsOf(v, p)
	day := p.Start
	if day.IsZero() {
		day = v.Now
	}
	if p.Back = v.Form.Get("back"); !strings.HasPrefix(p.Back, Path+"?") {
		p.Back = at(view(v.Form.Get("view")), day)
	}
	return s.draw(v, code, "event.html", cmp.Or(p.Title, v.Lang.T("New event")), p)
}
