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
	"posthouse/appliance/cluster/twins"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/election"
	"posthouse/mesh/gossip"
	"posthouse/transport"
	"posthouse/transport/link"
	"posthouse/transport/route"
)

// Peers passes the list of members to the link and to gossip, and combines what they report into a mesh.View.
type Peers struct {
	cl      *Cluster
	gossip  *gossip.Gossip
	changed task.Signal // see NotifyChanged

	Phase   atomic.Pointer[mesh.State] // this node's state; see SetPhase
	Leaving atomic.Bool                // the node is stopping on request
	View    atomic.Pointer[mesh.View]
	settled atomic.Bool // the node has run for settleTime or has reached a master
	// failedOverAt is when isFailedOver was last true in this process, or nil.
	failedOverAt atomic.Pointer[time.Time]
	// returned has the offices that have reconnected while marked as lost, each with the revision of the last mailbox move.
	returned sync.Map
	// viewing is held while a view is built. Nothing blocks under it.
	viewing sync.Mutex
	// tooOld has the running offices that announce a level below domain.MinLevel.
	tooOld sync.Map // from mesh.NodeID to struct{}
	// admitting is held while the members are passed to the link, so that an older list cannot replace a newer one.
	admitting sync.Mutex
}

// SetPhase sets and announces this node's state.
func (ps *Peers) SetPhase(s mesh.State) {
	ps.Phase.Store(&s)
	ps.PublishTags()
	ps.cl.Lifecycle.Changes.Send()
}

