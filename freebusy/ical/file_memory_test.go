package ical

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestOversizedSeriesIsRefusedBeforeParsing(t *testing.T) {
	for _, filler := range []string{strings.Repeat("X:\n", 5000), "X" + strings.Repeat(";", 5000) + ":\n"} {
		event := "BEGIN:VEVENT\nUID:1\nSUMMARY:Large\nDTSTART:20270107T080000Z\n" + filler + "END:VEVENT\n"
		f, err := ReadFile([]byte("BEGIN:VCALENDAR\n" + strings.Repeat(event, 70) + "BEGIN:VTODO\nUID:2\nEND:VTODO\nEND:VCALENDAR\n"))
		if err != nil {
			t.Fatal(err)
		}
		got := slices.Collect(f.Entries())
		if len(got) != 2 || got[0].Problem != TooLarge || got[0].Title != "Large" || got[1].Object == nil {
			t.Errorf("%d entries, the first with problem %q", len(got), got[0].Problem)
		}
	}
}

func TestOnlyDifferentTimeZonesCountTowardTheLimit(t *testing.T) {
	for different, want := range map[int]error{1: nil, 60: ErrInvalid} {
		var file []byte
		for i := range 60 {
			file = fmt.Appendf(file, "BEGIN:VCALENDAR\nBEGIN:VTIMEZONE\nTZID:%d\nRDATE:%s\nEND:VTIMEZONE\nEND:VCALENDAR\n",
				i%different, strings.Repeat(",", 10_000))
		}
		if _, err := ReadFile(file); !errors.Is(err, want) {
			t.Errorf("%d different time zones: %v", different, err)
		}
	}
}
