package membership

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"posthouse/appliance/cluster/record"
	"posthouse/appliance/cluster/rollback"
	"posthouse/appliance/core/lifecycle"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/iolock"
	"posthouse/transport/link"
)

// A node that was restored from an older disk image has forgotten the UIDs that it assigned, its votes and the mail
// that it sent, and cannot detect that by itself. Its peers record each node's position (package rollback), refuse the
// mail and the votes of a node that is behind it, and say so when that node asks (checkWithPeers). The node then renews
// every UIDVALIDITY, fetches the Raft log again and registers a new incarnation with the master, after which its peers
// trust it again.
//
// A peer may miss the new incarnation, and the node may be the master by then. That peer refuses it until a third
// member confirms the readmission (History.RunRechecks). The node's own claim is not enough: if the only voter of two
// nodes is rolled back, it becomes the master alone, but its log is not the valid one. It steps down as soon as it
// learns of the rollback, and an administrator promotes the other node.
//
// The message log needs no new segment epoch. Outside the node, only the peers' positions refer to its sequence
// numbers, and they start over with the incarnation.
//
// Neither kill -9 nor a power failure looks like a rollback, because a start is counted on disk before the link is up,
// and only synced data counts as the end of the log.

const (
	// checkWait is how long a starting node waits for a peer's first response before it opens its listeners. It covers
	// three round trips on a slow connection. An isolated node starts after that time.
	checkWait = 500 * time.Millisecond
	// answerWait is how much longer it waits for a peer that has connected by then, but may be probing for a twin.
	answerWait = 3 * time.Second
	// recheckInterval is how often a peer with an outdated incarnation is asked again.
	recheckInterval = 3 * time.Second
	logDigest       = "log"
)

func newRecovery(cl *Cluster) *Recovery {
	r := &Recovery{cl: cl, checked: make(chan struct{}), forks: make(chan mesh.NodeID, 1), toAsk: make(chan mesh.NodeID, 256)}
	r.Trail = rollback.NewTrail(func() *rows.Store { return cl.Store.Rows() }, r.progress, cl.Env.Random)
	r.setChecked = sync.OnceFunc(func() { close(r.checked) })
	r.History = rollback.New(rollback.Deps{
		Incarnation: r.incarnation,
		SavePositions: func(seen map[mesh.NodeID]rollback.Position) error {
			return cl.tryUpdateRecord(func(r *record.Record) { r.PeerPositions = seen })
		},
		Peers:       func() []mesh.NodeID { return readmissionWitnesses(cl.state, cl.Peers.View.Load(), r.IsRolledBack) },
		QueryStatus: r.queryStatus, LogEnd: func() uint64 { return cl.Store.Journal().Applied() },
		OnLogGrowth: r.publishChangedTags,
		OnRollback:  cl.Lifecycle.Changes.Send,
		NodeName:    cl.state.NodeName,
		Logger:      cl.logger("mesh"),
	})
	return r
}

// readmissionWitnesses returns the offices that may confirm that a rolled-back node was readmitted. Branch-only offices,
// which may be stolen, count only while no candidate can be asked: the company might otherwise stay without a master.
func readmissionWitnesses(state *domain.Machine, view *mesh.View, isRolledBack func(mesh.NodeID) bool) []mesh.NodeID {
	var candidates, branches []mesh.NodeID
	for _, m := range view.Members {
		x, ok := state.Node(m.ID)
		switch {
		case !ok, m.ID == view.Self, m.State != mesh.Serving, isRolledBack(m.ID):
		case x.Candidate():
			candidates = append(candidates, m.ID)
		case !state.IsUnverified(m.ID):
			branches = append(branches, m.ID)
		}
	}

	if len(candidates) > 0 {
		return candidates
	}
	return branches
}

func (r *Recovery) incarnation(id mesh.NodeID) uint64 {
	if x, ok := r.cl.state.Node(id); ok {
		return max(x.Incarnation, r.cl.Elections.promotedIncarnation(id))
	}
	return 0
}

