package calendarfiles

import (
	"archive/zip"
	"bytes"
	"context"
	"fmt"
	"html"
	"io"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"net/textproto"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/calendar"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/davd"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

var (
	now = time.Date(2027, 1, 4, 9, 0, 0, 0, time.UTC)
	eva = portal.User{Mailbox: mesh.MailboxID{1}, Address: "eva@company.test", Name: "Eva"}
	jan = portal.User{Mailbox: mesh.MailboxID{2}, Address: "jan@company.test", Name: "Jan"}
	// evasCalendar is the ID under which Jan sees Eva's calendar.
	evasCalendar = davd.SharedID(davd.Shared{Owner: eva.Mailbox, ID: "calendar"})
)

// fixture serves the page to Eva or Jan from a real store.
type fixture struct {
	testing.TB
	service *Service
	store   *calendars.Store
	rows    *rows.Store
	mux     *http.ServeMux
	user    portal.User
	// beforeBatch, if set, runs before each batch of an import or undo.
	beforeBatch atomic.Pointer[func(context.Context) error]
}

func newFixture(t testing.TB) *fixture {
	f := &fixture{TB: t, mux: http.NewServeMux(), user: eva}
	clock := func() time.Time { return now }
	journal := journaltest.NewDisk(t).Open(t)
	f.rows = rows.New(journal, clock)
	f.check(journal.Start(t.Context()))
	find := func(matches func(portal.User) bool) (davd.Principal, bool) {
		for _, u := range []portal.User{eva, jan} {
			if matches(u) {
				return davd.Principal{Address: u.Address, Mailbox: u.Mailbox}, true
			}
		}
		return davd.Principal{}, false
	}
	byMailbox := func(m mesh.MailboxID) (davd.Principal, bool) {
		return find(func(u portal.User) bool { return u.Mailbox == m })
	}
	f.store = calendars.New(calendars.Deps{Rows: f.rows, Now: clock,
		Ours: func(a string) bool { return strings.HasSuffix(a, "@company.test") },
		Person: func(m mesh.MailboxID) (calendars.Person, bool) {
			p, ok := byMailbox(m)
			return calendars.Person{Mailbox: m, Address: p.Address, Zone: time.UTC, Mine: func(a string) bool { return a == p.Address }}, ok
		},
		UpdateAddresses: func(ctx context.Context, _ mesh.MailboxID) error {
			if hook := f.beforeBatch.Load(); hook != nil {
				return (*hook)(ctx)
			}
			return nil
		}})
	dav := davd.New(davd.Deps{Store: f.store, Now: clock, By: byMailbox,
		Find: func(a string) (davd.Principal, bool) { return find(func(u portal.User) bool { return u.Address == a }) }})
	readable := func(kind string) func(portal.User) ([]calendar.Calendar, error) {
		return func(u portal.User) (out []calendar.Calendar, err error) {
			all, err := f.store.Collections(u.Mailbox)
			for _, c := range all {
				if c.Kind == calendars.Calendar && c.Takes(kind) {
					out = append(out, calendar.Calendar{ID: c.ID, Name: c.Name, Mine: true, Write: true})
				}
			}
			if u.Mailbox == jan.Mailbox {
				out = append(out, calendar.Calendar{ID: evasCalendar, Name: "Calendar", Owner: calendar.Somebody{Name: "Eva"}, Write: true})
			}
			return out, err
		}
	}
	var err error
	hq := parttest.NewOffice(t)
	hq.Apply(&domain.SetSettings{Values: map[string]string{part.TimeZoneSetting.Name: "UTC"}})
	hq.Calendars, hq.Env.Now = f.store, clock
	f.service, err = New(hq.Host(), Deps{Calendars: readable("VEVENT"), TaskLists: readable("VTODO"), NoteLists: readable("VJOURNAL"),
		ServeDAV: func(w http.ResponseWriter, r *http.Request, u portal.User) {
			p, _ := byMailbox(u.Mailbox)
			dav.ServeHTTP(w, r.WithContext(davd.As(r.Context(), p)))
		}})
	f.check(err)
	t.Cleanup(func() { f.service.Run(t.Context()) })
	for pattern, page := range f.service.AddTo(map[string]portal.Page{}) {
		f.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) { page(w, r, f.user) })
	}
	return f
}

func (f *fixture) check(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) job() job {
	j, _ := f.service.snapshot(&request{user: f.user})
	return j
}

