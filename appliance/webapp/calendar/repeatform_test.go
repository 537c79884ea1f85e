package calendar

import (
	"bytes"
	"encoding/json"
	"fmt"
	"html"
	"math/rand/v2"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/freebusy/editing"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
	"posthouse/simtest/need"
)

// datesOf lists the first occurrences of objects as month and day.
func datesOf(t *testing.T, limit int, objects ...*ical.Component) string {
	t.Helper()
	var dates []string
	for _, object := range objects {
		occurrences, err := object.Occurrences(now, now.AddDate(3, 0, 0), time.UTC)
		if err != nil {
			t.Fatal(err)
		}
		for _, x := range occurrences {
			dates = append(dates, x.Start.Format("Jan2"))
		}
	}
	return strings.Join(dates[:min(limit, len(dates))], " ")
}

func TestSecondThursdayBecomesThirdThursday(t *testing.T) {
	data, err := os.ReadFile("testdata/second-thursday-by-position.ics")
	if err != nil {
		t.Fatal(err)
	}
	o := newOffice(t)
	o.putObject("a.ics", string(data))
	o.edit(eventURL("a.ics", "20270408T100000Z"), url.Values{"day": {"2027-04-15"}, "scope": {"all"}})
	if got := datesOf(t, 9, o.objectsOf("b-second-thursday")...); got != "Apr15 May20 Jun17" {
		t.Error(got)
	}
}

func TestRecurrenceEditorCreatesSeries(t *testing.T) {
	o := newOffice(t)
	for _, x := range []struct{ fields, summary, dates string }{ // from Tuesday, 12 January
		{"repeat-weekdays=1&repeat-weekdays=4", "Weekly on Monday and Thursday", "Jan14 Jan18 Jan21 Jan25"},
		{"repeat-every=2&repeat-weekdays=1&repeat-end=count&repeat-count=3", "Every 2 weeks on Monday, 3 times", "Jan18 Feb1 Feb15"},
		{"repeat-unit=DAILY&repeat-every=3&repeat-end=date&ends=2027-01-18", "Every 3 days, until 18 January 2027", "Jan12 Jan15 Jan18"},
		{"repeat-unit=MONTHLY", "Monthly on day 12", "Jan12 Feb12 Mar12 Apr12"},
		{"repeat-unit=MONTHLY&repeat-monthday=-1", "Monthly on the last day", "Jan31 Feb28 Mar31 Apr30"},
		{"repeat-unit=MONTHLY&repeat-by=weekday", "Monthly on the second Tuesday", "Jan12 Feb9 Mar9 Apr13"},
		{"repeat-unit=MONTHLY&repeat-every=3&repeat-by=weekday&repeat-week=-1&repeat-weekday=5", "Every 3 months on the last Friday",
			"Jan29 Apr30 Jul30 Oct29"},
		{"repeat-unit=YEARLY&repeat-month=3", "Yearly on 12 March", "Mar12 Mar12 Mar12"},
		{"repeat-unit=YEARLY&repeat-month=5&repeat-by=weekday", "Yearly on the second Tuesday in May", "May11 May9 May8"},
	} {
		f := form(o.get(Path + "/event?day=2027-01-12&from=10:00"))
		fields, _ := url.ParseQuery(x.fields + "&repeats=editor")
		for name, values := range fields {
			f[name] = values
		}
		o.post(Path+"/event", f)
		uid := f.Get("id")
		created := o.objectsOf(uid)[0]
		if got := datesOf(t, 4, created); got != x.dates {
			t.Errorf("%s: %s", x.fields, got)
		}
		if page := o.get(eventURL(uid+".ics", "")); !strings.Contains(page, `role="status">`+x.summary+"<") {
			t.Errorf("%s: the summary is %q", x.fields, describeRecurrence(i18n.All[0], created, time.UTC))
		}
		o.edit(eventURL(uid+".ics", ""), url.Values{"scope": {"all"}, "title": {"A"}})
		if diff := lineDiff(contentLines(created), contentLines(o.objectsOf(uid)[0])); !slices.Equal(diff, []string{"+SUMMARY:A"}) {
			t.Errorf("%s: saving again changes %q", x.fields, diff)
		}
	}
}

