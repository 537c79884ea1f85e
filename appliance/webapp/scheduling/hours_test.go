package scheduling

import (
	"encoding/hex"
	"fmt"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/freebusy"
)

func TestOffHours(t *testing.T) {
	const mondays, sundays = 1 << time.Monday, 1 << time.Sunday
	for _, tt := range []struct {
		hours WorkingHours
		day   time.Time
		want  string // in UTC
	}{
		{WorkingHours{mondays, 9 * 60, 17 * 60, "America/New_York"}, monday, "00:00-14:00 22:00-00:00 "},
		{WorkingHours{mondays, 9 * 60, 17 * 60, "America/New_York"}, monday.AddDate(0, 0, 14), "00:00-13:00 21:00-00:00 "},
		{WorkingHours{mondays, 8 * 60, 18 * 60, "Pacific/Auckland"}, monday, "05:00-00:00 "},
		{WorkingHours{sundays, 22 * 60, 6 * 60, "UTC"}, monday, "06:00-00:00 "},
		{WorkingHours{sundays, 8 * 60, 18 * 60, "UTC"}, monday, "00:00-00:00 "},
		{WorkingHours{mondays, 8 * 60, 1 << 30, "UTC"}, monday, ""},
		{WorkingHours{}, monday, ""},
	} {
		hours, _ := tt.hours.Resolve()
		got := ""
		for _, off := range OffHours(hours, freebusy.Interval{Start: tt.day, End: tt.day.AddDate(0, 0, 1)}) {
			got += fmt.Sprintf("%s-%s ", off.Start.UTC().Format("15:04"), off.End.UTC().Format("15:04"))
		}
		if got != tt.want {
			t.Errorf("%v: %q", tt.hours, got)
		}
	}
}

func TestOriginalWorkingHoursAreRead(t *testing.T) {
	data, _ := hex.DecodeString("a401183e021901e0031904380463555443")
	var h WorkingHours
	err := cbor.Unmarshal(data, &h)
	if hours, _ := h.Resolve(); err != nil || hours != freebusy.Office(hours.Zone) || h.Zone != "UTC" {
		t.Errorf("%v, %v", hours, err)
	}
}

// Another office publishes the hours, so they can have any value.
func FuzzOffHours(f *testing.F) {
	f.Add(uint8(0x3e), 480, 1080, "Europe/Prague")
	f.Add(uint8(0xff), 150, 150, "Australia/Lord_Howe")
	f.Add(uint8(0), -1, 1<<30, "../UTC")
	f.Fuzz(func(t *testing.T, days uint8, from, to int, zone string) {
		hours, _ := WorkingHours{days, from, to, zone}.Resolve()
		last, end := monday, monday.AddDate(0, 2, 0)
		for _, off := range OffHours(hours, freebusy.Interval{Start: monday, End: end}) {
			if off.Start.Before(last) || !off.End.After(off.Start) || off.End.After(end) {
				t.Fatalf("%v after %v", off, last)
			}
			last = off.End
		}
	})
}
