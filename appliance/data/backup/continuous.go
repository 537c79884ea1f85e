package backup

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"posthouse/appliance/core/i18n/phrase"
	"posthouse/appliance/core/officelevel"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/core/task"
	"posthouse/appliance/data/backup/tail"
	"posthouse/appliance/data/replicas"
	"posthouse/mailstore/log"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport/link"
)

// An office without a replica sends its changes as they happen. This file decides when and where.

const (
	// continuousLevel is the domain.Level from which an office stores and restores tails.
	continuousLevel = 9
	// sendEvery leaves most of ten seconds for the transfer of a revocation.
	sendEvery = 3 * time.Second
)

// IsContinuous reports whether the company's settings have an office back up its changes between two nights.
func IsContinuous(state *domain.Machine, office mesh.NodeID) bool {
	return !hasReplica(state, office) && canBeContinuous(state, office)
}

func hasReplica(state *domain.Machine, office mesh.NodeID) bool {
	return replicas.IsEnabled(state) && replicas.PlacementOf(state, office).Office != 0
}

// needsTail is IsContinuous for this office, which also continues until the first copy of its replicas is complete.
func (b *Backups) needsTail() bool {
	self := b.Offices.Self()
	if IsContinuous(b.state, self) {
		return true
	}
	isRunning := !b.continuous.currentProgress().since.IsZero()
	return isRunning && canBeContinuous(b.state, self) && b.LacksReplicas()
}

func canBeContinuous(state *domain.Machine, office mesh.NodeID) bool {
	x, isKnown := state.Node(office)
	if !isKnown || state.IsRelay(office) || !areAllUpdated(state) {
		return false
	}

	keeper, hasKeeper := ContinuousKeeperOf(state, office)
	if !hasKeeper {
		return filepath.IsAbs(placeOf(state))
	}
	return !placement.IsMetered(state, x) && !placement.IsMetered(state, keeper) // it would double the volume
}

func areAllUpdated(state *domain.Machine) bool {
	return officelevel.Require(state.Members(), continuousLevel, "backup.older") == nil
}

// ContinuousKeeperOf returns the office that stores another's continuous backup, or false if none does.
func ContinuousKeeperOf(state *domain.Machine, office mesh.NodeID) (*domain.Node, bool) {
	to, err := mesh.ParseNodeID(placeOf(state))
	if err != nil {
		return nil, false
	}
	if x, ok := writerOf(state); ok {
		to = x.ID
	}
	return KeeperOf(state, to, office)
}

// continuous is the state of this office's continuous backup.
type continuous struct {
	wake task.Signal
	// next is the nightly backup that is being made or was made last, or nil.
	next atomic.Pointer[tailBase]
	// isStale is set when the destination may have changed without this office's doing.
	isStale atomic.Bool
	// isAbandoned is set when the existing backups have turned out to belong to another history of this office.
	isAbandoned atomic.Bool

	// Only the task uses these.
	dueAt       time.Time
	destination string
	sender      tailSender
	latest      Summary   // at the destination of the nightly backups
	listedFor   time.Time // the time of the last backup when latest was read
	followers   []*follower

	mu       sync.Mutex
	progress tailProgress
}

// tailProgress is the result of the last round.
type tailProgress struct {
	since      time.Time // when the task began to send
	completeAt time.Time // when the destination last had all changes
	sent       tail.State
	end        log.Cursor
	problem    *phrase.Message
	hasEnded   bool // until the next complete backup
}

// followNext has the tail of a nightly backup sent while that is made, so that it is current when it replaces the previous one.
func (b *Backups) followNext(base tailBase) {
	if b.needsTail() {
		b.continuous.next.Store(&base)
	}
}

// abandonTails ends the tails of the existing backups, after an administrator has released a newer one, and starts another backup.
func (b *Backups) abandonTails() {
	if b.needsTail() {
		b.continuous.next.Store(nil)
		b.continuous.isAbandoned.Store(true)
		b.requested.Notify()
	}
}

// continuousTarget is target for the tail.
func (b *Backups) continuousTarget() (name string, dial Dial) {
	if x, ok := ContinuousKeeperOf(b.state, b.Offices.Self()); ok {
		return x.Name, b.dialer(x.ID, link.Copy)
	}
	name, dial, _ = b.target(link.Copy)
	return name, dial
}

// sendChanges is the step of the continuous backup's task. It returns no error, because the status reports failures.
func (b *Backups) sendChanges(ctx context.Context) (time.Duration, error) {
	c := &b.continuous
	key := b.PublicKey()
	to, dial := b.continuousTarget()
	if key == "" || dial == nil || !b.needsTail() {
		c.destination, c.followers, c.sender = "", nil, tailSender{}
		c.next.Store(nil)
		b.Store.Journal().SpareTail(nil)
		c.setProgress(func(p *tailProgress) { *p = tailProgress{} })
		return task.UntilWoken, nil
	}
	if wait := time.Until(c.dueAt); wait > 0 {
		return wait, nil
	}

	if destination := to + " " + BucketURL(b.state); destination != c.destination {
		c.destination, c.followers = destination, nil
		c.isStale.Store(true)
		c.setProgress(func(p *tailProgress) { *p = tailProgress{since: b.Company.Now()} })
		b.Store.Journal().SpareTail(new(log.Cursor)) // until the destination has said what it has
	}
	c.sender.b, c.sender.dial, c.sender.key = b, dial, key

	hasMore, err := b.sendRound(ctx)
	c.setProgress(func(p *tailProgress) { p.problem, p.hasEnded = explainTailFailure(err, to), needsBackup(err) })
	if hasMore {
		return 0, nil
	}
	c.dueAt = time.Now().Add(sendEvery)
	return sendEvery, nil
}

