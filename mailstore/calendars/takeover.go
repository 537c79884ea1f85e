package calendars

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// Baseline maps the IDs of a mailbox's collections to the revisions that its replica had at a takeover.
// At both the former and the new home, an object or a deletion with a higher revision came later.
type Baseline map[string]uint64

func (s space) baselines() string              { return s.box + "v/" }
func (s space) baseline(version uint64) string { return fmt.Sprintf("%s%016x", s.baselines(), version) }

func (s space) restored() string { return s.box + "e" }

// revisionFloor returns a revision that no collection reached before the takeover with the home version.
func revisionFloor(version uint64) uint64 { return version << 32 }

// TakeOver records that a replica has become the live mailbox under a home version. It starts a new
// Generation, and moves the revisions ahead so that no schedule tag of the former home is used again.
// Repeating it changes nothing. wasRestored reports that the mailbox may have been restored at an earlier
// home, so that its revisions may have been used twice.
func (s *Store) TakeOver(ctx context.Context, m mesh.MailboxID, version uint64, wasRestored bool) error {
	err := s.d.Rows.Update(ctx, in(m).box, func(t *rows.Tx) error {
		if done, err := t.Get(in(m).baseline(version)); err != nil || done != nil {
			return err
		}
		t.Removal() // a failover must also work on a full disk
		if wasRestored {
			t.Put(in(m).restored(), nil)
		}
		baseline := Baseline{}
		err := scan(t, in(m).collection(""), func(id string, c Collection) bool {
			if c.ID != "" {
				baseline[id], c.Rev = c.Rev, max(c.Rev+1, revisionFloor(version))
				put(t, in(m).collection(id), c)
			}
			return true
		})
		put(t, in(m).baseline(version), baseline)
		s.recordFacts(t, m, version)
		return err
	})
	if err != nil {
		return fmt.Errorf("take over the calendars of %s: %w", m, err)
	}
	s.d.Changed(m)
	return nil
}

// Baseline returns the revisions at the takeover with the home version, if there was one.
func (s *Store) Baseline(m mesh.MailboxID, version uint64) (Baseline, bool, error) {
	return get[Baseline](s.d.Rows, in(m).baseline(version))
}

// Generation names the history to which a mailbox's revisions belong. It changes when changes that clients
// have seen may have been lost: with the epoch of the store, and at a takeover. It contains no "-".
func (s *Store) Generation(m mesh.MailboxID) (string, error) {
	epoch, err := s.d.Rows.Epoch()
	version, scanErr := lastTakeover(s.d.Rows, m)
	if err = errors.Join(err, scanErr); err != nil {
		return "", err
	}
	return generationName(epoch, version), nil
}

// IsInherited reports whether a collection's revision from an earlier Generation is part of its current history, because
// the replica had it at the takeover that ended that generation. The answer is false whenever that is not certain.
func (s *Store) IsInherited(m mesh.MailboxID, collection, generation string, rev uint64) (bool, error) {
	if restored, err := s.d.Rows.Get(in(m).restored()); err != nil || restored != nil {
		return false, err
	}
	// A replica does not know the epoch of its home's store. In any but the first, a restore may have reused the revision.
	current, limit := generationName(0, 0), uint64(0)
	var parseErr error
	err := scan(s.d.Rows, in(m).baselines(), func(name string, b Baseline) bool {
		if current == generation {
			limit = b[collection]
			return false
		}
		var version uint64
		version, parseErr = strconv.ParseUint(name, 16, 64)
		current = generationName(0, version)
		return parseErr == nil
	})
	if err = errors.Join(err, parseErr); err != nil || limit == 0 || rev > limit {
		return false, err
	}
	// Revisions start again if a collection that never had an object is deleted and created again.
	hadObject := false
	err = scan(s.d.Rows, in(m).object(collection, ""), func(_ string, o Object) bool { hadObject = o.Rev <= limit; return !hadObject })
	return hadObject, err
}

func generationName(epoch, takeoverVersion uint64) string {
	if takeoverVersion == 0 {
		return strconv.FormatUint(epoch, 10)
	}
	return fmt.Sprintf("%d.%d", epoch, takeoverVersion)
}

// lastTakeover returns the home version of a mailbox's latest takeover, or 0.
func lastTakeover(r rows.Reader, m mesh.MailboxID) (version uint64, err error) {
	prefix, last := in(m).baselines(), ""
	if err := r.Scan(prefix, func(key string, _ []byte) bool { last = key[len(prefix):]; return true }); err != nil || last == "" {
		return 0, err
	}
	return strconv.ParseUint(last, 16, 64)
}