// Recovery tracks which peers run on an older copy of their disk, and recovers this node after its own rollback or
// restore.
type Recovery struct {
	*rollback.History
	Trail *rollback.Trail
	cl    *Cluster
	// forks has a peer whose replica shows that this node was rolled back.
	forks chan mesh.NodeID
	// toAsk has the peers that checkWithPeers has yet to ask.
	toAsk chan mesh.NodeID
	// hasLackedMark is set once a peer has named a mark that the Trail lacks.
	hasLackedMark atomic.Bool
	// unanswered counts the questions to peers that are open, or that ended with their connection.
	unanswered atomic.Int64
	// isRenewing closes the gate during renew, which holds renewing.
	isRenewing atomic.Bool
	renewing   iolock.Mutex
	// checked is closed when a peer has confirmed that this node may serve.
	checked    chan struct{}
	setChecked func() // closes checked

	mu sync.Mutex
	// isRecovering is true from the detection of this node's rollback until its readmission.
	isRecovering bool
	cutSessions  func() // see SetCut; nil until the listeners are open
	// acknowledgedDamage is the damage to the election files that an administrator has seen.
	acknowledgedDamage string

	// keepsState is set when an administrator promotes this node while its election is stopped; see refetchState.
	keepsState atomic.Bool
	// promoting is held until a promotion is recorded, so that isPromotedSinceRestore cannot miss it.
	promoting iolock.Mutex

	skipping   iolock.Mutex // held during SkipNumbersIfUnconfirmed; guards hasSkipped
	hasSkipped bool
}

// SetCut sets the function that ends all local users' IMAP sessions after their mailboxes were renewed.
func (r *Recovery) SetCut(f func()) { r.mu.Lock(); r.cutSessions = f; r.mu.Unlock() }

func (r *Recovery) requestCheck(peer mesh.NodeID) {
	select {
	case r.toAsk <- peer:
	default: // other peers will report a rollback too
	}
}

// checkWithPeers asks each peer that connects whether this node was rolled back. A peer that reports an earlier
// incarnation may have been rolled back itself, and is asked again until it has caught up.
func (r *Recovery) checkWithPeers(ctx context.Context) error {
	g := lifecycle.NewGroup(func(error) {})
	defer g.Stop()
	for {
		var id mesh.NodeID
		select {
		case id = <-r.toAsk:
		case id = <-r.forks:
			g.Go("fork", func(ctx context.Context) error {
				r.recoverFromRollback(ctx, id, rollback.Status{RolledBack: true, Incarnation: r.incarnation(r.cl.id())})
				return nil
			})
			continue
		case <-ctx.Done():
			return nil
		}
		if r.cl.state.IsUnverified(id) { // a false report would stop the only voter
			continue
		}
		g.Go("standing", func(ctx context.Context) error {
			for {
				r.unanswered.Add(1)
				a, err := r.queryStatus(ctx, id, 0)
				if !errors.Is(err, link.ErrUnreachable) {
					r.unanswered.Add(-1)
				}
				switch {
				case err != nil && r.cl.Peers.IsReachable(id) && !errors.As(err, new(remoteError)): // there may be no further event
				case err != nil:
					return nil
				case !a.RolledBack:
					r.setChecked()
					return nil
				case a.Incarnation >= r.incarnation(r.cl.id()):
					r.recoverFromRollback(ctx, id, a)
					return nil
				}
				if !mesh.Sleep(ctx, recheckInterval) {
					return nil
				}
			}
		})
	}
}

// queryStatus returns what the node id knows about the node about, or about this node if that is 0.
func (r *Recovery) queryStatus(ctx context.Context, id, about mesh.NodeID) (a rollback.Status, err error) {
	b, err := r.cl.Ask(ctx, id, Call{Method: callStanding, Node: about})
	if err != nil {
		return a, err
	}
	return a, callDecoder.Unmarshal(b, &a)
}

