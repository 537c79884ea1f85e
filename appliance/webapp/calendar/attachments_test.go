package calendar

import (
	"bytes"
	"html"
	"maps"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/webapp/browsertest"
	"posthouse/freebusy"
	"posthouse/freebusy/editing"
	"posthouse/freebusy/ical"
)

const testCallLink = "https://meet.example.net/secret?a=1,2;3"

var largestFile = strings.Repeat("\xff", maxFileBytes)

// upload submits the event form with a file, as a browser without scripts does.
func (o *office) upload(f url.Values, name, content string) (code int, page string) {
	var body bytes.Buffer
	w := multipart.NewWriter(&body)
	for field, values := range f {
		for _, value := range values {
			w.WriteField(field, value)
		}
	}
	file, _ := w.CreateFormFile("files", name)
	file.Write([]byte(content))
	w.Close()

	r := httptest.NewRequest("POST", Path+"/event", &body)
	r.Header.Set("Content-Type", w.FormDataContentType())
	code, page, _ = o.ask(r)
	return code, page
}

// createWithFile stores a weekly meeting with a call and a file, and returns its UID and the URL of its page.
func (o *office) createWithFile(content string) (uid, address string) {
	o.Helper()
	f := form(o.get(Path + "/event?day=2027-01-12&from=10:00&title=Plan&note=Text&guest=jan@x&guest=pat@example.net&guest=big@x"))
	f.Set("repeats", "week")
	f.Set("call", testCallLink)
	f.Set("do", "add-reminder") // the form comes back, and must keep the file
	_, page := o.upload(f, "Pořad; 1.pdf", content)
	o.post(Path+"/event", form(page))
	return f.Get("id"), Path + "/event?in=calendar&name=" + f.Get("id") + ".ics"
}

func (o *office) resubmit(address string, with url.Values) {
	o.Helper()
	f := form(o.get(address))
	maps.Copy(f, with)
	o.post(Path+"/event", f)
}

func (o *office) wantCallAndFile(address, content string) {
	o.Helper()
	page := o.get(address)
	match := regexp.MustCompile(`href="([^"]+)" download><bdi>Pořad; 1.pdf`).FindStringSubmatch(page)
	if match == nil || o.get(html.UnescapeString(match[1])) != content || form(page).Get("call") != testCallLink {
		o.Errorf("%s has the file %q and the call %q", address, match, form(page).Get("call"))
	}
}

func TestAttachmentsOfASeries(t *testing.T) {
	o := newOffice(t)
	uid, address := o.createWithFile(largestFile)
	for _, date := range []string{"&date=20270119T090000Z", "&date=20270202T090000Z"} {
		o.resubmit(address+date, url.Values{"note": {"Other"}})
		o.wantCallAndFile(address+date, largestFile)
	}

	f := form(o.get(address + "&date=20270119T090000Z"))
	f.Del("attachment") // the other dates still have it
	for name, content := range map[string]string{"small.txt": "x", "huge.mov": strings.Repeat(largestFile, 6)} {
		code, page := o.upload(f, name, content)
		isNamed := strings.Contains(alert(page), "“"+name+"” is too large")
		if code != http.StatusUnprocessableEntity || !isNamed || form(page).Get("note") != "Other" {
			t.Errorf("%s: %d %s", name, code, alert(page))
		}
	}

	o.resubmit(address+"&date=20270126T090000Z", url.Values{"scope": {"later"}, "title": {"Later"}})
	_, links := o.events(Path + "?day=2027-02-02")
	o.wantCallAndFile(links["10:00 – 11:00 Later"], largestFile)

	client := program{serve: o.deps.Program, who: eva}
	listed, err := client.events(t.Context(), "calendar", freebusy.Interval{Start: now, End: now.Add(oneDay)})
	if err != nil || len(listed) != 1 || listed[0].FileBytes() > 0 {
		t.Errorf("a view must load the event without its file: %d events, %v", len(listed), err)
	}

	o.resubmit(address, url.Values{"scope": {"all"}, "attachment": nil, "call": {""}})
	if stored := strings.Join(o.stored(), ""); strings.Contains(stored, "ATTACH") || strings.Contains(stored, "meet.") {
		t.Errorf("%s still has them: %.3000s", uid, stored)
	}
}

