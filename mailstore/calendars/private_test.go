package calendars_test

import (
	"os"
	"slices"
	"strings"
	"testing"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
)

func TestLinksAndFreeBusyHideEveryDateOfAPrivateSeries(t *testing.T) {
	w := newOffice(t)
	data, err := os.ReadFile("../davd/testdata/private-series.ics")
	if err != nil {
		t.Fatal(err)
	}
	w.must(w.write("eva@x", "1.ics", string(data)))
	w.publish(calendars.Link{Details: true})
	events, _, _ := w.published()
	if want := []string{"20270104T100000Z Obsazeno", "20270111T120000Z Obsazeno"}; !slices.Equal(events, want) {
		t.Errorf("the link shows %q, want %q", events, want)
	}
	busy, err := w.s.Busy(people["eva@x"], year)
	if err != nil || len(busy) != 3 || slices.ContainsFunc(busy, func(b freebusy.Busy) bool { return b.Title != "" }) {
		t.Errorf("free/busy: %v, %v", busy, err)
	}
}

func TestARoomHidesAMeetingThatBecomesPrivate(t *testing.T) {
	w := newOffice(t)
	public := event("1", 10, "eva@x", "room@x")
	for _, step := range []struct{ data, title, organizer string }{
		{public, "Planning", "eva@x"},
		{strings.Replace(public, "SUMMARY:", "CLASS:PRIVATE\r\nSUMMARY:", 1), "", ""},
	} {
		w.must(w.write("eva@x", "1.ics", step.data))
		w.post()
		if busy, err := w.s.Busy(people["room@x"], year); err != nil || len(busy) != 1 || busy[0].Title != step.title {
			t.Errorf("busy: %v, %v, want title %q", busy, err, step.title)
		}
		if booked, err := w.s.Booked(people["room@x"], year); err != nil || len(booked) != 1 || booked[0].Title != step.organizer {
			t.Errorf("booked: %v, %v, want organizer %q", booked, err, step.organizer)
		}
	}
}

func TestAnImportDoesNotReplaceAnEventWithItsRedactedCopy(t *testing.T) {
	w := newOffice(t)
	written, err := w.write("eva@x", "1.ics", strings.Replace(event("1", 10), "SUMMARY:", "CLASS:PRIVATE\r\nSUMMARY:", 1))
	w.must(written, err)
	redacted, _ := written.Object.ForColleagues()
	w.importFile(intoDefault, string(redacted.Data), calendars.ImportSkipped)
}

func FuzzPrivateObject(f *testing.F) {
	for _, class := range []string{"CLASS:PRIVATE", "class;x=y:secret", "C\r\n LA\n\tSS:PRIVATE", "\x01CLAſS:PRIVATE", "\n CLASS:PRIVATE",
		"CLASS:PUBLIC", "CLASS:PRIVATE\r\nnot a property"} {
		f.Add(class)
	}
	f.Fuzz(func(t *testing.T, lines string) {
		o := &calendars.Object{Data: []byte("BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:1\r\nSUMMARY:Dentist\r\n" + lines +
			"\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n")}
		shown, isRedacted := o.ForColleagues()
		data, err := ical.Parse(o.Data)
		if err != nil {
			if strings.HasPrefix(lines, "CLASS") && strings.Contains(string(shown.Data), "Dentist") {
				t.Errorf("unreadable data is shown: %q", shown.Data)
			}
			return
		}
		if isRedacted != data.HasPrivate() {
			t.Fatalf("redacted: %t, private: %t", isRedacted, data.HasPrivate())
		}
		again, err := ical.Parse(shown.Data)
		leaks := func(e *ical.Component) bool { return e.Private() && e.Text("SUMMARY") != "Busy" }
		if err == nil && slices.ContainsFunc(again.Events(), leaks) {
			t.Errorf("a private title is shown: %q", shown.Data)
		}
	})
}
