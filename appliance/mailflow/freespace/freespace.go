// Package freespace tells the other offices when this office's disk or one of its mailboxes is full, and retries
// queued mail when there is room again, here or there. Package transport/notice implements the protocol.
package freespace

import (
	"context"
	"net"
	"slices"
	"sync/atomic"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/link"
	"posthouse/transport/notice"
)

// Deps holds the callbacks of a Tracker. They must not block.
type Deps struct {
	// OnDiskChange is called when this office's disk becomes full, or has room again.
	OnDiskChange func(isFull bool)
	// OnPeerHasRoom is called for each notice from an office whose disk is not full.
	OnPeerHasRoom func(mesh.NodeID)
}

// Tracker knows which disks and mailboxes in the company are full. It is safe for concurrent use.
type Tracker struct {
	// Notices holds what each office has announced.
	Notices *notice.Board
	// DiskFull is what this office's store reported last.
	DiskFull atomic.Bool

	h       part.Host
	d       Deps
	changed task.Signal
	// isRetryDue is set by RetryDeferred.
	isRetryDue atomic.Bool
}

// New returns a Tracker.
func New(h part.Host, d Deps) *Tracker {
	t := &Tracker{h: h, d: d}
	t.Notices = notice.New(notice.Deps{OnNotice: t.onNotice, Name: h.Company.State().NodeName, Logger: h.Log,
		Dial: func(ctx context.Context, to mesh.NodeID, service string) (net.Conn, error) {
			return h.Offices.Dial(ctx, to, service, link.Control)
		}})
	return t
}

// Part returns the service and the loops that exchange notices.
func (t *Tracker) Part() part.Part {
	return part.Part{
		Name: "notice",
		Services: []part.Service{{Name: notice.Service, RegisterEarly: true, Serve: func(ctx context.Context, c *link.Conn) error {
			return t.Notices.Serve(ctx, c.Peer(), c)
		}}},
		OnPeerUp: t.Notices.PeerUp,
		OnChange: func(c domain.Change) {
			if c.Parts&(domain.Users|domain.Homes|domain.Values|domain.Nodes) != 0 {
				t.Notify() // quotas or homes may have changed
			}
		},
		Run: []func(context.Context) error{t.announce, t.Notices.Run},
	}
}

// onNotice retries the mail that a peer has deferred, unless its disk is full. Mail for mailboxes that are still full
// keeps its schedule.
func (t *Tracker) onNotice(peer mesh.NodeID, facts notice.Facts) {
	t.h.Lifecycle.Changes.Send()
	if facts.Full {
		t.h.Log.Info("the disk of another office is full", "peer", t.h.Company.State().NodeName(peer))
		return
	}
	t.h.Store.Queue().Room(transport.Destination{Scope: transport.ScopeNode, Node: peer})
	t.h.Store.Queue().Room(transport.Destination{Scope: transport.ScopeGateway})
	t.d.OnPeerHasRoom(peer)
}

// OnDiskSpace is called by the store when the disk becomes full, or has room again.
func (t *Tracker) OnDiskSpace(isFull bool) {
	t.DiskFull.Store(isFull)
	t.Notify()
	t.d.OnDiskChange(isFull)
	if !isFull {
		t.h.Store.Queue().RoomHere()
	}
}

// Notify reports that this office's full mailboxes may have changed. It does not block.
func (t *Tracker) Notify() { t.changed.Notify() }

// RetryDeferred makes all offices retry the mail that this office has deferred. It does not block.
func (t *Tracker) RetryDeferred() {
	t.isRetryDue.Store(true)
	t.Notify()
}

// announce keeps this office's notice up to date. It is not a task, because other offices relay mail here before
// this office is ready.
func (t *Tracker) announce(ctx context.Context) error {
	var before []mesh.MailboxID
	var room uint64
	for isFirst := true; ; isFirst = false {
		full, hasFoundRoom := t.h.Store.Mail().Full(), t.h.Store.Mail().FoundRoom()
		if hasFoundRoom = t.isRetryDue.Swap(false) || hasFoundRoom; hasFoundRoom {
			room++
		}
		t.Notices.Set(notice.Facts{Full: t.DiskFull.Load(), Mailboxes: full, Room: room})
		// After a restart, the store does not know which messages it had no room for.
		if isFirst || hasFoundRoom || !slices.Equal(before, full) {
			t.h.Store.Queue().Room(transport.Destination{Scope: transport.ScopeLocal})
		}
		before = full
		select {
		case <-t.changed.C():
		case <-ctx.Done():
			return nil
		}
	}
}

// IsDiskFull reports whether another office has announced that its disk is full.
func (t *Tracker) IsDiskFull(office mesh.NodeID) bool { return t.Notices.Full(office) }

// IsMailboxFull reports whether the given home has announced that a mailbox is over its quota.
func (t *Tracker) IsMailboxFull(home mesh.NodeID, m mesh.MailboxID) bool {
	if home == t.h.Offices.Self() {
		store := t.h.Store.Mail()
		return store != nil && store.IsFull(m)
	}
	return t.Notices.MailboxFull(home, m)
}

// IsDestinationFull is IsMailboxFull for a destination in the queue.
func (t *Tracker) IsDestinationFull(d transport.Destination, m mesh.MailboxID) bool {
	switch d.Scope {
	case transport.ScopeLocal:
		return t.IsMailboxFull(t.h.Offices.Self(), m)
	case transport.ScopeNode:
		return t.IsMailboxFull(d.Node, m)
	}
	return false
}

// FullMailboxes returns the mailboxes that their homes report as full, as the keys of a new map. The values are 0, so
// that the caller can count queued messages in them.
func (t *Tracker) FullMailboxes() map[mesh.MailboxID]int {
	state, full := t.h.Company.State(), map[mesh.MailboxID]int{}
	add := func(office mesh.NodeID, mailboxes []mesh.MailboxID) {
		for _, m := range mailboxes {
			if home, _, ok := state.Home(m); ok && home == office {
				full[m] = 0
			}
		}
	}
	add(t.h.Offices.Self(), t.Notices.Own().Mailboxes)
	for _, x := range state.Members() {
		add(x.ID, t.Notices.FullMailboxes(x.ID))
	}
	return full
}
