// Package appliance implements one Posthouse node. It wires together the mesh, transport and
// mailstore packages, starts and stops them in order, and serves the administrative operations that
// package api declares (see api.Route). A node is built from a configuration and an Environment,
// so the simulator runs the same code that ships.
package appliance

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"posthouse/appliance/admin/confirm"
	"posthouse/appliance/cluster/membership"
	"posthouse/appliance/cluster/merge"
	"posthouse/appliance/cluster/reachability"
	"posthouse/appliance/cluster/reconcile"
	"posthouse/appliance/cluster/record"
	"posthouse/appliance/cluster/switchover"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/core/lifecycle"
	"posthouse/appliance/core/task"
	"posthouse/appliance/data/backup"
	"posthouse/appliance/data/failover"
	"posthouse/appliance/data/replicator"
	"posthouse/appliance/data/retention"
	"posthouse/appliance/mailflow/callout"
	"posthouse/appliance/mailflow/filtering"
	"posthouse/appliance/mailflow/mailinglists"
	"posthouse/appliance/mailflow/queueadmin"
	"posthouse/appliance/mailflow/recall"
	"posthouse/appliance/mailflow/resend"
	"posthouse/appliance/mailflow/tracking"
	"posthouse/appliance/monitor/alerts"
	"posthouse/appliance/monitor/connections"
	"posthouse/appliance/monitor/diskspace"
	"posthouse/appliance/monitor/logs"
	"posthouse/appliance/monitor/status"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/ldapsync"
	"posthouse/appliance/users/references"
	"posthouse/appliance/users/sharing"
	"posthouse/appliance/webapp/logo"
	"posthouse/appliance/webapp/outbox"
	"posthouse/appliance/webapp/userdata"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/panics"
)

// Node is a running Posthouse instance. Create it with New and call Run once. Each feature plugs in
// as a Part; wire_parts.go lists them. Node holds the components that several features share; each
// is documented where its type is declared.
type Node struct {
	cfg     *config.Config
	env     *environment.Environment
	log     *slog.Logger
	version string
	parts   parts

	life   lifecycle.State
	alerts *alerts.Registry

	// Who it is, and what the company decided.
	record *record.File
	id     mesh.NodeID
	state  *domain.Machine

	// The other offices.
	cluster      *membership.Cluster
	space        *space
	reconciler   *reconcile.Reconciler
	merges       *merge.Target
	reachability *reachability.Service

	// Joining another company with this one's users.
	switchover *switchover.Service

	// Users and their mail.
	storage
	accounts      *accounts.Accounts
	references    *references.Service
	queueAdmin    *queueadmin.Manager
	confirmations *confirm.Builder
	lists         *mailinglists.Service
	logins        *logins
	security      *security
	directories   *ldapsync.Directories
	certs         *certificates
	sending       *sending
	callout       *callout.Callout
	mailboxes     *mailboxes
	replicas      *replicator.Replicator
	sharing       *sharing.Mailboxes
	backups       *backup.Backups
	failover      *failover.Service
	userData      *userdata.Service
	outbox        *outbox.Outbox
	recall        *recall.Service
	resend        *resend.Service
	retention     *retention.Service
	filter        *filtering.Filter
	setup         *firstSetup
	status        *status.Monitor
	logo          *logo.Service
	history       *tracking.History
	lookup        lookup
	listeners     doors
	carriers      carriers
	webmail       browserMail
	mailAccess    mailAccess
	domains       domains

	// Monitoring.
	connections connections.Registry
	recentLog   *logs.Buffer
	disk        *diskspace.Monitor
}

// drainLimit bounds the end of sessions: a whole stop stays below what systemd allows.
const drainLimit = 20 * time.Second

// New creates a node. It starts no goroutines and does not access the disk.
func New(cfg *config.Config, env environment.Environment, version string) (_ *Node, err error) {
	n := &Node{cfg: cfg, env: env.WithDefaults(), version: version, state: domain.NewMachine()}
	n.life.Began, n.record = time.Now(), record.New(n.env.Files, cfg.DataDir)
	n.recentLog = logs.NewBuffer(n.env.Now)
	n.alerts = alerts.New(n.life.Changes.Send)
	n.log = slog.New(panics.Watch(n.recentLog.Handler(env.Logger.With("node", cfg.Name).Handler()), task.AlertOnPanic(n.alerts)))
	n.cluster = newCluster(n)
	n.space = newSpace(n)
	n.reconciler, n.reachability = newReconciler(n), newReachability(n)
	n.lookup, n.carriers, n.domains = newLookup(n), newCarriers(n), newDomains(n)
	n.listeners, n.webmail, n.mailAccess = newListeners(n), newWebmail(n), newMailAccess(n)
	n.switchover = newSwitchover(n)
	n.life.SetStage("this office is starting")
	n.cluster.Peers.SetPhase(mesh.Fresh)
	if n.logins, err = newLogins(n); err != nil {
		return nil, err
	}
	n.accounts = newAccounts(n)
	n.security = newSecurity(n)
	n.disk, n.logo = newDiskMonitor(n), newLogo(n)
	n.references = newReferences(n)
	n.directories = newDirectories(n)
	n.queueAdmin = newQueueAdmin(n)
	n.confirmations = newConfirmations(n)
	n.storage, n.history = newStorage(n), newHistory(n)
	n.backups = newBackups(n)
	n.certs, n.sending, n.mailboxes = newCertificates(n), newSending(n), newMailboxes(n)
	n.replicas = newReplicas(n)
	n.callout = newCallout(n)
	n.sharing = newSharing(n)
	n.filter, n.outbox = newFilter(n), newOutbox(n)
	n.status = newStatus(n)
	if n.userData, err = newUserData(n); err != nil {
		return nil, err
	}
	n.recall = newRecall(n)
	n.lists = newMailingLists(n)
	n.resend = newResend(n)
	n.retention = newRetention(n)
	if n.setup, err = newFirstSetup(n); err != nil {
		return nil, err
	}
	n.failover = newFailover(n)
	n.parts, err = makeParts(n)
	return n, err
}

