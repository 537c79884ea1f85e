package calendar

import (
	"cmp"
	"errors"
	"net/url"
	"slices"
	"strconv"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/freebusy"
	"posthouse/freebusy/editing"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/recurrence"
)

// Limits of what the user can enter. A stored rule may exceed them.
const (
	maxRepeatInterval = 999
	maxRepeatCount    = 9999
)

const endsBeforeStart = i18n.Text("The recurrence cannot end before the event starts.")

// patternFields are the fields of the recurrence editor, as the form has them. Fields that the unit does not use hold defaults.
type patternFields struct {
	Every    string
	Unit     string   // a recurrence.Frequency
	Weekdays []string // of a weekly rule, as numbers of time.Weekday
	By       string   // "day" for MonthDay, "weekday" for Week and Weekday
	MonthDay string   // 1 to 31, or -1 for the last
	Week     string   // 1 to 4, or -1 for the last
	Weekday  string
	Month    string
}

// recurrenceForm is the part of the event form that is about recurrence.
type recurrenceForm struct {
	patternFields
	Choice string // the value of the Repeat field
	// Shown is the pattern of patternFields while they still represent the stored rule, and "" once the user has chosen another.
	// If it comes back unchanged, the rule moves with the event instead of being replaced.
	Shown string
	End   string // "never", "date" or "count"
	Count string

	Kept       string // describes a stored rule that the editor cannot express
	IsEndFixed bool   // the stored recurrence has no rule whose end could be changed
	Summary    string
}

// patternFieldsOf returns the fields for a rule. ok is false if they cannot express it.
func patternFieldsOf(rule recurrence.Rule, start time.Time) (f patternFields, ok bool) {
	r, number := rule.Normalize(start), strconv.Itoa
	weekday := number(int(start.Weekday()))
	f = patternFields{Every: number(max(1, r.Interval)), Unit: string(r.Freq), Weekdays: []string{weekday}, By: "day",
		MonthDay: number(start.Day()), Week: number(recurrence.DayOf(start).N), Weekday: weekday, Month: number(int(start.Month()))}
	switch {
	case r.Freq == recurrence.Weekly:
		f.Weekdays = nil
		for _, day := range r.ByDay {
			f.Weekdays = append(f.Weekdays, number(int(day.Weekday)))
		}
	case len(r.ByDay) == 1:
		f.By, f.Week, f.Weekday = "weekday", number(r.ByDay[0].N), number(int(r.ByDay[0].Weekday))
	case len(r.ByMonthDay) == 1:
		f.MonthDay = number(r.ByMonthDay[0])
	}
	if len(r.ByMonth) == 1 {
		f.Month = number(r.ByMonth[0])
	}
	expressed, problem := f.rule(i18n.All[0])
	return f, problem == "" && patternOf(expressed, start) == patternOf(rule, start)
}

func submittedPattern(f url.Values) patternFields {
	return patternFields{Every: f.Get("repeat-every"), Unit: f.Get("repeat-unit"), Weekdays: f["repeat-weekdays"], By: f.Get("repeat-by"),
		MonthDay: f.Get("repeat-monthday"), Week: f.Get("repeat-week"), Weekday: f.Get("repeat-weekday"), Month: f.Get("repeat-month")}
}

// rule returns the rule of the fields, without an end, or a message about what is wrong with them.
func (f patternFields) rule(lang *i18n.Language) (r recurrence.Rule, problem string) {
	isValid := true
	number := func(text string, least, most int) int {
		n, err := strconv.Atoi(text)
		isValid = isValid && err == nil && n >= least && n <= most && (n != 0 || least == 0)
		return n
	}
	if every := number(f.Every, 1, maxRepeatInterval); !isValid {
		return r, lang.T("Enter an interval from 1 to %d.", maxRepeatInterval)
	} else if every > 1 {
		r.Interval = every
	}
	switch r.Freq = recurrence.Frequency(f.Unit); r.Freq {
	case recurrence.Daily:
	case recurrence.Weekly:
		for i := range 7 {
			if day := time.Weekday((i + 1) % 7); slices.Contains(f.Weekdays, strconv.Itoa(int(day))) {
				r.ByDay = append(r.ByDay, recurrence.Day{Weekday: day})
			}
		}
		if len(r.ByDay) == 0 {
			return r, lang.T("Select at least one day of the week.")
		}
	case recurrence.Monthly, recurrence.Yearly:
		if f.By == "weekday" {
			r.ByDay = []recurrence.Day{{N: number(f.Week, -1, 4), Weekday: time.Weekday(number(f.Weekday, 0, 6))}}
		} else {
			r.ByMonthDay = []int{number(f.MonthDay, -1, 31)}
		}
		if r.Freq == recurrence.Yearly {
			r.ByMonth = []int{number(f.Month, 1, 12)}
		}
	default:
		isValid = false
	}
	if !isValid {
		return r, lang.T("This page is out of date. Reload it and try again.")
	}
	return r, ""
}

