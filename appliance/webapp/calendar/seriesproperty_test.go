package calendar

import (
	"flag"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"posthouse/freebusy"
)

// seriesRule is a property of a series. Its value is the name of its subtest.
type seriesRule string

const (
	timesRule      seriesRule = "every chosen date has the typed time"
	acceptanceRule seriesRule = "no edit accepts for a guest"
	answersRule    seriesRule = "all calendars have the same answers"
	placesRule     seriesRule = "all calendars have the typed location"
	busyRule       seriesRule = "free-busy follows the dates and answers"
	canceledRule   seriesRule = "only a canceled date is called canceled"
	partialRule    seriesRule = "the page admits a partial edit"
)

var seriesRules = []seriesRule{timesRule, acceptanceRule, answersRule, placesRule, busyRule, canceledRule, partialRule}

// TestSeriesAgreesWithAListOfDates plays random histories through the calendar's forms.
func TestSeriesAgreesWithAListOfDates(t *testing.T) {
	limitChecks(t, "30")

	played := map[string]map[seriesRule]string{} // with a fixed seed, all subtests draw the same histories
	for _, rule := range seriesRules {
		t.Run(string(rule), func(t *testing.T) {
			rapid.Check(t, func(rt *rapid.T) {
				history := rapid.Custom(drawHistory).Draw(rt, "history")
				key := fmt.Sprint(history)
				if played[key] == nil {
					played[key] = playHistory(t, history).violations
				}
				if violation := played[key][rule]; violation != "" {
					rt.Fatal(violation)
				}
			})
		})
	}
}

// limitChecks replaces rapid's default number of cases during a test. RAPID_CHECKS and -rapid.checks take precedence.
func limitChecks(t *testing.T, count string) {
	checks := flag.Lookup("rapid.checks")
	isChosen := os.Getenv("RAPID_CHECKS") != ""
	flag.Visit(func(f *flag.Flag) { isChosen = isChosen || f == checks })
	if isChosen {
		return
	}

	set := func(value string) {
		if err := checks.Value.Set(value); err != nil {
			t.Fatal(err)
		}
	}
	set(count)
	t.Cleanup(func() { set(checks.DefValue) })
}

// TestSeriesRegressions plays the histories that have broken a rule, whatever the seed.
func TestSeriesRegressions(t *testing.T) {
	accept := seriesStep{Kind: guestResponds, Scope: all, Guest: nearGuest, Answer: acceptedAnswer}
	decline := seriesStep{Kind: guestResponds, Date: 4, Scope: one, Guest: nearGuest, Answer: declinedAnswer}
	move := func(date int, which scope, from time.Duration) seriesStep {
		return seriesStep{Kind: organizerEdits, Date: date, Scope: which, From: from}
	}

	for name, steps := range map[string][]seriesStep{
		"all dates move after a refusal":          {accept, decline, move(0, all, 15*time.Hour)},
		"following dates move after a refusal":    {accept, decline, move(2, later, 15*time.Hour)},
		"all dates move after a split":            {move(3, later, 15*time.Hour), move(1, all, 18*time.Hour)},
		"following dates move from a moved date":  {move(3, one, 16*time.Hour), move(3, later, 17*time.Hour)},
		"a split takes a date on another weekday": {{Kind: organizerEdits, Date: 5, Scope: one, DaysLater: 1}, move(3, later, 15*time.Hour)},
		"a guest's refusal overtakes the room's reply": {
			{Kind: guestResponds, Scope: all, Guest: farGuest, Answer: declinedAnswer},
			{Kind: guestDeletes, Scope: one, Guest: farGuest},
			{Kind: organizerEdits, Date: 1, Scope: all, Length: 2 * time.Hour},
		},
	} {
		t.Run(name, func(t *testing.T) {
			history := seriesHistory{
				HomeZone: "Europe/Prague",
				FarZone:  "America/New_York",
				Monday:   "2027-03-01",
				Weeks:    1,
				End:      "count",
				Weekday:  2,
				From:     14 * time.Hour,
				Length:   time.Hour,
				Steps:    steps,
			}
			violations := playHistory(t, history).violations
			for _, rule := range slices.Sorted(maps.Keys(violations)) {
				t.Error(violations[rule])
			}
		})
	}
}