func (f *fixture) send(r *http.Request) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	f.mux.ServeHTTP(w, r)
	return w
}

func (f *fixture) get(path string) string {
	return html.UnescapeString(f.send(httptest.NewRequest("GET", path, nil)).Body.String())
}

// submit returns the page that follows a request once the job has stopped. The page must contain the wanted texts.
func (f *fixture) submit(r *http.Request, want ...string) string {
	f.Helper()
	w := f.send(r)
	page := html.UnescapeString(w.Body.String())
	if w.Code == http.StatusSeeOther {
		if done := f.job().done; done != nil {
			<-done
		}
		page = f.get(w.Header().Get("Location"))
	}
	f.expect(page, want...)
	return page
}

func (f *fixture) expect(page string, want ...string) {
	f.Helper()
	for _, text := range want {
		if !strings.Contains(page, text) {
			f.Fatalf("%q is missing from:\n%s", text, page[max(0, strings.Index(page, "<main")):])
		}
	}
}

func uploadRequest(name, contentType, data string) *http.Request {
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	part, _ := form.CreatePart(textproto.MIMEHeader{"Content-Disposition": {multipart.FileContentDisposition("file", name)},
		"Content-Type": {contentType}})
	io.WriteString(part, data)
	form.Close()
	r := httptest.NewRequest("POST", "/calendar/show?transfer=upload", &body)
	r.Header.Set("Content-Type", form.FormDataContentType())
	return r
}

func (f *fixture) upload(data string, want ...string) string {
	f.Helper()
	return f.submit(uploadRequest("work.ics", "text/calendar", data), want...)
}

func (f *fixture) button(form string) *http.Request {
	r := httptest.NewRequest("POST", "/calendar/show?transfer", strings.NewReader(form+"&job="+f.job().ID))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	return r
}

func (f *fixture) press(form string, want ...string) {
	f.Helper()
	f.submit(f.button(form), want...)
}

// expectCalendars checks the name and size of the user's calendars and task lists, and that no mail waits.
func (f *fixture) expectCalendars(want ...string) {
	f.Helper()
	all, err := f.store.Collections(f.user.Mailbox)
	f.check(err)
	var got []string
	for _, c := range all {
		if c.Kind == calendars.Calendar {
			got = append(got, fmt.Sprint(c.Name, " ", c.Objects))
		}
	}
	if !slices.Equal(got, want) {
		f.Errorf("calendars: %q, want %q", got, want)
	}
	f.check(f.rows.Scan("cal", func(key string, _ []byte) bool {
		if !strings.HasPrefix(key, "cal/") {
			f.Errorf("the outbox has %s", key)
		}
		return true
	}))
}