func TestAppsKeepCallAndFile(t *testing.T) {
	o := newOffice(t)
	uid, address := o.createWithFile(largestFile)
	client := program{serve: o.deps.Program, who: eva}
	for i, agent := range []string{"Thunderbird/140", "DAVx5/4.4", "CalDavSynchronizer/4.6"} {
		object := o.objectsOf(uid)[0]
		date := time.Date(2027, 1, 19+7*i, 9, 0, 0, 0, time.UTC)
		editing.Detach(object, time.UTC, date).Set("SUMMARY", agent) // with a copy of the file
		for _, e := range object.Events() {
			if i > 0 {
				e.Del("ATTACH", "CONFERENCE")
			}
		}

		a, err := client.ask(t.Context(), "PUT", client.path("calendar", uid+".ics"), object.Bytes(), "User-Agent", agent)
		if err != nil || a.code != http.StatusNoContent || a.header.Get("ETag") != "" {
			t.Fatalf("%s: %v, %v", agent, a, err)
		}
		o.wantCallAndFile(address+"&date="+ical.UTC(date), largestFile)
	}
}

func TestCallLinkField(t *testing.T) {
	o := newOffice(t)
	uid, address := o.createWithFile("x")
	o.resubmit(address, url.Values{"scope": {"all"}, "call": {"meet.jit.si/plan"}})
	o.resubmit(address, url.Values{"scope": {"all"}, "note": {"New"}, "call": nil, "attachment-list": nil, "attachment": nil})
	e := series(o.objectsOf(uid)[0])
	if e.Text("DESCRIPTION") != "New\n\nhttps://meet.jit.si/plan" || len(e.Calls()) != 1 || e.Get("ATTACH") == nil {
		t.Errorf("%s", e.Bytes())
	}

	f := form(o.get(address))
	for _, link := range []string{"javascript:alert(1)", "http://x.test/", "https://zoom.us@x.test/", "Teams", "https://x.test/\r\nA:b"} {
		f.Set("call", link)
		if _, page, _ := o.send(Path+"/event", f); !strings.Contains(alert(page), "https://") {
			t.Errorf("%q: %q", link, alert(page))
		}
	}
}

func TestPrivateEventHidesCallAndFile(t *testing.T) {
	o := newOffice(t)
	_, address := o.createWithFile("secret")
	o.resubmit(address, url.Values{"scope": {"all"}, "private": {"yes"}})
	if !form(o.get(address + "&duplicate")).Has("private") {
		t.Error("the duplicate is public")
	}
	if err := o.deps.Share(t.Context(), eva, "calendar", jan.Address, Writable); err != nil {
		t.Fatal(err)
	}

	o.who = jan
	address = strings.Replace(address, "in=calendar", "in="+url.QueryEscape(evas), 1)
	file := "&file=" + ical.NewFile("", "", []byte("secret")).ContentID()
	for query, want := range map[string]int{"": 200, "&popover": 200, "&duplicate": 403, file: 404} {
		code, page, _ := o.ask(httptest.NewRequest("GET", address+query, nil))
		if code != want || regexp.MustCompile(`secret|Pořad|example\.net`).MatchString(page) {
			t.Errorf("%q: %d %s", query, code, page)
		}
	}
}

