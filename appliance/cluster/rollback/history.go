// Package rollback detects nodes that are running on an older copy of their disk. Such a node has
// lost track of the UIDs it assigned, the votes it cast and the mail it sent, and cannot detect
// this itself. Each node keeps a Trail of marks. History durably records the position of each peer
// and compares it with what the peer reports. Recovery, on both the rolled-back node and its peers,
// is implemented in package membership.
package rollback

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"posthouse/mesh"
)

// publishInterval is how often the end of a growing log is announced, and the peers' changed positions are saved.
const publishInterval = 10 * time.Second

// Position is the last observed progress of another node. A node that later lacks the mark, or
// reports lower counters, has been rolled back to an older copy of its disk.
type Position struct {
	// Mark is the latest mark of the node's Trail. It is zero before the first one.
	Mark Mark `json:"mark,omitzero"`
	// MarkedAt is the Unix time at which the node last announced a mark, or 0.
	MarkedAt int64 `json:"marked_at,omitempty"`
	// BootCount is the number of times the node has started.
	BootCount uint64 `json:"boots"`
	// BootNonce is the random value, in hexadecimal, that identifies the node's latest start.
	BootNonce string `json:"boot"`
	// LogEnd is the end position of the node's message log.
	LogEnd uint64 `json:"log"`
	// Incarnation increases each time the mesh readmits the node after finding that it was running on
	// an older copy of its disk.
	Incarnation uint64 `json:"incarnation,omitempty"`
}

// Status is one node's report on whether another node is running on an older copy of its disk (has
// been rolled back).
type Status struct {
	// RolledBack is true if the node is known to be running on an older copy of its disk.
	RolledBack bool `cbor:"1,keyasint"`
	// BootCount is the highest number of starts that the node in question has reported.
	BootCount uint64 `cbor:"2,keyasint"`
	// LogEnd is the highest position that the node's message log is known to have reached.
	LogEnd uint64 `cbor:"3,keyasint"`
	// Incarnation counts how often the node was readmitted after a rollback. The responding node
	// takes the value from its own copy of the company configuration.
	Incarnation uint64 `cbor:"4,keyasint"`
	// MarkedAt is Position.MarkedAt. A rolled-back node has made any later mark after its rollback.
	MarkedAt int64 `cbor:"5,keyasint,omitempty"`
}

// Deps holds the dependencies of a History. All fields are required.
type Deps struct {
	// Incarnation returns a counter that increases each time a node is readmitted after a rollback.
	// It reads this node's copy of the company configuration, and returns 0 for a node that is not in
	// it.
	Incarnation func(mesh.NodeID) uint64
	// SavePositions stores the positions and must sync them to disk before returning.
	SavePositions func(map[mesh.NodeID]Position) error
	// Peers returns the other nodes that can be asked whether a node has been rolled back.
	Peers func() []mesh.NodeID
	// QueryStatus asks peer whether the node subject has been rolled back.
	QueryStatus func(ctx context.Context, peer, subject mesh.NodeID) (Status, error)
	// LogEnd returns the end position of this node's message log.
	LogEnd func() uint64
	// OnLogGrowth is called periodically while this node's message log grows.
	OnLogGrowth func()
	// OnRollback is called when a node is found to be running on an older copy of its disk.
	OnRollback func()
	// NodeName returns a node's name for log messages.
	NodeName func(mesh.NodeID) string
	Logger   *slog.Logger
}

// History records how far each peer has progressed (see Position), in order to detect a peer that
// restarts from an older copy of its disk. It is safe for concurrent use.
type History struct {
	d Deps

	mu       sync.Mutex
	seen     map[mesh.NodeID]Position
	suspects map[mesh.NodeID]Position // the current positions of rolled-back nodes
	dirty    bool

	rechecks chan mesh.NodeID // suspects that have tried to send Raft traffic
}

// New returns a History without any positions.
func New(d Deps) *History {
	return &History{d: d, seen: map[mesh.NodeID]Position{}, suspects: map[mesh.NodeID]Position{}, rechecks: make(chan mesh.NodeID, 1)}
}

// Load adds the saved positions. It must be called before the first peer connects.
func (h *History) Load(saved map[mesh.NodeID]Position) {
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.Copy(h.seen, saved)
}

// ObserveHandshake checks a connecting node for a rollback and records the progress that it reports.
// reported.Incarnation is ignored. A rolled-back node may still connect, because it must learn of the
// rollback and reach the master. lacks is the result of SeenMark if the node's Trail does not contain
// it, and otherwise zero. An error means that the position could not be saved.
func (h *History) ObserveHandshake(id mesh.NodeID, reported Position, lacks Mark) error {
	reported.Incarnation = h.d.Incarnation(id)
	h.mu.Lock()
	old, known := h.seen[id]
	isUnknown := !known || old.Incarnation < reported.Incarnation
	isSameStart := old.BootNonce == reported.BootNonce
	isBehind := !isSameStart && (reported.BootCount <= old.BootCount || reported.LogEnd < old.LogEnd)
	hasForked := lacks != Mark{} && lacks == old.Mark // another mark is that of a former incarnation
	if !isUnknown && (isBehind || hasForked) {
		h.suspects[id] = reported
		h.mu.Unlock()
		h.d.Logger.Warn("a node is running on an older copy of its disk", "peer", h.d.NodeName(id), "lacks_mark", lacks.Seq,
			"boots", reported.BootCount, "seen_boots", old.BootCount, "log", reported.LogEnd, "seen_log", old.LogEnd)
		h.d.OnRollback()
		return nil
	}
	if !isUnknown { // handshakes can arrive out of order
		reported.LogEnd = max(reported.LogEnd, old.LogEnd)
		reported.Mark = later(old.Mark, reported.Mark)
		reported.MarkedAt = old.MarkedAt
	}
	delete(h.suspects, id)
	h.dirty = h.dirty || old != reported
	h.seen[id] = reported
	h.mu.Unlock()
	if isUnknown || !isSameStart {
		return h.save() // before anything from this start is trusted
	}
	return nil
}

