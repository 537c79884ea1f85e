package calendar

import (
	"context"
	"errors"
	"net/http"

	"posthouse/freebusy/ical"
)

// These limit the actions that are remembered for all users together.
const (
	maxUndos     = 1000
	maxUndoBytes = 64 << 20
)

// done records the changes of one action and the previous data.
type done struct {
	IsFinal bool // it cannot be undone
	Text    string
	Notes   []string // translated sentences that follow Text

	program program
	before  []written
	meeting meeting // whose rooms' responses the calendar shows; may be zero
}

type written struct {
	calendar, name string
	data           []byte // nil if the object did not exist
	movedTo        string // the calendar that it was moved to; "" if it was written in place
	splitFrom      string // the UID of the series that a new part continues, or ""
}

func (s *Pages) begin(v *visit, text string) *done {
	return &done{Text: text, program: s.program(v)}
}

// put writes an object, or deletes it if o is nil. etag is that of the stored object, or "" if there is none.
func (d *done) put(ctx context.Context, calendar, name string, o *ical.Component, etag string) error {
	old := written{calendar: calendar, name: name}
	if etag != "" {
		a, err := d.program.ask(ctx, http.MethodGet, d.program.path(calendar, name), nil)
		if err != nil {
			return err
		}
		old.data = a.body.Bytes()
	}
	var data []byte
	if o != nil {
		o.PackFiles(nil)
		data = o.Bytes()
	}
	err := d.program.put(ctx, calendar, name, data, etag)
	if err == nil {
		d.before = append(d.before, old)
	}
	return err
}

// sizeBytes returns the size of the previous data.
func (d *done) sizeBytes() (total int) {
	for _, x := range d.before {
		total += len(x.data)
	}
	return total
}

// move moves an object to another calendar of the same owner.
func (d *done) move(ctx context.Context, from, name, to string) error {
	err := d.program.move(ctx, from, name, to)
	if err == nil {
		d.before = append(d.before, written{calendar: from, name: name, movedTo: to})
	}
	return err
}

// back restores the previous data. Guests who were notified of the change are notified again.
func (d *done) back(ctx context.Context) (err error) {
	d.program.comment = ""
	for i := len(d.before) - 1; i >= 0; i-- {
		x := d.before[i]
		if x.movedTo != "" {
			err = errors.Join(err, d.program.move(ctx, x.movedTo, x.name, x.calendar))
			continue
		}
		d.program.rejoins = x.splitFrom
		err = errors.Join(err, d.program.put(ctx, x.calendar, x.name, x.data, "*"))
	}
	return err
}
