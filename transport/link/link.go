// Package link provides authenticated, encrypted QUIC connections to the other nodes of the mesh
// over the node's single UDP socket. They carry streams for named services and datagrams for
// gossip. Where UDP fails, the same packets travel through a WebSocket (package tunnel).
//
// It maintains a permanent connection to each allowed peer (SetPeers, from the domain state),
// reports peers going up or down (Watch), and relays through a third node when a peer is not
// directly reachable. Callers see only node IDs; IP addresses stay inside this package.
//
// It does not decide membership, store data, retry streams or open sockets: it is given a
// net.PacketConn. appliance creates one Endpoint per node and passes it to gossip, election, relay
// and other users, each through its own interface. DESIGN.md describes the wire format and the
// states.
package link

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go"

	"posthouse/mesh"
	"posthouse/transport/link/repair"
	"posthouse/transport/link/tunnel"
)

// Errors that callers can test with errors.Is.
var (
	// ErrUnreachable means that there is no connection, either direct or through a third node.
	ErrUnreachable = errors.New("node is unreachable")
	// ErrNotAdmitted means that the node is not among the peers, or that it does not admit this node.
	ErrNotAdmitted = errors.New("node is not an approved member")
	// ErrNoService means that the node does not offer the service, either not yet or not in its version.
	ErrNoService = errors.New("node does not offer this service")
	// ErrBusy means that the node's backlog for the service is full, or that it has too many streams.
	ErrBusy = errors.New("node is busy")
	// ErrReset means that the peer aborted the stream.
	ErrReset = errors.New("stream was reset by the peer")
	// ErrClosed means that the endpoint is not running, or that the listener or stream was closed locally.
	ErrClosed = errors.New("link is closed")
)

// Class selects which of the connections between two nodes carries a stream.
type Class uint8

const (
	Control Class = 1 // gossip, votes, commands, headers: small and urgent
	Bulk    Class = 2 // mail and downloads: competes fairly with other traffic, and bounds the delay that it adds
	// Client is for mail client sessions and is paced like Bulk. It has its own connection because streams share a
	// flow-control window, and a client that stops reading must not block mail.
	Client Class = 3
	// Copy is for replicas, backups and other transfers that no user waits for. It yields to all other traffic but keeps
	// moving, and obeys SetCopyLimits.
	Copy Class = 4

	// Compressed may be added to the class in Dial, as in Bulk|Compressed. Both ends then compress each Write separately
	// if the line is slow enough. Write a message in as few pieces as possible, and never together
	// with another, because the compressed size would reveal what they have in common.
	Compressed Class = 0x80

	classes = Copy + 1
)

func (c Class) valid() bool { return c >= Control && c <= Copy }

// Config holds the tunable settings. Zero fields mean the defaults.
type Config struct {
	// IdleTimeout is how long a peer may be silent before its connection counts as
	// lost. Default 12 s, at least three times KeepAlive.
	IdleTimeout time.Duration
	// KeepAlive is the period of keep-alives. Default 4 s.
	KeepAlive time.Duration
	// HandshakeTimeout limits an idle handshake. Default 5 s.
	HandshakeTimeout time.Duration
	// Streams is the number of streams that a peer may have open on one connection; further ones wait at the peer.
	// Default 2,048, because user sessions last for hours.
	Streams int
	// Backlog is the number of streams of one service that may wait for Accept; further ones are refused with ErrBusy.
	// Default 256.
	Backlog int
	// Splices is the number of streams that this node forwards for others at a time. One peer may use a quarter of them.
	// Default 4,096.
	Splices int
	// Joins is the number of concurrent joins, at most two of them from one address. Default 8.
	Joins int
	// JoinLifetime is the maximum duration of a join's connection. Default 60 s.
	JoinLifetime time.Duration
}

