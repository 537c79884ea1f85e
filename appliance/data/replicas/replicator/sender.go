package replicator

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"posthouse/appliance/core/task"
	"posthouse/appliance/data/copyrate"
	"posthouse/appliance/data/replicas"
	"posthouse/mailstore"
	"posthouse/mailstore/replica"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/panics"
	"posthouse/transport/link"
)

// sender tracks the mailboxes hosted here. The lanes in lanes.go send their rounds.
type sender struct {
	*dependencies
	reconfigure  task.Signal // makes runTracker read the domain state
	small, large task.Signal // wake the lanes

	// target is read for every change in the store, so it is replaced as a whole and needs no lock.
	target atomic.Pointer[target]
	// first is the target at this office's start, or nil before that.
	first atomic.Pointer[target]

	mu          sync.Mutex // also guards the fields of each source that say so
	firstCopies copyrate.Meter
}

// target is the office that stores this office's replicas, and the mailboxes that are sent to it.
type target struct {
	office  mesh.NodeID // zero if there is none
	sources map[mesh.MailboxID]*source
	class   link.Class // of the streams
	// ctx ends when the office or the class changes.
	ctx    context.Context
	cancel context.CancelFunc
}

// source is one mailbox and what is known about its replica.
type source struct {
	*replica.Source
	mailbox mesh.MailboxID
	version uint64 // the home version

	// sender.mu guards the rest.
	busy        chan struct{} // non-nil while the Source is in use, and closed afterward
	isLarge     bool          // the next round belongs in the lane for large rounds
	wasLost     bool          // the connection was lost, so the Source must ask for its checkpoint
	isKnown     bool          // a checkpoint is known, and nothing has failed since
	wasHeard    bool          // the other office has reported a checkpoint
	isComplete  bool
	epoch       uint32 // of the replica, if it is complete
	lastRound   time.Time
	retryAt     time.Time
	failures    int // in a row
	err         error
	sent, total int64 // bytes of the running transfer
}

func newSender(d *dependencies) *sender {
	s := &sender{dependencies: d}
	s.target.Store(&target{})
	return s
}

// watchStore passes the store's changes to the sources.
func (s *sender) watchStore() {
	s.Store.Mail().OnChange(func(m mesh.MailboxID, e mailstore.Event) {
		sources := s.target.Load().sources
		if src := sources[m]; src != nil {
			src.AddEvent(e)
			s.small.Notify()
		} else if m.IsZero() {
			for _, src := range sources {
				src.Invalidate()
			}
			s.small.Notify()
		}
	})
	for _, prefix := range s.Moves.Stores().RowPrefixes(mesh.MailboxID{}) {
		kind, _, _ := strings.Cut(prefix, "/")
		s.Store.Rows().Watch(kind+"/", func(key string, value []byte) {
			sources := s.target.Load().sources
			if len(sources) == 0 {
				return
			}
			var m mesh.MailboxID
			if id, _, ok := strings.Cut(key[len(kind)+1:], "/"); ok && m.UnmarshalText([]byte(id)) == nil && sources[m] != nil {
				sources[m].AddRow(key, value)
				s.small.Notify()
			}
		})
	}
}

// hosted returns the home version of each mailbox hosted here, including those of deleted users, who
// can be restored.
func (d *dependencies) hosted() map[mesh.MailboxID]uint64 {
	versions := map[mesh.MailboxID]uint64{}
	for _, u := range slices.Concat(d.Company.State().Users(), d.Company.State().DeletedUsers(0)) {
		if version := d.hostedVersion(u); version != 0 {
			versions[u.Mailbox] = version
		}
	}
	return versions
}

// hostedVersion returns a user's entry in hosted, or 0.
func (d *dependencies) hostedVersion(u *domain.User) uint64 {
	if u.Home != d.Offices.Self() || u.Deleted != 0 && !d.Store.Mail().Has(u.Mailbox) {
		return 0
	}
	return u.HomeVersion
}

