package davd

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/mesh"
)

// File returns a user's busy times as an iCalendar file, for clients that fetch one.
func (s *Server) File(m mesh.MailboxID) []byte {
	now := s.d.Now()
	i := freebusy.Interval{Start: now.Add(-7 * 24 * time.Hour), End: now.Add(90 * 24 * time.Hour)}
	return s.freeBusy(s.d.FreeBusy(m, i), i, nil).Bytes()
}

// maxAsked bounds the attendees in one free/busy request.
const maxAsked = 500

// freeBusy returns a user's busy times as a VFREEBUSY. Time beyond the known range is BUSY-TENTATIVE, so that it is not
// taken for free.
func (s *Server) freeBusy(f FreeBusy, i freebusy.Interval, more []*ical.Property) *ical.Component {
	c := &ical.Component{Name: "VFREEBUSY", Props: more}
	c.Set("DTSTAMP", ical.UTC(s.d.Now()))
	c.Set("DTSTART", ical.UTC(i.Start))
	c.Set("DTEND", ical.UTC(i.End))
	add := func(t freebusy.Type, b freebusy.Interval) {
		c.Add(&ical.Property{Name: "FREEBUSY", Params: []ical.Param{{Name: "FBTYPE", Values: []string{string(t)}}},
			Value: ical.UTC(b.Start) + "/" + ical.UTC(b.End)})
	}
	for _, b := range freebusy.Within(f.Busy, i) {
		add(b.Type, b.Interval)
	}
	if f.Until.Before(i.End) {
		if f.Until.After(i.Start) {
			i.Start = f.Until
		}
		add(freebusy.Tentative, i)
	}
	return ical.New("", c)
}

// askFreeBusy handles a free/busy request, which is a POST to the outbox (RFC 6638 section 5).
func (s *Server) askFreeBusy(me Principal, w http.ResponseWriter, r *http.Request) error {
	bad := refuse(http.StatusForbidden, "<c:valid-calendar-data/>")
	data, err := io.ReadAll(http.MaxBytesReader(w, r.Body, MaxObject))
	if _, isTooLarge := errors.AsType[*http.MaxBytesError](err); isTooLarge {
		return refuse(http.StatusForbidden, "<c:max-resource-size/>"+description("The request exceeds the limit of %d bytes.", MaxObject))
	}
	if err != nil {
		return bad
	}
	cal, err := ical.Parse(data)
	if err != nil || len(cal.Events()) != 1 || cal.Events()[0].Name != "VFREEBUSY" {
		return bad
	}
	q := cal.Events()[0]
	organiser := q.Get("ORGANIZER")
	if p, ok := s.d.Find(ical.Address(organiser)); !ok || p.Mailbox != me.Mailbox {
		return refuse(http.StatusForbidden, "<c:organizer-allowed/>")
	}
	from, ok1 := cal.Stamp(q.Get("DTSTART"), nil)
	to, ok2 := cal.Stamp(q.Get("DTEND"), nil)
	if !ok1 || !ok2 || !from.Before(to.Time) {
		return bad
	}
	i := freebusy.Interval{Start: from.Time, End: to.Time}
	w.Header().Set("Content-Type", "application/xml; charset=utf-8")
	fmt.Fprint(w, `<?xml version="1.0" encoding="UTF-8"?>`, "<c:schedule-response", namespaces, ">")
	for n, a := range q.All("ATTENDEE") {
		fmt.Fprint(w, "<c:response><c:recipient><d:href>", escape(a.Value), "</d:href></c:recipient>")
		if n >= maxAsked {
			fmt.Fprintf(w, "<c:request-status>5.1;The limit is %d attendees per request</c:request-status></c:response>", maxAsked)
			continue
		}
		f, err := s.attendeeFreeBusy(ical.Address(a), i)
		if err != nil {
			fmt.Fprint(w, "<c:request-status>", err, "</c:request-status></c:response>")
			continue
		}
		reply := s.freeBusy(f, i, []*ical.Property{q.Get("UID"), organiser, a})
		reply.Set("METHOD", "REPLY")
		fmt.Fprint(w, "<c:request-status>2.0;Success</c:request-status><c:calendar-data>", escape(string(reply.Bytes())),
			"</c:calendar-data></c:response>")
	}
	fmt.Fprint(w, "</c:schedule-response>")
	return nil
}

// attendeeFreeBusy returns an attendee's busy times. The error is a request status.
func (s *Server) attendeeFreeBusy(address string, i freebusy.Interval) (FreeBusy, error) {
	p, ok := s.d.Find(strings.ToLower(address))
	if !ok || p.Mailbox.IsZero() {
		return FreeBusy{}, errors.New("3.7;Invalid calendar user")
	}
	f := s.d.FreeBusy(p.Mailbox, i)
	if f.Until.IsZero() { // clients then show "no information"
		return f, errors.New("5.1;Service unavailable")
	}
	return f, nil
}
