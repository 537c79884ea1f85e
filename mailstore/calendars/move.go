package calendars

import (
	"cmp"
	"context"

	"posthouse/mailstore/rows"
)

// Move moves the object that from names to another collection of the same mailbox, under the given name. It is one transaction
// and leaves the data as it is, so no participant is notified. Of from, it uses Mailbox, Collection, Name and Colleague.
func (s *Store) Move(ctx context.Context, from Write, collection, name string) error {
	if !isPathSegment(name, maxObjectNameBytes) || collection == from.Collection {
		return ErrPlace
	}
	p, ok := s.d.Person(from.Mailbox)
	if !ok {
		return ErrNoCollection
	}

	err := s.update(ctx, from.Mailbox, func(t *rows.Tx) error {
		x := &change{Store: s, t: t, p: p, now: s.d.Now()}
		return x.move(from, place{Collection: collection, Name: name})
	})
	if err == nil {
		s.d.Changed(from.Mailbox)
	}
	return err
}

func (x *change) move(from Write, to place) error {
	source, sourceErr := x.collection(x.t, from.Mailbox, from.Collection)
	target, targetErr := x.collection(x.t, from.Mailbox, to.Collection)
	o, exists, objectErr := get[Object](x.t, x.space().object(from.Collection, from.Name))
	old, isTaken, oldErr := get[Object](x.t, x.space().object(to.Collection, to.Name))
	if err := cmp.Or(sourceErr, targetErr, objectErr, oldErr); err != nil {
		return err
	}

	var replaced *Object
	if isTaken {
		replaced = &old
	}
	if err := cmp.Or(x.protectPrivate(&source, &o, from), x.protectPrivate(&target, replaced, from)); err != nil {
		return err
	}
	switch {
	case !exists:
		return ErrNoObject
	case source.Feed != nil || target.Feed != nil:
		return ErrFeed
	case source.Kind != target.Kind, isTaken && target.Kind == Calendar && old.UID != o.UID:
		return ErrPlace
	case !isTaken && target.Objects >= MaxObjects:
		return ErrTooMany
	}
	if err := x.checkUIDIsFree(&target, o.UID, to.Name); err != nil {
		return err
	}

	moved := &Object{Name: to.Name, UID: o.UID, Data: o.Data, ScheduleTag: target.Rev + 1}
	if target.Kind != Contacts {
		data, err := parse(moved)
		if err != nil {
			return err
		}
		if _, kind, err := data.Object(); err != nil || !target.Takes(kind) {
			return ErrPlace
		}
		x.index(&target, moved, data) // before drop, which would otherwise delete what is stored under the UID
	}
	x.store(&target, replaced, moved)
	return x.drop(&source, &o)
}
