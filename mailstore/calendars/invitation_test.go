package calendars_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/calendars"
)

// part is an event as the calendar part of a message.
func part(method, event string) []byte {
	return []byte(strings.Replace(event, "BEGIN:VEVENT", "METHOD:"+method+"\r\nBEGIN:VEVENT", 1))
}

func (w *office) meeting(who string, data []byte) *schedule.Meeting {
	w.Helper()
	x, err := w.s.Meeting(people[who], data)
	if err != nil || x == nil {
		w.Fatal(x, err)
	}
	return x
}

func (w *office) reply(who string, data []byte, answer, before string) {
	w.Helper()
	if was, err := w.s.Reply(w.Context(), people[who], data, answer, ""); err != nil || was != before {
		w.Fatalf("%s says %s: before %q, %v", who, answer, was, err)
	}
	w.post()
}

func TestAnInvitationIsReadAndAnswered(t *testing.T) {
	w := newOffice(t)
	invitation := part("REQUEST", event("1", 10, "eva@x", "jan@x", "room@x"))
	w.must(w.write("eva@x", "1.ics", event("1", 10, "eva@x", "jan@x", "room@x")))
	w.post()
	x := w.meeting("jan@x", invitation)
	if !x.Open || !x.Kept || x.Changed || x.Answer != "NEEDS-ACTION" ||
		x.Title != "Planning" || x.Start.Hour() != 10 || x.Organiser.Address != "eva@x" {
		t.Errorf("%+v", x)
	}
	if len(x.Guests) != 1 || x.Guests[0].Address != "room@x" || x.Guests[0].Answer != "ACCEPTED" {
		t.Errorf("guests %+v", x.Guests)
	}
	if mine := w.meeting("eva@x", invitation); mine.Open {
		t.Error("the organiser is asked")
	}
	w.texts = nil
	w.reply("jan@x", invitation, "ACCEPTED", "NEEDS-ACTION")
	if w.accepted("eva@x", "1") != 2 || w.meeting("jan@x", invitation).Answer != "ACCEPTED" {
		t.Errorf("after the answer: %v, %v", w.all("eva@x"), w.all("jan@x"))
	}
	w.reply("jan@x", invitation, "NEEDS-ACTION", "ACCEPTED") // the reply is withdrawn
	if w.accepted("eva@x", "1") != 1 || w.meeting("jan@x", invitation).Answer != "NEEDS-ACTION" {
		t.Errorf("after it was taken back: %v, %v", w.all("eva@x"), w.all("jan@x"))
	}
	if len(w.texts) != 0 {
		t.Errorf("unexpected mail %q", w.texts)
	}

	w.must(w.write("eva@x", "1.ics", event("1", 14, "eva@x", "jan@x", "room@x")))
	w.post()
	if x = w.meeting("jan@x", invitation); !x.Changed || !x.Open || x.Start.Hour() != 14 {
		t.Errorf("after another time: %+v", x)
	}
	w.must(w.write("eva@x", "1.ics", ""))
	w.post()
	if x = w.meeting("jan@x", invitation); !x.Cancelled || x.Open {
		t.Errorf("after it was cancelled: %+v", x)
	}
	if _, err := w.s.Reply(t.Context(), people["jan@x"], invitation, "ACCEPTED", ""); !errors.Is(err, calendars.ErrNothingToAnswer) {
		t.Errorf("answered what is cancelled: %v", err)
	}
}

func TestReplyAddsAMissingEventToTheCalendar(t *testing.T) {
	const petra = "petra@else.net"
	w := newOffice(t)
	invitation := part("REQUEST", event("1", 10, petra, "jan@x"))
	if x := w.meeting("jan@x", invitation); x.Kept || !x.Open {
		t.Errorf("%+v", x)
	}
	if _, err := w.s.Reply(t.Context(), people["jan@x"], invitation, "TENTATIVE", ""); err != nil {
		t.Fatal(err)
	}
	w.send()
	if len(w.mails) != 1 || w.mails[0].To != petra || !strings.Contains(string(w.mails[0].Text), "Subject: Tentative: Planning") {
		t.Fatalf("sent: %v", w.mails)
	}
	w.mails = nil
	// A new time from another unverified sender is adopted when the user replies to it.
	later := part("REQUEST", strings.Replace(event("1", 15, petra, "jan@x"), "SUMMARY", "SEQUENCE:1\r\nSUMMARY", 1))
	if x := w.meeting("jan@x", later); !x.Open || x.Start.Hour() != 15 {
		t.Errorf("%+v", x)
	}
	w.reply("jan@x", later, "ACCEPTED", "NEEDS-ACTION")
	w.check("jan@x", "1 ACCEPTED")
	if x := w.meeting("jan@x", invitation); !x.Changed || x.Start.Hour() != 15 || x.Answer != "ACCEPTED" {
		t.Errorf("the first message: %+v", x)
	}
	if x := w.meeting("eva@x", invitation); x.Open || x.Answer != "" {
		t.Errorf("uninvited user: %+v", x)
	}
}

