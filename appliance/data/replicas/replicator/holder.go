package replicator

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"posthouse/appliance/data/replicas"
	"posthouse/appliance/data/replicas/arrival"
	"posthouse/mailstore/replica"
	"posthouse/mesh"
	"posthouse/transport/link"
)

// holder implements replica.Holder for the rounds on one stream.
type holder struct {
	r         *Replicator
	home      mesh.NodeID
	interrupt func()
	// began and beganAt are the last result of Date, in Unix seconds and by the monotonic clock.
	began   int64
	beganAt time.Time
}

// serveRounds stores the rounds that another office sends.
func (r *Replicator) serveRounds(ctx context.Context, c *link.Conn) error {
	defer watch(ctx, c)()
	if err := r.Lifecycle.CheckStarted(); err != nil {
		return err
	}
	conn, h := replica.NewConn(c), &holder{r: r, home: c.Peer(), interrupt: c.Reset}
	if err := h.checkHome(); err != nil {
		return err
	}
	if !r.countStream(h.home, 1) {
		return errors.New("the office has too many streams open")
	}
	defer r.countStream(h.home, -1)
	for {
		if err := conn.Receive(ctx, r.Moves.Stores(), h); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
	}
}

// maxStreams bounds the memory that one office can use here. It needs one for each lane and one to verify,
// and a closed stream may take a moment to end.
const maxStreams = 4

// countStream adds to an office's open streams, unless they would be too many.
func (r *Replicator) countStream(home mesh.NodeID, n int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.streams[home]+n > maxStreams {
		return false
	}
	r.streams[home] += n
	return true
}

// checkHome returns an error unless this office should store the home's replicas now.
func (h *holder) checkHome() error {
	switch state := h.r.Company.State(); {
	case !replicas.IsEnabled(state) || replicas.PlacementOf(state, h.home).Office != h.r.Offices.Self():
		return errors.New("the offices do not yet agree on where replicas are stored")
	case h.r.IsRolledBack(h.home):
		return errors.New("the home is running from an older copy of its disk")
	}
	return nil
}

// Lock implements replica.Holder: it gives the caller exclusive use of a replica until unlock is
// called, and returns how far replication has progressed. version must be the user's current
// domain.User.HomeVersion.
func (h *holder) Lock(m mesh.MailboxID, version uint64) (checkpoint replica.Checkpoint, unlock func(), err error) {
	if err := h.checkHome(); err != nil {
		return checkpoint, nil, err
	}
	a, unlock, err := h.r.Moves.BeginCopy(h.home, m, version, h.interrupt)
	if a.Replica == nil && a.Ready && a.Version > version {
		unlock()
		return checkpoint, nil, errors.New("the mailbox is being moved to this office")
	}
	if a.Replica != nil {
		checkpoint = *a.WithHome(h.home).Replica
	}
	checkpoint.Untrusted = a.Untrusted(h.home, h.r.Offices.IsCandidate)
	return checkpoint, unlock, err
}

// Save implements replica.Holder: it durably records how far each of the given replicas has progressed.
// The caller must have locked them with Lock.
func (h *holder) Save(ctx context.Context, checkpoints []replica.Saved) error {
	records := make(map[mesh.MailboxID]arrival.Record, len(checkpoints))
	incarnation := h.r.incarnationOf(h.home)
	for _, x := range checkpoints {
		if !x.Checkpoint.IsDiverged {
			x.Checkpoint.Incarnation = &incarnation
		}
		a := arrival.Record{Version: x.Version + 1, Ready: x.Checkpoint.IsComplete, Replica: &x.Checkpoint, From: h.home}
		if u, ok := h.r.Company.State().UserByMailbox(x.Mailbox); ok {
			a.Deleted = u.Deleted
		}
		records[x.Mailbox] = a
	}
	if err := h.r.Moves.SaveReplicas(context.WithoutCancel(ctx), records); err != nil {
		return err
	}
	h.r.mu.Lock()
	defer h.r.mu.Unlock()
	for _, x := range checkpoints {
		if x.Checkpoint.AsOf == h.began && h.beganAt.After(h.r.confirmedAt[x.Mailbox]) {
			h.r.confirmedAt[x.Mailbox] = h.beganAt
		}
	}
	return nil
}

