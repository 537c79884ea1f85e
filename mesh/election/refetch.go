package election

import (
	"context"
	"errors"
	"slices"

	"posthouse/mesh"
)

// errOnlyVote stops the election on a node that runs on an older copy of its disk, according to which it is the only
// voter.
var errOnlyVote = errors.New("this office is running from an older copy of its disk in which it is the only voter, so no other " +
	"office can send it the current state: run posthouse mesh promote at the other office to make that office the master")

// Refetch discards this node's Raft state and has the leader send it again. The node does not vote until it has
// caught up. Call it when the node is found to run on an older copy of its disk, and so has forgotten its votes. An
// only voter instead stops participating until it meets a lineage that was promoted later, because another node may
// hold the vote by now and have different entries with the same index and term.
func (e *Election) Refetch(ctx context.Context, why error) error {
	var err error
	if e2 := e.do(ctx, func() {
		l := e.current()
		if l == nil {
			err = errStopped
			return
		}
		var s []Server
		if s, err = l.servers(); err != nil {
			return
		}
		if onlyVoter(s, e.cfg.Self) {
			e.end(false)
			e.stop(errOnlyVote)
			err = errOnlyVote
			return
		}
		e.refetch(l, why)
	}); e2 != nil {
		return e2
	}
	return err
}

// onlyVoter reports whether a node has the only vote.
func onlyVoter(s []Server, id mesh.NodeID) bool {
	return votersOf(s) == 1 && slices.Contains(s, Server{id, true})
}

// refetch discards this node's stores and has the leader send everything again.
func (e *Election) refetch(l *raftInstance, cause error) {
	if e.current() != l {
		return
	}
	e.end(false)
	if err := e.restartEmpty(cause); err != nil {
		e.stop(err)
	}
}

// restartEmpty sets the stores aside and starts Raft with empty ones.
func (e *Election) restartEmpty(cause error) error {
	e.log.Error("election log is unreliable; setting it aside and fetching it again", "err", cause)
	e.mu.Lock()
	e.damaged = cause.Error()
	e.mu.Unlock()
	if at, _ := e.d.Machine.Applied(); at > e.frozen { // at startup nothing has been applied, and the frozen copy is the only state
		if err := e.saveFrozen(); err != nil {
			return errors.Join(cause, err)
		}
	}
	if err := e.saveRecord(func(r *record) { r.Switching, r.Wiped = true, true }); err != nil {
		return errors.Join(cause, err)
	}
	return e.tryBegin()
}

// restored records that the current lineage's state has arrived.
func (e *Election) restored() {
	e.frozen = 0 // the index belonged to the previous lineage
	e.keepCopy(false)
	if err := e.saveRecord(func(r *record) { r.Must = false }); err != nil {
		e.log.Warn("the election's record could not be written", "err", err)
	}
}

// caughtUp lets a node that had lost its stores vote again.
func (e *Election) caughtUp(l *raftInstance) {
	if e.current() != l || !l.trans.mute.Load() || l.needsSnapshot.Load() {
		return // the next poll checks again
	}
	if err := e.saveRecord(func(r *record) { r.Wiped, r.WasWiped = false, true }); err != nil {
		e.log.Warn("the election's record could not be written", "err", err)
		return
	}
	l.trans.mute.Store(false)
}