// seriesRun plays a history in a company and in the list, and compares them after each step.
type seriesRun struct {
	company *testCompany
	list    listedDates
	period  freebusy.Interval // that is compared
	story   []string          // the steps so far

	// These have the current content of each calendar, by its address.
	files                map[string][]calendarFile
	dates, canceledDates map[string][]calendarDate

	violations map[seriesRule]string // the first of each rule
	snapshots  []calendarSnapshot
}

// calendarSnapshot is a calendar after a step, with the times that the list has for it.
type calendarSnapshot struct {
	address string
	story   []string
	files   []calendarFile
	times   []string
}

// playHistory stops at the first wrong time, because later steps would open other dates than the list expects.
func playHistory(t *testing.T, h seriesHistory) *seriesRun {
	r := &seriesRun{
		files:         map[string][]calendarFile{},
		dates:         map[string][]calendarDate{},
		canceledDates: map[string][]calendarDate{},
		violations:    map[seriesRule]string{},
	}
	synctest.Test(t, func(t *testing.T) {
		r.create(t, h)
		for i, step := range h.Steps {
			if r.violations[timesRule] != "" {
				return
			}
			r.play(step, i)
		}
	})
	return r
}

func (r *seriesRun) violate(rule seriesRule, format string, args ...any) {
	if r.violations[rule] == "" {
		r.violations[rule] = fmt.Sprintf("broken rule: %s\n%s\n=> %s", rule, strings.Join(r.story, "\n"), fmt.Sprintf(format, args...))
	}
}

func timeFields(d listedDate) url.Values {
	i := d.interval()
	return url.Values{"day": {i.Start.Format(time.DateOnly)}, "from": {i.Start.Format("15:04")}, "to": {i.End.Format("15:04")}}
}

func (r *seriesRun) create(t *testing.T, h seriesHistory) {
	home, isHomeKnown := freebusy.Zone(h.HomeZone)
	far, isFarKnown := freebusy.Zone(h.FarZone)
	if !isHomeKnown || !isFarKnown {
		t.Fatalf("unknown time zone %s or %s", h.HomeZone, h.FarZone)
	}
	r.company = newTestCompany(t, home, far)
	monday, err := time.ParseInLocation(time.DateOnly, h.Monday, home)
	r.company.must(err)

	r.list = newListedDates(h, monday)
	last := r.list[seriesLength-1]
	r.period = freebusy.Interval{Start: now, End: last.monday.AddDate(0, 0, 7)}
	if h.End != "never" {
		r.period.End = r.period.End.AddDate(0, 1, 0) // to see additional dates
	}

	fields := timeFields(r.list[0])
	fields.Set("title", "Planning")
	fields.Set("place", h.Place)
	fields.Set("repeats", map[int]string{1: "week", 2: "twoweeks"}[h.Weeks])
	fields.Set("repeat-end", h.End)
	fields.Set("repeat-count", fmt.Sprint(seriesLength))
	if h.End == "date" {
		fields.Set("ends", timeFields(last).Get("day"))
	}
	fields["guest"] = []string{nearGuest, farGuest, roomAddress}
	fields.Set("do", "save")

	r.story = append(r.story, fmt.Sprintf("%s in %s invites %s, %s in %s and the room: %s, every %d weeks, end: %s",
		organizerAddress, home, nearGuest, farGuest, far, r.list.describeTime(r.list[0].interval()), h.Weeks, h.End))
	_, err = r.company.submit(organizerAddress, nil, fields)
	r.company.must(err)
	r.read()
	r.compare()
}

