package calendar

import (
	"strings"
	"testing"
	"time"

	"posthouse/freebusy/ical"
)

// todoOf reads a task of these lines, in Prague on Monday, 11 January 2027, 9:00 there.
func todoOf(t *testing.T, lines string) *todo {
	t.Helper()
	prague, err := time.LoadLocation("Europe/Prague")
	if err != nil {
		t.Fatal(err)
	}
	text := "BEGIN:VCALENDAR\nBEGIN:VTODO\nUID:1\nSUMMARY:Water\n" + strings.ReplaceAll(lines, "---", "END:VTODO\nBEGIN:VTODO\nUID:1") +
		"\nEND:VTODO\nEND:VCALENDAR\n"
	data, err := ical.Parse([]byte(text))
	if err != nil {
		t.Fatal(err, text)
	}
	x, ok := readTodo(data, prague, now)
	if !ok {
		t.Fatal("it is no task", text)
	}
	return x
}

// has returns what a task's data has of some properties.
func has(x *ical.Component, names string) string {
	var out []string
	for _, e := range x.Events() {
		for _, name := range strings.Fields(names) {
			for _, p := range e.All(name) {
				out = append(out, p.String())
			}
		}
	}
	return strings.Join(out, " ")
}

func TestATaskThatRepeatsMovesOnWhenItIsDone(t *testing.T) {
	const props = "DTSTART DUE RRULE STATUS RECURRENCE-ID"
	for _, x := range []struct{ name, lines, due, want, next string }{
		{"once", "DUE;VALUE=DATE:20270111", "2027-01-11 00:00", "DUE;VALUE=DATE:20270111 STATUS:COMPLETED", ""},
		{"each day, as Tasks.org writes it", "DUE;VALUE=DATE:20270111\nRRULE:FREQ=DAILY", "2027-01-11 00:00",
			"DUE;VALUE=DATE:20270112 RRULE:FREQ=DAILY", "2027-01-12 00:00"},
		{"overdue for weeks", "DTSTART;VALUE=DATE:20261201\nDUE;VALUE=DATE:20261202\nRRULE:FREQ=WEEKLY\nSTATUS:IN-PROCESS", "2026-12-02 00:00",
			"DTSTART;VALUE=DATE:20270112 DUE;VALUE=DATE:20270113 RRULE:FREQ=WEEKLY STATUS:NEEDS-ACTION", "2027-01-13 00:00"},
		{"over the change of clocks", "DTSTART;TZID=Europe/Prague:20270301T080000\nDUE;TZID=Europe/Prague:20270301T090000\nRRULE:FREQ=MONTHLY",
			"2027-03-01 09:00", "DTSTART;TZID=Europe/Prague:20270401T080000 DUE;TZID=Europe/Prague:20270401T090000 RRULE:FREQ=MONTHLY",
			"2027-04-01 09:00"},
		{"some times", "DUE:20270111T070000Z\nRRULE:FREQ=DAILY;COUNT=3", "2027-01-11 08:00",
			"DUE:20270112T070000Z RRULE:FREQ=DAILY;COUNT=2", "2027-01-12 08:00"},
		{"the last time", "DUE;VALUE=DATE:20270111\nRRULE:FREQ=DAILY;UNTIL=20270111", "2027-01-11 00:00",
			"DUE;VALUE=DATE:20270111 RRULE:FREQ=DAILY;UNTIL=20270111 STATUS:COMPLETED", ""},
		{"only with a beginning", "DTSTART;VALUE=DATE:20270111\nRRULE:FREQ=WEEKLY", "2027-01-11 00:00",
			"DTSTART;VALUE=DATE:20270118 RRULE:FREQ=WEEKLY", "2027-01-18 00:00"},
		{"a date is left out", "DUE;VALUE=DATE:20270111\nRRULE:FREQ=DAILY\nEXDATE;VALUE=DATE:20270112", "2027-01-11 00:00",
			"DUE;VALUE=DATE:20270113 RRULE:FREQ=DAILY", "2027-01-13 00:00"},
		{"each hour, which is not expanded", "DUE:20270111T070000Z\nRRULE:FREQ=HOURLY", "2027-01-11 08:00",
			"DUE:20270111T070000Z RRULE:FREQ=HOURLY STATUS:COMPLETED", ""},
		{"of a date that is too long ago", "DUE;VALUE=DATE:16000101\nRRULE:FREQ=DAILY", "1600-01-01 00:00",
			"DUE;VALUE=DATE:16000101 RRULE:FREQ=DAILY STATUS:COMPLETED", ""},
		{"as Thunderbird does it",
			"DTSTART;VALUE=DATE:20270108\nDUE;VALUE=DATE:20270108\nRRULE:FREQ=DAILY\n---\nRECURRENCE-ID;VALUE=DATE:20270109\nSTATUS:COMPLETED",
			"2027-01-11 00:00", "DTSTART;VALUE=DATE:20270108 DUE;VALUE=DATE:20270108 RRULE:FREQ=DAILY STATUS:COMPLETED " +
				"RECURRENCE-ID;VALUE=DATE:20270109 DTSTART;VALUE=DATE:20270111 DUE;VALUE=DATE:20270111 STATUS:COMPLETED " +
				"RECURRENCE-ID;VALUE=DATE:20270111", "2027-01-12 00:00"},
	} {
		task := todoOf(t, x.lines+"\nX-OTHER;X-A=b:kept\nBEGIN:VALARM\nTRIGGER;VALUE=DATE-TIME:20270111T060000Z\nEND:VALARM")
		if got := task.Due.Format("2006-01-02 15:04"); got != x.due {
			t.Errorf("%s: due %s, want %s", x.name, got, x.due)
		}
		task.tick(now)
		if got := has(task.data, props); got != x.want {
			t.Errorf("%s:\ngot  %s\nwant %s", x.name, got, x.want)
		}
		if !strings.Contains(string(task.data.Bytes()), "X-OTHER;X-A=b:kept") {
			t.Errorf("%s: what is not known here is lost", x.name)
		}
		again, _ := readTodo(task.data, task.home, now)
		if again.Over != (x.next == "") || !again.Over && again.Due.Format("2006-01-02 15:04") != x.next {
			t.Errorf("%s: then over %v, due %s, want %q", x.name, again.Over, again.Due, x.next)
		}
		if again.Over {
			again.reopen(now)
			if again.event.IsOver() {
				t.Errorf("%s: it cannot be opened again", x.name)
			}
		}
	}
}

