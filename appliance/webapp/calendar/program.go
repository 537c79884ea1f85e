package calendar

import (
	"bytes"
	"cmp"
	"context"
	"encoding/xml"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/portal"
	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/davd"
	"posthouse/mesh/panics"
)

// Limits on a CalDAV request.
const (
	answerLimit = 10 * time.Second // the request may go to another office
	maxAnswer   = 64 << 20         // bytes
)

// program is a CalDAV client that acts for one user.
type program struct {
	serve func(http.ResponseWriter, *http.Request, portal.User)
	who   portal.User
	// comment accompanies the reply or cancellation that a write causes. commentOn is the RECURRENCE-ID of the occurrence that it
	// concerns, or "".
	comment, commentOn string
	rejoins            string // see calendars.Write.Rejoins
}

func (s *Pages) program(v *visit) program { return program{serve: s.d.Program, who: v.Who} }

// path returns the URL path of an object, or of the calendar if name is "".
func (p program) path(calendar, name string) string {
	return "/dav/calendars/" + url.PathEscape(p.who.Address) + "/" + url.PathEscape(calendar) + "/" + url.PathEscape(name)
}

// answer records a response.
type answer struct {
	header http.Header
	code   int
	body   bytes.Buffer
}

func (a *answer) Header() http.Header { return a.header }
func (a *answer) WriteHeader(c int) {
	if a.code == 0 {
		a.code = c
	}
}

func (a *answer) Write(b []byte) (int, error) {
	a.WriteHeader(http.StatusOK)
	if a.body.Len()+len(b) > maxAnswer {
		return 0, fmt.Errorf("response exceeds %d bytes", maxAnswer)
	}
	return a.body.Write(b)
}

