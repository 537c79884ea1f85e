package outbox

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/task"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/panics"
)

const (
	// A failed attempt is repeated after minRetry, and then at intervals that double up to maxRetry.
	minRetry = 5 * time.Second
	maxRetry = 5 * time.Minute
	// sweepInterval bounds how long an entry that a restore has added goes unnoticed.
	sweepInterval = time.Hour
	// stopTimeout bounds how long sending the waiting messages delays a shutdown.
	stopTimeout = 3 * time.Second
)

// Run sends messages as they become due, until ctx is done. Each message that needs work gets its
// own goroutine, so none delays another. A scheduled message has none while it waits.
//
// At shutdown, Run sends the messages that are still in their undo period, because the node
// may stay stopped for a long time.
func (o *Outbox) Run(ctx context.Context) error {
	if o.h.Company.WaitUntilReady(ctx) != nil {
		return nil
	}
	var workers sync.WaitGroup
	o.mu.Lock()
	o.spawn = func(id entryID, wake *task.Signal) { workers.Go(func() { o.work(ctx, id, wake) }) }
	o.mu.Unlock()
	workers.Go(func() { task.Runner{Log: o.h.Log}.Run(ctx, o.timetableTask()) })
	for ctx.Err() == nil {
		for _, m := range o.d.Mailboxes() {
			// Run must not be restarted after a panic, because its workers are still running.
			err := panics.Catch(o.h.Log, "outbox", func() error { return o.sweep(ctx, m) })
			if err != nil && ctx.Err() == nil && !errors.Is(err, rows.ErrHeld) {
				o.h.Log.Warn("cannot sweep outbox", "mailbox", m.String(), "err", err)
			}
		}
		select {
		case <-time.After(sweepInterval):
		case <-o.rescan.C():
		case <-ctx.Done():
		}
	}
	o.mu.Lock()
	o.spawn, o.isStopped = nil, true
	o.mu.Unlock()
	workers.Wait()
	o.flushOnStop(context.WithoutCancel(ctx))
	return nil
}

func (o *Outbox) flushOnStop(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	o.mu.Lock()
	mailboxes := map[mesh.MailboxID]bool{}
	for id := range o.workers {
		mailboxes[id.mailbox] = true
	}
	o.mu.Unlock()
	var flushes sync.WaitGroup
	for m := range mailboxes {
		flushes.Go(func() {
			if err := panics.Catch(o.h.Log, "outbox", func() error { return o.Flush(ctx, m) }); err != nil {
				o.h.Log.Warn("messages stay in the outbox until the next start", "mailbox", m.String(), "err", err)
			}
		})
	}
	flushes.Wait()
}

// Rescan makes Run look for waiting messages in mailboxes that were moved to this office or
// restored. It does not block.
func (o *Outbox) Rescan() { o.rescan.Notify() }

// sweep starts the workers of a mailbox's unfinished entries, and deletes expired entries and the
// content that an interrupted Add has left.
func (o *Outbox) sweep(ctx context.Context, m mesh.MailboxID) error {
	entries, err := o.list(o.h.Store.Rows(), m)
	if err != nil {
		return err
	}
	isExpired := func(e *entry) bool { return e.isFinished() && o.h.TrustedNow().Sub(e.due()) > e.keptFor() }
	var unfinished []string
	for _, e := range entries {
		if e.isFinished() {
			continue
		}
		if unfinished = append(unfinished, e.id.name); e.IsScheduled {
			o.trackListed(e)
		}
		if !e.IsScheduled || o.needsWorker(e) {
			o.wake(e.id)
		}
	}
	if slices.ContainsFunc(entries, isExpired) {
		if err := o.update(ctx, m, func(t *rows.Tx) error {
			current, err := o.list(t, m)
			for _, e := range current {
				if isExpired(e) {
					t.Delete(e.id.key())
				}
			}
			return err
		}); err != nil {
			return err
		}
	}
	orphans, err := o.otherContent(m, unfinished)
	for _, name := range orphans {
		err = errors.Join(err, o.deleteOrphan(ctx, entryID{m, name}))
	}
	return err
}

// otherContent returns the names that have content rows, except the given sorted ones. It does not read
// the rows of those, which may be large and stay for a year.
func (o *Outbox) otherContent(m mesh.MailboxID, except []string) (names []string, err error) {
	prefix, from := contentPrefix(m), ""
	collect := func(key string, _ []byte) bool {
		name, _, _ := strings.Cut(key[len(prefix):], "/")
		names = append(names, name)
		return true
	}
	for _, name := range except {
		err = errors.Join(err, o.h.Store.Rows().Range(prefix, from, prefix+name+"/", collect))
		from = prefix + name + "0" // "0" follows "/"
	}
	err = errors.Join(err, o.h.Store.Rows().Range(prefix, from, "", collect))
	return slices.Compact(names), err
}

func (o *Outbox) deleteOrphan(ctx context.Context, id entryID) error {
	waiting, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	unlock, err := o.lock(waiting, id)
	if err != nil {
		return nil // Add is still writing the content, and must not delay the sweep
	}
	defer unlock()
	return o.deleteUnusedContent(ctx, id)
}

