package calendar

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/xml"
	"fmt"
	"io"
	"log/slog"
	stdmime "mime"
	"mime/multipart"
	"mime/quotedprintable"
	"net/http"
	"net/http/httptest"
	"net/mail"
	"net/textproto"
	"net/url"
	"path"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/users/portal"
	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/davd"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/transport"
)

// The addresses in a testCompany.
const (
	organizerAddress = "anna@x"
	nearGuest        = "david@x" // in the organizer's time zone
	farGuest         = "mia@x"   // in another one
	roomAddress      = "big@x"
)

const roomName = "Big room"

// testCompany has an organizer, two guests and a room. The pages, CalDAV, scheduling and free/busy are real; only the mail queue is
// replaced, by a channel. It must run in a synctest bubble.
type testCompany struct {
	t      *testing.T
	store  *calendars.Store
	dav    *davd.Server
	pages  map[string]Page
	people map[string]calendars.Person // by address
	queue  chan calendars.Mail
	inbox  []meetingMail // of all users
}

// meetingMail is a message with a calendar part that a user can read.
type meetingMail struct {
	to, subject string
	data        []byte
}

func newTestCompany(t *testing.T, home, far *time.Location) *testCompany {
	c := &testCompany{
		t:      t,
		people: map[string]calendars.Person{},
		queue:  make(chan calendars.Mail, 1000),
	}
	c.add(calendars.Person{Address: organizerAddress, Name: "Anna", Zone: home})
	c.add(calendars.Person{Address: nearGuest, Name: "David", Zone: home})
	c.add(calendars.Person{Address: farGuest, Name: "Mia", Zone: far})
	c.add(calendars.Person{
		Address: roomAddress,
		Name:    roomName,
		Zone:    home,
		Room:    &schedule.Room{Horizon: freebusy.Known, Hours: freebusy.Office(home)},
		MayBook: func(string) bool { return true },
	})

	began := time.Now()
	clock := func() time.Time { return now.Add(time.Since(began)) }
	c.startStore(clock)
	c.startPages(clock, home)
	return c
}

func (c *testCompany) add(p calendars.Person) {
	p.Mailbox = mesh.MailboxID{byte(len(c.people) + 1)}
	p.Mine = func(address string) bool { return address == p.Address }
	c.people[p.Address] = p
}

func (c *testCompany) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *testCompany) owner(mailbox mesh.MailboxID) (calendars.Person, bool) {
	for _, p := range c.people {
		if p.Mailbox == mailbox {
			return p, true
		}
	}
	return calendars.Person{}, false
}

func (c *testCompany) principal(address string) (davd.Principal, bool) {
	p, ok := c.people[address]
	return davd.Principal{Address: p.Address, Name: p.Name, Mailbox: p.Mailbox, Type: "INDIVIDUAL"}, ok
}

func (c *testCompany) startStore(clock func() time.Time) {
	journal := journaltest.NewDisk(c.t).Open(c.t)
	table := rows.New(journal, clock)
	c.must(journal.Start(c.t.Context()))

	c.store = calendars.New(calendars.Deps{
		Rows:       table,
		Now:        clock,
		Person:     c.owner,
		Ours:       func(address string) bool { return strings.HasSuffix(address, "@x") },
		Room:       func(address string) string { return map[string]string{roomAddress: roomName}[address] },
		IsResource: func(address string) bool { return address == roomAddress },
		Send: func(_ context.Context, m calendars.Mail) error {
			c.queue <- m
			return nil
		},
	})
	stopped := make(chan error)
	go func() { stopped <- c.store.Run(c.t.Context()) }()
	c.t.Cleanup(func() { c.must(<-stopped) })

	c.dav = davd.New(davd.Deps{
		Store: c.store,
		Now:   clock,
		Find:  c.principal,
		All:   func() []davd.Principal { return nil },
		By: func(mailbox mesh.MailboxID) (davd.Principal, bool) {
			p, _ := c.owner(mailbox)
			return c.principal(p.Address)
		},
	})
}

