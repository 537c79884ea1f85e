package calendar

import (
	"html"
	"maps"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/users/portal"
	"posthouse/freebusy"
)

// addColleagues sets Monday's busy times, in Prague time. From 9:00, Eva is busy until 11:00, Jan until 10:00, and the room until 13:00.
// Ann works in New York and is busy from 14:00 to 15:00. Her office is unreachable.
func (o *office) addColleagues() {
	newYork, _ := freebusy.Zone("America/New_York")
	everybody := append(o.deps.Everybody(), Somebody{Name: "Ann Miller", Address: "ann@x"})
	o.deps.Everybody = func() []Somebody { return everybody }
	o.deps.Times = func(address string, _ freebusy.Interval) Times {
		hours, ok := map[string][2]time.Duration{eva.Address: {0, 2}, jan.Address: {0, 1}, "big@x": {0, 4}, "ann@x": {5, 6}}[address]
		if !ok {
			return Times{}
		}
		busy := freebusy.Interval{Start: now.Add(hours[0] * time.Hour), End: now.Add(hours[1] * time.Hour)}
		t := Times{Busy: []freebusy.Busy{{Interval: busy}}, Until: now.Add(freebusy.Known), Hours: freebusy.Office(o.deps.Zone())}
		switch address {
		case "big@x":
			t.Hours = freebusy.Hours{}
		case "ann@x":
			t.Hours, t.HasOwnHours, t.Away, t.AsOf = freebusy.Office(newYork), true, true, now.Add(-time.Hour)
		}
		return t
	}
}

// withFields returns f with the fields of a URL query replaced.
func withFields(f url.Values, query string) url.Values {
	fields, _ := url.ParseQuery(query)
	f = maps.Clone(f)
	maps.Copy(f, fields)
	return f
}

// gridOf returns the availability grid for a form, as event.js requests it.
func (o *office) gridOf(f url.Values) string {
	_, page, _ := o.send(Path+"/guests", f)
	_, page, _ = strings.Cut(page, `id="availability"`)
	return html.UnescapeString(page)
}

func submatches(pattern, text string) (found []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		found = append(found, m[1])
	}
	return found
}

func TestGridShowsEachParticipantInTheirOwnHours(t *testing.T) {
	o := sharedWithWriter(t, calendarOf("1", weeklyEvent))
	o.who = eva
	o.addColleagues()
	f := form(o.get(Path + "/event?day=2027-01-11&from=16:00&guest=big@x&guest=ann@x&guest=pat@example.net"))
	grid := o.gridOf(f)
	if rows := submatches(`<p><span>(.*?)</span>`, grid); !slices.Equal(rows, []string{"You", "Ann Miller", "pat@example.net", "Big room"}) {
		t.Error(rows)
	}
	wantTexts(t, grid, []string{`data-first-hour="6"`, "10:00 New York", "office unreachable, as of Mon 11 Jan 08:00", "availability unknown",
		`"off-hours" x="0" width="480"`, `"busy-time" x="480" y="3" width="60"`, `<rect x="600" width="60"`}, "Prague")
	wantTexts(t, o.gridOf(withFields(f, "zone=Tokyo&from=01:00&to=02:00")), []string{"Sun 17:00 Prague", "Sun 11:00 New York"})
	wantTexts(t, o.gridOf(withFields(f, "grid-day=2027-01-11+2028-06-01")), []string{"Thu 1 Jun 2028"}, `aria-label="free"`)
	wantTexts(t, o.gridOf(withFields(f, "grid-day=2027-01-10+2028-06-01")), []string{"Mon 11 Jan 2027"})

	for _, tt := range []struct {
		who          portal.User
		zone         string
		fields, want string
	}{
		{eva, o.zone, "", "2027-01-11 15:00 16:00"},
		{eva, o.zone, "optional=ann@x", "2027-01-11 13:00 14:00"},
		{eva, o.zone, "guest=jan@x&to=16:45", "2027-01-11 11:00 11:45"},
		{eva, o.zone, "guest=jan@x&day=2027-01-16", "2027-01-18 08:00 09:00"},
		{eva, "Asia/Tokyo", "guest=ann@x", "2027-01-12 08:00 09:00"}, // outside Ann's hours, because none fit
		{jan, o.zone, "guest=pat@example.net", "2027-01-11 10:00 11:00"},
		{jan, o.zone, "guest=pat@example.net&in=" + url.QueryEscape(evas), "2027-01-11 11:00 12:00"},
	} {
		o.who, o.zone = tt.who, tt.zone
		grid := o.gridOf(withFields(f, tt.fields))
		if got := submatches(`value="time (.*?)"`, grid); len(got) != maxSuggestions || got[0] != tt.want ||
			strings.Contains(grid, "No time fits") != (tt.zone == "Asia/Tokyo") {
			t.Errorf("%s in %s with %s: %q", tt.who.Address, tt.zone, tt.fields, got)
		}
	}
}

