package davd

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
)

func status(path string, code int) string {
	return "<d:response>" + href(path) + "<d:status>HTTP/1.1 " + strconv.Itoa(code) + " " + http.StatusText(code) + "</d:status></d:response>"
}

func (s *Server) report(me Principal, t *resource, w http.ResponseWriter, r *http.Request) error {
	body, err := parseXML(r.Body)
	if err != nil || body == nil {
		return badXML(err)
	}
	m := &multistatus{http: w}
	want := body.kid(nsDAV, "prop")
	switch body.Local {
	case "calendar-multiget", "addressbook-multiget":
		for _, h := range body.all(nsDAV, "href") {
			u, err := url.Parse(strings.TrimSpace(h.text))
			if err != nil {
				continue
			}
			x, err := s.find(me, u.Path)
			if err == nil && x.obj != nil {
				x.wantsCard4 = t.wantsCard4
				m.add(s.withData(me, x, want))
			} else {
				m.add(status(u.Path, http.StatusNotFound))
			}
		}
	case "calendar-query", "addressbook-query":
		if err := s.query(me, t, body, want, m); err != nil {
			return err
		}
	case "sync-collection":
		if err := s.syncCollection(me, t, body, want, m); err != nil {
			return err
		}
	case "free-busy-query":
		i, err := timeRange(body.kid(nsCalDAV, "time-range"))
		if err != nil {
			return err
		}
		w.Header().Set("Content-Type", "text/calendar; charset=utf-8")
		w.Write(s.freeBusy(s.d.FreeBusy(t.owner, i), i, nil).Bytes())
		return nil
	case "principal-property-search", "calendarserver-principal-search":
		s.search(me, r.URL.Path, body, want, m)
	case "principal-match":
		m.add(s.response(me, &resource{path: principalPath(me.Address), kind: principal, who: me, owner: me.Mailbox}, want, nil))
	case "expand-property": // Apple's clients ask for delegates, which no user has
		m.add(s.response(me, t, &element{Name: body.Name}, func(*element) (string, bool) { return "", false }))
	case "principal-search-property-set":
		w.Header().Set("Content-Type", "application/xml; charset=utf-8")
		fmt.Fprint(w, `<?xml version="1.0" encoding="UTF-8"?>`, "<d:principal-search-property-set", namespaces, ">")
		for _, p := range [][2]string{{"<d:displayname/>", "Name"}, {"<s:email-address-set/>", "Email address"},
			{"<c:calendar-user-type/>", "Kind"}} {
			fmt.Fprintf(w, `<d:principal-search-property><d:prop>%s</d:prop><d:description xml:lang="en">%s</d:description>`+
				`</d:principal-search-property>`, p[0], p[1])
		}
		fmt.Fprint(w, "</d:principal-search-property-set>")
		return nil
	default:
		return refuse(http.StatusForbidden, "<d:supported-report/>")
	}
	m.end()
	return nil
}

// withData returns a response element that can include the object's body.
func (s *Server) withData(me Principal, x *resource, want *element) string {
	return s.response(me, x, want, func(e *element) (string, bool) {
		if x.obj == nil || e.Local != "calendar-data" && e.Local != "address-data" {
			return "", false
		}
		if i, err := timeRange(e.kid(nsCalDAV, "expand")); err == nil && e.kid(nsCalDAV, "expand") != nil {
			if b, ok := expand(x.obj, i, s.timeZone(x)); ok {
				return escape(string(b)), true
			}
		}
		if e.attrs[omitFilesAttribute] != "" {
			return escape(string(ical.WithoutControls(withoutFileContent(x.obj.Data)))), true
		}
		return escape(string(ical.WithoutControls(x.data(e.attrs["version"])))), true
	})
}

// timeZone returns the zone in which a request reads dates and floating times (RFC 4791 section 9.9).
func (s *Server) timeZone(r *resource) *time.Location {
	switch {
	case r.zone != nil:
		return r.zone
	case r.col == nil:
		return time.UTC
	}
	return s.d.Store.TimeZone(r.owner, r.col)
}

// expand writes each occurrence as an event of its own (RFC 4791 section 9.6.5).
func expand(o *calendars.Object, i freebusy.Interval, zone *time.Location) ([]byte, bool) {
	c, err := ical.Parse(o.Data)
	if err != nil {
		return nil, false
	}
	l, err := c.Occurrences(i.Start, i.End, zone)
	if err != nil {
		return nil, false
	}
	out := ical.New("")
	for _, x := range l {
		e := x.Event.Clone()
		if e.IsRange() {
			e = c.Instance(x.ID, zone)
		} else if !x.ID.IsZero() && e.Get("RECURRENCE-ID") == nil {
			e = c.Single(x.Event, ical.Stamp{Time: x.ID, Zone: zone})
		}
		if !x.AllDay {
			for name, at := range map[string]time.Time{"DTSTART": x.Start, "DTEND": x.End, "DUE": x.End} {
				if e.Get(name) != nil {
					e.Set(name, ical.UTC(at))
				}
			}
			if !x.ID.IsZero() {
				e.Set("RECURRENCE-ID", ical.UTC(x.ID))
			}
		}
		out.Sub = append(out.Sub, e)
	}
	out.PackFiles(c)
	return out.Bytes(), true
}

