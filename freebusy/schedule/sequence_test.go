package schedule

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"posthouse/freebusy/ical"
)

// Many apps raise SEQUENCE on every save. An external guest replies with the SEQUENCE of the last invitation.
func TestReplyCountsAfterAnAppRaisesTheSequence(t *testing.T) {
	const guest, raised, byApp = "guest@y", "\nSEQUENCE:5", "own@y SCHEDULE-AGENT=CLIENT"
	const title = "\nSUMMARY:Plan"
	for _, tt := range []struct {
		name, before, after string
		requests            int // that the change sends to the guest
	}{
		{"no change", event(monday, guest), event(monday+raised, guest), 0},
		{"a new title", event(monday, guest), event(monday+raised+title, guest), 0},
		{"a guest is added", event(monday, guest), event(monday+raised, guest, "ota@x"), 0},
		{"a guest is removed", event(monday, guest, "ota@x"), event(monday+raised, guest), 0},
		{"a date is deleted", event(series, guest), event(series+raised+secondOut, guest), 0},
		{"a date gets a title", event(series, guest), event(series+raised, guest) + date2(secondAt+raised+title, guest), 0},
		{"a date moves", event(series, guest), event(series+raised, guest) + date2(secondLater+raised, guest), 1},
		{"only the dates without the guest change", event(series) + date2(secondAt, guest),
			event(series+raised+"\nLOCATION:Attic") + date2(secondAt+raised, guest), 0},
		{"a date loses its title", event(series, guest) + date2(secondAt+title+"\nSEQUENCE:2", guest), event(series+raised, guest), 1},
		{"the app notifies another guest", event(monday, guest, byApp), event(monday+raised+title, guest, byApp), 1},
		{"a new location", event(monday, guest), event(monday+raised+"\nLOCATION:Attic", guest), 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := newCompany(t)
			c, invited := w.calendar("eva@x"), dates{}
			save := func(events string) (requests int) {
				o, err := ical.Parse([]byte("BEGIN:VCALENDAR\n" + events + "END:VCALENDAR\n"))
				w.must(err)
				for _, m := range c.Organize(w.objects["eva@x"]["1"], o) {
					if m.To == guest && m.Method == "REQUEST" {
						requests++
						for date, e := range c.dates(m.Data) {
							invited[date] = e
						}
					}
				}
				w.store("eva@x", "1", o)
				return requests
			}
			save(tt.before)
			if n := save(tt.after); n != tt.requests {
				t.Errorf("the change sends the guest %d requests, want %d", n, tt.requests)
			}
			for date := range c.dates(w.objects["eva@x"]["1"]) { // the guest also replies to each date that has become an override
				if invited[date] == nil && invited[""] != nil {
					invited[date] = c.seriesDate(ical.New("", invited[""]), invited[""], date)
				}
			}
			reply := ical.New("REPLY")
			for _, date := range invited.keys() {
				e := invited[date].Clone()
				attendee(e, guest).SetParam("PARTSTAT", "ACCEPTED")
				reply.Sub = append(reply.Sub, e)
			}
			w.deliver(mail{guest, Message{To: "eva@x", Data: reply}})
			for date, e := range c.dates(w.objects["eva@x"]["1"]) {
				if a := attendee(e, guest); a != nil && partstat(a) != "ACCEPTED" {
					t.Errorf("the reply to %q is ignored", date)
				}
			}
		})
	}
}

func TestReplyToAnEarlierTimeIsIgnoredAfterAnAppRaisesTheSequence(t *testing.T) {
	w := newCompany(t)
	w.must(w.put("eva@x", "1", event(monday, "jan@x")))
	w.must(w.put("eva@x", "1", event(monday+"\nSEQUENCE:1\nSUMMARY:Plan", "jan@x")))
	if got := w.objects["jan@x"]["1"].Events()[0].Text("SUMMARY"); got != "Plan" {
		t.Errorf("the colleague's copy is called %q", got)
	}
	w.hold = true
	w.edit("jan@x", "1", func(_ *ical.Component, all dates) { attendee(all[""], "jan@x").SetParam("PARTSTAT", "ACCEPTED") })
	w.must(w.put("eva@x", "1", event(later+"\nSEQUENCE:1\nSUMMARY:Plan", "jan@x")))
	w.release(func(i, _ int) int { return i })
	w.check("eva@x", "1", "jan@x", "NEEDS-ACTION 1.0")
}

