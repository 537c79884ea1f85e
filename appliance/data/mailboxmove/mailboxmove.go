// Package mailboxmove transfers mailboxes between offices. It moves a mailbox to another office
// (accepted.go, departures.go, arrivals.go), merges a user's former mailbox into the current one (oldmail.go, formerhome.go,
// twin.go), and keeps the mailboxes of deleted users when an office is removed (handover.go).
//
// It neither delivers messages (transport/relay) nor reads backups (package restore).
package mailboxmove

import (
	"context"
	"io"
	"sync"
	"sync/atomic"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/takeover"
	"posthouse/appliance/core/task"
	"posthouse/mailstore"
	"posthouse/mailstore/move"
	"posthouse/mailstore/replica"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/iolock"
	"posthouse/transport"
)

// Outbox holds the messages that users have sent or scheduled in the webmail. Only the office that
// accepted a message knows whether it has been sent.
type Outbox interface {
	// Drain empties a mailbox's outbox before a move. It hands the scheduled messages to the
	// destination office (to), sends the others now, and refuses new ones until resume is called.
	// epoch is the destination's rows.Store.Epoch, a number that grows whenever its store may have lost changes.
	Drain(ctx context.Context, m mesh.MailboxID, to mesh.NodeID, epoch uint64) (resume func(), err error)
	// Release gives up the right to send a failed-over mailbox's waiting messages, so that its new home can send them after
	// TransferUnsent. It writes to the mailbox's rows, so they must not be held.
	Release(context.Context, mesh.MailboxID) error
	// TransferUnsent transfers a mailbox's unsent messages from this office, which hosted the mailbox
	// before a failover, to its new home office. The mailbox's other mail must have been transferred
	// first, so that the new home office can remove its copies of the scheduled messages.
	TransferUnsent(ctx context.Context, m mesh.MailboxID, home mesh.NodeID) error
	// SendUnsent and ReceiveUnsent are the two ends of TransferUnsent, on a stream from the machine that was not chosen
	// for an office. Unless isTrusted, the mailbox must have been failed over from that office.
	SendUnsent(home io.ReadWriter, m mesh.MailboxID) error
	ReceiveUnsent(ctx context.Context, twin io.ReadWriter, office mesh.NodeID, isTrusted bool) error
}

// Repairs keeps a move or a handover from deleting the last intact copy of a message. repair.Service documents the methods.
type Repairs interface {
	CheckDeparture(context.Context, mesh.MailboxID) error
	CheckReplica(context.Context, mesh.MailboxID) error
	RepairFrom(ctx context.Context, m mesh.MailboxID, formerHome mesh.NodeID) error
}

// Restores tracks what a restored office still lacks, which an old mailbox may supply. restore.Restorer documents the methods.
type Restores interface {
	IsMissing(mesh.MailboxID) bool
	HasOwnRestore() bool
	RestoreFromCopy(ctx context.Context, u *domain.User, old rows.Reader) error
	MarkFailedOver(u *domain.User, old *mailstore.Mailbox, taken *takeover.Record) error
}

// Deps holds the dependencies of a Mover.
type Deps struct {
	Outbox   Outbox
	Restores Restores
	// Repairs returns the service that repairs damaged mail.
	Repairs func() Repairs
	// EnsureMailbox creates the mailbox of a user hosted at this office if it does not exist yet.
	// It returns false for a mailbox that is hosted elsewhere.
	EnsureMailbox func(context.Context, mesh.MailboxID) (bool, error)
	// TakeOver prepares a complete replica, whose record is a, to become the live mailbox in a
	// failover. version is the user's domain.User.HomeVersion after the failover. TakeOver calls
	// release to make the mailbox writable once that is safe.
	TakeOver func(ctx context.Context, m mesh.MailboxID, a Arrival, version uint64, release func()) error
	// HandoverRules returns the rules of all parts.
	HandoverRules func() []part.HandoverRule
	// Renamed, if not nil, returns the move.Handover.IsRenamed of a mailbox.
	Renamed func(mesh.MailboxID) (func(transport.MessageID) bool, error)
	// NotifyUser sends a translated message to a user, unless this office has sent one with that ID before.
	NotifyUser func(ctx context.Context, id transport.MessageID, u *domain.User, subject, text string) error
	// BackUpSoon schedules a backup of this office. It does not block.
	BackUpSoon func()
	// HasMark reports whether a mark is zero or part of the history of this office's disk.
	HasMark func(replica.Mark) bool
}

