package calendars_test

import (
	"bytes"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/mime"
)

const callLink = "https://meet.example.net/secret"

var agenda = bytes.Repeat([]byte("x"), 500<<10)

// inviteWithAgenda has Eva write a weekly meeting with a call and a file.
func inviteWithAgenda(t *testing.T, guests ...string) *office {
	w := newOffice(t)
	details := "RRULE:FREQ=WEEKLY;COUNT=9\r\nCONFERENCE:" + callLink + "\r\nDESCRIPTION:Plans\\n\\n" + callLink + "\r\n" +
		ical.NewFile("Pořad.pdf", "application/pdf", agenda).String() + "\r\nDURATION"
	w.must(w.write("eva@x", "1.ics", strings.Replace(event("1", 10, append([]string{"eva@x"}, guests...)...), "DURATION", details, 1)))
	return w
}

func (w *office) meetingIn(who string) (name string, object *ical.Component) {
	w.Helper()
	_, stored, err := w.s.Find(people[who], "1")
	if err != nil || stored == nil {
		w.Fatalf("%s lacks the meeting: %v", who, err)
	}
	object, err = ical.Parse(stored.Data)
	if err != nil {
		w.Fatal(err)
	}
	return stored.Name, object
}

func (w *office) editMeeting(who string, edit func(object *ical.Component)) {
	w.Helper()
	name, object := w.meetingIn(who)
	edit(object)
	w.must(w.write(who, name, string(object.Bytes())))
}

func addOverride(object *ical.Component, week int) *ical.Component {
	date := time.Date(2027, 1, 11+7*week, 10, 0, 0, 0, time.UTC)
	override := object.Single(object.Events()[0], ical.Stamp{Time: date, Zone: time.UTC})
	object.Sub = append(object.Sub, override)
	return override
}

// pendingParts returns the decoded parts of the pending messages to an address, by subtype.
func (w *office) pendingParts(to string) map[string]string {
	w.send()
	parts := map[string]string{}
	for _, m := range w.mails {
		structure, err := mime.Parse(bytes.NewReader(m.Text), int64(len(m.Text)))
		if err != nil {
			w.Fatal(err)
		}
		for queue := []*mime.Part{structure.Root}; m.To == to && len(queue) > 0; queue = slices.Concat(queue[1:], queue[0].Children) {
			content, err := io.ReadAll(queue[0].Open(bytes.NewReader(m.Text)))
			if err != nil {
				w.Fatal(err)
			}
			parts[queue[0].Subtype] = strings.ReplaceAll(string(content), "\r\n ", "")
		}
	}
	return parts
}

func TestFilesAndCallsReachOnlyGuests(t *testing.T) {
	w := inviteWithAgenda(t, "jan@x", "room@x", "pat@example.net")
	for _, guest := range []string{"jan@x", "pat@example.net"} {
		parts := w.pendingParts(guest)
		if parts["pdf"] != string(agenda) || !strings.Contains(parts["plain"], callLink) {
			t.Errorf("%s gets a file of %d bytes and the text %q", guest, len(parts["pdf"]), parts["plain"])
		}
	}
	id := ical.NewFile("", "", agenda).ContentID()
	external := w.pendingParts("pat@example.net")
	if !strings.Contains(external["calendar"], ":cid:"+id) || !strings.Contains(external["mixed"], "Content-ID: <"+id+">") {
		t.Errorf("the event does not name the file's part: %.2000s", external["calendar"])
	}
	w.post()

	secret := strings.Repeat("s", 26)
	if err := w.s.Publish(t.Context(), people["jan@x"], secret, calendars.Link{Calendar: "calendar", Details: true}); err != nil {
		t.Fatal(err)
	}
	published, err := w.s.Published(people["jan@x"], secret)
	if err != nil {
		t.Fatal(err)
	}
	feed, err := published.File("Jan", "Busy")
	if err != nil {
		t.Fatal(err)
	}
	_, booking := w.meetingIn("room@x")
	for _, text := range []string{string(feed), string(booking.Bytes())} {
		if strings.Contains(text, "secret") || strings.Contains(text, "ATTACH") || !strings.Contains(text, "DESCRIPTION:Plans\r\n") {
			t.Errorf("%.2000s", text)
		}
	}

	w.accept("jan@x", "1")
	w.post()
	w.editMeeting("eva@x", func(o *ical.Component) { o.Events()[0].Add(ical.NewFile("a.csv", "text/csv", []byte("1,2"))) })
	if got := w.pendingParts("pat@example.net")["csv"]; got != "1,2" {
		t.Errorf("a second file arrives as %q", got)
	}
}

