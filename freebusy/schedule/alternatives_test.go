package schedule

import (
	"slices"
	"testing"
	"time"

	"posthouse/freebusy"
)

func TestAlternativesAreNearestToTheRequestedTime(t *testing.T) {
	span := func(day, from, to int) freebusy.Interval {
		return freebusy.Interval{Start: time.Date(2027, 1, day, from, 0, 0, 0, prague), End: time.Date(2027, 1, day, to, 0, 0, 0, prague)}
	}
	for _, tt := range []struct {
		taken freebusy.Interval
		want  []string
	}{
		{span(8, 15, 16), []string{"Fri 13:00", "Fri 14:00", "Fri 16:00"}},
		{span(8, 9, 18), []string{"Fri 08:00", "Mon 14:00", "Mon 15:00"}},
		{span(8, 0, 24*14), nil},
	} {
		var got []string
		for _, free := range nearestTimes([]freebusy.Busy{{Interval: tt.taken}}, span(8, 0, 24*14), span(8, 15, 16), testRoom.Hours) {
			got = append(got, free.Start.In(prague).Format("Mon 15:04"))
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("taken %v: %v, want %v", tt.taken, got, tt.want)
		}
	}
}
