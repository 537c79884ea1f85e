package calendars

import (
	"cmp"
	"context"
	"slices"

	"posthouse/mailstore/rows"
)

// preferDuplicates precedes the deletion of an object, or of all objects of a calendar if name is "". If a client has left an equal
// event in another calendar, that one takes over the UID. Deleting a copy then notifies nobody and frees no time.
func (s *Store) preferDuplicates(ctx context.Context, p Person, id, name string) error {
	collections, err := s.Collections(p.Mailbox)
	collections = slices.DeleteFunc(collections, func(c Collection) bool { return c.Kind != Calendar || c.Feed != nil })
	own := slices.IndexFunc(collections, func(c Collection) bool { return c.ID == id })
	if err != nil || own < 0 {
		return err
	}

	leaving := map[string]bool{}
	err = scan(s.d.Rows, in(p.Mailbox).object(id, name), func(_ string, o Object) bool {
		leaving[o.UID] = name == "" || o.Name == name
		return true
	})

	var duplicates []place
	for _, c := range slices.Delete(collections, own, own+1) {
		err = cmp.Or(err, s.Objects(p.Mailbox, c.ID, func(o *Object) bool {
			if leaving[o.UID] {
				duplicates = append(duplicates, place{Collection: c.ID, Name: o.Name})
			}
			return true
		}))
	}

	for i := 0; err == nil && i < len(duplicates); i++ {
		err = s.update(ctx, p.Mailbox, func(t *rows.Tx) error {
			t.Removal()
			x := &change{Store: s, t: t, p: p, now: s.d.Now()}
			return x.preferDuplicate(duplicates[i], id)
		})
	}
	return err
}

// preferDuplicate indexes the object at a place if its UID leads to an equal one in the calendar id.
func (x *change) preferDuplicate(at place, id string) error {
	o, exists, err := get[Object](x.t, x.space().object(at.Collection, at.Name))
	if err != nil || !exists {
		return err
	}

	currentAt, _, current, currentErr := existing(x.t, x.p.Mailbox, o.UID)
	data, dataErr := parse(&o)
	isReadable := current != nil && currentErr == nil && dataErr == nil // an unreadable object can still be deleted
	if !isReadable || currentAt.Collection != id || current.Fingerprint() != data.Fingerprint() {
		return nil
	}

	c, err := x.collection(x.t, x.p.Mailbox, at.Collection)
	if err == nil {
		x.index(&c, &o, data)
	}
	return err
}
