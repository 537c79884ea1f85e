package appliance

import (
	"context"
	"net"
	"slices"
	"sync/atomic"

	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/link"
	"posthouse/transport/notice"
)

// space is what this node and its peers tell each other of free space, on disks and in
// mailboxes: see transport/notice.
type space struct {
	n        *Node
	Notices  *notice.Board
	noticed  chan struct{} // a token: what this node says of itself may have changed
	DiskFull atomic.Bool   // as the store said last
}

func newSpace(n *Node) *space {
	r := &space{n: n, noticed: make(chan struct{}, 1)}
	r.Notices = notice.New(notice.Deps{
		Dial: func(ctx context.Context, to mesh.NodeID, service string) (net.Conn, error) {
			return n.link.Dial(ctx, to, service, link.Control)
		},
		Heard: r.heardNotice, Name: n.nodeName, Logger: n.logger("notice"),
	})
	return r
}

// Part tells the other nodes of full disks and mailboxes, and hears them.
func (r *space) Part() Part {
	return Part{
		Name: "notice",
		Services: []Service{{Name: notice.Service, RegisterEarly: true, Serve: func(ctx context.Context, c *link.Conn) error {
			return r.Notices.Serve(ctx, c.Peer(), c)
		}}},
		OnPeerUp: func(id mesh.NodeID) { r.Notices.PeerUp(id) },
		OnChange: func(c domain.Change) {
			if c.Parts&(domain.Users|domain.Homes|domain.Values|domain.Nodes) != 0 {
				r.Notify() // quotas, and who lives here
			}
		},
		Run: []func(context.Context) error{r.tellNotices, r.Notices.Run},
	}
}

// heardNotice has the mail retried that a peer has deferred, unless its disk is full.
// Mailboxes that are still full keep their schedule.
func (r *space) heardNotice(peer mesh.NodeID, is notice.Facts) {
	n := r.n
	n.life.Changes.Send()
	if is.Full {
		n.logger("notice").Info("the disk of another office is full", "peer", n.nodeName(peer))
		return
	}
	n.queue.Room(transport.Destination{Scope: transport.ScopeNode, Node: peer})
	n.queue.Room(transport.Destination{Scope: transport.ScopeGateway})
	n.relay.PeerUp(peer) // it does not dial a full disk
}

// DiskSpace is told by the store that the disk is full, or has room again.
func (r *space) DiskSpace(full bool) {
	r.DiskFull.Store(full)
	r.Notify()
	r.n.storage.showStore()
	if full {
		r.n.resend.OnDiskFull()
	} else {
		r.n.queue.RoomHere()
	}
}

// Notify lets tellNotices look again. It does not wait.
func (r *space) Notify() { poke(r.noticed) }

// tellNotices keeps what this node says of itself as it is, until ctx ends.
func (r *space) tellNotices(ctx context.Context) error {
	var before []mesh.MailboxID
	var room uint64
	for first := true; ; first = false {
		full, found := r.n.store.Full(), r.n.store.FoundRoom()
		if found {
			room++
		}
		r.Notices.Set(notice.Facts{Full: r.DiskFull.Load(), Mailboxes: full, Room: room})
		// The store does not know after a start what it had no room for before.
		if first || found || !slices.Equal(before, full) {
			r.n.queue.Room(transport.Destination{Scope: transport.ScopeLocal})
		}
		before = full
		select {
		case <-r.noticed:
		case <-ctx.Done():
			return nil
		}
	}
}

// MailboxFull reports whether the home of a mailbox, by the domain state, says
// that it is over its quota. What is not known is not full.
func (r *space) MailboxFull(home mesh.NodeID, m mesh.MailboxID) bool {
	n := r.n
	if home == n.id {
		return n.store != nil && n.store.IsFull(m)
	}
	return r.Notices != nil && r.Notices.MailboxFull(home, m)
}

// DestinationFull is mailboxFull for what waits in the queue.
func (r *space) DestinationFull(d transport.Destination, m mesh.MailboxID) bool {
	switch d.Scope {
	case transport.ScopeLocal:
		return r.MailboxFull(r.n.id, m)
	case transport.ScopeNode:
		return r.MailboxFull(d.Node, m)
	}
	return false
}

// FullMailboxes are those that are full as their homes say, each with 0.
func (r *space) FullMailboxes() map[mesh.MailboxID]int {
	n := r.n
	full := map[mesh.MailboxID]int{}
	say := func(home mesh.NodeID, ms []mesh.MailboxID) {
		for _, m := range ms {
			if at, _, ok := n.state.Home(m); ok && at == home {
				full[m] = 0
			}
		}
	}
	say(n.id, r.Notices.Own().Mailboxes)
	for _, x := range n.state.Members() {
		say(x.ID, r.Notices.FullMailboxes(x.ID))
	}
	return full
}
