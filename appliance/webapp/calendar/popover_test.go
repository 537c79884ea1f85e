package calendar

import (
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"

	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/browsertest"
	"posthouse/mailstore/davd"
)

const popoverWeek = Path + "?day=2027-01-12"

// addPopoverEvents gives Eva a weekly invitation from outside, an event of her own and a private one.
func addPopoverEvents(o *office) {
	o.Helper()
	guests := ""
	for i := range 9 {
		guests += fmt.Sprintf("ATTENDEE;PARTSTAT=ACCEPTED;CN=Guest %d:mailto:guest%[1]d@example.net\n", i)
	}
	review := "BEGIN:VEVENT\nUID:review\nDTSTAMP:20270101T000000Z\nSUMMARY:Review\nDURATION:PT1H\nLOCATION:https://meet.example.net/xyz\n" +
		`DESCRIPTION:<b>Agenda</b><br><ul><li>Prices</li></ul><a href="https://example.net/list">Price list</a><script>alert(1)</script>` +
		"\nORGANIZER;CN=Petra Novak:mailto:petra@example.net\nATTENDEE;PARTSTAT=NEEDS-ACTION;RSVP=TRUE:mailto:eva@x\n" + guests + "%s\n" +
		"ATTENDEE;CUTYPE=ROOM;CN=Hall;PARTSTAT=%s:mailto:hall@example.net\n" +
		"BEGIN:VALARM\nACTION:DISPLAY\nDESCRIPTION:Review\nTRIGGER:-PT10M\nEND:VALARM\nEND:VEVENT\n"
	data := "BEGIN:VCALENDAR\nVERSION:2.0\nPRODID:test\n" +
		fmt.Sprintf(review, "DTSTART:20270106T120000Z\nRRULE:FREQ=WEEKLY", "ACCEPTED") +
		fmt.Sprintf(review, "DTSTART:20270113T120000Z\nRECURRENCE-ID:20270113T120000Z", "DECLINED") + "END:VCALENDAR\n"
	client := program{who: eva, serve: func(w http.ResponseWriter, r *http.Request, who portal.User) {
		o.dav.ServeHTTP(w, r.WithContext(davd.As(r.Context(), davd.Principal{Address: who.Address, Mailbox: who.Mailbox})))
	}}
	if err := client.put(o.Context(), "calendar", "review.ics", []byte(strings.ReplaceAll(data, "\n", "\r\n")), ""); err != nil {
		o.Fatal(err)
	}
	o.write("Tea", url.Values{"place": {"Kitchen on the second floor"}})
	o.write("Dentist", url.Values{"day": {"2027-01-17"}, "from": {"17:00"}, "to": {"17:30"}, "place": {"Clinic"}, "private": {"yes"}})
}

func TestPopoverShowsOnlyWhatIsPermitted(t *testing.T) {
	o := newOffice(t)
	addPopoverEvents(o)
	const review, tea, dentist, busy = "13:00 – 14:00 Review", "10:00 – 11:00 Tea", "17:00 – 17:30 Dentist", "17:00 – 17:30 Busy"
	const canEdit, canDelete, canRespond = `title="Edit"`, `value="delete"`, `value="maybe"`
	for _, tt := range []struct {
		name, week, title string
		janMay            Access // Hidden: Eva is the user
		isDraggable       bool
		want, unwanted    []string
	}{
		{"own", popoverWeek, tea, Hidden, true, []string{canEdit, canDelete, "Tuesday, 12 January 2027, 10:00"}, []string{canRespond}},
		{"own private", popoverWeek, dentist, Hidden, true, []string{canEdit, "Clinic", "Private"}, nil},
		{"invitation", popoverWeek, review, Hidden, false,
			[]string{canRespond, "Hall is not booked", "petra@example.net</small>", "9 of 10 accepted", "Weekly on Wednesday",
				"10 minutes before", "<b>Agenda</b><br>• Prices", ">meet.example.net<"},
			[]string{canEdit, "alert(1)", `value="later"`}},
		{"date with a room", Path + "?day=2027-01-19", review, Hidden, false, []string{"booked"}, []string{"not booked"}},
		{"reader", popoverWeek, review, Readable, false, []string{"Agenda"}, []string{canEdit, canRespond, "<form", "minutes before"}},
		{"writer", popoverWeek, tea, Writable, true, []string{canEdit, canDelete}, nil},
		{"writer, private", popoverWeek, busy, Writable, false,
			[]string{"This item is private"}, []string{"Dentist", "Clinic", "<form", `href="/`}},
	} {
		if o.who = eva; tt.janMay != Hidden {
			o.post(Path+"/readers", url.Values{"in": {"calendar"}, "who": {jan.Address}, "may": {string(tt.janMay)}})
			o.who = jan
		}
		_, links := o.events(tt.week)
		content := html.UnescapeString(o.get(links[tt.title] + "&popover=1"))
		for _, want := range tt.want {
			if !strings.Contains(content, want) {
				t.Errorf("%s: %q is missing in\n%s", tt.name, want, content)
			}
		}
		for _, unwanted := range tt.unwanted {
			if strings.Contains(content, unwanted) {
				t.Errorf("%s: the popover has %q", tt.name, unwanted)
			}
		}
		week := o.get(tt.week)
		if got := strings.Contains(week, `title="`+tt.title+`" data-at`); got != tt.isDraggable {
			t.Errorf("%s: draggable = %v", tt.name, got)
		}
		if got := strings.Contains(week, "Hall is not booked"); got != (tt.week == popoverWeek) {
			t.Errorf("%s: room warning in the grid = %v", tt.name, got)
		}
	}
}

