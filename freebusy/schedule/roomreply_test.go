package schedule

import (
	"slices"
	"testing"
)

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

func TestGuestsRepliesToASeriesAreNotSentToItsRoom(t *testing.T) {
	for timing, want := range map[string][]string{series: {"petr@x"}, monday: {"petr@x", "room@x"}} {
		w := newCompany(t)
		w.must(w.put("eva@x", "1", event(timing, "jan@x", "petr@x", "room@x")))
		var got []string
		for _, m := range w.calendar("eva@x").ShareAnswers(w.objects["eva@x"]["1"], []string{"jan@x"}) {
			got = append(got, m.To)
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("%q: updates go to %v, want %v", timing, got, want)
		}
	}
}
