package outbox

import (
	"context"
	"errors"
	"io"
	"time"

	"posthouse/appliance/users/portal"
	"posthouse/mailstore"
	"posthouse/mailstore/rows"
	"posthouse/transport"
)

const (
	// MaxScheduled is the maximum number of scheduled messages in one mailbox.
	MaxScheduled = 100
	// maxScheduledBytes is their total size. A restore holds all rows of a mailbox in memory.
	maxScheduledBytes = 100_000_000
	// maxLateness is how late a scheduled message may be sent. After that, its author decides again.
	maxLateness = 24 * time.Hour
)

var (
	errTimePassed       = transport.Faultf(554, "5.5.4", "This time has already passed. Select a later time.")
	errTooFarAhead      = transport.Faultf(554, "5.5.4", "A message can be scheduled at most one year ahead.")
	errTooManyScheduled = transport.Faultf(552, "5.3.4", "At most %d messages can be scheduled. Send or cancel a scheduled message first.",
		MaxScheduled)
	errScheduledTooLarge = transport.Faultf(552, "5.3.4",
		"Your scheduled messages can take up at most 100 MB. Send or cancel a scheduled message first.")
	errMailboxFull = transport.Faultf(552, "5.2.2", "Your mailbox is too full to schedule this message. Delete some messages first.")
	errDisabled    = transport.Faultf(550, "5.2.1", "The message was scheduled, but the account was disabled before it was due.")
	errMissedTime  = transport.Faultf(554, "5.4.7", "The message could not be sent within 24 hours of its scheduled time.")
)

// Schedule is like Add, but sends the message at the given time, at most a year ahead. Until then,
// Undo cancels the message, and the Scheduled folder holds a copy of it. m.MessageID is required,
// because it identifies that copy.
func (o *Outbox) Schedule(ctx context.Context, who portal.User, m Message, content io.Reader, at time.Time) (Status, error) {
	if m.MessageID == "" {
		return Status{}, errors.New("scheduled message has no Message-ID")
	}
	return o.add(ctx, who, m, content, func(e *entry) error {
		e.IsScheduled, e.Bindings = true, o.bind(&m)
		return o.setTime(e, at)
	})
}

// setTime returns a *Refusal if a message cannot be scheduled for the time.
func (o *Outbox) setTime(e *entry, at time.Time) error {
	switch now := o.h.Now(); {
	case !at.After(now):
		return asRefusal(errTimePassed)
	case at.After(now.AddDate(1, 0, 0)):
		return asRefusal(errTooFarAhead)
	}
	e.DueMs, e.DateMs = at.UnixMilli(), at.UnixMilli()
	e.Tasks |= writeScheduled
	return nil
}

// admitScheduled is the part of admit for a scheduled message.
func (o *Outbox) admitScheduled(who portal.User, e *entry, others []*entry) error {
	messages, sizeBytes := 0, e.SizeBytes
	for _, other := range others {
		if other.IsScheduled {
			messages++
			sizeBytes += other.SizeBytes
		}
	}
	switch {
	case messages >= MaxScheduled:
		return asRefusal(errTooManyScheduled)
	case sizeBytes > maxScheduledBytes:
		return asRefusal(errScheduledTooLarge)
	}
	// What the user has sent in this hour does not matter, but a message can exceed the limit by itself.
	if err := o.d.Queue.CheckHourlyLimit(who, e.External, 0); err != nil && !transport.AsFault(err).Temporary() {
		return asRefusal(err)
	}
	return nil
}

// showOrWithdraw writes the first copy of a new scheduled entry, whose draft still exists. If that
// fails, it withdraws the entry, so that no message waits where its author cannot see it.
func (o *Outbox) showOrWithdraw(ctx context.Context, who portal.User, e *entry) error {
	ctx = context.WithoutCancel(ctx)
	failure := o.perform(ctx, who, e, writeScheduled)
	if failure == nil {
		return nil
	}
	defer o.wake(e.id)
	o.endWait(e, Undone, 0)
	if errors.Is(failure, mailstore.ErrQuota) {
		failure = asRefusal(errMailboxFull)
	}
	if err := o.save(ctx, e); err != nil {
		return err
	}
	return failure
}

// Reschedule changes the time of a scheduled message and replaces its copy in the Scheduled folder.
// It returns ErrSent if the message has been sent, and ErrNotFound if it is no longer scheduled for
// another reason. An unacceptable request, such as a time in the past, results in a *Refusal.
func (o *Outbox) Reschedule(ctx context.Context, who portal.User, draftID string, at time.Time) (Status, error) {
	return o.changeScheduled(ctx, who, draftID, func(e *entry) error {
		if !e.IsScheduled {
			return ErrNotFound
		}
		if err := o.setTime(e, at); err != nil {
			return err
		}
		return o.save(ctx, e)
	})
}

