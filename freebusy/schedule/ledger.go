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

func declinedDate(date string, event *ical.Component, x ical.Occurrence) DeclinedDate {
	return DeclinedDate{Date: date, Sequence: sequence(event), Start: x.Start.Unix(), End: x.End.Unix()}
}

func (l Ledger) clone() Ledger {
	revisions := map[string]Revision{}
	maps.Copy(revisions, l.Dates)
	l.Dates = revisions
	l.Declined = slices.Clone(l.Declined)
	return l
}

func messageRevision(event *ical.Component) Revision {
	return Revision{IsSet: true, Sequence: sequence(event), Stamp: stamped(event)}
}

// supersedes compares two revisions of a series (RFC 5546 section 2.1.5).
func (r Revision) supersedes(other Revision) bool {
	return !other.IsSet || cmp.Or(cmp.Compare(r.Sequence, other.Sequence), cmp.Compare(r.Stamp, other.Stamp)) > 0
}

// isAfter compares revisions of different components, whose sequence numbers are unrelated.
func (r Revision) isAfter(other Revision) bool {
	return !other.IsSet || cmp.Or(cmp.Compare(r.Stamp, other.Stamp), cmp.Compare(r.Sequence, other.Sequence)) > 0
}

// merge applies msg to a room's object and ledger. It returns what the organizer wants the room
// for, and the events of it that come from msg. The object is nil if msg is outdated or a duplicate.
func (c *Calendar) merge(oldObject, msg *ical.Component, ledger *Ledger) (newObject *ical.Component, asked dates) {
	hasNoRecord := oldObject == nil && !ledger.Whole.IsSet && len(ledger.Dates) == 0
	if hasNoRecord && Version(msg) <= c.Seen {
		return nil, nil
	}
	msg = c.aligned(oldObject, msg)
	stored := c.dates(orEmpty(c.detached(oldObject, msg)).Clone())
	asked = c.dates(msg.Clone())
	if series := stored.series(); series != nil && messageRevision(series).supersedes(ledger.Whole) { // an older release stored it
		ledger.Whole = messageRevision(series)
	}
	isCancellation := methodOf(msg) == "CANCEL"
	if asked.series() != nil {
		if !ledger.recordWhole(stored, asked) {
			return nil, nil
		}
		if isCancellation {
			ledger.Declined = nil
		}
	} else {
		ledger.recordDates(stored, asked)
		if len(asked) == 0 {
			return nil, nil
		}
	}
	maps.Copy(stored, asked)
	newObject = newObjectWithZones(msg, oldObject)
	newObject.Sub = append(newObject.Sub, stored.events()...)
	for _, date := range slices.Sorted(maps.Keys(ledger.Dates)) {
		if asked.series() != nil && stored[date] == nil { // a message that overtook this one has freed the date
			leaveOut(newObject, stored, date, &ical.Property{Name: "RECURRENCE-ID", Value: date})
		}
	}
	for _, date := range asked.keys() {
		event := asked[date]
		withholdFromRoom(event)
		event.Del(earlierTimeProperty, "TRANSP", ical.BusyStatus) // the organizer may be free at that time, but the room is not
		if isCancellation || isCanceled(event) || c.invited(event) == nil {
			leaveOut(newObject, stored, date, event.Get("RECURRENCE-ID"))
			delete(asked, date)
		}
	}
	return newObject, asked
}

// recordWhole records a message that has the series, or reports false if it is outdated. Afterward, stored has only the dates
// about which a later message has arrived, and asked only the others.
func (l *Ledger) recordWhole(stored, asked dates) bool {
	whole := messageRevision(asked.series())
	for _, event := range asked {
		whole.Stamp = max(whole.Stamp, stamped(event))
	}
	if !whole.supersedes(l.Whole) {
		return false
	}
	l.Whole = whole
	l.Components = len(asked)
	maps.DeleteFunc(l.Dates, func(_ string, revision Revision) bool { return !revision.isAfter(whole) })
	maps.DeleteFunc(stored, func(date string, _ *ical.Component) bool { return !l.Dates[date].IsSet })
	maps.DeleteFunc(asked, func(date string, _ *ical.Component) bool { return l.Dates[date].IsSet })
	return true
}

// recordDates records a message about single dates, and removes the outdated ones from asked.
func (l *Ledger) recordDates(stored, asked dates) {
	for date, event := range asked {
		revision := messageRevision(event)
		isAfterLedger := revision.isAfter(l.Whole) && revision.isAfter(l.Dates[date])
		isAfterStored := stored[date] == nil || revision.isAfter(messageRevision(stored[date]))
		if isAfterLedger && isAfterStored {
			l.Dates[date] = revision
		} else {
			delete(asked, date)
		}
	}
}