func readSample(t testing.TB) string {
	data, err := os.ReadFile("testdata/google.ics")
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func calendarOf(name string, events int, lines string) string {
	var b strings.Builder
	b.WriteString("BEGIN:VCALENDAR\r\nX-WR-CALNAME:" + name + "\r\n")
	for n := range events {
		fmt.Fprintf(&b, "BEGIN:VEVENT\r\nUID:%s%d\r\nDTSTART:%s\r\n%sEND:VEVENT\r\n", name, n,
			ical.UTC(now.Add(time.Duration(-4*n)*time.Hour)), lines)
	}
	return b.String() + "END:VCALENDAR\r\n"
}

// archiveOf returns a ZIP archive with pairs of names and contents.
func archiveOf(files ...string) string {
	var b bytes.Buffer
	archive := zip.NewWriter(&b)
	for pair := range slices.Chunk(files, 2) {
		w, _ := archive.Create(pair[0])
		io.WriteString(w, pair[1])
	}
	archive.Close()
	return b.String()
}

func TestImportPreviewRepeatAndUndo(t *testing.T) {
	f, sample := newFixture(t), readSample(t)
	f.upload(sample, "4 new events", "Porada vedení", "Mon 11 Jan 2027 08:00", "1 new task", "The file has 2 upcoming meetings.",
		"1 meeting is imported without its room", "1 entry cannot be imported", "The start date is missing or invalid. work.ics · Line")
	f.expectCalendars("Calendar 0", "Tasks 0")
	f.press("do=import&in-0=&name-0=Work", "4 events imported", "1 task imported")
	f.press("do=import&in-0=&name-0=Other", "4 events imported") // a double click
	f.expectCalendars("Calendar 0", "Tasks 1", "Work 4")
	f.press("do=undo", "The import of 5 entries was undone")
	f.expectCalendars("Calendar 0", "Tasks 0")

	f.upload(sample)
	f.press("do=import&in-0=calendar", "4 events imported")
	f.upload(sample, "No new events", "5 entries are already in your calendars.")
	changed := strings.NewReplacer("Dentist", "Doctor", "Review", "Audit").Replace(sample)
	f.upload(changed, "1 entry has changed", "Doctor", "1 entry is skipped", "Audit")
	f.press("do=import", "0 events imported")
	f.expect(f.get("/calendar?transfer=export&in=calendar"), "Dentist")
	f.upload(changed)
	f.press("do=import&update=yes", "1 entry updated")
	f.expect(f.get("/calendar?transfer=export&in=calendar"), "Doctor", "Review")
	f.expectCalendars("Calendar 4", "Tasks 1")
	if f.service.heldBytes != 0 {
		t.Errorf("%d bytes are still reserved", f.service.heldBytes)
	}
}

func TestGoogleArchiveGoesToSeveralCalendars(t *testing.T) {
	f := newFixture(t)
	page := f.upload(archiveOf("Takeout/eva.ics", readSample(t), "Takeout/club.ics", calendarOf("Club", 2, ""), "__MACOSX/._club.ics", "x",
		"copy.ics", calendarOf("Club", 1, ""), "index.html", "x"), "6 new events", "Add 2 events from “Club” to", "more than once")
	if strings.Count(page, `value="calendar" selected`) != 1 || strings.Count(page, `value="" selected`) != 1 {
		t.Errorf("the main calendar and a new one are not preselected:\n%s", page)
	}
	f.press("do=import&in-0=contacts", "This calendar no longer exists.")
	f.press("do=import&in-0=calendar&in-1=", "6 events imported")
	f.expectCalendars("Calendar 4", "Club 2", "Tasks 1")
}

func TestEncodingIsDetectedDeclaredOrSelected(t *testing.T) {
	f := newFixture(t)
	file := calendarOf("Work", 1, "SUMMARY:H\xe9l\xe8ne Mu\xf1oz\r\n")
	f.submit(uploadRequest("a.ics", "text/calendar; charset=windows-1250", file), "Hélčne Muńoz")
	f.upload(file, "Hélène Muñoz", `value="windows-1252" selected`)
	f.press("do=encoding&encoding=windows-1250", "Hélčne Muńoz", `value="windows-1250" selected`)
	f.press("do=import&in-0=calendar")
	f.expect(f.get("/calendar?transfer=export&in=calendar"), "Hélčne Muńoz")
}

func TestUnusableFilesAreRefusedByName(t *testing.T) {
	f, sample := newFixture(t), readSample(t)
	var bomb bytes.Buffer
	archive := zip.NewWriter(&bomb)
	archive.CreateRaw(&zip.FileHeader{Name: "a.ics", UncompressedSize64: maxFileBytes + 1})
	archive.Close()
	for want, file := range map[string]string{
		"“work.ics” is not an iCalendar file": "Subject,Start Date\r\nTea,1/2/2027\r\n",
		"“work.ics” is incomplete":            sample[:len(sample)/2],
		"“b.ics” is incomplete":               archiveOf("a.ics", sample, "b.ics", "BEGIN:VCALENDAR\r\n"),
		"old vCalendar format":                strings.Replace(sample, "VERSION:2.0", "VERSION:1.0", 1),
		"more than 50000 events":              calendarOf("Big", calendars.MaxObjects+1, ""),
		"contains no .ics file":               archiveOf("a.txt", sample),
		"more than 100 calendars":             archiveOf(slices.Repeat([]string{"a.ics", ""}, 101)...),
		">The file is larger than 100 MB":     bomb.String(),
	} {
		f.upload(file, want)
	}
	huge := uploadRequest("a.ics", "", "")
	huge.ContentLength = 2 * maxFileBytes
	if w := f.send(huge); w.Code != http.StatusRequestEntityTooLarge || f.service.heldBytes != 0 {
		t.Errorf("status %d; %d bytes are still reserved", w.Code, f.service.heldBytes)
	}
	f.upload(strings.Replace(sample, "PUBLISH", "CANCEL", 1), "No new events", "a cancellation or a response")
	f.upload(calendarOf("Work", 1, "DTEND;TZID=Nowhere:20270104T120000\r\n"), "The time zone is unknown")
	f.service.locked(func() { f.service.heldBytes = maxHeldBytes - 1000 })
	f.upload(sample, "Other large imports are in progress")
}

func TestImportShowsProgressStopsContinuesAndExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.upload(calendarOf("Work", 700, ""), "700 new events", "and 695 others")
		batches := 0
		f.beforeBatch.Store(new(func(ctx context.Context) error {
			if batches++; batches == 2 {
				<-ctx.Done()
			}
			return ctx.Err()
		}))
		f.send(f.button("do=import&in-0="))
		f.expect(f.get(pageURL), "data-progress", "Importing: 700 of 700")
		f.upload(calendarOf("Other", 1, ""), "Wait until the current import has finished.")
		f.press("do=stop", "Stopped at your request.", "500 events imported")
		f.press("do=import", "700 events imported")
		f.expectCalendars("Calendar 0", "Tasks 0", "Work 700")

		undo := f.button("do=undo")
		f.user = jan
		f.submit(f.button("do=undo&job="+f.service.jobs[eva.Mailbox].ID), "can no longer be undone")
		f.user = eva
		time.Sleep(keepFor + time.Second)
		f.submit(undo, "can no longer be undone")
		f.expectCalendars("Calendar 0", "Tasks 0", "Work 700")
	})
}

