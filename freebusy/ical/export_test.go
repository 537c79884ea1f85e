package ical

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestZoneHistoryMatchesTheZoneDatabase(t *testing.T) {
	now := time.Date(2027, 1, 4, 0, 0, 0, 0, time.UTC)
	for _, name := range []string{"Europe/Prague", "America/New_York", "America/Sao_Paulo", "Europe/Moscow",
		"Australia/Sydney", "Asia/Tokyo"} {
		zone, err := time.LoadLocation(name)
		if err != nil {
			t.Fatal(err)
		}
		definition := zoneHistory("Unknown name", zone, now)
		defined := New("", definition).Zone("Unknown name", time.UTC)
		for at := now.AddDate(-40, 0, 0); at.Year() < 2060; at = at.Add(71 * time.Hour) {
			if got, want := at.In(defined).Format(time.RFC3339), at.In(zone).Format(time.RFC3339); got != want {
				t.Fatalf("%s: %s, want %s\n%s", name, got, want, definition.Bytes())
			}
		}
	}
}

func customZoneFile(uid, offset string) []byte {
	return lines("BEGIN:VCALENDAR", "BEGIN:VEVENT", "UID:"+uid, "DTSTART;TZID=Customized Time Zone:20270104T080000", "END:VEVENT",
		"BEGIN:VTIMEZONE", "TZID:Customized Time Zone", "BEGIN:STANDARD", "DTSTART:16010101T000000", "TZOFFSETFROM:"+offset,
		"TZOFFSETTO:"+offset, "END:STANDARD", "END:VTIMEZONE", "END:VCALENDAR")
}

func TestExportKeepsZonesWithOneNameApart(t *testing.T) {
	describe := func(data []byte, w *FileWriter) (all []string) {
		f, err := ReadFile(data)
		if err != nil {
			t.Fatal(err)
		}
		for entry := range f.Entries() {
			start, _ := entry.Object.Stamp(entry.Object.Events()[0].Get("DTSTART"), time.UTC)
			all = append(all, start.UTC().Format("15:04 ")+entry.Object.Fingerprint())
			if w != nil {
				w.Write(entry.Object)
			}
		}
		return all
	}
	var out bytes.Buffer
	w := NewFileWriter(&out, "Work", time.Date(2027, 1, 4, 0, 0, 0, 0, time.UTC))
	want := describe(slices.Concat(customZoneFile("1", "+0100"), customZoneFile("2", "-0500"), customZoneFile("3", "-0500"),
		lines("BEGIN:VCALENDAR", "BEGIN:VEVENT", "UID:4", "DTSTART;TZID=Asia/Tokyo:20270104T100000", "END:VEVENT", "END:VCALENDAR")), w)
	w.Close()
	got := describe(out.Bytes(), nil)
	if !slices.Equal(got, want) || got[0][:5] != "07:00" || got[1][:5] != "13:00" ||
		bytes.Count(out.Bytes(), []byte("BEGIN:VTIMEZONE")) != 3 {
		t.Errorf("got %q, want %q:\n%s", got, want, &out)
	}
}

func TestEveryEntryOfAFileIsAccountedFor(t *testing.T) {
	event := func(more ...string) string {
		return strings.Join(slices.Concat([]string{"BEGIN:VEVENT", "DTSTART:20270107T080000Z"}, more, []string{"END:VEVENT"}), "\r\n")
	}
	file := string(lines("Exported on Monday", "BEGIN:VCALENDAR",
		event("BEGIN:VALARM", "UID:alarm", "END:VALARM", "UID:fol", " ded", "SUMMARY:A"),
		event("UID:folded", "SUMMARY:A", "BEGIN:VALARM", "END:VALARM"),
		"BEGIN:VEVENT", "UID:open", "SUMMARY:B",
		event("SUMMARY:C", "LOCATION:Here"), event("SUMMARY:C", "LOCATION:There", "no property"),
		"BEGIN:VEVENT", "SUMMARY:D", "DTSTART:7.1.2027", "END:VEVENT",
		"BEGIN:VFREEBUSY", "SUMMARY:E", "END:VFREEBUSY", "BEGIN:VTODO", "SUMMARY:F", "END:VTODO",
		event("DESCRIPTION:"+strings.Repeat("x", MaxSize)), "END:VCALENDAR", "\x1a"))
	want := []string{"3 A  false", "12 A duplicate false", "19  malformed true", "22 C  false", "27 C  true", "33 D start false",
		"37 E kind false", "40 F  false", "43  large false"}
	for _, lineEnd := range []string{"\r\n", "\n", "\r"} {
		f, err := ReadFile([]byte(strings.ReplaceAll(file, "\r\n", lineEnd)))
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for e := range f.Entries() {
			got = append(got, fmt.Sprintf("%d %s %s %t", e.Line, e.Title, e.Problem, e.HasInvalidLines))
		}
		if !slices.Equal(got, want) {
			t.Errorf("with %q: %q, want %q", lineEnd, got, want)
		}
	}
}

func TestTrailingSpacesDoNotHideATimeZone(t *testing.T) {
	f, err := ReadFile(bytes.ReplaceAll(customZoneFile("1", "-0500"), []byte("\r\n"), []byte(" \r\n")))
	if err != nil {
		t.Fatal(err)
	}
	o := slices.Collect(f.Entries())[0].Object
	if start, _ := o.Stamp(o.Events()[0].Get("DTSTART"), time.UTC); UTC(start.Time) != "20270104T130000Z" {
		t.Errorf("the event starts at %s", start.UTC())
	}
}
