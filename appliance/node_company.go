package appliance

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/cluster/membership"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/part"
	"posthouse/appliance/users/accounts"
	"posthouse/mailstore"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/journal"
	"posthouse/mailstore/rows"
	"posthouse/mailstore/rules"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/publish"
	"posthouse/transport"
	"posthouse/transport/link"
	"posthouse/transport/queue"
)

// Offices call each other's administrative operations through the same API that administrators use.
// A master candidate is trusted to identify and authorize the caller. A branch-only office may make
// no such calls, because anyone who controls its machine could otherwise read the mail queued at
// other offices.

const (
	serviceAPI   = "api/1"
	companyLimit = api.OfficeTimeout
)

func companyPart(n *Node) Part {
	streams := api.NewStreamServer()
	return Part{
		Name: "company",
		Services: []Service{{Name: serviceAPI, Serve: func(ctx context.Context, c *link.Conn) error {
			return streams.Serve(ctx, c, func(name string) apitypes.Actor {
				if !n.cluster.IsCandidate(c.Peer()) || name == "" {
					return apitypes.Actor{}
				}
				return apitypes.Actor{Name: name, Role: apitypes.CompanyAdmin}
			})
		}}},
		Run: []func(context.Context) error{func(ctx context.Context) error {
			return streams.Run(ctx, api.Handler(n.operations(), n.status.Watch), n.logger("api"))
		}},
	}
}

// at returns a client for another office's API that acts on behalf of the caller in ctx.
func (n *Node) at(ctx context.Context, x *domain.Node) *api.Client {
	return api.NewStreamClient(x.Name, n.company().ActorName(ctx),
		func(ctx context.Context) (net.Conn, error) {
			return n.cluster.Link.Dial(ctx, x.ID, serviceAPI, link.Control)
		})
}

// These adapters implement the interfaces of part.Host, which document their methods.
type (
	company struct {
		part.CompanyReader
		*accounts.Accounts
		n *Node
	}
	offices  struct{ n *Node }
	store    struct{ n *Node }
	notifier struct{ n *Node }
)

// host returns the part.Host for the feature that appears in the log under the given name.
func (n *Node) host(feature string) part.Host {
	return part.Host{Company: n.company(), Offices: offices{n}, Store: store{n}, Notify: notifier{n}, Alerts: n.alerts, Lifecycle: &n.life,
		Config: n.cfg, Env: n.env, Log: n.logger(feature)}
}

func (n *Node) company() company {
	return company{part.CompanyReader{Machine: n.state, Office: n.cfg.Name, Clock: n.now}, n.accounts, n}
}

func (c company) CheckOfficeAccess(ctx context.Context, office mesh.NodeID) error {
	return c.CompanyReader.CheckOfficeAccess(ctx, office)
}

func (c company) WaitUntilReady(ctx context.Context) error {
	if err := c.n.life.WaitUntilReady(ctx); err != nil {
		return err
	}
	return c.n.cluster.CatchUp.Wait(ctx)
}

func (o offices) IsCandidate(id mesh.NodeID) bool { return o.n.cluster.IsCandidate(id) }

func (o offices) Transport(to mesh.NodeID, user string) http.RoundTripper {
	return o.n.userData.Transport(to, user)
}

func (m notifier) Send(ctx context.Context, address, subject, text string) error {
	return tell(ctx, m.n, address, subject, text)
}

func (m notifier) Language(mailbox mesh.MailboxID) *i18n.Language {
	return m.n.userData.Language(mailbox)
}

// CheckCanAdminister returns a user-facing error if this office may not administer the company. Only an
// office that can become the master may do so.
func (c company) CheckCanAdminister() error { return c.n.cluster.CheckCanAdminister() }

// WaitUntilCaughtUp blocks until State includes every change that the mesh committed before the
// call.
func (c company) WaitUntilCaughtUp(ctx context.Context) error {
	return c.n.cluster.Elections.WaitUntilCaughtUp(ctx)
}

// ChangeDetails describes, for the audit log, what e changed in the company configuration.
func (c company) ChangeDetails(e domain.Entry) []string { return c.n.audit.Details(e) }

// RecordAudit adds an audit log entry for an action that the caller in ctx performed at this
// office.
func (c company) RecordAudit(ctx context.Context, text string) error {
	return c.RecordAuditAs(ctx, c.n.company().ActorName(ctx), text)
}

