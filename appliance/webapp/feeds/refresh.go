package feeds

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/core/task"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/panics"
)

const (
	// refreshInterval is the interval at which a calendar is fetched.
	refreshInterval = 4 * time.Hour
	// retryInterval is the retry interval during the first day of failures.
	retryInterval = 30 * time.Minute
	// pause is the minimum time between two checks for due calendars.
	pause = time.Minute
)

// Refresh periodically fetches the subscriptions of all local users until ctx is done.
func (f *Feeds) Refresh(ctx context.Context) error {
	for {
		var wake <-chan time.Time
		if next, some := f.refresh(ctx); some {
			wake = time.After(max(next, pause))
		}
		select {
		case <-f.arrived.C(): // many users may arrive at the same time
			select {
			case <-time.After(pause):
			case <-ctx.Done():
				return nil
			}
		case <-wake:
		case <-ctx.Done():
			return nil
		}
	}
}

// findArrivals wakes Refresh if a changed user is local and has subscriptions, as a user who was created for an existing mailbox may.
func (f *Feeds) findArrivals(context.Context) (time.Duration, error) {
	changes := f.h.Company.State().UserChanges(f.seen, 0)
	if f.seen = changes.Revision; slices.ContainsFunc(changes.Users, func(u *domain.User) bool {
		if u.Home != f.h.Offices.Self() {
			return false
		}
		cs, err := f.h.Store.Calendars().Collections(u.Mailbox)
		return err != nil || slices.ContainsFunc(cs, func(c calendars.Collection) bool { return c.Feed != nil })
	}) {
		f.arrived.Notify()
	}
	return task.UntilWoken, nil
}

// refresh fetches the due calendars and returns the time until the next one is due. some is false if there are no subscriptions.
func (f *Feeds) refresh(ctx context.Context) (next time.Duration, some bool) {
	next = refreshInterval
	var reading sync.WaitGroup
	defer reading.Wait()
	turn := make(chan struct{}, maxReads-1) // leaves a slot for a user who adds a calendar
	for _, u := range f.h.Company.State().Users() {
		if u.Home != f.h.Offices.Self() {
			continue
		}
		m := u.Mailbox
		cs, err := f.h.Store.Calendars().Collections(m)
		if err != nil {
			f.h.Log.Warn("cannot list calendar subscriptions", "mailbox", m.String(), "err", err)
			continue
		}
		for _, c := range cs {
			if c.Feed == nil {
				continue
			}
			some = true
			wait := due(c.Feed, f.h.Now())
			if wait > 0 {
				next = min(next, wait)
				continue
			}
			next = min(next, retryInterval)
			select {
			case turn <- struct{}{}:
			case <-ctx.Done():
				return next, some
			}
			reading.Go(func() {
				defer func() { <-turn }()
				f.refreshOne(ctx, m, c)
			})
		}
	}
	return next, some
}

// refreshOne fetches a calendar that is due.
func (f *Feeds) refreshOne(ctx context.Context, m mesh.MailboxID, c calendars.Collection) {
	err := panics.Catch(f.h.Log, "calendar subscription", func() error {
		_, err := f.read(ctx, m, c.ID, *c.Feed)
		return err
	})
	_, told := errors.AsType[*problem](err)
	if err == nil || told || ctx.Err() != nil || errors.Is(err, rows.ErrHeld) || errors.Is(err, calendars.ErrNoCollection) {
		return // the page shows the reason, or the calendar was removed or is being moved
	}
	f.h.Log.Warn("cannot refresh subscribed calendar", "mailbox", m.String(), "err", err)
}

// due returns the time until a calendar is fetched again. The wall clock may have been set back.
func due(x *calendars.Feed, now time.Time) time.Duration {
	again := refreshInterval
	if !x.Since.IsZero() && now.Sub(x.Since) < 24*time.Hour {
		again = retryInterval
	}
	if ago := now.Sub(x.Tried); ago >= 0 {
		return again - ago
	}
	return 0
}
