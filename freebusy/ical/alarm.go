package ical

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"posthouse/freebusy"
)

const (
	// MaxAlarms is how many alarms of one event yield reminders.
	MaxAlarms = 10
	// MaxAlarmOffset is how long before its event starts, or after it ends, an alarm may be: four weeks, and a day
	// for a reminder at a time of day.
	MaxAlarmOffset = 29 * 24 * time.Hour
	// DefaultReminder is how long before a meeting without alarms its reminder is due.
	DefaultReminder = 10 * time.Minute
)

// Reminder is a time at which a user wants to be reminded of one occurrence of an event or task. For a task, End is when it is
// due, or zero.
type Reminder struct {
	At time.Time
	Occurrence
	// IsDefault is true if the reminder does not come from an alarm.
	IsDefault bool
}

// alarm is the trigger of a VALARM (RFC 5545 section 3.8.6.3).
type alarm struct {
	at        time.Time // in UTC; zero for a relative trigger
	offset    span
	isFromEnd bool
	dismissed time.Time // when the user last dismissed the alarm in a client
}

var triggerSyntax = regexp.MustCompile(`^[+-]?P(\d{1,2}W)?(\d{1,3}D)?(T(\d{1,4}H)?(\d{1,5}M)?(\d{1,5}S)?)?$`)

// alarms returns the first MaxAlarms alarms of e that show or sound at a time. REPEAT is ignored: a notification stays
// until it is dismissed.
func (c *Component) alarms(e *Component, home *time.Location) (out []alarm) {
	for _, sub := range e.Sub {
		action := strings.ToUpper(strings.TrimSpace(sub.Value("ACTION")))
		isAtPlace := sub.Get("PROXIMITY") != nil || sub.Get("X-APPLE-PROXIMITY") != nil // RFC 9074 section 8
		if sub.Name != "VALARM" || action != "DISPLAY" && action != "AUDIO" || isAtPlace {
			continue
		}
		var a alarm
		if at, ok := c.Stamp(sub.Get("TRIGGER"), home); ok {
			a.at = at.UTC()
		} else if a.offset, ok = parseOffset(sub.Value("TRIGGER")); ok {
			a.isFromEnd = strings.EqualFold(sub.Get("TRIGGER").Param("RELATED"), "END")
		} else {
			continue
		}
		for _, p := range []*Property{sub.Get("ACKNOWLEDGED"), e.Get("X-MOZ-LASTACK")} { // RFC 9074 section 6; Thunderbird
			if t, ok := c.Stamp(p, home); ok && t.After(a.dismissed) {
				a.dismissed = t.Time
			}
		}
		if out = append(out, a); len(out) == MaxAlarms {
			break
		}
	}
	return out
}

// parseOffset parses a relative trigger of at most MaxAlarmOffset.
func parseOffset(text string) (span, bool) {
	text = strings.ToUpper(strings.TrimSpace(text))
	if !triggerSyntax.MatchString(text) || !strings.ContainsAny(text, "0123456789") {
		return span{}, false
	}
	datePart, _, _ := strings.Cut(text, "T")
	whole, days := duration(text), duration(datePart)
	return span{days: int(days / (24 * time.Hour)), time: whole - days}, whole.Abs() <= MaxAlarmOffset
}

// due returns when a relative alarm is due. Days follow the clock of the event's zone (RFC 5545 section 3.3.6). For an
// all-day event hours do too, because clients write "on the day at 09:00" as PT9H.
func (a alarm) due(o Occurrence) time.Time {
	from, zone := o.Start, o.Start.Location()
	if a.isFromEnd {
		from = o.End
	}
	wall := freebusy.Wall(from, zone).AddDate(0, 0, a.offset.days)
	switch {
	case o.AllDay:
		return freebusy.At(wall.Add(a.offset.time), zone)
	case a.offset.days != 0:
		from = freebusy.At(wall, zone)
	}
	return from.Add(a.offset.time)
}

