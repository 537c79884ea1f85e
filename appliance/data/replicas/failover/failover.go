// Package failover is the administrator's side of replicas. It turns them on and off, decides where
// they are stored, reports their state, runs the monthly drill, and makes the replicas of a lost office
// the live mailboxes, on request or automatically. It also reports the offices whose mail has no copy on another machine.
// It copies no mail; package replicator does.
package failover

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
	"posthouse/appliance/data/backup"
	"posthouse/appliance/data/replicas"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/publish"
	"posthouse/transport/link"
)

// Replicator sends replicas of this office's mailboxes to another office and stores those of other
// offices. *replicator.Replicator implements it.
type Replicator interface {
	// Outgoing describes the replicas of the mailboxes hosted at this office.
	Outgoing() []replicas.Outgoing
	// FirstCopy returns the progress toward complete replicas of those mailboxes, which have mailBytes in all,
	// or nil if no first copy is in progress.
	FirstCopy(mailBytes int64) *apitypes.CopyProgress
	// Stored describes the replicas that this office stores for other offices.
	Stored() []replicas.Stored
	// PrepareFailover readies a replica at this office to become the live mailbox. homeVersion is the
	// user's domain.User.HomeVersion before the failover.
	PrepareFailover(ctx context.Context, m mesh.MailboxID, homeVersion uint64) error
	// Verify compares each mailbox hosted at this office with its replica, and repairs the replica.
	// It continues v. progress, if not nil, receives the number of mailboxes compared and the total, and may store v.
	Verify(ctx context.Context, v *replicas.Verification, progress func(done, total int)) error
	// Discard removes a replica that this office stores. The mailbox's home office then sends a new one.
	Discard(context.Context, mesh.MailboxID) error
}

// Publisher is the part of publish.Publisher through which offices share their reports about replicas.
type Publisher interface {
	Get(owner mesh.NodeID, name string) (publish.Piece, bool)
	Set(ctx context.Context, name string, data []byte) error
}

// Deps holds the dependencies of a Service.
type Deps struct {
	// Replicator, Publisher and DiskUsage may be used only once the node has started.
	Replicator Replicator
	Publisher  func() Publisher
	// DiskUsage returns the size of the mailboxes hosted here and the free disk space.
	DiskUsage func(context.Context) (mailBytes, freeBytes int64, err error)
	// WaitingMail counts this office's queue and quarantine. It may be used only once the node has started.
	WaitingMail func(context.Context) (apitypes.WaitingMail, error)
	// CanElect reports whether this office can reach enough voting offices to elect a master. It is
	// also true if a master is already reachable.
	CanElect func() bool
	// ConfirmPromotion returns the prompt that an administrator must confirm before Promote makes this
	// office the master without an election.
	ConfirmPromotion func(context.Context, apitypes.PromoteRequest) (apitypes.Confirmation, error)
	// Promote makes this office the master without an election; see api.Promote.
	Promote func(context.Context, apitypes.PromoteRequest) (apitypes.PromoteResult, error)
	// HasBackups reports whether backups are on.
	HasBackups func() bool
	// BackupStatus describes this office's backup and those that it stores.
	BackupStatus func(context.Context) (apitypes.OfficeBackup, error)
	// VerifyBackups checks the backup files that this office stores against their checksums. It continues v, like Replicator.Verify.
	VerifyBackups func(ctx context.Context, v *backup.Verification, progress func(done, total int)) error

	// Links describes the connections to the other offices, and LocalUse implements api.LocalUse.
	Links    func() []link.PeerInfo
	LocalUse func(context.Context, apitypes.LocalUseRequest) (apitypes.LocalUse, error)
	// IsInternetDown reports whether this office has failed to reach the Internet's mail servers.
	IsInternetDown func() bool
	// IsRestarting reports whether Posthouse has started an update or a restart that explains an office's absence.
	IsRestarting func(mesh.NodeID) bool
	// IsDiskHung reports whether the disk of a reachable office hangs.
	IsDiskHung func(mesh.NodeID) bool
	// HasTwin reports whether two machines use an office's key, or an administrator is choosing between them.
	HasTwin func(*domain.Node) bool
}

