package calendar

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/webapp/browsertest"
	"posthouse/mailstore/calendars"
)

// saveViewPicture saves a screenshot if PICTURES names a directory.
func saveViewPicture(b *browsertest.Browser, name string) {
	if dir := os.Getenv("PICTURES"); dir != "" {
		b.Screenshot(filepath.Join(dir, fmt.Sprintf("%s-%d.png", name, browsertest.Eval[int](b, "innerWidth"))))
	}
}

func TestPartCalendarViews(t *testing.T) {
	o := newOffice(t)
	o.listAllCalendars()
	o.addSharedMeeting("budget", sharedMeeting, sharedMeeting)
	brief := strings.NewReplacer("Budget", "Check-in", "T120000Z", "T140000Z", "PT1H", "PT30M").Replace(sharedMeeting)
	o.addSharedMeeting("brief", brief, brief)
	for i, color := range inEvent { // each color, in each state of a response
		start := fmt.Sprintf("SUMMARY:Sample\nCOLOR:%s\nDURATION:PT90M\nDTSTART:202701%dT%02d3000Z", color, 12+i/2, 9+i%2*3)
		o.putObject(color+".ics", calendarOf(color, start))
	}
	for i, status := range []string{"TENTATIVE", "NEEDS-ACTION", "DECLINED"} {
		o.putObject(status+".ics", calendarOf(status, fmt.Sprintf("SUMMARY:Visit\nDTSTART:202701%dT150000Z\nDURATION:PT1H\n"+
			"ORGANIZER:mailto:pat@example.net\nATTENDEE;PARTSTAT=%s:mailto:jan@x", 11+i, status)))
	}
	o.putObject("t.ics", strings.ReplaceAll(calendarOf("t", "SUMMARY:Pay\nPRIORITY:1\nDUE:20270111T160000Z"), "VEVENT", "VTODO"))
	o.useFormats(i18n.Formats{Hour12: true, DaysBeforeMonday: 1})
	browser, calendar := startBrowser(t, o)

	for _, device := range []struct {
		name string
		use  func()
	}{{"desktop", browser.Desktop}, {"phone", browser.Phone}} {
		device.use()
		t.Run(device.name+": all text has enough contrast in both themes", func(t *testing.T) {
			b := browser.For(t)
			for _, view := range []string{"week", "month", "list", "tasks"} {
				b.Open(calendar + "?view=" + view)
				for _, theme := range []string{"dark", "light"} {
					b.Dark(theme == "dark")
					b.CheckContrast()
					saveViewPicture(b, view+"-"+theme)
				}
			}
			b.Open(calendar)
			b.Wait(`[...document.querySelectorAll(".grid li")].every((label) => label.offsetWidth < label.parentElement.offsetWidth &&
				label.offsetTop >= 0 && label.getClientRects().length === 1)`)
			b.Click(".jump summary")
			b.WaitText(".jump th", "Sun")
			b.CheckContrast()
			saveViewPicture(b, "small-month")
		})
		t.Run(device.name+": the popover leads to a colleague's copy", func(t *testing.T) {
			b := browser.For(t)
			b.Open(calendar)
			b.Click(".event[title$=Budget]")
			b.WaitText(".popover", "on behalf of Eva Nová")
			b.WaitGone(".popover [title=Edit]")
			b.ClickText(".copies a", "Eva Nová")
			b.WaitText(".copies [aria-current]", "Eva Nová")
			for _, theme := range []string{"dark", "light"} {
				b.Dark(theme == "dark")
				b.CheckContrast()
				saveViewPicture(b, "popover-"+theme)
			}
			b.Click(".popover [title=Edit]")
			b.Wait(`document.querySelector("#event [name=name]")?.value === "budget-eva.ics"`)
		})
		t.Run(device.name+": a calendar is created, renamed and deleted", func(t *testing.T) {
			b := browser.For(t)
			b.Open(calendar + "?view=month")
			b.Click(".new-calendar")
			b.Fill("[name=name]", "Trips")
			b.Click("[name=color][title=Purple]")
			saveViewPicture(b, "new-calendar")
			b.Click("[value=save]")
			b.WaitText(".own-calendar .k3", "Trips")
			b.WaitVisible("table.month")
			b.ClickText(".own-calendar a", "Edit “Trips”")
			b.Fill("[name=name]", "Travel\n")
			b.WaitText(".own-calendar .k3", "Travel")
			b.Hover(".own-calendar .k3")
			saveViewPicture(b, "sidebar")
			b.ClickText(".own-calendar a", "Edit “Travel”")
			b.WaitVisible("[value=remove]")
			saveViewPicture(b, "edit-calendar")
			b.Click("[value=remove]")
			b.WaitText("[role=alertdialog]", "This calendar has no events.")
			saveViewPicture(b, "delete-calendar")
			b.Click("[value=sure]")
			b.WaitVisible("table.month")
			if got := o.ownCalendars(); got != "Calendar" {
				t.Errorf("calendars = %q", got)
			}
		})
	}

	t.Run("drawing an event shows a 12-hour clock", func(t *testing.T) {
		b := browser.For(t)
		b.Desktop()
		b.Open(calendar)
		drop := b.StartDrag(`.free[href$="01-16&from=11%3a30"]`, `.free[href$="01-16&from=13%3a00"]`)
		b.Wait(`/^11:30\sAM – 1:15\sPM$/.test(document.querySelector(".drawn")?.textContent)`)
		drop()
		b.Wait(`document.querySelector("#event [name=to]")?.value === "13:15"`)
	})
}