func TestExceptionsShareTheFilesOfTheirSeries(t *testing.T) {
	w := inviteWithAgenda(t, "jan@x", "pat@example.net")
	w.post()
	w.editMeeting("jan@x", func(o *ical.Component) { addOverride(o, 1).All("ATTENDEE")[1].SetParam("PARTSTAT", "DECLINED") })
	w.post()
	w.editMeeting("eva@x", func(o *ical.Component) {
		override := addOverride(o, 2)
		override.Set("LOCATION", "Hall")
		override.Add(&ical.Property{Name: "ATTENDEE", Value: "mailto:anna@company.test"})
	})
	if size := len(w.pendingParts("jan@x")["calendar"]); size == 0 || size > 5000 {
		t.Errorf("a colleague's update has %d bytes", size)
	}
	if w.pendingParts("pat@example.net")["pdf"] != string(agenda) {
		t.Error("the external guest's update lacks the file")
	}
	w.post()

	check := func(want map[string]int) {
		t.Helper()
		for who, count := range want {
			_, object := w.meetingIn(who)
			got := bytes.Count(object.Bytes(), []byte("\nATTACH"))
			if got != count || object.FileBytes() != len(agenda) {
				t.Errorf("%s has %d attachments with %d bytes, want %d", who, got, object.FileBytes(), count)
			}
		}
	}
	check(map[string]int{"eva@x": 3, "jan@x": 3, "anna@company.test": 1})

	w.editMeeting("eva@x", func(o *ical.Component) { o.Events()[0].Del("ATTACH") })
	w.post()
	check(map[string]int{"eva@x": 2, "jan@x": 2, "anna@company.test": 1})
}

func TestFileOfACanceledDateMakesRoom(t *testing.T) {
	w := inviteWithAgenda(t, "jan@x")
	other := ical.NewFile("b", "", agenda[1:])
	for _, edit := range []func(*ical.Component){
		func(o *ical.Component) {
			addOverride(o, 1)
			o.Events()[0].Del("ATTACH")
		},
		func(o *ical.Component) {
			o.Sub = o.Sub[:1]
			o.Events()[0].Set("EXDATE", "20270118T100000Z")
		},
		func(o *ical.Component) { addOverride(o, 2).Add(other) },
	} {
		w.editMeeting("eva@x", edit)
		w.post()
	}
	if _, object := w.meetingIn("jan@x"); object.Files()[other.ContentID()] == nil {
		t.Error("the guest lacks the new file")
	}
}

func TestRepliesDoNotSendLargeFilesAgain(t *testing.T) {
	w := inviteWithAgenda(t, "jan@x", "anna@company.test", "david@company.test")
	w.post()
	before := len(w.had)
	w.accept("jan@x", "1")
	w.post()
	if count := len(w.had) - before; count != 1 {
		t.Errorf("one reply causes %d messages", count)
	}
}

func TestMinutesOfAPastMeetingArriveQuietly(t *testing.T) {
	w := newOffice(t)
	w.must(w.write("eva@x", "1.ics", event("1", 10, "eva@x", "jan@x")))
	w.post()
	w.texts = nil
	w.later = 30 * 24 * time.Hour

	w.editMeeting("eva@x", func(o *ical.Component) { o.Events()[0].Add(ical.NewFile("minutes.txt", "", []byte("x"))) })
	w.post()
	if _, object := w.meetingIn("jan@x"); object.FileBytes() != 1 || len(w.texts) > 0 {
		t.Errorf("the guest has the mail %q and the event:\n%s", w.texts, object.Bytes())
	}
}
