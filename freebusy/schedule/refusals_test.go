package schedule

import (
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/freebusy/editing"
	"posthouse/freebusy/ical"
)

// nthMonday returns the start of a date of the constant series. The first is 0.
func nthMonday(n int) time.Time { return time.Date(2027, 1, 11+7*n, 10, 0, 0, 0, prague) }

// postpone moves the series in o, whose date n was opened.
func postpone(o *ical.Component, n int, by time.Duration) {
	editing.PlanMove(o, prague, editing.Move{
		Date: nthMonday(n),
		Was:  editing.Time{Start: nthMonday(n), Length: time.Hour},
		Is:   editing.Time{Start: nthMonday(n).Add(by), Length: time.Hour},
	}).Apply()
}

// splitSeries continues Eva's series 1 as series 2 from date n on, as the web calendar and the store do.
func (w *company) splitSeries(n int, by time.Duration) {
	c := w.calendar("eva@x")
	old := w.objects["eva@x"]["1"]
	head := old.Clone()
	rest := editing.Split(head, prague, nthMonday(n))
	editing.StartNewPart(head, rest, "2")
	postpone(rest, n, by)

	messages := c.Organize(old, head)
	carried := c.Rest(old, head, "2")
	c.Renamed = true
	messages = append(messages, c.Organize(carried, rest)...)
	w.store("eva@x", "1", head)
	w.store("eva@x", "2", rest)
	w.send("eva@x", messages)
}

// wantResponses checks the initial of Jan's response to each date, in Eva's and in Jan's calendar.
func (w *company) wantResponses(want string) {
	w.t.Helper()
	for _, who := range []string{"eva@x", "jan@x"} {
		got := ""
		for _, uid := range []string{"1", "2"} {
			occurrences, _ := orEmpty(w.objects[who][uid]).Occurrences(w.now, w.now.AddDate(1, 0, 0), prague)
			for _, x := range occurrences {
				got += partstat(attendee(x.Event, "jan@x"))[:1]
			}
		}
		if got != want {
			w.t.Errorf("%s has Jan's responses as %s, want %s", who, got, want)
		}
	}
}

func TestNoEditTurnsARefusalIntoAnAcceptance(t *testing.T) {
	accepted := event(series, "jan@x PARTSTAT=ACCEPTED")
	refusals := map[string]string{
		"response": accepted + date2(secondAt, "jan@x PARTSTAT=DECLINED"),
		"deletion": event(series+secondOut, "jan@x PARTSTAT=ACCEPTED"),
	}
	editSeries := func(change func(*ical.Component)) func(*company) {
		return func(w *company) { w.edit("eva@x", "1", func(o *ical.Component, _ dates) { change(o) }) }
	}
	edits := map[string]struct {
		edit func(*company)
		want string
	}{
		"all are moved":             {editSeries(func(o *ical.Component) { postpone(o, 0, 15*time.Minute) }), "NNNN"},
		"all are moved by one week": {editSeries(func(o *ical.Component) { postpone(o, 0, 7*aDay) }), "DNNN"}, // the same time
		"the following are moved":   {func(w *company) { w.splitSeries(1, 15*time.Minute) }, "ANNN"},
		"a split keeps the time":    {func(w *company) { w.splitSeries(1, 0) }, "ADAA"},
		"an app drops the override": {func(w *company) { w.must(w.put("eva@x", "1", event(series+"\nLOCATION:Roof", "jan@x"))) }, "ADAA"},
		"the series is shortened and extended": {func(w *company) {
			w.must(w.put("eva@x", "1", event(strings.Replace(series, "COUNT=4", "COUNT=1", 1), "jan@x")))
			w.must(w.put("eva@x", "1", event(series, "jan@x")))
		}, "ADAA"},
		"the date is canceled and restored": {func(w *company) {
			w.must(w.put("eva@x", "1", event(series+secondOut, "jan@x")))
			w.must(w.put("eva@x", "1", event(series, "jan@x")))
		}, "ADAA"},
	}
	for how, refusal := range refusals {
		for name, x := range edits {
			for _, isLate := range []bool{false, true} {
				reply := map[bool]string{false: "arrived", true: "in transit"}[isLate]
				t.Run(how+"/"+name+"/"+reply, func(t *testing.T) {
					w := newCompany(t)
					w.must(w.put("eva@x", "1", event(series, "jan@x")))
					w.must(w.put("jan@x", "1", accepted))
					w.hold = isLate
					w.must(w.put("jan@x", "1", refusal))
					w.hold = false

					w.now = w.now.Add(time.Minute)
					x.edit(w)
					w.release(func(i, _ int) int { return i })
					w.wantResponses(x.want)
				})
			}
		}
	}
}

func TestRefusalOfASeriesInTransitReachesItsNewPart(t *testing.T) {
	w := newCompany(t)
	w.must(w.put("eva@x", "1", event(series, "jan@x")))
	w.must(w.put("jan@x", "1", event(series, "jan@x PARTSTAT=ACCEPTED")))
	w.hold = true
	w.must(w.put("jan@x", "1", event(series, "jan@x PARTSTAT=DECLINED")))
	w.splitSeries(2, 0)
	w.release(func(i, _ int) int { return i })
	w.wantResponses("DDDD")
}

func TestDateThatReturnsToItsSeriesIsNotAcceptedWithIt(t *testing.T) {
	w := newCompany(t)
	w.must(w.put("eva@x", "1", event(series, "jan@x")))
	w.must(w.put("jan@x", "1", event(series, "jan@x PARTSTAT=ACCEPTED")))
	w.must(w.put("eva@x", "1", event(series, "jan@x")+date2(secondLater, "jan@x")))
	w.must(w.put("eva@x", "1", event(series, "jan@x")))
	w.wantResponses("ANAA")
}

func TestGuestOfOneDateGetsNoCancellationWhenItMoves(t *testing.T) {
	for name, edit := range map[string]func(*company){
		"split": func(w *company) { w.splitSeries(1, time.Hour) },
		"all":   func(w *company) { w.edit("eva@x", "1", func(o *ical.Component, _ dates) { postpone(o, 0, time.Hour) }) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newCompany(t)
			w.must(w.put("eva@x", "1", event(series, "ota@x")+date2(secondAt, "ota@x", "jan@x")))
			edit(w)

			var got []string
			for _, object := range w.objects["jan@x"] {
				for _, e := range object.Events() {
					got = append(got, e.Value("DTSTART")+e.Value("STATUS"))
				}
			}
			if !slices.Equal(got, []string{"20270118T110000"}) || w.mailed["jan@x"] != 2 {
				t.Errorf("Jan has %q after %d messages", got, w.mailed["jan@x"])
			}
			w.heard("jan@x", "REQUEST", "REQUEST")
		})
	}
}
