package calendar

import (
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/mailstore/calendars"
)

// taskForm stores a task with the given lines, and returns what a browser submits of its form.
func (o *office) taskForm(lines string) url.Values {
	o.Helper()
	data := "BEGIN:VCALENDAR\nBEGIN:VTODO\nUID:t\nSUMMARY:Rent\n" + lines + "\nEND:VTODO\nEND:VCALENDAR\n"
	w := calendars.Write{Mailbox: eva.Mailbox, Collection: "tasks", Name: "t.ics", Data: []byte(data)}
	if _, err := o.store.Write(o.Context(), w); err != nil {
		o.Fatal(err)
	}
	return formAt(o.get(TaskURL("tasks", "t.ics")), `action="/calendar/task"`)
}

func TestCompletingATaskKeepsWhatWasTyped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		o.does(o.taskForm("DUE;VALUE=DATE:20270112"), "tick", "note", "Paid in cash")
		wantTexts(t, o.written("tasks")[0], []string{"DESCRIPTION:Paid in cash", "STATUS:COMPLETED"})

		o.does(o.taskForm("STATUS:COMPLETED"), "reopen", "note", "It came back")
		wantTexts(t, o.written("tasks")[0], []string{"DESCRIPTION:It came back", "STATUS:NEEDS-ACTION"})

		o.does(o.taskForm("DUE;VALUE=DATE:20270112"), "tick", "due", "2027-01-31", "repeats", "month")
		wantTexts(t, o.written("tasks")[0], []string{"DUE;VALUE=DATE:20270228"})
	})
}

func TestTaskRemindersWithoutJavaScript(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		f := o.taskForm("BEGIN:VALARM\nACTION:DISPLAY\nTRIGGER;VALUE=DATE-TIME:20270120T080000Z\nEND:VALARM")
		f.Set("do", "add-reminder")
		f.Set("note", "Typed")
		code, page, _ := o.send(Path+"/task", f)
		f = formAt(page, `action="/calendar/task"`)
		if code != 200 || len(f["reminder"]) != 2 || f["reminder"][1] != "PT9H" || f.Get("note") != "Typed" {
			t.Fatalf("status %d with the form %v", code, f)
		}

		f.Set("do", "save")
		if code, page, _ := o.send(Path+"/task", f); code != 422 || !strings.Contains(alert(page), "needs a due date") {
			t.Errorf("without a due date: %d %s", code, alert(page))
		}

		o.does(f, "save", "due", "2027-01-21", "at", "15:00") // the reminder stays at 09:00
		wantTexts(t, o.written("tasks")[0], []string{"TRIGGER;RELATED=END:-PT6H", "20270120T080000Z"})
	})
}

func TestTasksAppearOnTheirDueDates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		o.taskForm("DUE;VALUE=DATE:20270111\nRRULE:FREQ=WEEKLY;COUNT=3")
		for query, want := range map[string]int{
			"day=2027-01-04":            0,
			"day=2027-01-11":            1,
			"day=2027-01-18":            1,
			"day=2027-02-01":            0,
			"day=2027-01-18&view=day":   1,
			"day=2027-01-11&view=month": 3,
			"day=2027-01-12&view=list":  2,
		} {
			if got := strings.Count(o.get(Path+"?"+query), `title="Task: Rent"`); got != want {
				t.Errorf("%s shows the task %d times, want %d", query, got, want)
			}
		}
	})
}

func TestTasksRepeatOnTheLastDayOfAShortMonth(t *testing.T) {
	for _, c := range []struct{ due, rule, wantRule, wantDates string }{
		{"20270131", "MONTHLY", "MONTHLY;BYMONTHDAY=-1", "2027-02-28 2027-03-31 2027-04-30 2027-05-31"},
		{"20270130", "MONTHLY", "MONTHLY;BYMONTHDAY=28,29,30;BYSETPOS=-1", "2027-02-28 2027-03-30"},
		{"20270129", "MONTHLY", "MONTHLY;BYMONTHDAY=28,29;BYSETPOS=-1", "2027-02-28 2027-03-29"},
		{"20270128", "MONTHLY", "MONTHLY", "2027-02-28 2027-03-28"},
		{"20270131", "MONTHLY;INTERVAL=3", "MONTHLY;INTERVAL=3;BYMONTHDAY=-1", "2027-04-30 2027-07-31"},
		{"20280229", "YEARLY", "YEARLY;BYMONTH=2;BYMONTHDAY=-1", "2029-02-28 2030-02-28 2031-02-28 2032-02-29"},
		{"20270131", "YEARLY", "YEARLY", "2028-01-31"},
	} {
		x := todoOf(t, "DUE;VALUE=DATE:"+c.due+"\nRRULE:FREQ="+c.rule)
		for want := range strings.FieldsSeq(c.wantDates) {
			x.tick(now)
			x, _ = readTodo(x.data, x.home, now)
			if got, rule := x.Due.Format(time.DateOnly), x.series.Value("RRULE"); got != want || rule != "FREQ="+c.wantRule {
				t.Errorf("%s from %s: due %s by %s, want %s by %s", c.rule, c.due, got, rule, want, c.wantRule)
			}
		}
	}
}

func TestTheSessionCheckOfTheFormsSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		_, rest, _ := strings.Cut(o.get(Path+"/event"), `data-session-check="`)
		path, _, _ := strings.Cut(rest, `"`)
		o.get(path) // fails the test unless the status is 200
	})
}
