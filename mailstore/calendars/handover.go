package calendars

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"posthouse/freebusy/ical"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// Handover identifies the failover after which a former home returns its rows.
type Handover struct {
	// Version selects the Baseline.
	Version uint64
	// AsOf is a time before which the replica had every change.
	AsOf time.Time
	// IsDiverged means that the former home's revisions do not continue the replica's, as after a restore.
	IsDiverged bool
	// IsReversed means that the former home is the one that took over, and so has the Baseline.
	IsReversed bool
	// AcceptsDeletions lets the former home delete objects, and change and remove collections, if they have not changed here and
	// IsDiverged is not set.
	AcceptsDeletions bool
}

// HandoverResult counts the objects of a handover, including its interrupted attempts.
type HandoverResult struct {
	// Applied objects were added or updated. Copied ones are in the collections called "Restored".
	Applied, Copied int
	// Deleted objects were moved to the deleted items.
	Deleted int
}

// outcome is what became of one of the former home's objects or collections. It is stored, so that a repeated
// handover does not undo what the user has done since.
type outcome uint8

const (
	outcomeUnchanged outcome = iota + 1
	outcomeApplied
	outcomeCopied
	outcomeDeleted
)

func (s space) handedOver(version uint64, id string) string {
	return fmt.Sprintf("%sh/%016x/%s", s.box, version, id)
}

// handoverFinished is the ID of the row that marks a complete handover. The other IDs are hashes.
const handoverFinished = "finished"

// handover is one call of AcceptHandover.
type handover struct {
	*Store
	Handover
	p        Person
	from     rows.Reader
	base     Baseline
	removed  Replacements
	contacts map[string]place // by UID
	// remaining has the objects that the former home still has.
	remaining map[itemID]bool
	deletions int // by this call
	// isRepeated means that an earlier call has finished.
	isRepeated bool
}

// AcceptHandover merges the rows of a mailbox's former home after a failover. It applies the events and contacts
// that only that office added or changed. If both offices changed one, the former home's version becomes a copy
// as in RestoreLost. One that was deleted here stays deleted, and the former home's changes to it go to the
// deleted items. The former home can withdraw shares, delegates and links, but not add any. No scheduling messages are sent.
//
// A handover that has finished may be repeated, because its confirmation can be lost. It then overwrites nothing:
// any further change to an existing object becomes a copy.
func (s *Store) AcceptHandover(
	ctx context.Context, m mesh.MailboxID, from rows.Reader, failover Handover,
) (result HandoverResult, err error) {
	p, ok := s.d.Person(m)
	if !ok {
		return result, ErrNoCollection
	}
	h := &handover{Store: s, Handover: failover, p: p, from: from, contacts: map[string]place{}, remaining: map[itemID]bool{}}
	if err := h.load(); err != nil {
		return result, err
	}
	var collections []Collection
	if err := scan(from, in(m).collection(""), func(id string, c Collection) bool {
		if c.ID == id && c.Kind != Inbox {
			collections = append(collections, c)
		}
		return true
	}); err != nil {
		return result, err
	}
	if len(collections) > 2*MaxCollections {
		return result, ErrTooMany
	}
	defer func() { // also for what was added before an error
		s.d.Changed(m)
		err = cmp.Or(err, s.RequestComparison(ctx, m))
	}()
	outdated, err := h.mergeSettings(ctx)
	if err != nil {
		return result, fmt.Errorf("hand over the shares and settings of collections: %w", err)
	}
	for _, c := range collections {
		if err := h.mergeCollection(ctx, c); err != nil {
			return result, fmt.Errorf("hand over collection %.200q: %w", c.ID, err)
		}
	}
	isTrusted := h.AcceptsDeletions && !h.IsDiverged
	if isTrusted && !h.isRepeated && p.Room == nil { // a room has no deleted items, and compares its bookings instead
		for _, c := range collections {
			if err := h.applyDeletions(ctx, c); err != nil {
				return result, fmt.Errorf("hand over the deletions in collection %.200q: %w", c.ID, err)
			}
		}
		if err := h.dropRemoved(ctx, outdated); err != nil {
			return result, fmt.Errorf("hand over the removal of collections: %w", err)
		}
	}
	if err := h.update(ctx, m, func(t *rows.Tx) error {
		put(t, in(m).handedOver(h.Version, handoverFinished), outcomeUnchanged)
		return nil
	}); err != nil {
		return result, err
	}
	err = scan(s.d.Rows, in(m).handedOver(h.Version, ""), func(_ string, o outcome) bool {
		switch o {
		case outcomeApplied:
			result.Applied++
		case outcomeCopied:
			result.Copied++
		case outcomeDeleted:
			result.Deleted++
		}
		return true
	})
	return result, err
}