// API returns a client that calls the node's operations in the same process.
func (n *Node) API() *api.Client {
	return api.NewInProcessClient(api.Handler(n.operations(), n.status.Watch))
}

// now is what the wall clock shows, UTC: see Environment.Now.
func (n *Node) now() time.Time { return n.env.Now().UTC() }

func (n *Node) logger(part string) *slog.Logger { return n.log.With("part", part) }

// Run serves until ctx is canceled, then stops the node's components in reverse start order. It
// returns nil after a requested stop, and a *RestartError if the caller should run a new Node
// immediately. All of the node's goroutines have exited when Run returns. The web server starts
// first, so that a node that fails to start can still report why. The store (which repairs itself),
// the connections to other nodes, the replicated configuration and the queue follow. The mail
// listeners open last.
func (n *Node) Run(ctx context.Context) (err error) {
	// Whoever ends ctx asks for a stop, whatever cause is named: that of a signal is no
	// context.Canceled in Go 1.26.3.
	asks := ctx
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(asks))
	defer cancel(nil)
	defer context.AfterFunc(asks, func() { cancel(nil) })()
	fail := func(err error) { cancel(err) }

	data := n.cfg.DataDir
	if err := n.env.Files.MkdirAll(data); err != nil {
		return fmt.Errorf("create data directory: %w", err)
	}
	var broken error
	if broken = n.record.Open(n.env.Random); broken == nil {
		n.id = n.record.Get().Node
		broken = n.switchover.Switchover.Open() // before the former company's sessions are restored
	}
	if err := n.certs.Open(); err != nil {
		return err
	}
	pages := lifecycle.NewGroup(fail)
	defer pages.Stop()
	pages.Go("certificate files", n.certs.WatchFiles)
	if err := n.servePages(pages); err != nil {
		return err
	}
	if broken == nil {
		broken = n.cluster.LoadKey(func(step func() error) error { return starting{n}.patiently(ctx, step) })
	}
	if broken == nil {
		n.life.SetStage("the message store is opening")
		broken = starting{n}.patiently(ctx, func() error { return n.storage.openStore(ctx) })
	}
	if broken != nil {
		return starting{n}.explain(ctx, broken)
	}
	closeStore := sync.OnceFunc(n.storage.closeStore)
	defer closeStore()

	socket, err := n.env.ListenPacket(n.cfg.Listen.Mesh)
	if err != nil {
		return fmt.Errorf("open the mesh port: %w", err)
	}
	defer socket.Close()
	if err := n.cluster.OpenLink(socket); err != nil {
		return err
	}
	n.carriers.BuildRelay()
	if err := buildPublisher(n); err != nil {
		return err
	}
	early, err := n.parts.listen(n.cluster.Link)
	if err != nil {
		return err
	}
	links := lifecycle.NewGroup(fail)
	defer links.Stop()
	links.Go("link", n.cluster.Link.Run)
	defer closeStore() // before the link

	n.life.Running = lifecycle.NewGroup(fail)
	defer n.life.Running.Stop()
	if err := n.runMesh(ctx, n.life.Running, early); err != nil {
		return asked(err)
	}
	if n.switchover.IsArriving() {
		return asked(n.arriveInCompany(ctx))
	}
	n.cluster.Recovery.WaitChecked(ctx)
	if err := n.cluster.Recovery.ResumeAfterRestore(ctx); err != nil {
		return asked(fmt.Errorf("resume after restoring from a backup: %w", err))
	}

	carriers := lifecycle.NewGroup(fail)
	defer carriers.Stop()
	carriers.Go("queue", n.queue.Run)
	carriers.Go("housekeeping", n.storage.housekeep)

	open := lifecycle.NewGroup(fail)
	drain, err := n.listeners.Open(open)
	defer func() {
		drain()
		open.Stop()
	}()
	if err != nil {
		return err
	}
	n.life.SetStage("")
	n.log.Info("ready", "version", n.version, "after", time.Since(n.life.Began).Round(time.Millisecond).String(), "node_id", n.id.String())

	select {
	case <-ctx.Done():
		err = context.Cause(ctx)
	case <-n.journal.Done():
		err = fmt.Errorf("the store stopped: %w", n.journal.Err())
	}
	n.cluster.Peers.Leaving.Store(errors.Is(err, context.Canceled))
	n.life.SetStage("this office is stopping")
	n.cluster.Peers.SetPhase(mesh.Draining)
	var again *RestartError
	if err = asked(err); errors.As(err, &again) {
		return again
	}
	if err != nil {
		n.log.Error("node failed", "err", err)
	}
	return err
}

// asked is nil for a stop that was asked for.
func asked(err error) error {
	if errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}
