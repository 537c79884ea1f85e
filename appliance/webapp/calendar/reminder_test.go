package calendar

import (
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
)

func triggersOf(e *ical.Component) (triggers []string) {
	for _, alarm := range e.Sub {
		triggers = append(triggers, alarm.Value("TRIGGER"))
	}
	return triggers
}

func alarmLines(action, trigger string) string {
	return "\nBEGIN:VALARM\nACTION:" + action + "\nDESCRIPTION:Reminder\nTRIGGER" + trigger + "\nEND:VALARM"
}

func TestRemindersWithoutJavaScript(t *testing.T) {
	o := newOffice(t)
	o.putObject("a.ics", calendarOf("reminded", "DTSTART:20270504T080000Z\nDURATION:PT1H"+
		alarmLines("NONE", ";VALUE=DATE-TIME:19760401T005545Z")+
		alarmLines("DISPLAY", ":-P0DT0H10M0S")+alarmLines("EMAIL", ":-PT3H")+alarmLines("AUDIO", ";RELATED=END:-PT5M")+
		alarmLines("DISPLAY", ";VALUE=DATE-TIME:20270503T060000Z")))
	page := o.get(eventURL("a.ics", ""))
	for _, text := range []string{"10 minutes before", "3 hours before (email)", "5 minutes before the end", "Mon 3 May 2027, 08:00"} {
		if !strings.Contains(page, " selected>"+text+"<") {
			t.Errorf("the form does not show %q", text)
		}
	}
	for _, button := range []string{"add-reminder", "remove-reminder 2"} {
		f := form(page)
		f.Set("do", button)
		_, page, _ = o.send(Path+"/event", f)
	}
	o.post(Path+"/event", form(page))
	want := []string{"19760401T005545Z", "-P0DT0H10M0S", "-PT3H", "20270503T060000Z", "-PT1H"}
	if got := triggersOf(series(o.objectsOf("reminded")[0])); !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
}

func TestGuestsRemindersArePersonal(t *testing.T) {
	const people = "\nDURATION:PT1H\nSUMMARY:A\nORGANIZER:mailto:eva@x\nATTENDEE;PARTSTAT=NEEDS-ACTION:mailto:jan@x"
	const override = "\n---\nRECURRENCE-ID:20270511T080000Z\nDTSTART:20270511T120000Z" + people
	o := newOffice(t)
	o.who = jan
	o.putObject("a.ics", calendarOf("invitation", "DTSTART:20270504T080000Z\nRRULE:FREQ=WEEKLY"+people+override))
	want := []string{"-PT10M", "-P1D"}
	o.edit(eventURL("a.ics", ""), url.Values{"do": {"reminders"}, "reminder": want, "scope": {"one"}})
	before := o.objectsOf("invitation")[0]
	// The popover's buttons send no reminder fields.
	o.edit(eventURL("a.ics", ""), url.Values{"do": {"yes"}, "reminder": nil, "reminder-list": nil})
	accepted := o.objectsOf("invitation")[0]

	guest := &schedule.Calendar{Address: jan.Address, Zone: time.UTC, Now: now, Mine: func(a string) bool { return a == jan.Address }}
	replies, err := guest.Attend(before, accepted.Clone())
	if err != nil || len(replies) != 1 || strings.Contains(string(replies[0].Data.Bytes()), "VALARM") {
		t.Errorf("the reply: %v %v", replies, err)
	}
	update, err := ical.Parse([]byte(strings.ReplaceAll(calendarOf("invitation", "DTSTART:20270504T080000Z\nRRULE:FREQ=WEEKLY"+people+
		alarmLines("DISPLAY", ":-PT15M")+override), "SUMMARY:A", "SUMMARY:B\r\nSEQUENCE:1")))
	if err != nil {
		t.Fatal(err)
	}
	update.Set("METHOD", "REQUEST")
	updated := guest.Receive(accepted, update, func(a string) bool { return a == eva.Address }, true, false).Object
	if updated == nil || len(updated.Events()) != 2 {
		t.Fatal("the update was not applied")
	}
	for _, e := range updated.Events() {
		if got := triggersOf(e); !slices.Equal(got, want) || e.Value("SUMMARY") != "B" {
			t.Errorf("after the update: %s", e.Bytes())
		}
	}
}

func TestInvitationPageHasLinks(t *testing.T) {
	o := newOffice(t)
	o.putObject("a.ics", calendarOf("invitation", "DTSTART:20270504T080000Z\nRRULE:FREQ=WEEKLY\nORGANIZER:mailto:pat@example.net\n"+
		"ATTENDEE:mailto:eva@x\nLOCATION:https://meet.google.com/abc-defg-hij\n"+
		`DESCRIPTION:<b>Agenda</b><br><a href="https://example.net/notes">Notes</a><script>alert(1)</script>`))
	page := o.get(eventURL("a.ics", ""))
	for _, want := range []string{`class="btn main" href="https://meet.google.com/abc-defg-hij"`, `href="https://example.net/notes"`,
		"<b>Agenda</b>", "Weekly on Tuesday"} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %s", want)
		}
	}
	if strings.Contains(page, "alert(1)") || strings.Contains(page, "&lt;b&gt;") {
		t.Error(page)
	}
}
