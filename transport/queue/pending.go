package queue

import (
	"context"
	"errors"
	"time"

	"posthouse/mailstore/journal"
	"posthouse/mailstore/log"
	"posthouse/transport"
)

// pendingRecord is an appended record that keeps a leg busy until it is applied. If a full disk rejects it, it is never
// applied.
type pendingRecord struct {
	n legID
	t *journal.Ticket
	// retry is the group of a LEG record that must be appended again after a rejection, because it holds the results of
	// an attempt. If nil, the record is undone instead.
	retry []log.Entry
}

// recordRetry is the delay before a record that a full disk rejected is appended again.
const recordRetry = time.Second

var errEnded = errors.New("the queue has ended")

// trackRecord watches a record until it is synced. The caller has held q.mu since before Append.
func (q *Queue) trackRecord(u pendingRecord) {
	q.lastRecord = u.t
	q.pendingRecords = append(q.pendingRecords, u)
	q.poke(q.recordAdded)
}

// watchRecords waits for the pending records in log order, and retries or undoes those that a full disk rejected.
func (q *Queue) watchRecords(ctx context.Context) {
	defer func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.ended = true
		for _, d := range q.dests {
			d.signal()
		}
	}()
	timer := time.NewTimer(recordRetry)
	timer.Stop()
	defer timer.Stop()
	for {
		q.mu.Lock()
		batch := q.pendingRecords
		q.pendingRecords = nil
		q.mu.Unlock()
		for _, u := range batch {
			err := u.t.Synced(ctx)
			if ctx.Err() != nil {
				return
			}
			if q.recordDone(u, err) {
				timer.Reset(recordRetry)
			}
		}
		if len(batch) > 0 {
			continue
		}
		select {
		case <-q.recordAdded:
		case <-timer.C:
			q.retryRecords()
		case <-ctx.Done():
			return
		}
	}
}

// recordDone handles the result of a record's sync. It reports whether the record is the first one to await a retry.
func (q *Queue) recordDone(u pendingRecord, err error) bool {
	switch {
	case !errors.Is(err, transport.ErrNoSpace):
	case u.retry != nil:
		q.mu.Lock()
		defer q.mu.Unlock()
		q.refusedRecords = append(q.refusedRecords, u)
		return len(q.refusedRecords) == 1
	default:
		q.undoRecord(u)
	}
	return false
}

// retryRecords appends the records that a full disk rejected again.
func (q *Queue) retryRecords() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, u := range q.refusedRecords {
		u.t = q.j.Append(u.retry...)
		q.trackRecord(u)
	}
	q.refusedRecords = nil
}

// undoRecord restores the in-memory state from before a rejected record was appended.
func (q *Queue) undoRecord(u pendingRecord) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.busy[u.n]--; q.busy[u.n] <= 0 {
		delete(q.busy, u.n)
		q.legIdle(u.n)
	}
	if d := q.dests[u.n.dest]; d != nil {
		d.rescan = true
		d.signal()
		q.recheck(d)
	}
	if _, due := q.reportsDue[u.n]; due {
		q.poke(q.maintenance)
	}
}

// waitFor waits for the next change of a destination. wake is its dest.wake, read under q.mu.
func (q *Queue) waitFor(ctx context.Context, wake <-chan struct{}) error {
	q.mu.Lock()
	ended := q.ended
	q.mu.Unlock()
	if ended {
		return errEnded
	}
	select {
	case <-wake:
		return nil
	case <-q.j.Done(): // no further record will be applied
		return errors.Join(errEnded, q.j.Err())
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
