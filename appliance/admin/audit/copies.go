package audit

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
)

// copyCall sends a batch (CBOR) to a candidate. The response is the position up to which the candidate has the caller's entries.
// No call returns entries, so a branch-only office cannot read any.
var copyCall = peer.Call[peer.Raw, peer.Raw]{Path: "/office/audit", From: peer.AnyOffice, MaxBytes: 2 * maxBatchBytes,
	MaxResponseBytes: maxPositionBytes, Timeout: 30 * time.Second}

const (
	maxBatchBytes    = 128 << 10 // half a second on a 2 Mbit/s line
	maxPositionBytes = 64
	// copyDelay combines the entries of a series of actions into one batch.
	copyDelay = 2 * time.Second
	copyRetry = time.Minute
	// maxBranchBytes is the daily volume after which a branch-only office has to keep its entries until the next day.
	maxBranchBytes = 10 * floodBytes
	// lateAfter is the delay from which a branch-only office's entry shows when it was received.
	lateAfter = time.Hour
	// maxClockLead is how far in the future a branch-only office can date an entry.
	maxClockLead = 24 * time.Hour
)

// batch holds the sender's entries after the position After, up to Position. It counts only if After is the receiver's cursor.
type batch struct {
	After    string  `cbor:"1,keyasint,omitempty"`
	Position string  `cbor:"2,keyasint,omitempty"` // "" asks only for the cursor
	Entries  []entry `cbor:"3,keyasint,omitempty"`
}

// sender is another office whose entries are being stored.
type sender struct {
	office   mesh.NodeID
	isBranch bool
	position string // the new cursor, or "" to leave it unchanged
}

func (l *Log) isOverLimit(s *sender) bool {
	return s.isBranch && l.addVolume(origin{branch: s.office}, 0) > maxBranchBytes
}

// recheck makes sendCopies ask an office for its cursor again, or all offices if it is 0. A restore moves the cursor back.
func (l *Log) recheck(office mesh.NodeID) {
	l.mu.Lock()
	if delete(l.copied, office); office == 0 {
		clear(l.copied)
	}
	l.mu.Unlock()
	l.copyWake.Notify()
}

// sendCopies brings every other candidate up to date. It sends nothing while they are.
func (l *Log) sendCopies(ctx context.Context) (next time.Duration, err error) {
	select {
	case <-time.After(copyDelay):
	case <-ctx.Done():
		return task.UntilWoken, nil
	}
	next = task.UntilWoken
	for _, office := range l.h.Company.State().Members() {
		if office.ID == l.h.Offices.Self() || !office.Candidate() {
			continue
		}
		switch failure := l.copyTo(ctx, office.ID); {
		case errors.Is(failure, peer.ErrOffline), errors.Is(failure, peer.ErrForbidden): // the latter while it lags behind a change of roles
			next = copyRetry
		case failure != nil:
			next, err = copyRetry, fmt.Errorf("copy the audit log to %s: %w", office.Name, failure)
		}
	}
	return next, err
}

func (l *Log) copyTo(ctx context.Context, office mesh.NodeID) error {
	l.mu.Lock()
	cursor, isKnown := l.copied[office]
	l.mu.Unlock()
	for ; ; isKnown = true {
		var b batch
		if isKnown {
			var err error
			if b, err = l.batchAfter(cursor); err != nil || b.Position == "" {
				return err
			}
		}
		request, err := cbor.Marshal(b)
		if err != nil {
			return err
		}
		response, err := copyCall.Do(ctx, l.h.Offices, office, request)
		if err != nil {
			return err
		}
		if isKnown && string(response) == cursor {
			return errors.New("the office did not store the entries")
		}
		cursor = string(response)
		l.mu.Lock()
		l.copied[office] = cursor
		l.mu.Unlock()
	}
}

// batchAfter returns the entries that follow a cursor. It starts from the beginning if this office does not know the cursor,
// as after a restore. The receiver ignores the entries that it already has.
func (l *Log) batchAfter(cursor string) (batch, error) {
	b, store, from := batch{After: cursor}, l.h.Store.Rows(), ""
	if row, err := store.Get(orderPrefix + cursor); err != nil {
		return b, err
	} else if row != nil {
		from = orderPrefix + cursor + "\x00"
	}
	var readErr error
	size, self, isCandidate := 0, l.h.Offices.Self(), l.isCandidate()
	_, err := store.Page(orderPrefix, from, batchRows, func(key string, value []byte) bool {
		var e *entry
		if e, readErr = read(store, string(value[16:])); e != nil && (isCandidate || e.Office == self) {
			b.Entries, size = append(b.Entries, *e), size+e.size()
		}
		b.Position = key[len(orderPrefix):]
		return readErr == nil && size < maxBatchBytes
	})
	return b, errors.Join(err, readErr)
}

func (l *Log) serveCopy(ctx context.Context, from peer.Caller, request peer.Raw) (peer.Raw, error) {
	var b batch
	if cbor.Unmarshal(request, &b) != nil || len(b.Position) > maxPositionBytes || len(b.Entries) > batchRows {
		return nil, peer.ErrInvalid
	}
	if err := l.h.Lifecycle.CheckStarted(); err != nil {
		return nil, err
	}
	office, ok := l.h.Company.State().Node(from.Office)
	if !ok || !office.Member() || !l.isCandidate() {
		return nil, peer.ErrForbidden
	}
	cursor, err := l.h.Store.Rows().Get(cursorPrefix + office.ID.String())
	if err != nil || b.Position == "" || b.After != string(cursor) {
		return cursor, err
	}
	s := &sender{office: office.ID, isBranch: !office.Candidate(), position: b.Position}
	if l.isOverLimit(s) {
		return nil, errors.New("this office has reached its daily limit of audit entries")
	}
	if s.isBranch {
		b.Entries = l.distrust(office.ID, b.Entries)
	}
	// This office's own record of a change comes first, so that the sender can only complete it.
	if err := l.collect(ctx); err != nil {
		return nil, err
	}
	return peer.Raw(b.Position), l.store(ctx, l.withoutExpired(b.Entries), s)
}

// distrust returns what a branch-only office may add, because it may have been stolen: its own actions, and the client
// addresses of its own changes. It can neither backdate an action unnoticed nor keep one at the top of the log.
func (l *Log) distrust(office mesh.NodeID, entries []entry) (accepted []entry) {
	now := l.h.Now()
	for _, e := range entries {
		if e.Office != office {
			continue
		}
		if _, err := netip.ParseAddr(e.From); err != nil {
			e.From = ""
		}
		e.isAddressOnly, e.Received = e.isChange(), 0
		switch at := time.UnixMilli(e.Time).UTC(); {
		case e.isAddressOnly:
		case now.Sub(at) > lateAfter:
			e.Received = now.UnixMilli()
		case at.Sub(now) > maxClockLead:
			e.Time, e.Details = now.UnixMilli(), []string{"time: " + at.Format(time.RFC3339) + " → " + now.Format(time.RFC3339)}
		}
		accepted = append(accepted, e)
	}
	return accepted
}