// Mover moves mailboxes. It is safe for concurrent use.
type Mover struct {
	part.Host
	Deps

	handovers chan *handover // to runHandovers; at most one is unfinished

	begin chan *moveJob
	look  task.Signal // makes returnOld look for old mailboxes
	// hasNoOld means that returnOld has last found none, so that deleting a user changes nothing for it.
	hasNoOld atomic.Bool

	sentAsTwin sync.Map // the mailboxes that HandOverAsTwin has finished

	leftovers     sync.Map // the departures of mailboxes that have moved away, but could not be removed
	leftoverAdded task.Signal

	accepting iolock.Mutex // held while a move is stored and queued
	coming    iolock.Mutex // held while a copy becomes the mailbox, or is removed
	merging   iolock.Mutex // held while an old mailbox is received

	mu    sync.Mutex
	jobs  map[mesh.MailboxID]*moveJob // the latest move of each mailbox
	came  map[mesh.MailboxID]Arrival
	takes map[mesh.MailboxID]*reception // transfers that are being received
	ended []apitypes.Move               // not yet reported to the postmaster
	tells int                           // number of reports that are being sent

	lastHandover *handover
	losses       map[mesh.MailboxID]oldLoss
}

// New creates the service that moves mailboxes. Call Open before any mailbox is served.
func New(h part.Host, deps Deps) *Mover {
	return &Mover{Host: h, Deps: deps,
		begin: make(chan *moveJob, maxQueued), handovers: make(chan *handover, 1), losses: map[mesh.MailboxID]oldLoss{},
		jobs: map[mesh.MailboxID]*moveJob{}, came: map[mesh.MailboxID]Arrival{}, takes: map[mesh.MailboxID]*reception{}}
}

// Part returns the API operations, services and background tasks that the node registers for moves.
func (v *Mover) Part() part.Part {
	return part.Part{
		Name: "move",
		Ops: []api.Route{
			api.MoveMailbox.Handle(api.RouteToHome(api.MoveMailbox, v.Offices, func(r apitypes.MoveRequest) string { return r.User }, v.start)),
			api.CancelMove.Handle(api.RouteToHome(api.CancelMove, v.Offices, func(user string) string { return user }, api.NoResult(v.stop))),
			api.Moves.Handle(v.everywhere), api.OfficeMoves.Handle(v.here),
		},
		Services: []part.Service{{Name: service, Serve: v.serve}},
		OnPeerUp: func(mesh.NodeID) { v.look.Notify() },
		OnChange: func(c domain.Change) {
			if c.Parts&(domain.Moves|domain.Nodes) != 0 || c.Parts&domain.Homes != 0 && !v.hasNoOld.Load() {
				v.look.Notify()
			}
		},
		Conditions:     v.conditions,
		RemovalBlocker: v.leaving,
		OnTakeover:     v.recordRows,
		Run:            []func(context.Context) error{v.run, v.settleAll, v.returnOld, v.runHandovers},
		Tasks:          []task.Task{{Name: "removal of moved mailboxes", Wake: &v.leftoverAdded, Step: v.removeLeftovers}},
	}
}

// Stores returns the stores that hold a mailbox's mail and its other data. It may be called only
// after the storage has started.
func (v *Mover) Stores() replica.Deps {
	return replica.Deps{Store: v.Store.Mail(), Rows: v.Store.Rows(), Journal: v.Store.Journal(), RowPrefixes: part.RowPrefixes}
}

func (v *Mover) deps() move.Deps {
	return move.Deps{Store: v.Store.Mail(), Rows: v.Store.Rows(), Journal: v.Store.Journal(), RowPrefixes: part.RowPrefixes}
}

// MailboxRows returns the key prefixes of the rows that this package stores for a mailbox.
func MailboxRows(m mesh.MailboxID) []string { return []string{handoverRows(m)} }
