package schedule

import (
	"os"
	"strings"
	"testing"
	"time"

	"posthouse/freebusy/ical"
)

const (
	fromSecond = "RECURRENCE-ID;RANGE=THISANDFUTURE:" + second + "\n"
	third      = "20270125T090000Z"
)

// checkBusy compares the days and hours at which a user is busy.
func (w *company) checkBusy(who, want string) {
	w.t.Helper()
	busy, err := orEmpty(w.objects[who]["1"]).Busy(w.now, prague, is(who))
	var got []string
	for _, b := range busy {
		got = append(got, b.Start.In(prague).Format("02.15"))
	}
	if err != nil || strings.Join(got, " ") != want {
		w.t.Errorf("%s is busy at %v (%v), want %s", who, got, err, want)
	}
}

// change saves a changed copy of a user's event 1.
func (w *company) change(who string, f func(object *ical.Component)) {
	w.t.Helper()
	object := w.objects[who]["1"].Clone()
	f(object)
	var text string
	for _, sub := range object.Sub {
		text += string(sub.Bytes())
	}
	w.must(w.put(who, "1", text))
}

func secondDateID() time.Time { return time.Date(2027, 1, 18, 10, 0, 0, 0, prague) }

func TestGuestsAndRoomsFollowARange(t *testing.T) {
	const allMoved = "11.10 18.15 25.15 01.15"
	booked := event(series, "jan@x", "room@x")
	moved := event(fromSecond+secondLater, "jan@x", "room@x")
	for name, test := range map[string]struct {
		versions []string
		want     string
	}{
		"new":         {[]string{booked + moved}, allMoved},
		"added":       {[]string{booked, booked + moved}, allMoved},
		"range added": {[]string{booked + date2(secondLater, "jan@x", "room@x"), booked + moved}, allMoved},
		"removed":     {[]string{booked + moved, booked}, "11.10 18.10 25.10 01.10"},
		"only until":  {[]string{booked, booked + event(fromSecond+secondLater)}, "11.10"},
		"canceled":    {[]string{booked, booked + event(fromSecond+secondAt+"\nSTATUS:CANCELLED", "jan@x", "room@x")}, "11.10"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newCompany(t)
			for _, version := range test.versions {
				w.must(w.put("eva@x", "1", version))
			}
			w.checkBusy("jan@x", test.want)
			w.checkBusy("room@x", test.want)
			if len(w.refusals) > 0 {
				t.Errorf("the room refuses: %+v", w.refusals[0])
			}
		})
	}
}

func TestRoomDeclinesARangeWithoutItsSeries(t *testing.T) {
	w := newCompany(t)
	w.must(w.put("eva@x", "1", event(series)+event(fromSecond+secondLater, "room@x")))
	if len(w.taken("1")) > 0 || len(w.refusals) != 1 || w.refusals[0].Reason != UnclearSeries {
		t.Errorf("the room holds %v, with refusals %v", w.taken("1"), w.refusals)
	}
}

func TestRoomDeclinesOnlyTheTakenDatesOfARange(t *testing.T) {
	for taken, want := range map[string]string{
		secondLater: "11.10 25.15 01.15",
		strings.ReplaceAll(secondLater, "0118", "0125"): "11.10 18.15 01.15",
		secondLater + "\nRRULE:FREQ=WEEKLY;COUNT=3":     "11.10",
	} {
		w := newCompany(t)
		w.must(w.put("ota@x", "2", byOta("2", event(taken, "room@x"))))
		w.must(w.put("eva@x", "1", event(series, "room@x")))
		w.must(w.put("eva@x", "1", event(series, "room@x")+event(fromSecond+secondLater, "room@x")))
		w.checkBusy("room@x", want)
		w.checkBusy("eva@x", "11.10 18.15 25.15 01.15")

		var accepted []string
		dates, _ := w.objects["eva@x"]["1"].Occurrences(w.now, w.now.AddDate(1, 0, 0), prague)
		for _, date := range dates {
			if partstat(attendee(date.Event, "room@x")) == "ACCEPTED" {
				accepted = append(accepted, date.Start.In(prague).Format("02.15"))
			}
		}
		if got := strings.Join(accepted, " "); got != want {
			t.Errorf("the organizer has the room at %s, want %s", got, want)
		}
	}
}

