// Package gossip detects which nodes are alive by running Serf over the mesh link. Its results are
// hints, such as to dial a node now or to show it as unreachable. The domain state is the authority
// on membership, home offices and permissions.
//
// Gossip carries liveness, versions and digests, but no content. It stores nothing on disk: package
// link redials every member indefinitely and each peer is rejoined when it connects, so Serf's
// snapshot would only be a second, less accurate address list.
//
// Package appliance creates one Gossip per node, supplies the link (Network), reports membership
// and connection changes to it, and distributes its hints.
package gossip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/serf/serf"

	"posthouse/mesh"
)

// Network is the part of the link that gossip uses.
type Network interface {
	// SendDatagram sends b unreliably. It never blocks.
	SendDatagram(to mesh.NodeID, b []byte) error
	// ReceiveDatagram waits for the next datagram.
	ReceiveDatagram(context.Context) (from mesh.NodeID, b []byte, err error)
	// Dial and Accept open streams of gossip's own link service.
	Dial(ctx context.Context, to mesh.NodeID) (net.Conn, error)
	Accept(context.Context) (Stream, error)
	// Addr returns a node's constant synthetic address: a 16-byte IP address that ends in its ID, and a port.
	Addr(mesh.NodeID) net.Addr
}

// Stream is an accepted stream from an authenticated peer.
type Stream interface {
	net.Conn
	Peer() mesh.NodeID
}

// Status is a node's liveness according to gossip.
type Status string

const (
	Alive  Status = "alive"
	Failed Status = "failed" // does not respond
	Left   Status = "left"   // announced its departure
)

// Event reports a change in a node's status or tags.
type Event struct {
	Node   mesh.NodeID
	Status Status
	Tags   Tags
}

// Member is the last known status and tags of a node.
type Member = Event

// Config holds the settings that are fixed for the lifetime of a Gossip.
type Config struct {
	Self mesh.NodeID
	// Tags are the initial tags; SetTags changes them.
	Tags Tags
}

// Deps holds the dependencies of a Gossip.
type Deps struct {
	Network Network
	Log     *slog.Logger
	// Events, if not nil, is called in order from one goroutine. It must return promptly.
	Events func(Event)
	// IsMetered, if not nil, reports whether the line to a node is billed by volume, and whether the link is connected to that node.
	IsMetered func(mesh.NodeID) (isMetered, isConnected bool)
}

const (
	// Measured with five nodes: a dead node is detected within 11.7 to 15.7 s (the WAN profile needs 38 to 53 s).
	probeInterval = 2 * time.Second
	probeTimeout  = time.Second
	suspicionMult = 4
	// forever keeps failed members indefinitely. With Serf's default of 24 h, a partition of 25 h never healed by
	// itself.
	forever = 100 * 365 * 24 * time.Hour
	// tombstone is how long a node that left is remembered.
	tombstone = 24 * time.Hour
	// maxPacket limits memberlist's packets, in bytes, so that they fit in a QUIC datagram.
	maxPacket = 1100
	// joinRetry is the interval between attempts to join a peer that is connected but not yet seen as alive (its gossip
	// may not have started).
	joinRetry = 5 * time.Second
	// broadcastTimeout limits the wait for a change to be sent, but not the sending. leaveDelay is the wait after a leave
	// message, so that probes are still answered while it spreads. Leave takes up to 2*broadcastTimeout + leaveDelay.
	broadcastTimeout = time.Second
	leaveDelay       = time.Second
	streamTimeout    = 10 * time.Second
)

// Gossip runs the protocol for this node. Its methods are safe for concurrent use and do not block, except Leave.
type Gossip struct {
	cfg  Config
	deps Deps
	wake chan struct{}

	mu          sync.Mutex
	sf          *serf.Serf // non-nil only during Run
	tags        Tags
	tagsChanged bool // the tags have changed and have not been broadcast yet
	admitted    map[mesh.NodeID]bool
	up          map[mesh.NodeID]bool // peers with a link connection
	missed      map[mesh.NodeID]int  // nodes that were announced before their admission, with the remaining attempts to ask for them
	ended       bool
}