func (h *handover) load() (err error) {
	m, hasBaseline := h.p.Mailbox, false
	if h.IsReversed {
		h.base, hasBaseline, err = get[Baseline](h.from, in(m).baseline(h.Version))
	} else {
		h.base, hasBaseline, err = h.Baseline(m, h.Version)
	}
	if err != nil {
		return err
	}
	h.IsDiverged = h.IsDiverged || !hasBaseline
	if _, h.isRepeated, err = get[outcome](h.d.Rows, in(m).handedOver(h.Version, handoverFinished)); err != nil {
		return err
	}
	if h.removed, err = h.d.RemovedSince(h.from, m); err != nil {
		return err
	}
	collections, err := h.Collections(m)
	for _, c := range collections {
		if c.Kind == Contacts && err == nil {
			err = h.Objects(m, c.ID, func(o *Object) bool { h.contacts[o.UID] = place{Collection: c.ID, Name: o.Name}; return true })
		}
	}
	return err
}

// once runs f in a transaction, unless an earlier attempt has. f returns 0 if there is nothing to remember.
func (h *handover) once(ctx context.Context, id string, f func(*change) (outcome, error)) error {
	key := in(h.p.Mailbox).handedOver(h.Version, hash(id))
	return h.update(ctx, h.p.Mailbox, func(t *rows.Tx) error {
		if done, err := t.Get(key); err != nil || done != nil {
			return err
		}
		result, err := f(&change{Store: h.Store, t: t, p: h.p, now: h.d.Now()})
		if result != 0 {
			put(t, key, result)
		}
		return err
	})
}

func (h *handover) mergeCollection(ctx context.Context, old Collection) error {
	box := in(h.p.Mailbox)
	if err := box.withFeed(h.from, &old); err != nil {
		return err
	}
	if _, isKnown := h.base[old.ID]; !isKnown {
		if err := h.once(ctx, old.ID, func(x *change) (outcome, error) { return x.createHandedOver(old) }); err != nil {
			return err
		}
	}
	if old.Feed != nil {
		return nil // its events are fetched again
	}
	var failure error
	err := scan(h.from, box.object(old.ID, ""), func(name string, o Object) bool {
		if name != o.Name || !isPathSegment(name, maxObjectNameBytes) {
			failure = ErrPlace
			return false
		}
		h.remaining[itemID{old.Kind, o.UID}] = true
		failure = h.once(ctx, old.ID+"/"+name+"/"+o.ETag(), func(x *change) (outcome, error) {
			result, err := h.mergeObject(x, &old, o)
			if err != nil || old.Kind != Calendar {
				return result, err
			}
			return result, x.restoreProposals(h.from, h.p.Mailbox, o.UID) // a proposal does not change its object
		})
		return failure == nil
	})
	return cmp.Or(err, failure)
}

// createHandedOver creates a collection that the replica did not have, unless it exists or was deleted here.
func (x *change) createHandedOver(c Collection) (outcome, error) {
	row, err := x.t.Get(x.space().collection(c.ID))
	if err != nil || row != nil {
		return outcomeUnchanged, err
	}
	wasDeleted := false
	if err := x.t.Scan(x.space().gone(c.ID, ""), func(string, []byte) bool { wasDeleted = true; return false }); err != nil || wasDeleted {
		return outcomeUnchanged, err
	}
	c.Shares = nil // a stolen office could otherwise give another user access
	if c.Feed != nil {
		c.Feed.ETag, c.Feed.Modified, c.Feed.Tried = "", "", time.Time{}
	}
	if err := x.makeIn(x.t, x.p.Mailbox, &c); !errors.Is(err, ErrExists) && !errors.Is(err, ErrTooMany) {
		return outcomeUnchanged, err
	}
	return outcomeUnchanged, nil
}

func (h *handover) mergeObject(x *change, old *Collection, o Object) (outcome, error) {
	isChanged := o.Rev > h.base[old.ID]
	if h.IsDiverged {
		isChanged = !o.Changed.Before(h.AsOf)
	}
	c, current, err := h.counterpart(x, old, &o)
	if err != nil || current != nil && !isChanged {
		return 0, err
	}
	if old.Kind == Calendar {
		pending, _, err := get[Replacements](h.from, x.space().uid("r", o.UID))
		if err != nil {
			return 0, err
		}
		h.rewriteData(x.p.Mailbox, &o.Data, pending.then(h.removed))
	}
	switch {
	case current == nil:
		return h.add(x, old, o, isChanged)
	case bytes.Equal(current.Data, o.Data):
		return outcomeUnchanged, nil
	case !h.IsDiverged && !h.isRepeated && current.Rev <= h.base[c.ID]:
		o.Name = current.Name
		return outcomeApplied, h.apply(x, &c, current, o)
	case isEquivalent(old.Kind, current.Data, o.Data): // such as an invitation that both offices received
		return outcomeUnchanged, nil
	}
	return outcomeCopied, x.restoreCopy(old.Kind, o, true)
}