func TestEventDoesNotConflictWithItself(t *testing.T) {
	const people = "\nORGANIZER:mailto:eva@x\nATTENDEE:mailto:jan@x\nATTENDEE;CUTYPE=ROOM:mailto:big@x"
	const itself = "DTSTART:20270111T080000Z\nDURATION:PT1H" + people
	for _, tt := range []struct {
		name, event, fields string
		want                []string // for Eva, Jan and the room
	}{
		{"merged with the next event", itself, "from=09:30", []string{"busy: 10:00 – 11:00", "free", "busy: 10:00 – 13:00"}},
		{"a new guest has another event", strings.Replace(itself, "jan@x", "pat@example.net", 1), "guest=jan@x",
			[]string{"busy: 10:00 – 11:00", "busy: 09:00 – 10:00", "busy: 10:00 – 13:00"}},
		{"another date of the series", strings.Replace(itself, "0111", "0110", 1) + "\nRRULE:FREQ=DAILY", "day=2027-01-11",
			[]string{"busy: 09:00 – 11:00", "busy: 09:00 – 10:00", "busy: 09:00 – 13:00"}},
		{"the whole series", strings.Replace(itself, "0111", "0110", 1) + "\nRRULE:FREQ=DAILY", "day=2027-01-11&scope=all",
			[]string{"busy: 10:00 – 11:00", "free", "busy: 10:00 – 13:00"}},
	} {
		o := newOffice(t)
		o.addColleagues()
		o.putObject("a.ics", calendarOf("a", tt.event))
		grid := o.gridOf(withFields(form(o.get(eventURL("a.ics", ""))), tt.fields))
		if got := submatches(`aria-label="(free|busy.*?)"`, grid); !slices.Equal(got, tt.want) {
			t.Errorf("%s: %q", tt.name, got)
		}
	}
}

func TestOnlyChangedRolesAreWritten(t *testing.T) {
	o := newOffice(t)
	o.putObject("a.ics", calendarOf("a", "DTSTART:20270111T080000Z\nDURATION:PT1H\nORGANIZER:mailto:eva@x\n"+
		"ATTENDEE;ROLE=opt-participant:mailto:a@y\nATTENDEE;ROLE=CHAIR:mailto:b@y\nATTENDEE;ROLE=NON-PARTICIPANT:mailto:c@y\n"+
		"ATTENDEE:mailto:d@y"))
	for _, tt := range []struct{ fields, without, want string }{
		{"title=New", "", "opt-participant,CHAIR,NON-PARTICIPANT,"},
		{"title=No+list&optional=", "optional-list", "opt-participant,CHAIR,NON-PARTICIPANT,"},
		{"optional=d@y", "", "REQ-PARTICIPANT,CHAIR,NON-PARTICIPANT,OPT-PARTICIPANT"},
		// Jan is busy, but an optional guest needs no confirmation.
		{"optional=d@y&optional=jan@x&guest=jan", "", "REQ-PARTICIPANT,CHAIR,NON-PARTICIPANT,OPT-PARTICIPANT,OPT-PARTICIPANT"},
	} {
		f := withFields(form(o.get(eventURL("a.ics", ""))), tt.fields+"&do=save")
		f.Del(tt.without)
		o.post(Path+"/event", f)
		var roles []string
		for _, a := range series(o.objectsOf("a")[0]).All("ATTENDEE") {
			roles = append(roles, a.Param("ROLE"))
		}
		if got := strings.Join(roles, ","); got != tt.want {
			t.Errorf("%s: %s", tt.fields, got)
		}
	}
}

func TestRoomsLocationIsAPlaceholder(t *testing.T) {
	o := newOffice(t)
	o.putObject("a.ics", calendarOf("a", "DTSTART:20270112T080000Z\nDURATION:PT1H\nORGANIZER:mailto:eva@x\n"+
		"ATTENDEE;CUTYPE=ROOM:mailto:big@x"))
	p := &eventPage{event: series(o.objectsOf("a")[0])}
	p.Place, p.stored.Place = "Big room", "Big room"
	if p.event.SetText("LOCATION", p.Place); p.TypedPlace() != "Big room" {
		t.Error("an entered location is not shown")
	}
	if p.event.Get("LOCATION").SetParam("X-POSTHOUSE-ROOM", "big@x"); p.TypedPlace() != "" {
		t.Error("the room's name would become an entered location")
	}
	wantTexts(t, o.get(eventURL("a.ics", "")), []string{`placeholder="Big room"`})
}