func TestRecurrenceEditorRefusesInvalidInput(t *testing.T) {
	o := newOffice(t)
	for query, want := range map[string]string{
		"repeat-every=0":                                       "Enter an interval from 1 to 999.",
		"repeat-weekdays=":                                     "Select at least one day of the week.",
		"repeat-unit=SECONDLY":                                 "This page is out of date. Reload it and try again.",
		"repeat-end=count&repeat-count=10000":                  "Enter a number of events from 1 to 9999.",
		"repeat-end=date":                                      "Enter the date on which the recurrence ends.",
		"repeat-weekdays=5&repeat-end=date&ends=2027-01-13":    endsBeforeStart,
		"repeat-unit=YEARLY&repeat-month=2&repeat-monthday=30": "No date matches this recurrence. Select another day or month.",
	} {
		f := form(o.get(Path + "/event?day=2027-01-12&from=10:00"))
		fields, _ := url.ParseQuery(query + "&repeats=editor")
		for name, values := range fields {
			f[name] = values
		}
		code, page, _ := o.send(Path+"/event", f)
		if again := form(page); code != 422 || alert(page) != want || again.Get("repeats") != "editor" ||
			again.Get("repeat-every") != f.Get("repeat-every") || again.Get("repeat-end") != f.Get("repeat-end") {
			t.Errorf("%s: %d %q %v", query, code, alert(page), again)
		}
	}
	if stored := o.stored(); len(stored) > 0 {
		t.Error(stored)
	}
}

func TestRecurrenceEditorChangesSeries(t *testing.T) {
	const start, second = "DTSTART;TZID=Europe/Prague:20270111T100000\nDURATION:PT1H\n", "20270114T090000Z"
	const twiceAWeek = start + "RRULE:FREQ=WEEKLY;BYDAY=MO,TH;COUNT=6\nEXDATE;TZID=Europe/Prague:20270118T100000"
	o := newOffice(t)
	for i, x := range []struct{ name, event, fields, want string }{
		{"untouched days follow a move", twiceAWeek, "scope=all&day=2027-01-15", "Jan12 Jan15 Jan22 Jan26 Jan29"},
		{"chosen days stay", twiceAWeek, "scope=all&day=2027-01-15&repeat-shown=", "Jan14 Jan21 Jan25 Jan28 Feb1"},
		{"another day", twiceAWeek, "scope=all&repeat-weekdays=1&repeat-weekdays=3", "Jan11 Jan13 Jan20 Jan25 Jan27"},
		{"another day from now on", twiceAWeek, "scope=later&repeat-weekdays=5", "Jan11 Jan15 Jan22 Jan29 Feb5 Feb12"},
		{"the count includes earlier events", twiceAWeek, "scope=later&repeat-count=4", "Jan11 Jan14 Jan21"},
		{"no end", twiceAWeek, "scope=all&repeat-end=never", "Jan11 Jan14 Jan21 Jan25 Jan28 Feb1 Feb4"},
		{"the end of a rule that the editor cannot express", start + "RRULE:FREQ=MONTHLY;BYMONTHDAY=11,14",
			"scope=all&repeat-end=count&repeat-count=3", "Jan11 Jan14 Feb11"},
		{"following, from an added date", start + "RRULE:FREQ=WEEKLY;COUNT=3\nRDATE:" + second, "scope=later&title=A",
			"Jan11 Jan14 Jan18 Jan25"},
	} {
		uid := fmt.Sprint("series-", i)
		o.putObject(uid, calendarOf(uid, x.event))
		fields, _ := url.ParseQuery(x.fields)
		o.edit(eventURL(uid, second), fields)
		if got := datesOf(t, 7, o.objectsOf(uid)...); got != x.want {
			t.Errorf("%s: %s, want %s", x.name, got, x.want)
		}
	}
}