// play performs the step with a number, and compares the result.
func (r *seriesRun) play(s seriesStep, number int) {
	opened := r.list[s.Date]
	if opened.isCanceled || opened.isDeletedBy[s.Guest] {
		return
	}
	time.Sleep(s.Pause)

	switch s.Kind {
	case organizerEdits:
		r.edit(s, number)
	case organizerCancels:
		r.submit(s, organizerAddress, "cancels", url.Values{"do": {"sure"}})
		r.list.cancel(s)
	case guestResponds:
		button := map[string]string{acceptedAnswer: "yes", tentativeAnswer: "maybe", declinedAnswer: "no"}[s.Answer]
		r.submit(s, s.Guest, "responds "+button, url.Values{"do": {button}})
		r.list.respond(s)
	case guestDeletes:
		r.submit(s, s.Guest, "deletes", url.Values{"do": {"delete"}})
		r.list.remove(s)
	}
	r.noteReturnedDates()
	r.compare()
}

// submit submits the page of a step's date, and reads the calendars again. It returns the URL of the next page, or "" if that fails.
func (r *seriesRun) submit(s seriesStep, address, action string, fields url.Values) string {
	opened := r.list.describeTime(r.list[s.Date].interval())
	r.story = append(r.story, fmt.Sprintf("after %v, %s opens %s, chooses %q and %s", s.Pause, address, opened, s.Scope, action))

	date, _ := r.find(address, s.Date)
	fields.Set("scope", string(s.Scope))
	next, err := r.company.submit(address, date.query, fields)
	if err != nil {
		r.violate(timesRule, "the step was refused: %v", err)
	}
	r.read()
	return next
}

func (r *seriesRun) edit(s seriesStep, number int) {
	typed := r.list.typed(s, number)
	fields := timeFields(typed)
	fields.Set("do", "save")
	action := "enters " + r.list.describeTime(typed.interval())
	if s.IsNewPlace {
		fields.Set("place", typed.place)
		action += " in " + typed.place
	}
	next := r.submit(s, organizerAddress, action, fields)

	before := slices.Clone(r.list)
	if isPartial := r.list.edit(s, typed); isPartial && next != "" {
		page := r.company.browse(organizerAddress, http.MethodGet, next, nil).Body.String()
		if !strings.Contains(page, "Saved for a part of the series.") {
			r.violate(partialRule, "a part of the series has kept its day, and the page does not say so")
		}
	}

	hasSeriesMoved := s.Scope != one && typed.interval() != before[s.Date].interval()
	for i, d := range r.list {
		for _, guest := range seriesGuests {
			r.updateAnswer(i, guest, allowedAnswers(d.answers[guest], d.interval() != before[i].interval(), hasSeriesMoved))
		}
	}
}

// updateAnswer gives the list the answer that the organizer has after an edit, which must be an allowed one.
func (r *seriesRun) updateAnswer(index int, guest string, allowed []string) {
	d := r.list[index]
	date, ok := r.find(organizerAddress, index)
	if !ok {
		return
	}

	for _, address := range []string{organizerAddress, nearGuest, farGuest} {
		theirs, ok := r.find(address, index)
		if !ok {
			continue
		}
		answer := theirs.answerOf(guest)
		isAttending := answer == acceptedAnswer || answer == tentativeAnswer
		if isAttending && answer != d.answers[guest] {
			r.violate(acceptanceRule, "the edit has turned %s of %s into %s for %s, in the calendar of %s",
				d.answers[guest], guest, answer, r.list.describeTime(theirs.Interval), address)
		}
	}

	answer := date.answerOf(guest)
	if !slices.Contains(allowed, answer) {
		r.violate(answersRule, "the organizer has %s of %s for %s, want one of %s", answer, guest, r.list.describeTime(date.Interval), allowed)
	}
	d.answers[guest] = answer
}

// noteReturnedDates allows an update to return a deleted date to the guest's calendar. It must if the guest is asked again.
func (r *seriesRun) noteReturnedDates() {
	for i, d := range r.list {
		for _, guest := range seriesGuests {
			if _, hasReturned := r.find(guest, i); hasReturned || d.answers[guest] != declinedAnswer {
				d.isDeletedBy[guest] = false
			}
		}
	}
}

// read reads all calendars.
func (r *seriesRun) read() {
	for address := range r.company.people {
		r.files[address] = r.company.files(address)
		r.dates[address], r.canceledDates[address] = nil, nil
		for _, date := range r.company.expand(address, r.files[address], r.period) {
			if date.isCanceled() {
				r.canceledDates[address] = append(r.canceledDates[address], date)
			} else {
				r.dates[address] = append(r.dates[address], date)
			}
		}
	}
}

