package membership

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/cluster/maintenance"
	"posthouse/appliance/data/replicas"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/election"
	"posthouse/mesh/gossip"
	"posthouse/transport"
	"posthouse/transport/link"
	"posthouse/transport/route"
)

// Peers is who belongs to the mesh and can be reached: what link and gossip are told,
// and what they say.
type Peers struct {
	cl             *Cluster
	gossip         *gossip.Gossip
	gossipListener *link.Listener
	Changed        chan struct{} // a token: the link has to be told who belongs to the mesh

	Phase   atomic.Pointer[mesh.State] // of this node
	Leaving atomic.Bool                // the node stops because it was asked to
	View    atomic.Pointer[mesh.View]
	settled atomic.Bool // it has run for settleTime, or has reached a master
	// viewing is held while a view is made; nothing under it waits.
	viewing sync.Mutex
	// admitting is held while the link is told who belongs to the mesh: an older list
	// must not replace a newer one.
	admitting sync.Mutex
}

func (ps *Peers) SetPhase(s mesh.State) {
	ps.Phase.Store(&s)
	ps.PublishTags()
	ps.cl.Lifecycle.Changes.Send()
}

// run keeps the link's peers as the domain state has them. Nothing waits for
// DNS: it is down where the line is cut.
func (ps *Peers) run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	known := map[string][]netip.AddrPort{} // what each peer's name meant when it was last found
	found := make(chan map[string][]netip.AddrPort, 1)
	looking := false
	settled := time.After(settleTime) // until then who leads may be unknown because of the start alone
	asked := map[string]bool{}        // in the last look-up, of those that are still away
	var again <-chan time.Time        // when names are looked up again; link dials by itself
	last := ""
	for {
		names, away := ps.setPeers(known)
		ps.RefreshView()
		if key := ps.routeKey(); key != last {
			last = key
			ps.cl.Store.Queue().Reroute()
		}
		// A name is asked when its node goes away, and then again and again: the node may have
		// another address, and the DNS may hear of that later.
		maps.DeleteFunc(asked, func(name string, _ bool) bool { return !slices.Contains(away, name) })
		if !looking && slices.ContainsFunc(away, func(name string) bool { return !asked[name] }) {
			looking, again = true, nil
			for _, name := range away {
				asked[name] = true
			}
			wg.Go(func() { found <- ps.lookUp(ctx, away) })
		}
		select {
		case <-ps.Changed:
		case f := <-found:
			looking, again = false, time.After(lookupInterval)
			maps.Copy(known, f)
			maps.DeleteFunc(known, func(name string, _ []netip.AddrPort) bool { return !slices.Contains(names, name) })
		case <-settled:
			ps.settled.Store(true)
		case <-again:
			again = nil
			clear(asked)
		case <-ctx.Done():
			return nil
		}
	}
}

const (
	lookupInterval = 30 * time.Second
	lookupLimit    = 5 * time.Second
	maxLookups     = 32 // at once
	settleTime     = 30 * time.Second
)

// setPeers hands the admitted nodes to the link, their names as they are known. It
// returns the names, and which of them belong to nodes that are not connected.
func (ps *Peers) setPeers(known map[string][]netip.AddrPort) (names, away []string) {
	cl := ps.cl
	connected := map[mesh.NodeID]bool{cl.id(): true} // this one looks for itself nowhere
	for _, p := range cl.Link.Peers() {
		connected[p.ID] = p.Connected
	}
	ps.admitting.Lock()
	defer ps.admitting.Unlock()
	rec := cl.Record.Get()
	var peers []link.Peer
	add := func(id mesh.NodeID, key mesh.KeyHash, addrs []string) {
		p := link.Peer{ID: id, Key: key}
		for _, a := range addrs {
			if at, err := netip.ParseAddrPort(a); err == nil {
				p.Addrs = append(p.Addrs, at)
				continue
			}
			p.Addrs = append(p.Addrs, known[a]...)
			names = append(names, a)
			if !connected[id] {
				away = append(away, a)
			}
		}
		if at, ok := rec.LearnedAddresses[id]; ok {
			p.Learned = []netip.AddrPort{at}
		}
		peers = append(peers, p)
	}
	nodes := cl.state.Nodes() // once: it may grow meanwhile
	among := func(id mesh.NodeID) int {
		return slices.IndexFunc(nodes, func(x *domain.Node) bool { return x.ID == id })
	}
	here := among(cl.id())
	if here >= 0 && nodes[here].Key != cl.Key.Hash() {
		here = -1 // it was revoked and has joined again: the copy is older than that
	}
	if here >= 0 && !nodes[here].Member() {
		ps.setAdmitted(nil)
		cl.Peers.SetPhase(mesh.Left)
		cl.Alerts.Set(cl.d.RevokedCondition)
		return nil, nil
	}
	told := cl.Members.fetchedMembers() // newer than the copy here
	for _, p := range told {
		add(p.ID, p.Key, p.Addresses)
	}
	for _, x := range nodes {
		if x.Member() && !slices.ContainsFunc(told, func(p join.Peer) bool { return p.ID == x.ID }) {
			add(x.ID, x.Key, dialAddresses(x))
		}
	}
	if here < 0 { // the copy grows command by command: those that the join told of come in later
		for _, p := range rec.Peers {
			if among(p.ID) < 0 {
				add(p.ID, p.Key, p.Addresses)
			}
		}
	}
	ps.setAdmitted(peers)
	return names, away
}

