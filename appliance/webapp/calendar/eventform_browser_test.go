package calendar

import (
	"slices"
	"strings"
	"testing"

	"posthouse/appliance/webapp/browsertest"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
)

// chooseOption clicks a select element and picks the option that starts with text from its list.
func chooseOption(b *browsertest.Browser, selector, text string) {
	b.Click(selector)
	b.Type(text + "\n")
}

func TestPartEventForm(t *testing.T) {
	o := newOffice(t)
	browser, address := startBrowser(t, o)
	origin := strings.TrimSuffix(address, Path)

	t.Run("a Monday-and-Thursday series without an end, with two reminders", func(t *testing.T) {
		b := browser.For(t)
		b.Open(address + "/event?day=2027-01-11&from=12:00")
		id := browsertest.Eval[string](b, `document.querySelector("[name=id]").value`)
		b.Fill("[name=title]", "Stand-up")
		b.WaitGone(".repeat-pattern")
		chooseOption(b, "[name=repeats]", "Custom")
		b.WaitText(".repeat-summary", "Weekly on Monday")
		b.Click(`[name=repeat-weekdays][value="4"] + span`)
		b.WaitText(".repeat-summary", "Weekly on Monday and Thursday")
		for range 3 {
			b.Click("[value=add-reminder]")
		}
		b.Click(".reminder:nth-of-type(2) button")
		b.Audit()
		b.Click("[value=save]")
		b.WaitVisible(".days .did")
		e := series(o.objectsOf(id)[0])
		if e.Value("RRULE") != "FREQ=WEEKLY;BYDAY=MO,TH" || !slices.Equal(triggersOf(e), []string{"-PT10M", "-P1D"}) {
			t.Errorf("%s", e.Bytes())
		}
	})

	t.Run("a start after the present end is no error", func(t *testing.T) {
		b := browser.For(t)
		b.Open(address + "/event?day=2027-01-11&from=09:00")
		chooseOption(b, "[name=repeats]", "Custom")
		b.WaitText(".repeat-summary", "Weekly on Monday")
		browsertest.Eval[bool](b, `!document.querySelector(".repeat-summary").replaceChildren()`) // to see the next response

		b.Fill("[name=from]", "15:00\t")
		b.Wait(`document.querySelector("[name=to]").value === "16:00"`)
		b.WaitText(".repeat-summary", "Weekly on Monday")
		b.Click("[value=save]")
		b.WaitVisible(".days .did")
	})

	t.Run("the end date follows the start and the times", func(t *testing.T) {
		b := browser.For(t)
		b.Open(address + "/event?day=2027-01-11&from=22:00")
		b.Wait(`document.querySelector("[name=last]").value === "2027-01-11"`)
		b.Fill("[name=to]", "02:00\t")
		b.Wait(`document.querySelector("[name=last]").value === "2027-01-12"`)
		b.Click("[name=allday]")
		b.Wait(`document.querySelector("[name=last]").value === "2027-01-11"`)
	})

	t.Run("choosing all events refreshes the guests, and the days follow a move", func(t *testing.T) {
		b := browser.For(t)
		o.putObject("meeting.ics", calendarOf("meeting", "DTSTART:20270112T120000Z\nDURATION:PT1H\nRRULE:FREQ=WEEKLY;BYDAY=TU,FR\n"+
			"ORGANIZER:mailto:eva@x\nATTENDEE:mailto:jan@x"))
		b.Open(origin + eventURL("meeting.ics", ""))
		b.WaitText("#guests details", "Big room")
		browsertest.Eval[bool](b, `!!(window.guestsBefore = document.querySelector("#guests"))`)
		b.Click("[name=scope][value=all]")
		b.Wait(`!window.guestsBefore.isConnected`)
		b.Click(".title input")
		b.Press("Tab")
		b.Press("Tab") // from the month to the day
		b.Press("ArrowUp")
		b.WaitText(".repeat-summary", "Weekly on Wednesday and Saturday")
		b.Wait(`document.querySelector("[name=repeat-weekdays][value='6']").checked`)
		b.Click("[value=save]")
		b.WaitVisible(".days .did")
		if got := datesOf(t, 2, o.objectsOf("meeting")...); got != "Jan13 Jan16" {
			t.Error(got)
		}
	})

	t.Run("the summary follows typing, and a colleague's calendar has no private events", func(t *testing.T) {
		b := browser.For(t)
		o.more = []Calendar{{ID: "jans", Name: "Calendar", Owner: Somebody{Name: "Jan", Address: jan.Address}, Write: true}}
		b.Open(address + "/event?day=2027-01-11&from=09:00&guest=big@x")
		b.WaitVisible("[name=private]")
		chooseOption(b, "[name=in]", "Jan")
		b.WaitGone("[name=private]")
		chooseOption(b, "[name=in]", "Calendar")
		b.Click("[name=private]")
		b.WaitGone(".private-warning")
		chooseOption(b, "[name=in]", "Jan")
		b.WaitVisible(".private-warning")
		b.Click("[name=private]")
		chooseOption(b, "[name=in]", "Calendar")
		chooseOption(b, "[name=repeats]", "Weekly")
		chooseOption(b, "[name=repeat-end]", "After")
		b.WaitText(".repeat-summary", "10 times")
		b.WaitText(".noroom", "Big room is taken on 11 January")
		b.Fill("[name=repeat-count]", "6")
		b.WaitText(".repeat-summary", "6 times")
		b.Click("[value=save]")
		b.WaitVisible(".days .did")
	})

	t.Run("changing the room starts at the rooms", func(t *testing.T) {
		b := browser.For(t)
		o.putObject("declined.ics", calendarOf("declined", "DTSTART:20270111T080000Z\nDURATION:PT1H\nRRULE:FREQ=WEEKLY\nSUMMARY:Roomless\n"+
			"ORGANIZER:mailto:eva@x\nATTENDEE;CUTYPE=ROOM:mailto:big@x"))
		reply, err := ical.Parse([]byte(calendarOf("declined", "ORGANIZER:mailto:eva@x\nATTENDEE;PARTSTAT=DECLINED:mailto:big@x")))
		if err != nil {
			t.Fatal(err)
		}
		reply.Set("METHOD", "REPLY")
		room := calendars.Sender{Address: "big@x", Is: func(a string) bool { return a == "big@x" }}
		if _, err := o.store.Invite(t.Context(), eva.Mailbox, reply, room, true, false); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(o.get(eventURL("declined.ics", "")), "not booked") {
			t.Fatal("the room's response was not stored")
		}
		b.Open(address + "?view=list&day=2027-01-11")
		b.Click(`.event[href*="declined.ics"]`)
		b.Click(".popover .banner a")
		b.WaitVisible(".noroom")
		b.Wait(`document.querySelector("#guests").getBoundingClientRect().bottom <=
			document.querySelector("[value=save]").getBoundingClientRect().top`)
	})

	t.Run("a reminder on an invitation, without JavaScript", func(t *testing.T) {
		b := browser.For(t)
		o.putObject("invitation.ics", calendarOf("invitation", "DTSTART:20270504T080000Z\nRRULE:FREQ=WEEKLY\nSUMMARY:Review\n"+
			"ORGANIZER;CN=Pat:mailto:pat@example.net\nATTENDEE:mailto:eva@x\nLOCATION:https://meet.google.com/abc-defg-hij\n"+
			`DESCRIPTION:<b>Agenda</b><br><a href="https://example.net/notes">Notes</a>`))
		b.DisableScripts()
		b.Open(origin + eventURL("invitation.ics", ""))
		b.Click("[value=add-reminder]")
		b.WaitVisible(".reminder")
		b.Click("[value=reminders]")
		b.WaitVisible(".days .did")
		if got := triggersOf(series(o.objectsOf("invitation")[0])); !slices.Equal(got, []string{"-PT10M"}) {
			t.Error(got)
		}
	})
}
