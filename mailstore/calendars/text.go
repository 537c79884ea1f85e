package calendars

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/recurrence"
	"posthouse/freebusy/schedule"
)

// Words is a language. T translates an English text and formats it as fmt does, Count does so for a text whose first
// verb is a number, and Date formats a time with a layout of package time.
type Words interface {
	T(text string, args ...any) string
	Count(n int, text string, args ...any) string
	Date(t time.Time, layout string) string
}

// english leaves texts untranslated.
type english struct{}

func (english) T(text string, args ...any) string {
	text, _, _ = strings.Cut(text, "§")
	return fmt.Sprintf(text, args...)
}

func (english) Count(n int, text string, args ...any) string {
	one, many, _ := strings.Cut(text, "|")
	if n != 1 {
		one = many
	}
	return fmt.Sprintf(one, append([]any{n}, args...)...)
}

func (english) Date(t time.Time, layout string) string { return t.Format(layout) }

// languageOf returns the language of a message. Nobody reads a message that only carries responses, so one text serves
// all its recipients.
func (x *change) languageOf(m schedule.Message) Words {
	if m.Answers {
		return x.d.Words("")
	}
	return x.d.Words(m.To)
}

// title returns the title of an event on one line.
func title(in Words, e *ical.Component) string {
	return cmp.Or(oneLine(e.Get("SUMMARY").Text()), in.T("(no title)"))
}

// summarize returns the subject and the first sentence of a message about a meeting.
func (x *change) summarize(m schedule.Message, in Words) (subject, text string) {
	e := m.Data.Events()[0]
	what := title(in, e)
	switch {
	case m.Answers:
		return in.T("Responses: %s", what), in.T("Other guests have responded. This message updates your calendar; no action is needed.")
	case m.IsHandover:
		return in.T("You are now the organizer: %s", what),
			in.T("This meeting was transferred to you from %s. You can now change or cancel it.", x.p.Name)
	case m.Method == "CANCEL":
		return in.T("Canceled: %s", what), in.T("This event has been canceled.")
	case m.Method == "COUNTER" && m.Quiet: // a secretary forwards it
		return summarizeResponse(m, formatParticipant(e.Get("ATTENDEE")), in)
	case m.Method != "REQUEST":
		return summarizeResponse(m, x.p.Name, in)
	case m.Change:
		return in.T("Updated: %s", what), x.changed(m, in)
	}
	return in.T("Invitation: %s", what), in.T("%s has invited you to this event.", x.p.Name)
}

// formatParticipant returns the name and address of an organizer or attendee.
func formatParticipant(p *ical.Property) string {
	if name := p.Param("CN"); name != "" {
		return oneLine(name) + " <" + ical.Address(p) + ">"
	}
	return ical.Address(p)
}

// summarizeResponse is like summarize for a REPLY, COUNTER or DECLINECOUNTER from the user with a name.
func summarizeResponse(m schedule.Message, name string, in Words) (subject, text string) {
	e := m.Data.Events()[0]
	what := title(in, e)
	switch m.Method {
	case "COUNTER":
		return in.T("New time proposed: %s", what), in.T("%s has proposed a new time for this event.", name)
	case "DECLINECOUNTER":
		return in.T("Proposal declined: %s", what), in.T("%s has declined the proposed time. The event keeps its current time.", name)
	}

	for _, a := range e.All("ATTENDEE") {
		switch strings.ToUpper(a.Param("PARTSTAT")) {
		case "ACCEPTED":
			return in.T("Accepted: %s", what), in.T("%s has accepted this invitation.", name)
		case "DECLINED":
			return in.T("Declined: %s", what), in.T("%s has declined this invitation.", name)
		case "TENTATIVE":
			return in.T("Tentative: %s", what), in.T("%s has tentatively accepted this invitation.", name)
		}
	}
	return in.T("Response: %s", what), in.T("%s has responded to this invitation.", name)
}

// undeliveredText explains why an invitation was not delivered.
func undeliveredText(in Words, address, status string) string {
	why := in.T("%s did not receive your invitation because email to that address could not be delivered.", address)
	if status == NoSuchPerson {
		why = in.T("%s did not receive your invitation because the address does not exist.", address)
	}
	return why + " " + in.T("Correct the address in the event to send the invitation again.")
}

// describe returns the title, time, recurrence and location of an event, one per line.
func (x *change) describe(o, e *ical.Component, in Words) string {
	lines := []string{title(in, e)}
	if at := x.when(o, e, in); at != "" {
		lines = append(lines, in.T("When: %s", at))
	}
	if r := x.repeats(o, e, in); r != "" {
		lines = append(lines, in.T("Repeats %s.", r))
	}
	who := x.owned(x.p, x.now, "")
	place := who.Place(e)
	for _, room := range who.Rooms(e) {
		if !strings.Contains(strings.ToLower(place), strings.ToLower(room)) {
			place += ", " + room
		}
	}
	if place != "" {
		lines = append(lines, in.T("Where: %s", oneLine(place)))
	}
	return strings.Join(lines, "\r\n")
}

func venue(e *ical.Component) string { return oneLine(e.Get("LOCATION").Text()) }

// formatPeriod formats a period for readers.
func formatPeriod(in Words, i freebusy.Interval, zone *time.Location, day bool) string {
	from, to := i.Start.In(zone), i.End.In(zone)
	date := func(t time.Time) string { return in.Date(t, "Monday, 2 January 2006") }
	const clockLayout = "15:04" // the same in all languages
	clock := func(t time.Time) string { return in.Date(t, clockLayout) }
	midnight := func(t time.Time) bool { return t.Hour()+t.Minute() == 0 }
	switch day = day || midnight(from) && midnight(to); {
	case day:
		if last := to.AddDate(0, 0, -1); last.After(from) {
			return in.T("%s to %s", date(from), date(last))
		}
		return date(from)
	case date(from) == date(to):
		return date(from) + ", " + in.T("%s to %s", clock(from), clock(to)+to.Format(" (MST)"))
	}
	return in.T("%s to %s", date(from)+", "+clock(from), date(to)+", "+clock(to)+to.Format(" (MST)"))
}

