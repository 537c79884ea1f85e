package membership

import (
	"context"
	"net"
	"reflect"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/gossip"
	"posthouse/transport/link"
)

// Gossip provides only hints. It affects how members are shown and which are dialed next, and an office that is too old gets no
// mail (see tooold.go), but no other decision depends on it.

const (
	serviceGossip = "gossip/1"
	// indirectProbeInterval is how often a node without a direct connection is probed through other nodes. It is shorter
	// than the minute for which the link remembers an indirect route.
	indirectProbeInterval = 30 * time.Second
	// digestOffline is set while this node cannot reach the Internet, or its disk hangs.
	digestOffline = "offline"
)

// gossipNetwork implements gossip.Network on the link.
type gossipNetwork struct {
	*link.Endpoint
	l *link.Listener
}

// Addr implements gossip.Network: it returns the synthetic network address that identifies a node.
func (gossipNetwork) Addr(id mesh.NodeID) net.Addr { return link.Addr(id) }

// Dial implements gossip.Network: it opens a gossip stream to another node.
func (g gossipNetwork) Dial(ctx context.Context, to mesh.NodeID) (net.Conn, error) {
	return g.Endpoint.Dial(ctx, to, serviceGossip, link.Control|link.Compressed)
}

// Accept implements gossip.Network: it returns the next gossip stream that another node opens.
func (g gossipNetwork) Accept(ctx context.Context) (gossip.Stream, error) { return g.l.Accept(ctx) }

// buildGossip creates the gossip instance. heard is called after each event about another node.
func (ps *Peers) buildGossip(heard func()) error {
	cl := ps.cl
	l, err := cl.Link.Listen(serviceGossip)
	if err != nil {
		return err
	}
	ps.gossip, err = gossip.New(gossip.Config{Self: cl.id(), Tags: ps.tags()}, gossip.Deps{
		Network: gossipNetwork{cl.Link, l}, Log: cl.logger("gossip"), IsMetered: cl.Link.IsMetered,
		Events: func(e gossip.Event) {
			if e.Node == cl.id() {
				return
			}
			cl.Recovery.ObserveGossip(e.Node, e.Tags.Boot, e.Tags.Digests[logDigest])
			cl.observePublication(e)
			if cl.Peers.observeLevel(e) {
				cl.d.OnIndirectRoute(e.Node) // its mail has waited
			}
			if e.Status == gossip.Alive {
				if port, ok := e.Tags.Digests[digestHTTPS]; ok {
					cl.saveHTTPSPort(e.Node, uint16(port))
				}
				cl.Link.Hint(e.Node)
			} else {
				cl.Link.ForgetRoute(e.Node)
			}
			heard()
		},
	})
	return err
}

func (ps *Peers) tags() gossip.Tags {
	cl := ps.cl
	epoch, published := cl.Store.Publisher().Position()
	digests := map[string]uint64{logDigest: cl.Store.Journal().Applied(), digestEpoch: epoch, digestNumber: published,
		digestHTTPS: uint64(cl.httpsPort(cl.id())), digestLevel: uint64(domain.Level)}
	if cl.isOffline() {
		digests[digestOffline] = 1
	}
	if cl.d.Disk.IsHung() {
		digests[digestHung] = 1
	}
	return gossip.Tags{Version: cl.version, State: *cl.Peers.Phase.Load(), Boot: cl.Record.Boot, Digests: digests}
}

// PublishTags gossips this node's version, state and digests.
func (ps *Peers) PublishTags() {
	if ps.gossip == nil {
		return
	}
	if err := ps.gossip.SetTags(ps.tags()); err != nil {
		ps.cl.logger("gossip").Warn("could not publish gossip tags", "err", err)
	}
}

// hasUnpublishedTags reports whether any tag but the log's end differs from what gossip has, as the epoch does after a restore.
func (ps *Peers) hasUnpublishedTags() bool {
	published := ps.gossip.Tags()
	current := ps.tags()
	current.Digests[logDigest] = published.Digests[logDigest]
	return !reflect.DeepEqual(current, published)
}

// leaveGossip announces a requested stop to the other nodes.
func (ps *Peers) leaveGossip() {
	cl := ps.cl
	if ps.Leaving.Load() && slices.ContainsFunc(cl.Link.Peers(), func(p link.PeerInfo) bool { return p.Connected }) {
		if err := ps.gossip.Leave(); err != nil {
			cl.logger("gossip").Info("peers may not have received the leave message", "err", err)
		}
	}
}

// gossipMembers returns the gossiped state of each node.
func (ps *Peers) gossipMembers() map[mesh.NodeID]gossip.Member {
	out := map[mesh.NodeID]gossip.Member{}
	for _, m := range ps.gossip.Members() {
		out[m.Node] = m
	}
	return out
}

// probeIndirectRoutes probes each node that is alive according to gossip but has no direct connection. A response
// proves that an indirect route exists, and the view then shows it.
func (ps *Peers) probeIndirectRoutes(ctx context.Context, news *task.Signal) error {
	cl := ps.cl
	for {
		var timer <-chan time.Time
		var asks sync.WaitGroup
		said := ps.gossipMembers()
		for _, p := range cl.Link.Peers() {
			if p.Connected || said[p.ID].Status != gossip.Alive {
				continue
			}
			timer = time.After(indirectProbeInterval)
			if p.IsMetered && p.Via != 0 {
				continue
			}
			asks.Go(func() {
				if _, err := cl.Ask(ctx, p.ID, Call{Method: callHello}); err == nil && p.Via == 0 {
					cl.d.OnIndirectRoute(p.ID)
					ps.RefreshView()
				}
			})
		}
		asks.Wait()
		select {
		case <-news.C():
		case <-timer:
		case <-ctx.Done():
			return nil
		}
	}
}
