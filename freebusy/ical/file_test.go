package ical

import (
	"errors"
	"strings"
	"testing"
)

func lines(l ...string) []byte { return []byte(strings.Join(l, "\r\n") + "\r\n") }

func TestFeedIsSplitIntoObjects(t *testing.T) {
	f, err := ReadFile(lines("\ufeffBEGIN:VCALENDAR", "VERSION:2.0", "X-WR-CALNAME:School of ", " Brno", "METHOD:PUBLISH",
		"BEGIN:VTIMEZONE", "TZID:Here", "BEGIN:STANDARD", "DTSTART:19700101T000000", "TZOFFSETFROM:+0100", "TZOFFSETTO:+0100", "END:STANDARD",
		"END:VTIMEZONE",
		"BEGIN:VEVENT", "UID:1", "DTSTART;TZID=Here:20270104T080000", "RRULE:FREQ=DAILY;COUNT=3", "SUMMARY:Lessons",
		"BEGIN:VALARM", "ACTION:AUDIO", "TRIGGER:-PT10M", "END:VALARM", "END:VEVENT",
		"BEGIN:VEVENT", "UID:2", "DTSTART;VALUE=DATE:20270106", "SUMMARY:Trip", "DESCRIPTION:With a line", "that is no property", "END:VEVENT",
		"BEGIN:VEVENT", "UID:1", "RECURRENCE-ID;TZID=Here:20270105T080000", "DTSTART;TZID=Here:20270105T090000", "SUMMARY:Later", "END:VEVENT",
		"BEGIN:VEVENT", "DTSTART:20270107T080000Z", "SUMMARY:Nameless", "END:VEVENT",
		"BEGIN:VEVENT", "UID:2", "DTSTART;VALUE=DATE:20270108", "SUMMARY:Another trip", "END:VEVENT",
		"BEGIN:VEVENT", "UID:3", "SUMMARY:Never", "END:VEVENT",
		"BEGIN:VTODO", "UID:4", "SUMMARY:Not here", "END:VTODO", "END:VCALENDAR"))
	if err != nil {
		t.Fatal(err)
	}
	if name := f.Calendar.Text("X-WR-CALNAME"); name != "School of Brno" {
		t.Errorf("it is called %q", name)
	}
	got := map[string]string{}
	f.Objects(func(uid string, o *Component) bool {
		again, err := Parse(o.Bytes())
		if err != nil {
			t.Fatal(err)
		}
		if is, kind, err := again.Object(); is != uid || kind != "VEVENT" || err != nil {
			t.Errorf("%s is %s %s: %v", uid, is, kind, err)
		}
		what := ""
		for _, c := range again.Sub {
			what += c.Name + " " + c.Text("SUMMARY") + ";"
			if len(c.Sub) > 0 && c.Name == "VEVENT" {
				t.Errorf("%s rings", uid)
			}
		}
		got[what] = uid
		return true
	})
	for _, want := range []string{"VTIMEZONE ;VEVENT Lessons;VEVENT Later;", "VEVENT Trip;", "VEVENT Another trip;", "VEVENT Nameless;"} {
		if got[want] == "" {
			t.Errorf("there is no %q", want)
		}
	}
	if len(got) != 4 || got["VEVENT Trip;"] != "2" {
		t.Errorf("objects: %q", got)
	}
}

func TestIncompleteCalendarIsRejected(t *testing.T) {
	for what, text := range map[string][]byte{
		"nothing": nil, "a page": lines("<!DOCTYPE html>", "<title>BEGIN:VCALENDAR</title>"), "a contact": lines("BEGIN:VCARD", "END:VCARD"),
		"a part": lines("BEGIN:VCALENDAR", "BEGIN:VEVENT", "DTSTART:20270107T080000Z", "END:VEVENT"),
		"less":   lines("BEGIN:VCALENDAR", "BEGIN:VEVENT", "END:VCALENDAR"),
	} {
		if _, err := ReadFile(text); !errors.Is(err, ErrInvalid) {
			t.Errorf("%s: %v", what, err)
		}
	}
}

func FuzzReadFile(f *testing.F) {
	f.Add(lines("BEGIN:VCALENDAR", "BEGIN:VEVENT", "UID:1", "DTSTART;TZID=\"x:20270107T080000Z", "END:VEVENT", "END:VCALENDAR"))
	f.Add(lines("BEGIN:VCALENDAR", "BEGIN:VEVENT", "DTSTART:20270107T080000Z", "BEGIN:VEVENT", "END:VEVENT", "END:VEVENT", "END:VCALENDAR"))
	f.Fuzz(func(t *testing.T, b []byte) {
		file, err := ReadFile(b)
		if err != nil {
			return
		}
		seen := map[string]bool{}
		file.Objects(func(uid string, o *Component) bool {
			data, err := Parse(o.Bytes())
			if err != nil {
				t.Fatalf("%v\n%s", err, o.Bytes())
			}
			if is, _, err := data.Object(); err != nil || seen[is] {
				t.Fatalf("%q: %v, twice: %v", is, err, seen[is])
			}
			seen[uid] = true
			return true
		})
	})
}