func TestColleagueAndRoomCountAfterAnAppRaisesTheSequence(t *testing.T) {
	for _, change := range []string{"SUMMARY:Plan", "EXDATE:20270125T090000Z"} {
		t.Run(change, func(t *testing.T) {
			w := newCompany(t)
			w.must(w.put("eva@x", "1", event(series, "jan@x", "room@x")))
			w.edit("eva@x", "1", func(_ *ical.Component, all dates) {
				name, value, _ := strings.Cut(change, ":")
				all[""].Set(name, value)
				all[""].Set("SEQUENCE", strconv.Itoa(sequence(all[""])+1))
			})
			w.edit("jan@x", "1", func(_ *ical.Component, all dates) { attendee(all[""], "jan@x").SetParam("PARTSTAT", "ACCEPTED") })
			w.check("eva@x", "1", "jan@x", "ACCEPTED 2.0")

			block, err := ical.Parse([]byte("BEGIN:VCALENDAR\nBEGIN:VEVENT\nUID:2\n" + secondAt + "\nEND:VEVENT\nEND:VCALENDAR\n"))
			w.must(err)
			w.store("room@x", "2", block)
			w.review()
			w.check("eva@x", "1", "room@x", "ACCEPTED 2.0, "+second+" DECLINED 2.0")
		})
	}
}

func TestMovedDateReturnsToItsSeriesInAGuestsCalendar(t *testing.T) {
	for _, raise := range []int{0, 1} { // what the app adds to each SEQUENCE when it saves
		w := newCompany(t)
		w.must(w.put("eva@x", "1", event(series, "jan@x")+date2(secondAt, "jan@x")))
		for _, at := range []string{"20270118T120000Z", "20270119T120000Z", ""} {
			w.edit("eva@x", "1", func(o *ical.Component, all dates) {
				for _, e := range all {
					e.Set("SEQUENCE", strconv.Itoa(sequence(e)+raise))
				}
				all[second].Del("DTEND")
				all[second].Set("DURATION", "PT1H")
				if all[second].Set("DTSTART", at); at == "" {
					o.Sub = []*ical.Component{all[""]}
				}
			})
		}
		if got, want := w.occurrences("jan@x"), w.occurrences("eva@x"); !slices.Equal(got, want) {
			t.Errorf("raised by %d: the guest has %q, want %q", raise, got, want)
		}
	}
}

func TestOlderReplyCountsIfItStatesTheCurrentTime(t *testing.T) {
	const daily = monday + "\nRRULE:FREQ=DAILY;COUNT=4"
	const byApp, byServer = "SCHEDULE-AGENT=CLIENT", "SCHEDULE-STATUS=1.1"
	for _, test := range []struct {
		name, stored, guest, stated string
		counts                      bool
	}{
		{"the same time", monday, "guest@y " + byApp, monday, true},
		{"the same time, invited by the server", monday, "guest@y " + byServer, monday, true},
		{"another time", later, "guest@y " + byApp, monday, false},
		{"no time", monday, "guest@y " + byApp, "SUMMARY:Plan", false},
		{"the same series", series, "guest@y " + byServer, series, true},
		{"another rule", daily, "guest@y " + byApp, series, false},
		{"the start of a series", series, "guest@y " + byApp, monday, true},
		{"the start of a series that the server has sent again", daily, "guest@y " + byServer, monday, false},
		{"a room that the app has booked", monday, "room@x " + byApp, monday, true},
		{"a room that the server has asked again", monday, "room@x " + byServer, monday, false},
	} {
		address, _, _ := strings.Cut(test.guest, " ")
		stored, _ := ical.Parse([]byte("BEGIN:VCALENDAR\n" + event(test.stored+"\nSEQUENCE:2", test.guest) + "END:VCALENDAR\n"))
		answer := event(test.stated+"\nDTSTAMP:20270104T090000Z", address+" PARTSTAT=ACCEPTED")
		reply, _ := ical.Parse([]byte("BEGIN:VCALENDAR\nMETHOD:REPLY\n" + answer + "END:VCALENDAR\n"))
		if got := newCompany(t).calendar("eva@x").Receive(stored, reply, is(address), true, false); (got.Object != nil) != test.counts {
			t.Errorf("%s: %+v, want counted = %t", test.name, got, test.counts)
		}
		if got := newCompany(t).calendar("eva@x").Meeting(stored, AnswerOf(reply, is(address))); got.IsOutdated == test.counts {
			t.Errorf("%s: the summary has IsOutdated = %t", test.name, got.IsOutdated)
		}
	}
}
