// Package queuecopies keeps a second copy of the mail that waits in an office's queue or quarantine, while replicas are on.
//
// The office that has the message is its origin, and the master candidate that stores the copy is its holder. A copy stays
// outside the holder's queue until the origin is lost. Package resend protects mail that has left the queue. DESIGN.md
// describes the protocol and the failure cases.
package queuecopies

import (
	"context"
	"fmt"
	"io"
	"time"

	"posthouse/appliance/core/part"
	peers "posthouse/appliance/core/peer"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/link"
	"posthouse/transport/relay"
)

// stallTimeout ends a stream on which nothing moves. Copies yield to all other traffic, so it is long.
const stallTimeout = 2 * time.Minute

// Replicas describes the company's replicas.
type Replicas interface {
	// AreOn reports whether replicas are on.
	AreOn() bool
	// PlaceOf returns the office that stores the replicas of another one, or 0.
	PlaceOf(mesh.NodeID) mesh.NodeID
	// IsLost reports whether an office was failed over and has not returned.
	IsLost(mesh.NodeID) bool
}

// Trail is this office's history; see rollback.Trail.
type Trail interface {
	Extend(context.Context) (link.Mark, error)
	Contains(link.Mark) bool
}

// Deps holds what a Service needs from other features.
type Deps struct {
	Replicas Replicas
	Trail    func() Trail
	// IsCurrent reports whether the master has recently confirmed that this office's domain state is up to date.
	IsCurrent func() bool
	// Vet is relay.Relay.Vet.
	Vet func(mesh.NodeID, *transport.Envelope, []transport.Recipient) *transport.Fault
	// Senders checks a copy as its origin's mail when it is taken over.
	Senders relay.Senders
	// IsStolen reports whether a machine of an office has been reported stolen.
	IsStolen func(*domain.Machine, *domain.Node) bool
	// FollowsWithdrawal reports whether a message was submitted after its author's access had been withdrawn.
	FollowsWithdrawal func(*domain.Machine, *transport.Envelope) bool
}

// Service has both roles. It is safe for concurrent use.
type Service struct {
	sender *sender
	holder *holder
}

// New returns a Service. It starts no goroutines.
func New(h part.Host, d Deps) *Service {
	return &Service{sender: newSender(h, d), holder: newHolder(h, d)}
}

// Part returns the service for other offices, and the background work.
func (s *Service) Part() part.Part {
	return part.Part{
		Name:           "queuecopies",
		RegisterData:   func() { s.holder.store = Register(s.holder.h.Store.Journal()) },
		Services:       []part.Service{{Name: service, Serve: s.serve}},
		RemovalBlocker: s.removalBlocker,
		OnPeerUp: func(id mesh.NodeID) {
			s.sender.onPeerUp(id)
			s.holder.wake.Notify()
		},
		OnChange: func(c domain.Change) {
			if c.Parts&(domain.Nodes|domain.Values) != 0 {
				s.sender.onChange(c)
				s.holder.wake.Notify()
			}
		},
		Tasks: []task.Task{
			{Name: "copying of waiting mail", Wake: &s.sender.wake, Step: s.sender.step},
			{Name: "takeover of waiting mail", Wake: &s.holder.wake, Step: s.holder.step},
		},
	}
}

func (s *Service) serve(ctx context.Context, c *link.Conn) error {
	c.SetStallTimeout(stallTimeout)
	return s.holder.serve(ctx, c.Peer(), c)
}

// dial opens a stream to a holder.
func (s *sender) dial(ctx context.Context, to mesh.NodeID, class link.Class) (io.ReadWriteCloser, error) {
	c, err := s.h.Offices.Dial(ctx, to, service, class|link.Compressed)
	if err != nil {
		return nil, err
	}
	c.SetStallTimeout(stallTimeout)
	return c, nil
}

// CountProtected returns how many of this office's queued and quarantined messages are at another office too. Like the
// queue, it counts a queued message once for each destination.
func (s *Service) CountProtected(ctx context.Context) (queued, quarantined int, err error) {
	return s.sender.countProtected(ctx)
}

// Copied returns the IDs of this office's messages of which a holder has confirmed a current copy.
func (s *Service) Copied() map[transport.MessageID]bool {
	s.sender.mu.Lock()
	defer s.sender.mu.Unlock()
	ids := map[transport.MessageID]bool{}
	for _, m := range s.sender.messages {
		if m.holder != 0 && m.copied == m.digest {
			ids[m.id] = true
		}
	}
	return ids
}

// removalBlocker keeps this office in the mesh while a holder would take over mail that has ended here, or while this office
// has the only reachable copy of another one's.
func (s *Service) removalBlocker(ctx context.Context, office mesh.NodeID) (string, error) {
	h := s.holder.h
	if office != h.Offices.Self() {
		return "", nil
	}
	if s.sender.hasReachableCopies() {
		s.sender.wake.Notify()
		return "copies of its waiting mail at other offices", nil
	}

	origins, err := s.holder.store.origins()
	for id, o := range origins {
		if o.Waiting > 0 && !peers.Responds(ctx, h.Offices, id) {
			return fmt.Sprintf("copies of the waiting mail of %s", h.Company.State().NodeName(id)), nil
		}
	}
	return "", err
}
