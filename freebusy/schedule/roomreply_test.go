package schedule

import "testing"

// The oldest releases apply the components of a reply in random order; see decision.answer.
func TestDeclinedDateIsStampedLaterThanItsSeries(t *testing.T) {
	w := withDeclinedDate(t)
	c := w.calendar("eva@x")
	stamps := map[string]string{}
	for _, e := range w.objects["eva@x"]["1"].Events() {
		room := c.attendee(e, "room@x")
		stamps[partstat(room)] = room.Param(replied)
	}
	if stamps["ACCEPTED"] == "" || stamps["DECLINED"] <= stamps["ACCEPTED"] {
		t.Errorf("the stamps of the room's answers: %v", stamps)
	}
}
