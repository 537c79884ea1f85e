package appliance

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/delivery"
	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/transport"
	"posthouse/transport/link"
	"posthouse/transport/relay"
	"posthouse/transport/route"
)

// carriers carry mail onward: to mailboxes here, to other nodes and outside.
type carriers struct{ n *Node }

// Part takes mail from other nodes.
func (cs carriers) Part() Part {
	return Part{
		Name:     "relay",
		Services: []Service{{Name: relay.Service, Serve: cs.serveRelay, RegisterEarly: true}},
		OnPeerUp: func(id mesh.NodeID) { cs.n.relay.PeerUp(id) },
	}
}

// BuildRelay makes both ends of the relay between nodes.
func (cs carriers) BuildRelay() {
	n := cs.n
	n.relay = relay.New(relay.Deps{
		Self: n.id,
		Dial: func(ctx context.Context, to mesh.NodeID, service string) (net.Conn, error) {
			if n.rollback.IsRolledBack(to) {
				return nil, errors.New("the office is running from an older copy of its disk; mail is queued until it has resynchronized")
			}
			if n.space.Notices.Full(to) {
				return nil, errors.New("the office's disk is full; mail is queued until it reports free space")
			}
			c, err := n.link.Dial(ctx, to, service, link.Bulk)
			if err != nil {
				return nil, err
			}
			return &progressConn{Conn: c}, nil
		},
		Name:     n.nodeName,
		Member:   func(id mesh.NodeID) bool { x, ok := n.state.Node(id); return ok && x.Member() },
		Gateways: func() []mesh.NodeID { return route.Gateways(n.peers.View.Load(), n.peers.Rank) },
		IsGateway: func() bool {
			x, ok := n.state.Node(n.id)
			return ok && n.sending.Gateway(x) && !n.peers.IsRelieved()
		},
		// As for log-ins: a home is believed about its own people, a candidate about all.
		LoggedIn: func(peer mesh.NodeID, address string) bool {
			u, ok := n.state.Login(address)
			return n.candidate(peer) || ok && u.Home == peer
		},
		Home: relayHome{n}, Gateway: n.queue, NewDraft: n.journal.NewDraft, Now: n.now, Logger: n.logger("relay"),
	})
}

// progressConn is a stream on which each received byte extends the write deadline.
// Without it mail never leaves over a slow line: QUIC sends lost packets again before
// new data, so a write may block past its deadline while the peer's keep-alives show
// that bytes arrive.
type progressConn struct {
	net.Conn
	limit atomic.Int64 // how long a write may block after a byte was received, a time.Duration
}

// SetWriteDeadline implements net.Conn: it sets the write deadline. Whenever data arrives afterward,
// Read renews the deadline with the same timeout.
func (p *progressConn) SetWriteDeadline(t time.Time) error {
	p.limit.Store(int64(time.Until(t)))
	return p.Conn.SetWriteDeadline(t)
}

// Read implements net.Conn: it reads from the stream and extends the write deadline whenever data arrives.
func (p *progressConn) Read(b []byte) (int, error) {
	k, err := p.Conn.Read(b)
	if d := time.Duration(p.limit.Load()); k > 0 && d > 0 {
		p.Conn.SetWriteDeadline(time.Now().Add(d))
	}
	return k, err
}

// serveRelay answers a relay stream of another node.
func (cs carriers) serveRelay(ctx context.Context, c *link.Conn) error {
	n := cs.n
	// Who has just joined knows no office yet: mail would be put off for the
	// time that a deferral takes, while the stream is tried again at once.
	if _, here := n.state.Node(n.id); !here {
		return c.Close()
	}
	if n.rollback.IsRolledBack(c.Peer()) {
		return c.Close()
	}
	return cs.n.relay.Serve(ctx, c.Peer(), c)
}

// relayHome implements relay.Home on the mailstore.
type relayHome struct{ n *Node }

// Start implements relay.Home: it starts storing a message from another office in mailboxes at this
// office, without waiting for the disk.
func (h relayHome) Start(ctx context.Context, env transport.Envelope, rcpts []transport.Recipient, body *log.Draft,
	s *mime.Structure) (relay.Started, error) {
	if err := h.n.journal.Admit(ctx, body.Size()); err != nil {
		return nil, err
	}
	p, err := homeStore(h).StartDelivery(ctx, &mailstore.Delivery{Envelope: env, Rcpts: rcpts, Draft: body, Structure: s})
	if err != nil {
		return nil, err
	}
	return p, nil
}

// Where implements relay.Home: it returns the office that hosts a mailbox and the version number of
// that assignment, or false if the mailbox's user is unknown or deleted.
func (h relayHome) Where(m mesh.MailboxID) (mesh.NodeID, uint64, bool) { return h.n.deliveryHome(m) }

// carrier is who carries to a destination.
func (cs carriers) carrier(d transport.Destination) transport.Carrier {
	n := cs.n
	switch d.Scope {
	case transport.ScopeLocal:
		return delivery.New(delivery.Config{Name: func() string { return n.cfg.Name }, Logger: n.logger("delivery")}, homeStore{n})
	case transport.ScopeNode, transport.ScopeGateway:
		if d.Node == 0 {
			return gatewayCarrier{n}
		}
		return cs.n.relay
	case transport.ScopeOutside:
		return n.sending.carrier(d.Domain)
	}
	return nil
}

// homeStore is the mail store as deliveries use it. It creates a new user's mailbox before the
// first message is stored there.
type homeStore struct{ n *Node }

// StartDelivery implements delivery.Store: it creates any recipient mailboxes that do not exist
// yet, applies the delivery hooks and starts storing the message.
func (h homeStore) StartDelivery(ctx context.Context, d *mailstore.Delivery) (*mailstore.Pending, error) {
	for i := range d.Rcpts {
		if _, err := h.n.mailboxes.Prepare(ctx, d.Rcpts[i].Mailbox); err != nil {
			return nil, err
		}
	}
	return h.n.recall.StartDelivery(ctx, d, h.n.arrive)
}