func (c Config) withDefaults() (Config, error) {
	def := func(d *time.Duration, v time.Duration) {
		if *d == 0 {
			*d = v
		}
	}
	num := func(n *int, v int) {
		if *n == 0 {
			*n = v
		}
	}
	def(&c.IdleTimeout, 12*time.Second)
	def(&c.KeepAlive, 4*time.Second)
	def(&c.HandshakeTimeout, 5*time.Second)
	def(&c.JoinLifetime, time.Minute)
	num(&c.Streams, 2048)
	num(&c.Backlog, 256)
	num(&c.Splices, 4096)
	num(&c.Joins, 8)
	if c.KeepAlive < 0 || c.IdleTimeout < 3*c.KeepAlive {
		return c, fmt.Errorf("link: idle timeout %v must be at least three times the keep-alive %v", c.IdleTimeout, c.KeepAlive)
	}
	if c.HandshakeTimeout < 0 || c.JoinLifetime < 0 || c.Streams < 0 || c.Backlog < 0 || c.Splices < 0 || c.Joins < 0 {
		return c, errors.New("link: no setting may be negative")
	}
	return c, nil
}

// Identity is this node's key. Package mesh/identity implements it.
type Identity interface {
	Hash() mesh.KeyHash
	StatelessResetKey() [32]byte
	// ServerTLS and ClientTLS return configurations that authorize peers only by calling check, in every handshake.
	ServerTLS(check func(alpn string, peer mesh.KeyHash) error, alpns ...string) *tls.Config
	ClientTLS(check func(peer mesh.KeyHash) error, alpns ...string) *tls.Config
	Peer(tls.ConnectionState) (mesh.KeyHash, error)
}

// Facts is what a node reports about itself in the hello of each connection.
type Facts struct {
	BootCount uint64 // number of times the node has started
	LogEnd    uint64 // current end of its message log
	Lineage   []byte // opaque: lineage and generation; at most 64 bytes
	Mark      Mark   // the latest of its own history
	Seen      Mark   // the latest that it has seen of the receiver's history; not set in the argument of Meet

	// The rest is set only in the argument of Meet.
	Boot  [16]byte // a random value that changes at each start
	Lacks Mark     // this node's Seen, if the peer's history does not contain it
}

// Deps holds the dependencies of an Endpoint. Functions may be nil.
//
// Callbacks run sequentially and in order on one goroutine, except those that a hello or a
// stream calls, which run concurrently. None may block for long or wait for Run to end.
type Deps struct {
	Conn     net.PacketConn // the socket; Run uses it exclusively, and the caller closes it afterward
	Identity Identity
	Random   io.Reader // crypto/rand.Reader; read by New only
	Log      *slog.Logger
	// Tunnels carries the packets where UDP fails, or is nil. Run uses it exclusively and closes it.
	Tunnels *tunnel.Mux

	// Facts is called for each hello.
	Facts func(to mesh.NodeID) Facts
	// HasMark reports whether this node's history contains a mark.
	HasMark func(Mark) bool
	// Marked reports a mark that a peer has announced on a connection that Meet has accepted.
	Marked func(mesh.NodeID, Mark)
	// IsTrusted reports whether a peer's word that this node has a twin needs no proof.
	IsTrusted func(mesh.NodeID) bool
	// TwinMessage stores what a trusted peer has passed to SendToTwin. It may be called again with the same message.
	TwinMessage func(from mesh.NodeID, message []byte) error
	// Meet checks a peer's facts. An error, such as for a rolled-back node or another lineage, refuses the connection,
	// and its text is sent to the peer.
	Meet func(peer mesh.NodeID, its Facts) error
	// Unknown reports a key that is not admitted and that connected, or responded at a peer's address. The connection is
	// refused; once SetPeers lists the key, its next attempt succeeds.
	Unknown func(mesh.KeyHash)
	// Learned reports a new address of a peer. The caller stores it and passes it as Peer.Learned after a restart.
	Learned func(mesh.NodeID, netip.AddrPort)
}

// Peer is an admitted node.
type Peer struct {
	ID      mesh.NodeID
	Key     mesh.KeyHash
	Addrs   []netip.AddrPort // from the domain state
	Learned []netip.AddrPort // addresses of earlier connections, which are also dialed
	// HTTPSPort accepts tunnels at the same IP addresses; 0 means that none does. Host is the name to ask for there.
	HTTPSPort uint16
	Host      string
	// IsMetered trades a slower detection of the node's outages for less traffic on its line.
	IsMetered bool
}

