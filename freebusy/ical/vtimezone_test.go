package ical

import (
	"testing"
	"time"
)

func TestGeneratedVTIMEZONE(t *testing.T) {
	from := time.Date(2027, 1, 4, 9, 0, 0, 0, time.UTC)
	for name, each := range map[string]bool{"Europe/Prague": true, "America/New_York": true, "Australia/Sydney": true, "Asia/Kolkata": false,
		"UTC": false, "Africa/Casablanca": false} {
		zone, err := time.LoadLocation(name)
		if err != nil {
			t.Fatal(err)
		}
		c := TimeZone("Nobody knows it", zone, from)
		if got := c.Sub[0].Get("RRULE") != nil; got != each {
			t.Errorf("%s: changes come each year: %t\n%s", name, got, c.Bytes())
		}
		again, err := Parse(New("", c).Bytes())
		if err != nil {
			t.Fatal(err)
		}
		years := 3
		if each {
			years = 20
		}
		read := again.Zone("Nobody knows it", nil)
		for at := from; at.Before(from.AddDate(years, 0, 0)); at = at.Add(time.Hour) {
			_, want := at.In(zone).Zone()
			if _, got := at.In(read).Zone(); got != want {
				t.Fatalf("%s at %s: %d, want %d\n%s", name, at, got, want, c.Bytes())
			}
		}
	}
}
