package calendarfiles

import (
	"slices"
	"strings"
	"testing"
)

func TestUnrelatedEventsShareAUID(t *testing.T) {
	shifts, courses := calendarOf("Work", 1, "SUMMARY:Early shift\r\n"), calendarOf("Work", 1, "SUMMARY:First aid\r\n")
	f := newFixture(t)
	f.upload(archiveOf("a.ics", shifts, "b.ics", courses), "2 new events")
	f.press("do=import&in-0=calendar&in-1=calendar&update=yes", "2 events imported")
	f.press("do=undo")
	for _, file := range []string{shifts, courses} {
		f.upload(file, "1 new event")
		f.press("do=import&in-0=calendar&update=yes", "1 event imported")
	}
	f.upload(archiveOf("a.ics", courses, "b.ics", shifts), "2 entries are already in your calendars.")
	f.expectCalendars("Calendar 2", "Tasks 0")
}

func TestCalendarsOfAnArchiveShareTheMemoryLimit(t *testing.T) {
	f := newFixture(t)
	file := calendarOf(strings.Repeat(",", 400_000), 0, "")
	if f.upload(archiveOf(slices.Repeat([]string{"a.ics", file}, 5)...), "more than 220 MB of memory"); f.service.heldBytes != 0 {
		t.Errorf("%d bytes are still reserved", f.service.heldBytes)
	}
}
