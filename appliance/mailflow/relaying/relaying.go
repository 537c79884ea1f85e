// Package relaying connects both ends of transport/relay, which carries mail between offices, to this node: it decides
// which offices may be dialed and trusted, and hands arriving mail to the mail store or the queue.
package relaying

import (
	"context"
	"errors"
	"slices"

	"posthouse/appliance/core/part"
	"posthouse/appliance/mailflow/officemail"
	"posthouse/appliance/mailflow/relaying/branchrate"
	"posthouse/appliance/mailflow/routing"
	"posthouse/mailstore"
	"posthouse/mailstore/delivery"
	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/link"
	"posthouse/transport/relay"
)

// Deps holds what a Service needs from other features.
type Deps struct {
	// Store delivers to the mailboxes at this office.
	Store delivery.Store
	// IsRolledBack reports whether an office is running from an older copy of its disk.
	IsRolledBack func(mesh.NodeID) bool
	// IsTooOld reports whether an office is running a version below domain.MinLevel.
	IsTooOld func(mesh.NodeID) bool
	// IsDiskFull reports whether an office has announced that its disk is full.
	IsDiskFull func(mesh.NodeID) bool
	// Disk is documented in relay.Deps.
	Disk func() context.Context
	// CheckAuthor defers a message whose author has lost her access, until its office has applied that change.
	CheckAuthor func(env *transport.Envelope, senderIndex uint64) *transport.Fault
	// Senders is documented in relay.Deps.
	Senders relay.Senders
	// Confirm is documented in relay.Deps.
	Confirm func(context.Context, mesh.NodeID)
	// Gateways returns the offices to which external mail is offered, the best first.
	Gateways func() []mesh.NodeID
	// IsGateway reports whether this office takes external mail from other offices now.
	IsGateway func() bool
	// BranchLimit is the limit of branchrate.New.
	BranchLimit func() int
}

// Service relays mail to and from other offices.
type Service struct {
	h     part.Host
	d     Deps
	relay *relay.Relay
	meter *branchrate.Meter
}

// New returns a Service. Open must be called before its Part runs.
func New(h part.Host, d Deps) *Service {
	return &Service{h: h, d: d, meter: branchrate.New(h, d.BranchLimit)}
}

// Part returns the service that takes mail from other offices.
func (s *Service) Part() part.Part {
	service := part.Service{Name: relay.Service, Serve: s.serve, RegisterEarly: true, AdmitsUnverified: true}
	return part.Part{
		Name:       "relay",
		Services:   []part.Service{service},
		OnPeerUp:   func(id mesh.NodeID) { s.relay.PeerUp(id) },
		Conditions: s.meter.Conditions,
	}
}

// Open creates and returns the relay. The node's ID must be known, and its store open.
func (s *Service) Open() *relay.Relay {
	h, state := s.h, s.h.Company.State()
	s.meter.Gateway = h.Store.Queue()
	s.relay = relay.New(relay.Deps{Self: h.Offices.Self(), Dial: s.dial, Name: state.NodeName, Gateways: s.d.Gateways,
		IsGateway: s.d.IsGateway,
		Member: func(id mesh.NodeID) bool {
			_, isKnown := state.Node(id)
			return isKnown
		},
		// As with sign-ins, a home is trusted for its own users, and a master candidate for all users.
		LoggedIn: func(peer mesh.NodeID, address string) bool {
			u, ok := state.Login(address)
			return h.Offices.IsCandidate(peer) || ok && u.Home == peer
		},
		StateIndex: func() uint64 {
			index, _ := state.Applied()
			return index
		},
		Admit: s.admit, Senders: s.d.Senders, Confirm: s.d.Confirm,
		Home: home{s}, Gateway: s.meter, NewDraft: h.Store.Journal().NewDraft, Disk: s.d.Disk, Now: h.Now, Logger: h.Log})
	return s.relay
}

func (s *Service) dial(ctx context.Context, to mesh.NodeID, service string) (relay.Conn, error) {
	if s.d.IsRolledBack(to) {
		return nil, errors.New("the office is running from an older copy of its disk; mail is queued until it has resynchronized")
	}
	if s.d.IsTooOld(to) {
		return nil, errors.New("the office runs a version older than 1.6 and must be updated; mail is queued until then")
	}
	if s.d.IsDiskFull(to) {
		return nil, errors.New("the office's disk is full; mail is queued until it reports free space")
	}
	c, err := s.h.Offices.Dial(ctx, to, service, link.Bulk|link.Compressed)
	if err != nil {
		return nil, err
	}
	return c, nil
}

func (s *Service) serve(ctx context.Context, c *link.Conn) error {
	// A node that has just joined knows no offices yet. A closed stream is retried at once, whereas deferred mail waits.
	_, isKnown := s.h.Company.State().Node(s.h.Offices.Self())
	if !isKnown || s.d.IsRolledBack(c.Peer()) || s.d.IsTooOld(c.Peer()) {
		return c.Close()
	}
	return s.relay.Serve(ctx, c.Peer(), c)
}

// admit implements relay.Deps.Admit. An unverified office has no users, so it reaches only the postmaster. Its other mail
// waits for the verification.
func (s *Service) admit(o relay.Offer) *transport.Fault {
	state := s.h.Company.State()
	if !state.IsUnverified(o.Peer) || s.areAllPostmasters(o.Recipients) {
		return s.d.CheckAuthor(o.Envelope, o.StateIndex)
	}
	return transport.Faultf(450, "4.7.1", "The code of %s has not been compared yet, so it can write only to the postmaster",
		state.NodeName(o.Peer))
}

func (s *Service) areAllPostmasters(recipients []transport.Recipient) bool {
	address, err := mesh.ParseAddress(officemail.Postmaster(s.h))
	if err != nil {
		return false
	}
	postmasters := s.h.Company.State().Resolve(address).Recipients

	for _, to := range recipients {
		isPostmaster := func(p domain.Recipient) bool { return !p.Mailbox.IsZero() && p.Mailbox == to.Mailbox }
		if !slices.ContainsFunc(postmasters, isPostmaster) {
			return false
		}
	}
	return true
}

// home implements relay.Home.
type home struct{ s *Service }

// Start starts storing a message from another office in mailboxes at this office, without waiting for the disk.
func (h home) Start(ctx context.Context, env transport.Envelope, rcpts []transport.Recipient, body *log.Draft,
	structure *mime.Structure) (relay.Started, error) {
	if err := h.s.h.Store.Journal().Admit(ctx, body.Size()); err != nil {
		return nil, err
	}
	p, err := h.s.d.Store.StartDelivery(ctx, &mailstore.Delivery{Envelope: env, Rcpts: rcpts, Draft: body, Structure: structure})
	if err != nil {
		return nil, err
	}
	return p, nil
}

// Where returns a mailbox's routing.DeliveryHome.
func (h home) Where(m mesh.MailboxID) (mesh.NodeID, uint64, bool) {
	return routing.DeliveryHome(h.s.h.Company.State(), m)
}
