package calendars

import (
	"bytes"
	"context"
	"errors"
	"maps"

	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// RestoreSettings adds what Restore leaves out: empty calendars and address books, shares, delegates, public
// links, and the location of meetings organized for a colleague. Call it after Restore, and only
// with rows that are trusted to grant access. Shares that were changed here stay as they are. then
// is the mailbox that the user had in from.
func (s *Store) RestoreSettings(ctx context.Context, m mesh.MailboxID, from rows.Reader, then mesh.MailboxID) error {
	var olds []Collection
	if err := scan(from, in(then).collection(""), func(_ string, c Collection) bool { olds = append(olds, c); return true }); err != nil {
		return err
	}
	err := s.update(ctx, m, func(t *rows.Tx) error {
		for _, was := range olds {
			if was.ID == "" || was.Kind == Inbox {
				continue
			}
			if feed, err := from.Get(in(then).feed(was.ID)); err != nil {
				return err
			} else if feed != nil {
				continue // see restoreFeed
			}
			if err := s.restoreCollection(t, m, was); err != nil {
				return err
			}
			if err := restoreOwnShares(t, m, from, then, was); err != nil {
				return err
			}
		}
		for _, prefix := range []string{"j", "k/", "l/", "m/"} {
			values := map[string][]byte{}
			if err := from.Scan(in(then).box+prefix, func(key string, value []byte) bool {
				values[in(m).box+key[len(in(then).box):]] = bytes.Clone(value)
				return true
			}); err != nil {
				return err
			}
			for key, value := range values {
				if now, err := t.Get(key); err != nil {
					return err
				} else if now == nil {
					t.Put(key, value)
				}
			}
		}
		// A link must not outlive its calendar: it would expose a later one with the same ID.
		var bad error
		err := scan(t, in(m).link(""), func(id string, l Link) bool {
			if _, err := s.collection(t, m, l.Calendar); errors.Is(err, ErrNoCollection) {
				t.Delete(in(m).link(id))
			} else {
				bad = err
			}
			return bad == nil
		})
		return errors.Join(err, bad)
	})
	if err == nil && len(olds) > 0 {
		s.d.Changed(m)
		if s.d.SharesRestored != nil {
			s.d.SharesRestored()
		}
	}
	return err
}

// restoreOwnShares restores the owner's own shares of a collection that the members of a shared mailbox
// were given access to before the restore; see ShowMembers. An empty map there, unlike nil, means
// that the shares were removed since.
func restoreOwnShares(t *rows.Tx, m mesh.MailboxID, from rows.Reader, then mesh.MailboxID, was Collection) error {
	now, isSuspended, err := get[map[string]bool](t, in(m).kept(was.ID))
	if err != nil || !isSuspended || now != nil {
		return err
	}
	own, wasSuspended, err := get[map[string]bool](from, in(then).kept(was.ID))
	if !wasSuspended {
		own = was.Shares
	}
	if err == nil && len(own) > 0 {
		put(t, in(m).kept(was.ID), own)
	}
	return err
}

// restoreCollection creates a collection that was empty, or restores the shares of an existing one.
func (s *Store) restoreCollection(t *rows.Tx, m mesh.MailboxID, was Collection) error {
	c, exists, err := get[Collection](t, in(m).collection(was.ID))
	if err != nil {
		return err
	}
	if !exists {
		wasRemoved := false
		if err := t.Scan(in(m).gone(was.ID, ""), func(string, []byte) bool { wasRemoved = true; return false }); err != nil || wasRemoved {
			return err
		}
		was.Rev, was.Objects = was.Rev+1, 0 // clients have seen the earlier revisions
		return s.save(t, m, &was)
	}
	changed, err := t.Get(in(m).shared(was.ID))
	if err != nil || c.ID == "" || changed != nil || len(c.Shares) > 0 || len(was.Shares) == 0 {
		return err
	}
	return s.changeIn(t, m, was.ID, func(c *Collection) error { c.Shares = maps.Clone(was.Shares); return nil })
}

// MergeShares adds the shares in a backup to those that a user has created in a mailbox that started empty.
// RestoreSettings would keep only the latter. It skips collections whose shares follow a shared mailbox's members.
func (s *Store) MergeShares(ctx context.Context, m mesh.MailboxID, from rows.Reader, then mesh.MailboxID) error {
	var olds []Collection
	if err := scan(from, in(then).collection(""), func(_ string, c Collection) bool { olds = append(olds, c); return true }); err != nil {
		return err
	}
	return s.update(ctx, m, func(t *rows.Tx) error {
		for _, was := range olds {
			now, _, nowErr := get[Collection](t, in(m).collection(was.ID))
			keptNow, keptErr := t.Get(in(m).kept(was.ID))
			keptThen, thenErr := from.Get(in(then).kept(was.ID))
			if err := errors.Join(nowErr, keptErr, thenErr); err != nil {
				return err
			}
			if len(now.Shares) == 0 || len(was.Shares) == 0 || keptNow != nil || keptThen != nil {
				continue
			}
			maps.Copy(was.Shares, now.Shares)
			if err := s.changeIn(t, m, was.ID, func(c *Collection) error { c.Shares = was.Shares; return nil }); err != nil {
				return err
			}
		}
		return nil
	})
}
