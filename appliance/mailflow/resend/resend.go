// Package resend keeps the messages that this office has relayed to other offices, and sends them again
// if a mailbox lacks them after a failover, a restore or a rollback.
//
// The queue calls Service.Pin when a home confirms a delivery. The package does not use the queue for
// resending, so a resend causes no delivery report and no tracking entry. DESIGN.md describes the
// protocol and the failure cases.
package resend

import (
	"context"
	"sync"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

const (
	// retention is how long a relayed message is kept.
	retention = 48 * time.Hour
	// scarceRetention replaces retention while disk space is low.
	scarceRetention = 2 * margin
	// fullRetention replaces retention while the disk is full. The newest messages take little space, and they are
	// the ones that a replica is most likely to lack, especially one on the full disk.
	fullRetention = 10 * time.Minute
	// maxRetention applies while a message may be the only copy: its home is unreachable, or the new
	// home has not taken it yet. The queue waits for an office just as long.
	maxRetention = 30 * 24 * time.Hour
	// margin is how far before a replica's last round the resend starts.
	margin = time.Hour

	firstRetry = 250 * time.Millisecond
	lastRetry  = 10 * time.Minute
	// postponedRetry replaces lastRetry while a home awaits a backup or a replica.
	postponedRetry = 20 * time.Second
	sweepInterval  = time.Hour
)

// Deps holds what a Service needs from other features.
type Deps struct {
	// HasReplicas reports whether the company has turned on mailbox replication between offices.
	HasReplicas func() bool
	// Home returns the office that accepts mail for a mailbox, and the version of that assignment; see routing.DeliveryHome.
	Home func(mesh.MailboxID) (office mesh.NodeID, version uint64, ok bool)
	// IsCurrent reports whether the master has recently confirmed that this office's configuration is up to date.
	IsCurrent func() bool
	// Carrier returns the transport.Carrier that delivers to this office's mailboxes or to another
	// office. It must not be wrapped by Service.Ordered.
	Carrier func(transport.Destination) transport.Carrier
	// PrepareMailbox makes a mailbox ready for use at this office, completing any pending failover. It
	// returns false if this office does not host the mailbox.
	PrepareMailbox func(context.Context, mesh.MailboxID) (bool, error)
	// AwaitsRestore reports whether a mailbox at this office defers mail until its backup is restored.
	AwaitsRestore func(context.Context, mesh.MailboxID) bool
	// MayHaveDiverged reports whether a mailbox at this office may have a replica that is yet to be recovered or declined.
	MayHaveDiverged func(mesh.MailboxID) bool
	// Delivered reports whether a message is or was in a mailbox at this office.
	Delivered func(transport.MessageID, mesh.MailboxID) (bool, error)
	// BeforeResend is called after a failover, before any mail is resent. The map lists, for each message,
	// the mailboxes that may have lost it. If BeforeResend fails, so does this attempt to resend.
	BeforeResend func(context.Context, map[transport.MessageID][]mesh.MailboxID) error
}

// Service resends mail that had not yet reached a mailbox's replica when the mailbox was failed over.
// It implements both sides: the office that relayed the mail and sends it again, and the mailbox's new
// home office. It is safe for concurrent use.
type Service struct {
	h        part.Host
	d        Deps
	started  time.Time
	wake     task.Signal
	diskFull task.Signal
	load     func() error // fills mailboxes and losses from the rows, once

	// After load, only run uses these.
	losses          losses // that have been handled
	areLossesStored bool
	hasPostponed    bool // a home has postponed a resend in the last attempt

	mu        sync.Mutex
	mailboxes map[mesh.MailboxID]*progress // those that have pins
	changed   chan struct{}                // closed when queued mail may no longer have to wait
}

// New returns a Service. It resends messages, and discards expired ones, only while the node runs the
// task in Service.Part.
func New(h part.Host, d Deps) *Service {
	s := &Service{h: h, d: d, started: time.Now(), mailboxes: map[mesh.MailboxID]*progress{}, changed: make(chan struct{})}
	s.load = sync.OnceValue(s.loadProgress)
	return s
}

// Part returns what the node must register for resending: hooks, a background task, and handlers for
// requests from other offices.
func (s *Service) Part() part.Part {
	return part.Part{
		Name: "resend", Calls: []peer.Endpoint{s.endpoint()},
		Run: []func(context.Context) error{s.run}, RemovalBlocker: s.removalBlocker,
		Conditions: s.conditions,
		RegisterData: func() {
			RegisterKeeper(s.h.Store.Journal(), s.h.Store.Rows())
			s.h.Store.Rows().Watch(pinPrefix, s.onPinWritten)
		},
		OnPeerUp: func(mesh.NodeID) { s.wake.Notify() },
		OnChange: func(c domain.Change) {
			if c.Parts&(domain.Users|domain.Homes|domain.Nodes|domain.Values) != 0 {
				s.wake.Notify()
			}
		},
	}
}

// OnDiskFull makes the service free disk space by discarding the older messages that it keeps for
// resending. It does not block.
func (s *Service) OnDiskFull() { s.diskFull.Notify() }

// run resends and releases messages until ctx is done. One goroutine does both, so a message is never
// released while it is being resent.
func (s *Service) run(ctx context.Context) error {
	if s.h.Company.WaitUntilReady(ctx) != nil {
		return nil
	}
	if err := s.load(); err != nil {
		return err
	}
	sweep := time.NewTimer(time.Minute)
	defer sweep.Stop()
	delay := firstRetry
	for {
		var retry <-chan time.Time
		if !s.settleAll(ctx) {
			if s.hasPostponed {
				delay = min(delay, postponedRetry)
			}
			retry = time.After(delay)
		}
		select {
		case <-retry:
			delay = min(2*delay, lastRetry)
		case <-s.wake.C():
			delay = firstRetry
		case <-s.diskFull.C():
			sweep.Reset(0)
		case <-sweep.C:
			if err := s.sweep(ctx); err != nil && ctx.Err() == nil {
				s.h.Log.Warn("cannot release relayed messages; will retry", "err", err)
			}
			if sweep.Reset(sweepInterval); s.h.Store.Journal().View().Full() {
				sweep.Reset(time.Minute)
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// removalBlocker keeps this office in the mesh while a new home may need its messages.
func (s *Service) removalBlocker(_ context.Context, office mesh.NodeID) (string, error) {
	if office != s.h.Offices.Self() {
		return "", nil
	}
	if err := s.load(); err != nil || len(s.unsettled()) == 0 {
		return "", err
	}
	s.wake.Notify()
	return "mail to resend after a failover", nil
}
