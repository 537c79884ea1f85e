package calendar

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/freebusy/editing"
	"posthouse/freebusy/ical"
)

const oneDay = 24 * time.Hour

// reminder is an alarm as the form shows it.
type reminder struct {
	// Key is the TRIGGER (RFC 5545 section 3.8.6.3) of a notification relative to an event's start or a task's due date, as
	// formatDuration writes it. Any other alarm has an opaque key.
	Key  string
	Text string
}

// The reminders that the form offers, as offsets from the start or the due date.
var (
	reminderOffsets = []time.Duration{0, -5 * time.Minute, -10 * time.Minute, -15 * time.Minute, -30 * time.Minute, -time.Hour,
		-2 * time.Hour, -oneDay, -2 * oneDay, -7 * oneDay}
	allDayReminderOffsets = []time.Duration{9 * time.Hour, -15 * time.Hour}
	// suggestedReminders is the order in which "Add reminder" proposes them.
	suggestedReminders = []string{"-PT10M", "-PT1H", "-P1D", "-PT30M", "-PT5M", "-PT15M", "-PT2H", "-P2D", "-P7D", "PT0S"}
)

var durationSyntax = regexp.MustCompile(`^([+-]?)P(?:(\d{1,4})W)?(?:(\d{1,4})D)?(?:T(?:(\d{1,5})H)?(?:(\d{1,7})M)?(?:(\d{1,9})S)?)?$`)

// parseDuration parses a duration (RFC 5545 section 3.3.6).
func parseDuration(text string) (d time.Duration, ok bool) {
	m := durationSyntax.FindStringSubmatch(strings.ToUpper(strings.TrimSpace(text)))
	if m == nil {
		return 0, false
	}
	for i, unit := range []time.Duration{7 * oneDay, oneDay, time.Hour, time.Minute, time.Second} {
		n, _ := strconv.Atoi(m[2+i]) // 0 for an absent part
		d += time.Duration(n) * unit
	}
	if m[1] == "-" {
		d = -d
	}
	return d, true
}

func alarmAction(alarm *ical.Component) string {
	return strings.ToUpper(strings.TrimSpace(alarm.Value("ACTION")))
}

func isRelativeToEnd(alarm *ical.Component) bool {
	return strings.EqualFold(alarm.Get("TRIGGER").Param("RELATED"), "END")
}

func isTask(e *ical.Component) bool { return e != nil && e.Name == "VTODO" }

func reminderKey(e, alarm *ical.Component) string {
	offset, isRelative := parseDuration(alarm.Value("TRIGGER"))
	action := alarmAction(alarm)
	if isRelative && isRelativeToEnd(alarm) == isTask(e) && (action == "DISPLAY" || action == "AUDIO") {
		return editing.FormatDuration(offset, true)
	}
	sum := sha256.Sum256(fmt.Append(nil, action, " ", alarm.Value("TRIGGER"), isRelativeToEnd(alarm)))
	return fmt.Sprintf("other-%x", sum[:6])
}

// reminderList is the part of a form that edits the reminders of an event or task.
type reminderList struct {
	Keys      []string // see reminder.Key
	IsFocused bool     // the user has just added or removed a reminder without JavaScript

	lang     *i18n.Language
	isTask   bool
	isAllDay bool
	stored   map[string]reminder // by key
}

// newReminderList returns the stored reminders of e, which is a component of object or nil.
func newReminderList(lang *i18n.Language, object, e *ical.Component, home *time.Location, isAllDay bool) *reminderList {
	r := &reminderList{lang: lang, isTask: isTask(e), isAllDay: isAllDay, stored: map[string]reminder{}}
	if e == nil {
		return r
	}

	r.Keys = reminderKeys(e)
	for _, alarm := range editing.Alarms(e) {
		key := reminderKey(e, alarm)
		r.stored[key] = reminder{key, r.alarmText(object, e, alarm, home)}
	}
	return r
}

// ReminderList returns the reminders of the event form.
func (p *eventPage) ReminderList() *reminderList {
	r := newReminderList(p.lang, p.object.Component, p.event, p.home, p.AllDay)
	r.Keys, r.IsFocused = p.Reminders, p.AtReminders
	return r
}

// offsetText describes a time relative to the start of an event or the due date of a task.
func (r *reminderList) offsetText(offset time.Duration) string {
	lang, isAllDay := r.lang, r.isAllDay
	isSameDay := isAllDay && offset > 0 && offset < oneDay
	switch clock := lang.Time(time.Time{}.Add(offset)); {
	case r.isTask && offset == 0:
		return lang.T("When due")
	case r.isTask && isSameDay:
		return lang.T("On the due date at %s", clock)
	case r.isTask && offset > 0:
		return lang.Count(int(offset/time.Minute), "%d minute after it is due|%d minutes after it is due")
	case offset == 0:
		return lang.T("At start of event")
	case isSameDay:
		return lang.T("On the day of the event at %s", clock)
	case isAllDay && offset < -2*time.Hour && offset > -oneDay:
		return lang.T("The day before at %s", clock)
	case offset > 0:
		return lang.Count(int(offset/time.Minute), "%d minute after the start|%d minutes after the start")
	case offset%(7*oneDay) == 0:
		return lang.Count(int(-offset/(7*oneDay)), "%d week before|%d weeks before")
	case offset%oneDay == 0:
		return lang.Count(int(-offset/oneDay), "%d day before|%d days before")
	case offset%time.Hour == 0:
		return lang.Count(int(-offset/time.Hour), "%d hour before|%d hours before")
	}
	return lang.Count(int(-offset/time.Minute), "%d minute before|%d minutes before")
}