func TestOtherClientsRulesAreDescribed(t *testing.T) {
	o := newOffice(t)
	for line, want := range map[string]string{
		"RRULE:FREQ=MONTHLY;BYDAY=MO,TU,WE,TH,FR;BYSETPOS=-1": "Monthly on the last weekday",
		"RRULE:FREQ=MONTHLY;BYMONTHDAY=28,29,30;BYSETPOS=-1":  "Monthly on day 30 or the last day of a shorter month",
		"RRULE:FREQ=MONTHLY;BYMONTHDAY=1,15,30":               "Monthly on day 1, 15 and 30",
		"RRULE:FREQ=MONTHLY;BYDAY=1FR,-1FR":                   "Friday and ",
		"RRULE:FREQ=YEARLY;BYMONTH=4,10":                      "Yearly on day 30 in April and October",
		"RRULE:FREQ=YEARLY;BYWEEKNO=17;BYDAY=FR":              "Yearly, with a custom pattern",
		"RRULE:FREQ=HOURLY;COUNT=3":                           "Custom recurrence",
		"RDATE:20270507T080000Z":                              "On selected dates",
	} {
		o.putObject("a.ics", calendarOf("described", "DTSTART:20270430T080000Z\n"+line))
		_, option, _ := strings.Cut(o.get(eventURL("a.ics", "")), `<option value="custom" selected>`)
		if option, _, _ = strings.Cut(option, "<"); !strings.Contains(html.UnescapeString(option), want) {
			t.Errorf("%s: %q", line, option)
		}
		o.edit(eventURL("a.ics", ""), url.Values{"scope": {"all"}, "title": {"A"}})
		if got := contentLines(o.objectsOf("described")[0]); !slices.Contains(got, line) || !slices.Contains(got, "SUMMARY:A") {
			t.Errorf("%s: %q", line, got)
		}
	}
}

func TestRoomCheckSeesCustomRule(t *testing.T) {
	o := newOffice(t) // the room is taken on Monday, 11 January
	for weekday, isTaken := range map[string]bool{"1": true, "2": false} {
		f := form(o.get(Path + "/event?day=2027-01-07&from=09:00&guest=big@x"))
		f.Set("repeats", "editor")
		f.Add("repeat-weekdays", weekday)
		if _, page, _ := o.send(Path+"/guests", f); strings.Contains(page, "11 January") != isTaken {
			t.Errorf("weekday %s: %s", weekday, page)
		}
	}
}

// expandWithDateutil prints the starts of each group of objects, with overrides applied.
const expandWithDateutil = `
import sys, json
from datetime import datetime
from zoneinfo import ZoneInfo
from dateutil.rrule import rrulestr
zone = ZoneInfo("Europe/Prague")
def read(v): return datetime.strptime(v, "%Y%m%dT%H%M%S").replace(tzinfo=zone)
def expand(events):
    series = events[0]
    dates = set(rrulestr(series["RRULE"], dtstart=read(series["DTSTART"]))) | {read(series["DTSTART"])}
    dates -= {read(v) for v in series["EXDATE"].split(",") if v}
    moved = {read(e["RECURRENCE-ID"]): e for e in events[1:]}
    return [d.strftime("%Y-%m-%d %H:%M ") + moved.pop(d, series)["SUMMARY"] for d in dates] + ["orphan"] * len(moved)
print(json.dumps([sorted(d for events in group for d in expand(events)) for group in json.load(sys.stdin)]))`

