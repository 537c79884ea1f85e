package schedule

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"posthouse/freebusy/ical"
)

// Organize adjusts the object o that the organizer writes in place of old (nil for a new one), and returns the
// messages to send. Responses belong to the attendees: they are preserved, and requested again where the time has
// changed. A nil o means that the organizer deletes the event. Past events, such as those of an imported calendar,
// notify nobody, but colleagues' copies are still updated.
func (c *Calendar) Organize(old, o *ical.Component) []Message {
	over := c.isPast(old) && c.isPast(o)
	if over && (old == nil || o == nil) {
		return nil
	}
	stamp := c.nextStamp(old, o)
	was := c.dates(old)
	renumbered := dates{}
	if o != nil {
		c.followSeries(old, o)
		c.keepAnsweredDates(old, o)
		maps.Copy(renumbered, c.renumberRemainingDates(was, c.dates(o)))
		for _, e := range o.Events() {
			c.prepare(old, was, o, e, stamp, over)
			if !over {
				c.place(e)
				c.placeRequested(e, cmp.Or(was[c.date(o, e)], was[""]))
			}
		}
		c.keepSequence(old, o, renumbered)
	}
	now := c.dates(o)
	var out []Message
	told := map[string][]Message{} // by the dates to which an attendee was and is invited
	for _, to := range c.attendees(old, o) {
		key := fmt.Sprintf("%q %q %t", c.invitedTo(to, was), c.invitedTo(to, now), c.Ours(to))
		ms, known := told[key]
		if !known {
			ms = c.messagesTo(to, old, o, renumbered, stamp)
			told[key] = ms
		}
		for _, m := range c.tellResource(to, old, o, ms, stamp) {
			if m.To = to; m.Quiet || !over {
				out = append(out, m)
			}
		}
	}
	return out
}

// invitedTo returns the dates of an object to which an attendee is invited.
func (c *Calendar) invitedTo(to string, all dates) []string {
	return slices.DeleteFunc(all.keys(), func(date string) bool { return c.attendee(all[date], to) == nil })
}

// prepare sets the values of e that the server controls. If over is true, no response is requested again.
func (c *Calendar) prepare(old *ical.Component, was dates, o, e *ical.Component, stamp string, over bool) {
	date := c.date(o, e)
	holds, more := c.keepsResponses(old, was, o, e, date)
	holds, more = holds || over, more && !over
	before := was[date]
	if before == nil {
		before = was[""]
	}
	if before != nil {
		n := max(sequence(e), sequence(before))
		if more && n == sequence(before) {
			n++
		}
		e.Set("SEQUENCE", strconv.Itoa(n))
	}
	if n, _, ok := strings.Cut(c.Seen, " "); ok && old == nil { // a deleted event is being restored
		last, _ := strconv.Atoi(n)
		e.Set("SEQUENCE", strconv.Itoa(max(sequence(e), last+1)))
	}
	e.Set("DTSTAMP", stamp)
	c.keepPlace(e, before)
	for _, a := range e.All("ATTENDEE") {
		if c.Mine(ical.Address(a)) {
			if a.Param("PARTSTAT") == "" {
				a.SetParam("PARTSTAT", "ACCEPTED")
			}
			continue
		}
		if !isServerScheduled(a) {
			continue
		}
		isBookable := c.isBookable(ical.Address(a))
		if isBookable && a.Param("CUTYPE") == "" { // so that it is not counted as a guest
			kind := "RESOURCE"
			if c.room(ical.Address(a)) != "" {
				kind = "ROOM"
			}
			a.SetParam("CUTYPE", kind)
		}
		// Rooms and equipment must check their availability on new dates.
		if w := c.attendee(before, ical.Address(a)); w != nil && holds && !((more || c.Renamed) && isBookable) {
			for _, n := range []string{"PARTSTAT", "SCHEDULE-STATUS", replied, commented, sentByParam} {
				a.SetParam(n, w.Param(n))
			}
			continue
		}
		if over {
			continue
		}
		a.SetParam("PARTSTAT", "NEEDS-ACTION")
		a.SetParam("RSVP", "TRUE")
		a.SetParam("SCHEDULE-STATUS", "1.0")
		a.SetParam(replied, "")
		a.SetParam(commented, "")
		a.SetParam(sentByParam, "")
	}
}