func (c *continuous) setProgress(edit func(*tailProgress)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	edit(&c.progress)
}

var (
	errNoBase   = errors.New("there is no backup to continue")
	errOtherKey = errors.New("the backup has another key")
)

// sendRound adds a piece to each tail that lacks changes. The first tail is the one that a restore would use.
func (b *Backups) sendRound(ctx context.Context) (hasMore bool, err error) {
	c := &b.continuous
	if err := cmp.Or(b.checkNoTwin(), b.checkNotHeld()); err != nil {
		return false, err
	}
	bases, err := b.findBases(ctx)
	if err != nil {
		return false, err
	}
	c.follow(bases)

	var kept []int64
	for _, f := range c.followers {
		kept = append(kept, f.at.UnixNano())
	}
	latest := c.latest.At
	if bucket, isWriter := b.offsiteSnapshot(); isWriter {
		latest = time.Time{} // the destination has no nightly backup of it
		if _, isRead := bucket.indexes[b.Offices.Self()]; !isRead && len(kept) < maxTails {
			kept = append(kept, keepAll)
		}
	}

	for i, f := range c.followers {
		if failure := b.checkFollower(f); failure != nil {
			err = cmp.Or(err, failure)
			continue
		}

		began := b.Company.Now()
		isComplete, failure := c.sender.send(ctx, f, kept, latest)
		if isFinal(failure) {
			b.endTail(f, failure)
		} else if errors.Is(failure, errBaseChanged) {
			c.isStale.Store(true)
			b.recheck()
		}
		hasMore = hasMore || failure == nil && !isComplete

		if isComplete {
			f.completeAt = began
		}
		if i == 0 {
			err = failure
		}
		if i == 0 && f.isConfirmed {
			c.setProgress(func(p *tailProgress) { p.sent, p.end, p.completeAt = f.sent, f.end().Log, later(f.completeAt, f.at) })
			b.Store.Journal().SpareTail(new(f.end().Log))
		}
	}
	return hasMore, err
}

// findBases returns the backups whose tails are needed: the one that a restore would use, and those that will replace it.
func (b *Backups) findBases(ctx context.Context) (bases []tailBase, err error) {
	c := &b.continuous
	b.mu.Lock()
	last, isRunning := b.is.At, b.is.Running
	b.mu.Unlock()

	if c.isStale.Swap(false) || !last.Equal(c.listedFor) {
		_, dial, _ := b.target(link.Bulk)
		if c.latest, err = b.describeOwn(ctx, dial); err != nil {
			c.isStale.Store(true)
			return nil, err
		}
		c.listedFor = last
		for _, f := range c.followers { // the destination may have lost pieces
			f.isConfirmed = false
		}
	}

	bucket, _ := b.offsiteSnapshot()
	if index, isRead := bucket.indexes[b.Offices.Self()]; isRead {
		e := index.latest()
		if e.ID == 0 {
			return nil, errNoBase
		}
		bases = append(bases, tailBase{at: e.MadeAt, keyMark: e.KeyMark, start: e.Start})
	}
	if len(c.latest.Files) > 0 {
		bases = append(bases, baseOf(c.latest))
	}
	if len(bases) == 0 {
		return nil, errNoBase
	}
	if next := c.next.Load(); next != nil && (isRunning || next.at.Equal(c.latest.At)) {
		bases = append(bases, *next)
	}
	return bases, nil
}

// follow keeps one follower for each of the distinct bases, in their order.
func (c *continuous) follow(bases []tailBase) {
	var followers []*follower
	for _, base := range bases {
		hasBase := func(f *follower) bool { return f.at.Equal(base.at) }
		i := slices.IndexFunc(followers, hasBase)
		if i < 0 {
			f := &follower{tailBase: base}
			if known := slices.IndexFunc(c.followers, hasBase); known >= 0 {
				f = c.followers[known]
			}
			followers = append(followers, f)
		} else if followers[i].state == nil {
			followers[i].state = base.state
		}
	}
	c.followers = followers

	if c.isAbandoned.Swap(false) {
		next := c.next.Load()
		for _, f := range followers {
			if next == nil || !f.at.Equal(next.at) {
				f.obstacle = log.ErrOtherLog
			}
		}
	}
}

// checkFollower returns an error if a tail cannot continue.
func (b *Backups) checkFollower(f *follower) error {
	switch {
	case f.obstacle != nil:
	case f.keyMark != markOf(b.continuous.sender.key):
		f.obstacle = errOtherKey
	case f.start == nil:
		b.endTail(f, errNoBase)
	}
	return f.obstacle
}

// endTail records why a tail cannot continue, and schedules a backup for a new one. An office that was restored from an earlier
// day waits for the night, because its administrator may still need the later backup.
func (b *Backups) endTail(f *follower, cause error) {
	f.obstacle = cause
	b.Log.Info("the continuous backup needs a new complete backup", "err", cause)
	if f == b.continuous.followers[len(b.continuous.followers)-1] && !errors.Is(cause, log.ErrOtherLog) {
		b.BackUpSoon()
	}
}