// TestPartMovedSeries moves series through the handlers. python3-dateutil must find the expected dates in what was stored.
func TestPartMovedSeries(t *testing.T) {
	const python = "/usr/bin/python3"
	need.PythonModules(t, "dateutil")
	prague, err := time.LoadLocation("Europe/Prague")
	if err != nil {
		t.Fatal(err)
	}
	o := newOffice(t)
	var groups [][][]map[string]string
	var wants [][]string
	var labels []string
	for seed := range 120 {
		r := rand.New(rand.NewPCG(12, uint64(seed)))
		first := time.Date(2027, time.Month(2+r.IntN(10)), 1+r.IntN(21), 10, 0, 0, 0, prague)
		day, nth, other := ical.Weekday(first.Weekday()), (first.Day()+6)/7, ical.Weekday((first.Weekday()+3)%7)
		style := []struct{ unit, rule string }{
			{"days", "FREQ=DAILY;INTERVAL=3"},
			{"days", "FREQ=WEEKLY;BYDAY=" + day + "," + other},
			{"days", "FREQ=WEEKLY;INTERVAL=2;WKST=SU;BYDAY=" + day + "," + other},
			{"date", "FREQ=MONTHLY"},
			{"date", fmt.Sprintf("FREQ=MONTHLY;INTERVAL=2;BYMONTHDAY=%d", first.Day())},
			{"date", fmt.Sprintf("FREQ=YEARLY;BYMONTHDAY=%d;BYMONTH=%d", first.Day(), first.Month())},
			{"weekday", fmt.Sprintf("FREQ=MONTHLY;BYDAY=%d%s", nth, day)},
			{"weekday", fmt.Sprintf("FREQ=MONTHLY;BYDAY=%s;BYSETPOS=%d", day, nth)},
			{"weekday", fmt.Sprintf("FREQ=YEARLY;BYDAY=%s;BYMONTH=%d;BYSETPOS=%d", day, first.Month(), nth)},
		}[seed%9]
		uid := fmt.Sprintf("moved-%d.", seed)
		at := func(name string, t time.Time) string {
			return name + ";TZID=Europe/Prague:" + t.In(prague).Format("20060102T150405") + "\n"
		}
		event := at("DTSTART", first) + "DURATION:PT1H\nSUMMARY:plain\nRRULE:" + style.rule
		plain, _ := ical.Parse([]byte(calendarOf(uid, event+";COUNT=7")))
		old, _ := plain.Occurrences(first, first.AddDate(9, 0, 0), prague)
		const excluded, renamed = 4, 5
		event += []string{";COUNT=7", ";UNTIL=" + ical.UTC(old[6].Start)}[r.IntN(2)] + "\n" + at("EXDATE", old[excluded].Start) + "---\n" +
			at("RECURRENCE-ID", old[renamed].Start) + at("DTSTART", old[renamed].Start) + "DURATION:PT1H\nSUMMARY:renamed"
		o.putObject(uid, calendarOf(uid, event))

		opened, which := r.IntN(4), []scope{all, later}[r.IntN(2)]
		from := old[opened].Start.In(prague)
		target := time.Date(from.Year(), from.Month(), 1+r.IntN(21), 9+r.IntN(3), 0, 0, 0, prague)
		if style.unit == "days" {
			target = time.Date(from.Year(), from.Month(), from.Day()+r.IntN(9), target.Hour(), 0, 0, 0, prague)
		}
		fields := url.Values{"day": {target.Format(time.DateOnly)}, "from": {target.Format("15:04")},
			"to": {target.Add(time.Hour).Format("15:04")}}
		address := eventURL(uid, ical.UTC(from))
		if r.IntN(2) == 0 { // dragging opens the form with the new time
			fields.Set("in", "calendar")
			fields.Set("name", uid)
			fields.Set("date", ical.UTC(from))
			address, fields = o.post(Path+"/move", fields), url.Values{}
		}
		fields.Set("scope", string(which))
		o.edit(address, fields)

		var want []string
		for i, x := range old {
			date := x.Start.In(prague)
			if which == all || i >= opened {
				day := target.Day()
				if style.unit == "days" {
					day = date.Day() + int(editing.WallDay(target).Sub(editing.WallDay(from))/oneDay)
				} else if style.unit == "weekday" {
					firstOfMonth := date.AddDate(0, 0, 1-date.Day())
					day = 1 + int(target.Weekday()-firstOfMonth.Weekday()+7)%7 + (target.Day()-1)/7*7
				}
				date = time.Date(date.Year(), date.Month(), day, target.Hour(), 0, 0, 0, prague)
			}
			if i == renamed {
				want = append(want, date.Format("2006-01-02 15:04 renamed"))
			} else if i != excluded {
				want = append(want, date.Format("2006-01-02 15:04 plain"))
			}
		}
		slices.Sort(want)
		var group [][]map[string]string
		label := fmt.Sprintf("seed %d: %s from %v to %v, scope %s", seed, style.rule, from, target, which)
		for _, object := range o.objectsOf(uid) {
			var events []map[string]string
			for _, e := range object.Events() {
				values := map[string]string{}
				for _, name := range []string{"DTSTART", "RRULE", "EXDATE", "RECURRENCE-ID", "SUMMARY"} {
					values[name] = e.Value(name)
				}
				if id := values["RECURRENCE-ID"]; id != "" && id != values["DTSTART"] {
					t.Errorf("%s: the override did not follow: %v", label, values)
				}
				events = append(events, values)
			}
			group = append(group, events)
		}
		groups, wants, labels = append(groups, group), append(wants, want), append(labels, label)
	}
	input, err := json.Marshal(groups)
	if err != nil {
		t.Fatal(err)
	}
	command := exec.Command(python, "-c", expandWithDateutil)
	command.Stdin, command.Stderr = bytes.NewReader(input), t.Output()
	output, err := command.Output()
	if err != nil {
		t.Fatal(err)
	}
	var got [][]string
	if err := json.Unmarshal(output, &got); err != nil || len(got) != len(wants) {
		t.Fatal(err, len(got))
	}
	for i, want := range wants {
		if !slices.Equal(got[i], want) {
			t.Errorf("%s\n%v\ngot  %q\nwant %q", labels[i], groups[i], got[i], want)
		}
	}
}

