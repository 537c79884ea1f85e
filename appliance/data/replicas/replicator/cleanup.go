package replicator

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/data/replicas"
	"posthouse/appliance/data/replicas/arrival"
	"posthouse/mailstore/move"
	"posthouse/mailstore/replica"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport/link"
)

const (
	// queryService lets an office ask a home whether a replica that it no longer updates is still needed.
	queryService = "replica-query/1"

	cleanupInterval = 30 * time.Second // while a replica waits to be superseded
	// saveInterval bounds how much older an idle replica appears after a restart. Saving every heartbeat
	// would keep an idle disk busy.
	saveInterval = 10 * time.Minute
	confirmedKey = "replica/confirmed"
)

// confirmedRow holds when each replica was last known to be current.
var confirmedRow = setting.Row{Name: confirmedKey}

// Declared lists what the package stores.
var Declared = setting.Declare(confirmedRow)

type query struct {
	Mailbox mesh.MailboxID `cbor:"1,keyasint"`
	Epoch   uint32         `cbor:"2,keyasint"`
	// IsUnwanted reports that the replica is dropped unless it is needed, even if no other one supersedes it.
	IsUnwanted bool         `cbor:"3,keyasint,omitempty"`
	Mark       replica.Mark `cbor:"4,keyasint,omitzero"`
}

// newQuery returns the query about a user's replica for the user's home.
func newQuery(u *domain.User, a arrival.Record) query {
	return query{Mailbox: u.Mailbox, Epoch: a.Replica.Position.Epoch, Mark: a.WithHome(u.Home).Replica.Mark}
}

type queryAnswer struct {
	// IsSuperseded reports that the mailbox continues the replica, is intact, and has a complete one at another office.
	IsSuperseded bool `cbor:"1,keyasint,omitempty"`
	// IsDiverged reports that the mailbox does not continue the replica.
	IsDiverged bool `cbor:"2,keyasint,omitempty"`
	// IsNeeded reports that the replica may have the only intact copy of a message.
	IsNeeded bool `cbor:"3,keyasint,omitempty"`
}

// runCleanup removes the replicas that are no longer needed, and saves the heartbeats.
func (r *Replicator) runCleanup(ctx context.Context) error {
	r.loadConfirmed()
	for nextSave := time.Now().Add(saveInterval); ; {
		var wake <-chan time.Time
		if stored := r.Moves.Replicas(); r.removeUnneeded(ctx, stored) {
			wake = time.After(cleanupInterval)
		} else if len(stored) > 0 || replicas.IsEnabled(r.Company.State()) {
			wake = time.After(time.Until(nextSave))
		}
		select {
		case <-wake:
		case <-r.review.C():
			mesh.Sleep(ctx, time.Second) // changes come in bursts
		case <-ctx.Done():
		}
		if ctx.Err() != nil || !time.Now().Before(nextSave) {
			r.saveConfirmed(ctx)
			nextSave = time.Now().Add(saveInterval)
		}
		if ctx.Err() != nil {
			return nil
		}
	}
}

// removeUnneeded reports whether any replica is left that this office no longer updates.
func (r *Replicator) removeUnneeded(ctx context.Context, stored map[mesh.MailboxID]arrival.Record) (isWaiting bool) {
	var unusable []string // the users whose kept replicas no failover can use
	for m, a := range stored {
		isNeeded, isPlacedHere := r.isNeeded(ctx, m, a)
		if !isNeeded {
			isWaiting = r.Moves.DropReplica(ctx, m, a) != nil || isWaiting
			r.recheck.Notify()
		} else if !isPlacedHere {
			isWaiting = true
			if u, ok := r.Company.State().UserByMailbox(m); ok && (!a.Ready || r.isBranchOnly()) {
				unusable = append(unusable, u.Address)
			}
		}
	}
	r.reportKept(unusable)
	return isWaiting
}

func (r *Replicator) isBranchOnly() bool { return !r.Offices.IsCandidate(r.Offices.Self()) }

// reportKept warns at a branch-only office, which should store no mail of other offices.
func (r *Replicator) reportKept(addresses []string) {
	if len(addresses) == 0 {
		r.Alerts.Clear(alerts.ReplicaKept, "")
		return
	}
	newAlert := alerts.Noticef
	if slices.Sort(addresses); r.isBranchOnly() {
		newAlert = alerts.Warningf
	}
	r.Alerts.Set(newAlert(alerts.ReplicaKept, "",
		"This office still stores former replicas of %s, because they may have the only intact copy of some mail.",
		apitypes.FormatList(addresses)).
		WithNext("Start the users' home office and resolve its alerts about damaged mail. " +
			"If this alert remains, make this office a master candidate again and check its replicas."))
}

// isNeeded decides whether to keep a replica. One whose home is unreachable is always kept, because it
// may be the only copy.
func (r *Replicator) isNeeded(ctx context.Context, m mesh.MailboxID, a arrival.Record) (isNeeded, isPlacedHere bool) {
	u, isKnown := r.Company.State().UserByMailbox(m)
	self, ok := r.Company.State().Node(r.Offices.Self())
	switch {
	case !isKnown: // the nightly maintenance removes the mail of deleted users
		return r.Store.Mail().Has(m), true
	case !ok || !self.Member() || u.Home == self.ID || replicas.IsEnabled(r.Company.State()) &&
		replicas.PlacementOf(r.Company.State(), u.Home).Office == self.ID:
		return true, true
	case !r.Offices.IsReachable(u.Home):
		return true, false
	case !a.Ready || !self.Candidate() || !replicas.IsEnabled(r.Company.State()):
		return r.isNeededForRepair(ctx, u, a), false
	case a.Replica.IsDiverged:
		return true, true
	}
	answer, err := r.ask(ctx, u.Home, newQuery(u, a))
	if err == nil && answer.IsDiverged {
		r.markDiverged(ctx, m, u.Home, u.HomeVersion)
	}
	return err != nil || !answer.IsSuperseded, false
}

