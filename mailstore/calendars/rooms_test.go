package calendars_test

import (
	"bytes"
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"mime/quotedprintable"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/google/go-cmp/cmp"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

const oneDay = 24 * time.Hour

// roomRequest is an hour in the room. rule may be empty.
func roomRequest(uid, organizer, start, rule string) string {
	if rule != "" {
		start += "\r\nRRULE:" + rule
	}
	return strings.Replace(event(uid, 10, organizer, "room@x"), "20270111T100000Z", start, 1)
}

// postAndRead delivers all messages, and returns the subject and text of those that have no calendar part.
func (w *office) postAndRead() (texts []string) {
	w.Helper()
	for w.send(); len(w.mails) > 0; w.send() {
		ms := w.mails
		w.mails = nil
		for _, m := range ms {
			isNew := !w.had[m.ID]
			if w.deliver(m); isNew && !bytes.Contains(m.Text, []byte("text/calendar")) {
				_, body, _ := bytes.Cut(m.Text, []byte("\r\n\r\n"))
				text, err := io.ReadAll(quotedprintable.NewReader(bytes.NewReader(body)))
				if err != nil {
					w.Fatal(err)
				}
				texts = append(texts, w.texts[len(w.texts)-1]+"\n"+strings.ReplaceAll(string(text), "\r\n", "\n"))
			}
		}
		if err := w.s.WriteNews(w.Context()); err != nil {
			w.Fatal(err)
		}
	}
	return texts
}

func TestWeeklySeriesWithoutAnEndBooksARoom(t *testing.T) {
	data, err := os.ReadFile("testdata/rooms/weekly-without-end.ics")
	if err != nil {
		t.Fatal(err)
	}
	w := newOffice(t)
	w.must(w.write("anna@company.test", "1", strings.ReplaceAll(string(data), "big@company.test", "room@x")))
	if texts := w.postAndRead(); len(texts) > 0 {
		t.Error(texts)
	}
	w.check("anna@company.test", "y-weekly-room ACCEPTED 2.0")

	w.later = 3 * 365 * oneDay // the busy times have run out
	w.must(w.write("jan@x", "2", roomRequest("2", "jan@x", "20300109T143000Z", "")))
	w.post()
	w.check("jan@x", "2 ACCEPTED DECLINED 2.0")
}

func TestRefusalNamesTheReasonAndTheAlternatives(t *testing.T) {
	for _, tt := range []struct{ name, start, rule, want string }{
		{"one date", "20270111T100000Z", "FREQ=WEEKLY;INTERVAL=3", `eva@x: Roo is unavailable on 1 February 2027: Planning
Roo is taken on the dates below; this does not affect the other dates of the series. Open each of these dates in your calendar and ` +
			`choose another time or room.

Planning
When: Monday, 11 January 2027, 10:00 to 11:00 (UTC)
Repeats every 3 weeks on Monday.

Not booked: Monday, 1 February 2027, 10:00 to 11:00 (UTC)
Available alternatives:
- Monday, 1 February 2027, 08:00 to 09:00 (UTC)
- Monday, 1 February 2027, 09:00 to 10:00 (UTC)
- Monday, 1 February 2027, 11:00 to 12:00 (UTC)
Available at that time: Attic
`},
		{"most dates", "20270125T100000Z", "FREQ=WEEKLY;COUNT=3", `eva@x: Roo is unavailable on too many dates: Planning
Roo is not booked for this series because it is taken on too many of its dates. Choose another room or time.

Planning
When: Monday, 25 January 2027, 10:00 to 11:00 (UTC)
Repeats weekly on Monday, until 8 February 2027.

Already booked:
- Monday, 1 February 2027, 10:00 to 11:00 (UTC)
- Monday, 8 February 2027, 10:00 to 11:00 (UTC)
`},
		{"the horizon", "20270607T100000Z", "FREQ=WEEKLY;BYDAY=MO,TH", `eva@x: Roo could not be booked: Planning
Roo could not be booked because the first date of a series must be no later than 4 April 2027.

Planning
When: Monday, 7 June 2027, 10:00 to 11:00 (UTC)
Repeats weekly on Monday and Thursday.
`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := newOffice(t)
			w.s.SetOtherRooms(calendars.OtherRoom{Name: "Taken", Horizon: year.End, Known: year.End, Busy: []freebusy.Busy{{Interval: year}}},
				calendars.OtherRoom{Name: "Unknown", Horizon: year.End}, calendars.OtherRoom{Name: "Short notice", Horizon: now, Known: year.End},
				calendars.OtherRoom{Name: "Attic", Horizon: year.End, Known: year.End})
			w.must(w.write("jan@x", "2", roomRequest("2", "jan@x", "20270201T100000Z", "FREQ=WEEKLY;COUNT=2")))
			w.post()
			request := roomRequest("1", "eva@x", tt.start, tt.rule)
			w.must(w.write("eva@x", "1", request))
			if diff := cmp.Diff([]string{tt.want}, w.postAndRead()); diff != "" {
				t.Error(diff)
			}
			w.must(w.write("eva@x", "1", strings.Replace(request, "Planning", "Review", 1)))
			if texts := w.postAndRead(); len(texts) > 0 {
				t.Errorf("a new title repeats the refusal: %s", texts)
			}
		})
	}
}

