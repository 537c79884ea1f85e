package appliance

import (
	"cmp"
	"context"
	"encoding/hex"
	"net"
	"net/netip"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/cluster/rollback"
	"posthouse/appliance/core/lifecycle"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport/link"
)

// buildLink prepares the one UDP socket's endpoint.
//
// Unknown keys are refused, and nothing is pulled for them from some peer: that
// peer's word would admit a key. The domain state which admits it is on its way
// by Raft (through a third node if the line to the master is cut), and link
// dials a new member the moment it is there. Only when the master itself is not
// known here a person has to help (behind.go). Lineages are not judged here either:
// nodes of two lineages have to talk, for the election to find out which follows.
func (n *Node) buildLink(socket net.PacketConn) (err error) {
	n.rollback.open()
	n.link, err = link.New(link.Config{}, link.Deps{
		Conn: socket, Identity: n.key, Random: n.env.Random, Log: n.logger("link"),
		Facts: func() link.Facts {
			f := link.Facts{BootCount: n.record.start, LogEnd: n.journal.Applied()}
			if ls := n.state.Lineages(); len(ls) > 0 {
				f.Lineage = append(ls[len(ls)-1].ID[:], byte(ls[len(ls)-1].Generation))
			}
			return f
		},
		Meet: func(id mesh.NodeID, f link.Facts) error {
			return n.rollback.ObserveHandshake(id, rollback.Position{BootCount: f.BootCount, BootNonce: hex.EncodeToString(f.Boot[:]),
				LogEnd: f.LogEnd})
		},
		Unknown: n.members.keyRefused,
		Learned: func(id mesh.NodeID, at netip.AddrPort) {
			n.record.Update(func(r *record) {
				next := map[mesh.NodeID]netip.AddrPort{id: at}
				for k, v := range r.LearnedAddresses {
					if k != id {
						next[k] = v
					}
				}
				r.LearnedAddresses = next
			})
		},
	})
	return err
}

// runMesh starts what makes this node part of a mesh. What needs membership
// waits for it. It returns when the domain state is what it was at the last
// stop: nobody may see this node's peers, or ask it for a mailbox, while the
// state still grows command by command.
func (n *Node) runMesh(ctx context.Context, g *lifecycle.Group, early map[string]*link.Listener) error {
	changed, news := n.peers.Changed, make(chan struct{}, 1)
	if err := n.peers.buildGossip(func() { poke(changed); poke(news) }); err != nil {
		return err
	}
	g.Go("membership", n.elections.membership)
	rec := n.record.Get()
	if rec.Member {
		n.life.SetStage("users and settings are loading")
		n.catchUp.start(g)
		n.elections.becomeMember()
		select {
		case <-n.elections.restored:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	up := make(chan mesh.NodeID, 256)
	stopState := n.state.Watch(func(c domain.Change) {
		poke(changed)
		if e := n.elections.Election(); e != nil && c.Parts&domain.Nodes != 0 {
			e.Kick()
		}
		n.parts.changed(c)
		n.life.Changes.Send()
	})
	stopLink := n.link.Watch(func(e link.Event) {
		if e.Up {
			n.catchUp.reconnected.Store(true)
			n.parts.peerUp(e.Peer)
			select {
			case up <- e.Peer:
			default: // others will say it too
			}
		}
		n.peers.gossip.SetPeerUp(e.Peer, e.Up)
		poke(changed)
		poke(news)
	})
	g.Go("watchers", func(ctx context.Context) error { <-ctx.Done(); stopState(); stopLink(); return nil })
	g.Go("peer history", n.rollback.Run)
	g.Go("rollback rechecks", n.rollback.RunRechecks)
	g.Go("rollback check", func(ctx context.Context) error { return n.rollback.askPeers(ctx, up) })
	g.Go("indirect routes", func(ctx context.Context) error { return n.peers.detours(ctx, news) })
	g.Go("peers", func(ctx context.Context) error { return n.peers.keepPeers(ctx, changed) })
	running := n.parts
	if n.isArriving() {
		running, n.members.Resumed = arrivalParts(n), n.switchover.Plan().Intent
	}
	if err := running.run(n, g, early); err != nil {
		return err
	}
	in := rec.Intent
	if in.Target == "" {
		target, at := join.ParseCommand(n.cfg.Join)
		in = join.Intent{Target: target, JoinAddresses: cmp.Or(at, n.cfg.JoinAt)}
	}
	if n.members.Resumed.Target != "" {
		in = n.members.Resumed
	}
	if !rec.Member && in.Target != "" {
		n.peers.SetPhase(mesh.Joining)
		n.members.startJoin(in)
	}
	return nil
}
