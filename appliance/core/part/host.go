package part

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/clock"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/core/gate"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/laststatus"
	"posthouse/appliance/core/lifecycle"
	"posthouse/appliance/core/setting"
	"posthouse/mailstore"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/journal"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/publish"
	"posthouse/transport/link"
	"posthouse/transport/queue"
)

// Host is what a node provides to every feature. A feature's constructor takes a Host, and a Deps
// struct for anything that it needs from other features. Host holds only what at least five features
// use. Package parttest provides a Host for tests.
type Host struct {
	Company Company
	Offices Offices
	Store   Store
	Notify  Notifier
	// Declared lists the values, secrets and user attributes of all features.
	Declared setting.Catalog
	// Alerts holds the health conditions that are set and cleared by events.
	Alerts *alerts.Registry
	// LastStatus holds the results that administrators must still see after a restart.
	LastStatus *laststatus.Store
	// Lifecycle reports whether the node has started.
	Lifecycle *lifecycle.State
	// Config is this office's configuration file. It must not be modified.
	Config *config.Config
	// Env is the only way to reach the network, files and randomness. It opens no connection while Gate is closed.
	Env *environment.Environment
	// Gate must also be checked before each effect on a connection that is already open.
	Gate gate.Gate
	// Clock backs TrustedNow. It may be nil in tests.
	Clock *clock.Guard
	// Log adds the feature's name to each record.
	Log *slog.Logger
}

// Now returns the wall-clock time in UTC. Use Company.Now for times that users read.
func (h Host) Now() time.Time { return h.Env.Now().UTC() }

// UserNow returns the wall-clock time in the time zone of a mailbox's user.
func (h Host) UserNow(m mesh.MailboxID) time.Time { return h.Company.Now().In(h.Notify.TimeZone(m)) }

// TrustedNow returns the time by which old data is deleted. It does not follow a wall clock that jumps ahead.
func (h Host) TrustedNow() time.Time {
	if h.Clock == nil {
		return h.Now()
	}
	return h.Clock.Now()
}

// Company reads and changes the replicated company configuration on behalf of the caller in ctx.
// CompanyReader documents the methods in the first group.
type Company interface {
	State() *domain.Machine
	Name() string
	TimeZone() *time.Location
	Now() time.Time
	Language() *i18n.Language
	MaxMessageBytes() int64
	NodeByName(name string) (*domain.Node, error)
	CheckOfficeAccess(ctx context.Context, office mesh.NodeID) error
	CheckUserAccess(ctx context.Context, u *domain.User) error
	ActorName(ctx context.Context) string

	// CheckCanAdminister returns a user-facing error at a branch-only office, which may not change the company.
	CheckCanAdminister() error
	// WaitUntilCaughtUp blocks until State includes every change that was committed before the call. It fails
	// if there is no master.
	WaitUntilCaughtUp(ctx context.Context) error
	// WaitUntilReady blocks until the node has started and has tried to fetch the changes that it missed while
	// it was stopped, such as a disabled user. It fails only if ctx is done.
	WaitUntilReady(ctx context.Context) error
	// Propose submits a change and blocks until this node has applied it. The change must not be derived from
	// a value that it overwrites; use a setting.Key or Update for that.
	Propose(ctx context.Context, b domain.Body) (domain.Result, error)
	// Update proposes the change that build derives from State, and calls build again if another change overwrote
	// the same data first. See setting.Updater.Update for the contract.
	Update(ctx context.Context, build func() (domain.Body, error)) (domain.Result, error)
	// ProposeAs is like Propose, but attributes the change to actor.
	ProposeAs(ctx context.Context, actor string, b domain.Body) (domain.Result, error)
	// RecordAudit adds an audit log entry for an action that affects only this office.
	RecordAudit(ctx context.Context, text string) error
	// RecordAuditAs is like RecordAudit, but attributes the action to actor.
	RecordAuditAs(ctx context.Context, actor, text string) error
}

// Offices describes and reaches the other offices.
type Offices interface {
	api.Offices
	// Self returns this node's ID. It is 0 until the node has started.
	Self() mesh.NodeID
	// Master returns the master's ID, or 0 if there is no master.
	Master() mesh.NodeID
	// View returns a snapshot of the offices and their status, as this node sees them.
	View() *mesh.View
	// IsOnline reports whether an office is in service, as far as this node knows. This office always is.
	IsOnline(mesh.NodeID) bool
	// IsReachable reports whether this node is connected to an office, directly or through another office,
	// even if that office is not in service. This office is always reachable.
	IsReachable(mesh.NodeID) bool
	// IsCandidate reports whether an office may become the master. Only such offices are trusted to act for
	// users of other offices.
	IsCandidate(mesh.NodeID) bool
	// APIClient returns a client for another office's API that acts on behalf of the caller in ctx.
	APIClient(ctx context.Context, office *domain.Node) *api.Client
	// CallMaster invokes call with a client for the master, then waits until this node has applied the master's
	// changes. At the master, it skips call and returns isLocal as true, so that the caller does the work itself.
	// It fails at a branch-only office.
	CallMaster(ctx context.Context, call func(context.Context, *api.Client) error) (isLocal bool, err error)
	// Transport reaches the HTTP handlers of another office on behalf of the user with the given address, or
	// of no user if that is "". Prefer a peer.Call, which uses it.
	Transport(to mesh.NodeID, user string) http.RoundTripper
	// Dial opens a stream to a Service of another node. class selects the connection that carries it.
	Dial(ctx context.Context, to mesh.NodeID, service string, class link.Class) (*link.Conn, error)
}

// Store is this office's storage. It is opened during startup, so do not call its methods in a constructor.
// An operation calls Lifecycle.CheckStarted first.
type Store interface {
	// Journal writes the message log and updates the index that is built from it.
	Journal() *journal.Journal
	// Mail holds the mailboxes that are hosted at this office.
	Mail() *mailstore.Store
	// Rows is the key-value store for data other than mail.
	Rows() *rows.Store
	// Calendars holds the local users' calendars and address books.
	Calendars() *calendars.Store
	// Queue holds this office's undelivered mail.
	Queue() *queue.Queue
	// Publisher distributes this office's data to all other offices, and holds theirs.
	Publisher() *publish.Publisher
}

// Notifier sends mail from this office to its users.
type Notifier interface {
	// Send translates the English subject and text into the user's language and sends them. If address is "",
	// the message goes to the postmaster.
	Send(ctx context.Context, address, subject, text string) error
	// SendToInbox is like Send for a user, whose forwarding and rules do not apply to the message.
	SendToInbox(ctx context.Context, address, subject, text string) error
	// Language returns the language that a local user has chosen, or else the company's.
	Language(mesh.MailboxID) *i18n.Language
	// TimeZone returns the time zone that a user has chosen, or else the company's. It decides when the user's days begin.
	TimeZone(mesh.MailboxID) *time.Location
}