func TestRuleThatCannotMoveIsRefused(t *testing.T) {
	o := newOffice(t)
	o.putObject("a.ics", calendarOf("hourly", "DTSTART:20270504T080000Z\nRRULE:FREQ=HOURLY;BYHOUR=8,9;BYDAY=TU"))
	before := o.stored()
	f := form(o.get(eventURL("a.ics", "")))
	f.Set("scope", "all")
	f.Set("day", "2027-05-05")
	if code, page, _ := o.send(Path+"/event", f); code != 422 || alert(page) != cannotMoveSeries || !slices.Equal(o.stored(), before) {
		t.Errorf("%d %q %q", code, alert(page), o.stored())
	}
	f.Set("repeats", "week")
	o.post(Path+"/event", f)
	if got := datesOf(t, 2, o.objectsOf("hourly")...); got != "May5 May12" {
		t.Error(got)
	}
}

// FuzzEventForm opens and moves an event with any rule and alarm trigger. The form may refuse the move, but must not fail.
func FuzzEventForm(f *testing.F) {
	f.Add("FREQ=MONTHLY;BYDAY=TU;BYSETPOS=1", "-PT10M", "later")
	f.Add("FREQ=YEARLY;BYMONTH=13;BYMONTHDAY=0", "-P9999W9999DT99999H9999999M999999999S", "all")
	f.Add("FREQ=YEARLY;BYMONTH=2;BYMONTHDAY=30;UNTIL=1", "20270101T000000Z", "all")
	f.Add("FREQ=MONTHLY;BYMONTHDAY=28,29,30,31,1;BYSETPOS=-1;COUNT=1", "P", "later")
	f.Add("", "", "one")
	f.Fuzz(func(t *testing.T, rule, trigger, which string) {
		o := newOffice(t)
		data := calendarOf("fuzz", "DTSTART:20270504T080000Z\nRRULE:"+rule+alarmLines("DISPLAY", ":"+trigger))
		write := calendars.Write{Mailbox: eva.Mailbox, Collection: "calendar", Name: "a.ics", Data: []byte(data)}
		if _, err := o.store.Write(t.Context(), write); err != nil {
			return // the server does not store it
		}
		fields := form(o.get(eventURL("a.ics", "20270601T080000Z")))
		fields.Set("scope", which)
		fields.Set("day", "2027-06-09")
		if code, page, _ := o.send(Path+"/event", fields); code >= 500 {
			t.Errorf("%d %s", code, alert(page))
		}
	})
}
