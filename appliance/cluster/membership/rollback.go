package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/cluster/record"
	"posthouse/appliance/cluster/rollback"
	"posthouse/appliance/core/lifecycle"
	"posthouse/appliance/monitor/alerts"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport/queue"
)

// A node that was restored from an older image of its disk has forgotten what
// it told others: UIDs that it gave out, votes, mail that it sent. It cannot
// know by itself. Its peers keep how far each node was (package rollback), refuse the
// mail and the votes of one that is behind that, and tell it when it asks
// (askPeers). It then renews all UIDVALIDITYs, has Raft sent to it anew, and takes
// a new incarnation through the master, by which its peers trust it again. One
// of them may have missed that, and the node may lead by then: what it sends is
// refused until another member says that it was taken in (History.RunRechecks). Its own
// word would not do: the only voter of two that was rolled back leads alone, and its
// log is not the one that counts. It stops as soon as it hears what it is, and a
// person promotes the other one.
//
// No new segment epoch of the log is needed: outside of the node nothing refers
// to its sequence numbers but what the peers keep here, and they begin anew
// with the incarnation.
//
// Neither kill -9 nor a power cut looks like this: a start is counted on disk
// before the link is up, and only what is synced counts as the log's end.

const (
	// checkWait is how long a starting node waits for the first word of a peer
	// before it opens its doors: three round trips of a slow line. It does not
	// wait for the mesh: alone it opens them after that.
	checkWait = 500 * time.Millisecond
	// recheckInterval is how often a peer that is behind is asked again.
	recheckInterval = 3 * time.Second
	logDigest       = "log"
)

// open reads how far the others were.
func (r *Recovery) open() {
	cl := r.cl
	r.History = rollback.New(cl.Record.Get().PeerPositions, rollback.Deps{
		Incarnation: r.incarnation,
		SavePositions: func(seen map[mesh.NodeID]rollback.Position) error {
			return cl.Record.Update(func(r *record.Record) { r.PeerPositions = seen })
		},
		Peers: func() (ids []mesh.NodeID) {
			for _, m := range cl.Peers.View.Load().Members {
				if m.ID != cl.id() && m.State == mesh.Serving {
					ids = append(ids, m.ID)
				}
			}
			return ids
		},
		QueryStatus: r.queryStatus, LogEnd: cl.Store.Journal().Applied, PublishLogEnd: cl.Peers.PublishTags,
		OnRollback: cl.Lifecycle.Changes.Send,
		NodeName:   cl.state.NodeName,
		Logger:     cl.logger("mesh"),
	})
}

func (r *Recovery) incarnation(id mesh.NodeID) uint64 {
	if x, ok := r.cl.state.Node(id); ok {
		return x.Incarnation
	}
	return 0
}

// Recovery knows which peers run on an older copy of their disk, and what to do when
// they say so of this node.
type Recovery struct {
	*rollback.History // once the link is built
	cl                *Cluster
	// checked is closed when a peer has said that this node may serve.
	checked    chan struct{}
	setChecked func() // closes it

	mu sync.Mutex
	// isRecovering: this node was found to be rolled back, and is not taken in yet.
	isRecovering bool
	cutSessions  func() // of IMAP, whose mailboxes are others now; nil until the doors are open
	// acknowledgedDamage is the damage to the election files that an administrator has seen.
	acknowledgedDamage string
}

// SetCut names what cuts the IMAP sessions of all people who live here.
func (r *Recovery) SetCut(f func()) { r.mu.Lock(); r.cutSessions = f; r.mu.Unlock() }

// checkWithPeers asks each peer that comes up how this node stands with it. A peer that has
// not heard of this node's incarnation speaks of the one before: it may run on an
// older copy of its disk itself. It is asked again until it has caught up.
func (r *Recovery) checkWithPeers(ctx context.Context, up <-chan mesh.NodeID) error {
	g := lifecycle.NewGroup(func(error) {})
	defer g.Stop()
	for {
		var id mesh.NodeID
		select {
		case id = <-up:
		case <-ctx.Done():
			return nil
		}
		g.Go("standing", func(ctx context.Context) error {
			for {
				a, err := r.queryStatus(ctx, id, 0)
				switch {
				case err != nil:
					return nil
				case !a.RolledBack:
					r.setChecked()
					return nil
				case a.Incarnation >= r.incarnation(r.cl.id()):
					r.recoverFromRollback(ctx, id, a)
					return nil
				}
				select {
				case <-time.After(recheckInterval):
				case <-ctx.Done():
					return nil
				}
			}
		})
	}
}

// queryStatus asks a node how another one stands with it; 0: this one.
func (r *Recovery) queryStatus(ctx context.Context, id, about mesh.NodeID) (a rollback.Status, err error) {
	b, err := r.cl.Ask(ctx, id, Call{Method: callStanding, Node: about})
	if err != nil {
		return a, err
	}
	return a, callDecoder.Unmarshal(b, &a)
}

