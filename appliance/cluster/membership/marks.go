package membership

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/cluster/rollback"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport/link"
)

const (
	// markInterval is how often an office that changes adds a mark to its trail.
	markInterval = 10 * time.Second
	// markRounds is the number of intervals after which a mark is announced again, so that the revert of an idle office is found too.
	markRounds = 6
	// markFanOut is the number of peers that are told in one interval, so that the traffic does not grow with the mesh.
	markFanOut = 3
	// confirmTimeout covers a sync and a few round trips on a slow line.
	confirmTimeout = 3 * time.Second
)

func (r *Recovery) progress() rollback.Progress {
	index, _ := r.cl.state.Applied()
	journal := r.cl.Store.Journal()
	p := rollback.Progress{LogEnd: journal.Applied(), StateIndex: index}
	if gaps, _ := journal.Gaps(); len(gaps) > 0 {
		p.LastLost = gaps[len(gaps)-1].Last
	}
	return p
}

// publishChangedTags leaves out a log that has merely grown. Gossip sends each change to every office several times, and even
// an idle log grows every minute.
func (r *Recovery) publishChangedTags() {
	if r.cl.Peers.hasUnpublishedTags() {
		r.cl.Peers.PublishTags()
	}
}

// announceMarks extends the trail while a peer is connected, and tells the peers in turn. It runs until ctx is canceled.
func (r *Recovery) announceMarks(ctx context.Context) error {
	type announcement struct{ seq, round uint64 }
	told := map[mesh.NodeID]announcement{}
	for round := uint64(1); mesh.Sleep(ctx, markInterval); round++ {
		if !r.cl.Link.Connected() {
			continue
		}
		mark, err := r.Trail.Extend(ctx)
		if err != nil { // a full or failed disk has its own alert
			r.cl.logger("mesh").Debug("could not extend the trail", "err", err)
			continue
		}
		var due []mesh.NodeID
		for _, p := range r.cl.Link.Peers() {
			if p.IsMetered && !r.cl.Elections.mayLead(p.ID) && !r.cl.Elections.mayLead(r.cl.id()) {
				continue // the candidates are their witnesses
			}
			last := told[p.ID]
			if p.Connected && (last.seq < mark.Seq || round-last.round >= markRounds) {
				due = append(due, p.ID)
			}
		}
		slices.SortFunc(due, func(a, b mesh.NodeID) int { return cmp.Compare(told[a].round, told[b].round) })
		limited, cancel := context.WithTimeout(ctx, markInterval)
		var calls sync.WaitGroup
		for _, id := range due[:min(len(due), markFanOut)] {
			told[id] = announcement{mark.Seq, round} // if the connection fails, the next hello has the mark
			calls.Go(func() { r.cl.Link.AnnounceMark(limited, id, mark) })
		}
		calls.Wait()
		cancel()
	}
	return nil
}

// hasMark implements link.Deps.HasMark.
func (r *Recovery) hasMark(m rollback.Mark) bool {
	has := r.Trail.Contains(m)
	if !has {
		r.hasLackedMark.Store(true)
	}
	return has
}

// checkAfterReconnect follows a handshake. After a revert with the memory, the peer's new connection can replace one that has not
// timed out here. The link then reports no event, although the peer has found the fork.
func (r *Recovery) checkAfterReconnect(peer mesh.NodeID) {
	isConnected := func(p link.PeerInfo) bool { return p.ID == peer && p.Connected }
	if r.hasLackedMark.Load() && slices.ContainsFunc(r.cl.Link.Peers(), isConnected) {
		r.requestCheck(peer)
	}
}

var errUnconfirmed = errors.New("no other office has accepted this machine")

// ConfirmMachine implements gate.Gate.Confirm. A peer that responds has found no twin, and reports whether it has found a fork.
func (r *Recovery) ConfirmMachine(ctx context.Context) error {
	isWitness := func(x *domain.Node) bool { return x.ID != r.cl.id() && !r.cl.state.IsUnverified(x.ID) }
	if !slices.ContainsFunc(r.cl.state.Members(), isWitness) {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	witness, err := r.shareHistory(ctx, 0)
	if err != nil {
		return err
	}
	status, err := r.queryStatus(ctx, witness, 0)
	if err == nil && (status.RolledBack || r.awaitsReadmission()) {
		return errUnconfirmed
	}
	return err
}

// ConfirmDelivery implements relay.Deps.Confirm. After a failure, the next periodic mark covers the delivery.
func (r *Recovery) ConfirmDelivery(ctx context.Context, sender mesh.NodeID) {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	if _, err := r.shareHistory(ctx, sender); err != nil {
		r.cl.logger("mesh").Debug("could not announce a mark after a delivery", "err", err)
	}
}

// shareHistory adds a mark after everything that is in the log, and returns a peer that has taken it: the preferred one,
// if that is connected.
func (r *Recovery) shareHistory(ctx context.Context, preferred mesh.NodeID) (witness mesh.NodeID, _ error) {
	for _, p := range r.cl.Link.Peers() {
		isUsable := p.Connected && !r.cl.state.IsUnverified(p.ID)
		if isUsable && (witness == 0 || p.ID == preferred) {
			witness = p.ID
		}
	}
	if witness == 0 {
		return 0, errUnconfirmed
	}

	mark, err := r.Trail.Add(ctx)
	if err != nil {
		return 0, err
	}
	return witness, r.cl.Link.AnnounceMark(ctx, witness, mark)
}

// ReportFork starts this node's recovery from a rollback, because a peer's replica has a mark that the Trail lacks.
// It does not block, and does nothing during a recovery.
func (r *Recovery) ReportFork(peer mesh.NodeID) {
	select {
	case r.forks <- peer:
	default:
	}
}
