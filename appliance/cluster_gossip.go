package appliance

import (
	"context"
	"net"
	"sync"
	"time"

	"posthouse/mesh"
	"posthouse/mesh/gossip"
	"posthouse/transport/link"
)

// What gossip says is a hint: it changes how members are shown, and what is
// dialled or tried next. Nothing is decided by it.

const (
	serviceGossip = "gossip/1"
	// detourEvery is how often a node that only others reach is asked for a sign
	// of life through them; below the minute for which link remembers the way.
	detourEvery = 30 * time.Second
	// digestOffline is told while the Internet does not answer this node.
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
	return g.Endpoint.Dial(ctx, to, serviceGossip, link.Control)
}

// Accept implements gossip.Network: it returns the next gossip stream that another node opens.
func (g gossipNetwork) Accept(ctx context.Context) (gossip.Stream, error) { return g.l.Accept(ctx) }

// buildGossip prepares this node's part of the gossip; heard is called when
// there is news.
func (ps *peers) buildGossip(heard func()) (err error) {
	n := ps.n
	if ps.gossipDoor, err = n.link.Listen(serviceGossip); err != nil {
		return err
	}
	ps.gossip, err = gossip.New(gossip.Config{Self: n.id, Tags: ps.tags()}, gossip.Deps{
		Network: gossipNetwork{n.link, ps.gossipDoor}, Log: n.logger("gossip"),
		Events: func(e gossip.Event) {
			if e.Node == n.id {
				return
			}
			n.rollback.ObserveGossip(e.Node, e.Tags.Boot, e.Tags.Digests[logDigest])
			heardPublication(n, e)
			if e.Status == gossip.Alive {
				n.link.Hint(e.Node)
			}
			heard()
		},
	})
	return err
}

func (ps *peers) tags() gossip.Tags {
	n := ps.n
	epoch, published := n.publisher.Standing()
	digests := map[string]uint64{logDigest: n.journal.Applied(), digestEpoch: epoch, digestNumber: published}
	if n.sending.Line.IsDown() {
		digests[digestOffline] = 1
	}
	return gossip.Tags{Version: n.version, State: *n.peers.Phase.Load(), Boot: n.record.start, Digests: digests}
}

// PublishTags spreads what this node says of itself.
func (ps *peers) PublishTags() {
	if ps.gossip == nil {
		return
	}
	if err := ps.gossip.SetTags(ps.tags()); err != nil {
		ps.n.logger("gossip").Warn("could not publish gossip tags", "err", err)
	}
}

// leaveGossip tells the others that this node goes on purpose, if it does.
func (ps *peers) leaveGossip() {
	n := ps.n
	if !ps.Leaving.Load() {
		return
	}
	for _, p := range n.link.Peers() {
		if p.Connected {
			if err := ps.gossip.Leave(); err != nil {
				n.logger("gossip").Info("peers may not have received the leave message", "err", err)
			}
			return
		}
	}
}

// heard is what gossip says of each node.
func (ps *peers) heard() map[mesh.NodeID]gossip.Member {
	out := map[mesh.NodeID]gossip.Member{}
	for _, m := range ps.gossip.Members() {
		out[m.Node] = m
	}
	return out
}

// detours asks for a sign of life, through others, of each node whose own line
// is cut though gossip says that it lives: the answer proves a way, and shows it.
func (ps *peers) detours(ctx context.Context, news <-chan struct{}) error {
	n := ps.n
	for {
		var timer <-chan time.Time
		var asks sync.WaitGroup
		said := ps.heard()
		for _, p := range n.link.Peers() {
			if p.Connected || said[p.ID].Status != gossip.Alive {
				continue
			}
			timer = time.After(detourEvery)
			asks.Go(func() {
				if _, err := n.ask(ctx, p.ID, call{Method: callHello}); err == nil && p.Via == 0 {
					n.queue.PeerUp(p.ID)
					n.relay.PeerUp(p.ID)
					n.space.Notices.PeerUp(p.ID)
					ps.RefreshView()
				}
			})
		}
		asks.Wait()
		select {
		case <-news:
		case <-timer:
		case <-ctx.Done():
			return nil
		}
	}
}