// setAdmitted tells link and gossip who belongs to the mesh.
func (ps *Peers) setAdmitted(peers []link.Peer) {
	ps.cl.Link.SetPeers(ps.cl.id(), peers)
	ids := make([]mesh.NodeID, len(peers))
	for i, p := range peers {
		ids[i] = p.ID
	}
	ps.gossip.SetAdmitted(ids)
}

// lookUp asks for what names, as host:port, mean now, all at once. Those that are
// not found are left out.
func (ps *Peers) lookUp(ctx context.Context, names []string) map[string][]netip.AddrPort {
	ctx, cancel := context.WithTimeout(ctx, lookupLimit)
	defer cancel()
	var mu sync.Mutex
	out := map[string][]netip.AddrPort{}
	var wg sync.WaitGroup
	slots := make(chan struct{}, maxLookups)
	for _, name := range names {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			host, port, err := net.SplitHostPort(name)
			if err != nil {
				return
			}
			p, err := strconv.ParseUint(port, 10, 16)
			if err != nil {
				return
			}
			found, err := ps.cl.Env.SearchResolver.LookupNetIP(ctx, "ip", host)
			if err != nil || len(found) == 0 {
				return
			}
			var at []netip.AddrPort
			for _, a := range found {
				at = append(at, netip.AddrPortFrom(a.Unmap(), uint16(p)))
			}
			mu.Lock()
			defer mu.Unlock()
			out[name] = at
		})
	}
	wg.Wait()
	return out
}

// routeKey changes when mail may have to go another way.
func (ps *Peers) routeKey() string {
	var b bytes.Buffer
	v := ps.View.Load()
	fmt.Fprintf(&b, "%x %d %v;", uint64(v.Master), v.Authority.Generation, v.Starting)
	for _, m := range v.Members {
		fmt.Fprintf(&b, "%x %v %v %v %v;", uint64(m.ID), m.Gateway, m.Outbound, m.State, m.Offline)
	}
	for _, u := range ps.cl.state.Users() {
		if u.HomeVersion > 1 {
			fmt.Fprintf(&b, "%x %d;", u.Mailbox[:4], u.HomeVersion)
		}
	}
	return b.String()
}

// RefreshView publishes how this node sees the mesh, and wakes whoever waits for news if that
// has changed: reading the status comes by here, and must not wake its own reader.
func (ps *Peers) RefreshView() {
	cl := ps.cl
	ps.viewing.Lock() // or an older picture could replace a newer one
	defer ps.viewing.Unlock()
	v := &mesh.View{Self: cl.id()}
	var es election.State
	if e := cl.Elections.Election(); e != nil {
		es = e.State()
		v.Master, v.Authority = es.Master, es.Authority
	}
	linked := map[mesh.NodeID]link.PeerInfo{}
	for _, p := range cl.Link.Peers() {
		linked[p.ID] = p
	}
	old, said := ps.View.Load(), ps.gossipMembers()
	for _, x := range cl.state.Members() {
		m := mesh.Member{ID: x.ID, Name: x.Name, Host: x.Host, Gateway: ps.cl.d.Sending.Gateway(x), Outbound: ps.cl.d.Sending.Outbound(x.ID),
			Version: x.Version, Role: mesh.RoleMember, Maintenance: maintenance.IsOn(cl.state, x.ID)}
		g := said[x.ID]
		if g.Tags.Version != "" {
			m.Version = g.Tags.Version
		}
		m.Offline = g.Tags.Digests[digestOffline] != 0
		switch p := linked[x.ID]; {
		case x.ID == cl.id():
			m.State, m.Version, m.Offline = *cl.Peers.Phase.Load(), cl.version, cl.d.IsInternetDown()
		case p.Connected:
			m.State, m.RTT = reportedState(g), p.RTT
		case g.Status == gossip.Left:
			m.State = mesh.Left
		case g.Status == gossip.Alive && p.Via != 0:
			m.State = reportedState(g)
			m.RTT, _ = ps.gossip.RTT(x.ID)
		default:
			m.State = mesh.Unreachable
		}
		switch {
		case x.ID == es.Master:
			m.Role = mesh.RoleMaster
		case slices.Contains(es.Voters, x.ID):
			m.Role = mesh.RoleVoter
		}
		m.Since = time.Now().UTC()
		if was, ok := old.Member(x.ID); ok && was.State == m.State {
			m.Since = was.Since
		}
		v.Members = append(v.Members, m)
	}
	relieveGateways(v.Members)
	if master, ok := v.Member(v.Master); ok && (master.ID == cl.id() || master.State == mesh.Serving) {
		ps.settled.Store(true)
	}
	v.Starting = !ps.settled.Load()
	ps.View.Store(v)
	if !sameView(old, v) {
		cl.Lifecycle.Changes.Send()
	}
}