func (c *testCompany) startPages(clock func() time.Time, home *time.Location) {
	var everybody []Somebody
	for _, address := range []string{organizerAddress, roomAddress, nearGuest, farGuest} {
		everybody = append(everybody, Somebody{Name: c.people[address].Name, Address: address, Room: address == roomAddress})
	}

	pages, err := New(Deps{
		Now:       clock,
		Log:       slog.New(slog.DiscardHandler),
		Zone:      func() *time.Location { return home },
		Same:      strings.EqualFold,
		Meetings:  storeMeetings{c.store},
		Everybody: func() []Somebody { return everybody },
		Lists:     func(portal.User) ([]Calendar, error) { return nil, nil },
		Times:     func(string, freebusy.Interval) Times { return Times{} }, // the form warns of no conflicts
		Booking:   func(string, string) Booking { return Booking{} },
		Alike:     func(string) []Somebody { return nil },
		Program:   func(w http.ResponseWriter, r *http.Request, who portal.User) { c.serveDAV(w, r, who.Address) },
		Calendars: func(who portal.User) ([]Calendar, error) {
			me := Somebody{Name: who.Name, Address: who.Address}
			return []Calendar{{ID: "calendar", Name: "Calendar", Owner: me, Mailbox: who.Mailbox, Mine: true, Write: true}}, nil
		},
	})
	c.must(err)
	c.pages = pages.Pages()
}

func (c *testCompany) serveDAV(w http.ResponseWriter, r *http.Request, address string) {
	principal, _ := c.principal(address)
	c.dav.ServeHTTP(w, r.WithContext(davd.As(r.Context(), principal)))
}