// ReminderReach returns the period in which the events lie whose reminders can be due in w.
func ReminderReach(w freebusy.Interval) freebusy.Interval {
	const reach = MaxAlarmOffset + 24*time.Hour // the day covers a change of the clocks
	return freebusy.Interval{Start: w.Start.Add(-reach), End: w.End.Add(reach)}
}

// Reminders returns the reminders of the events of c that are due in w, in no particular order. Canceled events, and
// those that the user has declined, have none; see Busy for me. An occurrence without a usable alarm gets the default
// reminder if it makes the user busy for less than a day. An alarm at an absolute time belongs to one occurrence: the
// next that has not ended by then, or else the last. A rule that is not expanded yields only its first date.
// A task has reminders until it is completed, and no default.
func (c *Component) Reminders(w freebusy.Interval, home *time.Location, me func(address string) bool) (out []Reminder) {
	if c.isOpenTask() {
		return c.taskReminders(w, home)
	}

	alarms, period := map[*Component][]alarm{}, freebusy.Interval{Start: w.Start, End: w.End.Add(DefaultReminder)}
	for _, e := range c.Events() {
		if alarms[e] = c.alarms(e, home); len(alarms[e]) > 0 {
			period = ReminderReach(w)
		}
	}
	list, _ := c.Occurrences(period.Start, period.End, home)
	list = slices.DeleteFunc(list, func(o Occurrence) bool { return o.Event.Name != "VEVENT" })
	owners := map[time.Time]int{} // the index in list for each absolute trigger
	for i, o := range list {
		for _, a := range alarms[o.Event] {
			isNear := !a.at.IsZero() && o.Start.Sub(a.at) <= MaxAlarmOffset && a.at.Sub(o.End) <= MaxAlarmOffset
			if owner, ok := owners[a.at]; isNear && (!ok || list[owner].End.Before(a.at)) {
				owners[a.at] = i
			}
		}
	}
	isDue := func(t time.Time) bool { return !t.Before(w.Start) && t.Before(w.End) }
	for i, o := range list {
		hasAlarm, first := false, len(out)
		for _, a := range alarms[o.Event] {
			at := a.at
			if at.IsZero() {
				at = a.due(o)
			} else if owner, ok := owners[at]; !ok || owner != i {
				continue
			}
			hasAlarm = true
			isRepeated := slices.ContainsFunc(out[first:], func(r Reminder) bool { return r.At.Equal(at) })
			if isDue(at) && at.After(a.dismissed) && !isRepeated && !o.Event.isCanceledOrDeclined(me) {
				out = append(out, Reminder{At: at, Occurrence: o})
			}
		}
		at, length := o.Start.Add(-DefaultReminder), o.End.Sub(o.Start)
		if !hasAlarm && isDue(at) && !o.AllDay && length > 0 && length < 24*time.Hour {
			if _, isBusy := o.Event.busyType(me); isBusy {
				out = append(out, Reminder{At: at, Occurrence: o, IsDefault: true})
			}
		}
	}
	return out
}

func (c *Component) isCanceledOrDeclined(me func(string) bool) bool {
	return strings.EqualFold(c.Value("STATUS"), "CANCELLED") || slices.ContainsFunc(c.All("ATTENDEE"), func(a *Property) bool {
		status := strings.ToUpper(a.Param("PARTSTAT"))
		return (status == "DECLINED" || status == "DELEGATED") && me != nil && me(Address(a))
	})
}

// FirstAlarm returns the first alarm of an event that is due at most MaxAlarmOffset before its start, and how long before.
// It returns nil if there is none.
func (c *Component) FirstAlarm() (*Component, time.Duration) {
	for _, sub := range c.Sub {
		for _, a := range c.alarms(&Component{Sub: []*Component{sub}}, time.UTC) {
			lead := -time.Duration(a.offset.days)*24*time.Hour - a.offset.time
			if a.at.IsZero() && !a.isFromEnd && lead >= 0 {
				return sub, lead
			}
		}
	}
	return nil, 0
}
