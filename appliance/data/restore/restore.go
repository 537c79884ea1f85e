// Package restore restores from backups: a lost office onto an empty machine (lostoffice.go), and mail into existing
// mailboxes (request.go, transfer.go). It defers the mail of mailboxes that await a restore (wait.go), and reports what a
// restore or a revert has brought back (report.go, revert.go).
//
// Package backup makes, stores and fetches the backups.
package restore

import (
	"context"
	"net/http"
	"sync"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/task"
	"posthouse/appliance/data/backup"
	"posthouse/appliance/data/replicas"
	"posthouse/mailstore/log"
	"posthouse/mailstore/rows"
	"posthouse/mailstore/rules"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Outbox holds the messages that users have sent or scheduled in the webmail.
type Outbox interface {
	// MarkRestored marks a scheduled message that is restored from a backup so that it returns to
	// Drafts, because it may have been sent or canceled since. It is called for each restored key-value
	// record and returns the value to store. Other records are returned unchanged.
	MarkRestored(m mesh.MailboxID, key string, value []byte) ([]byte, error)
	// Rescan makes the outbox look for entries that were restored from a backup. It does not block.
	Rescan()
}

// Backups gives access to the company's backups. backup.Backups documents the methods.
type Backups interface {
	Dialer(storageNode mesh.NodeID) backup.Dial
	MayExist(ctx context.Context, lost mesh.NodeID) bool
	Newer(ctx context.Context, office mesh.NodeID) (time.Time, error)
	ReleaseNewer(ctx context.Context, office mesh.NodeID, at time.Time) error
	HeldFor() time.Time
	Continues(backup.Tail) bool
	BackUpSoon()
}

// Deps holds the dependencies of a Restorer.
type Deps struct {
	Backups Backups
	Outbox  Outbox
	// Rules returns the store of mail rules.
	Rules func() *rules.Store
	// EnsureMailbox creates the mailbox of a user hosted at this office if it does not exist yet.
	// It returns false for a mailbox that is hosted elsewhere.
	EnsureMailbox func(context.Context, mesh.MailboxID) (bool, error)
	// AwaitTakeover is hosted.Mailboxes.AwaitTakeover.
	AwaitTakeover func(context.Context, mesh.MailboxID) error
	// GuardRows, if not nil, wraps the restore of a mailbox's rows, so that it does not bring back an intruder's settings.
	GuardRows func(ctx context.Context, m mesh.MailboxID, backup rows.Reader, from mesh.MailboxID, restore func() error) error
	// HandoverRules returns the rules of all parts.
	HandoverRules func() []part.HandoverRule
	// BulkTransport returns an HTTP transport for large transfers to another office on behalf of a
	// user.
	BulkTransport func(to mesh.NodeID, user string) http.RoundTripper
	// RetryDeferred makes all offices retry the mail that this office has deferred. It does not block.
	RetryDeferred func()
	// OpenBackup opens the backup that was downloaded into dir on disk.
	OpenBackup func(ctx context.Context, disk log.FS, dir string) (*OpenedBackup, error)
	// ReattachFolderShares repairs a local user's folder shares after a restore has recreated the
	// folders with new UIDVALIDITY values. names maps each old UIDVALIDITY to the folder's name in the
	// backup.
	ReattachFolderShares func(ctx context.Context, user mesh.ID, names map[uint32]string) error
	// References lists the settings that point at a user, address or office, such as forwarding and
	// shares; see api.References.
	References func(context.Context, apitypes.ReferenceQuery) (apitypes.ReferenceList, error)
	// ReviewList returns the members of a mailing list, and none for any other user.
	ReviewList func(context.Context, *domain.User) (apitypes.ReviewedList, error)
	// OutgoingReplicas returns the state of the replication of each local mailbox.
	OutgoingReplicas func() []replicas.Outgoing
	// ReportTheft reports that the machine from whose backup this office was restored was stolen.
	ReportTheft func(context.Context) error
	// Check returns the checks that end a recovery.
	Check func(context.Context) []apitypes.Finding
	// Machine provides the operations on this host that are needed to restore a lost office onto it.
	Machine Machine
	// Incoming reads the backups that another office sends to this machine while it is empty.
	Incoming *backup.Incoming
}

// Restorer restores an office or its mail from a backup. It is safe for concurrent use.
type Restorer struct {
	part.Host
	Deps

	job     *job[apitypes.RestoreState]
	records *recordStore
	revert  *revertState
	waits   waitState
	taking  sync.Mutex // held while restored mail is received
}

// New creates the service that restores from backups.
func New(h part.Host, deps Deps) *Restorer {
	return &Restorer{
		Host:    h,
		Deps:    deps,
		job:     newJob(h.Log, func(s *apitypes.RestoreState) *apitypes.Progress { return &s.Progress }),
		records: &recordStore{d: h, file: recordsFile},
		revert:  &revertState{records: recordStore{d: h, file: revertFile}},
	}
}

// Part returns the API operations, calls and background tasks that the node registers for restores.
func (rs *Restorer) Part() part.Part {
	return part.Part{
		Name: "restore",
		Ops: []api.Route{
			api.Restore.HandleWithConfirmation(rs.confirm, rs.begin),
			api.RestoreStatus.Handle(rs.restoring),
			api.AwaitBackups.Handle(rs.AwaitBackups),
			api.RestoreReports.Handle(rs.allReports),
			api.OfficeRestoreReports.Handle(rs.localReports),
			api.AwaitedRestores.Handle(rs.awaited),
			api.DeclineRestore.HandleWithConfirmation(rs.confirmDecline, rs.decline),
		},
		Calls: []peer.Endpoint{
			peer.Guard(rs.Offices, "GET "+restoredPath, peer.ForUser, http.HandlerFunc(rs.serve)),
			awaitedCall.Handle(rs.Offices, rs.serveAwaited),
			recoveredCall.Handle(rs.Offices, rs.serveRecovered),
		},
		OnChange: func(c domain.Change) {
			if c.Parts&domain.Homes != 0 {
				rs.waits.changed.Notify()
			}
		},
		Conditions: rs.conditions,
		Run:        []func(context.Context) error{rs.job.run},
		Tasks: []task.Task{
			{Name: "check of restored mailboxes", Step: rs.findMissing},
			{Name: "check of the offices after a theft", Step: rs.watchIntroductions},
			{Name: "review after a revert", Wake: &rs.revert.noted, Step: rs.watchRevert},
			{Name: "check of mailboxes that await a restore", Wake: &rs.waits.changed, Step: rs.watchWaiting},
		},
	}
}
