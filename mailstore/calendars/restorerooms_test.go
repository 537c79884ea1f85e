package calendars_test

import (
	"strings"
	"testing"
)

// A room whose office was lost takes bookings in an empty mailbox until its backup is restored.
func TestRestoredSeriesYieldsToABookingMadeMeanwhile(t *testing.T) {
	backup, live, room := newOffice(t), newOffice(t), people["room@x"]
	backup.must(backup.write("eva@x", "1", roomRequest("1", "eva@x", "20270111T100000Z", "FREQ=WEEKLY")))
	backup.post()
	live.must(live.write("jan@x", "2", roomRequest("2", "jan@x", "20270201T100000Z", "")))
	live.post()
	for _, m := range []string{"eva@x", "room@x"} {
		if _, err := live.s.Restore(t.Context(), people[m], backup.rows, people[m]); err != nil {
			t.Fatal(err)
		}
	}
	ledgers := 0
	if err := live.rows.Scan("cal/"+room.String()+"/q/", func(string, []byte) bool { ledgers++; return true }); err != nil || ledgers != 2 {
		t.Errorf("%d ledgers for 2 bookings: %v", ledgers, err)
	}
	if err := live.s.ReindexArrivedRooms(t.Context()); err != nil {
		t.Fatal(err)
	}
	if texts := live.postAndRead(); len(texts) != 1 || !strings.HasPrefix(texts[0], "eva@x: Roo is unavailable on 1 February 2027") {
		t.Errorf("the organizer of the series is told %q", texts)
	}
	live.check("eva@x", "1 ACCEPTED 2.0 DECLINED 2.0")
}
