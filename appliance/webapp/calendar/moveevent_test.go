package calendar

import (
	"net/url"
	"strings"
	"testing"
	"testing/synctest"

	"posthouse/mailstore/calendars"
)

func TestAnEventMovesToAnotherCalendar(t *testing.T) {
	const (
		rule    = "DTSTART:20270112T090000Z\nDURATION:PT1H\nRRULE:FREQ=WEEKLY;COUNT=2\n"
		ownData = "ORGANIZER:mailto:eva@x\nATTENDEE;PARTSTAT=ACCEPTED:mailto:jan@x\nATTACH:https://x/agenda\nDESCRIPTION:Notes\n"
		invited = "ORGANIZER:mailto:pat@example.net\nATTENDEE;PARTSTAT=ACCEPTED:mailto:eva@x\n"
	)
	for button, lines := range map[string]string{"save": ownData, "reminders": invited} {
		synctest.Test(t, func(t *testing.T) {
			o := newOffice(t)
			o.listAllCalendars()
			if err := o.store.Make(t.Context(), eva.Mailbox, calendars.Collection{ID: "home", Kind: calendars.Calendar, Name: "Home"}); err != nil {
				t.Fatal(err)
			}
			for uid, link := range map[string]string{"a": "NEXT:b", "b": "FIRST:a"} { // two parts of one series
				data := "BEGIN:VCALENDAR\nBEGIN:VEVENT\nUID:" + uid + "\nSUMMARY:Board\n" + rule + lines + "RELATED-TO;RELTYPE=" + link +
					"\nEND:VEVENT\nEND:VCALENDAR\n"
				w := calendars.Write{Mailbox: eva.Mailbox, Collection: "calendar", Name: uid, Data: []byte(data)}
				if _, err := o.store.Write(t.Context(), w); err != nil {
					t.Fatal(err)
				}
			}
			before := o.written("calendar")
			f := form(o.get(Path + "/event?in=calendar&name=a"))
			if f.Get("into") != "calendar" {
				t.Fatalf("the form selects the calendar %q", f.Get("into"))
			}

			f.Set("do", button)
			f.Set("into", "tasks")
			if code, page, _ := o.send(Path+"/event", f); code != 422 || !strings.Contains(page, cannotMoveEvent) {
				t.Errorf("into a task list: %d %s", code, alert(page))
			}

			f.Set("into", "home")
			to := o.post(Path+"/event", f)
			after := o.written("home")
			if len(after) != 2 || len(o.written("calendar")) != 0 || after[1] != before[1] || button == "save" && after[0] != before[0] {
				t.Fatalf("%s: moved\n%s\nwant\n%s", button, after, before)
			}
			wantTexts(t, o.get(to), []string{"Moved to “Home”."})

			u, _ := url.Parse(to)
			o.post(Path+"/undo", url.Values{"did": u.Query()["did"]})
			if len(o.written("home")) != 0 || len(o.written("calendar")) != 2 {
				t.Errorf("%s: Undo does not move the series back", button)
			}
		})
	}
}
