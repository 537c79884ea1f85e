package replicator

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"posthouse/appliance/data/replicas"
	"posthouse/mailstore/replica"
	"posthouse/mesh"
)

const (
	// checkBytes are compared in one round. Ordinary rounds of the mailbox run in between.
	checkBytes = 32 << 20
	// checkAttempts allows for rounds that fail because the replica was busy.
	checkAttempts = 4
)

// Verify compares each mailbox hosted here with its replica, using checksums of the messages and
// other records, and repairs both. It reads all mail at both offices, so it spends half of its
// time pausing to limit the load. It continues v, which is the zero value at first. progress, if not nil,
// receives the number of mailboxes that are done, and may store v. Verify returns an error only if ctx ends or the store fails.
func (r *Replicator) Verify(ctx context.Context, v *replicas.Verification, progress func(done, total int)) error {
	s, t := r.sender, r.sender.target.Load()
	if v.Failed == nil {
		v.Failed = map[mesh.MailboxID]string{}
	}
	if t.office == 0 {
		return nil
	}
	if err := r.Repairs.Repair(ctx); err != nil { // rounds wait for the recovery of lost records
		return err
	}
	own := *t // its stream also ends with ctx
	own.ctx, own.cancel = context.WithCancel(t.ctx)
	defer own.cancel()
	defer context.AfterFunc(ctx, own.cancel)()
	l := &lane{s: s}
	defer l.close()
	defer s.small.Notify() // the lanes skip a source that is in use
	mailboxes := slices.SortedFunc(maps.Keys(t.sources), func(a, b mesh.MailboxID) int { return slices.Compare(a[:], b[:]) })
	for i, m := range mailboxes {
		if slices.Compare(m[:], v.Last[:]) <= 0 {
			continue
		}
		if progress != nil {
			progress(i, len(mailboxes))
		}
		err := s.verify(l, &own, t.sources[m], v)
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err == nil:
			v.Mailboxes++
		case s.target.Load().sources[m] != nil: // otherwise it has moved away
			v.Failed[m] = err.Error()
		}
		v.Last = m
	}
	if progress != nil {
		progress(len(mailboxes), len(mailboxes))
	}
	err := r.Repairs.Repair(ctx)
	v.Restored, v.Damaged = r.Repairs.TakeReport()
	return err
}

// verify brings one replica up to date, compares its messages, and then everything else.
func (s *sender) verify(l *lane, t *target, src *source, v *replicas.Verification) error {
	var at replica.Cursor
	isCurrent, hasCheckedMessages := false, false
	for failures := 0; ; {
		if !s.Offices.IsReachable(t.office) {
			return fmt.Errorf("%s is unreachable", s.Company.State().NodeName(t.office))
		}
		if err := s.waitAndAcquire(t.ctx, src); err != nil {
			return err
		}
		began, next := time.Now(), at
		checkpoint, isKnown := src.Checkpoint()
		isCheck := isKnown && checkpoint.IsComplete && isCurrent && !hasCheckedMessages
		var r *replica.Round
		var err error
		if isCheck {
			err = s.catch(func() (err error) { r, err = src.NextCheck(src.version, &next, checkBytes); return err })
			hasCheckedMessages = r == nil && err == nil
		} else {
			_, maxBytes := s.roundBytes(t)
			r, err = s.prepare(t, src, maxBytes, hasCheckedMessages)
		}
		if r == nil {
			s.release(src, nil, err)
		} else {
			l.send(t, []*source{src}, []*replica.Round{r})
			err = r.Err
		}
		pause := time.Since(began)
		switch {
		case err != nil:
			if failures++; failures == checkAttempts || errors.Is(err, replica.ErrNoRoom) {
				return err
			}
			pause = roundInterval
		case r == nil:
		case isCheck:
			v.Messages, v.Bytes = v.Messages+next.Messages-at.Messages, v.Bytes+next.Bytes-at.Bytes
			v.Repaired += r.Repaired
			at, failures, isCurrent = next, 0, src.BehindSince().IsZero()
		case r.HasDelta() && !r.IsPartial() && hasCheckedMessages:
			v.Repaired += r.Repaired
			return nil
		default:
			// A busy mailbox is never current for long, so a comparison follows each finished round at once.
			isCurrent, pause = r.HasDelta() && !r.IsPartial(), 0
		}
		if !mesh.Sleep(t.ctx, pause) {
			return context.Cause(t.ctx)
		}
	}
}

func (s *sender) waitAndAcquire(ctx context.Context, src *source) error {
	for !s.tryAcquire(src) {
		s.mu.Lock()
		busy := src.busy
		s.mu.Unlock()
		if busy != nil {
			select {
			case <-busy:
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		}
	}
	return nil
}
