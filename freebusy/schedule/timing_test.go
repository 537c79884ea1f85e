package schedule

import (
	"testing"
	"time"

	"posthouse/freebusy/ical"
)

func TestSeriesWithoutAStartHasNoRest(t *testing.T) {
	series := ical.New("VEVENT")
	series.Set("RRULE", "FREQ=DAILY;UNTIL=20270110T000000Z")
	object := ical.New("VCALENDAR", series)
	c := &Calendar{Zone: time.UTC}
	if rest := c.Rest(object, object, "next"); rest != nil {
		t.Errorf("the rest is %v", rest)
	}
}