// RecordAuditAs is like RecordAudit, but attributes the action to actor.
func (c company) RecordAuditAs(ctx context.Context, actor, text string) error {
	return c.n.audit.Record(ctx, actor, text)
}

// Propose submits a configuration change to the mesh on behalf of the caller in ctx, and blocks
// until this node has applied it.
func (c company) Propose(ctx context.Context, b domain.Body) (domain.Result, error) {
	return c.n.cluster.Propose(ctx, b)
}

// ProposeAs is like Propose, but attributes the change to actor.
func (c company) ProposeAs(ctx context.Context, actor string, b domain.Body) (domain.Result, error) {
	return c.n.cluster.ProposeAs(ctx, actor, b)
}

// CheckStarted returns a user-facing error if the storage is not ready yet. The other methods may
// be called once it returns nil.
func (s store) CheckStarted() error { return s.n.life.CheckStarted() }

// Journal returns the journal, which writes this office's message log and updates the index built
// from it.
func (s store) Journal() *journal.Journal { return s.n.journal }

// Mail returns the store of the mailboxes hosted at this office.
func (s store) Mail() *mailstore.Store { return s.n.store }

// Rows returns the key-value store for data other than mail, such as calendars and mail rules.
func (s store) Rows() *rows.Store { return s.n.rows }

// Calendars returns the store of local users' calendars and address books.
func (s store) Calendars() *calendars.Store { return s.n.userData.Calendars() }

// Rules returns the store of local users' mail rules.
func (s store) Rules() *rules.Store { return s.n.userData.Rules() }

// Publisher returns the service through which each office publishes data to all other offices.
func (s store) Publisher() *publish.Publisher { return s.n.publisher }

// Queue returns this office's queue of undelivered mail.
func (s store) Queue() *queue.Queue { return s.n.queue }

// IsDiskFull reports whether an office has announced that its disk is full.
func (s store) IsDiskFull(id mesh.NodeID) bool { return s.n.space.Notices.Full(id) }

// FullMailboxes returns the mailboxes that their home offices report as full, as the keys of a new
// map. The values start at 0, so that the caller can count each mailbox's waiting messages in it.
func (s store) FullMailboxes() map[mesh.MailboxID]int { return s.n.space.FullMailboxes() }

// Name returns the name of this office.
func (o offices) Name() string { return o.n.cfg.Name }

// Self returns this node's ID.
func (o offices) Self() mesh.NodeID { return o.n.id }

// View returns a snapshot of the offices in the mesh and the status of each, as this node sees
// them.
func (o offices) View() *mesh.View { return o.n.cluster.Peers.View.Load() }

// IsOnline reports whether an office is up and running, as far as this node knows. This office
// always is.
func (o offices) IsOnline(id mesh.NodeID) bool { return o.n.cluster.Peers.IsOnline(id) }

// IsReachable reports whether this node is connected to an office, directly or through another office.
// Unlike IsOnline, it ignores whether the office is in service. This office is always reachable.
func (o offices) IsReachable(id mesh.NodeID) bool { return o.n.cluster.Peers.IsReachable(id) }

// MeshPort returns the UDP port on which an office accepts mesh traffic, or the default port if
// that is unknown.
func (o offices) MeshPort(id mesh.NodeID) string { return o.n.cluster.Peers.MeshPort(id) }

// IsDestinationOnline reports whether an office that can take mail for d is online. For internal mail,
// that is the destination office. For external mail, it is any other gateway (an office that delivers
// directly to the Internet).
func (o offices) IsDestinationOnline(d transport.Destination) bool {
	return o.n.cluster.Peers.IsDestinationOnline(d)
}

// APIClient returns a client for another office's API that acts on behalf of the caller in ctx.
func (o offices) APIClient(ctx context.Context, x *domain.Node) *api.Client { return o.n.at(ctx, x) }

// Dial opens a stream to the named service on another node. class is the type of traffic, such as
// link.Control or link.Bulk, and selects the connection that carries the stream.
func (o offices) Dial(ctx context.Context, to mesh.NodeID, service string, class link.Class) (*link.Conn, error) {
	return o.n.cluster.Link.Dial(ctx, to, service, class)
}

