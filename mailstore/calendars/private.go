package calendars

import (
	"bytes"
	"errors"
	"unicode/utf8"

	"posthouse/freebusy/ical"
)

// Errors of Write that protect private events and tasks.
var (
	ErrPrivate     = errors.New("only the calendar's owner can change or delete a private item, or a series that includes one")
	ErrMarkPrivate = errors.New("only the calendar's owner can make an item private")
	ErrNotShared   = errors.New("the item is stored in a calendar that the user cannot edit")
	ErrRedacted    = errors.New("the data is a copy of a private item without its details")
)

// HasClass reports whether calendar data may have a CLASS property (RFC 5545 section 3.8.1.3). It is much faster than parsing,
// and false is certain.
func HasClass(data []byte) bool {
	for {
		_, rest, ok := bytes.Cut(data, []byte("\n"))
		if !ok {
			return false
		}
		if data = rest; mayStartWithClass(data) {
			return true
		}
	}
}

// mayStartWithClass ignores case, folding and control characters, as the parser does.
func mayStartWithClass(line []byte) bool {
	name := "class"
	for _, b := range line {
		switch {
		case b == '\n' && name == "class": // HasClass looks at the next line anyway
			return false
		case b <= ' ' || b == 0x7f:
		case b >= utf8.RuneSelf: // the uppercase form of the long s is S
			return name != "class"
		case b|0x20 != name[0]:
			return false
		case len(name) == 1:
			return true
		default:
			name = name[1:]
		}
	}
	return false
}

// ForColleagues returns a calendar object as users other than its owner may read it, and reports whether details were removed.
func (o *Object) ForColleagues() (shown *Object, isRedacted bool) {
	if !HasClass(o.Data) {
		return o, false
	}
	redacted := ical.New("") // data that cannot be parsed may be private
	if data, err := ical.Parse(o.Data); err == nil {
		if !data.HasPrivate() {
			return o, false
		}
		redacted, _ = data.ForColleagues()
	}
	// A Schedule-Tag would still match after the user gains access to the details.
	return &Object{Name: o.Name, UID: o.UID, Data: redacted.Bytes(), Rev: o.Rev, Changed: o.Changed}, true
}

// protectPrivate refuses a write that would change a private item for a colleague, or replace one with its redacted copy.
// before is the object that has the written name, or nil.
func (x *change) protectPrivate(c *Collection, before *Object, w Write) error {
	isColleague := !w.Colleague.IsZero()
	if c.Kind != Calendar || !isColleague && !bytes.Contains(w.Data, []byte(ical.RedactedProperty)) {
		return nil
	}
	if isColleague && before != nil {
		if _, isPrivate := before.ForColleagues(); isPrivate {
			return ErrPrivate
		}
	}
	if w.Data == nil {
		return nil
	}
	data, err := ical.Parse(w.Data)
	if err != nil {
		return err
	}
	uid, _, err := data.Object()
	if err != nil {
		return err
	}
	// A write takes over the object that has its UID, under any name and in any calendar.
	at, _, stored, err := existing(x.t, w.Mailbox, uid)
	if err != nil {
		return err
	}
	if stored != nil {
		home, err := x.collection(x.t, w.Mailbox, at.Collection)
		switch {
		case err != nil:
			return err
		case isColleague && !home.Shares[w.Colleague.String()]:
			return ErrNotShared
		case isColleague && stored.HasPrivate():
			return ErrPrivate
		case data.IsRedacted() && !stored.IsRedacted():
			return ErrRedacted
		}
	}
	if isColleague && data.HasPrivate() {
		return ErrMarkPrivate // the colleague could neither see the result nor undo it
	}
	return nil
}
