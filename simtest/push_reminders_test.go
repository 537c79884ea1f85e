package simtest

import (
	"encoding/base64"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/mailstore/calendars"
)

func TestEachReminderIsSentOnceAcrossRestarts(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		praha, p := w.Office("praha"), newPhone(t)
		w.mu.Lock()
		w.push = p
		w.mu.Unlock()
		praha.enableWeb()
		encode := base64.RawURLEncoding.EncodeToString
		if code, text := praha.browse("praha", "/me/notifications/on", url.Values{"endpoint": {"https://push.example.net/s/1"},
			"key": {encode(p.key.PublicKey().Bytes())}, "auth": {encode(p.auth)}}); code != http.StatusSeeOther {
			t.Fatal(code, text)
		}
		start := praha.now().Truncate(time.Minute).Add(45 * time.Minute)
		event := "BEGIN:VCALENDAR\nBEGIN:VEVENT\nUID:1\nSUMMARY:Budget\nDTSTART:" + icalTime(start) + "\nDURATION:PT1H\n"
		for _, trigger := range []string{"-PT42M", "-PT33M", "-PT22M"} {
			event += "BEGIN:VALARM\nACTION:DISPLAY\nTRIGGER:" + trigger + "\nEND:VALARM\n"
		}
		if _, err := praha.process().node.Calendars().Write(Ctx(), calendars.Write{Mailbox: praha.mailbox("praha@" + Domain),
			Collection: calendars.DefaultCalendar, Name: "1",
			Data: []byte(strings.ReplaceAll(event+"END:VEVENT\nEND:VCALENDAR\n", "\n", "\r\n"))}); err != nil {
			t.Fatal(err)
		}
		expect := func(minutesBefore time.Duration, count int) {
			t.Helper()
			time.Sleep(start.Sub(praha.now()) - minutesBefore*time.Minute)
			want := slices.Repeat([]string{"Budget: Starts at " + start.In(time.Local).Format("15:04")}, count)
			if got := p.heard(); !slices.Equal(got, want) {
				t.Errorf("%d minutes before the start, the phone shows %q, want %q", minutesBefore, got, want)
			}
		}
		expect(42, 0)
		expect(41, 1)
		praha.Stop()
		praha.Start()
		expect(34, 0)

		praha.Stop() // the second reminder is due while the office is down
		time.Sleep(3 * time.Minute)
		praha.Start()
		expect(23, 1)

		p.answers(http.StatusServiceUnavailable) // the third waits for a retry when the office restarts
		expect(20, 0)
		praha.Stop()
		p.answers(http.StatusCreated)
		praha.Start()
		expect(12, 1)
		expect(0, 0) // no default reminder
	})
}
