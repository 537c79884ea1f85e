package calendars_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/mime"
)

// numbered returns eva's meeting with jan and the room.
func numbered(hour, sequence int) string {
	return strings.Replace(event("1", hour, "eva@x", "jan@x", "room@x"), "SUMMARY", fmt.Sprintf("SEQUENCE:%d\r\nSUMMARY", sequence), 1)
}

func withAgent(agent, event string) string {
	return strings.ReplaceAll(event, "ATTENDEE:", "ATTENDEE;SCHEDULE-AGENT="+agent+":")
}

// mailFromOutlook delivers what eva's Outlook sends by itself.
func (w *office) mailFromOutlook(method string, hour, sequence int) {
	w.Helper()
	w.later += time.Hour
	data := strings.Replace(numbered(hour, sequence), "SUMMARY", "DTSTAMP:"+ical.UTC(now.Add(w.later))+"\r\nSUMMARY", 1)
	message := "From: eva@x\r\nContent-Type: text/calendar\r\n\r\n" + string(part(method, data))
	st, err := mime.Parse(strings.NewReader(message), int64(len(message)))
	w.must(calendars.Written{}, err)
	submitted, err := w.s.ReadPart(st, text(message))
	w.must(calendars.Written{}, err)
	w.must(calendars.Written{}, w.s.Submitted(w.Context(), people["eva@x"], submitted))
	for _, to := range []string{"jan@x", "room@x"} {
		from := calendars.Sender{Address: "eva@x", Is: func(a string) bool { return a == "eva@x" }}
		_, err := w.s.Arrived(w.Context(), people[to], st, text(message), from, true)
		w.must(calendars.Written{}, err)
	}
}

// upload writes eva's meeting as Outlook's add-in does.
func (w *office) upload(hour, sequence int) {
	w.Helper()
	w.must(w.write("eva@x", "1.ics", withAgent("CLIENT", numbered(hour, sequence))))
	w.post()
}

// moveTo changes eva's stored meeting as a client that preserves its parameters does. The hour 0 deletes it.
func (w *office) moveTo(hour int, by calendars.Write) {
	w.Helper()
	w.later += time.Hour
	_, stored, err := w.s.Find(people["eva@x"], "1")
	w.must(calendars.Written{}, err)
	object, err := ical.Parse(stored.Data)
	w.must(calendars.Written{}, err)
	object.Events()[0].Set("DTSTART", fmt.Sprintf("20270111T%02d0000Z", hour))

	by.Mailbox, by.Collection, by.Name = people["eva@x"], "calendar", "1.ics"
	if hour > 0 {
		by.Data = object.Bytes()
	}
	w.must(w.s.Write(w.Context(), by))
	w.post()
}

// expectHour checks when jan and the room are busy; 0 means never.
func (w *office) expectHour(want int) {
	w.Helper()
	for _, who := range []string{"jan@x", "room@x"} {
		busy, err := w.s.Busy(people[who], year)
		got := 0
		if len(busy) > 0 {
			got = busy[0].Start.Hour()
		}
		if err != nil || got != want || len(busy) > 1 {
			w.Errorf("%s is busy at %v, want hour %d (%v)", who, busy, want, err)
		}
	}
}

func (w *office) mailTo(who string) []string {
	return slices.DeleteFunc(slices.Clone(w.texts), func(s string) bool { return !strings.HasPrefix(s, who) })
}

func TestOtherClientsNotifyTheGuestsOfAMeetingFromOutlook(t *testing.T) {
	for name, test := range map[string]struct {
		by       calendars.Write
		messages int
	}{
		"the webmail or a phone":    {calendars.Write{SendsNoMail: true}, 2},
		"an assistant":              {calendars.Write{Sender: calendars.Member{Address: "anna@company.test", Name: "Anna"}}, 2},
		"an upload that has a mark": {calendars.Write{}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			w := newOffice(t)
			w.mailFromOutlook("REQUEST", 10, 0)
			w.upload(10, 0)
			w.moveTo(11, test.by)
			w.expectHour(11)

			w.upload(11, 5)
			w.moveTo(0, test.by)
			w.expectHour(0)
			if got := w.mailTo("jan@x"); len(got) != test.messages {
				t.Errorf("the guest got %q, want %d messages", got, test.messages)
			}
		})
	}
}