// counterpart returns this office's version of an object, wherever it has been moved, or nil.
func (h *handover) counterpart(x *change, old *Collection, o *Object) (Collection, *Object, error) {
	places := []place{{Collection: old.ID, Name: o.Name}}
	if old.Kind == Calendar {
		at, _, err := get[place](x.t, x.space().uid("u", o.UID))
		if err != nil {
			return Collection{}, nil, err
		}
		places = []place{at}
	} else if o.UID != "" {
		places = append(places, h.contacts[o.UID])
	}
	for _, at := range places {
		current, ok, err := get[Object](x.t, x.space().object(at.Collection, at.Name))
		if err != nil {
			return Collection{}, nil, err
		}
		if ok && current.UID == o.UID {
			c, err := x.collection(x.t, x.p.Mailbox, at.Collection)
			if err != nil || c.Kind == old.Kind {
				return c, &current, err
			}
		}
	}
	return Collection{}, nil, nil
}

// add handles an object that this office does not have.
func (h *handover) add(x *change, old *Collection, o Object, isChanged bool) (outcome, error) {
	goneRev, isGone, err := get[uint64](x.t, x.space().gone(old.ID, o.Name))
	last, wasSeen, seenErr := get[seen](x.t, x.space().uid("s", o.UID))
	horizon, horizonErr := horizonOf(x.t, x.p.Mailbox, old.ID)
	if err = cmp.Or(err, seenErr, horizonErr); err != nil {
		return 0, err
	}
	wasSeen = wasSeen && old.Kind == Calendar
	hasExpired := !h.IsDiverged && horizon > h.base[old.ID] // the tombstone of a deletion after the takeover may be gone
	if !isChanged && (isGone || wasSeen || hasExpired) {
		return 0, nil
	}
	wasMoved, err := h.wasMovedAndDeleted(x, old, &o)
	if err != nil {
		return 0, err
	}
	// A deletion that the replica already had is undone if the former home created the object again.
	if wasMoved || isGone && (h.IsDiverged || goneRev > h.base[old.ID]) || wasSeen && !isGone && last.At >= h.AsOf.Unix() {
		return outcomeUnchanged, x.keepDeleted(old, &o)
	}
	c, err := x.collection(x.t, x.p.Mailbox, old.ID)
	if err != nil && !errors.Is(err, ErrNoCollection) {
		return 0, err
	}
	other, err := x.t.Get(x.space().object(old.ID, o.Name))
	if err != nil {
		return 0, err
	}
	if c.Kind != old.Kind || c.Feed != nil || c.Objects >= MaxObjects || other != nil {
		return outcomeCopied, x.restoreCopy(old.Kind, o, true)
	}
	return outcomeApplied, h.apply(x, &c, nil, o)
}

// wasMovedAndDeleted reports whether the former home has moved an object out of a collection from which it was deleted here.
func (h *handover) wasMovedAndDeleted(x *change, old *Collection, o *Object) (bool, error) {
	for id, baseRev := range h.base {
		key := x.space().gone(id, o.Name)
		there, _, err := get[uint64](h.from, key)
		if err != nil {
			return false, err
		}
		if id != old.ID && there > baseRev {
			if here, _, err := get[uint64](x.t, key); err != nil || here > baseRev {
				return err == nil, err
			}
		}
	}
	return false, nil
}

// apply stores the former home's version of an object in place of current, which may be nil.
func (h *handover) apply(x *change, c *Collection, current *Object, o Object) error {
	if c.Kind == Contacts {
		x.store(c, current, &o)
		return nil
	}
	data, err := ical.Parse(o.Data)
	if err != nil {
		return err
	}
	by, hasSecretary, err := get[secretary](h.from, x.space().uid("w", o.UID))
	if err != nil {
		return err
	}
	if hasSecretary {
		h.removed.replace(&by.Address)
		put(x.t, x.space().uid("w", o.UID), by)
	}
	o.ScheduleTag = c.Rev + 1
	x.store(c, current, &o)
	x.index(c, &o, data)
	return errors.Join(x.deleteIfPresent(x.space().uid("r", o.UID)), x.restoreLedger(h.from, x.p.Mailbox, o.UID),
		x.restoreFormerOrganizers(h.from, x.p.Mailbox, o.UID))
}

// isEquivalent reports whether two versions of an object have the same content, attendees and responses.
func isEquivalent(kind Kind, a, b []byte) bool {
	return content(kind, a) == content(kind, b) && (kind == Contacts || slices.Equal(responses(a), responses(b)))
}

func responses(data []byte) (all []string) {
	o, err := ical.Parse(data)
	if err != nil {
		return nil
	}
	for _, attendee := range invitees(o) {
		all = append(all, ical.Address(attendee)+" "+attendee.Param("PARTSTAT"))
	}
	slices.Sort(all)
	return all
}
