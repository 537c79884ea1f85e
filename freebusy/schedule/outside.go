package schedule

import (
	"strings"

	"posthouse/freebusy/ical"
)

// ReceiveOutside is Receive for an external organizer. from reports whether an address is verified
// as the sender's. The owner's PARTSTAT in the message is ignored, because only the owner can respond.
func (c *Calendar) ReceiveOutside(old, m *ical.Component, from func(address string) bool) Received {
	m = c.aligned(old, m)
	method := strings.ToUpper(strings.TrimSpace(m.Value("METHOD")))
	in := ical.New(method, zones(m)...)
	organizer := ""
	for _, e := range m.Events() {
		who := ical.Address(e.Get("ORGANIZER"))
		switch {
		case who == "" || organizer != "" && who != organizer || !from(who):
			return Received{}
		case c.Ours(who): // colleagues sign in
			return Received{}
		case method == "REQUEST" && e.Name == "VEVENT" && e.Get("DTSTART") == nil: // RFC 5546 section 3.2.2
			return Received{}
		case hasUnsupportedRules(e):
			return Received{}
		}
		organizer = who
		in.Sub = append(in.Sub, c.fromOutside(e))
	}
	was, now := c.dates(old), c.dates(in)
	series := now[""]
	if method == "CANCEL" && old == nil && series == nil {
		return c.cancelledAhead(in)
	}
	if method == "REQUEST" && series != nil {
		for d, e := range was {
			switch {
			case d == "" || now[d] != nil:
			case newer(e, series): // external mail arrives in any order
				in.Sub = append(in.Sub, e.Clone())
			case c.answeredApart(was[""], e) && c.hasOccurrence(in, d) && c.same(in, now, old, e, d):
				s, _ := old.RecurrenceID(e, c.Zone)
				in.Sub = append(in.Sub, in.Single(series, s))
			}
		}
	}
	return c.Receive(old, in, from, true, false)
}

// answeredApart reports whether the owner has responded differently to one date than to its series.
func (c *Calendar) answeredApart(series, date *ical.Component) bool {
	to, all := c.invited(date), c.invited(series)
	return to != nil && all != nil && partstat(to) != partstat(all) && !strings.EqualFold(date.Value("STATUS"), "CANCELLED")
}

// fromOutside returns a copy of an event that cannot respond for the owner, mark the time as more
// than tentative, or prevent the owner's reply from being sent.
func (c *Calendar) fromOutside(e *ical.Component) *ical.Component {
	e = forOthers(e)
	e.Del("X-MICROSOFT-CDO-BUSYSTATUS")
	for _, a := range e.All("ATTENDEE") {
		if c.Mine(ical.Address(a)) {
			a.SetParam("PARTSTAT", "NEEDS-ACTION")
		}
	}
	return e
}

// cancelledAhead stores the canceled dates of a series that has not arrived yet, unless the owner
// has deleted the series.
func (c *Calendar) cancelledAhead(m *ical.Component) Received {
	if c.Seen != "" {
		return Received{}
	}
	o := ical.New("", zones(m)...)
	for _, e := range m.Events() {
		if c.invited(e) == nil {
			return Received{}
		}
		if date := e.Get("RECURRENCE-ID"); e.Get("DTSTART") == nil {
			e.Set("DTSTART", date.Value, date.Params...)
		}
		e.Set("STATUS", "CANCELLED")
		o.Sub = append(o.Sub, e)
	}
	return Received{Applied: len(o.Events()) > 0, Object: o}
}