func TestDuplicateAndEmailTheGuests(t *testing.T) {
	o := newOffice(t)
	uid, address := o.createWithFile("x")
	const compose = `"/webmail/write?subject=Plan&to=jan%40x%2C+pat%40example.net"`
	if page := html.UnescapeString(o.get(address + "&popover")); !strings.Contains(page, compose) {
		t.Error(page)
	}

	f := form(o.get(address + "&date=20270119T090000Z&duplicate"))
	if len(o.stored()) != 1 || f.Get("id") == uid || f.Get("day") != "2027-01-19" {
		t.Fatal(f)
	}
	o.post(Path+"/event", f)
	o.wantCallAndFile(strings.Replace(address, uid, f.Get("id"), 1), "x")
	e := series(o.objectsOf(f.Get("id"))[0])
	if repeating(e) || len(e.All("ATTENDEE")) != 4 || len(editing.Alarms(e)) != 1 || formText(e, "DESCRIPTION") != "Text" {
		t.Errorf("%s", e.Bytes())
	}
}

func TestEventLeadsToTheFilesInItsInvitation(t *testing.T) {
	o := newOffice(t)
	for attachment, want := range map[string]bool{":CID:1@example.net": true, ";ENCODING=BASE64;VALUE=BINARY:QQ==": false} {
		data := "BEGIN:VCALENDAR\nBEGIN:VEVENT\nUID:a\nDTSTART:20270112T100000Z\nATTACH" + attachment + "\nEND:VEVENT\nEND:VCALENDAR\n"
		if err := (program{serve: o.deps.Program, who: eva}).put(t.Context(), "calendar", "a.ics", []byte(data), "*"); err != nil {
			t.Fatal(err)
		}
		if got := strings.Contains(o.get(Path+"/event?popover&in=calendar&name=a.ics"), "attachments in the invitation"); got != want {
			t.Errorf("%s: the link is shown: %t", attachment, got)
		}
	}
}

func TestPartAttachments(t *testing.T) {
	o := newOffice(t)
	b, address := startBrowser(t, o)
	file := func(name, content string) string {
		name = filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return name
	}
	audit := func(name string) {
		if dir := os.Getenv("PICTURES"); dir != "" {
			b.Screenshot(filepath.Join(dir, "meeting-"+name+".png"))
		}
		b.Audit()
	}

	for _, tc := range []struct {
		lang, day string
		emulate   func()
	}{{"en", "2027-01-12", b.Desktop}, {"cs", "2027-02-12", b.Desktop}, {"de", "2027-03-12", b.Phone}} {
		tc.emulate()
		b.Open(address + "/event?title=Plan&guest=pat@example.net&day=" + tc.day + "&language=" + tc.lang)
		b.Fill("[name=call]", "meet.jit.si/plan")
		b.Press("Tab")
		b.Press("Tab")
		b.Wait(`document.activeElement.matches("#attachments button")`)
		b.DropFiles("#attachments", file("old.txt", "old"))
		b.Click("[name=upload]")
		b.ChooseFiles("#attachments button", file("Agenda.txt", "Pořad"), file("<b>$&.mov", largestFile))
		b.WaitText(".attach-error", "<b>$&.mov")
		audit("form-" + tc.lang)
		b.Press("Control+Enter")
		b.WaitVisible(".did")

		b.Click("a.event")
		b.WaitText(".popover .join", "Jitsi")
		audit("popover-" + tc.lang)
		time.Sleep(500 * time.Millisecond) // an earlier tap so close to the first one is a double tap, which opens the editor
		if got := b.Download(".popover [download]"); got != "Pořad" {
			t.Errorf("the file has %q", got)
		}
		browsertest.Eval[bool](b, `document.querySelector(".popover [href^='/webmail/write']").focus(), true`)
		b.Press("Tab")
		b.Press("Enter")
		b.WaitText("[name=upload] + span", "Agenda.txt")
		b.Click("[value=save]")
		b.Wait(`document.querySelectorAll("a.event").length === 2`)

		b.Click("a.event")
		b.WaitVisible(".popover .join")
		b.Press("e")
		b.WaitVisible(".follow-ups")
		b.Wait(`document.documentElement.lang === "` + tc.lang + `"`)
		audit("edit-" + tc.lang)
	}
}