// sameView reports whether two views differ in round trips at most.
func sameView(a, b *mesh.View) bool {
	return a.Self == b.Self && a.Master == b.Master && a.Authority == b.Authority && a.Starting == b.Starting &&
		slices.EqualFunc(a.Members, b.Members, func(x, y mesh.Member) bool {
			x.RTT = y.RTT
			return x == y
		})
}

// reportedState is how a node that can be reached describes itself.
func reportedState(g gossip.Member) mesh.State {
	if g.Status == gossip.Alive && g.Tags.State == mesh.Draining {
		return mesh.Draining
	}
	return mesh.Serving
}

func (ps *Peers) IsReachable(id mesh.NodeID) bool {
	for _, p := range ps.cl.Link.Peers() {
		if p.ID == id {
			return p.Connected || p.Via != 0
		}
	}
	return id == ps.cl.id()
}

// IsRevoked reports whether this node was revoked: its copy of the domain state
// says so, or the candidates, which no longer talk to it.
func (ps *Peers) IsRevoked() bool { return *ps.Phase.Load() == mesh.Left || ps.IsRejected() }

// IsRejected reports whether no node talks to this one, and a candidate says
// that it is not admitted. The master belongs to the mesh: an office that joins refuses
// it until it has the domain state.
func (ps *Peers) IsRejected() bool {
	cl := ps.cl
	if cl.Lifecycle.CheckReady() != nil || cl.Link.Connected() { // asked for each message
		return false
	}
	if e := cl.Elections.Election(); e != nil && e.State().Master == cl.id() {
		return false
	}
	refused := false
	for _, p := range cl.Link.Peers() {
		if x, ok := cl.state.Node(p.ID); p.Refused && ok && x.Candidate() {
			refused = true
		}
	}
	return refused
}

// IsOnline reports whether a node is this one or can be reached now, as far as is known.
func (ps *Peers) IsOnline(id mesh.NodeID) bool {
	m, ok := ps.View.Load().Member(id)
	return id == ps.cl.id() || ok && (m.State == mesh.Serving || m.State == mesh.Draining)
}

// IsDestinationOnline reports whether a node, or for outside mail any gateway, seems to
// be alive: connected, or reached through a third.
func (ps *Peers) IsDestinationOnline(d transport.Destination) bool {
	for _, m := range ps.View.Load().Members {
		wanted := m.ID == d.Node || d.Node == 0 && d.Scope == transport.ScopeGateway && m.Gateway && m.ID != ps.cl.id()
		if wanted && (m.State == mesh.Serving || m.State == mesh.Draining) {
			return true
		}
	}
	return false
}

// gatewayLostAfter is how long a gateway may be out of reach before others send
// what it has taken and not told the end of: it may have sent some of it already.
const gatewayLostAfter = 4 * time.Hour

// GatewayLost reports whether a gateway was revoked, or has been out of reach for
// long while another one could be reached.
func (ps *Peers) GatewayLost(id mesh.NodeID) bool {
	if x, ok := ps.cl.state.Node(id); ok && !x.Member() {
		return true
	}
	away, other := false, false
	for _, m := range ps.View.Load().Members {
		switch up, since := m.State == mesh.Serving || m.State == mesh.Draining, time.Since(m.Since); {
		case m.ID == id:
			if !up && replicas.IsLost(ps.cl.state, id) { // an administrator has failed it over
				return true
			}
			away = !up && since > gatewayLostAfter
		case m.ID != ps.cl.id() && m.Gateway && up && since > 10*time.Minute: // else this node itself may have been away
			other = true
		}
	}
	return away && other
}

// Sender names the office that sends to the Internet while it does not answer this one; "" for none.
func (ps *Peers) Sender() string {
	v := ps.View.Load()
	m, _ := v.Member(route.Sender(v))
	return m.Name
}

// Rank orders gateways: the highest priority first.
func (ps *Peers) Rank(id mesh.NodeID) int {
	if x, ok := ps.cl.state.Node(id); ok {
		return -x.Priority
	}
	return 0
}

// MeshPort is the UDP port on which a node is reached.
func (ps *Peers) MeshPort(id mesh.NodeID) string {
	if x, ok := ps.cl.state.Node(id); ok && len(x.Addresses) > 0 {
		if _, port, err := net.SplitHostPort(x.Addresses[0]); err == nil {
			return port
		}
	}
	return "44337"
}

// relieveGateways ends the gateway role of the offices in maintenance, unless no other office can send.
func relieveGateways(members []mesh.Member) {
	canSend := func(m mesh.Member) bool { return m.Gateway && !m.Maintenance && !m.Offline && m.State == mesh.Serving }
	if !slices.ContainsFunc(members, canSend) {
		return
	}
	for i := range members {
		members[i].Gateway = members[i].Gateway && !members[i].Maintenance
	}
}

// IsRelieved reports whether this office is in maintenance and leaves external mail to the others.
func (ps *Peers) IsRelieved() bool {
	self, _ := ps.View.Load().Member(ps.cl.id())
	return self.IsRelieved()
}

func (ps *Peers) notifyChanged() {
	select {
	case ps.Changed <- struct{}{}:
	default:
	}
}