// New returns a Gossip, which does nothing until Run is called.
func New(cfg Config, deps Deps) (*Gossip, error) {
	if cfg.Self == 0 || deps.Network == nil {
		return nil, errors.New("gossip: Self and Network are needed")
	}
	if _, err := cfg.Tags.encode(); err != nil {
		return nil, fmt.Errorf("gossip: %w", err)
	}
	if deps.Log == nil {
		deps.Log = slog.New(slog.DiscardHandler)
	}
	if deps.IsMetered == nil {
		deps.IsMetered = func(mesh.NodeID) (bool, bool) { return false, false }
	}
	return &Gossip{cfg: cfg, deps: deps, tags: cfg.Tags, wake: make(chan struct{}, 1), admitted: map[mesh.NodeID]bool{},
		up: map[mesh.NodeID]bool{}, missed: map[mesh.NodeID]int{}}, nil
}

// config returns the Serf configuration.
func (g *Gossip) config(tr *transport, events chan serf.Event) (*serf.Config, error) {
	tags, err := g.Tags().encode()
	if err != nil {
		return nil, err
	}
	ml := memberlist.DefaultWANConfig()
	ml.Name = g.cfg.Self.String()
	ml.Transport = tr
	ml.UDPBufferSize = maxPacket
	ml.ProbeInterval, ml.ProbeTimeout, ml.SuspicionMult = probeInterval, probeTimeout, suspicionMult
	ml.EnableCompression = false // packets are small, and a decompressor is one more parser
	ml.TCPTimeout = streamTimeout
	ml.DisableTcpPingsForNode = func(name string) bool { // each would cost a handshake through a third node
		id, _ := mesh.ParseNodeID(name) // NotifyAlive has checked it
		isMetered, _ := g.deps.IsMetered(id)
		return isMetered
	}
	ml.DNSConfigPath = ""
	ml.Alive = g
	ml.Logger = slog.NewLogLogger(g.deps.Log.Handler(), slog.LevelDebug)
	ml.LogOutput = nil

	c := serf.DefaultConfig()
	c.NodeName = g.cfg.Self.String()
	c.Tags = tags
	c.EventCh = events
	c.MemberlistConfig = ml
	c.ReconnectTimeout, c.TombstoneTimeout = forever, tombstone
	c.BroadcastTimeout, c.LeavePropagateDelay = broadcastTimeout, leaveDelay
	// The loser of a name conflict would shut itself down. Names are NodeIDs, and
	// link binds each to one key.
	c.EnableNameConflictResolution = false
	// This must never change: nodes of different versions must decode each other's timestamps.
	c.MsgpackUseNewTimeFormat = true
	c.Logger = ml.Logger
	c.LogOutput = nil
	return c, nil
}

// Run gossips until ctx ends. It may be called once. memberlist does not wait for its last probe, which ends within
// probeInterval.
func (g *Gossip) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	tr := &transport{network: g.deps.Network, ctx: ctx, self: g.cfg.Self, packets: make(chan *memberlist.Packet, 64),
		streams: make(chan net.Conn, 8), isMetered: g.deps.IsMetered}
	events := make(chan serf.Event, 256)
	config, err := g.config(tr, events)
	if err != nil {
		return fmt.Errorf("gossip: %w", err)
	}
	sf, err := serf.Create(config)
	if err != nil {
		return fmt.Errorf("start gossip: %w", err)
	}
	g.mu.Lock()
	if g.sf != nil || g.ended {
		g.mu.Unlock()
		sf.Shutdown()
		return errors.New("gossip: Run was called twice")
	}
	g.sf = sf
	g.mu.Unlock()

	var wg sync.WaitGroup
	wg.Go(tr.receive)
	wg.Go(tr.accept)
	drained := make(chan struct{})
	var telling sync.WaitGroup
	telling.Go(func() { g.forwardEvents(drained, events) })
	wg.Go(func() { g.work(ctx, sf, tr) })
	<-ctx.Done()

	g.mu.Lock()
	g.sf, g.ended = nil, true
	g.mu.Unlock()
	err = sf.Shutdown()
	wg.Wait()
	close(drained)
	telling.Wait()
	if err != nil {
		return fmt.Errorf("stop gossip: %w", err)
	}
	return nil
}