const weeklyMeeting = "DTSTART:20270104T150000Z\nDURATION:PT1H\nRRULE:FREQ=WEEKLY\nORGANIZER:mailto:eva@x\nATTENDEE:mailto:jan@x"

func TestEventFormSurvivesEveryDetour(t *testing.T) {
	const blank = Path + "/event?day=2027-01-11&from=16:00"
	occurrence := eventURL("1.ics", "20270111T150000Z")
	for _, c := range []struct {
		name       string
		who        portal.User
		url, edits string
	}{
		{"new", eva, blank, "private=yes&chosen=yes&zone=New+York&repeats=editor&repeat-weekdays=1&repeat-weekdays=4&repeat-shown=&" +
			"repeat-end=count&repeat-count=5"},
		{"occurrence", eva, occurrence, "private=yes&optional=jan@x&optional=ann@x"},
		{"following, without a guest", eva, occurrence, "scope=later&keep=&repeat-end=count&repeat-count=5"},
		{"delegate", jan, blank, "repeats=week&in=" + url.QueryEscape(evas)},
		{"several days", eva, blank, "allday=yes&last=2027-01-13"},
	} {
		t.Run(c.name, func(t *testing.T) {
			o := sharedWithWriter(t, calendarOf("1", weeklyMeeting))
			o.who = eva
			stored := o.stored()[0]
			o.who = c.who
			o.addColleagues()
			entered := withFields(withFields(form(o.get(c.url)), "title=Review&place=York&free=yes&colour="+inEvent[1]+
				"&reminder=-PT10M&reminder=-P1D&guest=ann@x&guest=pat@example.net&guest=&optional=ann@x&note="+
				strings.Repeat("%22ž%26%0D%0A", 200)+"end"), c.edits)
			if slices.Equal(entered["keep"], []string{""}) {
				entered.Del("keep")
			}
			for _, d := range []struct{ input, result string }{
				{"do=plan", ""},
				{"do=day+2027-01-12", "grid-day=2027-01-11+2027-01-12"},
				{"do=time+2027-01-11+12:00+12:30", "from=12:00&to=12:30&last=2027-01-11"},
				{"do=save&last=2027-01-01", "last=2027-01-01"},
				{"do=add&guest=ann@x&guest=pat@example.net&guest=kim@example.net", "guest=ann@x&guest=pat@example.net&guest=kim@example.net&guest="},
				{"do=add&guest=ann@x&guest=pat@example.net&guest=big@x", "guest=ann@x&guest=pat@example.net&guest=&guest=big@x"},
				{"do=save&guest=ann@x&guest=nobody", "guest=ann@x&guest=nobody&guest="},
			} {
				_, page, _ := o.send(Path+"/event", withFields(entered, d.input))
				got, want := form(page), withFields(entered, d.result)
				if strings.HasPrefix(d.input, "do=time") {
					want.Del("allday")
				}
				got.Del("told") // the warnings depend on the time
				want.Del("told")
				for name := range withFields(got, want.Encode()) {
					isDerived := strings.HasPrefix(name, "repeat-") && name != "repeat-count" && name != "repeat-end" &&
						entered.Get("repeats") != "editor" // the hidden editor follows the date
					if !isDerived && name != "implied-last" && !reflect.DeepEqual(got[name], want[name]) {
						t.Errorf("%s: %s is %.40q, want %.40q", d.input, name, got[name], want[name])
					}
				}
			}
			o.wantOnlyForEva(stored)
		})
	}
}

func TestDayViewShadesTimeOutsideWorkingHours(t *testing.T) {
	o := newOffice(t)
	london, _ := freebusy.Zone("Europe/London")
	o.deps.Hours = func(string) (freebusy.Hours, bool) { return freebusy.Office(london), true }
	for day, want := range map[string]string{"2027-01-11": "t0 h12", "2027-01-16": "t0 h120"} {
		if got := submatches(`"off-duty (t\d+ h\d+)`, o.get(Path+"?view=day&day="+day)); !slices.Equal(got, []string{want}) {
			t.Errorf("%s: %q", day, got)
		}
	}
}
