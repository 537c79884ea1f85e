package push

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/users/accounts"
	"posthouse/freebusy"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// office has real stores, a clock that the test sets, and one user with one device.
type office struct {
	testing.TB
	*calendars.Store
	push  *Push
	user  *domain.User
	plan  plan
	now   time.Time
	reads int // how often the events were read
}

func (o *office) Reminders(m mesh.MailboxID, w freebusy.Interval, f func(calendars.Reminder)) error {
	o.reads++
	return o.Store.Reminders(m, w, f)
}

func newOffice(t testing.TB) *office {
	o := &office{TB: t, now: time.Date(2027, 1, 4, 9, 0, 0, 0, time.UTC)}
	now, journal := func() time.Time { return o.now }, journaltest.NewDisk(t).Open(t)
	store := rows.New(journal, now)
	if err := journal.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	o.Store = calendars.New(calendars.Deps{Rows: store, Now: now, Person: func(m mesh.MailboxID) (calendars.Person, bool) {
		return calendars.Person{Mailbox: m, Address: "eva@x", Zone: time.UTC, Mine: func(a string) bool { return a == "eva@x" }}, true
	}})
	o.user = &domain.User{Mailbox: mesh.MailboxID{1}, Attributes: map[string]string{accounts.PushDevices.Name + "1": `{"version":1}`}}
	hq := parttest.NewOffice(t)
	hq.Apply(&domain.SetSettings{Values: map[string]string{part.TimeZoneSetting.Name: "UTC"}})
	hq.Rows, hq.Env.Now = store, now
	o.push = &Push{waiting: map[string]*notification{}, h: hq.Host(),
		d: Deps{Calendars: func() Calendars { return o }, MeetingPath: time.Time.String,
			TaskPath: func(list, name string) string { return list + "/" + name }}}
	return o
}

// save stores an event in a calendar. Spaces separate its lines.
func (o *office) save(calendar, title, lines string, triggers ...string) {
	o.Helper()
	for _, trigger := range triggers {
		lines += " BEGIN:VALARM ACTION:DISPLAY TRIGGER" + trigger + " END:VALARM"
	}
	data := "BEGIN:VCALENDAR BEGIN:VEVENT UID:" + title + " SUMMARY:" + title + " " + lines + " END:VEVENT END:VCALENDAR "
	if _, err := o.Write(o.Context(), calendars.Write{Mailbox: o.user.Mailbox, Collection: calendar, Name: title,
		Data: []byte(strings.ReplaceAll(data, " ", "\r\n"))}); err != nil {
		o.Fatal(err)
	}
}

