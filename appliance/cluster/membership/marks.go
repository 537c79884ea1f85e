package membership

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/cluster/rollback"
	"posthouse/mesh"
)

const (
	// markInterval is how often an office that changes adds a mark to its trail.
	markInterval = 10 * time.Second
	// markFanOut is the number of peers that are told in one interval, so that the traffic does not grow with the mesh.
	markFanOut = 3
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

// announceMarks extends the trail while a peer is connected, and tells the peers in turn. It runs until ctx is canceled.
func (r *Recovery) announceMarks(ctx context.Context) error {
	told := map[mesh.NodeID]uint64{} // the number of the last mark
	for sleep(ctx, markInterval) {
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
			if p.Connected && told[p.ID] < mark.Seq {
				due = append(due, p.ID)
			}
		}
		slices.SortFunc(due, func(a, b mesh.NodeID) int { return cmp.Compare(told[a], told[b]) })
		limited, cancel := context.WithTimeout(ctx, markInterval)
		var calls sync.WaitGroup
		for _, id := range due[:min(len(due), markFanOut)] {
			told[id] = mark.Seq // if the connection fails, the next hello has the mark
			calls.Go(func() { r.cl.Link.AnnounceMark(limited, id, mark) })
		}
		calls.Wait()
		cancel()
	}
	return nil
}

// ReportFork starts this node's recovery from a rollback, because a peer's replica has a mark that the Trail lacks.
// It does not block, and does nothing during a recovery.
func (r *Recovery) ReportFork(peer mesh.NodeID) {
	select {
	case r.forks <- peer:
	default:
	}
}