// isNeededForRepair decides about a replica that no failover will use. It is kept until the home has read the mailbox.
func (r *Replicator) isNeededForRepair(ctx context.Context, u *domain.User, a arrival.Record) bool {
	awaitsReset := a.Ready && replicas.IsEnabled(r.Company.State()) // if it has diverged
	if awaitsReset && a.Replica.IsDiverged {
		return true
	}
	if _, ok := r.Company.State().Node(u.Home); !ok {
		return false
	}
	q := newQuery(u, a)
	q.IsUnwanted = true
	answer, err := r.ask(ctx, u.Home, q)
	if err == nil && awaitsReset && answer.IsDiverged {
		r.markDiverged(ctx, u.Mailbox, u.Home, u.HomeVersion)
		return true
	}
	return err != nil || answer.IsNeeded
}

// markDiverged makes a replica wait for an administrator. After an error, the next cleanup tries again.
func (r *Replicator) markDiverged(ctx context.Context, m mesh.MailboxID, home mesh.NodeID, version uint64) {
	a, end, err := r.Moves.BeginCopy(home, m, version, func() {})
	if err != nil {
		return
	}
	defer end()
	if a.Replica != nil {
		a.Replica = new(*a.Replica)
		a.Replica.IsDiverged = true
		r.Moves.SaveReplicas(ctx, map[mesh.MailboxID]arrival.Record{m: a})
	}
}

func (r *Replicator) ask(ctx context.Context, home mesh.NodeID, q query) (answer queryAnswer, err error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second) // it is asked again
	defer cancel()
	s, closeStream, err := r.dial(ctx, home, queryService, link.Control)
	if err != nil {
		return answer, err
	}
	defer closeStream()
	if err := move.Write(s, &q); err != nil {
		return answer, err
	}
	return answer, move.Read(s, &answer)
}

func (r *Replicator) serveQuery(ctx context.Context, c *link.Conn) error {
	defer watch(ctx, c)()
	var q query
	if err := errors.Join(move.Read(c, &q), r.Lifecycle.CheckStarted()); err != nil {
		return err
	}
	answer := queryAnswer{IsNeeded: true} // unless the mailbox is here to be read
	if mb, err := r.Store.Mail().Mailbox(q.Mailbox); err == nil && !r.Store.Mail().IsLeaving(q.Mailbox) {
		isRenewed := mb.Epoch() != q.Epoch
		hasForked := !r.HasMark(q.Mark)
		answer.IsDiverged = isRenewed || hasForked
		if hasForked && !isRenewed && r.Offices.IsCandidate(c.Peer()) { // any other office may be stolen
			r.ReportFork(c.Peer())
		}
		t := r.sender.target.Load()
		if src := t.sources[q.Mailbox]; src != nil && t.office != c.Peer() && !answer.IsDiverged {
			r.sender.mu.Lock()
			answer.IsSuperseded = src.isKnown && src.isComplete && src.err == nil
			r.sender.mu.Unlock()
		}
		answer.IsNeeded = (answer.IsSuperseded || q.IsUnwanted) && r.Repairs.NeedsCopy(ctx, q.Mailbox, c.Peer())
		answer.IsSuperseded = answer.IsSuperseded && !answer.IsNeeded
	}
	return move.Write(c, &answer)
}

// Discard removes a replica at an administrator's request. The mailbox's home office then sends a new one.
func (r *Replicator) Discard(ctx context.Context, m mesh.MailboxID) (err error) {
	const attempts = 20 // a round may be using it
	for range attempts {
		a, ok := r.Moves.Replicas()[m]
		if !ok {
			return nil
		}
		if err = r.Moves.DropReplica(ctx, m, a); err != nil && !mesh.Sleep(ctx, 100*time.Millisecond) {
			break
		}
	}
	return cmp.Or(err, errors.New("the replica keeps changing"))
}

func (r *Replicator) loadConfirmed() {
	var saved map[mesh.MailboxID]int64
	if value, err := r.Store.Rows().Get(confirmedKey); err != nil || cbor.Unmarshal(value, &saved) != nil {
		return // the replicas appear as old as their last rounds
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.Copy(saved, r.confirmed)
	maps.Copy(r.confirmed, saved)
}

func (r *Replicator) saveConfirmed(ctx context.Context) {
	stored := r.Moves.Replicas()
	r.mu.Lock()
	maps.DeleteFunc(r.confirmed, func(m mesh.MailboxID, _ int64) bool { return stored[m].Replica == nil })
	maps.DeleteFunc(r.confirmedAt, func(m mesh.MailboxID, _ time.Time) bool { return stored[m].Replica == nil })
	confirmed := maps.Clone(r.confirmed)
	r.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second) // also when stopping, which must not wait long
	defer cancel()
	err := r.Store.Rows().Update(ctx, confirmedKey, func(t *rows.Tx) error {
		if len(confirmed) > 0 {
			value, err := cbor.Marshal(confirmed)
			t.Put(confirmedKey, value)
			return err
		}
		old, err := t.Get(confirmedKey)
		if old != nil {
			t.Delete(confirmedKey)
		}
		return err
	})
	if err != nil {
		r.Log.Debug("cannot save the ages of the replicas", "err", err)
	}
}