// expect checks each minute for some time, and compares the notifications that are sent.
func (o *office) expect(d time.Duration, want ...string) {
	o.Helper()
	var got []string
	for end := o.now.Add(d); o.now.Before(end); o.now = o.now.Add(time.Minute) {
		o.push.remindUser(o.Context(), o.user, &o.plan, o.now)
		for _, r := range o.push.waiting {
			o.push.sendOnce(o.Context(), o.user.Mailbox, r, func() outcome {
				n := r.note(i18n.All[0], choiceOf(o.user).ShowPreview)
				got = append(got, o.now.Format("02 15:04 ")+n.Title+": "+n.Text)
				return outcome{verdict: sent}
			})
		}
		clear(o.push.waiting)
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		o.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestRemindersOfTwoDays(t *testing.T) {
	o := newOffice(t)
	if err := o.Make(t.Context(), o.user.Mailbox, calendars.Collection{ID: "free", Kind: calendars.Calendar, Free: true}); err != nil {
		t.Fatal(err)
	}
	o.save("calendar", "Budget", "DTSTART:20270105T100000Z DURATION:PT1H", ":-P1D", ":PT0S", ";RELATED=END:-PT5M", ";RELATED=END:PT1H")
	o.save("calendar", "Daily", "DTSTART:20260105T130000Z DURATION:PT1H RRULE:FREQ=DAILY")
	o.save("calendar", "Doctor", "DTSTART:20270104T150000Z DURATION:PT1H CLASS:PRIVATE", ":-PT30M")
	o.save("calendar", "Fair", "DTSTART;VALUE=DATE:20270106 DURATION:P2D", ":-PT15H")
	o.save("free", "Birthday", "DTSTART;VALUE=DATE:20270105", ":PT8H")
	o.save("free", "Talk", "DTSTART:20270104T170000Z DURATION:PT1H")
	o.expect(48*time.Hour,
		"04 10:00 Budget: Starts on Tuesday, 5 January, 10:00 UTC",
		"04 12:50 Daily: Starts at 13:00",
		"04 14:30 Reminder: Starts at 15:00",
		"05 08:00 Birthday: All day on Tuesday, 5 January",
		"05 09:00 Fair: Wednesday, 6 January – Thursday, 7 January",
		"05 10:00 Budget: Starts at 10:00",
		"05 10:55 Budget: Ends at 11:00",
		"05 12:00 Budget: Ended at 11:00",
		"05 12:50 Daily: Starts at 13:00")
	if o.reads != 4 {
		t.Errorf("the events were read %d times in two days", o.reads)
	}
}

func TestRemindersFollowChanges(t *testing.T) {
	o := newOffice(t)
	o.save("calendar", "Budget", "DTSTART:20270104T120000Z DURATION:PT1H", ":-PT150M", ":-PT1H")
	o.expect(time.Hour, "04 09:30 Budget: Starts at 12:00")
	o.save("calendar", "Chat", "DTSTART:20270104T100500Z DURATION:PT1H") // at the last minute
	o.expect(10 * time.Minute)
	o.save("calendar", "Budget", "DTSTART:20270104T110000Z DURATION:PT1H", ":-PT150M", ":-PT1H", ":-PT5M") // two are overdue
	o.expect(10*time.Minute, "04 10:10 Budget: Starts at 11:00")
	o.now = o.now.Add(-15 * time.Minute) // the clock is corrected
	o.expect(20 * time.Minute)
	o.save("calendar", "Budget", "DTSTART:20270104T110000Z DURATION:PT1H STATUS:CANCELLED", ":-PT5M")
	o.expect(2 * time.Hour)
}

func TestRemindersAfterAnOutageWithoutPreviews(t *testing.T) {
	o := newOffice(t)
	o.user.Attributes[choiceKey.Name] = `{"version":1,"mail":"people","meetings":true,"show":false}`
	o.save("calendar", "Past", "DTSTART:20270104T083000Z DURATION:PT1H", ":-PT1H")
	o.save("calendar", "Soon", "DTSTART:20270104T090500Z DURATION:PT1H")
	o.save("calendar", "Later", "DTSTART:20270105T070000Z DURATION:PT1H", ":-P1D")
	o.expect(time.Minute, "04 09:00 A meeting starts at 09:05: ", "04 09:00 Reminder: Starts on Tuesday, 5 January, 07:00 UTC")
	o.plan = plan{} // another restart
	o.expect(time.Hour)
}

func TestPlanIsBounded(t *testing.T) {
	o := newOffice(t)
	var triggers []string
	for i := range 10 {
		triggers = append(triggers, fmt.Sprintf(":-PT%dM", i))
	}
	for i := range 12 {
		o.save("calendar", fmt.Sprint(i), "DTSTART:20270104T100000Z RRULE:FREQ=DAILY;BYHOUR=10,11,12,13,14,15,16,17,18,19", triggers...)
	}
	o.expect(time.Minute)
	if list := o.plan.reminders; len(list) != maxPlanned || list[0].At.Format("15:04") != "09:51" || o.plan.expires.Format("15") != "13" {
		t.Errorf("%d reminders until %v", len(list), o.plan.expires)
	}
}

func TestSentRowFormat(t *testing.T) {
	o := newOffice(t)
	m, store := o.user.Mailbox, o.push.h.Store.Rows()
	send := func(topic string, answer verdict) verdict {
		r := &notification{device: "0123456789ab", topic: topic, remindsAt: o.now}
		return o.push.sendOnce(t.Context(), m, r, func() outcome { return outcome{verdict: answer} }).verdict
	}
	send("pruned", sent)
	o.now = o.now.AddDate(0, 0, 30)
	send("retried", later)
	send(topicOf(calendars.Reminder{UID: "1", Interval: freebusy.Interval{Start: time.Unix(1800000000, 0)}}), sent)
	if err := store.Hold(t.Context(), part.SettingsRows(m)); err != nil || send("moving", sent) != later {
		t.Error("a reminder was sent during a move", err)
	}
	got := map[string]string{}
	err := store.Scan("rules/", func(key string, value []byte) bool { got[key] = string(value); return true })
	const key = "rules/01000000000000000000000000000000/push/sent/0123456789ab/meeting-04edce4a7f8950cbc3a2eaa9"
	if err != nil || !maps.Equal(got, map[string]string{key: "1801645200"}) {
		t.Error(got, err)
	}
}

// BenchmarkReminders measures one user with 2,000 events over four years and 20 weekly series.
func BenchmarkReminders(b *testing.B) {
	o := newOffice(b)
	for i := range 2020 {
		start := o.now.Add(time.Duration(i-1900) * 17 * time.Hour)
		lines := start.Format("DTSTART:20060102T150405Z") + start.Add(time.Hour).Format(" DTEND:20060102T150405Z")
		if i%101 == 0 {
			lines += " RRULE:FREQ=WEEKLY"
		}
		o.save("calendar", fmt.Sprint(i), lines, ":-PT15M")
	}
	o.push.remindUser(o.Context(), o.user, &o.plan, o.now)
	b.Run("unchanged", func(b *testing.B) {
		for b.Loop() {
			o.push.remindUser(o.Context(), o.user, &o.plan, o.now)
		}
	})
	b.Run("changed", func(b *testing.B) {
		for b.Loop() {
			o.push.remindUser(o.Context(), o.user, &plan{}, o.now)
		}
	})
	b.Run("busy times", func(b *testing.B) {
		for b.Loop() {
			if _, err := o.Busy(o.user.Mailbox, freebusy.Interval{Start: o.now, End: o.now.Add(minLife)}); err != nil {
				b.Fatal(err)
			}
		}
	})
}

// saveTask stores a task with one reminder. Spaces separate its lines.
func (o *office) saveTask(title, lines, trigger string) {
	o.Helper()
	data := "BEGIN:VCALENDAR BEGIN:VTODO UID:" + title + " SUMMARY:" + title + " " + lines +
		" BEGIN:VALARM ACTION:DISPLAY TRIGGER" + trigger + " END:VALARM END:VTODO END:VCALENDAR "
	w := calendars.Write{Mailbox: o.user.Mailbox, Collection: "tasks", Name: title, Data: []byte(strings.ReplaceAll(data, " ", "\r\n"))}
	if _, err := o.Write(o.Context(), w); err != nil {
		o.Fatal(err)
	}
}

func TestTaskReminders(t *testing.T) {
	o := newOffice(t)
	o.saveTask("Old", "DUE;VALUE=DATE:20270104", ";RELATED=END:-PT5H") // was due before the update
	o.saveTask("Rent", "DUE;VALUE=DATE:20270105", ";RELATED=END:PT8H")
	o.saveTask("Call", "DUE:20270104T150000Z", ";RELATED=END:-PT10M")
	o.saveTask("Idea", "PRIORITY:1", ";VALUE=DATE-TIME:20270104T085000Z")
	o.expect(7*time.Hour, "04 09:00 Idea: Task", "04 14:50 Call: Due on Monday, 4 January, 15:00 UTC")

	o.saveTask("Call", "DUE:20270104T170000Z STATUS:COMPLETED", ";RELATED=END:-PT10M")
	o.expect(24*time.Hour, "05 08:00 Rent: Due on Tuesday, 5 January")
}

func TestTaskRemindersSurviveAnOutageButNotAnUpdateOrImport(t *testing.T) {
	o := newOffice(t)
	const whenDue = ";RELATED=END:PT0S"
	o.saveTask("BeforeUpdate", "DUE:20270104T120000Z", whenDue)
	o.saveTask("Rent", "DUE:20270106T120000Z", whenDue)
	o.saveTask("Done", "DUE:20270106T120000Z STATUS:COMPLETED", whenDue)
	o.saveTask("Water", "DTSTART:20270106T130000Z DUE:20270106T130000Z RRULE:FREQ=DAILY;COUNT=3", whenDue)
	restartAfter := func(days int) { o.now, o.plan = o.now.AddDate(0, 0, days), plan{} }

	restartAfter(1) // the update
	o.expect(time.Hour)

	restartAfter(10)
	o.saveTask("Imported", "DUE:20270114T120000Z", whenDue)
	o.expect(time.Hour, "15 10:00 Rent: Due on Wednesday, 6 January, 12:00 UTC", "15 10:00 Water: Due on Friday, 8 January, 13:00 UTC")

	o.saveTask("Call", "DUE:20270116T120000Z", whenDue)
	restartAfter(5)
	o.expect(time.Hour, "20 11:00 Call: Due on Saturday, 16 January, 12:00 UTC")
	restartAfter(1)
	o.expect(time.Hour)
}
