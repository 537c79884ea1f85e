package calendars

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"posthouse/mesh"
)

// Deleted objects are recoverable for a while, whichever client deleted them.
const (
	KeptFor = 30 * 24 * time.Hour
	maxKept = 500 // the most recent ones
)

// Deleted is an object that a user has deleted.
type Deleted struct {
	Kind       Kind      `cbor:"1,keyasint"`
	Collection string    `cbor:"2,keyasint"`
	Object     Object    `cbor:"3,keyasint"`
	At         time.Time `cbor:"4,keyasint"`
}

func (s space) deletions() string          { return s.box + "d" }
func (s space) deleted(slot string) string { return s.box + "d/" + slot }

// keepDeleted stores a deleted object in a ring of maxKept slots.
func (x *change) keepDeleted(c *Collection, o *Object) error {
	n, _, err := get[uint64](x.t, x.space().deletions())
	if err != nil || x.p.Room != nil {
		return err
	}
	put(x.t, x.space().deleted(fmt.Sprint(n%maxKept)), Deleted{c.Kind, c.ID, *o, x.now.UTC().Truncate(time.Second)})
	put(x.t, x.space().deletions(), n+1)
	return nil
}

// forgetDeleted removes the deleted objects that have expired.
func (x *change) forgetDeleted() error {
	if x.d.IsHeld != nil && x.d.IsHeld(x.p.Mailbox) {
		return nil
	}
	return scan(x.t, x.space().deleted(""), func(slot string, d Deleted) bool {
		if x.d.TrustedNow().Sub(d.At) > KeptFor {
			x.t.Delete(x.space().deleted(slot))
		}
		return true
	})
}

// Deleted returns the objects that a user deleted recently and does not have now, most recent first.
func (s *Store) Deleted(m mesh.MailboxID, kind Kind) ([]Deleted, error) {
	all, err := s.Retained(m, kind)
	return slices.DeleteFunc(all, func(d Deleted) bool { return s.d.TrustedNow().Sub(d.At) > KeptFor }), err
}

// Retained is like Deleted, but includes the expired objects that are still stored.
func (s *Store) Retained(m mesh.MailboxID, kind Kind) (all []Deleted, err error) {
	cs, err := s.Collections(m)
	if err != nil {
		return nil, err
	}
	there := map[string]bool{}
	called := func(o *Object) string { return cmp.Or(o.UID, o.Name) }
	for _, c := range cs {
		if c.Kind == kind && c.Feed == nil {
			if err := s.Objects(m, c.ID, func(o *Object) bool { there[called(o)] = true; return true }); err != nil {
				return nil, err
			}
		}
	}
	err = scan(s.d.Rows, in(m).deleted(""), func(_ string, d Deleted) bool {
		if d.Kind == kind {
			all = append(all, d)
		}
		return true
	})
	slices.SortStableFunc(all, func(a, b Deleted) int { return b.At.Compare(a.At) })
	return slices.DeleteFunc(all, func(d Deleted) bool {
		was := there[called(&d.Object)]
		there[called(&d.Object)] = true // an object that was deleted several times is listed once
		return was
	}), err
}