// PICTURES=directory saves screenshots.
func TestPartEventPopover(t *testing.T) {
	o := newOffice(t)
	addPopoverEvents(o)
	browser, calendar := startBrowser(t, o)
	origin := strings.TrimSuffix(calendar, Path)
	const review, tea, dentist = ".event[href*=review]", ".event[title$=Tea]", ".event[title$=Dentist]"
	const press, release = "mousePressed", "mouseReleased"
	const isInsideWindow = `(({left, top, right, bottom}) => left >= 0 && top >= 0 && right <= innerWidth && bottom <= innerHeight + 1)(` +
		`document.querySelector(".popover").getBoundingClientRect())`
	run := func(name, path string, test func(*testing.T, *browsertest.Browser)) {
		t.Run(name, func(t *testing.T) {
			b := browser.For(t)
			b.Open(origin + path)
			test(t, b)
		})
	}
	screenshot := func(b *browsertest.Browser, name string) {
		if dir := os.Getenv("PICTURES"); dir != "" {
			b.Screenshot(filepath.Join(dir, name+".png"))
		}
	}
	browser.Desktop()

	run("mouse and keyboard open and close it", popoverWeek, func(t *testing.T, b *browsertest.Browser) {
		b.Wait(`Math.abs(document.querySelector(".hours").getBoundingClientRect().bottom - innerHeight) < 2`)
		b.Click(dentist)
		b.WaitText(".popover", "Clinic")
		b.Wait(isInsideWindow)
		b.Press("m") // not the shortcut for the month view now
		b.Press("Escape")
		b.WaitGone(".popover")
		b.Press("Enter")
		b.WaitText(".popover", "Clinic")
		b.Click(".popover [data-close]")
		b.Wait(`document.activeElement.matches(".week ` + dentist + `") && !document.querySelector(".popover")`)
		b.Click(tea)
		b.WaitText(".popover", "Kitchen")
		sendMouse(t, b, dentist, 1, press, release)
		b.WaitText(".popover", "Clinic")
		sendMouse(t, b, ".free", 1, press, release)
		b.WaitGone(".popover")
		b.Click(review)
		b.WaitText(".popover .join", "meet.example.net")
		b.WaitText(".popover [href='https://example.net/list']", "Price list")
		screenshot(b, "popover-1280")
		b.Audit()
	})

	run("a response applies to one date", popoverWeek+"&view=list", func(_ *testing.T, b *browsertest.Browser) {
		b.Click(review)
		b.Click(".popover [type=radio][value=one]")
		b.Click(".popover [value=maybe]")
		b.WaitText(".list .did", "Response saved")
		b.Wait(`document.querySelectorAll(".event.maybe").length === 1 && document.querySelectorAll(".event.open").length > 1`)
		b.Click(review)
		b.WaitText(".popover [aria-pressed=true]", "Maybe")
		screenshot(b, "popover-list")
	})

	run("a deletion can be undone", popoverWeek+"&view=month", func(_ *testing.T, b *browsertest.Browser) {
		b.Click(tea)
		b.Click(".popover [value=delete]")
		b.WaitText(".month .did", "Deleted")
		b.WaitGone(tea)
		b.ClickText(".did button", "Undo")
		b.WaitVisible(tea)
		b.Click("[data-day='2027-01-20'] " + review)
		b.Click(".popover-actions summary")
		screenshot(b, "popover-month")
		b.ClickText(".popover .menu button", "This event")
		b.WaitGone("[data-day='2027-01-20'] " + review)
		b.WaitVisible("[data-day='2027-01-27'] " + review)
	})

	run("errors can be retried", popoverWeek+"&view=day", func(_ *testing.T, b *browsertest.Browser) {
		b.Offline(true)
		b.Click(tea)
		b.WaitText(".popover [role=alert]", "could not be loaded")
		b.Offline(false)
		b.ClickText(".popover button", "Try again")
		b.WaitText(".popover", "Kitchen")
		b.Wait(isInsideWindow)
		b.Press("e")
		b.WaitText("[name=title]", "Tea")
	})

	t.Run("a double click opens the page, even if the content arrives during the second click", func(t *testing.T) {
		b, isPressed := browser.For(t), make(chan struct{})
		respond := sync.OnceFunc(func() { close(isPressed) })
		defer respond()
		b.Open(serveThrough(t, o, func(r *http.Request) bool {
			if r.URL.Query().Has(popoverParam) {
				<-isPressed
			}
			return true
		}) + "?day=2027-01-12")
		sendMouse(t, b, tea, 1, press, release)
		b.WaitText(".popover", "Loading…")
		sendMouse(t, b, tea, 2, press)
		respond()
		b.WaitText(".popover", "Kitchen")
		sendMouse(t, b, tea, 2, release)
		b.WaitText("[name=title]", "Tea")
	})

	run("dragging and resizing do not open it", popoverWeek, func(t *testing.T, b *browsertest.Browser) {
		b.Drag(tea, ".free[href$='2027-01-14&from=14%3a00']")
		b.WaitVisible(".did")
		b.WaitVisible("[data-day='2027-01-14'] [title='13:45 – 14:45 Tea']")
		b.WaitGone(".popover")
		box := browsertest.Eval[[3]float64](b,
			`(r => [r.x + 9, r.bottom - 3, r.height])(document.querySelector("`+tea+`").getBoundingClientRect())`)
		for i, kind := range []input.DispatchMouseEventType{press, "mouseMoved", release} {
			dispatchMouse(t, b, input.DispatchMouseEventParams{Type: kind, X: box[0], Y: box[1] + box[2]*float64(min(i, 1)), ClickCount: 1})
		}
		b.WaitVisible("[title='13:45 – 15:45 Tea']")
		b.WaitGone(".popover")
	})

	run("a click with a modifier key is left to the browser", popoverWeek, func(t *testing.T, b *browsertest.Browser) {
		// The listener runs last, and keeps the browser from opening another tab.
		browsertest.Eval[any](b, `addEventListener("click", (e) => { window.isLeft = !e.defaultPrevented; e.preventDefault(); }) ?? true`)
		at := browsertest.Eval[[2]float64](b, cornerOf(tea))
		for _, kind := range []input.DispatchMouseEventType{press, release} {
			const control = 2
			dispatchMouse(t, b, input.DispatchMouseEventParams{Type: kind, X: at[0], Y: at[1], ClickCount: 1, Modifiers: control})
		}
		b.Wait(`window.isLeft && !document.querySelector(".popover")`)
	})

	browser.Phone()
	browser.Dark(true)
	run("a tap opens a bottom sheet", Path+"?day=2027-01-13", func(_ *testing.T, b *browsertest.Browser) {
		screenshot(b, "week-390")
		b.Tap(review)
		b.WaitText(".popover", "Hall is not booked")
		b.Wait(isInsideWindow + ` && document.querySelector(".popover").offsetWidth === innerWidth`)
		screenshot(b, "popover-390")
		b.Audit()
		b.Tap(".popover [data-close]")
		b.WaitGone(".popover")
	})

	t.Run("behind an office without the script, a click opens the page", func(t *testing.T) {
		b := browser.For(t)
		b.Open(serveThrough(t, o, func(r *http.Request) bool { return !strings.Contains(r.URL.Path, "/popover.") }) + "?day=2027-01-13")
		b.Tap(review)
		b.WaitText(".one-event h1", "Review")
	})
}