// Service implements the operations on replicas. It is safe for concurrent use.
type Service struct {
	part.Host
	Deps
	changed       task.Signal // the placement may be out of date
	folderChanged task.Signal // the backup folder may be another one
	drillWanted   task.Signal // an administrator has started a drill
	choiceChanged task.Signal // an office may have automatic failover now

	publishing chan struct{} // holds a token while this office's report is changed and stored
	totals     atomic.Pointer[totals]
	started    time.Time // monotonic

	mu       sync.Mutex
	progress *apitypes.DrillProgress // nil unless a drill is running or about to
	outages  map[mesh.NodeID]outage  // of the offices with automatic failover; empty unless this is the master
}

// New returns a Service. It starts no goroutines.
func New(h part.Host, d Deps) *Service {
	return &Service{Host: h, Deps: d, publishing: make(chan struct{}, 1), started: time.Now()}
}

// Part returns the API operations, alerts and background tasks that the node registers for failover.
func (s *Service) Part() part.Part {
	return part.Part{
		Name: "failover",
		Ops: []api.Route{
			api.Replicas.Handle(s.list),
			api.ChangeReplicas.HandleWithConfirmation(s.confirmChange, s.change),
			api.PlaceReplicas.Handle(s.place),
			api.ResetReplicas.HandleWithConfirmation(s.confirmReset, s.reset),
			api.AcceptRisk.Handle(api.NoResult(s.acceptRisk)),
			api.VerifyReplicas.Handle(s.startDrills),
			api.PlanFailover.Handle(s.preview),
			api.FailOver.HandleWithConfirmation(s.confirmFailover, s.failOver),
			api.AutoFailovers.Handle(s.listAutomatic),
			api.SetAutoFailover.Handle(s.setAutomatic),
			api.OfficeReplicas.Handle(s.describeOffice),
			api.Protection.Handle(s.describeProtection),
			api.OfficeCopies.Handle(s.describeCopies),
			api.VerifyOfficeReplicas.Handle(s.startDrill),
			api.PrepareOfficeReplicas.Handle(s.prepareHere),
			api.DiscardOfficeReplicas.Handle(s.discardHere),
		},
		OnPeerUp: func(mesh.NodeID) { s.changed.Notify() },
		OnChange: func(c domain.Change) {
			if c.Parts&(domain.Nodes|domain.Values) != 0 {
				s.changed.Notify()
				s.folderChanged.Notify()
				s.choiceChanged.Notify()
			}
		},
		Conditions: func(now time.Time, add func(alerts.Condition)) { s.conditions(now, add); s.copyConditions(now, add) },
		Inherit:    s.inherit,
		Run:        []func(context.Context) error{s.runPlacement},
		Tasks: []task.Task{
			{Name: "replica drill schedule", Step: task.Daily(drillHour, s.Company.Now, s.scheduleDrill)},
			{Name: "automatic failover", Wake: &s.choiceChanged, Step: s.watch},
			{Name: "backup folder check", Wake: &s.folderChanged, Step: s.checkFolder},
			{Name: "replica drill", Delay: task.UntilWoken, Wake: &s.drillWanted, Step: s.runDrill},
			{Name: "resumption of the replica drill", Delay: resumeDelay, Step: s.resumeDrill},
		},
	}
}

// hostedAt returns the users, shared mailboxes and rooms that an office hosts, by address.
func hostedAt(state *domain.Machine, office mesh.NodeID) (users []*domain.User) {
	for _, u := range state.Users() {
		if u.Home == office {
			users = append(users, u)
		}
	}
	return users
}

// homes returns the members, and the removed offices that still host mailboxes.
func homes(state *domain.Machine) (offices []*domain.Node) {
	for _, x := range state.Nodes() {
		if x.Member() {
			offices = append(offices, x)
		} else if _, hosted := state.UserCount(x.ID); hosted > 0 {
			offices = append(offices, x)
		}
	}
	return offices
}

// isDown reports whether an office is unreachable or no longer a member.
func (s *Service) isDown(x *domain.Node) bool { return !x.Member() || !s.Offices.IsReachable(x.ID) }

func addresses(users []*domain.User) (out []string) {
	for _, u := range users {
		out = append(out, u.Address)
	}
	return out
}

func countUsers(n int) string     { return apitypes.Pluralize(n, "user", "users") }
func countMailboxes(n int) string { return apitypes.Pluralize(n, "mailbox", "mailboxes") }
