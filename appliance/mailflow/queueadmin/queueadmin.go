// Package queueadmin implements administration of undelivered mail across all offices: it lists
// queued messages with their recipients and the reason for the delay, lists quarantined messages,
// and retries, holds, releases and deletes them. It serves the admin console, the command line and
// users' own quarantine page. The queue itself is implemented by transport/queue.
package queueadmin

import (
	"context"
	"log/slog"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/queue"
)

// Company provides the replicated company configuration, permission checks and the audit log.
type Company interface {
	// State returns the state machine that holds the company's replicated configuration (users,
	// groups, domains, offices).
	State() *domain.Machine
	// NodeByName looks up an office by name.
	NodeByName(name string) (*domain.Node, error)
	// CheckCanAdminister returns an error if this office is not allowed to send administrative requests
	// to other offices.
	CheckCanAdminister() error
	// CheckOfficeAccess returns an error if the caller may not administer the office home, because the
	// caller's rights are limited to a different office.
	CheckOfficeAccess(ctx context.Context, home mesh.NodeID) error
	// ManagesUsers reports whether the caller administers at least one of the given users (some)
	// and whether the caller administers every one of them (all).
	ManagesUsers(ctx context.Context, users ...string) (some, all bool)
	// MailRankCheck returns a function that refuses a message if it belongs to an administrator who
	// outranks the caller. The caller may not hold or delete such a message.
	MailRankCheck(context.Context) func(from string, recipients []string, isQuarantined bool) error
	// RecordAudit adds an audit log entry for an action that the caller performed at this office.
	RecordAudit(ctx context.Context, text string) error
}

// Offices identifies this office and sends requests to the other offices in the mesh.
type Offices interface {
	api.Offices
	// Self returns this node's ID.
	Self() mesh.NodeID
	// APIClient returns a client for another office's API. Its requests are made on behalf of the
	// caller identified by ctx.
	APIClient(ctx context.Context, x *domain.Node) *api.Client
	// IsOnline reports whether an office is currently reachable.
	IsOnline(mesh.NodeID) bool
	// IsDestinationOnline reports whether any office that accepts mail for the destination is
	// reachable.
	IsDestinationOnline(transport.Destination) bool
}

// Store provides access to this office's mail.
type Store interface {
	// CheckStarted returns an error until the store is open and the node accepts mail.
	CheckStarted() error
	// Queue returns this office's mail queue.
	Queue() *queue.Queue
	// IsDiskFull reports whether an office has announced that its disk is full.
	IsDiskFull(mesh.NodeID) bool
	// FullMailboxes returns the mailboxes that their home offices report as full. Only the map's keys are
	// meaningful; every value is 0.
	FullMailboxes() map[mesh.MailboxID]int
}

// Manager administers the mail queues and quarantines of all offices. It is safe for concurrent
// use.
type Manager struct {
	company Company
	offices Offices
	store   Store
	now     func() time.Time
	log     *slog.Logger
}

// New returns a Manager that administers the queue in s directly and the queues of other offices
// through o.
func New(c Company, o Offices, s Store, now func() time.Time, log *slog.Logger) *Manager {
	return &Manager{company: c, offices: o, store: s, now: now, log: log}
}