func TestAnAlarmMovesWithItsTask(t *testing.T) {
	const alarm = "\nBEGIN:VALARM\nTRIGGER;VALUE=DATE-TIME:20270301T070000Z\nEND:VALARM"
	x := todoOf(t, "DUE;TZID=Europe/Prague:20270301T090000\nRRULE:FREQ=MONTHLY"+alarm)
	x.tick(now)
	if got := x.series.Sub[0].Value("TRIGGER"); got != "20270401T060000Z" {
		t.Errorf("the alarm is at %s", got)
	}
}

func TestATaskIsWrittenAsItWasButForTheChange(t *testing.T) {
	at := func(x *todo, s string) time.Time {
		d, err := time.ParseInLocation("2006-01-02 15:04", s, x.home)
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	const props = "SUMMARY DTSTART DUE DURATION RRULE PRIORITY"
	for _, x := range []struct {
		name, lines string
		change      func(*todo, *task)
		want        string
	}{
		{"nothing", "DTSTART:20270110T070000Z\nDURATION:PT1H\nPRIORITY:3", func(*todo, *task) {},
			"SUMMARY:Water DTSTART:20270110T070000Z DURATION:PT1H PRIORITY:3"},
		{"a first due date", "PRIORITY:1", func(x *todo, k *task) { k.Due, k.Priority = at(x, "2027-01-12 00:00"), 0 },
			"SUMMARY:Water DUE;VALUE=DATE:20270112"},
		{"a later day", "DTSTART;VALUE=DATE:20270110\nDUE;VALUE=DATE:20270112", func(x *todo, k *task) { k.Due = at(x, "2027-01-20 00:00") },
			"SUMMARY:Water DTSTART;VALUE=DATE:20270118 DUE;VALUE=DATE:20270120"},
		{"a time", "DTSTART;VALUE=DATE:20270112\nDUE;VALUE=DATE:20270112",
			func(x *todo, k *task) { k.Due, k.Timed = at(x, "2027-01-12 15:00"), true },
			"SUMMARY:Water DTSTART;TZID=Europe/Prague:20270112T150000 DUE;TZID=Europe/Prague:20270112T150000"},
		{"no date", "DUE;VALUE=DATE:20270112\nRRULE:FREQ=DAILY", func(_ *todo, k *task) { k.Due, k.Repeats = time.Time{}, "" }, "SUMMARY:Water"},
		{"it repeats", "DUE;VALUE=DATE:20270112", func(_ *todo, k *task) { k.Repeats = "week" },
			"SUMMARY:Water DTSTART;VALUE=DATE:20270112 DUE;VALUE=DATE:20270112 RRULE:FREQ=WEEKLY"},
		{"it repeats no more", "DUE;VALUE=DATE:20270112\nRRULE:FREQ=DAILY\n---\nRECURRENCE-ID;VALUE=DATE:20270112\nSTATUS:COMPLETED",
			func(_ *todo, k *task) { k.Repeats = "" }, "SUMMARY:Water DUE;VALUE=DATE:20270113"},
		{"from Tuesdays to Thursdays", "DUE;VALUE=DATE:20270112\nRRULE:FREQ=WEEKLY;BYDAY=TU",
			func(x *todo, k *task) { k.Due = at(x, "2027-01-14 00:00") },
			"SUMMARY:Water DTSTART;VALUE=DATE:20270114 DUE;VALUE=DATE:20270114 RRULE:FREQ=WEEKLY;BYDAY=TH"},
		{"text stays text", "DUE;VALUE=DATE:20270112", func(_ *todo, k *task) { k.Title = "a;b\r\nDUE:1" },
			`SUMMARY:a\;b\nDUE:1 DUE;VALUE=DATE:20270112`},
	} {
		task := todoOf(t, x.lines)
		is := task.task
		x.change(task, &is)
		task.change(is, now)
		if got := has(task.data, props); got != x.want {
			t.Errorf("%s:\ngot  %s\nwant %s", x.name, got, x.want)
		}
		again, ok := readTodo(task.data, task.home, now)
		if !ok || !again.Due.Equal(is.Due) || again.Timed != is.Timed || again.Repeats != is.Repeats || again.Priority != is.Priority {
			t.Errorf("%s: read again %+v, want %+v", x.name, again.task, is)
		}
	}
}
