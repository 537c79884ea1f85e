package items

import (
	"strings"
	"testing"
	"time"
)

func TestADeviceGetsEachDateOfARange(t *testing.T) {
	c := converter(V160, "UTC")
	event, err := c.ParseEvent([]byte(eventOf(
		"DTSTART:20270104T090000Z DURATION:PT1H RRULE:FREQ=WEEKLY;COUNT=4",
		"RECURRENCE-ID;RANGE=THISANDFUTURE:20270111T090000Z DTSTART:20270111T140000Z DURATION:PT1H",
	)))
	must(t, err)
	if event.IsOneItem() {
		t.Fatal("the protocol cannot express a range")
	}

	event.DeleteDate(time.Date(2027, 1, 11, 9, 0, 0, 0, time.UTC))
	var starts []string
	for _, date := range event.Dates(c.Now, c.Now.AddDate(1, 0, 0)) {
		item, _, err := event.Render(date)
		must(t, err)
		starts = append(starts, item.Text("StartTime"))
	}
	if got := strings.Join(starts, " "); got != "20270104T090000Z 20270118T140000Z 20270125T140000Z" {
		t.Errorf("the device gets %s", got)
	}
}