func TestScheduleAgentNoneBindsEveryClient(t *testing.T) {
	w := newOffice(t)
	w.must(w.write("eva@x", "1.ics", numbered(10, 0)))
	w.post()
	w.must(w.write("eva@x", "1.ics", withAgent("NONE", numbered(10, 0))))
	w.texts = nil
	w.moveTo(11, calendars.Write{SendsNoMail: true})
	w.moveTo(0, calendars.Write{SendsNoMail: true})
	w.expectHour(10)
	if len(w.texts) > 0 {
		t.Errorf("unexpected mail %q", w.texts)
	}
}

func TestResponseCountsAfterOutlookHasUploadedAgain(t *testing.T) {
	w := newOffice(t)
	w.mailFromOutlook("REQUEST", 10, 0)
	w.upload(10, 0)
	w.upload(10, 1)
	w.texts = nil
	w.reply("jan@x", part("REQUEST", numbered(10, 0)), "DECLINED", "NEEDS-ACTION")
	w.check("eva@x", "1 DECLINED 2.0 ACCEPTED 2.0")
	if got := w.mailTo("eva@x"); len(got) != 1 {
		t.Errorf("Outlook got %q, want the response", got)
	}

	w.upload(10, 2) // Outlook has not read the response yet
	w.check("eva@x", "1 DECLINED 2.0 ACCEPTED 2.0")
}

func TestColleaguesFollowTheStoredEventWhenOutlookNumbersLower(t *testing.T) {
	w := newOffice(t)
	w.mailFromOutlook("REQUEST", 10, 0)
	w.upload(10, 0)
	w.moveTo(11, calendars.Write{SendsNoMail: true})
	w.moveTo(12, calendars.Write{SendsNoMail: true})
	w.texts = nil

	w.mailFromOutlook("REQUEST", 13, 1)
	w.upload(13, 3)
	w.expectHour(13)

	w.mailFromOutlook("CANCEL", 13, 2)
	w.moveTo(0, calendars.Write{})
	w.expectHour(0)
	if got := w.mailTo("jan@x"); len(got) > 0 {
		t.Errorf("the server has repeated Outlook's mail: %q", got)
	}
}

func TestGuestsFollowTheWebmailWhenOutlookNumbersHigher(t *testing.T) {
	for name, isUploaded := range map[string]bool{"after the upload": true, "without an upload": false} {
		for _, hour := range []int{12, 0} {
			t.Run(fmt.Sprint(name, hour), func(t *testing.T) {
				w := newOffice(t)
				w.mailFromOutlook("REQUEST", 10, 0)
				w.upload(10, 0)
				w.mailFromOutlook("REQUEST", 11, 7)
				w.mailFromOutlook("REQUEST", 10, 3) // delayed
				if isUploaded {
					w.upload(11, 1)
					if _, stored, _ := w.s.Find(people["eva@x"], "1"); !strings.Contains(string(stored.Data), "SEQUENCE:7\r\n") {
						t.Errorf("the event has not kept Outlook's number:\n%s", stored.Data)
					}
				}
				w.expectHour(11)

				w.moveTo(hour, calendars.Write{SendsNoMail: true})
				w.expectHour(hour)
			})
		}
	}
}

func TestMeetingThatOutlookHasNotSentInvitesNobody(t *testing.T) {
	w := newOffice(t)
	w.upload(10, 0)
	w.upload(11, 1)
	w.expectHour(0)
	if len(w.texts) > 0 {
		t.Errorf("unexpected mail %q", w.texts)
	}

	w.mailFromOutlook("REQUEST", 11, 0)
	w.expectHour(11)
}

func TestWebmailRespondsAlthoughTheGuestsAppHasStoredItsMark(t *testing.T) {
	w := newOffice(t)
	w.must(w.write("eva@x", "1.ics", withAgent("CLIENT", numbered(10, 0))))
	w.must(w.write("jan@x", "1.ics", strings.Replace(numbered(10, 0), "ORGANIZER:", "ORGANIZER;SCHEDULE-AGENT=CLIENT:", 1)))
	w.reply("jan@x", part("REQUEST", numbered(10, 0)), "ACCEPTED", "NEEDS-ACTION")
	w.check("eva@x", "1 ACCEPTED 2.0")
}