func later(a, b Mark) Mark {
	if b.Seq > a.Seq {
		return b
	}
	return a
}

// SeenMark returns the latest mark that a node has announced.
func (h *History) SeenMark(id mesh.NodeID) Mark {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.seen[id].Mark
}

// ObserveMark records a mark that a node announces after its handshake.
func (h *History) ObserveMark(id mesh.NodeID, m Mark) {
	incarnation := h.d.Incarnation(id)
	h.suspectAt(id, incarnation) // ends the suspicion of a node that was readmitted
	h.mu.Lock()
	defer h.mu.Unlock()
	if now, isSuspect := h.suspects[id]; isSuspect {
		now.Mark = later(now.Mark, m)
		h.suspects[id] = now
		return
	}
	now := h.seen[id]
	now.Mark = later(now.Mark, m)
	now.MarkedAt = time.Now().Unix()
	now.Incarnation = max(now.Incarnation, incarnation) // another peer may have found a rollback that this one could not
	h.seen[id] = now
	h.dirty = true
}

// ObserveGossip records how far a node's message log has grown (logEnd), as the node announced by
// gossip. The announcement is ignored unless bootCount matches the node's recorded boot count.
func (h *History) ObserveGossip(id mesh.NodeID, bootCount, logEnd uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if s, ok := h.seen[id]; ok && s.BootCount == bootCount && logEnd > s.LogEnd {
		if _, suspect := h.suspects[id]; !suspect {
			s.LogEnd = logEnd
			h.seen[id], h.dirty = s, true
		}
	}
}

// IsRolledBack reports whether a node is known to be running on an older copy of its disk.
func (h *History) IsRolledBack(id mesh.NodeID) bool { return h.suspectAt(id, h.d.Incarnation(id)) }

// suspectAt is IsRolledBack for a node whose incarnation is known to be inc.
func (h *History) suspectAt(id mesh.NodeID, inc uint64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	now, ok := h.suspects[id]
	if ok && inc > h.seen[id].Incarnation {
		// The node has a new incarnation, so its current position is valid.
		now.Incarnation = inc
		h.seen[id], h.dirty = now, true
		delete(h.suspects, id)
		return false
	}
	return ok
}

// AnyRolledBack reports whether IsRolledBack is true for any node.
func (h *History) AnyRolledBack() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.suspects) > 0
}

// Status returns what this node knows about whether the given node was rolled back.
func (h *History) Status(id mesh.NodeID) Status {
	a := Status{RolledBack: h.IsRolledBack(id), Incarnation: h.d.Incarnation(id)}
	h.mu.Lock()
	defer h.mu.Unlock()
	a.BootCount, a.LogEnd = h.seen[id].BootCount, h.seen[id].LogEnd
	a.MarkedAt = h.seen[id].MarkedAt
	return a
}

// RequestRecheck requests a check of whether a rolled-back node has since been readmitted. Call it
// when such a node tries to send Raft traffic. It does not block; RunRechecks makes the check.
func (h *History) RequestRecheck(id mesh.NodeID) {
	select {
	case h.rechecks <- id:
	default: // the node will dial again
	}
}

// RunRechecks asks peers whether the nodes passed to RequestRecheck have been readmitted. A
// rolled-back node may have been readmitted, and may even have become master, without this node
// learning of it. RunRechecks runs until ctx is canceled.
func (h *History) RunRechecks(ctx context.Context) error {
	for {
		select {
		case id := <-h.rechecks:
			for _, m := range h.d.Peers() {
				if m == id || h.IsRolledBack(m) {
					continue
				}
				if a, err := h.d.QueryStatus(ctx, m, id); err == nil && !a.RolledBack && !h.suspectAt(id, a.Incarnation) {
					h.d.Logger.Info("a rolled-back node was readmitted", "peer", h.d.NodeName(id), "by", h.d.NodeName(m))
					break
				}
			}
		case <-ctx.Done():
			return nil
		}
		select { // limit the rate, because the suspect keeps dialing
		case <-time.After(time.Second):
		case <-ctx.Done():
			return nil
		}
	}
}

// save stores the positions if they have changed.
func (h *History) save() error {
	h.mu.Lock()
	if !h.dirty {
		h.mu.Unlock()
		return nil
	}
	h.dirty = false
	now := maps.Clone(h.seen)
	h.mu.Unlock()
	err := h.d.SavePositions(now)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.dirty = h.dirty || err != nil // try again at the next save
	return err
}

// Run periodically tells the peers how much data this node has written, and saves the amounts that the
// peers have reported. A smaller amount later reveals a rollback. It runs until ctx is canceled.
func (h *History) Run(ctx context.Context) error {
	tick := time.NewTicker(publishInterval)
	defer tick.Stop()
	told := uint64(0)
	for {
		select {
		case <-tick.C:
			if now := h.d.LogEnd(); now != told {
				told = now
				h.d.OnLogGrowth()
			}
		case <-ctx.Done():
		}
		if err := h.save(); err != nil {
			h.d.Logger.Warn("could not save peer positions", "err", err)
		}
		if ctx.Err() != nil {
			return nil
		}
	}
}