// CallOthers invokes call concurrently for every other office, with that office's name and an API client for it.
// It returns the sorted names of the offices that are unreachable or for which call failed or timed out. It does
// nothing at an office that cannot become the master (a branch-only office).
func (o offices) CallOthers(
	ctx context.Context, timeout time.Duration, call func(context.Context, string, *api.Client) error,
) (unreachable []string) {
	n := o.n
	if n.cluster.CheckCanAdminister() != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, x := range n.state.Members() {
		if x.ID == n.id {
			continue
		}
		if m, _ := n.cluster.Peers.View.Load().Member(x.ID); m.State == mesh.Unreachable || m.State == mesh.Left {
			mu.Lock()
			unreachable = append(unreachable, x.Name)
			mu.Unlock()
			continue
		}
		wg.Go(func() {
			if call(ctx, x.Name, n.at(ctx, x)) != nil {
				mu.Lock()
				unreachable = append(unreachable, x.Name)
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	slices.Sort(unreachable)
	return unreachable
}

// Master returns the ID of the master office, or 0 if there is no master.
func (o offices) Master() mesh.NodeID {
	if e := o.n.cluster.Elections.Election(); e != nil {
		return e.State().Master
	}
	return 0
}

// CallMaster invokes call with a client for the master office, then waits until this node has applied
// the master's changes. If this node is the master, it skips call and returns isLocal as true, so that
// the caller does the work itself. It fails at an office that cannot become the master.
func (o offices) CallMaster(ctx context.Context, call func(context.Context, *api.Client) error) (isLocal bool, err error) {
	n := o.n
	if err := n.cluster.CheckCanAdminister(); err != nil {
		return false, err
	}
	id, err := n.cluster.Elections.Master(ctx)
	if err != nil {
		return false, err
	}
	master, ok := n.state.Node(id)
	switch {
	case !ok:
		return false, membership.ErrNoMaster
	case master.ID == n.id:
		return true, nil
	}
	if err = call(ctx, n.at(ctx, master)); err == nil {
		err = n.cluster.Elections.Election().Current(ctx) // wait until the master's change is visible here
	}
	return false, err
}

// CallHome invokes call with a client for the office that hosts the user with the given address. If
// that is this office, or the user or office cannot be found, it skips call and returns isLocal as
// true, so that the caller handles the request itself.
func (o offices) CallHome(ctx context.Context, address string, call func(context.Context, *api.Client) error) (isLocal bool, err error) {
	n := o.n
	u, ok := n.state.Login(address)
	if !ok { // this office may have been offline when the user or address was added
		limited, cancel := context.WithTimeout(ctx, companyLimit/2)
		n.cluster.Elections.WaitUntilCaughtUp(limited)
		cancel()
		u, ok = n.state.Login(address)
	}
	if ok {
		if err := n.accounts.CheckOfficeAccess(ctx, u.Home); err != nil {
			return false, err
		}
	}
	if !ok || u.Home == n.id {
		return true, nil
	}
	if err := n.cluster.CheckCanAdminister(); err != nil {
		return false, err
	}
	home, ok := n.state.Node(u.Home)
	if !ok {
		return true, nil
	}
	ctx, cancel := context.WithTimeout(ctx, companyLimit)
	defer cancel()
	err = call(ctx, n.at(ctx, home))
	if errors.Is(err, api.ErrUnknownPath) {
		return false, &apitypes.Error{Kind: apitypes.Unavailable, Code: "home.older",
			Text: fmt.Sprintf("The mailbox for %s is hosted at %s, which runs an older version of Posthouse. Update %s first.",
				u.Address, home.Name, home.Name)}
	}
	if _, said := errors.AsType[*apitypes.Error](err); err != nil && !said {
		n.log.Info("a mailbox's home office is not responding", "user", u.Address, "peer", home.Name, "err", err)
		err = &apitypes.Error{Kind: apitypes.Unavailable, Code: "home.away",
			Text:     fmt.Sprintf("The mailbox for %s is hosted at %s, which is not responding.", u.Address, home.Name),
			NextStep: "Try again when posthouse node list shows the office as serving."}
	}
	return false, err
}

// everywhere calls ask for every other office and here for this one, and returns the names of the
// offices that did not respond. A branch-only office queries only itself.
func everywhere[R any](ctx context.Context, n *Node, ask func(context.Context, *api.Client) (R, error),
	here func(context.Context) (R, error), add func(office string, r R)) (silent []string, err error) {
	return api.CallAll(ctx, offices{n}, companyLimit, ask, here, add)
}

// settings are those of the company.
type settings struct{ n *Node }
