package schedule

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
)

// activeTimes returns the starts of the occurrences that a calendar does not show as canceled.
func (w *company) activeTimes(who string) string {
	var times []string
	list, _ := orEmpty(w.objects[who]["1"]).Occurrences(w.now, w.now.Add(freebusy.Known), prague)
	for _, x := range list {
		if !isCanceled(x.Event) {
			times = append(times, x.Start.In(prague).Format("02.15"))
		}
	}
	return strings.Join(times, " ")
}

func TestGuestWhoLeavesASeriesKeepsOnlyTheException(t *testing.T) {
	for _, order := range [][]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
		for change, rest := range map[string]string{"removed": event(series, "ota@x"), "series deleted": ""} {
			t.Run(fmt.Sprint(change, order), func(t *testing.T) {
				w := newCompany(t)
				exception := date2(secondLater, "jan@x", "ota@x")
				w.must(w.put("eva@x", "1", event(series, "jan@x", "ota@x")+exception))
				w.hold = true
				w.must(w.put("eva@x", "1", rest+exception))
				w.release(func(i, _ int) int { // the guest's messages come first
					if i < len(order) {
						return order[i]
					}
					return i
				})
				if got := w.activeTimes("jan@x"); got != "18.15" {
					t.Errorf("the guest has %q", got)
				}
				w.edit("jan@x", "1", func(_ *ical.Component, all dates) { attendee(all[second], "jan@x").SetParam("PARTSTAT", "ACCEPTED") })
				if got := w.shows("eva@x", "1", "jan@x"); !strings.HasSuffix(got, second+" ACCEPTED 2.0") {
					t.Errorf("the organizer sees %q", got)
				}
				w.must(w.put("eva@x", "1", event(series, "jan@x", "ota@x")+exception))
				if got := w.activeTimes("jan@x"); got != "11.10 18.15 25.10 01.10" {
					t.Errorf("after a new invitation, the guest has %q", got)
				}
			})
		}
	}
}

func TestMessagesWhenAGuestLeavesASeries(t *testing.T) {
	w := newCompany(t)
	exception := date2(secondLater, "jan@x", "leaves@y", "stays@y")
	w.must(w.put("eva@x", "1", event(series+"\nSEQUENCE:3", "jan@x", "leaves@y", "stays@y")+exception))
	o, err := ical.Parse([]byte("BEGIN:VCALENDAR\n" + event(series, "stays@y") + exception + "END:VCALENDAR\n"))
	w.must(err)
	var got, stamps []string
	for _, m := range w.calendar("eva@x").Organize(w.objects["eva@x"]["1"], o) {
		text := m.To + " " + m.Method
		for _, e := range m.Data.Events() {
			text += fmt.Sprintf(" %s/%d/%s", e.Value("RECURRENCE-ID"), sequence(e), e.Value("STATUS"))
			stamps = append(stamps, stamped(e))
		}
		got = append(got, text)
	}
	want := []string{"jan@x CANCEL /3/CANCELLED", "jan@x REQUEST 20270118T100000/4/",
		"jan@x REQUEST /3/CANCELLED 20270118T100000/4/",
		"leaves@y CANCEL /3/CANCELLED", "leaves@y REQUEST 20270118T100000/4/",
		"stays@y REQUEST /3/ 20270118T100000/4/"} // without the new SEQUENCE, this guest's reply would look outdated
	if !slices.Equal(got, want) || len(slices.Compact(stamps)) != 1 {
		t.Errorf("messages:\n%s\nwant:\n%s\nwith one DTSTAMP: %s", strings.Join(got, "\n"), strings.Join(want, "\n"), stamps)
	}
}

func TestLateCancellationOfASeriesSparesALaterUpdate(t *testing.T) {
	w := newCompany(t)
	w.must(w.put("eva@x", "1", event(series, "jan@x")+date2(secondAt+"\nLOCATION:Here", "jan@x")))
	w.hold = true
	w.must(w.put("eva@x", "1", event(series)+date2(secondAt+"\nLOCATION:Here", "jan@x")))
	w.hold = false
	w.must(w.put("eva@x", "1", event(series)+date2(secondLater, "jan@x")))
	w.release(func(i, _ int) int { return i })
	if got := w.activeTimes("jan@x"); got != "18.15" {
		t.Errorf("the guest has %q", got)
	}
}

func TestRoomChecksTheLengthOfAPeriod(t *testing.T) {
	w := newCompany(t)
	w.must(w.put("ota@x", "2", byOta("2", event(secondLater, "room@x"))))
	w.must(w.put("eva@x", "1", event(monday+"\nRDATE;VALUE=PERIOD:"+second+"/PT2H", "room@x")))
	w.check("eva@x", "1", "room@x", "ACCEPTED 2.0")
	w.must(w.put("eva@x", "1", event(monday+"\nRDATE;VALUE=PERIOD:"+second+"/PT6H", "room@x")))
	w.check("eva@x", "1", "room@x", "ACCEPTED 2.0, "+second+" DECLINED 2.0")
	w.checkAgreement("eva@x", "1")
}
