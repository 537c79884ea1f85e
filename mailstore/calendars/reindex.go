package calendars

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"posthouse/freebusy/schedule"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/panics"
)

const (
	// reindexInterval is how often a mailbox's busy times are recomputed, as later dates come within the known year. It
	// must be less than the margin of schedule.Checked.
	reindexInterval = 7 * 24 * time.Hour
	// reindexCheckInterval is how often Run looks for mailboxes that are due. The first check waits for
	// reindexStartDelay, so that it does not compete with the clients that reconnect after a start.
	reindexCheckInterval = time.Hour
	reindexStartDelay    = 5 * time.Minute
)

// reindexed is the row with the time of the last reindexing. Its number changes with the meaning of stored events, so that an
// update recomputes all busy times at once.
func (s space) reindexed() string { return s.box + "i2" }

// reindexPeriodically calls Reindex until ctx ends. It does so early after the clock has jumped, because a room does not
// see the bookings that were indexed with a wrong date.
func (s *Store) reindexPeriodically(ctx context.Context) {
	due, shown := time.Now().Add(reindexStartDelay), s.d.Now()
	for {
		select {
		case <-time.After(time.Minute):
		case <-ctx.Done():
			return
		}
		before := shown
		if shown = s.d.Now(); time.Now().Before(due) && shown.Sub(before).Abs() < reindexInterval {
			continue
		}
		due = time.Now().Add(reindexCheckInterval)
		if err := s.Reindex(ctx); err != nil && ctx.Err() == nil && !errors.Is(err, rows.ErrHeld) {
			s.d.Log.Warn("recompute busy times", "err", err)
		}
	}
}

// Reindex recomputes the busy times of the local users and rooms for which it has not done so for a week, and resolves
// the conflicts between those rooms' bookings. Each mailbox stores that time, so a restart or a move neither postpones
// nor repeats the work. A mailbox that fails does not stop the others.
func (s *Store) Reindex(ctx context.Context) (failure error) {
	for from := rowPrefix; ctx.Err() == nil; {
		var key string
		_, err := s.d.Rows.Page(rowPrefix, from, 1, func(k string, _ []byte) bool { key = k; return true })
		if err != nil || key == "" {
			return cmp.Or(err, failure)
		}
		id, _, _ := strings.Cut(key[len(rowPrefix):], "/")
		from = rowPrefix + id + "0" // follows all rows of this mailbox, because "0" follows "/"
		var m mesh.MailboxID
		if m.UnmarshalText([]byte(id)) == nil {
			failure = cmp.Or(failure, panics.Catch(s.d.Log, "calendar reindexing", func() error { return s.reindexIfDue(ctx, m) }))
		}
	}
	return ctx.Err()
}

func (s *Store) reindexIfDue(ctx context.Context, m mesh.MailboxID) error {
	last, _, err := get[int64](s.d.Rows, in(m).reindexed())
	now := s.d.Now()
	if age := now.Sub(time.Unix(last, 0)); err != nil || age > -reindexCheckInterval && age < reindexInterval {
		return err // a time further in the future came from a wrong clock
	}
	p, ok := s.d.Person(m)
	if !ok {
		return nil
	}
	if err := errors.Join(s.reindex(ctx, m, p), s.expireTombstones(ctx, m)); err != nil {
		return err
	}
	return s.update(ctx, m, func(t *rows.Tx) error {
		if _, ok := s.d.Person(m); ok { // it may have been deleted meanwhile
			put(t, in(m).reindexed(), now.Unix())
		}
		return nil
	})
}

// RecomputeBusyTimes brings a local user's busy times in line with a new Person.Zone.
func (s *Store) RecomputeBusyTimes(ctx context.Context, m mesh.MailboxID) error {
	p, ok := s.d.Person(m)
	if !ok {
		return nil
	}
	return s.reindex(ctx, m, p)
}

// reindexBatchSize is how many events have their busy times written in one transaction.
const reindexBatchSize = 200

// reindex recomputes the busy times of one mailbox, and deletes its expired rows.
func (s *Store) reindex(ctx context.Context, m mesh.MailboxID, p Person) error {
	cs, err := s.Collections(m)
	if err != nil {
		return err
	}
	defer s.d.Changed(m)
	if p.Room != nil {
		if err := s.review(ctx, p, s.d.Now(), (*schedule.Calendar).Review); err != nil {
			return err
		}
	}
	for _, c := range cs {
		if c.Feed != nil {
			if err := s.update(ctx, m, func(t *rows.Tx) error {
				return (&change{Store: s, t: t, p: p, now: s.d.Now()}).feedBusy(&c)
			}); err != nil {
				return err
			}
		}
		if c.Kind != Calendar || c.Feed != nil {
			continue
		}
		var names []string
		if err := s.Objects(m, c.ID, func(o *Object) bool { names = append(names, o.Name); return true }); err != nil {
			return err
		}
		for some := range slices.Chunk(names, reindexBatchSize) {
			if err := s.update(ctx, m, func(t *rows.Tx) error {
				x := &change{Store: s, t: t, p: p, now: s.d.Now()}
				for _, name := range some {
					o, ok, err := get[Object](t, in(m).object(c.ID, name))
					if err != nil {
						return err
					}
					if data, err := parse(&o); ok && err == nil {
						x.busy(&c, &o, data)
					}
				}
				return nil
			}); err != nil {
				return err
			}
		}
	}
	return s.update(ctx, m, func(t *rows.Tx) error {
		if err := (&change{Store: s, t: t, p: p, now: s.d.Now()}).forgetDeleted(); err != nil {
			return err
		}
		now := s.d.TrustedNow().Unix()
		return scan(t, in(m).box+"s/", func(k string, v seen) bool {
			if now-v.At > int64(keepSeen/time.Second) {
				t.Delete(in(m).box + "s/" + k)
				t.Delete(in(m).box + "x/" + k)
				if here, err := t.Get(in(m).box + "u/" + k); err == nil && here == nil {
					t.Delete(in(m).box + "w/" + k)
					t.Delete(in(m).box + "r/" + k)
					t.Delete(in(m).box + "t/" + k)
				}
			}
			return true
		})
	})
}