func TestBlockInTheRoomsCalendarTakesItsDate(t *testing.T) {
	w := newOffice(t)
	w.must(w.write("room@x", "block", event("block", 10)))
	w.must(w.write("eva@x", "1", roomRequest("1", "eva@x", "20270111T100000Z", "FREQ=WEEKLY")))
	w.post()
	w.check("eva@x", "1 ACCEPTED 2.0 DECLINED 2.0")
}

func TestYoungerSeriesLosesADateAfterALongOutage(t *testing.T) {
	w := newOffice(t)
	w.must(w.write("jan@x", "2", roomRequest("2", "jan@x", "20270111T100000Z", "FREQ=WEEKLY")))
	w.post()
	w.must(w.write("eva@x", "1", roomRequest("1", "eva@x", "20270205T100000Z", "FREQ=YEARLY"))) // a Monday in 2029
	w.post()
	w.check("eva@x", "1 ACCEPTED 2.0")

	w.later = 600 * oneDay
	if err := w.s.Resume(people["room@x"]); err != nil {
		t.Fatal(err)
	}
	if err := w.rows.Hold(t.Context(), calendars.RowPrefix(people["room@x"])); err != nil {
		t.Fatal(err)
	}
	if err := w.s.ReindexArrivedRooms(t.Context()); err == nil {
		t.Fatal("a room that is being moved was changed")
	}
	w.rows.Release(calendars.RowPrefix(people["room@x"]))
	if err := w.s.ReindexArrivedRooms(t.Context()); err != nil {
		t.Fatal(err)
	}
	w.disk.Crash(t) // before anything is sent
	w.open()
	if err := w.s.Reindex(t.Context()); err != nil {
		t.Fatal(err)
	}
	if texts := w.postAndRead(); len(texts) != 1 || !strings.HasPrefix(texts[0], "eva@x: Roo is unavailable on 5 February 2029") {
		t.Error(texts)
	}
	w.check("eva@x", "1 ACCEPTED 2.0 DECLINED 2.0")
	w.check("jan@x", "2 ACCEPTED ACCEPTED 2.0")
	monday := time.Date(2029, 2, 5, 0, 0, 0, 0, time.UTC)
	booked, err := w.s.Booked(people["room@x"], freebusy.Interval{Start: monday, End: monday.Add(oneDay)})
	if err != nil || len(booked) != 1 || booked[0].Title != "jan@x" {
		t.Error(booked, err)
	}
}

func TestLedgerIsDeletedLongAfterItsBooking(t *testing.T) {
	w := newOffice(t)
	w.must(w.write("eva@x", "1", roomRequest("1", "eva@x", "20270111T100000Z", "FREQ=WEEKLY")))
	w.must(w.write("eva@x", "2", roomRequest("2", "eva@x", "20270112T100000Z", "")))
	w.must(w.write("eva@x", "2", ""))
	w.post()
	var counts []int
	for _, w.later = range []time.Duration{100 * oneDay, 300 * oneDay} {
		if err := w.s.Reindex(t.Context()); err != nil {
			t.Fatal(err)
		}
		n := 0
		if err := w.rows.Scan(calendars.RowPrefix(people["room@x"])+"q/", func(string, []byte) bool { n++; return true }); err != nil {
			t.Fatal(err)
		}
		counts = append(counts, n)
	}
	if !slices.Equal(counts, []int{2, 1}) {
		t.Errorf("ledgers: %v", counts)
	}
}