func TestPartTaskFormKeepsItsInput(t *testing.T) {
	o := newOffice(t)
	errands := calendars.Collection{ID: "errands", Kind: calendars.Calendar, Name: "Errands", Components: []string{"VTODO"}}
	if err := o.store.Make(t.Context(), eva.Mailbox, errands); err != nil {
		t.Fatal(err)
	}
	o.putObject("t.ics", strings.ReplaceAll(calendarOf("t", "SUMMARY:Pay"), "VEVENT", "VTODO"))
	var isSignedOut atomic.Bool
	pages := o.mux
	o.mux = http.NewServeMux()
	o.mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		if isSignedOut.Load() {
			http.Redirect(w, r, "/me/login", http.StatusSeeOther)
			return
		}
		pages.ServeHTTP(w, r)
	})
	b, calendar := startBrowser(t, o)
	b.Open(calendar + "/task?in=tasks&name=t.ics")
	b.Fill("[name=title]", "Pay rent")
	b.Press("Tab")
	b.Type("01011800") // the year is refused
	b.Click("[name=note]")
	b.Type("By transfer")
	browsertest.Eval[string](b, `document.querySelector("[name=at]").value = "16:30"`) // its keys depend on the browser's locale
	chooseOption(b, "[name=priority]", "High")
	chooseOption(b, "[name=repeats]", "Weekly")
	chooseOption(b, "[name=to]", "Errands")
	wantInput := func(due string) {
		t.Helper()
		got, err := url.ParseQuery(browsertest.Eval[string](b, `String(new URLSearchParams(new FormData(document.querySelector("main form"))))`))
		if err != nil {
			t.Fatal(err)
		}
		for name, want := range map[string]string{"title": "Pay rent", "due": due, "at": "16:30", "priority": "1", "repeats": "week",
			"note": "By transfer", "to": "errands"} {
			if value := got.Get(name); value != want {
				t.Errorf("%s = %q, want %q", name, value, want)
			}
		}
	}
	b.Click("[value=save]")
	b.WaitText(".sentence.bad", "Enter a valid due date.")
	wantInput("1800-01-01")

	b.Fill("[name=title]", "Pay rent")
	b.Press("Tab")
	b.Type("02022027")
	b.Wait(`document.readyState === "complete"`)
	isSignedOut.Store(true)
	b.Click("[value=save]")
	b.WaitText("[data-session-check]", "You are signed out.")
	saveViewPicture(b, "task-signed-out")
	b.Phone()
	saveViewPicture(b, "task-signed-out")
	wantInput("2027-02-02")

	isSignedOut.Store(false)
	b.Click("[value=save]")
	b.WaitVisible(".did")
	wantTexts(t, strings.Join(o.written("errands"), ""),
		[]string{"SUMMARY:Pay rent", "20270202T163000", "PRIORITY:1", "FREQ=WEEKLY", "By transfer"})
}