func TestOccurrenceKeepsItsOwnReply(t *testing.T) {
	w := newOffice(t)
	series := strings.Replace(event("1", 10, "eva@x", "jan@x"), "DURATION", "RRULE:FREQ=WEEKLY;COUNT=4\r\nDURATION", 1)
	w.must(w.write("eva@x", "1.ics", series))
	w.post()
	one := part("REQUEST", strings.NewReplacer("SUMMARY", "RECURRENCE-ID:20270118T100000Z\r\nSUMMARY", "20270111", "20270118").
		Replace(event("1", 10, "eva@x", "jan@x")))
	w.reply("jan@x", one, "DECLINED", "NEEDS-ACTION")
	w.reply("jan@x", part("REQUEST", series), "ACCEPTED", "NEEDS-ACTION")
	for _, who := range []string{"jan@x", "eva@x"} {
		all := strings.Join(w.all(who), " ")
		if got := []int{strings.Count(all, "ACCEPTED"), strings.Count(all, "DECLINED")}; !slices.Equal(got, []int{1, 1}) {
			t.Errorf("%s has %s", who, all)
		}
	}
	if x := w.meeting("jan@x", one); x.Answer != "DECLINED" || x.Start.Day() != 18 {
		t.Errorf("that date: %+v", x)
	}
}

func TestInvitationTextIncludesTheMeetingNotes(t *testing.T) {
	w := newOffice(t)
	w.must(w.write("eva@x", "1.ics",
		strings.Replace(event("1", 10, "eva@x", "jan@x"), "SUMMARY", `DESCRIPTION:Bring the plans\, please.\nEva`+"\r\nSUMMARY", 1)))
	w.send()
	if len(w.mails) != 1 || !strings.Contains(string(w.mails[0].Text), "\r\n\r\nBring the plans, please.\r\nEva\r\n") {
		t.Errorf("%s", w.mails)
	}
}

func TestOwnBookingIsAddedWithoutInvitingAnybody(t *testing.T) {
	w := newOffice(t)
	booking := part("REQUEST", event("1", 10, "eva@x", "radim@else.net"))
	if _, _, err := w.s.ApplyMessage(w.Context(), people["eva@x"], booking); err != nil {
		t.Fatal(err)
	}
	w.send()
	if x := w.meeting("eva@x", booking); !x.HasCopy || x.CanAdd || x.Open || len(w.mails) > 0 {
		t.Errorf("%+v, and %d messages", x, len(w.mails))
	}

	sent := event("2", 12, "eva@x", "jan@x")
	for _, data := range []string{sent, ""} {
		w.must(w.write("eva@x", "2.ics", data))
		if w.meeting("eva@x", part("REQUEST", sent)).CanAdd {
			t.Error("the invitation to the user's own meeting can be added")
		}
	}
}

func TestEventIsStoredWithoutAFileThatDoesNotFit(t *testing.T) {
	const petra = "petra@else.net"
	file := func(name string, size int) string {
		return ical.NewFile(name, "", make([]byte, size)).String() + "\r\n"
	}
	large := strings.Replace(event("1", 10, petra, "jan@x"), "SUMMARY", file("plan.pdf", 800<<10)+file("map.png", 1000)+"SUMMARY", 1)

	w := newOffice(t)
	w.arrives("jan@x", petra, "From: "+petra+"\r\nContent-Type: text/calendar\r\n\r\n"+string(part("REQUEST", large)), false, petra)
	_, stored, err := w.s.Find(people["jan@x"], "1")
	if stored == nil {
		t.Fatal("the event is missing:", err)
	}
	object, _ := ical.Parse(stored.Data)
	if omitted := object.Events()[0].OmittedFiles(); len(omitted) != 1 || omitted[0].FileName() != "plan.pdf" || object.FileBytes() != 1000 {
		t.Errorf("omitted %v, kept %d bytes", omitted, object.FileBytes())
	}

	if item, err := calendars.ParseMigrationItem(calendars.Calendar, []byte(large)); err != nil || !item.HasLostFile {
		t.Errorf("migration: %v, lost = %t", err, item.HasLostFile)
	}
	imported, _ := ical.ReadFile([]byte(large))
	if item, err := calendars.ParseFileEntry(slices.Collect(imported.Entries())[0]); err != nil || !item.HasLostFile {
		t.Errorf("import: %v, lost = %t", err, item.HasLostFile)
	}
	if fitting := strings.Replace(event("1", 10), "SUMMARY", file("a", 700<<10)+"SUMMARY", 1); string(ical.Fit([]byte(fitting))) != fitting {
		t.Error("an event that fits was changed")
	}
}
