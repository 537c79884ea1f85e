package schedule

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"posthouse/freebusy/ical"
)

// where returns the location of each date in a user's calendar.
func (w *company) where(who string) string {
	w.t.Helper()
	var out []string
	d := w.calendar(who).dates(w.objects[who]["1"])
	for _, k := range d.keys() {
		if who != "eva@x" && d[k].Get("LOCATION").Param(placedParam) != "" {
			w.t.Errorf("%s can read which room stands there", who)
		}
		out = append(out, d[k].Text("LOCATION"))
	}
	return strings.Join(out, "; ")
}

func TestAcceptingRoomBecomesLocation(t *testing.T) {
	guests := []string{"jan@x", "guest@else.net"}
	with := func(lines string, rooms ...string) string {
		return event(lines, append(slices.Clone(guests), rooms...)...)
	}
	for name, x := range map[string]struct {
		writes []string // saved by the organizer, in order
		want   string
		// The numbers of notifications. An external guest also gets one when a room is added or removed.
		loud, external int
	}{
		"an empty place":        {[]string{with(monday, "room@x")}, "Big room", 1, 1},
		"a place with a blank":  {[]string{with(monday+"\nLOCATION: ", "room@x")}, "Big room", 1, 1},
		"a place with a comma":  {[]string{with(monday, "attic@x")}, "The attic, left", 1, 1},
		"a place that is typed": {[]string{with(monday+"\nLOCATION:Lake", "room@x")}, "Lake", 1, 1},
		"no room":               {[]string{with(monday)}, "", 1, 1},
		"the program saves its older copy": {
			[]string{with(monday, "room@x"), with(monday+"\nSUMMARY:Plan", "room@x"), with(monday+"\nLOCATION:", "room@x")}, "Big room", 1, 1},
		"the program has read the place, without our mark": {
			[]string{with(monday, "room@x"), with(monday+"\nLOCATION:Big room", "room@x"), with(monday + "\nLOCATION:Big room")}, "", 1, 2},
		"another room": {
			[]string{with(monday, "room@x"), with(monday+"\nLOCATION:Big room", "attic@x")}, "The attic, left", 2, 2},
		"the second of two rooms": {
			[]string{with(monday, "room@x", "attic@x"), with(monday, "attic@x")}, "The attic, left", 2, 2},
		"the room that is the location is removed": {
			[]string{with(monday, "room@x"), with(monday, "room@x", "attic@x"), with(monday, "attic@x")}, "The attic, left", 2, 3},
		"an additional room":     {[]string{with(monday, "room@x"), with(monday, "room@x", "attic@x")}, "Big room", 1, 2},
		"a room is added later":  {[]string{with(monday), with(monday, "room@x")}, "Big room", 1, 2},
		"the room is given back": {[]string{with(monday, "room@x"), with(monday)}, "", 1, 2},
		"a person adds the floor, and gives the room back": {
			[]string{with(monday, "room@x"), with(monday+"\nLOCATION;X-POSTHOUSE-ROOM=room@x:Big room, 2nd floor", "room@x"),
				with(monday + "\nLOCATION;X-POSTHOUSE-ROOM=room@x:Big room, 2nd floor")}, "Big room, 2nd floor", 2, 3},
		"a place is typed where the room stood": {
			[]string{with(monday, "room@x"), with(monday+"\nLOCATION:Lake", "room@x"), with(monday + "\nLOCATION:Lake")}, "Lake", 2, 3},
		"another time, at which the room is free": {[]string{with(monday, "room@x"), with(later, "room@x")}, "Big room", 2, 2},
		"a series": {[]string{with(series, "room@x")}, "Big room", 1, 1},
		"one date of a series elsewhere": {
			[]string{with(series, "room@x"), with(series, "room@x") + date2(secondAt+"\nLOCATION:Lake", guests...)}, "Big room; Lake", 2, 2},
	} {
		t.Run(name, func(t *testing.T) {
			w := newCompany(t)
			for _, e := range x.writes {
				w.must(w.put("eva@x", "1", e))
			}
			for _, who := range []string{"eva@x", "jan@x"} {
				if got := w.where(who); got != x.want {
					t.Errorf("%s meets at %q, want %q", who, got, x.want)
				}
			}
			if w.mailed["jan@x"] != x.loud || len(w.inbox["jan@x"]) > x.loud || len(w.outbox) != x.external {
				t.Errorf("told %d %v %v, want %d and %d times", w.mailed["jan@x"], w.inbox["jan@x"], w.outbox, x.loud, x.external)
			}
		})
	}
}