// WaitChecked gives the peers a moment to say that this node was rolled back,
// before it serves.
func (r *Recovery) WaitChecked(ctx context.Context) {
	if len(r.cl.state.Members()) < 2 {
		return
	}
	timer := time.NewTimer(checkWait)
	defer timer.Stop()
	select {
	case <-r.checked:
	case <-timer.C:
		r.mu.Lock()
		busy := r.isRecovering
		r.mu.Unlock()
		if busy { // a peer has spoken: it takes a sync or two
			select {
			case <-r.checked:
			case <-ctx.Done():
			}
		}
	case <-ctx.Done():
	}
}

var errRolledBack = errors.New("this office is running on an older copy of its disk")

// recoverFromRollback brings a rolled-back node into a state in which it may serve, and
// stays with it until the peer that said so trusts it again.
func (r *Recovery) recoverFromRollback(ctx context.Context, peer mesh.NodeID, a rollback.Status) {
	cl := r.cl
	r.mu.Lock()
	first := !r.isRecovering
	r.isRecovering = true
	r.mu.Unlock()
	if !first {
		return
	}
	log := cl.logger("mesh")
	if err := cl.d.HoldOutbound(ctx); err != nil {
		log.Warn("could not put outgoing mail on hold; some may be sent twice", "err", err)
	}
	if !cl.d.Moves.IsRestoredOffice() { // a restore has its own notice
		log.Error("this node is running on an older copy of its disk", "by", cl.state.NodeName(peer), "boots", cl.Record.Get().BootCount,
			"seen_boots", a.BootCount, "log", cl.Store.Journal().Applied(), "seen_log", a.LogEnd)
		r.alertRollback()
	}
	err := cl.Store.Mail().RenewAt(ctx, uint32(a.Incarnation)+1)
	if err == nil {
		err = cl.Store.Rows().Renew(ctx)
	}
	if err != nil {
		if ctx.Err() == nil {
			cl.Lifecycle.Running.Fail(fmt.Errorf("renew the mailboxes after a rollback: %w", err))
		}
		return
	}
	r.mu.Lock()
	cut := r.cutSessions
	r.mu.Unlock()
	if cut != nil {
		cut()
	}
	cl.Peers.PublishTags() // the rows' epoch
	err = r.refetchState(ctx)
	if err != nil {
		log.Warn("could not fetch the domain state again", "err", err)
	}
	fetched := err == nil
	r.setChecked()
	for ctx.Err() == nil {
		var err error
		if fetched { // in a log of its own alone it would prove nothing
			_, err = cl.ProposeAs(ctx, "posthouse on "+cl.Config.Name, &domain.RenewNode{Node: cl.id(), Incarnation: a.Incarnation + 1})
		}
		if err == nil {
			var now rollback.Status
			if now, err = r.queryStatus(ctx, peer, 0); err == nil {
				a = now
			}
		}
		if err == nil && !a.RolledBack {
			break
		}
		if err == nil && !fetched {
			fetched = r.refetchState(ctx) == nil
		}
		select {
		case <-time.After(3 * time.Second):
		case <-ctx.Done():
			return
		}
	}
	// Raise the boot counter above every value that a peer has recorded.
	if err := cl.Record.Update(func(r *record.Record) { r.BootCount = max(r.BootCount, a.BootCount) }); err != nil {
		log.Warn("could not update the boot counter", "err", err)
	}
	if err := cl.d.Moves.MarkReadmitted(); err != nil {
		log.Warn("could not record the readmission", "err", err)
	}
	log.Warn("this node was readmitted after a rollback", "incarnation", a.Incarnation)
	r.mu.Lock()
	r.isRecovering = false
	r.mu.Unlock()
}

// alertRollback sets the alert, which mentions held mail only if there is any.
func (r *Recovery) alertRollback() {
	c := alerts.Condition{Name: alerts.RolledBack, Severity: alerts.SeverityCritical,
		Text: "This office is running on an older copy of " +
			"its disk. Mail clients will download their mailboxes again. Data stored at this office after the copy was made is lost."}
	if queues, err := r.cl.Store.Queue().List(); err != nil || slices.ContainsFunc(queues, func(q queue.DestRow) bool { return q.Held > 0 }) {
		c.NextStep = "Outgoing external mail that may already have been sent is on hold. Review it with posthouse queue list, then release " +
			"or delete it."
	}
	r.cl.Alerts.Set(c)
}

// ReportableDamage returns the election's description of damage, or "" if it needs no alert. The
// election files are also set aside after a rollback or a restore, which is no fault of the disk.
func (r *Recovery) ReportableDamage(damage string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if damage == errRolledBack.Error() || damage == r.acknowledgedDamage {
		return ""
	}
	return damage
}

// AcknowledgeDamage ends the alert about damaged election files until other damage is found.
func (r *Recovery) AcknowledgeDamage() {
	if e := r.cl.Elections.Election(); e != nil {
		damage := e.State().Damaged
		r.mu.Lock()
		defer r.mu.Unlock()
		r.acknowledgedDamage = damage
	}
}

// refetchState has Raft sent to this node anew. Where it had the only vote, a person
// has to promote the other office first.
func (r *Recovery) refetchState(ctx context.Context) error {
	e := r.cl.Elections.Election()
	if e == nil {
		return errNoMesh
	}
	return e.FetchAnew(ctx, errRolledBack)
}
