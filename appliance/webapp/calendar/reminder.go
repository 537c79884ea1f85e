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
	"posthouse/freebusy/ical"
)

const oneDay = 24 * time.Hour

// reminder is an alarm as the form shows it.
type reminder struct {
	// Key is the TRIGGER (RFC 5545 section 3.8.6.3) of a notification relative to the start, as formatDuration writes it.
	// Any other alarm has an opaque key.
	Key  string
	Text string
}

// The reminders that the form offers, as offsets from the start.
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

// formatDuration writes a duration in the largest unit that divides it. Days follow daylight saving time, so they are optional.
func formatDuration(d time.Duration, allowDays bool) string {
	sign := ""
	if d < 0 {
		sign, d = "-", -d
	}
	switch {
	case d == 0:
		return "PT0S"
	case allowDays && d%oneDay == 0:
		return fmt.Sprintf("%sP%dD", sign, d/oneDay)
	case d%time.Hour == 0:
		return fmt.Sprintf("%sPT%dH", sign, d/time.Hour)
	case d%time.Minute == 0:
		return fmt.Sprintf("%sPT%dM", sign, d/time.Minute)
	}
	return fmt.Sprintf("%sPT%dS", sign, d/time.Second)
}

func alarmAction(alarm *ical.Component) string {
	return strings.ToUpper(strings.TrimSpace(alarm.Value("ACTION")))
}

// alarmsOf returns the alarms of e, except the placeholder with which Apple Calendar records that there is none.
func alarmsOf(e *ical.Component) []*ical.Component {
	return slices.DeleteFunc(slices.Clone(e.Sub), func(x *ical.Component) bool { return x.Name != "VALARM" || alarmAction(x) == "NONE" })
}

func isRelativeToEnd(alarm *ical.Component) bool {
	return strings.EqualFold(alarm.Get("TRIGGER").Param("RELATED"), "END")
}

func reminderKey(alarm *ical.Component) string {
	offset, isRelative := parseDuration(alarm.Value("TRIGGER"))
	action := alarmAction(alarm)
	if isRelative && !isRelativeToEnd(alarm) && (action == "DISPLAY" || action == "AUDIO") {
		return formatDuration(offset, true)
	}
	sum := sha256.Sum256(fmt.Append(nil, action, " ", alarm.Value("TRIGGER"), isRelativeToEnd(alarm)))
	return fmt.Sprintf("other-%x", sum[:6])
}

