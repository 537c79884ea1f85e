package calendars_test

import (
	"strings"
	"testing"

	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/calendars"
)

func TestOrganizerSeesTheCommentOfAReply(t *testing.T) {
	w := newOffice(t)
	invitation := part("REQUEST", event("1", 10, "eva@x", "jan@x"))
	w.must(w.write("eva@x", "1.ics", event("1", 10, "eva@x", "jan@x")))
	w.post()
	said := func() string {
		t.Helper()
		o, err := w.s.Object(people["eva@x"], calendars.DefaultCalendar, "1.ics")
		if err != nil {
			t.Fatal(err)
		}
		data, err := ical.Parse(o.Data)
		if err != nil {
			t.Fatal(err)
		}
		for _, a := range data.Events()[0].All("ATTENDEE") {
			if ical.Address(a) == "jan@x" {
				return a.Param("PARTSTAT") + " " + schedule.CommentBy(a)
			}
		}
		return ""
	}
	for _, x := range [][3]string{
		{"ACCEPTED", "Yes, \"but\" I come\r\nat 10; <b>", `ACCEPTED Yes, "but" I come at 10; <b>`},
		{"ACCEPTED", "at 11 ^n", "ACCEPTED at 11 ^n"},
		{"TENTATIVE", "", "TENTATIVE "},
		{"DECLINED", strings.Repeat("ř", 300), "DECLINED " + strings.Repeat("ř", 199) + "…"},
	} {
		if _, err := w.s.Reply(t.Context(), people["jan@x"], invitation, x[0], x[1]); err != nil {
			t.Fatal(err)
		}
		w.post()
		if got := said(); got != x[2] {
			t.Errorf("%q says %q", x[1], got)
		}
	}
}

func TestCancellationIncludesItsReason(t *testing.T) {
	w := newOffice(t)
	w.must(w.write("eva@x", "1.ics", event("1", 10, "eva@x", "jan@x")))
	w.post()
	w.must(w.s.Write(t.Context(), calendars.Write{Mailbox: people["eva@x"], Collection: calendars.DefaultCalendar, Name: "1.ics",
		Comment: "The hall\nis flooded"}))
	if text, m := w.reads("jan@x"); !strings.Contains(text, "\nComment: The hall is flooded") || !m.Cancelled {
		t.Errorf("%+v\n%s", m, text)
	}
}

// The reply for the occurrence is the same as that for the series.
func TestCommentAppliesOnlyToItsOccurrence(t *testing.T) {
	w := newOffice(t)
	series := strings.Replace(event("1", 10, "eva@x", "jan@x"), "DURATION", "RRULE:FREQ=WEEKLY;COUNT=4\r\nDURATION", 1)
	w.must(w.write("eva@x", "1.ics", series))
	w.post()
	w.reply("jan@x", part("REQUEST", series), "ACCEPTED", "NEEDS-ACTION")
	one := strings.Replace(event("1", 10, "eva@x", "jan@x"), "DURATION", "RECURRENCE-ID:20270125T100000Z\r\nDURATION", 1)
	one = strings.ReplaceAll(one, "20270118", "20270125")
	if _, err := w.s.Reply(t.Context(), people["jan@x"], part("REQUEST", one), "ACCEPTED", "I come at 11"); err != nil {
		t.Fatal(err)
	}
	w.post()
	data, err := ical.Parse([]byte(w.data("eva@x")[0]))
	if err != nil || len(data.Events()) != 2 {
		t.Fatal(data, err)
	}
	said(t, data, "I come at 11")

	// The occurrence is now an exception, and the reply is the same again.
	if _, err := w.s.Reply(t.Context(), people["jan@x"], part("REQUEST", one), "ACCEPTED", "No, at 12"); err != nil {
		t.Fatal(err)
	}
	w.post()
	if data, err = ical.Parse([]byte(w.data("eva@x")[0])); err != nil {
		t.Fatal(err)
	}
	said(t, data, "No, at 12")
}

// said checks that jan@x has commented on the series' only exception, and on nothing else.
func said(t *testing.T, series *ical.Component, comment string) {
	t.Helper()
	for _, e := range series.Events() {
		want := ""
		if e.Get("RECURRENCE-ID") != nil {
			want = comment
		}
		for _, a := range e.All("ATTENDEE") {
			if got := schedule.CommentBy(a); ical.Address(a) == "jan@x" && got != want {
				t.Errorf("%s says %q, not %q", e.Value("RECURRENCE-ID"), got, want)
			}
		}
	}
}

// A phone does not limit the length of a note.
func TestLongCommentIsMailedInFull(t *testing.T) {
	w := newOffice(t)
	meeting := event("1", 10, "eva@x", "jan@x")
	w.must(w.write("eva@x", "1.ics", meeting))
	w.post()

	note := strings.Repeat("And more. ", 50) + "The end."
	if _, err := w.s.Reply(t.Context(), people["jan@x"], part("REQUEST", meeting), "DECLINED", note); err != nil {
		t.Fatal(err)
	}
	if text, _ := w.reads("eva@x"); !strings.Contains(text, note) {
		t.Errorf("the message says:\n%s", text)
	}
}
