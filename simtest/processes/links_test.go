package processes

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// Anna, whose mailbox is at hq, gives a calendar link to a customer while she visits plzen. The customer's client has
// no password, and may ask any office.
func TestPartCalendarIsReadByPublicLink(t *testing.T) {
	t.Parallel()
	m := Up(t, "hq", "plzen")
	anna := m.User("hq", 0)
	for uid, more := range map[string]string{"open": "", "private": "CLASS:PRIVATE\r\n"} {
		if code, body := m.dav(anna, "hq", "PUT", "calendar/"+uid+".ics", "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VEVENT\r\nUID:"+uid+
			"\r\nDTSTAMP:20260101T000000Z\r\nDTSTART:20990105T100000Z\r\n"+
			"SUMMARY:Offer "+uid+"\r\n"+more+"END:VEVENT\r\nEND:VCALENDAR\r\n"); code != 201 {
			t.Fatal(code, body)
		}
	}
	read := func(office, link string) (int, string) {
		t.Helper()
		n := m.Node(office)
		u, err := url.Parse(link)
		if err != nil {
			t.Fatal(err)
		}
		c := http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{TLSClientConfig: m.TLS(n.Address), DisableKeepAlives: true}}
		w, err := c.Get(fmt.Sprintf("https://%s:%d%s", n.Address, n.Ports.HTTPS, u.Path))
		if err != nil {
			t.Fatal(err)
		}
		defer w.Body.Close()
		b, err := io.ReadAll(w.Body)
		if err != nil {
			t.Fatal(err)
		}
		return w.StatusCode, string(b)
	}

	b := newBrowser(t)
	b.do("a screen", chromedp.EmulateViewport(1280, 800))
	at := b.mailAt(m, "plzen", anna)
	b.do("make a link", chromedp.Navigate(at+"/calendar/readers"), chromedp.SendKeys(field("for"), "Petr"))
	b.do("choose the details", chromedp.SendKeys(field("what"), "A"))
	b.do("make a link", chromedp.Click(chromedp.CSS("form[action='/calendar/link'] button")),
		chromedp.WaitVisible(chromedp.CSS(".made input")))
	link := b.run(`document.querySelector(".made input").value`)
	b.picture("link")
	for _, office := range []string{"hq", "plzen"} {
		if code, text := read(office, link); code != 200 || !strings.Contains(text, "SUMMARY:Offer open") ||
			!strings.Contains(text, "SUMMARY:Busy") ||
			strings.Contains(text, "Offer private") {
			t.Errorf("%s at %s: %d %s", link, office, code, text)
		}
	}
	m.Kill("hq")
	if code, _ := read("plzen", link); code != 503 { // so that the client retries
		t.Errorf("while the calendar is out of reach: %d", code)
	}
	m.Start("hq")
	m.WaitFor("plzen reaches hq", 30*time.Second, func() bool { code, _ := read("plzen", link); return code == 200 })

	b.do("end it", chromedp.Navigate(at+"/calendar/readers"), chromedp.Click(chromedp.CSS("form[action='/calendar/link/end'] button")))
	b.says("[role=alertdialog]", "cannot be undone")
	b.do("surely", chromedp.Click(chromedp.CSS("[role=alertdialog] button")))
	b.says(".readers h3 + p + form[action='/calendar/link']", "Create link") // no link is listed between them
	m.WaitFor("the link ends", 10*time.Second, func() bool { code, _ := read("plzen", link); return code == 404 })

	// An Internet calendar must never be fetched from the company's own machines, whatever the DNS says.
	b.do("a machine of the company", chromedp.Navigate(at+"/calendar/internet"), chromedp.SendKeys(field("address"),
		"http://mail.example.net:8080/a.ics"),
		chromedp.Click(chromedp.CSS("main .main")))
	b.says("[role=alert]", "mail.example.net is not on the public Internet")
}