// attendees returns the attendees of the objects whom the server notifies, each by the address that appears last.
func (c *Calendar) attendees(os ...*ical.Component) []string {
	all := map[string]bool{}
	of := map[string]string{} // the listed address for each primary address
	for _, o := range os {
		if o == nil {
			continue
		}
		for _, e := range o.Events() {
			for _, a := range e.All("ATTENDEE") {
				if to := ical.Address(a); to != "" && !c.Mine(to) {
					// The latest SCHEDULE-AGENT counts: an app that takes over also sends the cancellation.
					all[to] = isServerScheduled(a)
					if c.Main != nil {
						if was := of[c.Main(to)]; was != "" && was != to {
							delete(all, was)
						}
						of[c.Main(to)] = to
					}
				}
			}
		}
	}
	maps.DeleteFunc(all, func(_ string, told bool) bool { return !told })
	return slices.Sorted(maps.Keys(all))
}

// view returns the components of an object to which an attendee is invited. The series excludes the other dates.
func (c *Calendar) view(to string, o *ical.Component) dates {
	v := dates{}
	all := c.dates(o)
	for date, e := range all {
		if c.attendee(e, to) != nil {
			v[date] = forOthers(e)
			c.spellID(o.Series(c.Zone), o, v[date])
		}
	}
	series := v[""]
	if series == nil {
		for date, e := range v {
			if !e.Private() && o.IsPrivate(all[date]) { // the attendee does not get the series that makes it private
				e.Set("CLASS", "PRIVATE")
			}
		}
		return v
	}
	for _, date := range all.keys() {
		if v[date] == nil {
			id := all[date].Get("RECURRENCE-ID")
			series.Add(&ical.Property{Name: "EXDATE", Params: id.Params, Value: id.Value})
		}
	}
	return v
}

// messagesTo returns the messages to one attendee. They depend only on the dates to which the attendee was and is invited,
// and on whether the attendee is a colleague. renumbered has the dates whose new SEQUENCE every guest must get.
func (c *Calendar) messagesTo(to string, old, o *ical.Component, renumbered dates, stamp string) (out []Message) {
	before, now := c.view(to, old), c.view(to, o)
	if len(now) == 0 {
		if len(before) == 0 || cancelled(before) {
			return nil
		}
		return []Message{c.cancel(to, old, before, stamp, o == nil)}
	}
	if before[""] != nil && now[""] == nil && !isCanceled(before[""]) {
		return c.tellRemainingDates(to, old, o, before, now, stamp)
	}
	ours := c.Ours(to)
	// A guest who misses a new SEQUENCE would send replies that look outdated.
	isOutdated := c.Renamed || slices.ContainsFunc(now.keys(), func(date string) bool { return renumbered[date] != nil })
	loud := !ours && (isOutdated || c.hasOtherRooms(before, now)) || c.differs(old, before, o, now, false) ||
		c.hasRestoredDate(old, o, before, now)
	if !ours {
		c.addRoomsToLocation(before)
		c.addRoomsToLocation(now)
	}
	if loud && ours && ContinuationUID(old, o) != "" { // the series that continues it sends the notification
		loud = c.changedUntil(old, before, o, now)
	}
	if loud || ours && (isOutdated || c.differs(old, before, o, now, true)) {
		said := now
		if loud && !isOutdated {
			said = c.changedDates(old, before, o, now)
		}
		var events []*ical.Component
		for _, d := range said.keys() {
			events = append(events, said[d])
		}
		m := message("REQUEST", to, o, events...)
		if m.Quiet, m.Change = !loud, len(before) > 0; m.Change && loud {
			c.compare(&m, old, before)
		}
		out = append(out, m)
	}
	// Cancel the dates that were removed from a series that continues.
	gone := dates{}
	for d, s := range c.newlyExcluded(old, before, o, now) {
		gone[d] = c.single(old, before, d, s)
	}
	for d, e := range before {
		if d != "" && now[d] == nil && now[""] == nil {
			gone[d] = e
		}
	}
	if len(gone) > 0 {
		out = append(out, c.cancel(to, old, gone, stamp, false))
	}
	return out
}