// serveThrough returns the calendar's URL on a server that responds with 404 if filter returns false.
func serveThrough(t *testing.T, o *office, filter func(*http.Request) bool) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if filter(r) {
			o.mux.ServeHTTP(w, r)
		} else {
			http.NotFound(w, r)
		}
	}))
	t.Cleanup(s.Close)
	return s.URL + Path
}

// sendMouse sends mouse events at an element's top left corner, even if the popover's backdrop covers it.
func sendMouse(t *testing.T, b *browsertest.Browser, selector string, clickCount int64, kinds ...input.DispatchMouseEventType) {
	t.Helper()
	at := browsertest.Eval[[2]float64](b, cornerOf(selector))
	for _, kind := range kinds {
		dispatchMouse(t, b, input.DispatchMouseEventParams{Type: kind, X: at[0], Y: at[1], ClickCount: clickCount})
	}
}

// cornerOf returns a script for a point just inside an element's top left corner.
func cornerOf(selector string) string {
	return `(r => [r.x + 9, r.y + 5])(document.querySelector("` + selector + `").getBoundingClientRect())`
}

func dispatchMouse(t *testing.T, b *browsertest.Browser, event input.DispatchMouseEventParams) {
	t.Helper()
	event.Button = "left"
	if _, err := chromedp.Call(b.Context(), input.DispatchMouseEvent, event); err != nil {
		t.Fatal(err)
	}
}
