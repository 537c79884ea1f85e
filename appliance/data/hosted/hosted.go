// Package hosted manages the mailboxes that this office hosts. It creates them, reports their sizes, warns users who
// are near their quota, and removes the mailboxes of deleted users. Package mailboxmove moves them between offices.
package hosted

import (
	"context"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
	"posthouse/appliance/data/replicas/arrival"
	"posthouse/mailstore"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Moves manages the local copies of mailboxes that are moved or replicated. mailboxmove.Mover documents the methods.
type Moves interface {
	CompleteArrival(ctx context.Context, m mesh.MailboxID, version uint64) error
	Release(mesh.MailboxID)
	IsIncomingCopy(mesh.MailboxID) bool
	Replicas() map[mesh.MailboxID]arrival.Record
	DropReplica(ctx context.Context, m mesh.MailboxID, seen arrival.Record) error
	RemoveStaleCopies(context.Context) error
}

// Deps holds the dependencies of Mailboxes.
type Deps struct {
	Moves Moves
	// MarkEmptyStart is restore.Restorer.MarkEmptyStart.
	MarkEmptyStart func(context.Context, mesh.MailboxID) error
	// MoveRows returns the key prefixes of a mailbox's records of handovers and restores, which are deleted with the mailbox.
	MoveRows func(mesh.MailboxID) []string
	// StateAge returns the time since this office last knew that its company configuration was current.
	StateAge func() time.Duration
	// IsPending reports whether a mailbox awaits an administrator's decision after a conflict, and must be kept.
	IsPending func(mesh.MailboxID) bool
	// NeedsMailbox and NeedsMessage report whether a legal hold has yet to copy a mailbox, or the message in one of its records.
	NeedsMailbox func(mesh.MailboxID) bool
	NeedsMessage func(m mesh.MailboxID, record uint64) bool
	// Nights and SaveNights read and store the number of nights since the deletion of each mailbox's user.
	Nights     func() map[mesh.MailboxID]int
	SaveNights func(map[mesh.MailboxID]int) error
	// RemoveRows deletes the rows that all features store for a mailbox.
	RemoveRows func(context.Context, mesh.MailboxID) error
}

// Mailboxes manages this office's mailboxes. It is safe for concurrent use.
type Mailboxes struct {
	h       part.Host
	d       Deps
	state   *domain.Machine
	changed task.Signal
}

// New returns a Mailboxes. It does not use the store yet.
func New(h part.Host, d Deps) *Mailboxes { return &Mailboxes{h: h, d: d, state: h.Company.State()} }

// Part returns the size operations, the quota warning and the loop that creates mailboxes.
func (ms *Mailboxes) Part() part.Part {
	return part.Part{
		Name:        "mailboxes",
		Securing:    part.NothingToSecure("users cannot change its rows"),
		Ops:         []api.Route{api.MailboxSizes.Handle(ms.localSizes), api.MailboxUsage.Handle(ms.localUsage)},
		OnArrival:   ms.warn,
		SeesOldMail: true,
		MailboxRows: func(m mesh.MailboxID) []string { return append(ms.d.MoveRows(m), quotaWarningKey(m)) },
		OnChange: func(c domain.Change) {
			if c.Parts&(domain.Users|domain.Homes) != 0 {
				ms.changed.Notify()
			}
		},
		Run: []func(context.Context) error{ms.run},
	}
}

// AwaitTakeover returns once a mailbox that a failover has assigned to this office is live. If the
// mailbox is still a read-only replica, AwaitTakeover performs the takeover itself. It does nothing for
// a mailbox that is hosted elsewhere or already live. It must not be called from a Part.OnTakeover
// hook.
func (ms *Mailboxes) AwaitTakeover(ctx context.Context, m mesh.MailboxID) error {
	if home, version, ok := ms.state.Home(m); ok && home == ms.h.Offices.Self() {
		return ms.d.Moves.CompleteArrival(ctx, m, version)
	}
	return nil
}

// Prepare creates the mailbox of a local user if it does not exist. It returns false for a mailbox that is hosted elsewhere.
func (ms *Mailboxes) Prepare(ctx context.Context, m mesh.MailboxID) (bool, error) {
	home, version, known := ms.state.Home(m)
	if known && home == ms.h.Offices.Self() {
		if err := ms.d.Moves.CompleteArrival(ctx, m, version); err != nil {
			return false, err
		}
	}
	if ms.h.Store.Mail().Has(m) {
		return !known || home == ms.h.Offices.Self(), nil
	}
	if !known || home != ms.h.Offices.Self() {
		return false, nil
	}
	ms.d.Moves.Release(m) // a mailbox that once moved away from here is still held
	if err := ms.d.MarkEmptyStart(ctx, m); err != nil {
		return true, err
	}
	return true, ms.h.Store.Mail().Create(ctx, m, ms.epochs(version))
}

// epochs returns an upper bound on the UIDVALIDITY epochs that a new mailbox may have used at earlier homes, which may have
// been rolled back. Each home may have added a few of its own, and a revocation may have kept a rollback from being counted.
func (ms *Mailboxes) epochs(version uint64) uint32 {
	epochs := 4 * (version - 1)
	for _, x := range ms.state.Nodes() {
		epochs += x.Incarnation * mailstore.EpochsPerRollback
		if x.Revoked && version > 1 {
			epochs += mailstore.EpochsPerRollback
		}
	}
	return uint32(epochs)
}

// Epoch returns the UIDVALIDITY epoch of a user's mailbox. If the home office does not report it, the result is an upper bound.
func (ms *Mailboxes) Epoch(ctx context.Context, u *domain.User) uint32 {
	if usage, ok := ms.Usage(ctx, u); ok && usage.Epoch != nil {
		return *usage.Epoch
	}
	const uncounted = 4 * mailstore.EpochsPerRollback // for the reverts and restores that no incarnation counts
	return ms.epochs(u.HomeVersion+1) + uncounted
}

// create creates the mailboxes of those of the users who are local, and reports whether any failed.
func (ms *Mailboxes) create(ctx context.Context, users []*domain.User) (hasFailed bool) {
	for _, u := range users {
		if u.Home != ms.h.Offices.Self() || ms.h.Store.Mail().Has(u.Mailbox) && !ms.d.Moves.IsIncomingCopy(u.Mailbox) {
			continue
		}
		if _, err := ms.Prepare(ctx, u.Mailbox); err != nil {
			if ctx.Err() != nil {
				return true
			}
			if !hasFailed {
				ms.h.Log.Warn("cannot create mailbox", "mailbox", u.Mailbox.String(), "err", err)
			}
			hasFailed = true
		}
	}
	return hasFailed
}

// run creates mailboxes as users are assigned to this office. It is not a task, because it starts before the node is ready.
func (ms *Mailboxes) run(ctx context.Context) error {
	for seen := domain.Revision(0); ; {
		var retry <-chan time.Time
		if changes := ms.state.UserChanges(seen, 0); ms.create(ctx, changes.Users) {
			retry = time.After(time.Minute)
		} else {
			seen = changes.Revision
		}
		select {
		case <-retry:
		case <-ms.changed.C():
		case <-ctx.Done():
			return nil
		}
	}
}