// hasRestoredDate reports whether a series has regained a date that it excluded.
func (c *Calendar) hasRestoredDate(old, o *ical.Component, before, now dates) bool {
	out := c.excluded(o, now[""])
	for d := range c.excluded(old, before[""]) {
		if _, still := out[d]; !still && before[d] == nil && c.hasOccurrence(o, d) {
			return true
		}
	}
	return false
}

// hasOccurrence reports whether the object has an occurrence with a recurrence ID.
func (c *Calendar) hasOccurrence(o *ical.Component, date string) bool {
	at, ok := o.Stamp(&ical.Property{Value: date}, c.Zone)
	if !ok {
		return false
	}
	l, _ := o.Occurrences(at.Time, at.Time.Add(1), c.Zone)
	return slices.ContainsFunc(l, func(x ical.Occurrence) bool { return x.ID.Equal(at.Time) }) || c.dates(o)[date] != nil
}

// single returns one date of a series as a separate component.
func (c *Calendar) single(o *ical.Component, view dates, date string, s ical.Stamp) *ical.Component {
	if e := view[date]; e != nil {
		return e.Clone()
	}
	return o.Single(view[""], s)
}

// cancel builds the cancellation of v for one attendee. If the event continues for others, its SEQUENCE stays, so
// that the attendee can be invited again.
func (c *Calendar) cancel(to string, o *ical.Component, v dates, stamp string, all bool) Message {
	var events []*ical.Component
	for _, d := range v.keys() {
		e := v[d].Clone()
		e.Set("STATUS", "CANCELLED")
		e.Set("DTSTAMP", stamp)
		c.comment(e)
		if all {
			e.Set("SEQUENCE", strconv.Itoa(sequence(e)+1))
		}
		events = append(events, e)
	}
	return message("CANCEL", to, o, events...)
}

func cancelled(v dates) bool {
	for _, e := range v {
		if !strings.EqualFold(e.Value("STATUS"), "CANCELLED") {
			return false
		}
	}
	return true
}

// notableDetails returns, for comparison, the details of an event that justify a notification: location, status and links for
// joining. If all is true, it adds what only colleagues' copies receive: texts, the attendee list and a location that
// the server wrote.
func notableDetails(e *ical.Component, all bool) string {
	var b strings.Builder
	for _, n := range []string{"LOCATION", "STATUS", "SUMMARY", "DESCRIPTION", "URL", "CONFERENCE", "ATTACH",
		"X-MICROSOFT-ONLINEMEETINGCONFLINK"} {
		text := e.Text(n)
		switch {
		case !all && e.Get(n).Param(placedParam) != "":
			b.WriteString("\n") // equal to an empty location
		case all, n == "LOCATION", n == "STATUS":
			b.WriteString("\n" + text)
		case n != "SUMMARY" && n != "ATTACH":
			b.WriteString("\n" + strings.Join(links.FindAllString(text, -1), " "))
		}
	}
	if all {
		var list []string
		for _, a := range e.All("ATTENDEE") {
			if list = append(list, ical.Address(a)); strings.EqualFold(a.Param("ROLE"), "OPT-PARTICIPANT") {
				list[len(list)-1] += ";optional"
			}
		}
		slices.Sort(list)
		b.WriteString("\n" + strings.Join(list, " "))
		if e.Private() { // guests and rooms must hide it from their colleagues too
			b.WriteString("\nprivate")
		}
	}
	return b.String()
}

var links = regexp.MustCompile(`https?://[^\s<>"]+`)
