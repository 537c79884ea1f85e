package schedule

import (
	"cmp"
	"maps"
	"slices"

	"posthouse/freebusy/ical"
)

// Ledger is what a room remembers about a UID besides the accepted dates. It has no addresses, so it is
// not affected by renames. Blocks, and bookings that an older release has stored, have the zero Ledger.
type Ledger struct {
	// Order is the booking's place among the series that reach beyond Checked: the lower one wins. It is
	// a counter because the clocks of a room's successive homes may disagree.
	Order int64 `cbor:"1,keyasint,omitempty"`
	// Whole is the revision of the last message that had the series or the single event.
	Whole Revision `cbor:"2,keyasint"`
	// Dates has the revisions of later messages about single dates.
	Dates map[string]Revision `cbor:"3,keyasint,omitempty"`
	// Declined has the upcoming dates of the series that the room has declined.
	Declined []DeclinedDate `cbor:"4,keyasint,omitempty"`
	// Replied is the DTSTAMP of the room's last reply.
	Replied string `cbor:"5,keyasint,omitempty"`
	// Components estimates the number of components in the organizer's object.
	Components int `cbor:"6,keyasint,omitempty"`
}

// Revision identifies a message of the organizer. The zero value precedes all messages.
type Revision struct {
	IsSet    bool   `cbor:"1,keyasint,omitempty"`
	Sequence int    `cbor:"2,keyasint,omitempty"`
	Stamp    string `cbor:"3,keyasint,omitempty"`
}

// DeclinedDate is a date of a series as it was when the room declined it.
type DeclinedDate struct {
	Date     string `cbor:"1,keyasint"` // the recurrence ID, in UTC
	Sequence int    `cbor:"2,keyasint,omitempty"`
	Start    int64  `cbor:"3,keyasint"` // Unix seconds
	End      int64  `cbor:"4,keyasint"`
}

func declinedDate(date string, e *ical.Component, x ical.Occurrence) DeclinedDate {
	return DeclinedDate{Date: date, Sequence: sequence(e), Start: x.Start.Unix(), End: x.End.Unix()}
}

func (l Ledger) clone() Ledger {
	dates := map[string]Revision{}
	maps.Copy(dates, l.Dates)
	l.Dates, l.Declined = dates, slices.Clone(l.Declined)
	return l
}

func messageRevision(e *ical.Component) Revision { return Revision{true, sequence(e), stamped(e)} }

// supersedes compares two revisions of a series (RFC 5546 section 2.1.5).
func (r Revision) supersedes(other Revision) bool {
	return !other.IsSet || cmp.Or(cmp.Compare(r.Sequence, other.Sequence), cmp.Compare(r.Stamp, other.Stamp)) > 0
}

// isAfter compares revisions of different components, whose sequence numbers are unrelated.
func (r Revision) isAfter(other Revision) bool {
	return !other.IsSet || cmp.Or(cmp.Compare(r.Stamp, other.Stamp), cmp.Compare(r.Sequence, other.Sequence)) > 0
}

// merge applies the message m to a room's object and ledger. It returns what the organizer wants the room
// for, and the components of it that come from m. The object is nil if m is outdated or a duplicate.
func (c *Calendar) merge(old, m *ical.Component, l *Ledger) (o *ical.Component, asked dates) {
	if old == nil && !l.Whole.IsSet && len(l.Dates) == 0 && Version(m) <= c.Seen {
		return nil, nil
	}
	stored, said := c.dates(orEmpty(old).Clone()), c.dates(c.aligned(old, m).Clone())
	if series := stored[""]; series != nil && messageRevision(series).supersedes(l.Whole) { // an older release stored it
		l.Whole = messageRevision(series)
	}
	isCancellation := methodOf(m) == "CANCEL"
	if series := said[""]; series != nil {
		whole := messageRevision(series)
		for _, e := range said {
			whole.Stamp = max(whole.Stamp, stamped(e))
		}
		if !whole.supersedes(l.Whole) {
			return nil, nil
		}
		l.Whole, l.Components = whole, len(said)
		maps.DeleteFunc(l.Dates, func(_ string, r Revision) bool { return !r.isAfter(whole) })
		maps.DeleteFunc(stored, func(date string, _ *ical.Component) bool { return !l.Dates[date].IsSet })
		maps.DeleteFunc(said, func(date string, _ *ical.Component) bool { return l.Dates[date].IsSet })
		if isCancellation {
			l.Declined = nil
		}
	} else {
		maps.DeleteFunc(said, func(date string, e *ical.Component) bool {
			r := messageRevision(e)
			return !r.isAfter(l.Whole) || !r.isAfter(l.Dates[date]) || stored[date] != nil && !r.isAfter(messageRevision(stored[date]))
		})
		if len(said) == 0 {
			return nil, nil
		}
		for date, e := range said {
			l.Dates[date] = messageRevision(e)
		}
	}
	maps.Copy(stored, said)
	o = ical.New("")
	for _, z := range append(zones(m), zones(orEmpty(old))...) {
		if !slices.ContainsFunc(o.Sub, func(x *ical.Component) bool { return x.Value("TZID") == z.Value("TZID") }) {
			o.Sub = append(o.Sub, z)
		}
	}
	for _, date := range stored.keys() {
		o.Sub = append(o.Sub, stored[date])
	}
	for _, date := range slices.Sorted(maps.Keys(l.Dates)) {
		if said[""] != nil && stored[date] == nil { // a message that overtook this one has freed the date
			leaveOut(o, stored, date, &ical.Property{Name: "RECURRENCE-ID", Value: date})
		}
	}
	for _, date := range said.keys() {
		e := said[date]
		e.Del(earlierTimeProperty, "TRANSP") // the organizer may be free at that time, but the room is not
		if isCancellation || isCanceled(e) || c.invited(e) == nil {
			leaveOut(o, stored, date, e.Get("RECURRENCE-ID"))
			delete(said, date)
		}
	}
	return o, said
}
