package mailboxmove

import (
	"context"
	"errors"
	"maps"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/data/replicas/arrival"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// A replica is stored as the ready copy of a move that has not happened. Package replicator keeps it current.

// ErrNoReplica reports that this office has no complete replica of a mailbox.
var ErrNoReplica = errors.New("this office has no complete replica of the mailbox")

// Replicas returns the record of each replica that this office stores. The caller must not modify the
// checkpoints that Arrival.Replica points to.
func (v *Mover) Replicas() map[mesh.MailboxID]Arrival {
	v.mu.Lock()
	defer v.mu.Unlock()
	all := map[mesh.MailboxID]Arrival{}
	for m, a := range v.came {
		if a.Replica != nil {
			all[m] = a
		}
	}
	return all
}

// Replica returns the record of one replica, or false if this office stores none.
func (v *Mover) Replica(m mesh.MailboxID) (Arrival, bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	a := v.came[m]
	return a, a.Replica != nil
}

// SaveReplicas stores the records of replicas in one write, and makes new replicas read-only. The
// caller must have locked each mailbox with BeginCopy.
func (v *Mover) SaveReplicas(ctx context.Context, records map[mesh.MailboxID]Arrival) error {
	for m, a := range records {
		if was, _, _ := v.copyOf(m); a.Replica != nil && was.Replica == nil {
			if err := v.hold(ctx, m); err != nil {
				return err
			}
		}
	}
	err := v.Store.Rows().Update(ctx, arrival.RowPrefix, func(t *rows.Tx) error {
		t.Removal() // a replica must be able to follow deletions, and to take over, on a full disk
		for m, a := range records {
			value, err := cbor.Marshal(&a)
			if err != nil {
				return err
			}
			t.Put(arrival.RowPrefix+m.String(), value)
		}
		return nil
	})
	if err == nil {
		v.mu.Lock()
		maps.Copy(v.came, records)
		v.mu.Unlock()
	}
	return err
}

// RemoveCopy removes this office's copy of a mailbox, and its record. The caller must have locked the
// copy with BeginCopy.
func (v *Mover) RemoveCopy(ctx context.Context, m mesh.MailboxID) error {
	// After a crash, half of a removed replica must not pass for one that is at its checkpoint.
	if err := v.SaveReplicas(ctx, map[mesh.MailboxID]Arrival{m: {}}); err != nil {
		return err
	}
	return v.forget(ctx, m)
}

// seize interrupts any transfer into a copy and returns its record. The caller has exclusive use of the
// copy until end is called.
func (v *Mover) seize(ctx context.Context, m mesh.MailboxID) (_ Arrival, end func(), err error) {
	for {
		end, err := v.receive(m)
		a, _, running := v.copyOf(m)
		if err == nil {
			return a, end, nil
		}
		if running != nil {
			running.interrupt()
			select {
			case <-running.ended:
			case <-ctx.Done():
				return Arrival{}, nil, context.Cause(ctx)
			}
		}
	}
}

// PrepareFailover marks a replica so that it becomes the live mailbox at the next change of the
// mailbox's home office. homeVersion is the user's domain.User.HomeVersion before that change. Replication continues meanwhile.
func (v *Mover) PrepareFailover(ctx context.Context, m mesh.MailboxID, homeVersion uint64) error {
	a, end, err := v.seize(ctx, m)
	if err != nil {
		return err
	}
	defer end()
	u, ok := v.Company.State().UserByMailbox(m)
	switch {
	case !ok || a.Replica == nil || !a.Ready:
		return ErrNoReplica
	case u.Home == v.Offices.Self() || a.Version == homeVersion+1 && !a.IsFinal && a.From == u.Home:
		return nil
	}
	a.Version, a.IsFinal = homeVersion+1, false
	return v.SaveReplicas(ctx, map[mesh.MailboxID]Arrival{m: a.WithHome(u.Home)})
}

// takeOver turns a replica into the live mailbox, or removes it if it is not complete. v.coming is held.
func (v *Mover) takeOver(ctx context.Context, m mesh.MailboxID, version uint64) error {
	a, end, err := v.seize(ctx, m)
	if err != nil {
		return err
	}
	defer end()
	if a.Replica == nil || !a.Ready {
		return v.RemoveCopy(ctx, m)
	}
	if err := v.TakeOver(ctx, m, a, version, func() { v.Release(m) }); err != nil {
		return err
	}
	v.BackUpSoon()
	return v.SaveReplicas(ctx, map[mesh.MailboxID]Arrival{m: {Version: version, Ready: true, Served: true}})
}

// DropReplica removes this office's replica of a mailbox, unless it is about to become the live
// mailbox. seen is the replica's record as the caller last read it. If the record has changed since,
// DropReplica does nothing.
func (v *Mover) DropReplica(ctx context.Context, m mesh.MailboxID, seen Arrival) error {
	v.coming.Lock()
	defer v.coming.Unlock()
	end, err := v.receive(m)
	if err != nil {
		return err
	}
	defer end()
	a, _, _ := v.copyOf(m)
	if a.Replica == nil || a != seen {
		return nil
	}
	u, ok := v.Company.State().UserByMailbox(m)
	if ok && (u.Home == v.Offices.Self() || a.IsFinal && u.HomeVersion < a.Version) {
		return errors.New("the mailbox is being moved to this office")
	}
	if ok && u.Deleted == 0 { // an untrusted home can empty its mailbox, and then call the replica superseded
		if err := v.Store.Mail().SafeguardAll(ctx, m, a.Untrusted(a.From, v.Offices.IsCandidate)); err != nil {
			return err
		}
	}
	return v.RemoveCopy(ctx, m)
}