// offsetText describes a time relative to the start of an event.
func offsetText(lang *i18n.Language, offset time.Duration, isAllDay bool) string {
	switch clock := lang.Time(time.Time{}.Add(offset)); {
	case offset == 0:
		return lang.T("At start of event")
	case isAllDay && offset > 0 && offset < oneDay:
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

// alarmText describes an alarm of the page's event.
func (p *eventPage) alarmText(alarm *ical.Component) (text string) {
	offset, isRelative := parseDuration(alarm.Value("TRIGGER"))
	at, isAbsolute := p.object.Stamp(alarm.Get("TRIGGER"), p.home)
	switch {
	case alarm.Get("PROXIMITY") != nil || alarm.Get("X-APPLE-PROXIMITY") != nil:
		text = p.lang.T("When arriving at or leaving a location")
	case isAbsolute:
		text = p.lang.Date(at.In(p.home), "Mon 2 Jan 2006") + ", " + p.lang.Time(at.In(p.home))
	case !isRelative:
		text = p.lang.T("Custom (unchanged)")
	case !isRelativeToEnd(alarm):
		text = offsetText(p.lang, offset, p.AllDay)
	case offset > 0:
		text = p.lang.Count(int(offset/time.Minute), "%d minute after the end|%d minutes after the end")
	default:
		text = p.lang.Count(int(-offset/time.Minute), "%d minute before the end|%d minutes before the end")
	}
	if alarmAction(alarm) == "EMAIL" {
		return p.lang.T("%s (email)", text)
	}
	return text
}

// reminderKeys returns the keys of the alarms of e, each once.
func reminderKeys(e *ical.Component) (keys []string) {
	seen := map[string]bool{}
	for _, alarm := range alarmsOf(e) {
		if key := reminderKey(alarm); !seen[key] {
			keys, seen[key] = append(keys, key), true
		}
	}
	return keys
}

// storedReminders returns the reminders that the page's event has, by key.
func (p *eventPage) storedReminders() map[string]reminder {
	stored := map[string]reminder{}
	if p.event != nil {
		for _, alarm := range alarmsOf(p.event) {
			key := reminderKey(alarm)
			stored[key] = reminder{key, p.alarmText(alarm)}
		}
	}
	return stored
}

// OfferedReminders returns the options of a new row.
func (p *eventPage) OfferedReminders() (offered []reminder) {
	offsets := reminderOffsets
	if p.AllDay {
		offsets = slices.Concat(allDayReminderOffsets, offsets)
	}
	for _, offset := range offsets {
		offered = append(offered, reminder{formatDuration(offset, true), offsetText(p.lang, offset, p.AllDay)})
	}
	return offered
}

// SuggestedReminders returns suggestedReminders for the page's script.
func (p *eventPage) SuggestedReminders() string { return strings.Join(suggestedReminders, " ") }

// reminderRow is one reminder with the options that can replace it.
type reminderRow struct {
	reminder
	Index   int
	Options []reminder
}

// ReminderRows returns the reminders of the form.
func (p *eventPage) ReminderRows() (rows []reminderRow) {
	stored, offered := p.storedReminders(), p.OfferedReminders()
	for i, key := range p.Reminders {
		offset, _ := parseDuration(key)
		row := reminderRow{cmp.Or(stored[key], reminder{key, offsetText(p.lang, offset, p.AllDay)}), i, offered}
		if !slices.ContainsFunc(offered, func(r reminder) bool { return r.Key == key }) {
			row.Options = append([]reminder{row.reminder}, offered...)
		}
		rows = append(rows, row)
	}
	return rows
}

// BlankReminder returns the row that the page's script copies.
func (p *eventPage) BlankReminder() reminderRow { return reminderRow{Options: p.OfferedReminders()} }

// ReminderTexts describes the reminders of the event.
func (p *eventPage) ReminderTexts() (texts []string) {
	for _, row := range p.ReminderRows() {
		texts = append(texts, row.Text)
	}
	return texts
}

// submittedReminders returns the keys of the reminders in the submitted form, after its "Add reminder" or "Remove" button.
func (p *eventPage) submittedReminders(v *visit) (keys []string) {
	if !v.Form.Has("reminder-list") { // the popover's buttons send no reminders
		return p.Reminders
	}
	action, row, _ := strings.Cut(v.Form.Get("do"), " ")
	stored, seen := p.storedReminders(), map[string]bool{}
	for i, key := range v.Form["reminder"] {
		offset, ok := parseDuration(key)
		isOffered := ok && key == formatDuration(offset, true) &&
			(slices.Contains(reminderOffsets, offset) || slices.Contains(allDayReminderOffsets, offset))
		isRemoved := action == "remove-reminder" && row == strconv.Itoa(i)
		if (isOffered || stored[key].Key != "") && !isRemoved && !seen[key] {
			keys, seen[key] = append(keys, key), true
		}
	}
	if i := slices.IndexFunc(suggestedReminders, func(key string) bool { return !seen[key] }); action == "add-reminder" && i >= 0 {
		keys = append(keys, suggestedReminders[i])
	}
	return keys
}

// updateReminders removes from e the reminders that are only in was, and adds those that are only in is. Other alarms are untouched.
func updateReminders(e *ical.Component, was, is []string) {
	if slices.Equal(was, is) {
		return
	}
	e.Sub = slices.DeleteFunc(e.Sub, func(x *ical.Component) bool {
		key := reminderKey(x)
		return x.Name == "VALARM" && slices.Contains(was, key) && !slices.Contains(is, key)
	})
	present := reminderKeys(e)
	for _, key := range is {
		if !slices.Contains(was, key) && !slices.Contains(present, key) {
			alarm := &ical.Component{Name: "VALARM"}
			alarm.Set("ACTION", "DISPLAY")
			alarm.Set("TRIGGER", key)
			alarm.SetText("DESCRIPTION", e.Get("SUMMARY").Text())
			e.Sub = append(e.Sub, alarm)
		}
	}
}
