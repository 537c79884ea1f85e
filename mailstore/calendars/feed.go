package calendars

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// Feed is the source of a subscribed calendar. Only Fill writes to such a calendar. Invitations never match its
// events, whose UIDs may also occur in another calendar.
type Feed struct {
	Address string `cbor:"1,keyasint"` // may be a secret, so it is never logged
	// ETag and Modified are the server's validators for the last version that was fetched.
	ETag     string    `cbor:"2,keyasint,omitempty"`
	Modified string    `cbor:"3,keyasint,omitempty"`
	Read     time.Time `cbor:"4,keyasint"` // the last successful refresh, or zero
	Tried    time.Time `cbor:"5,keyasint"` // the last attempt
	// Since is the first failed attempt after Read, or zero. Problem is the reason, and About its
	// subject, such as a host.
	Since   time.Time `cbor:"6,keyasint"`
	Problem string    `cbor:"7,keyasint,omitempty"`
	About   string    `cbor:"8,keyasint,omitempty"`
}

// MaxFeeds is the number of subscriptions that a user may have.
const MaxFeeds = 50

// ErrFeed reports a write to a subscribed calendar.
var ErrFeed = errors.New("this calendar is a read-only subscription")

// withFeed loads the Feed of a collection, if it has one.
func (s space) withFeed(r rows.Reader, c *Collection) error {
	f, ok, err := get[Feed](r, s.feed(c.ID))
	if ok && err == nil {
		c.Feed = &f
	}
	return err
}

// Tried records an attempt to refresh a subscription.
func (s *Store) Tried(ctx context.Context, m mesh.MailboxID, id string, f Feed) error {
	return s.update(ctx, m, func(t *rows.Tx) error {
		if c, err := s.collection(t, m, id); err != nil || c.Feed == nil {
			return errors.Join(err, errUnlessFeed(c))
		}
		put(t, in(m).feed(id), f)
		return nil
	})
}

func errUnlessFeed(c Collection) error {
	if c.Feed == nil {
		return ErrNoCollection
	}
	return nil
}

// Limits of one transaction of a refresh or an import.
const (
	objectsPerBatch = 500
	bytesPerBatch   = 2 << 20
)

// Fill replaces the events of a subscribed calendar with those of a file, and records the refresh.
// An event with the same contents stays as it is, even under another UID: many servers generate new
// timestamps for each request, and some new UIDs. It returns the number of added, changed and removed
// events. After an error, some of the changes may have been made.
func (s *Store) Fill(ctx context.Context, m mesh.MailboxID, id string, file *ical.File, f Feed) (changed int, err error) {
	p, ok := s.d.Person(m)
	if !ok {
		return 0, ErrNoCollection
	}
	if file.Len() > MaxObjects {
		return 0, ErrTooMany
	}
	was, byText := map[string]string{}, map[string][]string{} // the contents by name, and the reverse
	if err := s.Objects(m, id, func(o *Object) bool {
		text := content(Calendar, o.Data)
		was[o.Name], byText[text] = text, append(byText[text], o.Name)
		return true
	}); err != nil {
		return 0, err
	}
	is, all := map[string]bool{}, 0 // the object names in the file
	file.Objects(func(uid string, _ *ical.Component) bool { is[arrivedAs(uid)] = true; all++; return true })
	if all > MaxObjects {
		return 0, ErrTooMany
	}
	var some []Object
	size := 0
	write := func(gone ...string) error {
		if len(some)+len(gone) == 0 {
			return nil
		}
		changed += len(some) + len(gone)
		err := s.fill(ctx, p, id, some, gone)
		some, size = nil, 0
		return err
	}
	keep := map[string]bool{}
	file.Objects(func(uid string, data *ical.Component) bool {
		o := Object{Name: arrivedAs(uid), UID: uid, Data: data.Bytes()}
		text := content(Calendar, o.Data)
		if old, there := was[o.Name]; there && old == text {
			keep[o.Name] = true
			return true
		}
		if i := slices.IndexFunc(byText[text], func(name string) bool { return !is[name] && !keep[name] }); i >= 0 {
			keep[byText[text][i]] = true
			return true
		}
		keep[o.Name] = true
		some, size = append(some, o), size+len(o.Data)
		if len(some) == objectsPerBatch || size > bytesPerBatch {
			err = write()
		}
		return err == nil
	})
	if err = errors.Join(err, write()); err != nil {
		return changed, err
	}
	var gone []string
	for name := range was {
		if !keep[name] {
			gone = append(gone, name)
		}
	}
	slices.Sort(gone)
	for part := range slices.Chunk(gone, objectsPerBatch) {
		if err := write(part...); err != nil {
			return changed, err
		}
	}
	if err := s.Tried(ctx, m, id, f); err != nil || changed == 0 {
		return changed, err
	}
	return changed, s.update(ctx, m, func(t *rows.Tx) error {
		c, err := s.collection(t, m, id)
		if err != nil || c.Free {
			return err
		}
		defer s.d.Changed(m)
		return (&change{Store: s, t: t, p: p, now: s.d.Now()}).feedBusy(&c)
	})
}

// fill writes and removes events in one transaction.
func (s *Store) fill(ctx context.Context, p Person, id string, some []Object, gone []string) error {
	return s.update(ctx, p.Mailbox, func(t *rows.Tx) error {
		c, err := s.collection(t, p.Mailbox, id)
		if err != nil || c.Feed == nil {
			return errors.Join(err, errUnlessFeed(c))
		}
		x := &change{Store: s, t: t, p: p, now: s.d.Now()}
		for _, o := range some {
			old, had, err := get[Object](t, x.space().object(id, o.Name))
			if err != nil {
				return err
			}
			before := &old
			if !had {
				before = nil
			}
			x.store(&c, before, &o)
		}
		for _, name := range gone {
			if err := x.drop(&c, &Object{Name: name}); err != nil {
				return fmt.Errorf("remove %s: %w", name, err)
			}
		}
		return nil
	})
}

// feedBusy stores the busy times of a subscribed calendar in one row, with the calendar's name as
// their title.
func (x *change) feedBusy(c *Collection) error {
	key := x.space().feedTimes(c.ID)
	if c.Free {
		x.t.Delete(key)
		return nil
	}
	within := freebusy.Interval{Start: x.now.Add(-freebusy.Past), End: x.now.Add(freebusy.Known)}
	var all []freebusy.Busy
	if err := scan(x.t, x.space().object(c.ID, ""), func(_ string, o Object) bool {
		if ical.IsOutside(o.Data, within) {
			return true
		}
		if data, err := ical.Parse(o.Data); err == nil {
			times, _ := data.Busy(x.now, x.timeZone(x.p, c), x.p.Mine)
			for _, b := range times {
				b.Title = c.Name
				all = append(all, b)
			}
		}
		return true
	}); err != nil {
		return err
	}
	packed := freebusy.Pack(freebusy.Merge(all))
	old, err := x.t.Get(key)
	if err == nil && !bytes.Equal(old, packed) {
		x.t.Put(key, packed)
	}
	return err
}
