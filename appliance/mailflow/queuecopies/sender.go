package queuecopies

import (
	"cmp"
	"context"
	"io"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/iolock"
	"posthouse/transport"
	"posthouse/transport/link"
	"posthouse/transport/queue"
)

const (
	// gatherTime is how long changes are collected before a round. Most mail is delivered by then, and costs one lookup.
	gatherTime = 2 * time.Second
	// retryTime is the interval for mail that has found no holder, and the longest pause after a failed round.
	retryTime = time.Minute
	// comparisonInterval is the time between comparisons with a holder that has copies, if nothing else causes one.
	comparisonInterval = 24 * time.Hour
)

// message is what the origin remembers of a message that has or needs a copy. Nothing of it is stored.
type message struct {
	id        transport.MessageID
	sizeBytes int64
	digest    uint64 // 0 once it has no recipients to protect

	isStalled, isOffered, isQuarantined bool
	queuedLegs                          int

	holder mesh.NodeID // 0 if it has no copy
	copied uint64      // the digest of the copy
	retry  backoff     // after it was refused or could not be sent
}

func (m *message) needsCopy() bool { return m.holder == 0 && m.isStalled }

// backoff is a delay that doubles with each failure.
type backoff struct {
	delay time.Duration
	until time.Time
}

func (b *backoff) fail(least, most time.Duration) {
	b.delay = min(max(2*b.delay, least), most)
	b.until = time.Now().Add(b.delay)
}

func (b *backoff) isOver() bool { return !time.Now().Before(b.until) }

// peer is what the origin remembers of a possible holder.
type peer struct {
	comparedAt time.Time // zero if a comparison is due
	retry      backoff
}

// sender keeps the copies of this office's waiting mail up to date.
type sender struct {
	h    part.Host
	d    Deps
	open func(context.Context, mesh.NodeID, link.Class) (io.ReadWriteCloser, error)
	wake task.Signal

	peers map[mesh.NodeID]*peer // used only by step

	reconnected      sync.Map // the offices, by mesh.NodeID, that step has not seen since
	haveNodesChanged atomic.Bool

	mu       iolock.Mutex
	messages map[queue.ID]*message // nil while replicas are off
}

func newSender(h part.Host, d Deps) *sender {
	s := &sender{h: h, d: d, peers: map[mesh.NodeID]*peer{}}
	s.open = s.dial
	return s
}

func (s *sender) onPeerUp(id mesh.NodeID) {
	s.reconnected.Store(id, true)
	s.wake.Notify()
}

func (s *sender) onChange(c domain.Change) {
	if c.Parts&domain.Nodes != 0 || s.d.Replicas.IsLost(s.h.Offices.Self()) {
		s.haveNodesChanged.Store(true)
	}
	s.wake.Notify()
}

// step brings the holders' copies up to date, and then sends the missing ones.
func (s *sender) step(ctx context.Context) (time.Duration, error) {
	if !s.d.Replicas.AreOn() {
		return task.UntilWoken, s.stop()
	}
	select {
	case <-time.After(gatherTime):
	case <-ctx.Done():
		return 0, nil
	}

	for {
		holders := s.holders()
		if err := s.prepare(ctx, holders); err != nil {
			return 0, err
		}
		if s.h.Gate.Check() != nil { // a clone must not release what its original has copied
			return retryTime, nil
		}

		// The comparisons come first, because they find the copies that exist.
		for _, id := range holders {
			if s.needsRound(id) {
				s.tryRound(ctx, id, false)
			}
		}
		hasCopied := slices.ContainsFunc(holders, func(id mesh.NodeID) bool {
			return s.any(func(m *message) bool { return m.needsCopy() && m.retry.isOver() }) && s.tryRound(ctx, id, true)
		})
		if !hasCopied {
			return s.nextDelay(holders), nil
		}
	}
}

func (s *sender) stop() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.messages = nil
	clear(s.peers)
	return s.h.Store.Queue().Watch(nil)
}

// holders returns the offices that may store copies for this one, the best first. They need not be reachable.
func (s *sender) holders() (ids []mesh.NodeID) {
	state := s.h.Company.State()
	self := s.h.Offices.Self()
	if s.d.Replicas.IsLost(self) { // they have taken over their copies
		return nil
	}
	for _, x := range state.Members() {
		if x.ID != self && placement.CanKeepCopies(state, x) && !s.d.Replicas.IsLost(x.ID) {
			ids = append(ids, x.ID)
		}
	}

	rank := func(id mesh.NodeID) int {
		member, _ := s.h.Offices.View().Member(id)
		switch {
		case member.Maintenance:
			return 2
		case id == s.d.Replicas.PlaceOf(self):
			return 0
		}
		return 1
	}
	slices.SortStableFunc(ids, func(a, b mesh.NodeID) int { return cmp.Compare(rank(a), rank(b)) })
	return ids
}