func TestFirstDateOfARangeChangesAlone(t *testing.T) {
	invite := func() *company {
		w := newCompany(t)
		w.must(w.put("eva@x", "1", event(series, "jan@x", "room@x")+event(fromSecond+secondLater, "jan@x", "room@x")))
		return w
	}
	exclude := func(object *ical.Component) { object.Exclude(secondDateID(), prague) }

	w := invite()
	w.change("eva@x", exclude)
	for _, who := range []string{"eva@x", "jan@x", "room@x"} {
		w.checkBusy(who, "11.10 25.15 01.15")
	}

	w = invite()
	w.change("jan@x", exclude)
	w.checkBusy("jan@x", "11.10 25.15 01.15")
	w.checkBusy("eva@x", "11.10 18.15 25.15 01.15")
	w.check("eva@x", "1", "jan@x", "NEEDS-ACTION 1.0, "+second+" DECLINED 2.0, "+third+" NEEDS-ACTION 1.0")
}

func TestGuestDeclinesAllLaterDates(t *testing.T) {
	w := newCompany(t)
	w.must(w.put("eva@x", "1", event(series, "jan@x")))
	w.must(w.put("jan@x", "1", event(series, "jan@x PARTSTAT=ACCEPTED")+event(fromSecond+secondAt, "jan@x PARTSTAT=DECLINED")))
	w.checkBusy("jan@x", "11.10")
	if last := w.calendar("eva@x").dates(w.objects["eva@x"]["1"]).ownOrSeries(third); partstat(attendee(last, "jan@x")) != "DECLINED" {
		t.Errorf("the organizer has:\n%s", last.Bytes())
	}
}

func TestExternalRanges(t *testing.T) {
	w := newCompany(t)
	w.arrives(externalMessage("REQUEST", 0, series), petra)
	w.arrives(externalMessage("REQUEST", 1, fromSecond+secondLater), petra)
	w.checkBusy("jan@x", "11.10 18.15 25.15 01.15")

	w.change("jan@x", func(object *ical.Component) {
		setResponse(attendee(object.Detach(secondDateID(), prague), "jan@x"), "DECLINED")
	})
	w.checkBusy("jan@x", "11.10 25.15 01.15")
	w.arrives(externalMessage("REQUEST", 2, fromSecond+strings.ReplaceAll(secondLater, "T15", "T12")), petra)
	w.checkBusy("jan@x", "11.10 18.12 25.12 01.12")

	w.arrives(externalMessage("CANCEL", 3, "RECURRENCE-ID;TZID=Europe/Prague:20270118T000000"), petra)
	w.checkBusy("jan@x", "11.10 25.12 01.12")
	w.arrives(externalMessage("CANCEL", 4, fromSecond), petra)
	w.checkBusy("jan@x", "11.10")
}

// exchangeMessage returns a message in the form that Exchange writes, from petra to jan@x.
func exchangeMessage(t *testing.T, name string) string {
	t.Helper()
	data, err := os.ReadFile("testdata/exchange-" + name + ".ics")
	if err != nil {
		t.Fatal(err)
	}
	return strings.NewReplacer("jitka@example.net", petra, "anna@company.test", "jan@x").Replace(string(data))
}

func (w *company) card(text string) *Meeting {
	w.t.Helper()
	msg, err := ical.Parse([]byte(text))
	w.must(err)
	return w.calendar("jan@x").Meeting(w.objects["jan@x"]["1"], msg)
}

func TestExchangeNamesADateByMidnight(t *testing.T) {
	w := newCompany(t)
	w.arrives(exchangeMessage(t, "series"), petra)
	moved := exchangeMessage(t, "moved-date")
	if card := w.card(moved); card.Cancelled || !card.Open || card.Current == nil {
		t.Errorf("the card is %+v", card)
	}
	if card := w.card(strings.ReplaceAll(moved, "20270201", "20270202")); card.Cancelled || !card.IsAbsent {
		t.Errorf("the card of an unknown date is %+v", card)
	}
	w.arrives(moved, petra)
	w.checkBusy("jan@x", "25.10 01.14 08.10")
}

func TestExchangeAllDayInvitation(t *testing.T) {
	card := newCompany(t).card(exchangeMessage(t, "all-day-from-london"))
	if !card.AllDay || !card.Start.Equal(time.Date(2027, 1, 25, 0, 0, 0, 0, prague)) || card.End.Sub(card.Start) != 24*time.Hour {
		t.Errorf("the card is %+v", card)
	}
}

func TestIntendedStatusYieldsToTheGuestsChoice(t *testing.T) {
	w := newCompany(t)
	update := func(sequence, status string) {
		w.arrives(strings.Replace(exchangeMessage(t, "notice-as-free"), "STATUS:FREE", "STATUS:"+status+"\nSEQUENCE:"+sequence, 1), petra)
	}
	update("0", "FREE")
	w.checkBusy("jan@x", "")
	update("1", "BUSY")
	w.checkBusy("jan@x", "25.08")
	update("2", "FREE")
	w.checkBusy("jan@x", "")

	w.change("jan@x", func(object *ical.Component) { object.Events()[0].Del("TRANSP") })
	update("3", "FREE")
	w.checkBusy("jan@x", "25.08")
}
