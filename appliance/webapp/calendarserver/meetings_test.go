package calendarserver

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"mime/quotedprintable"
	"net/mail"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// read returns the subject of a mail about a meeting, and the text that people read.
func read(t *testing.T, m calendars.Mail) (subject, text string) {
	t.Helper()
	x, err := mail.ReadMessage(bytes.NewReader(m.Text))
	if err != nil {
		t.Fatal(err)
	}
	var body io.Reader = quotedprintable.NewReader(x.Body)
	if kind, params, _ := mime.ParseMediaType(x.Header.Get("Content-Type")); kind == "multipart/alternative" {
		if body, err = multipart.NewReader(x.Body, params["boundary"]).NextPart(); err != nil { // which decodes it
			t.Fatal(err)
		}
	}
	b, err := io.ReadAll(body)
	if err != nil {
		t.Fatal(err)
	}
	subject, err = new(mime.WordDecoder).DecodeHeader(x.Header.Get("Subject"))
	if err != nil {
		t.Fatal(err)
	}
	return subject, strings.ReplaceAll(string(b), "\r\n", "\n")
}

func TestMailAboutMeetingsSpeaksTheReadersLanguage(t *testing.T) {
	prague, err := time.LoadLocation("Europe/Prague")
	if err != nil {
		t.Fatal(err)
	}
	boxes := map[string]mesh.MailboxID{"eva@x": {1}, "jan@x": {2}, "room@x": {3}}
	synctest.Test(t, func(t *testing.T) {
		j := journaltest.NewDisk(t).Open(t)
		var sent []calendars.Mail
		d := calendars.Deps{Rows: rows.New(j, time.Now), Now: time.Now, Ours: func(a string) bool { return strings.HasSuffix(a, "@x") },
			Person: func(m mesh.MailboxID) (calendars.Person, bool) {
				for a, b := range boxes {
					if b == m {
						name := strings.ToUpper(a[:1]) + a[1:strings.Index(a, "@")]
						p := calendars.Person{Mailbox: m, Address: a, Name: name, Mine: func(x string) bool { return x == a }, Zone: prague}
						if a == "room@x" {
							p.Room = &schedule.Room{Horizon: 30 * 24 * time.Hour, Hours: freebusy.Office(prague)}
						}
						return p, true
					}
				}
				return calendars.Person{}, false
			},
			Words: func(a string) calendars.Words {
				if a == "jan@x" {
					return i18n.ByCode("de")
				}
				return i18n.ByCode("cs")
			},
			Send: func(_ context.Context, m calendars.Mail) error { sent = append(sent, m); return nil }}
		s := calendars.New(d)
		if err := j.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go s.Run(ctx)

		at := func(day, hour int) string {
			return fmt.Sprintf("DTSTART;TZID=America/New_York:200001%02dT%02d0000\r\n", day, hour)
		}
		write := func(lines string, guests ...string) {
			t.Helper()
			sent = nil
			w := calendars.Write{Mailbox: boxes["eva@x"], Collection: calendars.DefaultCalendar, Name: "a.ics"}
			if lines != "" {
				data := "BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:a\r\nSUMMARY:Porada\r\nDURATION:PT1H\r\nORGANIZER:mailto:eva@x\r\n" + lines
				for _, g := range guests {
					data += "ATTENDEE:mailto:" + g + "\r\n"
				}
				w.Data = []byte(data + "END:VEVENT\r\nEND:VCALENDAR\r\n")
			}
			if _, err := s.Write(ctx, w); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		check := func(to, subject string, lines ...string) {
			t.Helper()
			var subjects []string
			for _, m := range sent {
				got, text := read(t, m)
				if subjects = append(subjects, m.To+": "+got); m.To != to || got != subject {
					continue
				}
				for _, want := range lines {
					if !strings.Contains(text, want+"\n") {
						t.Errorf("%s: %q is missing in\n%s", to, want, text)
					}
				}
				return
			}
			t.Errorf("%s does not get %q, but %q are sent", to, subject, subjects)
		}

		guests := []string{"jan@x", "petr@outside.example"}
		write("LOCATION:Brno\r\nRRULE:FREQ=WEEKLY;COUNT=2\r\n"+at(11, 4), guests...)
		check(guests[0], "Einladung: Porada", "Eva hat Sie zu diesem Termin eingeladen.",
			"Wann: Dienstag, 11. Januar 2000, 10:00 bis 11:00 (CET)",
			"Wiederholt sich wöchentlich am Dienstag, bis 18. Januar 2000.", "Wo: Brno")
		check(guests[1], "Pozvánka: Porada", "Eva vás zve na tuto událost.", "Kdy: úterý 11. ledna 2000, 10:00 – 11:00 (CET)",
			"Opakuje se týdně: úterý, do 18. ledna 2000.", "Kde: Brno", "Hosté: jan@x, petr@outside.example")

		write("SEQUENCE:1\r\nRRULE:FREQ=WEEKLY;COUNT=2\r\n"+at(12, 5), guests...)
		check(guests[0], "Aktualisiert: Porada", "Eva hat diesen Termin verschoben. Neue Zeit: Mittwoch, 12. Januar 2000, 11:00 bis 12:00 (CET).")
		check(guests[1], "Aktualizováno: Porada", "Eva přesouvá tuto událost. Nový termín: středa 12. ledna 2000, 11:00 – 12:00 (CET).",
			"Původně: úterý 11. ledna 2000, 10:00 – 11:00 (CET), Brno")

		write("")
		check(guests[0], "Abgesagt: Porada", "Dieser Termin wurde abgesagt.")
		check(guests[1], "Zrušeno: Porada", "Tato událost byla zrušena.")

		// A room answers whoever has asked.
		request, err := ical.Parse([]byte("BEGIN:VCALENDAR\r\nMETHOD:REQUEST\r\nBEGIN:VEVENT\r\nUID:b\r\nSUMMARY:Porada\r\nDURATION:PT1H\r\n" +
			"DTSTART:20000301T100000Z\r\nORGANIZER:mailto:jan@x\r\nATTENDEE:mailto:room@x\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"))
		if err != nil {
			t.Fatal(err)
		}
		from := calendars.Sender{Address: "jan@x", Is: func(a string) bool { return a == "jan@x" }}
		sent = nil
		if _, err := s.Invite(ctx, boxes["room@x"], request, from, true, false); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		check("jan@x", "Abgelehnt: Porada", "Room hat abgelehnt.")
		check("jan@x", "Room konnte nicht gebucht werden: Porada",
			"Room konnte nicht gebucht werden, da Buchungen nur bis zum 31. Januar 2000 möglich sind.")
	})
}
