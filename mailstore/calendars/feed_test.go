package calendars_test

import (
	"encoding/hex"
	"errors"
	"fmt"
	"testing"
	"time"

	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/rows"
)

// school returns an Internet calendar with events of the form "UID hour title".
func school(t *testing.T, dated string, events ...string) *ical.File {
	t.Helper()
	s := "BEGIN:VCALENDAR\r\nVERSION:2.0\r\n"
	for _, e := range events {
		var uid, what string
		var hour int
		if _, err := fmt.Sscan(e, &uid, &hour, &what); err != nil {
			t.Fatal(err)
		}
		s += fmt.Sprintf("BEGIN:VEVENT\r\nUID:%s\r\nDTSTAMP:%s\r\n"+
			"DTSTART:20270105T%02d0000Z\r\nDTEND:20270105T%02d0000Z\r\nSUMMARY:%s\r\nEND:VEVENT\r\n",
			uid, dated, hour, hour+1, what)
	}
	f, err := ical.ReadFile([]byte(s + "END:VCALENDAR\r\n"))
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func (w *office) subscribe(free bool) {
	w.Helper()
	if err := w.s.Make(w.Context(), people["eva@x"], calendars.Collection{ID: "school", Kind: calendars.Calendar, Name: "School", Free: free,
		Components: []string{"VEVENT"}, Feed: &calendars.Feed{Address: "https://school.example/a.ics"}}); err != nil {
		w.Fatal(err)
	}
}

func (w *office) fill(want int, f *ical.File) {
	w.Helper()
	n, err := w.s.Fill(w.Context(), people["eva@x"], "school", f, calendars.Feed{Address: "https://school.example/a.ics", Read: now})
	if err != nil || n != want {
		w.Errorf("%d events have changed, want %d: %v", n, want, err)
	}
}

func TestFeedFollowsItsSource(t *testing.T) {
	w, eva := newOffice(t), people["eva@x"]
	w.must(w.write("eva@x", "own.ics", event("1", 10, "eva@x", "jan@x"))) // the school has it under the same UID
	w.subscribe(true)
	w.fill(3, school(t, "20270101T000000Z", "1 10 Lesson", "2 11 Trip", "3 12 Party"))
	w.fill(0, school(t, "20270102T000000Z", "1 10 Lesson", "2 11 Trip", "3 12 Party")) // new timestamps
	w.fill(0, school(t, "20270102T000000Z", "a 10 Lesson", "b 11 Trip", "c 12 Party")) // new UIDs
	w.fill(2, school(t, "20270102T000000Z", "1 10 Lesson", "2 14 Trip"))
	texts := ""
	w.s.Objects(eva, "school", func(o *calendars.Object) bool {
		data, err := ical.Parse(o.Data)
		if err != nil {
			t.Fatal(err)
		}
		texts += data.Events()[0].Value("DTSTART") + " " + data.Events()[0].Value("SUMMARY") + ";"
		return true
	})
	if texts != "20270105T100000Z Lesson;20270105T140000Z Trip;" && texts != "20270105T140000Z Trip;20270105T100000Z Lesson;" {
		t.Errorf("the calendar has %s", texts)
	}
	c, err := w.s.Collection(eva, "school")
	if err != nil || c.Feed == nil || !c.Feed.Read.Equal(now) || c.Objects != 2 {
		t.Errorf("%+v %v", c, err)
	}
	if _, err := w.s.Write(t.Context(), calendars.Write{Mailbox: eva, Collection: "school", Name: "x.ics",
		Data: []byte(event("9", 10))}); !errors.Is(
		err, calendars.ErrFeed) {
		t.Errorf("write to a feed: %v", err)
	}

	// A feed counts as busy time only if its subscriber wants that, and never replaces the time of the user's own event.
	busy := func(want int) {
		t.Helper()
		if l, err := w.s.Busy(eva, year); err != nil || len(l) != want {
			t.Errorf("busy at %v, want %d times: %v", l, want, err)
		}
	}
	free := func(is bool) {
		t.Helper()
		if err := w.s.Change(t.Context(), eva, "school", func(c *calendars.Collection) error { c.Free = is; return nil }); err != nil {
			t.Fatal(err)
		}
	}
	busy(1)
	free(false)
	busy(3)
	w.fill(1, school(t, "20270102T000000Z", "1 10 Lesson"))
	busy(2)
	if err := w.s.Reindex(t.Context()); err != nil {
		t.Fatal(err)
	}
	busy(2)
	if err := w.s.Drop(t.Context(), eva, "school"); err != nil {
		t.Fatal(err)
	}
	busy(1)
	w.must(w.write("eva@x", "own.ics", event("1", 12, "eva@x", "jan@x")))
	if _, err := w.s.Fill(t.Context(), eva, "school", school(t, "20270101T000000Z", "1 10 Lesson"), calendars.Feed{}); !errors.Is(err,
		calendars.ErrNoCollection) {
		t.Errorf("a calendar is filled that was removed: %v", err)
	}
}

func TestFeedIsRestoredWithoutItsEvents(t *testing.T) {
	w, eva := newOffice(t), people["eva@x"]
	w.subscribe(true)
	w.fill(1, school(t, "20270101T000000Z", "1 10 Lesson"))
	there := newOffice(t)
	for range 2 {
		if n, err := there.s.Restore(t.Context(), eva, w.rows, eva); err != nil || n != 0 {
			t.Errorf("%d events: %v", n, err)
		}
	}
	if c, err := there.s.Collection(eva, "school"); err != nil || c.Feed == nil ||
		c.Feed.Address != "https://school.example/a.ics" || c.Objects != 0 {
		t.Errorf("%+v %v", c, err)
	}
	if n, err := there.s.RestoreLost(t.Context(), eva, w.rows, eva); err != nil || n != 0 {
		t.Errorf("%d copies: %v", n, err)
	}
	there.fill(1, school(t, "20270101T000000Z", "1 10 Lesson"))
	if err := there.s.Drop(t.Context(), eva, "school"); err != nil {
		t.Fatal(err)
	}
	if _, err := there.s.Restore(t.Context(), eva, w.rows, eva); err != nil {
		t.Fatal(err)
	}
	if _, err := there.s.Collection(eva, "school"); !errors.Is(err, calendars.ErrNoCollection) {
		t.Errorf("it was removed here, and is back: %v", err)
	}
}

// firstFeed is a Feed as written by version 1.
const firstFeed = "a801781c68747470733a2f2f7363686f6f6c2e6578616d706c652f612e696373026322312203647468" +
	"656e041a6b2b4d80051a6b2b5b90061a6b2b5b900764676f6e65086e7363686f6f6c2e6578616d706c65"

func TestVersion1FeedIsReadable(t *testing.T) {
	w, eva := newOffice(t), people["eva@x"]
	w.subscribe(true)
	row, err := hex.DecodeString(firstFeed)
	if err != nil {
		t.Fatal(err)
	}
	if err := w.rows.Update(t.Context(), "test", func(tx *rows.Tx) error {
		tx.Put("cal/"+eva.String()+"/f/school", row)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	c, err := w.s.Collection(eva, "school")
	at := time.Unix(1798000000, 0)
	if err != nil || c.Feed == nil || c.Feed.Address != "https://school.example/a.ics" || c.Feed.ETag != `"1"` || c.Feed.Modified != "then" ||
		!c.Feed.Read.Equal(at) || !c.Feed.Tried.Equal(at.Add(time.Hour)) || !c.Feed.Since.Equal(at.Add(time.Hour)) || c.Feed.Problem != "gone" ||
		c.Feed.About != "school.example" {
		t.Errorf("%+v %v", c.Feed, err)
	}
}
