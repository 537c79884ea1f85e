package simtest

import (
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/quic-go/quic-go/testutils/simnet"
)

// line holds the faults of one direction between two addresses.
type line struct {
	cut   bool
	loss  float64       // 0 to 1
	extra time.Duration // added to the normal latency

	twice, late, flipped float64 // shares of packets that are duplicated, delayed by up to lateBy, or have a flipped bit
	mtu                  int     // packets with more bytes of UDP payload are dropped; 0 means no limit
}

// Quality describes the line between two offices in the absence of faults. The zero value means World.Latency and
// unlimited bandwidth.
type Quality struct {
	Latency   time.Duration // one way
	Jitter    time.Duration // maximum random extra delay per packet; packets stay in order
	Bandwidth int64         // bits per second, each way; 0 means no limit
	Loss      float64       // share of packets that are lost, 0 to 1
}

// quality is one direction of a line, with its current state.
type quality struct {
	Quality
	pipe
	last time.Time // arrival time of the most recent packet
	sent int64     // bytes so far, with IP and UDP headers
}

// pipe is the bottleneck of a line, which transmits one packet at a time.
type pipe struct {
	bandwidth int64     // bits per second; 0 means no limit
	free      time.Time // when the most recent packet has been transmitted
	rival     *rival    // nil unless the pipe is busy
}

func (p *pipe) catchUp(now time.Time) {
	if p.rival != nil {
		p.rival.catchUp(p, now)
	}
}

// full reports whether a packet that arrives at the given time is dropped.
func (p *pipe) full(at time.Time) bool {
	p.catchUp(at)
	return p.bandwidth > 0 && p.free.Sub(at) > lineBuffer
}

func (p *pipe) transmissionTime(bytes int) time.Duration {
	return time.Duration(int64(bytes) * 8 * int64(time.Second) / p.bandwidth)
}

// pass queues a packet at the given time and returns when its transmission ends.
func (p *pipe) pass(at time.Time, bytes int) time.Time {
	if p.bandwidth == 0 {
		return at
	}
	p.catchUp(at)
	return p.enqueue(at, bytes+headers)
}

func (p *pipe) enqueue(at time.Time, bytes int) time.Time {
	if p.free.After(at) {
		at = p.free
	}
	p.free = at.Add(p.transmissionTime(bytes))
	return p.free
}

// headers is the size of the IP and UDP headers, in bytes.
const headers = 28

// uplink is the state of an office's Internet connection.
type uplink struct {
	up, down pipe // with equal bandwidth
}

func (u *uplink) side(d Direction) *pipe {
	if d == Download {
		return &u.down
	}
	return &u.up
}

// lineBuffer is the longest queueing delay at a bottleneck. Further packets are dropped, as in a router with a full
// queue.
const lineBuffer = 300 * time.Millisecond

// lateBy is the maximum extra delay of a reordered packet.
const lateBy = 500 * time.Millisecond

// SetLine sets the quality of the line between two offices, in both directions.
func (w *World) SetLine(a, b string, q Quality) {
	x, y := w.Office(a).Addr, w.Office(b).Addr
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, way := range [][2]netip.Addr{{x, y}, {y, x}} {
		w.qualities[way] = &quality{Quality: q, pipe: pipe{bandwidth: q.Bandwidth}}
	}
}

// SetUplink limits an office's Internet connection to bandwidth bits per second each way, shared by its traffic with
// all other nodes. It is in series with the lines to individual offices (SetLine), and has the same buffer at both
// ends. Simulated TCP, which carries external mail and local clients, does not use it. Call it before the office
// starts.
func (w *World) SetUplink(office string, bandwidth int64) {
	w.note("%s: the Internet connection is limited to %d kbit/s", office, bandwidth/1000)
	a := w.Office(office).Addr
	w.mu.Lock()
	defer w.mu.Unlock()
	w.uplinks[a] = &uplink{up: pipe{bandwidth: bandwidth}, down: pipe{bandwidth: bandwidth}}
}

// downlink is the provider's end of an office's uplink, where incoming packets queue.
type downlink struct {
	w    *World
	link *uplink
	node simnet.PacketReceiver
}

// RecvPacket implements simnet.PacketReceiver.
func (l *downlink) RecvPacket(p simnet.Packet) {
	l.w.mu.Lock()
	lost := l.link.down.full(time.Now())
	l.w.mu.Unlock()
	if !lost {
		l.node.RecvPacket(p)
	}
}

// delay returns how long a packet takes from the provider's end to the office. simnet calls it once per packet, in
// arrival order.
func (l *downlink) delay(p simnet.Packet) time.Duration {
	l.w.mu.Lock()
	defer l.w.mu.Unlock()
	return time.Until(l.link.down.pass(time.Now(), len(p.Data)))
}