// browse sends a request from a user's browser.
func (c *testCompany) browse(address, method, target string, fields url.Values) *httptest.ResponseRecorder {
	p := c.people[address]
	r := httptest.NewRequest(method, target, strings.NewReader(fields.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.AddCookie(&http.Cookie{Name: "posthouse-zone", Value: url.PathEscape(p.Zone.String())})

	w := httptest.NewRecorder()
	c.pages[method+" "+r.URL.Path](w, r, portal.User{Mailbox: p.Mailbox, Address: p.Address, Name: p.Name})
	return w
}

// submit opens an event's page, fills in some fields and submits it. It returns the URL of the next page once all mail has arrived.
func (c *testCompany) submit(address string, event, typed url.Values) (next string, err error) {
	page := c.browse(address, http.MethodGet, Path+"/event?"+event.Encode(), nil)
	if page.Code != http.StatusOK {
		return "", fmt.Errorf("open the event: %d %s", page.Code, alert(page.Body.String()))
	}

	fields := form(page.Body.String())
	for name, values := range typed {
		fields[name] = values
	}
	result := c.browse(address, http.MethodPost, Path+"/event", fields)
	if result.Code != http.StatusSeeOther {
		return "", fmt.Errorf("submit the form: %d %s", result.Code, alert(result.Body.String()))
	}

	c.deliverMail()
	return result.Header().Get("Location"), nil
}

// deliverMail returns when the calendars have nothing more to tell each other.
func (c *testCompany) deliverMail() {
	for {
		time.Sleep(10 * time.Second) // replies are batched
		synctest.Wait()
		if len(c.queue) == 0 {
			return
		}
		for len(c.queue) > 0 {
			c.deliver(<-c.queue)
			synctest.Wait()
		}
	}
}

func (c *testCompany) deliver(m calendars.Mail) {
	structure, err := mime.Parse(bytes.NewReader(m.Text), int64(len(m.Text)))
	c.must(err)

	from := calendars.Sender{
		Address:     m.From,
		Is:          c.people[m.From].Mine,
		IsCalendar:  true,
		IsGenerated: true,
	}
	isSilent, err := c.store.Arrived(c.t.Context(), c.people[m.To].Mailbox, structure, mailBody(m.Text), from, true)
	c.must(err)
	c.store.Note(m.ID, "1.2")

	if data := c.calendarPart(m.Text); !isSilent && data != nil {
		c.inbox = append(c.inbox, meetingMail{to: m.To, subject: structure.Envelope.Subject, data: data})
	}
}

// calendarPart returns the decoded calendar part of a message, or nil.
func (c *testCompany) calendarPart(text []byte) []byte {
	message, err := mail.ReadMessage(bytes.NewReader(text))
	c.must(err)
	return c.findCalendar(textproto.MIMEHeader(message.Header), message.Body)
}

func (c *testCompany) findCalendar(header textproto.MIMEHeader, body io.Reader) []byte {
	mediaType, params, err := stdmime.ParseMediaType(header.Get("Content-Type"))
	c.must(err)

	if strings.HasPrefix(mediaType, "multipart/") {
		parts := multipart.NewReader(body, params["boundary"])
		for {
			part, err := parts.NextRawPart()
			if err == io.EOF {
				return nil
			}
			c.must(err)
			if data := c.findCalendar(part.Header, part); data != nil {
				return data
			}
		}
	}
	if mediaType != "text/calendar" {
		return nil
	}

	switch header.Get("Content-Transfer-Encoding") {
	case "base64":
		body = base64.NewDecoder(base64.StdEncoding, body)
	case "quoted-printable":
		body = quotedprintable.NewReader(body)
	}
	data, err := io.ReadAll(body)
	c.must(err)
	return data
}

type mailBody []byte

func (b mailBody) Size() int64 { return int64(len(b)) }
func (b mailBody) Open() (transport.BodyReader, error) {
	return mailBodyReader{bytes.NewReader(b)}, nil
}

type mailBodyReader struct{ *bytes.Reader }

func (mailBodyReader) Close() error { return nil }

// calendarFile is an object as CalDAV returns it.
type calendarFile struct {
	Href string `xml:"href"`
	Data string `xml:"propstat>prop>calendar-data"`
}

// files returns the calendar of a user or the room.
func (c *testCompany) files(address string) []calendarFile {
	const everything = `<c:calendar-query xmlns:d="DAV:" xmlns:c="urn:ietf:params:xml:ns:caldav"><d:prop><c:calendar-data/></d:prop>` +
		`<c:filter><c:comp-filter name="VCALENDAR"/></c:filter></c:calendar-query>`
	r := httptest.NewRequest("REPORT", "/dav/calendars/"+address+"/calendar/", strings.NewReader(everything))
	r.Header.Set("Depth", "1")
	w := httptest.NewRecorder()
	c.serveDAV(w, r, address)
	if w.Code != http.StatusMultiStatus {
		c.t.Fatalf("read the calendar of %s: %d %s", address, w.Code, w.Body)
	}

	var report struct {
		Files []calendarFile `xml:"response"`
	}
	c.must(xml.Unmarshal(w.Body.Bytes(), &report))
	return report.Files
}

// calendarDate is a date in somebody's calendar.
type calendarDate struct {
	ical.Occurrence
	query url.Values // of its page
}

func (d calendarDate) isCanceled() bool { return d.Event.Value("STATUS") == "CANCELLED" }

// answerOf returns an attendee's PARTSTAT, or "" if the address is not invited.
func (d calendarDate) answerOf(address string) string {
	for _, attendee := range d.Event.All("ATTENDEE") {
		if ical.Address(attendee) == address {
			return cmp.Or(attendee.Param("PARTSTAT"), noAnswer)
		}
	}
	return ""
}

// expand returns the dates in files as the user with an address sees them, including canceled ones.
func (c *testCompany) expand(address string, files []calendarFile, period freebusy.Interval) (dates []calendarDate) {
	for _, file := range files {
		object, err := ical.Parse([]byte(file.Data))
		c.must(err)
		name, err := url.PathUnescape(path.Base(file.Href))
		c.must(err)
		occurrences, err := object.Occurrences(period.Start, period.End, c.people[address].Zone)
		c.must(err)

		for _, occurrence := range occurrences {
			query := url.Values{"in": {"calendar"}, "name": {name}, "date": {ical.UTC(occurrence.ID)}}
			dates = append(dates, calendarDate{occurrence, query})
		}
	}
	return dates
}