// Event reports that a direct connection to a peer came up or went down.
type Event struct {
	Peer mesh.NodeID
	Up   bool
}

// PeerInfo is the current status of a peer.
type PeerInfo struct {
	ID        mesh.NodeID
	Connected bool           // directly
	Since     time.Time      // when Connected last changed
	Met       bool           // it has been connected since this node started
	Addr      netip.AddrPort // current or last known UDP address
	RTT       time.Duration  // smoothed; 0 when not connected
	MinRTT    time.Duration
	Via       mesh.NodeID // if not connected: a connected node that last forwarded a stream to it; forgotten after a minute unless IsMetered
	Err       string      // if not connected: the error of the last attempt
	IsMetered bool        // it is, or this node is
	Refused   bool        // if not connected: the peer does not admit this node
	// Twins is set while two machines use its key. It has their addresses, beginning with the one that was connected first.
	Twins []string
	// If it is connected through a tunnel: the reason, and the other end of the TCP connection, which may be a proxy.
	UDPFault   UDPFault
	TunnelAddr netip.AddrPort
	// The packets of the current control connection. One that packet repair has restored is not lost.
	PacketsSent, PacketsLost uint64
}

// Endpoint is a node's end of all its links. Its methods are safe for concurrent use and may be called before Run, but
// no connections exist until then.
type Endpoint struct {
	cfg    Config
	deps   Deps
	log    *slog.Logger
	nonce  [16]byte // of this boot
	codec  *codec
	repair *repair.Layer
	uplink uplink
	copies throttle // of everything that this node sends in class Copy

	seq      atomic.Uint64 // numbers the outgoing connections
	halfOpen atomic.Int64  // incoming handshakes in progress over UDP
	payloads sync.Map      // from a purpose to its *atomic.Int64; see Payloads

	hasMetered atomic.Bool // any node is metered

	datagrams chan Datagram
	joins     chan *JoinConn
	joinGate  joinGate
	notify    notifier

	// mu guards the fields below and the marked fields of peers and sessions. Only notifier.mu may be acquired under it,
	// and it is never held during I/O.
	mu           sync.Mutex
	self         mesh.NodeID
	httpsPort    uint16 // of this node
	peers        map[mesh.NodeID]*peer
	byKey        map[mesh.KeyHash]*peer
	services     map[string]*Listener
	splices      map[mesh.NodeID]int // forwarded streams, by requester
	totalSplices int                 // sum of splices
	routes       map[mesh.NodeID]routeAnswer
	copyLimits   map[mesh.NodeID]int64
	nextTurn     time.Time         // for a handshake; see takeTurn
	witnesses    map[*peer]witness // the peers that see two machines with this node's key
	lastTwins    []string          // the addresses that a trusted witness last named; nil once a peer has accepted this node again
	evidence     evidence
	wasTwin      bool            // what isTwin returned at the last event about it
	joining      bool            // a JoinListener is open
	ctx          context.Context // of Run; nil before
	wg           *sync.WaitGroup // of Run; add to it only under mu and before ctx ends
	tr           *quic.Transport
	tunneled     *quic.Transport // on Deps.Tunnels

	pastTraffic [classes]Traffic // of the connections that have ended; guarded by mu
}