// formOption is an option of a select element, or a checkbox.
type formOption struct {
	Value, Text, ShortText string
	IsSelected             bool
}

// RecurrenceOptions returns the options of a field of the recurrence editor.
func (p *eventPage) RecurrenceOptions(field string) (options []formOption) {
	f, lang := &p.Recurrence, p.lang
	add := func(value, text string, selected ...string) {
		options = append(options, formOption{Value: value, Text: text, IsSelected: slices.Contains(selected, value)})
	}
	switch field {
	case "choice":
		for _, r := range repeats {
			add(r.Key, lang.T(r.Text), f.Choice)
		}
		if f.Kept != "" {
			add(custom, f.Kept, f.Choice)
		}
		add(customEditor, lang.T("Custom…"), f.Choice)
	case "unit":
		add(string(recurrence.Daily), lang.T("days§unit"), f.Unit)
		add(string(recurrence.Weekly), lang.T("weeks§unit"), f.Unit)
		add(string(recurrence.Monthly), lang.T("months§unit"), f.Unit)
		add(string(recurrence.Yearly), lang.T("years§unit"), f.Unit)
	case "weekdays", "weekday":
		selected := f.Weekdays
		if field == "weekday" {
			selected = []string{f.Weekday}
		}
		for i := range 7 {
			day := (lang.WeekStart() + time.Weekday(i)) % 7
			add(strconv.Itoa(int(day)), lang.T(day.String()), selected...)
			options[i].ShortText = lang.T(day.String()[:3])
		}
	case "monthday":
		for day := 1; day <= 31; day++ {
			add(strconv.Itoa(day), strconv.Itoa(day), f.MonthDay)
		}
		add("-1", lang.T(ordinals[-1]), f.MonthDay)
	case "week":
		for _, n := range []int{1, 2, 3, 4, -1} {
			add(strconv.Itoa(n), lang.T(ordinals[n]), f.Week)
		}
	case "month":
		for i, name := range monthNames {
			add(strconv.Itoa(i+1), lang.T(name), f.Month)
		}
	case "end":
		add("never", lang.T("Never§ends"), f.End)
		add("date", lang.T("On a date"), f.End)
		add("count", lang.T("After a number of events"), f.End)
	}
	return options
}

// endKind returns the value of the Ends field for d.
func (d *details) endKind() string {
	switch {
	case d.Count > 0:
		return "count"
	case !d.Until.IsZero():
		return "date"
	}
	return "never"
}

// showStoredRecurrence sets the recurrence fields from the stored event, or to their defaults.
func (p *eventPage) showStoredRecurrence() {
	f := recurrenceForm{Choice: p.Repeats, End: p.endKind()}
	if p.Ends = ""; !p.Until.IsZero() {
		p.Ends = p.Until.Format(time.DateOnly)
	}
	if p.Count > 0 {
		f.Count = strconv.Itoa(p.Count)
	}
	if p.Repeats == custom {
		s, hasRule := editing.RecurrenceOf(p.object.Component, series(p.object.Component), p.home)
		if !hasRule {
			f.Kept, f.IsEndFixed = p.RecurrenceSummary(), true
		} else if _, ok := patternFieldsOf(s.Rule, s.Start); ok {
			f.Choice = customEditor
		} else {
			f.Kept = describePattern(p.lang, s.Rule, s.Start)
		}
	}
	p.Recurrence = f
}

// readRecurrence sets the recurrence of d from the submitted form, and returns a message if it is invalid.
func (p *eventPage) readRecurrence(form url.Values, d *details) (problem string) {
	was, f := &p.stored, &p.Recurrence
	d.Repeats = was.Repeats
	switch choice := form.Get("repeats"); {
	case isPreset(choice):
		d.Repeats, f.Choice = choice, choice
	case choice == customEditor:
		f.Choice, f.patternFields = choice, submittedPattern(form)
		rule, problem := f.rule(p.lang)
		if problem != "" || !p.Series || rule.String() != form.Get("repeat-shown") {
			d.Repeats, d.Pattern = custom, cmp.Or(rule.String(), customEditor)
		}
		if problem != "" {
			p.readEnd(form, d) // for the form to show again
			return problem
		}
	}
	return p.readEnd(form, d)
}