// prepare reads the queue's changes, forgets the copies at former holders, and decides which comparisons are due.
func (s *sender) prepare(ctx context.Context, holders []mesh.NodeID) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.messages == nil {
		if err := s.h.Store.Queue().Watch(s.wake.Notify); err != nil {
			return err
		}
		s.messages = map[queue.ID]*message{}
	}
	if err := s.refresh(ctx); err != nil {
		return err
	}

	hasCopies := map[mesh.NodeID]bool{}
	for id, m := range s.messages {
		if !slices.Contains(holders, m.holder) {
			m.holder = 0
		}
		hasCopies[m.holder] = true
		if m.holder == 0 && !m.isStalled && !m.isOffered {
			delete(s.messages, id)
		}
	}

	maps.DeleteFunc(s.peers, func(id mesh.NodeID, _ *peer) bool { return !slices.Contains(holders, id) })
	haveNodesChanged := s.haveNodesChanged.Swap(false)
	for _, id := range holders {
		_, hasReconnected := s.reconnected.LoadAndDelete(id)
		p := s.peers[id]
		if p == nil || hasReconnected {
			s.peers[id] = new(peer)
		} else if hasCopies[id] && (haveNodesChanged || time.Since(p.comparedAt) >= comparisonInterval) {
			p.comparedAt = time.Time{}
		}
	}
	return nil
}

// refresh applies the queue's changes to messages. The caller holds s.mu.
func (s *sender) refresh(ctx context.Context) error {
	ids, err := s.h.Store.Queue().Changed(ctx)
	for i := 0; i < len(ids) && err == nil; i++ {
		_, err = s.observe(ids[i])
	}
	return err
}

// observe updates messages for one message of the queue. The caller holds s.mu.
func (s *sender) observe(id queue.ID) (*queue.Pending, error) {
	p, err := s.h.Store.Queue().Inspect(id)
	if err != nil {
		return nil, err
	}
	m := s.messages[id]
	if m == nil && p.Envelope.ID.IsZero() {
		return p, nil
	}
	if m == nil {
		m = &message{id: p.Envelope.ID, sizeBytes: p.SizeBytes}
		s.messages[id] = m
	}

	m.digest = digestOf(id, &p.Transfer)
	m.isStalled = p.IsStalled
	m.isOffered = p.IsOffered
	m.isQuarantined = p.Quarantine != ""
	m.queuedLegs = p.QueuedLegs
	return p, nil
}

// any reports whether a message matches.
func (s *sender) any(matches func(*message) bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range s.messages {
		if matches(m) {
			return true
		}
	}
	return false
}

// needsRound reports whether the copies at a holder are outdated, or may be.
func (s *sender) needsRound(id mesh.NodeID) bool {
	return s.peers[id].comparedAt.IsZero() || s.any(func(m *message) bool { return m.holder == id && m.copied != m.digest })
}

// tryRound runs a round if the holder is available, and reports whether it has sent new copies.
func (s *sender) tryRound(ctx context.Context, id mesh.NodeID, sendsNew bool) (hasCopied bool) {
	p := s.peers[id]
	if !p.retry.isOver() || !s.h.Offices.IsReachable(id) || ctx.Err() != nil {
		return false
	}

	r := &round{sender: s, holder: id, sendsNew: sendsNew}
	if err := r.run(ctx); err != nil {
		s.h.Log.Debug("cannot update the copies of waiting mail", "peer", id.String(), "err", err)
		p.comparedAt = time.Time{}
		p.retry.fail(gatherTime, retryTime)
		return false
	}
	*p = peer{comparedAt: time.Now()}
	return r.added > 0
}

// nextDelay returns the time until work that no event will announce.
func (s *sender) nextDelay(holders []mesh.NodeID) time.Duration {
	next := task.UntilWoken
	if s.any(func(m *message) bool { return m.holder != 0 }) {
		next = comparisonInterval
	}
	needsCopy := s.any((*message).needsCopy)
	for _, id := range holders {
		p := s.peers[id]
		switch {
		case !needsCopy && !s.needsRound(id):
		case p.retry.isOver() || !s.h.Offices.IsReachable(id): // no event announces a connection through a third office
			next = min(next, retryTime)
		default:
			next = min(next, time.Until(p.retry.until))
		}
	}
	return next
}

func (s *sender) countProtected(ctx context.Context) (queued, quarantined int, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.messages == nil {
		return 0, 0, nil
	}
	if err := s.refresh(ctx); err != nil {
		return 0, 0, err
	}

	for _, m := range s.messages {
		if m.holder == 0 && !m.isOffered {
			continue
		}
		queued += m.queuedLegs
		if m.isQuarantined {
			quarantined++
		}
	}
	return queued, quarantined, nil
}

func (s *sender) hasReachableCopies() bool {
	return s.any(func(m *message) bool { return m.holder != 0 && s.h.Offices.IsReachable(m.holder) })
}