// when formats the time of an event of o, or the next date of a series, in the sender's time zone.
func (x *change) when(o, e *ical.Component, in Words) string {
	if _, ok := o.Stamp(e.Get("DTSTART"), x.p.Zone); !ok {
		return ""
	}
	at, days := x.owned(x.p, x.now, "").Next(o, e)
	return formatPeriod(in, at, x.p.Zone, days)
}

// repeats describes the recurrence of an event, such as "weekly on Monday, until 3 May 2027", or returns "".
func (x *change) repeats(o, e *ical.Component, in Words) string {
	rule, err := recurrence.Parse(e.Value("RRULE"))
	start, ok := o.Stamp(e.Get("DTSTART"), x.p.Zone)
	if err != nil || !ok {
		return ""
	}
	out := rule.Describe(in, start.Wall)
	if out == "" {
		return ""
	}
	first, size := utf8.DecodeRuneInString(out)
	out = string(unicode.ToLower(first)) + out[size:] // it continues a sentence
	if !start.Date && start.In(x.p.Zone).Day() != start.Wall.Day() {
		out += " (" + start.Zone.String() + ")" // the days are not those of the sender's time zone
	}
	if last, ok := x.owned(x.p, x.now, "").Last(o, e); ok {
		out = in.T("%s, until %s", out, in.Date(last.In(x.p.Zone), "2 January 2006"))
	}
	return out
}

// differs reports what a message changes for its recipient.
func (x *change) differs(m schedule.Message) (time, dates, where bool) {
	if m.Was == nil {
		return false, false, false
	}
	e, w, in := m.Data.Events()[0], m.Was.Events()[0], english{}
	return x.when(m.Data, e, in) != x.when(m.Was, w, in), e.Value("RRULE") != w.Value("RRULE"), venue(e) != venue(w)
}

// changed describes what the organizer has changed.
func (x *change) changed(m schedule.Message, in Words) string {
	e := m.Data.Events()[0]
	switch time, dates, where := x.differs(m); {
	case time:
		return in.T("%s has rescheduled this event to %s.", x.p.Name, x.when(m.Data, e, in))
	case dates:
		return in.T("%s has changed the dates of this event.", x.p.Name)
	case where && venue(e) == "":
		return in.T("%s has removed the location of this event.", x.p.Name)
	case where:
		return in.T("%s has changed the location of this event to %s.", x.p.Name, venue(e))
	case m.NewRoom != "":
		return in.T("%s has changed the location of this event to %s.", x.p.Name, oneLine(m.NewRoom))
	}
	return in.T("%s has updated an event that you are invited to.", x.p.Name)
}

// before returns a line with the previous time, recurrence or location, or "".
func (x *change) before(m schedule.Message, in Words) string {
	time, dates, where := x.differs(m)
	var was []string
	if time {
		was = append(was, x.when(m.Was, m.Was.Events()[0], in))
	}
	if dates {
		was = append(was, x.repeats(m.Was, m.Was.Events()[0], in))
	}
	if where {
		was = append(was, venue(m.Was.Events()[0]))
	}
	if was = slices.DeleteFunc(was, func(s string) bool { return s == "" }); len(was) == 0 {
		return ""
	}
	return "\r\n" + in.T("Previously: %s", oneLine(strings.Join(was, ", ")))
}

// maxNamedGuests is how many guests a message names.
const maxNamedGuests = 10

// invited returns the lines that name the guests and the equipment. Rooms are the place; see describe.
func (x *change) invited(m schedule.Message, e *ical.Component, in Words) (lines string) {
	if m.Method != "REQUEST" {
		return ""
	}
	var guests, equipment []string
	for _, a := range e.All("ATTENDEE") {
		address := ical.Address(a)
		name := oneLine(cmp.Or(a.Param("CN"), address))
		switch {
		case address == ical.Address(e.Get("ORGANIZER")):
		case strings.EqualFold(a.Param("CUTYPE"), "ROOM") || x.d.Room != nil && x.d.Room(address) != "":
		case !ical.Person(a):
			equipment = append(equipment, name)
		case schedule.IsOptional(a):
			guests = append(guests, in.T("%s (optional)§guest", name))
		default:
			guests = append(guests, name)
		}
	}
	list := func(names []string) string {
		if n := len(names) - maxNamedGuests; n > 0 {
			names = append(names[:maxNamedGuests], in.Count(n, "%d more|%d more"))
		}
		return strings.Join(names, ", ")
	}
	if len(guests) > 0 {
		lines = "\r\n" + in.T("Guests: %s", list(guests))
	}
	if len(equipment) > 0 {
		lines += "\r\n" + in.T("Equipment: %s", list(equipment))
	}
	return lines
}

// comment returns a line with the comment on a reply or cancellation, or "".
func comment(m schedule.Message, e *ical.Component, in Words) string {
	text := schedule.FullComment(e.Text("COMMENT"))
	if m.Method == "REQUEST" || text == "" {
		return ""
	}
	return "\r\n" + in.T("Comment: %s", text)
}

// notes returns the organizer's description of the event.
func notes(m schedule.Message, e *ical.Component) string {
	text := strings.TrimSpace(e.Get("DESCRIPTION").Text())
	if m.Method != "REQUEST" || text == "" {
		return ""
	}
	return "\r\n\r\n" + strings.ReplaceAll(strings.ReplaceAll(text, "\r\n", "\n"), "\n", "\r\n")
}