func TestRoomDeclinesChangedTime(t *testing.T) {
	w := newCompany(t)
	w.must(w.put("ota@x", "2", strings.NewReplacer("eva@x", "ota@x", "UID:1", "UID:2").Replace(event(later, "room@x"))))
	w.must(w.put("eva@x", "1", event(monday, "jan@x", "room@x")))
	w.hold = true
	w.must(w.put("eva@x", "1", event(later, "jan@x", "room@x")))
	if got := w.where("eva@x"); got != "Big room" {
		t.Errorf("while the room is asked: %q", got)
	}
	w.release(func(i, _ int) int { return i })
	w.check("eva@x", "1", "room@x", "DECLINED 2.0")
	for _, who := range []string{"eva@x", "jan@x"} {
		if got := w.where(who); got != "" {
			t.Errorf("%s goes to %q", who, got)
		}
	}
}

// The guests of a company-wide meeting receive the location but not each other's responses.
func TestGuestsOfLargeMeetingReceiveLocation(t *testing.T) {
	w := newCompany(t)
	people := []string{"room@x"}
	for i := range MaxSharing + 1 {
		people = append(people, fmt.Sprintf("guest%d@x", i))
	}
	w.must(w.put("eva@x", "1", event(monday, people...)))
	if got := w.where("guest7@x"); got != "Big room" {
		t.Errorf("a guest goes to %q", got)
	}
	w.heard("guest7@x", "REQUEST")
}

func TestPastMeetingGetsNoLocation(t *testing.T) {
	w := newCompany(t)
	w.must(w.put("eva@x", "1", event("DTSTART:20261207T090000Z\nDTEND:20261207T100000Z", "room@x PARTSTAT=ACCEPTED")))
	if o := w.objects["eva@x"]["1"]; o.Events()[0].Get("LOCATION") != nil {
		t.Errorf("%s", o.Bytes())
	}
	// Nor does a meeting whose room the client invites itself.
	o, err := ical.Parse([]byte("BEGIN:VCALENDAR\n" + event(monday, "room@x SCHEDULE-AGENT=CLIENT;PARTSTAT=ACCEPTED") + "END:VCALENDAR\n"))
	if err != nil {
		t.Fatal(err)
	}
	w.calendar("eva@x").Organize(nil, o)
	if o.Events()[0].Get("LOCATION") != nil {
		t.Errorf("%s", o.Bytes())
	}
}

// A guest who accepts immediately saves a copy from before the room's reply.
func TestGuestsOlderCopyKeepsLocation(t *testing.T) {
	w := newCompany(t)
	w.must(w.put("eva@x", "1", event(monday, "jan@x", "room@x")))
	w.must(w.put("jan@x", "1", event(monday, "jan@x PARTSTAT=ACCEPTED", "room@x")))
	w.check("eva@x", "1", "jan@x", "ACCEPTED 2.0")
	if got := w.where("jan@x"); got != "Big room" {
		t.Errorf("jan goes to %q", got)
	}
}

func TestRoomIsMarkedRegardlessOfClientType(t *testing.T) {
	w := newCompany(t)
	w.must(w.put("eva@x", "1", event(monday, "jan@x", "room@x")))
	e := w.objects["eva@x"]["1"].Events()[0]
	if !ical.Person(attendee(e, "jan@x")) || ical.Person(attendee(e, "room@x")) {
		t.Errorf("%s", e.Bytes())
	}
}

func TestInvitationNamesTheRoomBeforeItAnswers(t *testing.T) {
	for _, tt := range []struct{ typed, rooms, colleague, external string }{
		{"", "room@x", "Big room", "Big room"},
		{"", "room@x attic@x", "Big room", "Big room; The attic, left"},
		{"Brno", "room@x", "Brno", "Brno; Big room"},
		{"big room 2nd floor", "room@x", "big room 2nd floor", "big room 2nd floor"},
	} {
		guests := append([]string{"jan@x", "guest@else.net"}, strings.Fields(tt.rooms)...)
		o, err := ical.Parse([]byte("BEGIN:VCALENDAR\n" + event(monday+"\nLOCATION:"+tt.typed, guests...) + "END:VCALENDAR\n"))
		if err != nil {
			t.Fatal(err)
		}
		got := map[string]string{}
		for _, m := range newCompany(t).calendar("eva@x").Organize(nil, o) {
			got[m.To] = m.Data.Events()[0].Text("LOCATION")
		}
		if got["jan@x"] != tt.colleague || got["guest@else.net"] != tt.external || o.Events()[0].Text("LOCATION") != tt.colleague {
			t.Errorf("%+v: %q", tt, got)
		}
	}
}

func TestColleaguesLearnWhoIsOptional(t *testing.T) {
	w := newCompany(t)
	w.must(w.put("eva@x", "1", event(monday, "jan@x")))
	w.must(w.put("eva@x", "1", event(monday, "jan@x ROLE=OPT-PARTICIPANT")))
	if role := attendee(w.objects["jan@x"]["1"].Events()[0], "jan@x").Param("ROLE"); role != "OPT-PARTICIPANT" || w.mailed["jan@x"] != 1 {
		t.Errorf("role %q after %d messages", role, w.mailed["jan@x"])
	}
}