// Stored rows must open in every later version, so these bytes never change.
func TestLedgerFormat(t *testing.T) {
	const stored = "a201a6010302a301f5020103703230323730313034543039303030305a03a1703230323730313138543039303030305aa101f50481a401" +
		"703230323730313138543039303030305a0201031a6b4dd490041a6b4de2a005703230323730313034543039303030315a0602021a6b49d200"
	want := calendars.LedgerRow{At: 1_800_000_000, Ledger: schedule.Ledger{Order: 3, Replied: "20270104T090001Z", Components: 2,
		Whole:    schedule.Revision{IsSet: true, Sequence: 1, Stamp: "20270104T090000Z"},
		Dates:    map[string]schedule.Revision{"20270118T090000Z": {IsSet: true}},
		Declined: []schedule.DeclinedDate{{Date: "20270118T090000Z", Sequence: 1, Start: 1_800_262_800, End: 1_800_266_400}}}}
	if b, err := cbor.Marshal(want); err != nil || hex.EncodeToString(b) != stored {
		t.Fatalf("written as %x: %v", b, err)
	}
	b, _ := hex.DecodeString(stored)
	var got calendars.LedgerRow
	if err := cbor.Unmarshal(b, &got); err != nil || !cmp.Equal(want, got) {
		t.Error(got, err)
	}
}

// BenchmarkBookingInAFullRoom requests a taken hour of a room with 3,000 single bookings, half of them past,
// and 50 weekly series.
func BenchmarkBookingInAFullRoom(b *testing.B) {
	j := journaltest.NewDisk(b).Open(b)
	r := rows.New(j, func() time.Time { return now })
	if err := j.Start(b.Context()); err != nil {
		b.Fatal(err)
	}
	s := calendars.New(calendars.Deps{Rows: r, Now: func() time.Time { return now }, Ours: func(string) bool { return true },
		Send: func(context.Context, calendars.Mail) error { return nil },
		Person: func(m mesh.MailboxID) (calendars.Person, bool) {
			return calendars.Person{Mailbox: m, Address: "room@x", Mine: func(a string) bool { return a == "room@x" }, Zone: time.UTC,
				Room: &schedule.Room{Horizon: 366 * oneDay, Hours: freebusy.Office(time.UTC)}}, true
		}})
	hour := func(uid string, start time.Time, rule string) string {
		return strings.Replace(roomRequest(uid, "eva@x", ical.UTC(start), rule), "DURATION:PT1H", "DTEND:"+ical.UTC(start.Add(time.Hour)), 1)
	}
	for i := range 3050 {
		data := hour(fmt.Sprint(i), now.AddDate(0, 0, i/8-187).Add(time.Duration(i%8)*time.Hour), "")
		if i >= 3000 {
			data = hour(fmt.Sprint(i), now.AddDate(0, 0, i%7-187).Add(time.Duration(8+(i-3000)/7)*time.Hour), "FREQ=WEEKLY")
		}
		write := calendars.Write{Mailbox: people["room@x"], Collection: "calendar", Name: fmt.Sprint(i), Data: []byte(data)}
		if _, err := s.Write(b.Context(), write); err != nil {
			b.Fatal(err)
		}
	}
	requests := 0
	for _, kind := range []struct{ name, rule string }{{"single", ""}, {"series", "FREQ=WEEKLY;COUNT=40"}} {
		b.Run(kind.name, func(b *testing.B) {
			for b.Loop() {
				requests++
				m, err := ical.Parse([]byte(hour(fmt.Sprint("request", requests), now.AddDate(0, 0, 7), kind.rule)))
				if err != nil {
					b.Fatal(err)
				}
				m.Set("METHOD", "REQUEST")
				from := calendars.Sender{Address: "eva@x", Is: func(a string) bool { return a == "eva@x" }}
				if ok, err := s.Invite(b.Context(), people["room@x"], m, from, true, false); err != nil || !ok {
					b.Fatal(ok, err)
				}
			}
		})
	}
}
