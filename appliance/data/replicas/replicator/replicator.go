// Package replicator keeps a replica of each of this office's mailboxes at another office, stores the
// replicas of other offices, and turns a replica into the live mailbox when the domain state moves the
// mailbox here.
//
// It follows the placement in the company's settings. Package failover sets that and provides the
// administrator's operations; mailstore/replica implements the rounds.
package replicator

import (
	"context"
	"sync"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/takeover"
	"posthouse/appliance/core/task"
	"posthouse/appliance/data/replicas/arrival"
	"posthouse/mailstore/replica"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport/link"
)

// Copies manages this office's copies of mailboxes that other offices host. mailboxmove.Mover documents
// each method in detail.
type Copies interface {
	// Stores returns the stores that hold a mailbox's mail and its other data.
	Stores() replica.Deps
	// IsIncomingCopy reports whether the local data of a mailbox is a copy that is not in use yet.
	IsIncomingCopy(mesh.MailboxID) bool
	// Replicas returns the record of each replica that this office stores.
	Replicas() map[mesh.MailboxID]arrival.Record
	// Replica returns the record of one replica, or false if this office stores none.
	Replica(mesh.MailboxID) (arrival.Record, bool)
	// BeginCopy locks the local copy of a mailbox and returns the copy's record. Calling end unlocks
	// it. peer must be the mailbox's home office, and version its domain.User.HomeVersion. interrupt is
	// called when a failover needs the lock.
	BeginCopy(peer mesh.NodeID, m mesh.MailboxID, version uint64, interrupt func()) (_ arrival.Record, end func(), err error)
	// SaveReplicas stores the given record for each mailbox's replica. The caller must have locked the
	// replicas with BeginCopy.
	SaveReplicas(context.Context, map[mesh.MailboxID]arrival.Record) error
	// RemoveCopy removes a copy that was locked with BeginCopy, and its record.
	RemoveCopy(context.Context, mesh.MailboxID) error
	// DropReplica removes a replica, unless it is about to become the live mailbox. seen is the
	// replica's record as the caller last read it; if the record has changed since, nothing is removed.
	DropReplica(ctx context.Context, m mesh.MailboxID, seen arrival.Record) error
	// PrepareFailover marks a replica so that it becomes the live mailbox when the mailbox's home
	// office next changes. homeVersion is the user's domain.User.HomeVersion before that change.
	PrepareFailover(ctx context.Context, m mesh.MailboxID, homeVersion uint64) error
}

// Repairs knows about damage to this office's mail. repair.Service documents the methods.
type Repairs interface {
	MustCompare(m mesh.MailboxID, office mesh.NodeID) bool
	IsDamaged(mesh.MailboxID) bool
	NeedsCopy(ctx context.Context, m mesh.MailboxID, office mesh.NodeID) bool
	Repair(context.Context) error
	TakeReport() (restored, damaged []string)
}

// Deps holds the dependencies of a Replicator.
type Deps struct {
	// Moves is the service that moves mailboxes. The Replicator uses it because it manages all mailbox
	// copies at this office, including replicas.
	Moves   Copies
	Repairs Repairs
	// IsRolledBack reports whether an office is known to be running on an outdated copy of its disk,
	// such as an old snapshot.
	IsRolledBack func(mesh.NodeID) bool
	// TakeMark returns a mark that is on disk and follows every change to this office's store so far.
	TakeMark func(context.Context) (replica.Mark, error)
	// HasMark reports whether a mark is zero or part of the history of this office's disk.
	HasMark func(replica.Mark) bool
	// ReportFork starts this office's recovery from a rollback that another office's replica has revealed. It does not block.
	ReportFork func(mesh.NodeID)
	// IsInMaintenance reports whether this office has been drained. An administrator then waits for its replicas.
	IsInMaintenance func() bool
	// SaturatedLimit returns the copy limit that holds back copies to an office, in bits per second, or 0.
	SaturatedLimit func(mesh.NodeID) int64
	// IsStolen reports whether a machine has been reported stolen.
	IsStolen func(*domain.Machine, *domain.Node) bool
	// OnTakeover is called when a replica at this office becomes the live mailbox. It runs each
	// feature's part.Part.OnTakeover hook.
	OnTakeover func(context.Context, mesh.MailboxID, *takeover.Record) error
}