// readEnd is the part of readRecurrence that reads when the series ends.
func (p *eventPage) readEnd(form url.Values, d *details) (problem string) {
	was, f := &p.stored, &p.Recurrence
	storedDate := p.Ends
	p.Ends, f.Count, f.End = form.Get("ends"), form.Get("repeat-count"), form.Get("repeat-end")
	switch {
	case d.Repeats == "" || f.IsEndFixed && d.Repeats == custom && d.Pattern == "":
		return ""
	case f.End == "never" && p.Ends != "" && p.Ends != storedDate: // without JavaScript, the date field is always visible
		f.End = "date"
	}
	switch f.End {
	case "date":
		until, err := time.ParseInLocation(time.DateOnly, p.Ends, p.home)
		switch {
		case p.Ends == storedDate && p.Ends != "":
			d.Until = was.Until
		case err != nil:
			return p.lang.T("Enter the date on which the recurrence ends.")
		case p.Ends < p.Day:
			return p.lang.T(endsBeforeStart)
		default:
			d.Until = until
		}
	case "count":
		n, err := strconv.Atoi(f.Count)
		if err != nil || n < 1 || n > maxRepeatCount && n != was.Count {
			return p.lang.T("Enter a number of events from 1 to %d.", maxRepeatCount)
		}
		d.Count = n
	}
	return ""
}

// alignWithRule moves an event that is about to become a series to the first date that fits its rule.
func (d *details) alignWithRule() {
	start := freebusy.Wall(d.Start, d.Start.Location())
	rule, err := recurrence.Parse(d.ruleText(start))
	if err != nil {
		return
	}
	if first, ok := firstMatch(rule, start); ok && !first.Equal(start) {
		days := int(first.Sub(start) / oneDay)
		d.Start, d.End = d.Start.AddDate(0, 0, days), d.End.AddDate(0, 0, days)
	}
}

// preview returns the object that holds the form's event after a save, without saving it.
func (p *eventPage) preview() (*ical.Component, error) {
	c := &change{Component: ical.New("", &ical.Component{Name: "VEVENT"}), home: p.home, was: p.stored, is: p.details, date: p.at}
	c.is.Guests = c.was.Guests
	if p.Name != "" {
		c.Component = p.object.Clone()
	}
	if !p.Series {
		return c.Component, c.applyToEvent(cmp.Or(series(c.Component), c.Events()[0]))
	}
	if p.Scope == later {
		c.Component = cmp.Or(editing.Split(c.Component, p.home, p.at), c.Component)
	}
	if p.Scope != all && p.Scope != later {
		return c.Component, nil
	}
	return c.Component, c.applyToSeries()
}

// dates returns when the form's event takes place: its own date, then the later ones as far as busy times are known.
func (p *eventPage) dates() []freebusy.Interval {
	if p.Repeats == "" || p.Series && p.Scope == one || p.Start.IsZero() {
		return []freebusy.Interval{p.Interval}
	}
	if p.planned == nil {
		p.planned = []freebusy.Interval{p.Interval}
		if o, err := p.preview(); err == nil {
			occurrences, _ := o.Occurrences(p.Start, p.Start.Add(freebusy.Known), p.home) // an unsupported rule yields its first date
			for _, x := range occurrences {
				if x.Start.After(p.Start) {
					p.planned = append(p.planned, x.Interval)
				}
			}
		}
	}
	return p.planned
}

// summarizeRecurrence describes the series that a save would produce. Editor fields that the user has not set follow that series.
func (p *eventPage) summarizeRecurrence() {
	f := &p.Recurrence
	s, hasRule := recurrence.Series{Start: editing.WallDay(cmp.Or(p.Start, p.was.Start))}, false
	var o *ical.Component
	if f.Summary = p.problem; p.problem == "" {
		var err error
		if o, err = p.preview(); err == nil {
			f.Summary = describeRecurrence(p.lang, o, p.home)
		} else if x, ok := errors.AsType[*refusal](err); ok {
			f.Summary, o = p.lang.T(x.text), nil
		}
	}
	if o != nil && repeating(series(o)) {
		s, hasRule = editing.RecurrenceOf(o, series(o), p.home)
		if first := freebusy.At(s.Start, s.Zone).In(p.Start.Location()); !p.Series && first.Format(time.DateOnly) != p.Day {
			f.Summary += ". " + p.lang.T("The first event is on %s.", p.lang.Date(first, "Monday, 2 January 2006"))
		}
	} else if p.Series {
		s, hasRule = editing.RecurrenceOf(p.object.Component, series(p.object.Component), p.home)
	}
	if p.Pattern != "" {
		return
	}
	fields, ok := patternFieldsOf(s.Rule, s.Start)
	if ok = ok && hasRule; !ok {
		fields, _ = patternFieldsOf(recurrence.Rule{Freq: recurrence.Weekly}, s.Start)
	}
	f.patternFields = fields
	if p.Series && p.Repeats == p.stored.Repeats && (ok || f.Choice == customEditor) {
		rule, _ := fields.rule(p.lang)
		f.Shown = rule.String()
	}
}