// runTracker keeps the target in line with the domain state.
func (s *sender) runTracker(ctx context.Context) error {
	for seen := domain.Revision(0); ; {
		changes := s.Company.State().UserChanges(seen, domain.Values|domain.Moves)
		old, office := s.target.Load(), mesh.NodeID(0)
		if self, ok := s.Company.State().Node(s.Offices.Self()); ok && self.Member() && replicas.IsEnabled(s.Company.State()) {
			office = replicas.PlacementOf(s.Company.State(), self.ID).Office
		}
		if office != old.office || office != 0 && (changes.IsAll || old.class != s.class()) {
			s.target.Store(s.retarget(ctx, old, office))
			s.small.Notify()
		} else if office != 0 {
			// The mailbox of a deleted user may arrive without a change of the user.
			s.updateSources(old, append(changes.Users, s.Company.State().DeletedUsers(0)...))
		}
		s.first.CompareAndSwap(nil, s.target.Load())
		seen = changes.Revision
		select {
		case <-s.reconfigure.C():
		case <-ctx.Done():
			return nil
		}
		if office != 0 && !mesh.Sleep(ctx, 100*time.Millisecond) { // an import changes the state once for each user
			return nil
		}
	}
}

func (s *sender) class() link.Class {
	if s.IsInMaintenance() {
		return link.Bulk
	}
	return link.Copy
}

// updateSources adds or removes the sources of users whose home has not changed.
func (s *sender) updateSources(old *target, users []*domain.User) {
	users = slices.DeleteFunc(users, func(u *domain.User) bool { return (s.hostedVersion(u) != 0) == (old.sources[u.Mailbox] != nil) })
	if len(users) == 0 {
		return
	}
	t := *old
	t.sources = maps.Clone(old.sources)
	for _, u := range users {
		if delete(t.sources, u.Mailbox); old.sources[u.Mailbox] == nil {
			t.sources[u.Mailbox] = s.newSource(t.office, u.Mailbox, u.HomeVersion)
		}
	}
	s.target.Store(&t)
	s.small.Notify()
}

func (s *sender) newSource(office mesh.NodeID, m mesh.MailboxID, version uint64) *source {
	d := s.Moves.Stores()
	d.History = history{s.dependencies, office}
	return &source{Source: replica.NewSource(d, m), mailbox: m, version: version}
}

// history implements replica.History for the replicas at one office.
type history struct {
	d      *dependencies
	office mesh.NodeID
}

func (h history) Contains(m replica.Mark) bool { return h.d.HasMark(m) }
func (h history) ReportFork()                  { h.d.ReportFork(h.office) }

func (s *sender) retarget(ctx context.Context, old *target, office mesh.NodeID) *target {
	t := &target{office: office, sources: map[mesh.MailboxID]*source{}, class: s.class(), ctx: old.ctx, cancel: old.cancel}
	if office != old.office || t.class != old.class {
		if old.office != 0 {
			old.cancel()
		}
		if office == 0 {
			return &target{}
		}
		t.ctx, t.cancel = context.WithCancel(ctx)
	}
	if office != old.office {
		old = &target{}
	}
	for m, version := range s.hosted() {
		if t.sources[m] = old.sources[m]; t.sources[m] == nil || t.sources[m].version != version {
			t.sources[m] = s.newSource(office, m, version)
		}
	}
	return t
}

// peerUp ends the wait after failures once the target's office is back.
func (s *sender) peerUp(id mesh.NodeID) {
	if t := s.target.Load(); t.office == id {
		s.mu.Lock()
		for _, src := range t.sources {
			src.retryAt = time.Time{}
		}
		s.mu.Unlock()
		s.small.Notify()
		s.large.Notify()
	}
}

// isDue reports whether a source needs a round now. sender.mu is held.
func (src *source) isDue(now time.Time) bool {
	return src.busy == nil && !now.Before(src.retryAt) && !src.isCurrent()
}

// isCurrent reports whether the replica is known to have every change. sender.mu is held.
func (src *source) isCurrent() bool { return src.isKnown && src.BehindSince().IsZero() }

// acquire marks a source as in use. sender.mu is held.
func (src *source) acquire() {
	src.busy = make(chan struct{})
	if src.wasLost {
		src.Forget()
		src.wasLost = false
	}
}

// errNotReady postpones a round without counting as a failure.
var errNotReady = errors.New("the mailbox is being created, moved, taken over or repaired")

// prepare returns the next round of an acquired source.
func (s *sender) prepare(t *target, src *source, maxBytes int64, listsAll bool) (r *replica.Round, err error) {
	if store := s.Store.Mail(); s.Moves.IsIncomingCopy(src.mailbox) || !store.Has(src.mailbox) || store.Held(src.mailbox) ||
		s.Repairs.MustCompare(src.mailbox, t.office) {
		return nil, errNotReady
	}
	err = s.catch(func() (err error) { r, err = src.Next(t.ctx, src.version, maxBytes, listsAll); return err })
	return r, err
}