// Restart implements replica.Holder: it removes an incomplete replica so that copying starts again.
func (h *holder) Restart(ctx context.Context, m mesh.MailboxID) error {
	return h.r.Moves.RemoveCopy(ctx, m)
}

// Home implements replica.Holder: it returns the connected office.
func (h *holder) Home() mesh.NodeID { return h.home }

// Date implements replica.Holder: it dates the rounds that are being received.
func (h *holder) Date(wait time.Duration) time.Time {
	date := h.r.Now().Add(-wait)
	h.began = date.Unix()
	h.beganAt = time.Now().Add(-wait)
	return date
}

// Confirm implements replica.Holder: it records that the replicas received from the connected office
// are up to date. behind lists the mailboxes whose replicas are not.
func (h *holder) Confirm(behind []mesh.MailboxID) {
	if h.checkHome() != nil {
		return
	}
	r, stored := h.r, h.r.Moves.Replicas()
	for _, m := range behind {
		delete(stored, m)
	}
	now := r.Now().Unix()
	r.mu.Lock()
	defer r.mu.Unlock()
	for m, a := range stored {
		if u, ok := r.Company.State().UserByMailbox(m); ok && u.Home == h.home && a.Version == u.HomeVersion+1 && a.Ready &&
			!a.Replica.IsDiverged {
			r.confirmed[m], r.confirmedAt[m] = now, time.Now()
		}
	}
}

// unknownAge is assumed for a replica whose age cannot be measured. It is the longest time for which relays keep a
// message, so they offer all that they have.
const unknownAge = 30 * 24 * time.Hour

// asOf returns a time up to which a replica has every change, in Unix seconds. It allows for a wall clock that was set back.
func (r *Replicator) asOf(m mesh.MailboxID, a arrival.Record) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	now, stored := r.Now(), []int64{a.Replica.AsOf, r.confirmed[m]}
	if at, ok := r.confirmedAt[m]; ok {
		return min(slices.Max(stored), now.Add(-time.Since(at)).Unix())
	}
	// Both times are from before this process started, so a later one says nothing.
	started := now.Add(-time.Since(r.started)).Unix()
	if stored = slices.DeleteFunc(stored, func(at int64) bool { return at == 0 || at > started }); len(stored) == 0 {
		return now.Add(-unknownAge).Unix()
	}
	return slices.Max(stored)
}

// Stored describes the replicas at this office, in no particular order.
func (r *Replicator) Stored() (all []replicas.Stored) {
	if r.Lifecycle.CheckStarted() != nil {
		return nil
	}
	for m, a := range r.Moves.Replicas() {
		x := replicas.Stored{Mailbox: m, IsComplete: a.Ready, IsDiverged: a.Replica.IsDiverged}
		if a.Ready {
			x.Age = r.Now().Sub(time.Unix(r.asOf(m, a), 0))
		}
		if mb, err := r.Store.Mail().Mailbox(m); err == nil {
			_, x.Bytes = mb.Usage()
		}
		all = append(all, x)
	}
	return all
}

// ReadableAge returns the age of a replica that its user may read: one that is complete, has not diverged, and is not
// becoming the live mailbox. It returns false if this office has none.
func (r *Replicator) ReadableAge(m mesh.MailboxID) (time.Duration, bool) {
	a, ok := r.Moves.Replica(m)
	isIntact := ok && a.Ready && !a.Replica.IsDiverged
	if !isIntact || a.TakingOver != 0 {
		return 0, false
	}
	return r.Now().Sub(time.Unix(r.asOf(m, a), 0)), true
}

// PrepareFailover readies a replica at this office to become the live mailbox. Call it just before
// the mailbox is assigned to this office; homeVersion is the user's domain.User.HomeVersion before
// that change. It returns mailboxmove.ErrNoReplica if there is no complete replica. It is idempotent.
func (r *Replicator) PrepareFailover(ctx context.Context, m mesh.MailboxID, homeVersion uint64) error {
	return r.Moves.PrepareFailover(ctx, m, homeVersion)
}
