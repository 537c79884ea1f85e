package calendars

import (
	"context"
	"slices"

	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// A user who switches from another client imports hundreds of contacts. These limits keep each transaction within one
// log record.
const (
	maxBatchContacts = 500
	maxBatchBytes    = 4 << 20
)

// AddContacts adds contacts to an address book, using their Name, UID and Data. It skips those whose UID or name
// already exists. It returns the added ones even with an error, which is ErrTooMany if the address book is full.
func (s *Store) AddContacts(ctx context.Context, m mesh.MailboxID, book string, all []*Object) (added []*Object, err error) {
	for len(all) > 0 {
		n, size := 0, 0
		for n < min(len(all), maxBatchContacts) && (n == 0 || size+len(all[n].Data) <= maxBatchBytes) {
			size += len(all[n].Data)
			n++
		}
		var some []*Object
		if err := s.update(ctx, m, func(t *rows.Tx) error {
			some, err = s.addContacts(t, m, book, all[:n])
			return err
		}); err != nil {
			return added, err
		}
		added, all = append(added, some...), all[n:]
	}
	return added, nil
}

func (s *Store) addContacts(t *rows.Tx, m mesh.MailboxID, book string, all []*Object) (added []*Object, err error) {
	p, ok := s.d.Person(m)
	c, err := s.collection(t, m, book)
	switch {
	case err != nil:
		return nil, err
	case !ok:
		return nil, ErrNoCollection
	case c.Kind != Contacts:
		return nil, ErrPlace
	case c.Objects+len(all) > MaxObjects:
		return nil, ErrTooMany
	}
	names, uids := map[string]bool{}, map[string]bool{}
	if err := scan(t, in(m).object(book, ""), func(_ string, o Object) bool {
		names[o.Name], uids[o.UID] = true, true
		return true
	}); err != nil {
		return nil, err
	}
	x := &change{Store: s, t: t, p: p, now: s.d.Now()}
	for _, o := range all {
		if names[o.Name] || o.UID != "" && uids[o.UID] {
			continue
		}
		names[o.Name], uids[o.UID] = true, true
		x.store(&c, nil, o)
		added = append(added, o)
	}
	return added, nil
}

// RemoveContacts removes contacts from an address book, except those that have changed since, and returns how many it
// removed.
func (s *Store) RemoveContacts(ctx context.Context, m mesh.MailboxID, book string, all []*Object) (n int, err error) {
	for some := range slices.Chunk(all, maxBatchContacts) {
		removed := 0
		if err := s.update(ctx, m, func(t *rows.Tx) error {
			p, _ := s.d.Person(m)
			c, err := s.collection(t, m, book)
			if err != nil || c.Kind != Contacts {
				return err
			}
			t.Removal()
			x := &change{Store: s, t: t, p: p, now: s.d.Now()}
			for _, o := range some {
				now, ok, err := get[Object](t, in(m).object(book, o.Name))
				if err != nil {
					return err
				}
				if ok && now.Rev == o.Rev {
					if err := x.drop(&c, &now); err != nil {
						return err
					}
					removed++
				}
			}
			return nil
		}); err != nil {
			return n, err
		}
		n += removed
	}
	return n, nil
}