// NotifyAlive implements memberlist.AliveDelegate. Returning an error makes memberlist ignore the message.
func (g *Gossip) NotifyAlive(n *memberlist.Node) error {
	id, err := mesh.ParseNodeID(n.Name)
	if err != nil {
		return err
	}
	g.mu.Lock()
	ok := id == g.cfg.Self || g.admitted[id]
	if ok {
		delete(g.missed, id)
	} else if len(g.missed) < maxMissed {
		g.missed[id] = missedAttempts
	}
	g.mu.Unlock()
	if !ok {
		return fmt.Errorf("node %v is not admitted", id)
	}
	// A node's only address is derived from its ID, so any other is forged or mistaken.
	if want, ok := g.deps.Network.Addr(id).(*net.TCPAddr); !ok || !want.IP.Equal(n.Addr) || want.Port != int(n.Port) {
		return fmt.Errorf("node %v claims address %v", id, n.Addr)
	}
	return nil
}

// SetAdmitted sets the members of the mesh according to the domain state. Other nodes are neither accepted nor
// reported, and are pruned once they have failed.
func (g *Gossip) SetAdmitted(nodes []mesh.NodeID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.admitted = make(map[mesh.NodeID]bool, len(nodes))
	for _, id := range nodes {
		g.admitted[id] = true
	}
	g.poke()
}

// SetPeerUp records whether the link is connected to node. A connected peer is joined repeatedly until it is seen as
// alive.
func (g *Gossip) SetPeerUp(node mesh.NodeID, up bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if up {
		g.up[node] = true
		g.poke()
	} else {
		delete(g.up, node)
	}
}

