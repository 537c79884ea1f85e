package membership

import (
	"cmp"
	"context"
	"encoding/hex"
	"net"
	"net/netip"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/cluster/record"
	"posthouse/appliance/cluster/rollback"
	"posthouse/appliance/core/lifecycle"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport/link"
)

// OpenLink prepares the one UDP socket's endpoint.
//
// Unknown keys are refused, and nothing is pulled for them from some peer: that
// peer's word would admit a key. The domain state which admits it is on its way
// by Raft (through a third node if the line to the master is cut), and link
// dials a new member the moment it is there. Only when the master itself is not
// known here a person has to help (behind.go). Lineages are not judged here either:
// nodes of two lineages have to talk, for the election to find out which follows.
func (cl *Cluster) OpenLink(socket net.PacketConn) (err error) {
	cl.Recovery.open()
	cl.Link, err = link.New(link.Config{}, link.Deps{
		Conn: socket, Identity: cl.Key, Random: cl.Env.Random, Log: cl.logger("link"),
		Facts: func() link.Facts {
			f := link.Facts{BootCount: cl.Record.Boot, LogEnd: cl.Store.Journal().Applied()}
			if ls := cl.state.Lineages(); len(ls) > 0 {
				f.Lineage = append(ls[len(ls)-1].ID[:], byte(ls[len(ls)-1].Generation))
			}
			return f
		},
		Meet: func(id mesh.NodeID, f link.Facts) error {
			return cl.Recovery.ObserveHandshake(id, rollback.Position{BootCount: f.BootCount, BootNonce: hex.EncodeToString(f.Boot[:]),
				LogEnd: f.LogEnd})
		},
		Unknown: cl.Members.keyRefused,
		Learned: func(id mesh.NodeID, at netip.AddrPort) {
			cl.Record.Update(func(r *record.Record) {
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

// Start starts what makes this node part of a mesh. What needs membership
// waits for it. It returns when the domain state is what it was at the last
// stop: nobody may see this node's peers, or ask it for a mailbox, while the
// state still grows command by command.
func (cl *Cluster) Start(ctx context.Context, g *lifecycle.Group) error {
	news := new(task.Signal)
	if err := cl.Peers.buildGossip(func() { cl.Peers.notifyChanged(); news.Notify() }); err != nil {
		return err
	}
	g.Go("membership", cl.Elections.run)
	if cl.Record.Get().Member {
		cl.Lifecycle.SetStage("users and settings are loading")
		cl.CatchUp.start(g)
		cl.Elections.becomeMember()
		select {
		case <-cl.Elections.restored:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	up := make(chan mesh.NodeID, 256)
	stopState := cl.state.Watch(func(c domain.Change) {
		cl.Peers.notifyChanged()
		if e := cl.Elections.Election(); e != nil && c.Parts&domain.Nodes != 0 {
			e.Kick()
		}
		cl.d.OnChange(c)
		cl.Lifecycle.Changes.Send()
	})
	stopLink := cl.Link.Watch(func(e link.Event) {
		if e.Up {
			cl.CatchUp.reconnected.Store(true)
			cl.d.OnPeerUp(e.Peer)
			select {
			case up <- e.Peer:
			default: // others will say it too
			}
		}
		cl.Peers.gossip.SetPeerUp(e.Peer, e.Up)
		cl.Peers.notifyChanged()
		news.Notify()
	})
	g.Go("watchers", func(ctx context.Context) error { <-ctx.Done(); stopState(); stopLink(); return nil })
	g.Go("peer history", cl.Recovery.Run)
	g.Go("rollback rechecks", cl.Recovery.RunRechecks)
	g.Go("rollback check", func(ctx context.Context) error { return cl.Recovery.checkWithPeers(ctx, up) })
	g.Go("indirect routes", func(ctx context.Context) error { return cl.Peers.probeIndirectRoutes(ctx, news) })
	g.Go("peers", cl.Peers.run)
	return nil
}

// ResumeJoin continues the join that was in progress at the last stop, or starts the one in the configuration file.
// It does nothing at a member. Call it after Start, once the node's services are registered.
func (cl *Cluster) ResumeJoin() {
	rec := cl.Record.Get()
	in := rec.Intent
	if in.Target == "" {
		target, at := join.ParseCommand(cl.Config.Join)
		in = join.Intent{Target: target, JoinAddresses: cmp.Or(at, cl.Config.JoinAt)}
	}
	if cl.Members.Resumed.Target != "" {
		in = cl.Members.Resumed
	}
	if !rec.Member && in.Target != "" {
		cl.Peers.SetPhase(mesh.Joining)
		cl.Members.StartJoin(in)
	}
}
