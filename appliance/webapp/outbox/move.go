package outbox

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// Destination identifies the office that a mailbox moves to, and the generation of that office's key-value
// store.
type Destination struct {
	// Office is the mailbox's new home office.
	Office mesh.NodeID
	// Epoch is the generation of that office's key-value store, which increases whenever the store
	// may have lost changes, as in a restore; see rows.Store.Epoch.
	Epoch uint64
}

// Drain prepares a mailbox's outbox for a move to another office. It hands scheduled messages over
// to the destination and sends all other waiting messages, as Flush does.
//
// The mailbox's outbox then stays paused until resume is called: it accepts no new messages and
// sends no scheduled ones. Before calling resume, the caller must block writes to the mailbox's
// stored records, unless the move is abandoned.
func (o *Outbox) Drain(ctx context.Context, m mesh.MailboxID, to Destination) (resume func(), err error) {
	o.mu.Lock()
	o.draining[m]++
	o.mu.Unlock()
	resume = func() {
		_, isHosted := o.d.User(m)
		o.mu.Lock()
		defer o.mu.Unlock()
		if o.draining[m]--; o.draining[m] == 0 {
			delete(o.draining, m)
		}
		if !isHosted {
			delete(o.timetable, m)
		}
		o.retimed.Notify()
	}
	// The empty transaction waits for an Add that has already been admitted.
	if err = o.update(ctx, m, func(*rows.Tx) error { return nil }); err == nil {
		err = o.handOver(ctx, m, to)
	}
	if err == nil {
		err = o.Flush(ctx, m)
	}
	if err != nil {
		resume()
		return nil, fmt.Errorf("send the messages in the outbox: %w", err)
	}
	return resume, nil
}

func (o *Outbox) isDraining(m mesh.MailboxID) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.draining[m] > 0
}

// handOver records in each scheduled entry that it has not left and that the destination may send it.
func (o *Outbox) handOver(ctx context.Context, m mesh.MailboxID, to Destination) error {
	who, _ := o.d.User(m)
	entries, err := o.list(o.h.Store.Rows(), m)
	if err != nil {
		return err
	}
	for _, e := range slices.DeleteFunc(entries, func(e *entry) bool { return !e.IsScheduled }) {
		if err := o.withEntry(ctx, e.id, func(e *entry) (err error) {
			if err := o.verify(ctx, who, e); err != nil || !e.IsScheduled {
				o.wake(e.id)
				return err
			}
			if e.Origin, err = o.currentOrigin(e); err != nil {
				return err
			}
			e.Successor = &origin{to.Office, to.Epoch, e.Origin.QueueID}
			return o.save(ctx, e)
		}); err != nil {
			return err
		}
	}
	return nil
}

// MarkRestored keeps a scheduled message that is restored from a backup from being sent, because it
// may have been sent or canceled since. It takes a record from the backup and returns the value to
// store in the live mailbox. A scheduled message's record is marked so that the message goes back to
// Drafts. Other records are unchanged.
func MarkRestored(m mesh.MailboxID, key string, value []byte) ([]byte, error) {
	name, isEntry := strings.CutPrefix(key, entriesPrefix(m))
	if !isEntry {
		return value, nil
	}
	e, err := decode(entryID{m, name}, value)
	if err != nil || !e.wasScheduled() {
		return value, nil // an entry that cannot be decoded is never sent
	}
	e.Origin, e.Successor = origin{QueueID: e.Origin.QueueID}, nil
	return cbor.Marshal(e)
}