// alarmText describes an alarm of e.
func (r *reminderList) alarmText(object, e, alarm *ical.Component, home *time.Location) (text string) {
	offset, isRelative := parseDuration(alarm.Value("TRIGGER"))
	at, isAbsolute := object.Stamp(alarm.Get("TRIGGER"), home)
	switch {
	case alarm.Get("PROXIMITY") != nil || alarm.Get("X-APPLE-PROXIMITY") != nil:
		text = r.lang.T("When arriving at or leaving a location")
	case isAbsolute:
		text = r.lang.Date(at.In(home), "Mon 2 Jan 2006") + ", " + r.lang.Time(at.In(home))
	case !isRelative:
		text = r.lang.T("Custom (unchanged)")
	case r.isTask && !isRelativeToEnd(alarm) && e.Get("DTSTART") != nil && e.Value("DTSTART") != e.Value("DUE"):
		text = r.lang.Count(int(-offset/time.Minute), "%d minute before the start|%d minutes before the start")
		if offset > 0 {
			text = r.lang.Count(int(offset/time.Minute), "%d minute after the start|%d minutes after the start")
		}
	case r.isTask || !isRelativeToEnd(alarm):
		text = r.offsetText(offset)
	case offset > 0:
		text = r.lang.Count(int(offset/time.Minute), "%d minute after the end|%d minutes after the end")
	default:
		text = r.lang.Count(int(-offset/time.Minute), "%d minute before the end|%d minutes before the end")
	}
	if alarmAction(alarm) == "EMAIL" {
		return r.lang.T("%s (email)", text)
	}
	return text
}

// reminderKeys returns the keys of the alarms of e, each once.
func reminderKeys(e *ical.Component) (keys []string) {
	seen := map[string]bool{}
	for _, alarm := range editing.Alarms(e) {
		if key := reminderKey(e, alarm); !seen[key] {
			keys, seen[key] = append(keys, key), true
		}
	}
	return keys
}

// offered returns the options of a new row.
func (r *reminderList) offered() (offered []reminder) {
	offsets := reminderOffsets
	if r.isAllDay {
		offsets = slices.Concat(allDayReminderOffsets, offsets)
	}
	for _, offset := range offsets {
		offered = append(offered, reminder{editing.FormatDuration(offset, true), r.offsetText(offset)})
	}
	return offered
}

// Suggested returns the keys in the order in which "Add reminder" proposes them, separated by spaces.
func (r *reminderList) Suggested() string {
	if r.isTask && r.isAllDay { // ten minutes before such a task is in the night
		return "PT9H -PT15H " + strings.Join(suggestedReminders, " ")
	}
	return strings.Join(suggestedReminders, " ")
}

// reminderRow is one reminder with the options that can replace it.
type reminderRow struct {
	reminder
	Index   int
	Options []reminder
}

// Rows returns the reminders of the form.
func (r *reminderList) Rows() (rows []reminderRow) {
	offered := r.offered()
	for i, key := range r.Keys {
		offset, _ := parseDuration(key)
		row := reminderRow{cmp.Or(r.stored[key], reminder{key, r.offsetText(offset)}), i, offered}
		if !slices.ContainsFunc(offered, func(r reminder) bool { return r.Key == key }) {
			row.Options = append([]reminder{row.reminder}, offered...)
		}
		rows = append(rows, row)
	}
	return rows
}

// Blank returns the row that the page's script copies.
func (r *reminderList) Blank() reminderRow { return reminderRow{Options: r.offered()} }

// ReminderTexts describes the reminders of the event.
func (p *eventPage) ReminderTexts() (texts []string) {
	for _, row := range p.ReminderList().Rows() {
		texts = append(texts, row.Text)
	}
	return texts
}

func (p *eventPage) submittedReminders(v *visit) []string { return p.ReminderList().submitted(v) }

// submitted returns the keys of the reminders in the submitted form, after its "Add reminder" or "Remove" button.
func (r *reminderList) submitted(v *visit) (keys []string) {
	if !v.Form.Has("reminder-list") { // the popover's buttons send no reminders
		return r.Keys
	}
	action, row, _ := strings.Cut(v.Form.Get("do"), " ")
	seen := map[string]bool{}
	for i, key := range v.Form["reminder"] {
		offset, ok := parseDuration(key)
		isOffered := ok && key == editing.FormatDuration(offset, true) &&
			(slices.Contains(reminderOffsets, offset) || slices.Contains(allDayReminderOffsets, offset))
		isRemoved := action == "remove-reminder" && row == strconv.Itoa(i)
		if (isOffered || r.stored[key].Key != "") && !isRemoved && !seen[key] {
			keys, seen[key] = append(keys, key), true
		}
	}
	suggested := strings.Fields(r.Suggested())
	if i := slices.IndexFunc(suggested, func(key string) bool { return !seen[key] }); action == "add-reminder" && i >= 0 {
		keys = append(keys, suggested[i])
	}
	return keys
}

// updateReminders removes from e the reminders that are only in was, and adds those that are only in is. Other alarms are untouched.
func updateReminders(e *ical.Component, was, is []string) {
	if slices.Equal(was, is) {
		return
	}
	e.Sub = slices.DeleteFunc(e.Sub, func(x *ical.Component) bool {
		key := reminderKey(e, x)
		return x.Name == "VALARM" && slices.Contains(was, key) && !slices.Contains(is, key)
	})
	present := reminderKeys(e)
	for _, key := range is {
		if !slices.Contains(was, key) && !slices.Contains(present, key) {
			alarm := &ical.Component{Name: "VALARM"}
			alarm.Set("ACTION", "DISPLAY")
			alarm.Set("TRIGGER", key)
			if isTask(e) {
				alarm.Get("TRIGGER").SetParam("RELATED", "END")
			}
			alarm.SetText("DESCRIPTION", e.Get("SUMMARY").Text())
			e.Sub = append(e.Sub, alarm)
		}
	}
}
