package calendars_test

import (
	"strings"
	"testing"
	"time"
)

// A room whose office was lost takes bookings in an empty mailbox until its backup is restored.
func TestBookingMadeMeanwhileYieldsToARestoredSeries(t *testing.T) {
	backup, live, room := newOffice(t), newOffice(t), people["room@x"]
	backup.must(backup.write("eva@x", "1", roomRequest("1", "eva@x", "20270111T100000Z", "FREQ=WEEKLY")))
	backup.post()
	live.later = time.Hour
	live.must(live.write("jan@x", "2", roomRequest("2", "jan@x", "20270201T100000Z", "")))
	live.post()
	if texts := live.restoreRoom(backup); len(texts) != 1 || !strings.HasPrefix(texts[0], "jan@x: Roo is unavailable: Planning") {
		t.Errorf("the refusals are %q", texts)
	}
	ledgers := 0
	if err := live.rows.Scan("cal/"+room.String()+"/q/", func(string, []byte) bool { ledgers++; return true }); err != nil || ledgers != 2 {
		t.Errorf("%d ledgers for 2 bookings: %v", ledgers, err)
	}
	live.check("eva@x", "1 ACCEPTED 2.0")
	live.check("jan@x", "2 ACCEPTED DECLINED 2.0")
}