// dependencies is what the parts of a Replicator share.
type dependencies struct {
	part.Host
	Deps
}

// Replicator sends replicas of this office's mailboxes to another office and stores those of other
// offices. It is safe for concurrent use.
type Replicator struct {
	dependencies
	sender  *sender
	review  task.Signal // makes runCleanup look at the stored replicas
	recheck task.Signal // wakes reviewSafeguarded

	mu        sync.Mutex
	confirmed map[mesh.MailboxID]int64 // when a heartbeat last confirmed each stored replica, in Unix seconds
	// confirmedAt is when a heartbeat or a round last did so, by the monotonic clock. It has only times since started.
	confirmedAt map[mesh.MailboxID]time.Time
	started     time.Time
	streams     map[mesh.NodeID]int // open for rounds, by home
}

// New returns a Replicator. Replication starts when the node runs the tasks in Replicator.Part.
func New(h part.Host, d Deps) *Replicator {
	r := &Replicator{dependencies: dependencies{h, d}, confirmed: map[mesh.MailboxID]int64{}, streams: map[mesh.NodeID]int{},
		confirmedAt: map[mesh.MailboxID]time.Time{}, started: time.Now()}
	r.sender = newSender(&r.dependencies)
	return r
}

// Part returns the services and background tasks that the node registers for replication.
func (r *Replicator) Part() part.Part {
	s := r.sender
	return part.Part{
		Name:     "replicas",
		Securing: part.NothingToSecure("users cannot change its rows"),
		Services: []part.Service{
			{Name: roundService, Serve: r.serveRounds},
			{Name: queryService, Serve: r.serveQuery},
			{Name: offerService, Serve: r.serveOffer},
		},
		Tasks:          []task.Task{{Name: "review of safeguarded mail", Wake: &r.recheck, Step: r.reviewSafeguarded}},
		RegisterData:   s.watchStore,
		MailboxRows:    func(m mesh.MailboxID) []string { return []string{takeover.RowPrefix(m)} },
		RemovalBlocker: r.removalBlocker,
		OnPeerUp: func(id mesh.NodeID) {
			s.peerUp(id)
			r.review.Notify()
		},
		OnChange: func(c domain.Change) {
			s.reconfigure.Notify()
			if c.Parts&(domain.Lineages|domain.Nodes|domain.Values|domain.Moves) != 0 {
				r.review.Notify()
				r.recheck.Notify()
			}
		},
		Run: []func(context.Context) error{s.runTracker, s.runSmall, s.runLarge, r.runCleanup},
	}
}

// silence is how long a stream may make no progress. It covers reading a large round from a slow disk;
// the link itself notices a lost peer within seconds.
const silence = 10 * time.Minute

// watch makes a stream fail when it stalls or when ctx ends, and returns the function that closes it.
func watch(ctx context.Context, c *link.Conn) (closeStream func()) {
	c.SetStallTimeout(silence)
	stop := context.AfterFunc(ctx, c.Reset)
	return func() { stop(); c.Close() }
}

// dial opens a stream that ends with ctx.
func (d *dependencies) dial(ctx context.Context, to mesh.NodeID, service string, class link.Class) (
	_ *link.Conn, closeStream func(), err error,
) {
	limited, cancel := context.WithTimeout(ctx, 30*time.Second) // the callers try again
	defer cancel()
	c, err := d.Offices.Dial(limited, to, service, class)
	if err != nil {
		return nil, nil, err
	}
	return c, watch(ctx, c), nil
}