// SendScheduledNow turns a scheduled message into one that is sent after UndoPeriod, and removes
// its copy from ScheduledFolder. The call can safely be repeated. Its errors are those of
// Reschedule.
func (o *Outbox) SendScheduledNow(ctx context.Context, who portal.User, draftID string) (Status, error) {
	return o.changeScheduled(ctx, who, draftID, func(e *entry) error {
		if !e.IsScheduled {
			return nil
		}
		now := o.h.Now()
		e.IsScheduled, e.Tasks = false, e.Tasks&^writeScheduled|removeScheduled
		e.AddedMs, e.DueMs = now.UnixMilli(), now.Add(UndoPeriod).UnixMilli()
		return o.update(ctx, who.Mailbox, func(t *rows.Tx) error {
			if err := o.admit(t, who, e); err != nil {
				return err
			}
			return put(t, e)
		})
	})
}

// changeScheduled calls change with a waiting entry, and then brings its copy up to date.
func (o *Outbox) changeScheduled(ctx context.Context, who portal.User, draftID string, change func(*entry) error) (Status, error) {
	id := newEntryID(who.Mailbox, draftID)
	unlock, err := o.lock(ctx, id)
	if err != nil {
		return Status{}, err
	}
	defer unlock()
	e, err := o.load(id)
	if err != nil {
		return Status{}, err
	} else if e == nil {
		return Status{}, ErrNotFound
	}
	defer o.wake(id)
	switch err = o.verify(ctx, who, e); {
	case err != nil:
	case e.State == Sent || e.MayHaveLeft:
		err = ErrSent
	case e.State != Waiting:
		err = ErrNotFound
	default:
		err = change(e)
	}
	if errors.Is(err, rows.ErrHeld) {
		return Status{}, asRefusal(errMoving)
	} else if err != nil {
		return Status{}, err
	}
	o.track(e)
	if err := errors.Join(o.perform(ctx, who, e, writeScheduled), o.perform(ctx, who, e, removeScheduled)); err != nil {
		o.h.Log.Warn("cannot process outbox entry; will retry", "mailbox", who.Mailbox.String(), "err", err)
	}
	return e.status(), nil
}

// verify is like reconcile, and also ends the wait of a scheduled entry whose author was disabled or
// whose copy has left ScheduledFolder. The caller holds the entry's lock, as for the methods below.
func (o *Outbox) verify(ctx context.Context, who portal.User, e *entry) error {
	if err := o.reconcile(ctx, who, e); err != nil || !e.IsScheduled {
		return err
	}
	if o.isHalted(e.id) || o.d.Account(e.id.mailbox) != Enabled {
		return o.setFailed(ctx, e, errDisabled)
	}
	if !e.HasCopy {
		return nil
	}
	mail, err := o.d.OpenOwn(ctx, e.id.mailbox)
	if err != nil {
		return err
	}
	copies, err := scheduledCopies(ctx, mail, e.Message.MessageID)
	if err != nil || len(copies[e.Message.MessageID]) > 0 {
		return err
	}
	o.endWait(e, Undone, 0)
	e.Tasks, e.IsCopyRemoved = notifyAuthor, true // without removeScheduled, so that a copy that is put back stays
	return o.save(ctx, e)
}

// advanceScheduled does what is due for a scheduled entry. If the entry is still scheduled afterward,
// the timetable starts the next worker.
func (o *Outbox) advanceScheduled(ctx context.Context, who portal.User, e *entry, isLastAttempt bool) error {
	if err := o.verify(ctx, who, e); err != nil || !e.IsScheduled {
		return err
	}
	if late := o.h.Now().Sub(e.due()); late >= 0 && !o.isDraining(e.id.mailbox) {
		if late > maxLateness {
			return o.setFailed(ctx, e, errMissedTime)
		}
		select {
		case o.senders <- struct{}{}:
			defer func() { <-o.senders }()
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		return o.submit(ctx, who, e, isLastAttempt && late >= retryPeriod) // earlier failures were those of tasks
	}
	err := o.perform(ctx, who, e, writeScheduled)
	if errors.Is(err, mailstore.ErrQuota) {
		return o.setFailed(ctx, e, errMailboxFull)
	}
	limited, cancel := context.WithTimeout(ctx, removeTimeout) // the user may want the lock
	defer cancel()
	return errors.Join(err, o.perform(limited, who, e, removeDraft))
}

// prepare records the date and the addresses with which a formerly scheduled message is about to be
// submitted, and that only this office may submit it. While a move holds the rows, it fails.
func (o *Outbox) prepare(ctx context.Context, e *entry) (err error) {
	renamed, fault := o.follow(e)
	if fault != nil {
		return o.setFailed(ctx, e, fault)
	}
	if e.Origin, err = o.currentOrigin(e); err != nil {
		return err
	}
	e.Successor, e.DateMs, e.Renamed = nil, o.h.Now().UnixMilli(), renamed
	return o.save(ctx, e)
}