func (s *Server) query(me Principal, t *resource, body, want *element, m *multistatus) error {
	if e := body.kid(nsCalDAV, "timezone"); e != nil { // RFC 4791 section 9.8
		if t.zone = calendars.ParseTimeZone(strings.TrimSpace(e.text)); t.zone == nil {
			return refuse(http.StatusForbidden, "<c:valid-calendar-data/>"+description("The query's time zone is not a valid VTIMEZONE."))
		}
	}
	t.zone = s.timeZone(t) // once for all children
	kids := []*resource{t}
	if t.obj == nil {
		var err error
		if kids, err = s.children(me, t); err != nil {
			return err
		}
	}
	f, err := newFilter(body, t.zone)
	if err != nil {
		return err
	}
	for _, x := range kids {
		if x.obj != nil && f.match(x.obj) {
			m.add(s.withData(me, x, want))
		}
	}
	return nil
}

// syncCollection handles the sync-collection report (RFC 6578 section 3.2).
func (s *Server) syncCollection(me Principal, t *resource, body, want *element, m *multistatus) error {
	stale := refuse(http.StatusForbidden, "<d:valid-sync-token/>")
	if t.kind != company && (t.col == nil || t.name != "") {
		return refuse(http.StatusForbidden, "<d:supported-report/>") // Apple's clients also try the home collection
	}
	now, since, wasRedacted := s.revision(t), uint64(0), t.hidesPrivate
	if token := body.kid(nsDAV, "sync-token"); token != nil && strings.TrimSpace(token.text) != "" {
		generation, rev, ok := strings.Cut(strings.TrimPrefix(strings.TrimSpace(token.text), "data:,"), "-")
		rev, wasRedacted = strings.CutSuffix(rev, redactedSuffix)
		n, err := strconv.ParseUint(rev, 10, 64)
		if !ok || err != nil {
			return stale
		}
		isValid := strings.HasPrefix(now, generation+"-")
		generation, isOfMailbox := strings.CutPrefix(generation, s.addressPrefix(t.owner))
		if !isValid && isOfMailbox && t.kind != company {
			if isValid, err = s.d.Store.IsInherited(t.owner, t.id, generation, n); err != nil {
				return err
			}
		}
		if !isValid {
			return stale
		}
		if since = n; t.kind == company {
			since = 1 // the token is current, so nothing has changed
		} else if since > t.col.Rev {
			return stale
		}
	}
	if t.kind == company {
		if since == 0 {
			for _, x := range s.colleagues(t) {
				m.add(s.withData(me, x, want))
			}
		}
	} else {
		changed, gone, err := s.changedObjects(t, since, wasRedacted != t.hidesPrivate)
		if errors.Is(err, calendars.ErrExpired) {
			return stale
		}
		if err != nil {
			return err
		}
		for _, o := range changed {
			m.add(s.withData(me, t.child(o), want))
		}
		for _, n := range gone {
			m.add(status(t.path+n, http.StatusNotFound))
		}
	}
	m.add("<d:sync-token>data:," + now + "</d:sync-token>")
	return nil
}

// maxFound limits the principals that a search returns.
const maxFound = 100

// search finds users, groups and rooms by name or address.
func (s *Server) search(me Principal, requestPath string, body, want *element, m *multistatus) {
	var words []string
	for _, k := range body.kids {
		if x := k.kid(nsDAV, "match"); x != nil {
			words = append(words, strings.ToLower(strings.TrimSpace(x.text)))
		} else if k.Local == "search-token" {
			words = append(words, strings.ToLower(strings.TrimSpace(k.text)))
		}
	}
	kinds := map[string][]string{"attendee": {"INDIVIDUAL", "GROUP"}, "location": {"ROOM"}, "resource": {"RESOURCE"}, "user": {"INDIVIDUAL"},
		"group": {"GROUP"}}[body.attrs["context"]]
	n := 0
	for _, p := range s.d.All() {
		text := strings.ToLower(p.Name + " " + p.Address + " " + strings.Join(p.Emails, " ") + " " + p.Type)
		if kinds != nil && !slices.Contains(kinds, p.Type) ||
			!slices.ContainsFunc(words, func(w string) bool { return w != "" && strings.Contains(text, w) }) {
			continue
		}
		if n++; n > maxFound { // marked as truncated as in RFC 6352 section 8.6.2
			m.add("<d:response>" + href(requestPath) + "<d:status>HTTP/1.1 507 Insufficient Storage</d:status>" +
				"<d:error><d:number-of-matches-within-limits/></d:error>" +
				description("Only the first %d matches are shown.", maxFound) + "</d:response>")
			return
		}
		m.add(s.response(me, &resource{path: principalPath(p.Address), kind: principal, who: p, owner: p.Mailbox}, want, nil))
	}
}

func timeRange(e *element) (i freebusy.Interval, err error) {
	i.Start, i.End = time.Unix(0, 0).UTC(), time.Date(3000, 1, 1, 0, 0, 0, 0, time.UTC)
	if e == nil {
		return i, nil
	}
	for a, t := range map[string]*time.Time{"start": &i.Start, "end": &i.End} {
		if v := e.attrs[a]; v != "" {
			if *t, err = time.Parse("20060102T150405Z", v); err != nil {
				return i, refuse(http.StatusBadRequest, "<c:valid-filter/>")
			}
		}
	}
	if !i.Start.Before(i.End) {
		return i, refuse(http.StatusBadRequest, "<c:valid-filter/>")
	}
	return i, nil
}