// SetTags replaces this node's tags. It fails if they are too large.
func (g *Gossip) SetTags(t Tags) error {
	if _, err := t.encode(); err != nil {
		return fmt.Errorf("gossip: %w", err)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.tags, g.tagsChanged = t, true
	g.poke()
	return nil
}

// Tags returns this node's tags. The caller must not change their map.
func (g *Gossip) Tags() Tags {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.tags
}

func (g *Gossip) poke() {
	select {
	case g.wake <- struct{}{}:
	default:
	}
}

func (g *Gossip) serf() *serf.Serf {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.sf
}

// Members returns the admitted nodes that gossip has seen, including this one, in no particular order. It returns nil
// unless Run is active.
func (g *Gossip) Members() []Member {
	sf := g.serf()
	if sf == nil {
		return nil
	}
	var all []Member
	for _, m := range sf.Members() {
		if e, ok := g.event(m); ok {
			all = append(all, e)
		}
	}
	return all
}

// RTT estimates the round-trip time to node from network coordinates. It returns false until both nodes' coordinates
// are known.
func (g *Gossip) RTT(node mesh.NodeID) (time.Duration, bool) {
	sf := g.serf()
	if sf == nil {
		return 0, false
	}
	theirs, ok := sf.GetCachedCoordinate(node.String())
	if !ok {
		return 0, false
	}
	ours, err := sf.GetCoordinate()
	if err != nil {
		return 0, false
	}
	return ours.DistanceTo(theirs), true
}

// Leave announces an intentional departure, which takes a few seconds. Cancel Run's context afterward.
func (g *Gossip) Leave() error {
	sf := g.serf()
	if sf == nil {
		return nil
	}
	if err := sf.Leave(); err != nil {
		return fmt.Errorf("leave gossip: %w", err)
	}
	return nil
}

// event converts a Serf member. It returns false for a node that is not admitted or has an unknown status.
func (g *Gossip) event(m serf.Member) (Event, bool) {
	id, err := mesh.ParseNodeID(m.Name)
	if err != nil {
		return Event{}, false
	}
	g.mu.Lock()
	ok := id == g.cfg.Self || g.admitted[id]
	g.mu.Unlock()
	e := Event{Node: id, Tags: decodeTags(m.Tags)}
	switch m.Status {
	case serf.StatusAlive:
		e.Status = Alive
	case serf.StatusFailed:
		e.Status = Failed
	case serf.StatusLeaving, serf.StatusLeft:
		e.Status = Left
	default:
		ok = false
	}
	return e, ok
}

// forwardEvents passes Serf's events to Deps.Events. Serf blocks when the channel is full, so it is drained until Serf
// has shut down.
func (g *Gossip) forwardEvents(end <-chan struct{}, events <-chan serf.Event) {
	for {
		select {
		case <-end:
			return
		case ev := <-events:
			me, ok := ev.(serf.MemberEvent)
			if !ok {
				continue // user events and queries are not used
			}
			for _, m := range me.Members {
				// Except for these two event types, the member's status already reflects the event.
				switch me.Type {
				case serf.EventMemberReap:
					continue
				case serf.EventMemberLeave:
					m.Status = serf.StatusLeft
				}
				if e, ok := g.event(m); ok && g.deps.Events != nil {
					g.deps.Events(e)
				}
			}
			if me.Type == serf.EventMemberFailed {
				g.poke() // the node may need to be pruned or rejoined
			}
		}
	}
}

// work performs the blocking operations: joining peers, broadcasting tags and pruning removed nodes.
func (g *Gossip) work(ctx context.Context, sf *serf.Serf, tr *transport) {
	// Join at least once to announce that this node is back. Until then, nodes that learned of its departure indirectly
	// still consider it gone.
	announced := false
	isDropped := false // the last broadcast of the tags
	retry := time.NewTimer(0)
	retry.Stop()
	defer retry.Stop()
	ask := time.NewTicker(joinRetry)
	defer ask.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-g.wake:
		case <-retry.C:
		case <-ask.C:
			g.askForMissed(sf)
			continue
		}
		g.mu.Lock()
		tags, retag := g.tags, g.tagsChanged
		g.tagsChanged = false
		want := make(map[mesh.NodeID]bool, len(g.up))
		for id := range g.up {
			if g.admitted[id] && id != g.cfg.Self {
				want[id] = true
			}
		}
		var forget []string
		g.mu.Unlock()
		for _, m := range sf.Members() {
			id, err := mesh.ParseNodeID(m.Name)
			if err != nil {
				continue
			}
			if m.Status == serf.StatusAlive && announced {
				delete(want, id)
			}
			g.mu.Lock()
			gone := !g.admitted[id] && id != g.cfg.Self
			g.mu.Unlock()
			if gone && m.Status == serf.StatusFailed {
				forget = append(forget, m.Name)
			}
		}
		if retag || isDropped {
			isDropped = g.announce(sf, tr, tags)
		}
		if isDropped {
			retry.Reset(broadcastTimeout)
		}
		for _, name := range forget {
			if err := sf.RemoveFailedNodePrune(name); err != nil {
				g.deps.Log.Warn("removed node not pruned yet", "peer", name, "err", err)
			}
		}
		for id := range want {
			if ctx.Err() != nil {
				return
			}
			if g.join(sf, id) {
				announced = true
			} else {
				retry.Reset(joinRetry - time.Second + rand.N(2*time.Second))
			}
		}
	}
}

// join exchanges the lists of members with a peer. Only the goroutine of work may call it: Serf holds a mutex during the
// exchange, and a second caller that waited for it would stop virtual time.
func (g *Gossip) join(sf *serf.Serf, peer mesh.NodeID) (hasJoined bool) {
	addr := g.deps.Network.Addr(peer).String()
	_, err := sf.Join([]string{peer.String() + "/" + addr}, true)
	if err != nil {
		g.deps.Log.Info("peer not joined yet", "peer", peer.String(), "err", err)
	}
	return err == nil
}