// wake makes an entry's worker look at the entry again, and starts the worker if there is none.
func (o *Outbox) wake(id entryID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if wake, ok := o.workers[id]; ok {
		wake.Notify()
	} else if o.spawn != nil {
		o.workers[id] = new(task.Signal)
		o.spawn(id, o.workers[id])
	} else if o.isStopped {
		o.workers[id] = new(task.Signal) // for flushOnStop
	}
}

// work advances an entry until it is finished. If ctx ends first, the entry stays in o.workers.
func (o *Outbox) work(ctx context.Context, id entryID, wake *task.Signal) {
	var failingSince time.Time
	for retry := minRetry; ; {
		var wait time.Duration
		err := panics.Catch(o.h.Log, "outbox", func() (err error) {
			wait, err = o.advance(ctx, id, !failingSince.IsZero() && time.Since(failingSince) >= retryPeriod)
			return err
		})
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			o.h.Log.Warn("cannot process outbox entry; will retry", "mailbox", id.mailbox.String(), "err", err)
			if failingSince.IsZero() {
				failingSince = time.Now()
			}
			wait, retry = retry, min(2*retry, maxRetry)
		case wait > 0:
			failingSince, retry = time.Time{}, minRetry
		case o.retire(id, wake):
			return
		}
		select {
		case <-time.After(wait):
		case <-wake.C():
		case <-ctx.Done():
			return
		}
	}
}

// retire unregisters a worker, unless it was woken after it had last read its entry.
func (o *Outbox) retire(id entryID, wake *task.Signal) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	select {
	case <-wake.C():
		return false
	default:
		delete(o.workers, id)
		return true
	}
}

// advance does what is due for an entry. It returns the rest of the undo period, or 0 if the entry
// needs no worker now.
func (o *Outbox) advance(ctx context.Context, id entryID, isLastAttempt bool) (wait time.Duration, err error) {
	unlock, err := o.lock(ctx, id)
	if err != nil {
		return 0, err
	}
	defer unlock()
	who, isHosted := o.d.User(id.mailbox)
	e, err := o.load(id)
	if e != nil && isHosted && o.mayHaveArrived(e) && o.d.Account(id.mailbox) != Deleted {
		// Opening a mailbox that has just arrived completes a takeover, or discards the rows of an abandoned move.
		if _, err := o.d.OpenOwn(ctx, id.mailbox); err != nil {
			return 0, err
		}
		e, err = o.load(id)
	}
	if err != nil {
		return 0, err
	} else if e == nil || !isHosted {
		o.track(&entry{id: id})
		return 0, nil
	}
	if o.track(e); e.IsScheduled {
		if err := o.advanceScheduled(ctx, who, e, isLastAttempt); err != nil || e.IsScheduled {
			return 0, err
		}
	}
	if e.State == Waiting {
		now := o.h.Now()
		isClockSetBack := now.UnixMilli() < e.AddedMs
		if wait := e.due().Sub(now); wait > 0 && !isClockSetBack {
			return wait, nil
		}
		if err := o.submit(ctx, who, e, isLastAttempt); err != nil {
			return 0, err
		}
	}
	return 0, o.performAll(ctx, who, e)
}

// mayHaveArrived reports whether an entry may have come from another office with its mailbox.
func (o *Outbox) mayHaveArrived(e *entry) bool {
	return e.Successor != nil || !e.isFinished() && e.Origin.Office != o.h.Offices.Self()
}

// Flush ends the undo period of a mailbox's waiting messages and sends them. It skips scheduled
// messages. If it returns nil, only scheduled messages are still waiting. Follow-up tasks, such as
// saving the copy in Sent, are tried briefly and then left to Run.
func (o *Outbox) Flush(ctx context.Context, m mesh.MailboxID) error {
	who, isHosted := o.d.User(m)
	entries, err := o.list(o.h.Store.Rows(), m)
	if err != nil || !isHosted {
		return err
	}
	entries = slices.DeleteFunc(entries, func(e *entry) bool { return e.isFinished() || e.IsScheduled })
	slices.SortFunc(entries, func(a, b *entry) int { return cmp.Compare(a.DueMs, b.DueMs) })
	for _, e := range entries {
		if e.State == Waiting {
			err = errors.Join(err, o.withEntry(ctx, e.id, func(e *entry) error {
				if e.IsScheduled { // it was undone and scheduled since it was listed
					return nil
				}
				return o.submit(ctx, who, e, false)
			}))
		}
	}
	limited, cancel := context.WithTimeout(ctx, removeTimeout)
	defer cancel()
	for _, e := range entries {
		if err := o.withEntry(limited, e.id, func(e *entry) error { return o.performAll(limited, who, e) }); err != nil {
			o.h.Log.Warn("cannot process outbox entry; will retry", "mailbox", m.String(), "err", err)
		}
	}
	return err
}

// withEntry calls f with the current state of an entry, if it exists, and holds the entry's lock.
func (o *Outbox) withEntry(ctx context.Context, id entryID, f func(*entry) error) error {
	unlock, err := o.lock(ctx, id)
	if err != nil {
		return err
	}
	defer unlock()
	e, err := o.load(id)
	if e == nil {
		return err
	}
	return f(e)
}
