// Package mailboxmove transfers mailboxes between offices. It moves a mailbox to another office
// (departures.go, arrivals.go), merges a user's former mailbox into the current one (oldmail.go, formerhome.go),
// keeps the mailboxes of deleted users when an office is removed (handover.go), and restores mail from a backup (restore.go).
//
// It does not deliver messages; see transport/relay.
package mailboxmove

import (
	"context"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/task"
	"posthouse/appliance/data/backup"
	"posthouse/appliance/data/replicas"
	"posthouse/mailstore/log"
	"posthouse/mailstore/move"
	"posthouse/mailstore/replica"
	"posthouse/mailstore/rules"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/iolock"
	"posthouse/transport"
)

// Outbox holds the messages that users have sent or scheduled in the webmail. Only the office that
// accepted a message knows whether it has been sent.
type Outbox interface {
	// HasScheduled reports whether a mailbox has scheduled messages.
	HasScheduled(mesh.MailboxID) (bool, error)
	// Drain empties a mailbox's outbox before a move. It hands the scheduled messages to the
	// destination office (to), sends the others now, and refuses new ones until resume is called. If to
	// is 0, Drain fails instead of handing a message over. epoch is the destination's rows.Store.Epoch,
	// a number that grows whenever its store may have lost changes.
	Drain(ctx context.Context, m mesh.MailboxID, to mesh.NodeID, epoch uint64) (resume func(), err error)
	// TransferUnsent transfers a mailbox's unsent messages from this office, which hosted the mailbox
	// before a failover, to its new home office. The mailbox's other mail must have been transferred
	// first, so that the new home office can remove its copies of the scheduled messages.
	TransferUnsent(ctx context.Context, m mesh.MailboxID, home mesh.NodeID) error
	// SendUnsent and ReceiveUnsent are the two ends of TransferUnsent, on a stream from the machine that was not chosen
	// for an office. Unless isTrusted, the mailbox must have been failed over from that office.
	SendUnsent(home io.ReadWriter, m mesh.MailboxID) error
	ReceiveUnsent(ctx context.Context, twin io.ReadWriter, office mesh.NodeID, isTrusted bool) error
	// MarkRestored marks a scheduled message that is restored from a backup so that it returns to
	// Drafts, because it may have been sent or canceled since. It is called for each restored key-value
	// record and returns the value to store. Other records are returned unchanged.
	MarkRestored(m mesh.MailboxID, key string, value []byte) ([]byte, error)
	// Rescan makes the outbox look for entries that were restored from a backup. It does not block.
	Rescan()
}

// Repairs keeps a move or a handover from deleting the last intact copy of a message. repair.Service documents the methods.
type Repairs interface {
	CheckDeparture(context.Context, mesh.MailboxID) error
	CheckReplica(context.Context, mesh.MailboxID) error
	RepairFrom(ctx context.Context, m mesh.MailboxID, formerHome mesh.NodeID) error
}

// Deps holds the dependencies of a Mover.
type Deps struct {
	// Rules returns the store of mail rules.
	Rules  func() *rules.Store
	Outbox Outbox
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
	// NotifyUser sends a translated message to a user, unless this office has sent one with that ID before.
	NotifyUser func(ctx context.Context, id transport.MessageID, u *domain.User, subject, text string) error
	// BulkTransport returns an HTTP transport for large transfers to another office on behalf of a
	// user.
	BulkTransport func(to mesh.NodeID, user string) http.RoundTripper
	// BackupDialer returns a function that connects to the backup service on storageNode.
	BackupDialer func(storageNode mesh.NodeID) backup.Dial
	// BackupMayExist reports whether a lost machine may have a backup.
	BackupMayExist func(ctx context.Context, lost mesh.NodeID) bool
	// NewerBackup and ReleaseNewerBackup are backup.Backups.Newer and ReleaseNewer.
	NewerBackup        func(ctx context.Context, office mesh.NodeID) (time.Time, error)
	ReleaseNewerBackup func(ctx context.Context, office mesh.NodeID, at time.Time) error
	// HeldBackup returns the result of NewerBackup for this office. It does not block.
	HeldBackup func() time.Time
	// RetryDeferred makes all offices retry the mail that this office has deferred. It does not block.
	RetryDeferred func()
	// OpenBackup opens the backup that was downloaded into dir on disk.
	OpenBackup func(ctx context.Context, disk log.FS, dir string) (*OpenedBackup, error)
	// ReattachFolderShares repairs a local user's folder shares after a restore has recreated the
	// folders with new UIDVALIDITY values. names maps each old UIDVALIDITY to the folder's name in the
	// backup.
	ReattachFolderShares func(ctx context.Context, user mesh.ID, names map[uint32]string) error
	// BackUpSoon schedules a backup of this office. It does not block.
	BackUpSoon func()
	// References lists the settings that point at a user, address or office, such as forwarding and
	// shares; see api.References.
	References func(context.Context, apitypes.ReferenceQuery) (apitypes.ReferenceList, error)
	// HasMark reports whether a mark is zero or part of the history of this office's disk.
	HasMark func(replica.Mark) bool
	// ReviewList returns the members of a mailing list, and none for any other user.
	ReviewList func(context.Context, *domain.User) (apitypes.ReviewedList, error)
	// OutgoingReplicas returns the state of the replication of each local mailbox.
	OutgoingReplicas func() []replicas.Outgoing
	// Machine provides the operations on this host that are needed to restore a lost office onto it.
	Machine Machine
}

