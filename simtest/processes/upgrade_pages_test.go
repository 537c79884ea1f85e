package processes

import (
	"bytes"
	"fmt"
	"io"
	"mime/multipart"
	"net/url"
	"strings"
	"time"
)

// useCalendarAndContacts has the resident of an office use these pages through the next office, which runs the other version.
func (w *workload) useCalendarAndContacts(home string, isHomeUpdated bool) {
	w.t.Helper()
	web, name := w.signInToWebmail(w.t, w.resident(home), nextOffice(home)), fmt.Sprintf("%s%d", home, w.round)
	open := func(path string) webPage {
		w.t.Helper()
		page := web.get(path)
		if !isHomeUpdated { // a released office in front lacks the newer files, without which the pages still work
			web.loadStaticFiles(page)
		}
		return page
	}
	awaitText := func(path, want string) {
		w.t.Helper()
		w.eventually(path+" has "+want, func() error {
			page, err := web.request("GET", path, "", nil)
			if err == nil && !strings.Contains(nodeText(page.root), want) {
				return fmt.Errorf("got %s", nodeText(page.root))
			}
			return err
		})
	}
	start := time.Now().AddDate(0, 0, 3)

	open("/calendar")
	web.submit(open("/calendar/event"), "/calendar/event",
		url.Values{"do": {"save"}, "title": {"Lunch " + name}, "day": {start.Format(time.DateOnly)}, "from": {"12:00"}, "to": {"13:00"}})
	if events := w.events(w.resident(home)); !strings.Contains(events, "SUMMARY:Lunch "+name) {
		w.t.Errorf("round %d: the event form at %s has not saved the event: %s", w.round, home, events)
	}

	const page, form = "/calendar?transfer", "/calendar/show"
	open(page)
	web.upload(form+"?transfer=upload", "events.ics", "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VEVENT\r\nUID:"+name+
		"\r\nSUMMARY:Imported "+name+"\r\nDTSTART;VALUE=DATE:"+start.Format("20060102")+"\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n")
	awaitText(page, "Imported "+name)
	values := formValues(web.form(open(page), form))
	values.Set("do", "import")
	_, err := web.request("POST", form+"?transfer", "application/x-www-form-urlencoded", []byte(values.Encode()))
	w.must(err)
	awaitText(page+"=export&in=calendar", "SUMMARY:Imported "+name)

	for _, path := range []string{"/contacts", "/contacts/new", "/contacts/import"} {
		open(path)
	}
	preview := web.upload("/contacts/import", "contacts.vcf",
		"BEGIN:VCARD\r\nVERSION:3.0\r\nFN:Sam "+name+"\r\nN:"+name+";Sam;;;\r\nEMAIL:"+name+"@example.net\r\nEND:VCARD\r\n")
	web.submit(preview, "/contacts/import/add", nil)
	for _, path := range []string{"/contacts", "/contacts/contacts.vcf", "/contacts/contacts.csv"} {
		awaitText(path, name+"@example.net")
	}
}

// upload posts a file in the field "file".
func (s *webSession) upload(action, fileName, content string) webPage {
	s.t.Helper()
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	file, _ := form.CreateFormFile("file", fileName) // a bytes.Buffer does not fail
	io.WriteString(file, content)
	form.Close()
	page, err := s.request("POST", action, form.FormDataContentType(), body.Bytes())
	if err != nil {
		s.t.Fatal(err)
	}
	return page
}

// loadStaticFiles requests the scripts and style sheets of a page.
func (s *webSession) loadStaticFiles(page webPage) {
	s.t.Helper()
	for n := range page.root.Descendants() {
		path, _ := nodeAttr(n, "src")
		if rel, _ := nodeAttr(n, "rel"); rel == "stylesheet" {
			path, _ = nodeAttr(n, "href")
		}
		if path != "" && (n.Data == "script" || n.Data == "link") {
			if _, err := s.request("GET", path, "", nil); err != nil {
				s.t.Errorf("%s: %v", page.url, err)
			}
		}
	}
}