// connect attaches a UDP port of an office's machine to the network. It returns the socket, a function that lets
// packets in, and a function that detaches it.
func (o *Office) connect(port int) (socket *simnet.SimConn, open, end func()) {
	w, addr := o.w, &net.UDPAddr{IP: o.Addr.AsSlice(), Port: port}
	w.mu.Lock()
	u := w.uplinks[o.Addr]
	w.mu.Unlock()
	gate := &gate{World: w}
	near := &simnet.Simnet{Router: gate}
	if u == nil {
		socket = near.NewEndpoint(addr, simnet.NodeBiDiLinkSettings{LatencyFunc: w.latency})
		return socket, gate.open, func() { near.Close() }
	}
	land := &downlink{w: w, link: u}
	socket = near.NewEndpoint(addr, simnet.NodeBiDiLinkSettings{LatencyFunc: land.delay})
	land.node = gate.node
	far := &simnet.SimulatedLink{LatencyFunc: w.latency}
	far.AddNode(addr, land)
	gate.node = far
	far.Start()
	return socket, gate.open, func() { far.Close(); near.Close() }
}

// freePort opens a previously unused UDP port on the office's machine.
func (o *Office) freePort() net.PacketConn {
	socket, open, end := o.connect(meshPort + int(o.ports.Add(1)))
	open()
	return &port{socket, end}
}

// port is a socket that detaches from the network when it is closed.
type port struct {
	*simnet.SimConn
	end func()
}

// Close implements net.PacketConn.
func (p *port) Close() error {
	err := p.SimConn.Close()
	p.end()
	return err
}

// SendPacket implements simnet.Router. A cut line drops all packets, a lossy one a share, and a narrow one those that
// overflow its buffer.
func (w *World) SendPacket(p simnet.Packet) error {
	from := udpAddr(p.From)
	if !w.translate(&p) {
		return nil
	}
	way := [2]netip.Addr{from, udpAddr(p.To)}
	w.mu.Lock()
	l := w.lines[way]
	share := func(s float64) bool { return s > 0 && w.random.Float64() < s }
	lost := l.cut || share(l.loss) || l.mtu > 0 && len(p.Data) > l.mtu
	twice, flipped := share(l.twice), share(l.flipped)
	bit := w.random.IntN(max(1, 8*len(p.Data)))
	if q := w.qualities[way]; q != nil && !lost {
		lost = q.Loss > 0 && w.random.Float64() < q.Loss || q.full(time.Now())
	}
	if u := w.uplinks[way[0]]; u != nil && !lost {
		lost = u.up.full(time.Now())
	}
	w.mu.Unlock()
	if lost {
		return nil
	}
	if twice { // the first copy is never corrupted
		w.PerfectRouter.SendPacket(simnet.Packet{To: p.To, From: p.From, Data: slices.Clone(p.Data)})
	}
	if flipped && len(p.Data) > 0 {
		p.Data = slices.Clone(p.Data)
		p.Data[bit/8] ^= 1 << (bit % 8)
	}
	w.PerfectRouter.SendPacket(p) // dropped if there is no receiver, as on a real network
	return nil
}

// gate is the router of a new endpoint. It delivers packets only after open, because simnet registers an endpoint
// before it can receive.
type gate struct {
	*World
	addr net.Addr
	node simnet.PacketReceiver
}

// AddNode implements simnet.Router.
func (g *gate) AddNode(addr net.Addr, node simnet.PacketReceiver) { g.addr, g.node = addr, node }

func (g *gate) open() { g.World.AddNode(g.addr, g.node) }

// latency returns a packet's transit time. simnet calls it once per packet, in sending order.
func (w *World) latency(p simnet.Packet) time.Duration {
	way := [2]netip.Addr{udpAddr(p.From), udpAddr(p.To)}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sent[way[0]] += int64(len(p.Data) + headers)
	w.received[way[1]] += int64(len(p.Data) + headers)
	now := time.Now()
	sent := now
	if u := w.uplinks[way[0]]; u != nil {
		sent = u.up.pass(now, len(p.Data))
	}
	extra, q := w.lines[way].extra+w.routes[way], w.qualities[way]
	if late := w.lines[way].late; late > 0 && w.random.Float64() < late {
		return sent.Sub(now) + w.Latency + extra + time.Duration(w.random.Int64N(int64(lateBy)))
	}
	if q == nil {
		return sent.Sub(now) + w.Latency + extra
	}
	sent = q.pass(sent, len(p.Data))
	q.sent += int64(len(p.Data) + headers)
	at := sent.Add(q.Latency + extra)
	if q.Jitter > 0 {
		at = at.Add(time.Duration(w.random.Int64N(int64(q.Jitter) + 1)))
	}
	if at.Before(q.last) {
		at = q.last
	}
	q.last = at
	return at.Sub(now)
}

func udpAddr(a net.Addr) netip.Addr { return a.(*net.UDPAddr).AddrPort().Addr().Unmap() }