func TestExportRoundTripsAndHidesPrivateEvents(t *testing.T) {
	f := newFixture(t)
	f.upload(readSample(t))
	f.press("do=import&in-0=calendar")
	w := f.send(httptest.NewRequest("GET", "/calendar?transfer=export&in=calendar", nil))
	exported := w.Body.String()
	if w.Header().Get("Content-Disposition") != "attachment; filename=Calendar.ics" || strings.Count(exported, "BEGIN:VTIMEZONE") != 1 {
		t.Errorf("header %v:\n%s", w.Header(), exported)
	}
	f.expect(exported, "Dentist", "BEGIN:VALARM", "X-CUSTOM;X-A=b:kept", "RECURRENCE-ID;TZID=Europe/Prague:20270118T090000")
	f.upload(exported+f.get("/calendar?transfer=export&in=tasks"), "No new events", "5 entries are already in your calendars.")

	f.user = jan
	shared := "/calendar?transfer=export&in=" + url.QueryEscape(evasCalendar)
	f.expect(f.get(shared), "This calendar no longer exists.")
	f.check(f.store.Change(t.Context(), eva.Mailbox, "calendar", func(c *calendars.Collection) error {
		c.Shares = map[string]bool{jan.Mailbox.String(): true}
		return nil
	}))
	if seen := f.get(shared); strings.Contains(seen, "Dentist") || strings.Count(seen, "BEGIN:VEVENT") != 5 {
		t.Errorf("a colleague's export:\n%s", seen)
	}
	f.upload(exported, "4 new events")
	f.press("do=import&in-0="+url.QueryEscape(evasCalendar), "This calendar no longer exists.")
	f.press("do=import&in-0=calendar")
	if again := f.get("/calendar?transfer=export&in=calendar"); again != html.UnescapeString(exported) {
		t.Errorf("the second export differs:\n%s\n%s", again, exported)
	}
}

func FuzzReadArchive(f *testing.F) {
	f.Add([]byte(archiveOf("a.ics", calendarOf("Work", 1, "SUMMARY:\xe9\r\n"))))
	f.Fuzz(func(t *testing.T, data []byte) {
		sources, err := readArchive(data, &reservation{service: &Service{}})
		if _, isExplained := err.(*userError); isExplained == (len(sources) > 0) {
			t.Fatalf("%d calendars, error %v", len(sources), err)
		}
	})
}

// BenchmarkImportTenYears previews and imports 20,000 meetings of 4 KB each.
func BenchmarkImportTenYears(b *testing.B) {
	file := calendarOf("Work", 20_000, "SUMMARY:Planning\r\nDTEND;TZID=Europe/Prague:20170101T100000\r\n"+
		"ORGANIZER:mailto:eva@company.test\r\n"+
		strings.Repeat("ATTENDEE;CN=Guest;PARTSTAT=ACCEPTED:mailto:guest@example.net\r\n", 6)+
		"DESCRIPTION:"+strings.Repeat(strings.Repeat("x", 70)+"\r\n ", 48)+"\r\n")
	for b.Loop() {
		f := newFixture(b)
		start := time.Now()
		f.upload(file, "20000 new events")
		b.ReportMetric(time.Since(start).Seconds(), "preview-s")
		f.press("do=import&in-0=calendar", "20000 events imported")
	}
}
