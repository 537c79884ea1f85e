package webmail

import (
	"net/http"
	"net/url"
	"time"

	"posthouse/appliance/core/i18n"
)

const (
	// pickedLayout is the format of a picked time in a form. The time is in the user's time zone.
	pickedLayout = "2006-01-02T15:04"
	// maxPickedYears is how far in the future a picked time may be.
	maxPickedYears = 5
	morningHour    = 8
)

// timePicker is the data of the templates "time-presets" and "time-fields", with which a user picks
// a time in the future. The button named Field submits either a preset or any other value, which
// stands for the fields Field-date and Field-time. See pickedTime.
type timePicker struct {
	Field   string
	Button  string // translated label of the button for a typed time
	Presets []timePreset
	Date    string // the values of the fields
	Time    string
	Today   string // the earliest date
}

// timePage asks for the time if a form has none that can be used.
type timePage struct {
	Picker timePicker
	Fields url.Values // the form's other fields
	Back   string
	Error  string
}

// timePreset is a suggested time.
type timePreset struct {
	Title string // such as "Tomorrow"
	When  string // such as "Tue 08:00"
	Value string // in pickedLayout, so that a page that was left open submits the time that it shows
}

// newTimePicker returns a picker for the time now, which is in the user's time zone.
func newTimePicker(lang *i18n.Language, now time.Time, field, button string) timePicker {
	p := timePicker{Field: field, Button: button, Time: "08:00", Today: now.Format(time.DateOnly)}
	add := func(title string, days, hour int) {
		t := time.Date(now.Year(), now.Month(), now.Day()+days, hour, 0, 0, 0, now.Location())
		p.Presets = append(p.Presets, timePreset{title, lang.Date(t, "Mon") + " " + lang.Time(t), t.Format(pickedLayout)})
	}
	for _, hour := range []int{18, 21} {
		if now.Hour() < hour-1 { // at least an hour from now
			add(lang.T("Later today"), 0, hour)
			break
		}
	}
	add(lang.T("Tomorrow"), 1, morningHour)
	if daysToSaturday := int(time.Saturday - now.Weekday()); daysToSaturday > 1 && now.Weekday() != time.Sunday {
		add(lang.T("This weekend"), daysToSaturday, morningHour)
	}
	// The Monday of the user's next week, which may start on a weekend.
	if daysToMonday := 7 - lang.DaysIntoWeek(now) + lang.Formats().DaysBeforeMonday; daysToMonday > 1 {
		add(lang.T("Next week"), daysToMonday, morningHour)
	}
	return p
}

// pickedTime is like futureTime, but also refuses a time that is more than maxPickedYears ahead.
func pickedTime(lang *i18n.Language, now time.Time, form url.Values, field string) (time.Time, error) {
	t, err := futureTime(lang, now, form, field)
	if t.After(now.AddDate(maxPickedYears, 0, 0)) {
		return time.Time{}, &userError{http.StatusUnprocessableEntity, lang.T("Select a time within the next %d years.", maxPickedYears)}
	}
	return t, err
}

// futureTime returns the time that a form's timePicker submitted. Its errors are of type *userError.
func futureTime(lang *i18n.Language, now time.Time, form url.Values, field string) (time.Time, error) {
	t, err := time.ParseInLocation(pickedLayout, form.Get(field), now.Location())
	if err != nil {
		t, err = time.ParseInLocation(pickedLayout, form.Get(field+"-date")+"T"+form.Get(field+"-time"), now.Location())
	}
	var problem string
	switch {
	case err != nil:
		problem = lang.T("Enter a date and a time.")
	case !t.After(now):
		problem = lang.T("This time has already passed. Select a later time.")
	default:
		return t, nil
	}
	return time.Time{}, &userError{http.StatusUnprocessableEntity, problem}
}

// formatPickedTime formats a picked time for the user, in the time zone of now.
func formatPickedTime(lang *i18n.Language, now, t time.Time) string {
	if t = t.In(now.Location()); t.Year() != now.Year() {
		return lang.Date(t, "Mon 2 Jan 2006") + ", " + lang.Time(t)
	}
	return lang.Date(t, "Mon 2 Jan") + ", " + lang.Time(t)
}
