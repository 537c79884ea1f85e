package mailboxmove

import (
	"context"
	"errors"
	"maps"
	"slices"

	"posthouse/appliance/core/part"
	"posthouse/appliance/data/replicas/arrival"
	"posthouse/mailstore/move"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// drop removes all local data of a mailbox.
func (v *Mover) drop(ctx context.Context, m mesh.MailboxID) error {
	if err := v.Store.Mail().Remove(ctx, m); err != nil {
		return err
	}
	return v.Store.Rows().DeleteAll(ctx, "move/"+m.String(), part.RowPrefixes(m), nil)
}

func (v *Mover) serves(ctx context.Context, u *domain.User, version uint64) *moveReply {
	if u.HomeVersion < version {
		return &moveReply{} // not known here yet
	}
	if _, err := v.EnsureMailbox(ctx, u.Mailbox); err != nil {
		return &moveReply{Error: err.Error()}
	}
	a, _, _ := v.copyOf(u.Mailbox)
	yes := a.Served && a.Version >= version
	return &moveReply{IsServed: yes, HasOtherMailbox: !yes}
}

// take receives a copy of a mailbox of the peer. interrupt makes the stream fail.
func (v *Mover) take(ctx context.Context, peer mesh.NodeID, c *move.Conn, interrupt func(), u *domain.User, q moveQuestion) error {
	m := u.Mailbox
	setPhase(ctx, "prepare the mailbox")
	if a, _, _ := v.copyOf(m); a.Replica != nil && u.Home == peer { // before the lock, so that a failover need not wait
		if err := v.Repairs().CheckReplica(ctx, m); err != nil {
			return c.Write(&moveReply{Error: err.Error()})
		}
	}
	was, end, err := v.BeginCopy(peer, m, q.Version, interrupt)
	if errors.Is(err, errEarlierMailbox) {
		return c.Write(&moveReply{Error: err.Error()})
	} else if err != nil {
		return err // the caller retries
	}
	defer end()
	a, deps := Arrival{Version: q.Version + 1}, v.deps()
	renew := func() error { return v.drop(ctx, m) }
	if was.Replica != nil && was.Replica.IsComplete {
		if was.Replica.IsDiverged {
			return c.Write(&moveReply{Error: errOtherReplica.Error()})
		}
		// The move completes the replica, which stays usable meanwhile. Rounds that were prepared before are void.
		checkpoint := *was.Replica
		checkpoint.Round++
		checkpoint.Untrusted = was.Untrusted(peer, v.Offices.IsCandidate)
		deps.Untrusted = checkpoint.Untrusted
		a.Ready, a.Replica, a.From, deps.Replica = true, &checkpoint, was.From, &checkpoint.Position
		renew = func() error { return errOtherReplica }
	}
	if err := v.arrival(ctx, m, a); err != nil {
		return err
	}
	epoch, err := v.Store.Rows().Epoch()
	if err != nil {
		return err
	}
	if err := c.Write(&moveReply{SendsScheduled: true, Epoch: epoch}); err != nil {
		return err
	}
	setPhase(ctx, "receive")
	for {
		last, err := move.Receive(ctx, deps, c, m, renew, func() error {
			a.Ready, a.IsFinal, a.Deleted = true, a.Replica != nil, u.Deleted
			return v.arrival(ctx, m, a)
		})
		if err != nil || last {
			return err
		}
	}
}

var (
	errEarlierMailbox = errors.New("it still has an earlier mailbox of this user, with mail that may not exist anywhere else")
	errOtherReplica   = errors.New("it has a diverged replica of this mailbox, which must be failed over or reset first")
)

// BeginCopy locks this office's copy of a mailbox for the caller until end is called. It returns the
// copy's record, which is zero if there is no copy. It fails unless peer hosts the mailbox and
// version is the user's domain.User.HomeVersion. interrupt is called when a failover needs the copy;
// it must make the caller call end soon, and must not block.
func (v *Mover) BeginCopy(peer mesh.NodeID, m mesh.MailboxID, version uint64, interrupt func()) (_ Arrival, end func(), err error) {
	if end, err = v.receiveUntil(m, interrupt); err != nil {
		return Arrival{}, nil, err
	}
	a, begun, _ := v.copyOf(m)
	left, err := v.Store.Rows().Get(leavingRows + m.String())
	u, ok := v.Company.State().UserByMailbox(m)
	switch {
	case err != nil:
	case !ok || u.Home != peer || u.HomeVersion != version:
		err = errors.New("the peer and this node disagree about the home office")
	case left != nil:
		err = errors.New("the mailbox's previous move from this office has not finished")
	case begun && !a.Served:
		return a, end, nil
	case v.Store.Mail().Has(m):
		err = errEarlierMailbox
	default:
		return Arrival{}, end, nil
	}
	end()
	return Arrival{}, nil, err
}

// reception is the exclusive use of a mailbox by data from another node.
type reception struct {
	interrupt func()
	ended     chan struct{}
}

// receive marks a mailbox as receiving mail from another node until end is called. It fails if it already is.
func (v *Mover) receive(m mesh.MailboxID) (end func(), err error) {
	return v.receiveUntil(m, func() {})
}

// receiveUntil is like receive for a caller that a takeover may interrupt.
func (v *Mover) receiveUntil(m mesh.MailboxID, interrupt func()) (end func(), err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.takes[m] != nil {
		return nil, errTaking
	}
	r := &reception{interrupt: interrupt, ended: make(chan struct{})}
	v.takes[m] = r
	return func() { v.mu.Lock(); delete(v.takes, m); v.mu.Unlock(); close(r.ended) }, nil
}

func (v *Mover) arrival(ctx context.Context, m mesh.MailboxID, a Arrival) error {
	if err := v.put(ctx, arrival.RowPrefix+m.String(), &a); err != nil {
		return err
	}
	v.mu.Lock()
	v.came[m] = a
	v.mu.Unlock()
	return nil
}

// copyOf returns the record of this office's copy of a mailbox, if there is one, and the transfer into it, or nil.
func (v *Mover) copyOf(m mesh.MailboxID) (a Arrival, ok bool, running *reception) {
	v.mu.Lock()
	defer v.mu.Unlock()
	a, ok = v.came[m]
	return a, ok, v.takes[m]
}

// IsIncomingCopy reports whether the local data of a mailbox is a copy that is being moved to this
// office and is not in use yet.
func (v *Mover) IsIncomingCopy(m mesh.MailboxID) bool {
	a, ok, _ := v.copyOf(m)
	return ok && !a.Served
}

// CompleteArrival finishes a move or failover by turning the incoming copy into the live mailbox. Call
// it once the company configuration names this office as the mailbox's home. version is the user's
// domain.User.HomeVersion, which identifies the move. A copy left by a different move is removed
// instead, but a complete replica is used whatever its version.
func (v *Mover) CompleteArrival(ctx context.Context, m mesh.MailboxID, version uint64) error {
	if !v.IsIncomingCopy(m) {
		return nil
	}
	v.coming.Lock()
	defer v.coming.Unlock()
	a, ok, running := v.copyOf(m)
	switch {
	case !ok || a.Served:
		return nil
	case a.Ready && a.Version == version && (a.Replica == nil || a.IsFinal):
		v.Release(m) // a mailbox that once moved away from here is still held
		v.BackUpSoon()
		return v.arrival(ctx, m, Arrival{Version: version, Ready: true, Served: true, Deleted: a.Deleted})
	case a.Replica != nil:
		return v.takeOver(ctx, m, version)
	case running != nil:
		return errTaking
	}
	return v.forget(ctx, m)
}

var errTaking = errors.New("a copy of the mailbox is still being received")

func (v *Mover) forget(ctx context.Context, m mesh.MailboxID) error {
	if err := v.drop(ctx, m); err != nil {
		return err
	}
	if err := v.put(ctx, arrival.RowPrefix+m.String(), nil); err != nil {
		return err
	}
	v.Release(m)
	v.mu.Lock()
	delete(v.came, m)
	v.mu.Unlock()
	return nil
}

// tidyOne removes a copy that is not needed any more. Only DropReplica removes a replica.
func (v *Mover) tidyOne(ctx context.Context, m mesh.MailboxID) error {
	v.coming.Lock()
	defer v.coming.Unlock()
	a, ok, running := v.copyOf(m)
	u, known := v.Company.State().UserByMailbox(m)
	if !ok || a.Served || a.Replica != nil || known && u.Home == v.Offices.Self() {
		return nil
	}
	if running != nil {
		return errTaking
	}
	if a.Ready && (!known || u.Deleted == a.Deleted && u.HomeVersion < a.Version) {
		return nil // it may still become the mailbox
	}
	return v.forget(ctx, m)
}

// RemoveStaleCopies removes the copies left by abandoned moves.
func (v *Mover) RemoveStaleCopies(ctx context.Context) (err error) {
	v.mu.Lock()
	all := slices.Collect(maps.Keys(v.came))
	v.mu.Unlock()
	for _, m := range all {
		if bad := v.tidyOne(ctx, m); !errors.Is(bad, errTaking) {
			err = errors.Join(err, bad)
		}
	}
	return err
}