// find returns the date of a calendar that has an index in the list.
func (r *seriesRun) find(address string, index int) (calendarDate, bool) {
	for _, date := range r.dates[address] {
		if r.list.indexAt(date.Start) == index {
			return date, true
		}
	}
	return calendarDate{}, false
}

func (r *seriesRun) compare() {
	addresses := []string{organizerAddress, nearGuest, farGuest, roomAddress}
	for _, address := range addresses {
		r.compareTimes(address)
		r.snapshots = append(r.snapshots, calendarSnapshot{address, r.story, r.files[address], r.list.times(address)})
	}
	r.checkMessages()
	if r.violations[timesRule] != "" {
		return
	}

	for _, address := range addresses {
		r.compareDetails(address)
		r.compareBusy(address)
		for _, date := range r.canceledDates[address] {
			if r.takesPlace(date.Start) {
				r.violate(canceledRule, "the calendar of %s shows %s as canceled", address, r.list.describeTime(date.Interval))
			}
		}
	}
}

func (r *seriesRun) takesPlace(start time.Time) bool {
	i := r.list.indexAt(start)
	return i >= 0 && !r.list[i].isCanceled
}

func (r *seriesRun) compareTimes(address string) {
	var got []string
	for _, date := range r.dates[address] {
		got = append(got, r.list.describeTime(date.Interval))
	}
	if diff := differences(got, r.list.times(address)); diff != "" {
		r.violate(timesRule, "the calendar of %s has other times than were typed:%s", address, diff)
	}
}

// compareDetails compares the answers and locations. The room is told of neither.
func (r *seriesRun) compareDetails(address string) {
	for _, date := range r.dates[address] {
		d := r.list[r.list.indexAt(date.Start)]
		where := fmt.Sprintf("the calendar of %s on %s", address, r.list.describeTime(date.Interval))
		if answer := date.answerOf(roomAddress); answer != acceptedAnswer {
			r.violate(answersRule, "%s has %s of the room", where, answer)
		}
		if address == roomAddress {
			continue
		}

		for _, guest := range seriesGuests {
			if answer := date.answerOf(guest); answer != d.answers[guest] {
				r.violate(answersRule, "%s has %s of %s, want %s", where, answer, guest, d.answers[guest])
			}
		}
		if place := date.Event.Text("LOCATION"); place != d.place {
			r.violate(placesRule, "%s has the location %q, want %q", where, place, d.place)
		}
	}
}

func (r *seriesRun) compareBusy(address string) {
	var got, want []string
	busy, err := r.company.store.Busy(r.company.people[address].Mailbox, r.period)
	r.company.must(err)
	for _, b := range busy {
		got = append(got, fmt.Sprint(r.list.describeTime(b.Interval), " ", b.Type))
	}

	for _, d := range r.list {
		answer := d.answers[address] // "" for the organizer and the room
		if d.isCanceled || answer == declinedAnswer {
			continue
		}
		kind := freebusy.Taken
		if answer == noAnswer || answer == tentativeAnswer {
			kind = freebusy.Tentative
		}
		want = append(want, fmt.Sprint(r.list.describeTime(d.interval()), " ", kind))
	}
	if diff := differences(got, want); diff != "" {
		r.violate(busyRule, "free/busy of %s differs:%s", address, diff)
	}
}

// checkMessages opens all messages so far. The webmail shows each with the summary that Store.Meeting returns.
func (r *seriesRun) checkMessages() {
	for _, m := range r.company.inbox {
		summary, err := r.company.store.Meeting(r.company.people[m.to].Mailbox, m.data)
		r.company.must(err)
		if summary == nil {
			r.violate(canceledRule, "the message %q to %s has no summary", m.subject, m.to)
			continue
		}
		saysCanceled := summary.Cancelled || strings.HasPrefix(m.subject, "Canceled")
		if saysCanceled && r.takesPlace(summary.Start) {
			r.violate(canceledRule, "the message %q to %s says that %s is canceled", m.subject, m.to, r.list.describeTime(summary.Interval))
		}
	}
}
