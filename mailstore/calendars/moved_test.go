package calendars_test

import (
	"strings"
	"testing"
	"time"

	"posthouse/freebusy/editing"
	"posthouse/freebusy/ical"
)

func TestMessageAboutAMovedDateFollowsItWhenItsSeriesMoves(t *testing.T) {
	january := func(day, hour int) editing.Time {
		return editing.Time{Start: time.Date(2027, 1, day, hour, 0, 0, 0, time.UTC), Length: time.Hour}
	}
	for _, name := range []string{"all", "following", "following, for a guest of that date"} {
		t.Run(name, func(t *testing.T) {
			w := newOffice(t)
			save := func(name string, o *ical.Component) {
				w.later += time.Minute
				w.must(w.write("eva@x", name, string(o.Bytes())))
			}
			o, err := ical.Parse([]byte(strings.Replace(event("1", 10, "eva@x", "jan@x"), "DURATION", "RRULE:FREQ=WEEKLY;COUNT=5\r\nDURATION", 1)))
			if err != nil {
				t.Fatal(err)
			}
			moved := editing.Detach(o, time.UTC, january(25, 10).Start)
			editing.SetEventTime(o, moved, time.UTC, january(26, 10))
			if strings.Contains(name, "guest") {
				o.Events()[0].Del("ATTENDEE")
			}
			save("1.ics", o)
			w.post()
			message := ical.New("REQUEST", moved.Clone()).Bytes()

			move := editing.Move{Date: january(18, 10).Start, Was: january(18, 10), Is: january(18, 12)}
			if name == "all" {
				editing.PlanMove(o, time.UTC, move).Apply()
				save("1.ics", o)
			} else {
				rest := editing.Split(o, time.UTC, move.Date)
				editing.StartNewPart(o, rest, "2")
				editing.PlanMove(rest, time.UTC, move).Apply()
				save("1.ics", o)
				save("2.ics", rest)
			}
			w.post()

			stored := strings.Join(w.data("jan@x"), "")
			if !strings.Contains(stored, "DTSTART:20270126T12") || strings.Contains(stored, "CANCELLED") {
				t.Errorf("the guest has %s", stored)
			}

			m := w.meeting("jan@x", message)
			if strings.Contains(name, "guest") { // without the series, nothing links the parts
				if m.Cancelled || !m.IsAbsent {
					t.Errorf("the message shows %+v", m)
				}
				return
			}
			if m.Cancelled || m.IsAbsent || !m.Open || !m.Changed || !m.Start.Equal(january(26, 12).Start) {
				t.Fatalf("the message shows %+v", m)
			}

			w.reply("jan@x", message, "DECLINED", "NEEDS-ACTION")
			organizers := strings.Join(w.data("eva@x"), "")
			if w.meeting("jan@x", message).Answer != "DECLINED" || strings.Count(organizers, "PARTSTAT=DECLINED") != 1 {
				t.Errorf("after the refusal, the organizer has %s", organizers)
			}
			if err := w.s.ReplyQuietly(t.Context(), people["jan@x"], message, "TENTATIVE"); err != nil {
				t.Errorf("a quiet reply: %v", err)
			}

			foreign := strings.ReplaceAll(string(message), "eva@x", "room@x")
			if m := w.meeting("jan@x", []byte(foreign)); m.Kept || m.Start.Hour() != 10 {
				t.Errorf("another organizer's message shows %+v", m)
			}

			if _, _, err := w.s.DeleteMessageEvents(t.Context(), people["jan@x"], message); err == nil {
				t.Error("a date that the guest may attend was removed")
			}
			w.reply("jan@x", message, "DECLINED", "TENTATIVE")
			_, _, err = w.s.DeleteMessageEvents(t.Context(), people["jan@x"], message)
			if err != nil || !w.meeting("jan@x", message).IsAbsent {
				t.Errorf("the date was not removed: %v", err)
			}
		})
	}
}
