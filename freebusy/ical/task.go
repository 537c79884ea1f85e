package ical

import (
	"slices"
	"strings"
	"time"

	"posthouse/freebusy"
)

// IsOver reports whether a task is completed or canceled.
func (c *Component) IsOver() bool {
	status := strings.ToUpper(strings.TrimSpace(c.Value("STATUS")))
	return status == "COMPLETED" || status == "CANCELLED" || status == "" && c.Get("COMPLETED") != nil
}

// OpenTasks returns the occurrences of a task between from and to that are not over. The End of each is when it is due: unlike
// an event, a task does not last until the end of its day.
func (c *Component) OpenTasks(from, to time.Time, home *time.Location) (out []Occurrence) {
	if !c.isOpenTask() {
		return nil
	}

	// A rule that is not expanded yields its first date. The extra day includes a task that is due exactly at from.
	list, _ := c.Occurrences(from.AddDate(0, 0, -1), to, home)
	for _, o := range list {
		start, hasStart := c.Stamp(o.Event.Get("DTSTART"), home)
		due, _ := c.Stamp(o.Event.Get("DUE"), home)
		startsEarlier := hasStart && (due.After(start.Time) || duration(o.Event.Value("DURATION")) > 0)
		if !startsEarlier {
			o.End = o.Start
		}
		if !o.Event.IsOver() && !o.End.Before(from) {
			out = append(out, o)
		}
	}
	return out
}

// isOpenTask reports whether an object is a task that is not over as a whole.
func (c *Component) isOpenTask() bool {
	return !slices.ContainsFunc(c.Events(), func(e *Component) bool {
		return e.Name != "VTODO" || e.Get("RECURRENCE-ID") == nil && e.IsOver()
	})
}

// taskReminders is Reminders for an open task. A relative alarm counts from the start or, with RELATED=END, from the due date
// (RFC 5545 section 3.8.6.3); a task that has only one of them uses it for both. An absolute alarm needs neither.
func (c *Component) taskReminders(w freebusy.Interval, home *time.Location) (out []Reminder) {
	add := func(a alarm, at time.Time, o Occurrence) {
		isRepeated := slices.ContainsFunc(out, func(r Reminder) bool { return r.At.Equal(at) })
		if !at.Before(w.Start) && at.Before(w.End) && at.After(a.dismissed) && !isRepeated {
			out = append(out, Reminder{At: at, Occurrence: o})
		}
	}

	alarms := map[*Component][]alarm{}
	for _, e := range c.Events() {
		for _, a := range c.alarms(e, home) {
			if a.at.IsZero() {
				alarms[e] = append(alarms[e], a)
			} else if !e.IsOver() {
				due, _ := c.Stamp(e.Get("DUE"), home)
				add(a, a.at, Occurrence{Interval: freebusy.Interval{Start: due.Time, End: due.Time}, AllDay: due.Date, Event: e})
			}
		}
	}
	if len(alarms) == 0 {
		return out
	}

	reach := ReminderReach(w)
	for _, o := range c.OpenTasks(reach.Start, reach.End, home) {
		for _, a := range alarms[o.Event] {
			add(a, a.due(o), o)
		}
	}
	return out
}
