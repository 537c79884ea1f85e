package calendar

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"posthouse/appliance/webapp/browsertest"
	"posthouse/freebusy"
)

func TestPartAvailabilityGrid(t *testing.T) {
	o := newOffice(t)
	o.addColleagues()
	o.deps.Hours = func(string) (h freebusy.Hours, isOwn bool) { return h, false }
	browser, _ := startBrowser(t, o)
	var isSignedOut atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if isSignedOut.Load() {
			http.Redirect(w, r, "/me/login", http.StatusSeeOther)
			return
		}
		r.Header.Set("Cookie", "posthouse-zone=Europe%2FPrague")
		o.mux.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	browser.Open(server.URL + Path) // the first page reloads itself in the browser's time zone
	address := server.URL + Path + "/event?day=2027-01-11&from=16:00&guest=jan@x&guest=big@x&guest=pat@example.net"
	waitForTime := func(b *browsertest.Browser, text string) {
		b.Wait(`document.querySelector("#grid-time").dataset.text === "` + text + `"`)
	}
	wantSaved := func(t *testing.T, b *browsertest.Browser, id string, texts ...string) {
		b.WaitVisible(".days .did")
		wantTexts(t, strings.ReplaceAll(string(o.objectsOf(id)[0].Bytes()), "\r\n ", ""), texts)
	}

	for _, device := range []string{"desktop", "phone"} {
		t.Run(device, func(t *testing.T) {
			b := browser.For(t)
			if b.Desktop(); device == "phone" {
				b.Phone()
			}
			picture := func(name string) {
				if dir := os.Getenv("PICTURES"); dir != "" {
					b.Screenshot(filepath.Join(dir, name+"-"+device+".png"))
					b.Dark(true)
					b.Screenshot(filepath.Join(dir, name+"-"+device+"-dark.png"))
					b.Dark(false)
				}
			}
			b.Open(address)
			id := browsertest.Eval[string](b, `document.querySelector("[name=id]").value`)
			b.Fill("[name=title]", "Salary review")
			b.Fill("[name=note]", "Agenda")
			b.Click("[value=add-reminder]")
			b.Click("[name=private]")
			b.Fill("[data-more]", "ann\n")
			b.WaitText(".local-time", "10:00 New York")
			b.Click(`[name=optional][value="jan@x"]`)
			b.WaitText(".availability-grid", "Optional")
			picture("guests")
			b.Click(".availability-times button")
			waitForTime(b, "Monday, 11 January 2027, 15:00 – 16:00")
			picture("grid")
			b.Audit()
			b.Click("#grid-next")
			b.WaitText(".availability-head", "Tue 12 Jan")
			b.Click(".availability-scale text:nth-of-type(4)")
			waitForTime(b, "Tuesday, 12 January 2027, 12:00 – 13:00")
			b.Press("ArrowRight")
			b.Press("PageDown")
			waitForTime(b, "Wednesday, 13 January 2027, 12:30 – 13:30")
			b.Press("ArrowLeft")
			waitForTime(b, "Wednesday, 13 January 2027, 12:00 – 13:00")

			isSignedOut.Store(true)
			b.Click("[value=save]")
			b.WaitText("[data-session-check]", "You are signed out.")
			isSignedOut.Store(false)
			b.Click("[value=save]")
			wantSaved(t, b, id, "Salary review", "Agenda", "20270113T120000", "20270113T130000", "CLASS:PRIVATE", "-PT10M", "OPT-PARTICIPANT",
				"jan@x", "big@x", "ann@x", "pat@example.net")
			picture("week")
		})
	}

	t.Run("wide screen", func(t *testing.T) {
		b := browser.For(t)
		b.Desktop()
		b.Open(address + "&guest=ann@x&guest=kim@example.net")
		b.Wait(`document.querySelector(".availability-legend").getBoundingClientRect().bottom < innerHeight - 60`)
		b.WaitText("#guests details", "available")
		b.Fill("[name=from][type=text]", "8:15 pm\t") // the browser's own field would show a 12-hour clock
		waitForTime(b, "Monday, 11 January 2027, 20:15 – 21:15")
		b.Click("[value=save]")
		b.WaitVisible(".days .did")
	})

	t.Run("without JavaScript", func(t *testing.T) {
		b := browser.For(t)
		b.Desktop()
		b.DisableScripts()
		b.Open(address)
		id := browsertest.Eval[string](b, `document.querySelector("[name=id]").value`)
		b.Fill("[name=title]", "Budget")
		b.Click("#grid-next")
		b.WaitText(".availability-head", "Tue 12 Jan")
		b.WaitVisible(".availability-times")
		b.Click(".availability-times button")
		b.WaitVisible(".availability-times [aria-pressed=true]")
		b.Click("[value=save]")
		wantSaved(t, b, id, "Budget", "20270112T080000")
	})
}