// New checks cfg and prepares an Endpoint. It starts nothing.
func New(cfg Config, deps Deps) (*Endpoint, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	if deps.Conn == nil || deps.Identity == nil || deps.Random == nil {
		return nil, errors.New("link: Conn, Identity and Random are needed")
	}
	e := &Endpoint{
		cfg: cfg, deps: deps, log: deps.Log,
		peers: map[mesh.NodeID]*peer{}, byKey: map[mesh.KeyHash]*peer{}, services: map[string]*Listener{},
		splices: map[mesh.NodeID]int{}, routes: map[mesh.NodeID]routeAnswer{}, witnesses: map[*peer]witness{},
		datagrams: make(chan Datagram, datagramBacklog), joins: make(chan *JoinConn, cfg.Joins),
	}
	if e.log == nil {
		e.log = slog.New(slog.DiscardHandler)
	}
	if e.codec, err = newCodec(); err != nil {
		return nil, fmt.Errorf("link: set up compression: %w", err)
	}
	if e.repair, err = repair.New(); err != nil {
		return nil, fmt.Errorf("link: %w", err)
	}
	e.notify.signal = make(chan struct{}, 1)
	if _, err := io.ReadFull(deps.Random, e.nonce[:]); err != nil {
		return nil, fmt.Errorf("link: make boot nonce: %w", err)
	}
	return e, nil
}

// quicConfig returns the configuration for both directions and all protocols, because the listener cannot know a
// connection's purpose in advance.
func (e *Endpoint) quicConfig() *quic.Config {
	return &quic.Config{
		HandshakeIdleTimeout:  e.cfg.HandshakeTimeout,
		MaxIdleTimeout:        e.cfg.IdleTimeout,
		KeepAlivePeriod:       e.cfg.KeepAlive,
		MaxIncomingStreams:    int64(e.cfg.Streams),
		MaxIncomingUniStreams: maxUniStreams,
		EnableDatagrams:       true,
		// Packets stay at the size that every QUIC path supports (RFC 9000 section 14). A path that drops larger ones would
		// appear alive but carry no mail.
		InitialPacketSize:       1200,
		DisablePathMTUDiscovery: true,
		// These windows limit the memory that a peer can use per connection; there are few peers. The connection window
		// starts at its maximum, because it grows only as data is read and some streams may stay unread for a while. A
		// stream's window starts at 512 KiB and grows while it is read quickly.
		MaxStreamReceiveWindow:         4 << 20,
		InitialConnectionReceiveWindow: 64 << 20,
		MaxConnectionReceiveWindow:     64 << 20,
	}
}

// Limits on incoming handshakes in progress. Above validateAbove, source addresses are validated first (RFC 9000
// section 8.1.2). Above refuseAbove, new handshakes are refused.
const (
	validateAbove = 64
	refuseAbove   = 512
)

// incoming describes the handshake of an incoming connection. It is in the connection's context, under incomingKey.
type incoming struct {
	began time.Time
	done  func() // stops counting it as half-open
}

type incomingKey struct{}

// newTransport returns a QUIC transport on conn, which counts its incoming handshakes in halfOpen.
func newTransport(conn net.PacketConn, halfOpen *atomic.Int64) *quic.Transport {
	return &quic.Transport{
		Conn: conn,
		// Eight bytes keep stateless resets and stray packets from matching a connection by chance.
		ConnectionIDLength:  8,
		VerifySourceAddress: func(net.Addr) bool { return halfOpen.Load() > validateAbove },
		ConnContext: func(ctx context.Context, client *quic.ClientInfo) (context.Context, error) {
			if socket, ok := client.RemoteAddr.(*tunnel.Socket); ok && !socket.AllowHandshake() {
				return nil, ErrBusy
			}
			if halfOpen.Add(1) > refuseAbove {
				halfOpen.Add(-1)
				return nil, ErrBusy
			}
			done := sync.OnceFunc(func() { halfOpen.Add(-1) })
			context.AfterFunc(ctx, done)
			return context.WithValue(ctx, incomingKey{}, incoming{began: time.Now(), done: done}), nil
		},
	}
}