// WaitChecked waits briefly for a peer to report a rollback, before the node serves.
func (r *Recovery) WaitChecked(ctx context.Context) {
	if len(r.cl.state.Members()) < 2 {
		return
	}
	limited, cancel := context.WithTimeout(ctx, checkWait)
	defer cancel()
	if !await(limited, r.checked) {
		pollUntil(ctx, answerWait, func() bool { return r.isChecked() || r.unanswered.Load() == 0 || r.cl.Link.OwnTwins() != nil })
	}
	r.mu.Lock()
	isRecovering := r.isRecovering
	r.mu.Unlock()
	if isRecovering { // a peer has reported a rollback, and the renewal takes a sync or two
		await(ctx, r.checked)
	}
}

func (r *Recovery) isChecked() bool {
	select {
	case <-r.checked:
		return true
	default:
		return false
	}
}

var errRolledBack = errors.New("this office is running on an older copy of its disk")

// recoverFromRollback makes this rolled-back node safe to serve, and returns when the reporting peer trusts it again.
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
	if !cl.d.Restores.IsRestoredOffice() {
		log.Error("this node is running on an older copy of its disk", "by", cl.state.NodeName(peer), "boots", cl.Record.Get().BootCount,
			"seen_boots", a.BootCount, "log", cl.Store.Journal().Applied(), "seen_log", a.LogEnd)
	}
	if r.renew(ctx, a) != nil {
		return
	}
	err := r.refetchState(ctx, peer)
	if err != nil {
		log.Warn("could not fetch the domain state again", "err", err)
	}
	fetched := err == nil
	r.setChecked()
	for ctx.Err() == nil {
		var err error
		if fetched { // an entry in this node's outdated log would prove nothing
			_, err = cl.ProposeAs(ctx, cl.actor(), &domain.RenewNode{Node: cl.id(), Incarnation: a.Incarnation + 1})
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
			fetched = r.refetchState(ctx, peer) == nil
		}
		if !mesh.Sleep(ctx, 3*time.Second) {
			return
		}
	}
	// Raise the boot counter above every value that a peer has recorded.
	if err := cl.Record.Update(func(r *record.Record) { r.BootCount = max(r.BootCount, a.BootCount) }); err != nil {
		log.Warn("could not update the boot counter", "err", err)
	}
	if err := cl.d.Restores.MarkReadmitted(); err != nil {
		log.Warn("could not record the readmission", "err", err)
	}
	log.Warn("this node was readmitted after a rollback", "incarnation", a.Incarnation)
	r.mu.Lock()
	r.isRecovering = false
	r.mu.Unlock()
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

// refetchState discards the Raft log and fetches it again. If this node was the only voter, an administrator must
// promote an office first. If that is this one, its state is the valid one.
func (r *Recovery) refetchState(ctx context.Context, reporter mesh.NodeID) error {
	if r.keepsState.Swap(false) {
		return nil
	}
	if isPromoted, err := r.isPromotedSinceRestore(ctx, reporter); isPromoted || err != nil {
		return err
	}
	e := r.cl.Elections.Election()
	if e == nil {
		return errNoMesh
	}
	return e.Refetch(ctx, errRolledBack)
}

// isPromotedSinceRestore reports whether this node was promoted after the restore that a peer reports as a rollback.
// A peer that already follows the new lineage reports a later revert, and may have changes that this node lacks.
func (r *Recovery) isPromotedSinceRestore(ctx context.Context, reporter mesh.NodeID) (bool, error) {
	cl := r.cl
	r.promoting.Lock()
	generation := cl.d.Reconciler.PromotedGeneration()
	r.promoting.Unlock()
	if generation == 0 || !cl.d.Restores.IsRestoredOffice() {
		return false, nil
	}

	body, err := cl.Ask(ctx, reporter, Call{Method: callState})
	if err != nil {
		return false, err
	}
	var report stateReport
	if err := callDecoder.Unmarshal(body, &report); err != nil {
		return false, err
	}
	return report.Position.Generation < generation, nil
}
