package activesync

import (
	"testing"
	"time"
)

func TestOnlyFinishedEventsLeaveThePeriod(t *testing.T) {
	since := time.Date(2030, time.February, 1, 0, 0, 0, 0, time.UTC)
	for line, want := range map[string]bool{
		"SUMMARY:no end":         true,
		"DTEND:20300101T110000Z": true,
		"DURATION:PT1H":          true,
		"DURATION:P40D":          false,
		"RRULE:FREQ=YEARLY":      false,
		"RDATE:20300301T100000Z": false,
	} {
		event := "BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:1\r\nDTSTART:20300101T100000Z\r\n" + line + "\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"
		if got := endsBefore([]byte(event), since); got != want {
			t.Errorf("%s: %t, want %t", line, got, want)
		}
	}
}