// Run serves until ctx ends, then closes every connection, waits for its goroutines and returns nil. An error means
// that the socket could not be used. Run may be called only once.
func (e *Endpoint) Run(ctx context.Context) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var wg sync.WaitGroup
	defer wg.Wait()
	e.mu.Lock()
	isSecond := e.wg != nil
	if !isSecond {
		e.wg = &wg
	}
	e.mu.Unlock()
	if isSecond {
		return errors.New("link: Run was called twice")
	}
	var listeners []*quic.Listener
	listen := func(tr *quic.Transport) error {
		ln, err := tr.Listen(e.deps.Identity.ServerTLS(e.check, alpnMesh, alpnJoin), e.listenConfig())
		listeners = append(listeners, ln)
		return err
	}
	tr := newTransport(prepareSocket(e.deps.Conn, e.repair), &e.halfOpen)
	tr.StatelessResetKey = new(quic.StatelessResetKey(e.deps.Identity.StatelessResetKey()))
	defer func() { err = errors.Join(err, tr.Close()) }()
	err = listen(tr)
	var tunneled *quic.Transport
	if err == nil && e.deps.Tunnels != nil {
		// It has no reset key, or it would give anyone the tokens that end connections over UDP (RFC 9000 section 21.11).
		tunneled = newTransport(e.deps.Tunnels, new(atomic.Int64))
		defer tunneled.Close()
		defer e.deps.Tunnels.Close() // first, to end the transport's read
		err = listen(tunneled)
	}
	if err != nil {
		return fmt.Errorf("link: listen: %w", err)
	}

	e.mu.Lock()
	e.ctx, e.tr, e.tunneled = ctx, tr, tunneled
	for _, p := range e.peers {
		e.startPeer(p)
	}
	wg.Go(func() { e.notify.run(ctx, e.deps) })
	for _, ln := range listeners {
		wg.Go(func() { e.acceptLoop(ctx, ln) })
	}
	e.mu.Unlock()

	<-ctx.Done()

	// Nothing is added to wg after this, because spawn checks ctx under mu.
	e.mu.Lock()
	var open []*session
	var spliced []*Conn
	for _, p := range e.peers {
		open = append(open, p.all()...)
		for c := range p.spliced {
			spliced = append(spliced, c)
		}
	}
	for _, l := range e.services {
		l.shut()
	}
	e.mu.Unlock()
	for _, c := range spliced {
		c.Reset()
	}
	closeAll(open, codeBye, "shutting down")
	for _, ln := range listeners {
		ln.Close()
	}
	return nil
}

// spawn runs f in a goroutine that Run waits for. It returns false without calling f if Run is not in progress.
func (e *Endpoint) spawn(f func(context.Context)) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.spawnLocked(f)
}

func (e *Endpoint) spawnLocked(f func(context.Context)) bool {
	if e.ctx == nil || e.ctx.Err() != nil {
		return false
	}
	ctx := e.ctx
	e.wg.Go(func() { f(ctx) })
	return true
}

// check authorizes the key of an incoming handshake.
func (e *Endpoint) check(alpn string, key mesh.KeyHash) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case alpn == alpnJoin && e.joining:
		return nil
	case alpn == alpnJoin:
		return errors.New("this node does not accept join requests")
	}
	return e.checkKey(key)
}

// checkKey returns an error unless the key belongs to a peer. The caller holds e.mu.
func (e *Endpoint) checkKey(key mesh.KeyHash) error {
	if e.byKey[key] == nil {
		e.notify.unknown(key)
		return ErrNotAdmitted
	}
	return nil
}

func (e *Endpoint) acceptLoop(ctx context.Context, ln *quic.Listener) {
	for {
		conn, err := ln.Accept(ctx)
		if err != nil {
			return // only when ctx ends or the listener was closed
		}
		handshake := conn.Context().Value(incomingKey{}).(incoming)
		handshake.done()
		took := time.Since(handshake.began)

		// The accept queue holds only 32 connections, so this loop must not block.
		if conn.ConnectionState().TLS.NegotiatedProtocol == alpnJoin {
			e.spawn(func(ctx context.Context) { e.acceptJoin(ctx, conn) })
		} else {
			e.spawn(func(ctx context.Context) {
				e.observeHandshake(conn, took, false)
				e.acceptMesh(ctx, conn)
			})
		}
	}
}

// jitter returns d ± spread. It only spreads load, so it needs no injected source of randomness.
func jitter(d, spread time.Duration) time.Duration {
	return d - spread + rand.N(2*spread+1)
}
