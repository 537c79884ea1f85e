package membership

import (
	"context"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/cluster/merge"
	"posthouse/appliance/cluster/record"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/gossip"
	"posthouse/mesh/identity"
)

// This file keeps versions below domain.FinalLevel out of a finalized company. See "Older versions after finalizing" in
// DESIGN.md.

const (
	// digestLevel is the node's domain.Level. Versions below domain.FinalLevel do not announce it.
	digestLevel = "level"
	// joinLevelWait is longer than two of the pauses after which a waiting node repeats its join request.
	joinLevelWait = 10 * time.Second
)

// requestLevel returns the domain.AskAdmission.Level for a join request.
func (ms *Members) requestLevel(q *join.Request) uint32 {
	if !ms.cl.state.IsFinalized() {
		return 0 // an older master would not know the field
	}
	return q.CommandLevel
}

// checkJoinLevel returns a refusal if a node is too old to join. It first brings the level in the node's open join request
// up to date, so that an approval gives the same result.
func (ms *Members) checkJoinLevel(ctx context.Context, key mesh.KeyHash, q *join.Request) *join.Verdict {
	cl := ms.cl
	if _, isMember := cl.state.NodeByKey(key); isMember || !cl.state.IsFinalized() {
		return nil
	}
	p, isWaiting := cl.state.OpenRequest(key, domain.TimeOf(cl.Now()))
	if isWaiting && !merge.IsMergeRequest(p) && p.Level != q.CommandLevel {
		again := &domain.AskAdmission{ID: identity.NewID(), Node: p.Node, Key: key, Name: p.Name, Host: p.Host, Addresses: p.Addresses,
			Code: p.Code, Seal: p.Seal, Plain: p.Plain, From: p.From, Level: q.CommandLevel}
		if r, err := cl.ProposeAs(ctx, cl.actor(), again); err != nil {
			return new(verdict(r, err))
		}
	}
	if err := cl.state.CheckJoinLevel(q.Name, q.CommandLevel); err != nil {
		return &join.Verdict{Code: "join.version", Text: apitypes.FormatSentence(err.Error())}
	}
	return nil
}

// approvedLevel returns the level at which the node of a join request is admitted. In a finalized company, it waits until
// the node has repeated a request from before the finalization.
func (ms *Members) approvedLevel(ctx context.Context, p *domain.Pending) (uint32, error) {
	cl := ms.cl
	if !cl.state.IsFinalized() {
		return 1, nil // the node reports its level once it is a member
	}
	var level uint32
	isKnown := pollUntil(ctx, joinLevelWait, func() bool {
		if current, ok := cl.state.Pending(p.ID); ok {
			level = current.Level
		}
		return level != 0
	})
	if !isKnown {
		return 0, apitypes.Errorf(apitypes.Unavailable, "pending.version",
			"%s has not repeated its join request since the update was finalized, so its version is unknown.", p.Name).
			WithNext("Make sure that the server is running Posthouse 1.4 or later, then approve the request again.")
	}
	if err := cl.state.CheckJoinLevel(p.Name, level); err != nil {
		return 0, apitypes.Errorf(apitypes.Conflict, "pending.version", "%v", apitypes.FormatSentence(err.Error())).
			WithNext("Make sure that the server is running Posthouse 1.4 or later, then approve the request again.")
	}
	return level, nil
}

// downgrades prepares this office's files for a version that cannot read them, and finds other offices that run one.
type downgrades struct {
	wake task.Signal
	// older has the running offices that announce a level below domain.FinalLevel.
	older sync.Map // from mesh.NodeID to struct{}
	// checkpointed is the finalization that a snapshot is known to include. The task owns it.
	checkpointed *domain.Finalization
}

// onChange wakes prepareForDowngrade after the changes that can concern it.
func (d *downgrades) onChange(c domain.Change) {
	if c.Parts&(domain.Values|domain.Nodes) != 0 {
		d.wake.Notify()
	}
}

// prepareForDowngrade makes sure that an older version finds no domain state here, but can still connect to the other
// offices. It would otherwise replay the log up to the finalization, and route mail and accept passwords by that state.
func (cl *Cluster) prepareForDowngrade(context.Context) (time.Duration, error) {
	finalization, isFinalized := cl.state.Finalization()
	e := cl.Elections.Election()
	if !isFinalized || e == nil {
		return task.UntilWoken, nil
	}
	if err := cl.recordMembers(); err != nil {
		return 0, err
	}
	if cl.downgrades.checkpointed == finalization {
		return task.UntilWoken, nil
	}
	isDone, err := e.Checkpoint(finalization.Index)
	if !isDone {
		return 5 * time.Second, err
	}
	cl.downgrades.checkpointed = finalization
	return task.UntilWoken, nil
}

// recordMembers stores the other members in node.json, where every version looks for its peers while it has no domain state.
func (cl *Cluster) recordMembers() error {
	if _, isAdmitted := cl.state.NodeByKey(cl.Key.Hash()); !isAdmitted {
		return nil // the state is older than the members from the join response
	}
	var peers []join.Peer
	for _, x := range cl.state.Members() {
		if x.ID != cl.id() {
			peers = append(peers, join.Peer{ID: x.ID, Key: x.Key, Name: x.Name, Addresses: dialAddresses(x)})
		}
	}
	isSame := func(a, b join.Peer) bool {
		return a.ID == b.ID && a.Key == b.Key && slices.Equal(a.Addresses, b.Addresses)
	}
	if slices.EqualFunc(cl.Record.Get().Peers, peers, isSame) {
		return nil
	}
	return cl.Record.Update(func(r *record.Record) { r.Peers = peers })
}

// observeLevel notes the level that another node announces. It reports whether a downgraded office has been updated.
func (cl *Cluster) observeLevel(e gossip.Event) (isUpdated bool) {
	isRunning := e.Status == gossip.Alive && e.Tags.Version != ""
	if isRunning && e.Tags.Digests[digestLevel] < uint64(domain.FinalLevel) {
		cl.downgrades.older.Store(e.Node, struct{}{})
		return false
	}
	_, wasOlder := cl.downgrades.older.LoadAndDelete(e.Node)
	return wasOlder && isRunning && cl.state.IsFinalized()
}

// IsDowngraded reports whether another office is running a version that cannot read the finalized company's data.
func (ps *Peers) IsDowngraded(id mesh.NodeID) bool {
	_, isOlder := ps.cl.downgrades.older.Load(id)
	return isOlder && ps.cl.state.IsFinalized()
}

// downgradeConditions reports the downgraded offices.
func (ps *Peers) downgradeConditions(now time.Time, add func(alerts.Condition)) {
	for _, m := range ps.View.Load().Members {
		if ps.IsDowngraded(m.ID) {
			add(alerts.Criticalf(alerts.OfficeDowngraded, m.Name,
				"The office %s was rolled back to version %s, which cannot read the company's data since the update was finalized. "+
					"Mail for its users is queued.", m.Name, m.Version).
				WithNext("To update manually, run as root at that office: %s", "apt-get update && apt-get install posthouse").WithSince(now))
		}
	}
}