// ask sends one request. headers alternates names and values.
func (p program) ask(ctx context.Context, method, path string, body []byte, headers ...string) (*answer, error) {
	ctx, cancel := context.WithTimeout(ctx, answerLimit)
	defer cancel()
	// If the proxy to another office found the page's server in the context, it would abort the page's own connection when the
	// link breaks during a response.
	ctx = context.WithValue(ctx, http.ServerContextKey, nil)
	r, err := http.NewRequestWithContext(ctx, method, path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	a := &answer{header: http.Header{}}
	p.serve(a, r, p.who)
	a.WriteHeader(http.StatusOK)
	return a, ctx.Err()
}

// object is a stored event or task, with all occurrences of its series.
type object struct {
	Calendar, Name string
	Tag            string // changes with every change other than a guest's reply
	*ical.Component

	etag string // identifies the bytes that were read
}

// get reads an object.
func (p program) get(ctx context.Context, calendar, name string) (o object, err error) {
	a, err := p.ask(ctx, http.MethodGet, p.path(calendar, name), nil)
	if err == nil && a.code != http.StatusOK {
		err = a.refused()
	}
	if err != nil {
		return o, err
	}
	o = object{Calendar: calendar, Name: name, Tag: cmp.Or(a.header.Get("Schedule-Tag"), a.header.Get("ETag")), etag: a.header.Get("ETag")}
	o.Component, err = ical.Parse(a.body.Bytes())
	return o, err
}

// put writes an object, or deletes it if data is nil. etag is that of the stored object: "" if none may exist, "*" for any.
func (p program) put(ctx context.Context, calendar, name string, data []byte, etag string) error {
	method, match := http.MethodPut, "If-Match"
	switch {
	case data == nil:
		method = http.MethodDelete
	case etag == "":
		match, etag = "If-None-Match", "*"
	}
	headers := []string{match, etag, "Content-Type", "text/calendar; charset=utf-8", davd.SendsNoMailField, "yes"}
	if etag == "*" && match == "If-Match" {
		headers = headers[2:]
	}
	if p.rejoins != "" {
		headers = append(headers, davd.RejoinsField, url.QueryEscape(p.rejoins))
	}
	if p.comment != "" {
		headers = append(headers, davd.CommentField, url.QueryEscape(schedule.Comment(p.comment)), davd.CommentOnField, p.commentOn)
	}
	a, err := p.ask(ctx, method, p.path(calendar, name), data, headers...)
	if err == nil && a.code/100 != 2 {
		err = a.refused()
	}
	return err
}

// move takes an object to another calendar of the same owner.
func (p program) move(ctx context.Context, from, name, to string) error {
	a, err := p.ask(ctx, "MOVE", p.path(from, name), nil, "Destination", p.path(to, name), "Overwrite", "F")
	if err == nil && a.code/100 != 2 {
		err = a.refused()
	}
	return err
}

// listQuery begins a query for events without the content of their files, which must not be written back.
const listQuery = `<c:calendar-query xmlns:d="DAV:" xmlns:c="urn:ietf:params:xml:ns:caldav">` +
	`<d:prop><c:calendar-data posthouse-omit-files="yes"/></d:prop>`

const query = listQuery + `<c:filter>` +
	`<c:comp-filter name="VCALENDAR"><c:comp-filter name="VEVENT"><c:time-range start="%s" end="%s"/></c:comp-filter></c:comp-filter>` +
	`</c:filter></c:calendar-query>`

const everyEvent = listQuery +
	`<c:filter><c:comp-filter name="VCALENDAR"><c:comp-filter name="VEVENT"/></c:comp-filter></c:filter></c:calendar-query>`

// events returns a calendar's events within an interval, and possibly others.
func (p program) events(ctx context.Context, calendar string, within freebusy.Interval) ([]object, error) {
	// Dates have no time zone, and the server may read them in another zone than the user's.
	from, to := ical.UTC(within.Start.AddDate(0, 0, -1)), ical.UTC(within.End.AddDate(0, 0, 1))
	return p.find(ctx, calendar, fmt.Appendf(nil, query, from, to))
}

// find returns what a calendar-query (RFC 4791 section 7.8) finds in a calendar.
func (p program) find(ctx context.Context, calendar string, query []byte) ([]object, error) {
	a, err := p.ask(ctx, "REPORT", p.path(calendar, ""), query, "Depth", "1")
	if err != nil {
		return nil, err
	}
	if a.code != http.StatusMultiStatus {
		return nil, a.refused()
	}
	var found struct {
		Response []struct {
			Href string `xml:"href"`
			Data string `xml:"propstat>prop>calendar-data"`
		} `xml:"response"`
	}
	if err := xml.Unmarshal(a.body.Bytes(), &found); err != nil {
		return nil, err
	}
	out := make([]object, 0, len(found.Response))
	for _, x := range found.Response {
		data, err := ical.Parse([]byte(x.Data))
		if err != nil {
			continue // such as an object stored before validation existed, which no client can show
		}
		name, err := url.PathUnescape(x.Href[strings.LastIndexByte(x.Href, '/')+1:])
		if err != nil {
			continue
		}
		out = append(out, object{Calendar: calendar, Name: name, Component: data})
	}
	return out, nil
}

const countQuery = `<c:calendar-query xmlns:d="DAV:" xmlns:c="urn:ietf:params:xml:ns:caldav"><d:prop><d:getetag/></d:prop>` +
	`<c:filter><c:comp-filter name="VCALENDAR"><c:comp-filter name="%s"/></c:comp-filter></c:filter></c:calendar-query>`

// count returns the number of a calendar's objects that have a component, such as VEVENT. A series counts once.
func (p program) count(ctx context.Context, calendar, component string) (int, error) {
	a, err := p.ask(ctx, "REPORT", p.path(calendar, ""), fmt.Appendf(nil, countQuery, component), "Depth", "1")
	if err != nil {
		return 0, err
	} else if a.code != http.StatusMultiStatus {
		return 0, a.refused()
	}
	var found struct {
		Response []struct{} `xml:"response"`
	}
	err = xml.Unmarshal(a.body.Bytes(), &found)
	return len(found.Response), err
}

// refused returns the error for an unsuccessful response, worded for the user if possible.
func (a *answer) refused() error {
	says := func(what string) bool { return bytes.Contains(a.body.Bytes(), []byte(what)) }
	switch {
	case a.code == http.StatusNotFound:
		return &refusal{a.code, i18n.Text("This event or calendar no longer exists.")}
	case a.code == http.StatusPreconditionFailed:
		return &refusal{a.code, i18n.Text("This event has changed since you opened it. Open it again.")}
	case a.code == http.StatusServiceUnavailable, a.code == http.StatusBadGateway:
		return &refusal{http.StatusServiceUnavailable, i18n.Text("The office that hosts this calendar is unreachable. Try again later.")}
	case a.code == http.StatusInsufficientStorage:
		return &refusal{a.code, i18n.Text("The change could not be saved because the calendar or the disk is full.")}
	case says("allowed-attendee-scheduling-object-change"):
		return &refusal{a.code, i18n.Text("Only the organizer can reschedule this event.")}
	case says(davd.PrivateCondition):
		return &refusal{a.code, i18n.Text("Only the calendar's owner can change or delete a private item, or a series that includes one.")}
	case says(davd.MarkPrivateCondition):
		return &refusal{a.code, markPrivateText}
	case says("max-resource-size"):
		return &refusal{a.code, eventTooLargeText}
	case says("need-privileges"):
		return &refusal{a.code, i18n.Text("You can view this calendar but not edit it.")}
	}
	return fmt.Errorf("CalDAV request failed with status %d: %.300s", a.code, a.body.String())
}

// goRead calls read in a goroutine of wg and stores its results. A panic counts as an error.
func (s *Pages) goRead(wg *sync.WaitGroup, found *[]object, failed *error, read func() ([]object, error)) {
	wg.Go(func() {
		*failed = panics.Catch(s.d.Log, "calendar page", func() (err error) {
			*found, err = read()
			return err
		})
	})
}
