package queue

import (
	"context"
	"errors"

	"posthouse/mailstore/journal"
	"posthouse/transport"
)

// ErrDiskHung is the reply to mail while this node's disk hangs. If it is the cause with which the context of Accept or Take
// ends, the message is withdrawn: its sender will try again, perhaps elsewhere, so it is not delivered when the disk recovers.
var ErrDiskHung = transport.Faultf(451, "4.3.0", "This office's disk is not responding, try again later or use another office")

// waitOrWithdraw waits for the ACCEPT record of t by calling wait, and withdraws the message if the disk hangs meanwhile.
func (q *Queue) waitOrWithdraw(ctx context.Context, wait func(context.Context) error, t *journal.Ticket, legs []transport.Bundle) error {
	err := wait(ctx)
	if errors.Is(err, ErrDiskHung) && !q.withdraw(t.First(), legs) {
		return wait(context.WithoutCancel(ctx))
	}
	return err
}

// withdraw ends all recipients of the ACCEPT record seq, which cannot be taken back from the log's writer. The legs stay
// busy until the records that end them are applied, so no carrier gets them. It returns false if the ACCEPT has been applied.
func (q *Queue) withdraw(seq uint64, legs []transport.Bundle) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if seq <= q.appliedSeq {
		return false
	}
	last := transport.Result{Outcome: transport.Moved, Text: "withdrawn because the disk was not responding"} // a gateway forgets it
	n := 0
	for _, l := range legs {
		var cs []change
		for range l.Rcpts {
			cs = append(cs, change{N: n, State: Done, Last: &last})
			n++
		}
		q.record(legID{l.Dest, seq}, cs)
	}
	return true
}
