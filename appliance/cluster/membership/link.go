package membership

import (
	"cmp"
	"context"
	"encoding/hex"
	"maps"
	"net"
	"net/netip"
	"sync/atomic"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/cluster/record"
	"posthouse/appliance/cluster/rollback"
	"posthouse/appliance/core/lifecycle"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport/link"
)

// OpenLink creates Link on the node's only UDP socket.
//
// The link refuses unknown keys and does not ask a peer about them, because that peer could then admit any key. The
// change that admits a key arrives by Raft, through a third node if the master is not directly reachable, and the link
// dials the new member at once. An administrator must help only if the master itself is unknown here; see rejoin.go.
// The link does not compare lineages either, because nodes of two lineages must communicate for the election to decide
// which one follows.
func (cl *Cluster) OpenLink(socket net.PacketConn) (err error) {
	cl.Recovery.Load(cl.Record.Get().PeerPositions)
	cl.Link, err = link.New(link.Config{}, link.Deps{
		Conn: socket, Tunnels: cl.Tunnels, Identity: cl.Key, Random: cl.Env.Random, Log: cl.logger("link"),
		Facts: func(to mesh.NodeID) link.Facts {
			f := link.Facts{BootCount: cl.Record.Boot, LogEnd: cl.Store.Journal().Applied(), Mark: cl.Recovery.Trail.Latest(),
				Seen: cl.Recovery.SeenMark(to)}
			if ls := cl.state.Lineages(); len(ls) > 0 {
				f.Lineage = append(ls[len(ls)-1].ID[:], byte(ls[len(ls)-1].Generation))
			}
			return f
		},
		Meet: func(id mesh.NodeID, f link.Facts) error {
			defer cl.Recovery.checkAfterReconnect(id)
			return cl.Recovery.ObserveHandshake(id, rollback.Position{BootCount: f.BootCount, BootNonce: hex.EncodeToString(f.Boot[:]),
				LogEnd: f.LogEnd, Mark: f.Mark}, f.Lacks)
		},
		HasMark: cl.Recovery.hasMark, Marked: cl.Recovery.ObserveMark, IsTrusted: cl.Elections.isTrusted,
		TwinMessage: cl.Members.storeTwinToken,
		Unknown:     cl.Members.keyRefused,
		Learned: func(id mesh.NodeID, at netip.AddrPort) {
			cl.tryUpdateRecord(func(r *record.Record) {
				next := map[mesh.NodeID]netip.AddrPort{}
				maps.Copy(next, r.LearnedAddresses)
				next[id], r.LearnedAddresses = at, next
			})
		},
	})
	return err
}

// Start runs the election, gossip and peer tracking in g. At a node that is not a member yet, the election waits until
// it is. Start returns once the stored domain state is loaded, because neither this node's peers nor its mailboxes may
// be looked up in a state that is still being replayed.
func (cl *Cluster) Start(ctx context.Context, g *lifecycle.Group) error {
	news := new(task.Signal)
	if err := cl.Peers.buildGossip(func() { cl.Peers.NotifyChanged(); news.Notify() }); err != nil {
		return err
	}
	g.Go("membership", cl.Elections.run)
	if cl.Record.Get().Member {
		cl.Lifecycle.SetStage("users and settings are loading")
		cl.CatchUp.start(g)
		cl.Elections.becomeMember()
		if !await(ctx, cl.Elections.restored) {
			return context.Cause(ctx)
		}
	}
	stopState := cl.state.Watch(func(c domain.Change) {
		cl.Peers.NotifyChanged()
		if e := cl.Elections.Election(); e != nil && c.Parts&domain.Nodes != 0 {
			e.Kick()
		}
		cl.d.Parts.OnChange(c)
		cl.Lifecycle.Changes.Send()
	})
	var wasTwin atomic.Bool
	stopLink := cl.Link.Watch(func(e link.Event) {
		if isTwin := cl.Link.IsTwin(); wasTwin.Swap(isTwin) && !isTwin {
			cl.Store.Queue().InternetUp() // its external mail has waited
		}
		if e.Up {
			cl.CatchUp.notePeerUp()
			cl.d.Parts.OnPeerUp(e.Peer)
			cl.Recovery.requestCheck(e.Peer)
		}
		cl.Peers.gossip.SetPeerUp(e.Peer, e.Up)
		cl.Peers.NotifyChanged()
		news.Notify()
	})
	g.Go("watchers", func(ctx context.Context) error { <-ctx.Done(); stopState(); stopLink(); return nil })
	g.Go("peer history", cl.Recovery.Run)
	g.Go("marks", cl.Recovery.announceMarks)
	g.Go("rollback rechecks", cl.Recovery.RunRechecks)
	g.Go("rollback check", cl.Recovery.checkWithPeers)
	g.Go("indirect routes", func(ctx context.Context) error { return cl.Peers.probeIndirectRoutes(ctx, news) })
	g.Go("peers", cl.Peers.run)
	return nil
}

// ResumeJoin continues the join that was in progress at the last stop, or starts the one in the configuration file.
// It does nothing at a member. Call it after Start, once the node's services are registered.
func (cl *Cluster) ResumeJoin() error {
	rec := cl.Record.Get()
	in := rec.Intent
	if in.Target == "" {
		target, at := join.ParseCommand(cl.Config.Join)
		in = join.Intent{Target: target, JoinAddresses: cmp.Or(at, cl.Config.JoinAt)}
	}
	if cl.Members.Resumed.Target != "" {
		in = cl.Members.Resumed
	}
	if rec.Member || in.Target == "" {
		return nil
	}
	if err := cl.saveIdentity(); err != nil {
		return err
	}
	cl.Peers.SetPhase(mesh.Joining)
	cl.Members.StartJoin(in)
	return nil
}
