package calendar

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/editing"
	"posthouse/mailstore/access"
)

// typed reads the submitted event form into the page, also if it is invalid. problem tells the user what to correct.
func (s *Pages) typed(v *visit, p *eventPage) (d details, problem string) {
	f, was := v.Form, &p.stored
	p.Day, p.Last, p.From, p.To = f.Get("day"), f.Get("last"), f.Get("from"), f.Get("to")
	d = details{Title: editedText(f.Get("title"), was.Title), Place: editedText(f.Get("place"), was.Place),
		Note: editedText(f.Get("note"), was.Note), AllDay: f.Has("allday"), Private: f.Has("private"), Free: f.Has("free"),
		Reminders: p.submittedReminders(v)}
	if d.Colour = f.Get("colour"); !slices.Contains(inEvent, d.Colour) {
		d.Colour = ""
	}
	if p.Scope = scope(f.Get("scope")); p.Scope != later && p.Scope != all {
		p.Scope = one
	}
	problem = cmp.Or(within(v, p, &d), p.readRecurrence(f, &d))
	switch {
	case problem != "":
	case !p.Series:
		d.alignWithRule()
	case p.Scope == one && !was.sameRecurrence(&d):
		problem = v.Lang.T("The recurrence cannot be changed for a single event. Select “This and following events” or “All events”.")
	}
	p.problem = problem
	if problem == "" && p.Series && p.Scope == one && !d.Private && series(p.object.Component).Private() {
		problem = v.Lang.T("A single event of a private series cannot be made public. Select “This and following events” or “All events”.")
	}
	// A new birthday does not block meetings, unless the user decides otherwise.
	p.Chosen = f.Has("chosen")
	d.Free = d.Free || p.Name == "" && d.AllDay && d.Repeats == "year" && !p.Chosen
	if d.Guests = s.guests(v, p); problem == "" && len(d.Guests) > maxGuests {
		problem = v.Lang.T("An event can have at most %d guests. Invite a group instead.", maxGuests)
	}
	d.Optional = p.submittedOptional(v, d.Guests)
	if d.Place == "" && p.isPlaceARoom() { // see TypedPlace
		d.Place = was.Place
	}
	d.CallLink, p.detailProblem = p.submittedCallLink(f)
	d.Attachments, p.refusedFiles = p.submittedAttachments(f)
	p.details, p.planned = d, nil
	return d, cmp.Or(problem, p.Lost)
}

// zoneOf returns the time zone with the given name, or that of a major city.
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

// within sets the time of d from the date and time fields of the page. problem tells the user what to correct.
func within(v *visit, p *eventPage, d *details) (problem string) {
	zone := v.zone()
	if p.Elsewhere = strings.TrimSpace(v.Form.Get("zone")); p.Elsewhere != "" && !d.AllDay {
		var ok bool
		if zone, ok = zoneOf(p.Elsewhere); !ok {
			return v.Lang.T("No time zone was found for %s. Enter a major city, such as New York.", p.Elsewhere)
		}
		d.Zone = zone
	}
	day, err := time.ParseInLocation(time.DateOnly, p.Day, zone)
	if err != nil || (day.Year() < 1900 || day.Year() > 3000) && (p.Name == "" || p.Day != p.was.Start.Format(time.DateOnly)) {
		return v.Lang.T("Enter a valid start date.")
	}
	// An end date that the user has not chosen follows the other fields. An overnight event that becomes all-day keeps both days.
	if p.Last == v.Form.Get("implied-last") && !(d.AllDay && p.hasOvernightTimes()) {
		p.Last = ""
	}
	last := day
	if p.Last != "" {
		if last, err = time.ParseInLocation(time.DateOnly, p.Last, zone); err != nil || last.Year() > 3000 {
			return v.Lang.T("%s is not a valid date.", p.Last)
		}
	}
	if d.AllDay {
		if d.Interval = (freebusy.Interval{Start: day, End: midnight(last, 1)}); last.Before(day) {
			return v.Lang.T("The event cannot end before it starts.")
		}
		return ""
	}
	from, err1 := time.Parse("15:04", p.From)
	to, err2 := time.Parse("15:04", p.To)
	if err1 != nil || err2 != nil {
		return v.Lang.T("Enter a start and end time, or select “All day”.")
	}
	d.Start, d.End = editedTime(day, from, p.was.Start), editedTime(last, to, p.was.End)
	if next := *d; p.Last == "" && d.End.Before(d.Start) {
		if next.End = editedTime(midnight(last, 1), to, p.was.End); overnight(&next) {
			d.End = next.End
		}
	}
	if d.End.Before(d.Start.Truncate(time.Minute)) {
		return v.Lang.T("The event cannot end before it starts.")
	}
	if d.End.Before(d.Start) { // by seconds that the form does not show
		d.End = d.Start
	}
	return ""
}

// ImpliedLast returns the end date that the start date and the times imply, or "" if the event has another. The form shows it, because
// WebKit shows today's date in an empty field.
func (p *eventPage) ImpliedLast() string {
	day, err := time.Parse(time.DateOnly, p.Day)
	if p.Last != "" || err != nil {
		return ""
	}
	if !p.AllDay && p.hasOvernightTimes() {
		day = day.AddDate(0, 0, 1)
	}
	return day.Format(time.DateOnly)
}

// hasOvernightTimes is like overnight for the time fields.
func (p *eventPage) hasOvernightTimes() bool {
	from, fromErr := time.Parse("15:04", p.From)
	to, toErr := time.Parse("15:04", p.To)
	return cmp.Or(fromErr, toErr) == nil && from.Sub(to) >= 24*time.Hour-maxOvernight
}

// editedTime combines a submitted day and time of day. It keeps what the fields cannot show of the stored time: its seconds, and
// which hour is meant on the night when clocks are set back.
func editedTime(day, clock, stored time.Time) time.Time {
	shown, seconds := stored.In(day.Location()), 0
	if !stored.IsZero() && shown.Hour() == clock.Hour() && shown.Minute() == clock.Minute() {
		if editing.WallDay(shown).Equal(editing.WallDay(day)) {
			return shown
		}
		seconds = shown.Second()
	}
	return freebusy.At(time.Date(day.Year(), day.Month(), day.Day(), clock.Hour(), clock.Minute(), seconds, 0, time.UTC), day.Location())
}
