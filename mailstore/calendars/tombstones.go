package calendars

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// A tombstone (the row g/) tells clients that an object was deleted. It has a revision but no date, so the weekly pass notes
// when it first saw each revision, and removes the tombstones KeptFor later.

// ErrExpired means that the deletions since a revision are no longer known, so the client must list the collection again.
var ErrExpired = errors.New("the changes since that revision have expired")

// tombstoneLog is what is known about the age of a collection's tombstones.
type tombstoneLog struct {
	// Horizon is the revision up to which tombstones may have been removed.
	Horizon uint64 `cbor:"1,keyasint,omitempty"`
	// Marks are in ascending order of their revisions.
	Marks []revisionMark `cbor:"2,keyasint,omitempty"`
}

// revisionMark says that the tombstones up to a revision existed at a time.
type revisionMark struct {
	_   struct{} `cbor:",toarray"`
	Rev uint64
	At  int64 // Unix seconds
}

func (s space) tombstoneLog(collection string) string { return s.box + "z/" + collection }

// droppedHorizon is the row with the highest Horizon of the deleted collections, of which nothing else remains.
func (s space) droppedHorizon() string { return s.box + "z" }

// horizonOf returns the revision up to which the tombstones of a collection, or of a deleted one with that ID, may have been removed.
func horizonOf(r rows.Reader, m mesh.MailboxID, id string) (uint64, error) {
	log, _, errLog := get[tombstoneLog](r, in(m).tombstoneLog(id))
	c, _, err := get[Collection](r, in(m).collection(id))
	if err := cmp.Or(err, errLog); err != nil || c.ID != "" {
		return min(log.Horizon, c.Rev), err // an older release may have created it again, with lower revisions
	}
	dropped, _, err := get[uint64](r, in(m).droppedHorizon())
	return max(log.Horizon, dropped), err
}

// Changes returns the objects that were added or changed after the revision since, and the names of those that were deleted.
// It returns ErrExpired if some of those names are no longer known.
func (s *Store) Changes(m mesh.MailboxID, col string, since uint64) (changed []*Object, gone []string, err error) {
	c, _, err := get[Collection](s.d.Rows, in(m).collection(col))
	if err != nil || since > 0 && since == c.Rev {
		return nil, nil, err
	}

	// A change of permissions can change who sees the details of private events.
	shared, _, err := get[uint64](s.d.Rows, in(m).shared(col))
	if err != nil {
		return nil, nil, err
	}
	err = s.Objects(m, col, func(o *Object) bool {
		if o.Rev > since || shared > since && HasClass(o.Data) {
			changed = append(changed, o)
		}
		return true
	})
	if err != nil || since == 0 {
		return changed, nil, err
	}

	err = scan(s.d.Rows, in(m).gone(col, ""), func(name string, rev uint64) bool {
		if rev > since {
			gone = append(gone, name)
		}
		return true
	})
	horizon, errHorizon := horizonOf(s.d.Rows, m, col) // after the scan, during which tombstones may expire
	if since < horizon {
		return nil, nil, ErrExpired
	}
	return changed, gone, cmp.Or(err, errHorizon)
}

// continueRevisions raises the revision of a new collection above those of a deleted one with the same ID, because a client
// may still have its sync token.
func continueRevisions(t *rows.Tx, m mesh.MailboxID, c *Collection) error {
	log, _, errLog := get[tombstoneLog](t, in(m).tombstoneLog(c.ID))
	horizon, err := horizonOf(t, m, c.ID)
	if err := cmp.Or(err, errLog); err != nil {
		return err
	}
	if horizon > 0 {
		c.Rev = max(c.Rev, horizon+1)
		put(t, in(m).tombstoneLog(c.ID), tombstoneLog{Horizon: horizon, Marks: log.Marks})
	}
	return scan(t, in(m).gone(c.ID, ""), func(_ string, rev uint64) bool { c.Rev = max(c.Rev, rev+1); return true })
}

// expireTombstones dates a mailbox's new tombstones, and removes those that have expired.
func (s *Store) expireTombstones(ctx context.Context, m mesh.MailboxID) error {
	newest := map[string]uint64{} // by collection
	errLogs := scan(s.d.Rows, in(m).tombstoneLog(""), func(id string, _ tombstoneLog) bool { newest[id] = 0; return true })
	err := scan(s.d.Rows, in(m).box+"g/", func(rest string, rev uint64) bool {
		id, _, _ := strings.Cut(rest, "/")
		newest[id] = max(newest[id], rev)
		return true
	})
	if err := cmp.Or(err, errLogs); err != nil {
		return err
	}

	for _, id := range slices.Sorted(maps.Keys(newest)) {
		for isDone := false; !isDone; {
			if err := s.update(ctx, m, func(t *rows.Tx) (err error) {
				isDone, err = s.expireSome(t, m, id, newest[id])
				return err
			}); err != nil {
				return err
			}
		}
	}
	return nil
}

// expireSome updates the log of a collection whose newest tombstone has the given revision, and removes a batch of expired ones.
func (s *Store) expireSome(t *rows.Tx, m mesh.MailboxID, id string, newest uint64) (isDone bool, err error) {
	before, _, err := get[tombstoneLog](t, in(m).tombstoneLog(id))
	if err != nil {
		return false, err
	}
	log := s.advance(before, newest)

	removed, kept := 0, 0
	if err := scan(t, in(m).gone(id, ""), func(name string, rev uint64) bool {
		if rev > log.Horizon {
			kept++
		} else {
			removed++
			t.Delete(in(m).gone(id, name))
		}
		return removed < maxBatchChanges
	}); err != nil {
		return false, err
	}
	isDone = removed < maxBatchChanges

	c, _, err := get[Collection](t, in(m).collection(id))
	dropped, _, errDropped := get[uint64](t, in(m).droppedHorizon())
	switch isEmpty := isDone && kept == 0; {
	case isEmpty && c.ID == "":
		t.Delete(in(m).tombstoneLog(id))
		put(t, in(m).droppedHorizon(), max(dropped, log.Horizon))
	case log.Horizon != before.Horizon || !slices.Equal(log.Marks, before.Marks):
		put(t, in(m).tombstoneLog(id), log)
	}
	return isDone, cmp.Or(err, errDropped)
}

// advance returns a log that has a mark for the newest tombstone, and whose expired marks have raised its horizon.
func (s *Store) advance(before tombstoneLog, newest uint64) tombstoneLog {
	log, now := tombstoneLog{Horizon: before.Horizon}, s.d.Now().Unix()
	expiredAt := s.d.TrustedNow().Add(-KeptFor).Unix()

	marked := before.Horizon
	for _, mark := range before.Marks {
		marked = max(marked, mark.Rev)
		mark.At = min(mark.At, now) // the clock may have been ahead
		if mark.At <= expiredAt {
			log.Horizon = max(log.Horizon, mark.Rev)
		} else {
			log.Marks = append(log.Marks, mark)
		}
	}
	if newest > marked {
		log.Marks = append(log.Marks, revisionMark{Rev: newest, At: now})
	}
	return log
}