// dependencies is what the parts of a Mover share.
type dependencies struct {
	part.Host
	Deps
}

// Mover moves and restores mailboxes. It is safe for concurrent use.
type Mover struct {
	dependencies
	restorer *restorer

	handovers chan *handover // to runHandovers; at most one is unfinished

	begin chan *moveJob
	look  task.Signal // makes returnOld look for old mailboxes
	// hasNoOld means that returnOld has last found none, so that deleting a user changes nothing for it.
	hasNoOld atomic.Bool

	sentAsTwin sync.Map // the mailboxes that HandOverAsTwin has finished

	coming  iolock.Mutex // held while a copy becomes the mailbox, or is removed
	merging iolock.Mutex // held while an old mailbox is received

	mu    sync.Mutex
	jobs  map[mesh.MailboxID]*moveJob // the latest move of each mailbox
	came  map[mesh.MailboxID]Arrival
	takes map[mesh.MailboxID]*reception // transfers that are being received
	ended []apitypes.Move               // not yet reported to the postmaster
	tells int                           // number of reports that are being sent

	lastHandover *handover
	losses       map[mesh.MailboxID]oldLoss
}

// New creates the service that moves and restores mailboxes. Call Open before any mailbox is
// served.
func New(h part.Host, deps Deps) *Mover {
	d := dependencies{h, deps}
	return &Mover{dependencies: d, restorer: newRestorer(d),
		begin: make(chan *moveJob, 1000), handovers: make(chan *handover, 1), losses: map[mesh.MailboxID]oldLoss{},
		jobs: map[mesh.MailboxID]*moveJob{}, came: map[mesh.MailboxID]Arrival{}, takes: map[mesh.MailboxID]*reception{}}
}

// Part returns the API operations, services and background tasks that the node registers for moves
// and restores.
func (v *Mover) Part() part.Part {
	return part.Part{
		Name: "move",
		Ops: append([]api.Route{
			api.MoveMailbox.Handle(api.RouteToHome(api.MoveMailbox, v.Offices, func(r apitypes.MoveRequest) string { return r.User }, v.start)),
			api.CancelMove.Handle(api.RouteToHome(api.CancelMove, v.Offices, func(user string) string { return user }, api.NoResult(v.stop))),
			api.Moves.Handle(v.everywhere), api.OfficeMoves.Handle(v.here),
		}, v.restorer.ops()...),
		Services: []part.Service{{Name: service, Serve: v.serve}},
		Calls: []peer.Endpoint{peer.Guard(v.Offices, "GET "+restoredPath, peer.ForUser, http.HandlerFunc(v.restorer.serve)),
			awaitedCall.Handle(v.Offices, v.restorer.serveAwaited)},
		OnPeerUp: func(mesh.NodeID) { v.look.Notify() },
		OnChange: func(c domain.Change) {
			if c.Parts&(domain.Moves|domain.Nodes) != 0 || c.Parts&domain.Homes != 0 && !v.hasNoOld.Load() {
				v.look.Notify()
			}
			if c.Parts&domain.Homes != 0 {
				v.restorer.waits.changed.Notify()
			}
		},
		Conditions:     v.conditions,
		RemovalBlocker: v.leaving,
		OnTakeover:     v.recordRows,
		Run:            []func(context.Context) error{v.run, v.settleAll, v.returnOld, v.runHandovers, v.restorer.job.run},
		Tasks: []task.Task{{Name: "check of restored mailboxes", Step: v.restorer.findMissing},
			{Name: "review after a revert", Wake: &v.restorer.revert.noted, Step: v.restorer.watchRevert},
			{Name: "check of mailboxes that await a restore", Wake: &v.restorer.waits.changed, Step: v.restorer.watchWaiting}},
	}
}

// Stores returns the stores that hold a mailbox's mail and its other data. It may be called only
// after the storage has started.
func (v *Mover) Stores() replica.Deps {
	return replica.Deps{Store: v.Store.Mail(), Rows: v.Store.Rows(), Journal: v.Store.Journal(), RowPrefixes: part.RowPrefixes}
}

func (d *dependencies) deps() move.Deps {
	return move.Deps{Store: d.Store.Mail(), Rows: d.Store.Rows(), Journal: d.Store.Journal(), RowPrefixes: part.RowPrefixes}
}

// MailboxRows returns the key prefixes of the rows that this package stores for a mailbox.
func MailboxRows(m mesh.MailboxID) []string { return []string{handoverRows(m), emptyStartRow(m)} }

// sleep reports false if ctx was done first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
