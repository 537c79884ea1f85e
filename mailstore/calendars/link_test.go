package calendars_test

import (
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/rows"
)

var secret = strings.Repeat("A", 26)

func (w *office) publish(l calendars.Link) {
	w.Helper()
	l.Calendar = "calendar"
	if err := w.s.Publish(w.Context(), people["eva@x"], secret, l); err != nil {
		w.Fatal(err)
	}
}

// published returns what the link shows: the events with their start and title.
func (w *office) published() (events []string, text, version string) {
	w.Helper()
	x, err := w.s.Published(people["eva@x"], secret)
	if err != nil {
		w.Fatal(err)
	}
	data, err := x.File("Eva, Nová", "Obsazeno")
	if err != nil {
		w.Fatal(err)
	}
	c, err := ical.Parse(data)
	if err != nil || c.Text("X-WR-CALNAME") != "Eva, Nová" {
		w.Fatalf("%v\n%s", err, data)
	}
	for _, e := range c.Events() {
		events = append(events, e.Value("DTSTART")+" "+e.Text("SUMMARY")+e.Value("STATUS"))
	}
	slices.Sort(events)
	return events, string(data), x.Version
}

func TestLinkGrantsReadAccess(t *testing.T) {
	w, eva := newOffice(t), people["eva@x"]
	one := func(uid string, hour int, more string) {
		t.Helper()
		w.must(w.write("eva@x", uid+".ics", strings.Replace(event(uid, hour, "eva@x"), "END:VEVENT", more+"END:VEVENT", 1)))
	}
	one("open", 9, "LOCATION;X-ROOM=1234;X-KEY=1234:Hall\r\nDESCRIPTION:Bring it\r\nX-PHONE:1234\r\n")
	one("private", 11, "CLASS:PRIVATE\r\nLOCATION:Doctor\r\n")
	one("free", 12, "TRANSP:TRANSPARENT\r\n")
	one("off", 13, "STATUS:CANCELLED\r\n")
	w.must(w.write("jan@x", "no.ics", event("no", 14, "jan@x", "eva@x", "petr@example.net")))
	w.post()
	w.must(w.write("eva@x", "no.ics", strings.Replace(event("no", 14, "jan@x", "eva@x", "petr@example.net"), "ATTENDEE:mailto:eva@x",
		"ATTENDEE;PARTSTAT=DECLINED:mailto:eva@x", 1)))

	w.publish(calendars.Link{})
	times, text, version := w.published()
	day := times[0][:9]
	if want := []string{day + "090000Z Obsazeno", day + "110000Z Obsazeno"}; !slices.Equal(times, want) {
		t.Errorf("busy at %q, want %q", times, want)
	}
	for _, more := range []string{"Planning", "Hall", "open", "petr"} {
		if strings.Contains(text, more) {
			t.Errorf("%q is told:\n%s", more, text)
		}
	}

	w.publish(calendars.Link{Details: true, For: "Petr"})
	events, text, second := w.published()
	if want := []string{day + "090000Z Planning", day + "110000Z Obsazeno", day + "120000Z Planning"}; !slices.Equal(events, want) {
		t.Errorf("events %q, want %q", events, want)
	}
	if !strings.Contains(text, "LOCATION:Hall\r\nDESCRIPTION:Bring it\r\n") || second == version {
		t.Errorf("%s: %s", second, text)
	}
	for _, more := range []string{"Doctor", "1234", "ATTENDEE", "ORGANIZER", "petr", "jan"} {
		if strings.Contains(text, more) {
			t.Errorf("%q is told:\n%s", more, text)
		}
	}
	one("new", 16, "")
	if _, _, third := w.published(); third == second {
		t.Error("a new event did not change the version")
	}

	all, err := w.s.Links(eva)
	if err != nil || len(all) != 1 {
		t.Fatal(all, err)
	}
	for id, l := range all {
		if l.For != "Petr" || strings.Contains(id, secret) {
			t.Errorf("%s %+v", id, l)
		}
		if _, err := w.s.Published(people["jan@x"], secret); !errors.Is(err, calendars.ErrNoCollection) {
			t.Errorf("it opens another one's calendar: %v", err)
		}
		if err := w.s.Unpublish(t.Context(), eva, id); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := w.s.Published(eva, secret); !errors.Is(err, calendars.ErrNoCollection) {
		t.Errorf("it has ended: %v", err)
	}
}

func TestALinkEndsWithItsCalendar(t *testing.T) {
	w, eva := newOffice(t), people["eva@x"]
	c := calendars.Collection{ID: "club", Kind: calendars.Calendar, Name: "Club"}
	make := func() {
		t.Helper()
		if err := w.s.Make(t.Context(), eva, c); err != nil {
			t.Fatal(err)
		}
	}
	make()
	if err := w.s.Publish(t.Context(), eva, secret, calendars.Link{Calendar: "club"}); err != nil {
		t.Fatal(err)
	}
	if err := w.s.Drop(t.Context(), eva, "club"); err != nil {
		t.Fatal(err)
	}
	make()
	if _, err := w.s.Published(eva, secret); !errors.Is(err, calendars.ErrNoCollection) {
		t.Errorf("it leads to the next calendar of that name: %v", err)
	}
	for _, bad := range []struct {
		secret string
		calendars.Link
	}{{"short", calendars.Link{Calendar: "club"}}, {secret, calendars.Link{Calendar: "contacts"}}, {secret,
		calendars.Link{Calendar: "none"}}} {
		if w.s.Publish(t.Context(), eva, bad.secret, bad.Link) == nil {
			t.Errorf("%+v is taken", bad)
		}
	}
	for i := range calendars.MaxLinks {
		if err := w.s.Publish(t.Context(), eva, fmt.Sprintf("%s%d", secret, i), calendars.Link{Calendar: "club"}); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.s.Publish(t.Context(), eva, secret, calendars.Link{Calendar: "club"}); !errors.Is(err, calendars.ErrTooMany) {
		t.Errorf("one more: %v", err)
	}
}

// Two clients use the same name for different time zones.
func TestTimeZonesWithTheSameNameStaySeparate(t *testing.T) {
	w := newOffice(t)
	for uid, offset := range map[string]string{"a": "+0100", "b": "+0500", "c": "+0100"} {
		w.must(w.write("eva@x", uid+".ics", "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VTIMEZONE\r\nTZID:Ours\r\nBEGIN:STANDARD\r\n"+
			"DTSTART:19700101T000000\r\nTZOFFSETFROM:"+offset+"\r\nTZOFFSETTO:"+offset+"\r\nEND:STANDARD\r\nEND:VTIMEZONE\r\n"+
			"BEGIN:VEVENT\r\nUID:"+uid+"\r\nDTSTAMP:20270104T090000Z\r\nDTSTART;TZID=Ours:20270105T120000\r\nSUMMARY:"+uid+
			"\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"))
	}
	w.publish(calendars.Link{Details: true})
	_, text, _ := w.published()
	c, err := ical.Parse([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	hours := map[string]int{}
	for _, e := range c.Events() {
		s, _ := c.Stamp(e.Get("DTSTART"), time.UTC)
		hours[e.Value("SUMMARY")] = s.Time.UTC().Hour()
	}
	if hours["a"] != 11 || hours["b"] != 7 || hours["c"] != 11 || strings.Count(text, "BEGIN:VTIMEZONE") != 2 {
		t.Errorf("%v\n%s", hours, text)
	}
}

// firstLink is a Link as written by version 1.
const firstLink = "a4016863616c656e64617202f5036450657472041a6b2b4d80"

func TestVersion1LinkIsReadable(t *testing.T) {
	w, eva := newOffice(t), people["eva@x"]
	row, err := hex.DecodeString(firstLink)
	if err != nil {
		t.Fatal(err)
	}
	const id = "7e9d8f0a"
	if err := w.rows.Update(t.Context(), "test", func(tx *rows.Tx) error {
		tx.Put("cal/"+eva.String()+"/l/"+id, row)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	all, err := w.s.Links(eva)
	want := calendars.Link{Calendar: "calendar", Details: true, For: "Petr", Made: time.Unix(1798000000, 0)}
	if got := all[id]; err != nil || !got.Made.Equal(want.Made) || got.Calendar != want.Calendar || !got.Details || got.For != want.For {
		t.Errorf("%+v %v", all, err)
	}
}
