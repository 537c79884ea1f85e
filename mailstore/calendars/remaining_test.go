package calendars_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
)

// An external guest's app would apply a later cancellation of the series to the remaining date too.
func TestSeriesIsCanceledBeforeItsRemainingDateIsRequested(t *testing.T) {
	for i := range 8 { // message IDs, which decide ties, depend on the UID
		w, uid := newOffice(t), fmt.Sprint("series", i)
		all := []string{"eva@x", "a@outside", "b@outside"}[:2+i%2]
		object := func(attendees ...string) string {
			series := strings.Replace(event(uid, 9, attendees...), "DURATION", "RRULE:FREQ=WEEKLY\r\nDURATION", 1)
			date := strings.Replace(event(uid, 15, all...), "DURATION", "RECURRENCE-ID:20270111T090000Z\r\nDURATION", 1)
			return strings.TrimSuffix(series, "END:VCALENDAR\r\n") + strings.TrimPrefix(date, "BEGIN:VCALENDAR\r\n")
		}
		w.must(w.write("eva@x", "a.ics", object(all...)))
		w.post()
		w.must(w.write("eva@x", "a.ics", object("eva@x")))
		w.send()
		var isCancellation []bool
		for _, m := range w.mails {
			if m.To == "a@outside" {
				isCancellation = append(isCancellation, bytes.Contains(m.Text, []byte("method=CANCEL")))
			}
		}
		if got := fmt.Sprint(isCancellation); got != "[true false]" {
			t.Errorf("%s: which messages are cancellations: %s", uid, got)
		}
	}
}