// catch turns a panic into an error, because a source that is not released is never replicated again.
func (s *sender) catch(f func() error) error { return panics.Catch(s.Log, "replication", f) }

// release ends the use of a source and records the outcome of its round, which is nil if none was sent.
func (s *sender) release(src *source, r *replica.Round, err error) {
	if r != nil {
		err = r.Err
	}
	if errors.Is(err, panics.ErrRecovered) { // the Source may have lost track of changes
		src.Invalidate()
		src.Forget()
	}
	checkpoint, isKnown := src.Checkpoint()
	s.mu.Lock()
	defer s.mu.Unlock()
	close(src.busy)
	src.busy, src.isKnown, src.lastRound = nil, isKnown && !src.wasLost, time.Now()
	if isKnown || checkpoint.IsComplete {
		src.wasHeard, src.isComplete = true, checkpoint.IsComplete
		src.epoch = checkpoint.Position.Epoch
	}
	switch {
	case err == nil:
		// Asking for the checkpoint succeeds even if every round is then refused.
		if r != nil && r.HasDelta() || src.isCurrent() {
			src.err, src.failures = nil, 0
		}
	case errors.Is(err, errNotReady) || errors.Is(err, mailstore.ErrNotHome):
		src.retryAt = time.Now().Add(time.Second)
	default:
		if src.failures == reportedFailures && s.Offices.IsReachable(s.target.Load().office) {
			s.Log.Warn("cannot update a replica", "mailbox", src.mailbox.String(), "err", err)
		}
		src.retryAt = time.Now().Add(min(time.Second/2<<min(src.failures, 10), maxRetryWait))
		src.err = err
		src.failures++
	}
}

const (
	// maxRetryWait is the longest pause between two attempts to update a replica.
	maxRetryWait = time.Minute
	// reportedFailures in a row are shown. Fewer are normal while a change of the settings reaches both offices.
	reportedFailures = 3
)

// Outgoing describes the replicas of the mailboxes hosted at this office, in no particular order.
func (r *Replicator) Outgoing() (all []replicas.Outgoing) {
	if r.Lifecycle.CheckStarted() != nil {
		return nil
	}
	s, t := r.sender, r.sender.target.Load()
	if t.office == 0 {
		for m := range s.hosted() {
			all = append(all, replicas.Outgoing{Mailbox: m, State: replicas.Unplaced})
		}
		return all
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for m, src := range t.sources {
		x := replicas.Outgoing{Mailbox: m, Office: t.office, State: src.state(), IsComplete: src.isComplete,
			IsDamaged: r.Repairs.IsDamaged(m), SentBytes: src.sent, TotalBytes: src.total}
		if since := src.BehindSince(); !since.IsZero() {
			x.Lag = max(time.Since(since), time.Nanosecond)
		}
		if src.err != nil && src.failures >= reportedFailures {
			x.Error = src.err.Error()
		}
		all = append(all, x)
	}
	return all
}

// MayHaveDiverged reports whether the replica of a mailbox hosted here has diverged, or may turn out to have shortly.
func (r *Replicator) MayHaveDiverged(m mesh.MailboxID) bool {
	s := r.sender
	first, t := s.first.Load(), s.target.Load()
	if first == nil {
		return true
	}
	src := t.sources[m]
	mb, err := r.Store.Mail().Mailbox(m)
	if src == nil || err != nil {
		return false
	}
	epoch, isReachable := mb.Epoch(), r.Offices.IsReachable(t.office)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !src.wasHeard { // a mailbox that has arrived since the start was not rolled back
		return isReachable && first.sources[m] == src
	}
	return src.isComplete && (src.epoch != epoch || src.state() == replicas.Diverged)
}

// state summarizes a source. sender.mu is held.
func (src *source) state() replicas.State {
	switch {
	case errors.Is(src.err, mailstore.ErrDiverged):
		return replicas.Diverged
	case errors.Is(src.err, replica.ErrNoRoom):
		return replicas.NoRoom
	case !src.wasHeard:
		return replicas.Connecting
	case !src.isComplete:
		return replicas.Copying
	}
	return replicas.Replicating
}
