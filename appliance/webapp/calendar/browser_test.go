package calendar

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"

	"posthouse/appliance/users/layout"
	"posthouse/appliance/webapp/browsertest"
)

// startBrowser serves the office's pages and returns a browser and the URL of the calendar.
func startBrowser(t *testing.T, o *office) (b *browsertest.Browser, url string) {
	t.Helper()
	pages, err := New(Deps{})
	if err != nil {
		t.Fatal(err)
	}
	o.mux.Handle("GET "+Path+"/static/", pages.Static())
	o.mux.Handle("GET "+layout.Prefix, layout.Static())
	for path, dir := range map[string]string{"/static/": "../../admin/ui/static", "/webmail/static/": "../webmail/static"} {
		o.mux.Handle("GET "+path, http.StripPrefix(path, http.FileServer(http.Dir(dir))))
	}
	s := httptest.NewServer(o.mux)
	t.Cleanup(s.Close)
	return browsertest.Start(t), s.URL + Path
}

func TestPartGuestsAreTypedOneAfterAnother(t *testing.T) {
	o := newOffice(t)
	b, url := startBrowser(t, o)
	b.Open(url + "/event?day=2027-01-11&from=09:30")
	b.Fill("[name=title]", "Plans")
	b.Fill("[data-more]", "jan\npat@example.net\n")
	b.Wait(`document.querySelectorAll("#guests [name=guest]:checked").length === 2 && document.activeElement.matches("[data-more]")`)
	if text := b.Text("#guests"); !strings.Contains(text, "Jan <b> busy: 09:00 – 10:00") || len(o.stored()) > 0 {
		t.Fatalf("%q, stored %q", text, o.stored())
	}
	b.Press("Control+Enter")
	b.WaitVisible(".days .did")
	if stored := o.stored(); len(stored) != 1 || !strings.Contains(stored[0], "jan@x") || !strings.Contains(stored[0], "pat@example.net") {
		t.Errorf("stored: %q", stored)
	}
}

func TestPartMonthView(t *testing.T) {
	o := newOffice(t)
	o.write("Tea", nil)
	browser, url := startBrowser(t, o)
	url += "?view=month&day=2027-01-12"

	t.Run("dragging moves an event to another day", func(t *testing.T) {
		b := browser.For(t)
		b.Open(url)
		b.Drag("[data-moves]", `[data-day="2027-01-21"]`)
		b.WaitVisible(".did")
		b.WaitVisible(`[data-day="2027-01-21"] .event`)
		if event := o.stored()[0]; !strings.Contains(event, "20270121T100000") {
			t.Error(event)
		}
	})

	t.Run("the account menu closes on Escape and on a click elsewhere", func(t *testing.T) {
		b := browser.For(t)
		b.Open(url)
		for _, dismiss := range []func(){func() { b.Press("Escape") }, func() { b.Click(".top strong") }} {
			b.Click(".who summary")
			b.WaitText(".who .menu", "Sign out")
			dismiss()
			b.WaitGone(".who .menu")
		}
	})

	t.Run("the page works without the methods that Safari 15 lacks", func(t *testing.T) {
		b := browser.For(t)
		_, err := chromedp.Call(b.Context(), page.AddScriptToEvaluateOnNewDocument, page.AddScriptToEvaluateOnNewDocumentParams{
			Source: "delete Element.prototype.checkVisibility; delete HTMLFormElement.prototype.requestSubmit"})
		if err != nil {
			t.Fatal(err)
		}
		b.Open(url)
		b.WaitGone(".who .menu")
		b.WaitVisible(".event")
		b.Click(".ticks :checked")
		b.WaitGone(".event")
	})
}