// run keeps the link's peers in line with the domain state. It never waits for DNS, which is down whenever the Internet
// connection is.
func (ps *Peers) run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	known := map[string][]netip.AddrPort{} // the last addresses found for each peer's name
	found := make(chan map[string][]netip.AddrPort, 1)
	looking := false
	settled := time.After(settleTime) // until then, a missing master may be due to the start alone
	asked := map[string]bool{}        // disconnected peers' names that were in the last lookup
	var again <-chan time.Time        // the next lookup; the link redials by itself
	last := ""
	for {
		names, away := ps.setPeers(known)
		ps.RefreshView()
		if key := ps.routeKey(); key != last {
			last = key
			ps.cl.Store.Queue().Reroute()
		}
		// A name is resolved when its node disconnects, and then repeatedly, because the node may have a new address that
		// reaches the DNS only later.
		maps.DeleteFunc(asked, func(name string, _ bool) bool { return !slices.Contains(away, name) })
		if !looking && slices.ContainsFunc(away, func(name string) bool { return !asked[name] }) {
			looking, again = true, nil
			for _, name := range away {
				asked[name] = true
			}
			wg.Go(func() { found <- ps.lookUp(ctx, away) })
		}
		select {
		case <-ps.changed.C():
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
	maxLookups     = 32 // concurrent lookups
	settleTime     = 30 * time.Second
)

// setPeers passes the admitted nodes to the link, with their host names resolved by known. It returns all host names,
// and those of the nodes that are not connected.
func (ps *Peers) setPeers(known map[string][]netip.AddrPort) (names, away []string) {
	cl := ps.cl
	connected := map[mesh.NodeID]bool{cl.id(): true} // a node does not resolve its own name
	for _, p := range cl.Link.Peers() {
		connected[p.ID] = p.Connected
	}
	ps.admitting.Lock()
	defer ps.admitting.Unlock()
	rec := cl.Record.Get()
	var peers []link.Peer
	add := func(id mesh.NodeID, key mesh.KeyHash, addrs []string) {
		p := link.Peer{ID: id, Key: key, HTTPSPort: cl.httpsPort(id)}
		if x, ok := cl.state.Node(id); ok {
			p.Host = x.Host
			p.IsMetered = placement.IsMetered(cl.state, x)
		} else if len(addrs) > 0 {
			_, https := join.ParseAddresses(addrs[max(0, slices.IndexFunc(addrs, isName))])
			p.Host = https.Host
		}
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
	nodes := cl.state.Nodes() // read once, because the list may grow
	among := func(id mesh.NodeID) int {
		return slices.IndexFunc(nodes, func(x *domain.Node) bool { return x.ID == id })
	}
	here := among(cl.id())
	if here >= 0 && nodes[here].Key != cl.Key.Hash() {
		here = -1 // this node was revoked and has rejoined, and the state predates that
	}
	if here >= 0 && !nodes[here].Member() {
		ps.setAdmitted(nil)
		cl.Peers.SetPhase(mesh.Left)
		cl.Alerts.Set(revokedCondition)
		return nil, nil
	}
	told := cl.Members.fetchedMembers() // newer than the local domain state
	for _, p := range told {
		add(p.ID, p.Key, p.Addresses)
	}
	for _, x := range nodes {
		if x.Member() && !slices.ContainsFunc(told, func(p join.Peer) bool { return p.ID == x.ID }) {
			add(x.ID, x.Key, dialAddresses(x))
		}
	}
	if here < 0 { // the state is still being replicated, so add the members from the join response
		for _, p := range rec.Peers {
			if among(p.ID) < 0 {
				add(p.ID, p.Key, p.Addresses)
			}
		}
	}
	ps.setAdmitted(peers)
	return names, away
}

// setAdmitted passes the members to the link and to gossip.
func (ps *Peers) setAdmitted(peers []link.Peer) {
	ps.cl.Link.SetPeers(ps.cl.id(), peers)
	ids := make([]mesh.NodeID, len(peers))
	for i, p := range peers {
		ids[i] = p.ID
	}
	ps.gossip.SetAdmitted(ids)
}

// lookUp resolves host:port names concurrently. It omits those that are not found.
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
			host, port, _ := net.SplitHostPort(name) // an error leaves port empty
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

// routeKey returns a value that changes whenever mail may need another route.
func (ps *Peers) routeKey() string {
	var b bytes.Buffer
	v := ps.View.Load()
	fmt.Fprintf(&b, "%x %d %v;", uint64(v.Master), v.Authority.Generation, v.Starting)
	for _, m := range v.Members {
		fmt.Fprintf(&b, "%x %v %v %v %v;", uint64(m.ID), m.Gateway, m.Outbound, m.State, m.Offline)
	}
	fmt.Fprint(&b, ps.cl.state.LastChange(domain.Moves))
	return b.String()
}

// RefreshView rebuilds View. It signals a change only if there is one, because reading the status calls it and must not
// wake its own reader.
func (ps *Peers) RefreshView() {
	cl := ps.cl
	ps.viewing.Lock() // so that an older view cannot replace a newer one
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
			m.State, m.Version, m.Offline = *cl.Peers.Phase.Load(), cl.version, cl.isOffline()
			m.Gateway = m.Gateway && !cl.Link.IsTwin() // the other machine has the same queue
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
	deferToRelays(v.Members, cl.state.IsRelay)
	relieveGateways(v.Members)
	if master, ok := v.Member(v.Master); ok && (master.ID == cl.id() || master.State == mesh.Serving) {
		ps.settled.Store(true)
	}
	v.Starting = !ps.settled.Load()
	ps.noteFailovers(old, v)
	ps.View.Store(v)
	if !sameView(old, v) {
		cl.Lifecycle.Changes.Send()
	}
}

// sameView reports whether two views are equal except for round-trip times.
func sameView(a, b *mesh.View) bool {
	return a.Self == b.Self && a.Master == b.Master && a.Authority == b.Authority && a.Starting == b.Starting &&
		slices.EqualFunc(a.Members, b.Members, func(x, y mesh.Member) bool {
			x.RTT = y.RTT
			return x == y
		})
}

// reportedState returns the state that a reachable node gossips about itself.
func reportedState(g gossip.Member) mesh.State {
	if g.Status == gossip.Alive && g.Tags.State == mesh.Draining {
		return mesh.Draining
	}
	return mesh.Serving
}

// IsReachable reports whether a node is this one, or is connected directly or through another node.
func (ps *Peers) IsReachable(id mesh.NodeID) bool {
	for _, p := range ps.cl.Link.Peers() {
		if p.ID == id {
			return p.Connected || p.Via != 0
		}
	}
	return id == ps.cl.id()
}

// IsRevoked reports whether this node was revoked, according to its domain state or to IsRejected.
func (ps *Peers) IsRevoked() bool { return *ps.Phase.Load() == mesh.Left || ps.IsRejected() }

// IsRejected reports whether no node is connected and a candidate refuses this node's key. It is false at the master,
// because a joining office refuses the master until it has the domain state.
func (ps *Peers) IsRejected() bool {
	cl := ps.cl
	if cl.Lifecycle.CheckReady() != nil || cl.Link.Connected() { // the fast path, because this runs for each message
		return false
	}
	if cl.Members.unchosen.Load() != nil { // it may have the only vote in its own domain state
		return true
	}
	if e := cl.Elections.Election(); e != nil && e.State().Master == cl.id() {
		return false
	}
	return slices.ContainsFunc(cl.Link.Peers(), func(p link.PeerInfo) bool { return p.Refused && cl.IsCandidate(p.ID) })
}

// IsOnline reports whether a node is this one or is in service according to View.
func (ps *Peers) IsOnline(id mesh.NodeID) bool {
	m, ok := ps.View.Load().Member(id)
	return id == ps.cl.id() || ok && (m.State == mesh.Serving || m.State == mesh.Draining)
}

// IsDestinationOnline reports whether the destination node is in service. For external mail without a node, any other
// gateway counts.
func (ps *Peers) IsDestinationOnline(d transport.Destination) bool {
	for _, m := range ps.View.Load().Members {
		wanted := m.ID == d.Node || d.Node == 0 && d.Scope == transport.ScopeGateway && m.Gateway && m.ID != ps.cl.id()
		if wanted && (m.State == mesh.Serving || m.State == mesh.Draining) {
			return true
		}
	}
	return false
}

// gatewayLostAfter is how long a gateway may be unreachable before others send the mail that it accepted without
// reporting an outcome. It may have sent some of that mail already.
const gatewayLostAfter = 4 * time.Hour

// GatewayLost reports whether a gateway was revoked or failed over, or has been unreachable for gatewayLostAfter while
// another one is reachable.
func (ps *Peers) GatewayLost(id mesh.NodeID) bool {
	if x, ok := ps.cl.state.Node(id); ok && !x.Member() {
		return !twins.IsRejoining(ps.cl.state, x, ps.cl.Now())
	}
	away, other := false, false
	for _, m := range ps.View.Load().Members {
		switch up, since := m.State == mesh.Serving || m.State == mesh.Draining, time.Since(m.Since); {
		case m.ID == id:
			if !up && ps.isGivenUp(id) {
				return true
			}
			away = !up && since > gatewayLostAfter
		case m.ID != ps.cl.id() && m.Gateway && up && since > 10*time.Minute: // otherwise this node may have been the disconnected one
			other = true
		}
	}
	return away && other
}

// Sender returns the name of the office that sends external mail while this one cannot reach the Internet, or "".
func (ps *Peers) Sender() string {
	v := ps.View.Load()
	m, _ := v.Member(route.Sender(v))
	return m.Name
}

// Rank returns a sort key that puts the node with the highest priority first.
func (ps *Peers) Rank(id mesh.NodeID) int {
	if x, ok := ps.cl.state.Node(id); ok {
		return -x.Priority
	}
	return 0
}

// MeshPort returns a node's UDP port, or the default port if that is unknown.
func (ps *Peers) MeshPort(id mesh.NodeID) string {
	if x, ok := ps.cl.state.Node(id); ok && len(x.Addresses) > 0 {
		if _, port, err := net.SplitHostPort(x.Addresses[0]); err == nil {
			return port
		}
	}
	return join.DefaultPort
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

// IsRelieved reports whether this office is in maintenance or on standby, and leaves external mail to the others.
func (ps *Peers) IsRelieved() bool {
	self, _ := ps.View.Load().Member(ps.cl.id())
	return self.IsRelieved()
}

// NotifyChanged requests an update of the peers, the view and the routes. It does not block.
func (ps *Peers) NotifyChanged() { ps.changed.Notify() }

// CurrentView refreshes and returns View, which then reflects every change that this node has applied.
func (ps *Peers) CurrentView() *mesh.View {
	ps.RefreshView()
	return ps.View.Load()
}

// revokedCondition is the alert shown at an office that has been removed from the mesh.
var revokedCondition = alerts.Condition{Name: alerts.OfficeRevoked, Severity: alerts.SeverityCritical,
	Text: "This office was revoked or decommissioned and does not accept new mail. Existing mail is preserved and can still be read.",
	NextStep: "To rejoin and keep this office's mail and users, have an administrator run: posthouse token add; then run this command " +
		"here: posthouse join TOKEN."}
