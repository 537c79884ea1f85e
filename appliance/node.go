// Package appliance assembles, starts and stops one Posthouse node. All logic is in its subpackages and in the
// engines (mesh, transport and mailstore). A node is built from a configuration and an environment.Environment, so
// the simulator runs the same code that ships.
package appliance

import (
	"log/slog"
	"net/http"
	"time"

	"posthouse/appliance/admin/audit"
	"posthouse/appliance/admin/confirm"
	"posthouse/appliance/admin/setup"
	"posthouse/appliance/certs/branchnames"
	"posthouse/appliance/certs/devicetls"
	"posthouse/appliance/certs/manager"
	"posthouse/appliance/cluster/escrow"
	"posthouse/appliance/cluster/membership"
	"posthouse/appliance/cluster/merge"
	"posthouse/appliance/cluster/merge/joiner"
	"posthouse/appliance/cluster/offices"
	"posthouse/appliance/cluster/reachability"
	"posthouse/appliance/cluster/reconcile"
	"posthouse/appliance/cluster/record"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/clock"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/core/laststatus"
	"posthouse/appliance/core/lifecycle"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/proxies"
	"posthouse/appliance/core/task"
	"posthouse/appliance/data/backup"
	"posthouse/appliance/data/diskwatch"
	"posthouse/appliance/data/legalhold"
	"posthouse/appliance/data/localstore"
	"posthouse/appliance/data/migration"
	"posthouse/appliance/data/replicas"
	"posthouse/appliance/data/replicas/failover"
	"posthouse/appliance/data/replicas/replicator"
	"posthouse/appliance/data/retention"
	"posthouse/appliance/mailflow/archiving"
	"posthouse/appliance/mailflow/companyrules"
	"posthouse/appliance/mailflow/filtering"
	"posthouse/appliance/mailflow/freespace"
	"posthouse/appliance/mailflow/heldmail"
	"posthouse/appliance/mailflow/localdelivery"
	"posthouse/appliance/mailflow/maildomains"
	"posthouse/appliance/mailflow/mailinglists"
	"posthouse/appliance/mailflow/mailsources"
	"posthouse/appliance/mailflow/officemail"
	"posthouse/appliance/mailflow/queueadmin"
	"posthouse/appliance/mailflow/queuecopies"
	"posthouse/appliance/mailflow/recall"
	"posthouse/appliance/mailflow/relaying"
	"posthouse/appliance/mailflow/removal"
	"posthouse/appliance/mailflow/resend"
	"posthouse/appliance/mailflow/returnedmail"
	"posthouse/appliance/mailflow/routing"
	"posthouse/appliance/mailflow/sendercheck"
	"posthouse/appliance/mailflow/tracking"
	"posthouse/appliance/monitor/connections"
	"posthouse/appliance/monitor/counters"
	"posthouse/appliance/monitor/diskspace"
	"posthouse/appliance/monitor/internetmail"
	"posthouse/appliance/monitor/localuse"
	"posthouse/appliance/monitor/logs"
	"posthouse/appliance/monitor/meshhealth"
	"posthouse/appliance/monitor/status"
	"posthouse/appliance/monitor/timeline"
	"posthouse/appliance/monitor/whatif"
	"posthouse/appliance/security/securing"
	"posthouse/appliance/security/theft"
	"posthouse/appliance/security/withdrawal"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/autoconfig"
	"posthouse/appliance/users/ldapsync"
	"posthouse/appliance/users/login"
	"posthouse/appliance/users/references"
	"posthouse/appliance/users/sharing"
	"posthouse/appliance/webapp/calendarserver"
	"posthouse/appliance/webapp/foldershares"
	"posthouse/appliance/webapp/logo"
	"posthouse/appliance/webapp/mailaccess"
	"posthouse/appliance/webapp/mailsettings"
	"posthouse/appliance/webapp/outage"
	"posthouse/appliance/webapp/outbox"
	"posthouse/appliance/webapp/preferences"
	"posthouse/appliance/webapp/roombookings"
	"posthouse/appliance/webapp/sentcopy"
	"posthouse/appliance/webapp/webmail"
	"posthouse/appliance/webapp/websignin"
	"posthouse/mesh/domain"
	"posthouse/mesh/panics"
	"posthouse/mesh/publish"
	"posthouse/transport"
	"posthouse/transport/queue"
	"posthouse/transport/relay"
)

// Node is a Posthouse instance. Create it with New and call Run once. Each feature plugs in as a part.Part;
// wire_parts.go lists them. Node holds only the components that several features share.
type Node struct {
	cfg     *config.Config
	env     *environment.Environment
	version string
	parts   parts

	// What part.Host provides.
	life       lifecycle.State
	alerts     *alerts.Registry
	lastStatus *laststatus.Store
	clock      *clock.Guard
	log        *slog.Logger
	state      *domain.Machine
	company    company
	offices    offices.Mesh

	// These are created during startup, when the store or the link has been opened.
	queue     *queue.Queue
	relay     *relay.Relay
	publisher *publish.Publisher

	// wire_admin.go
	audit         *audit.Log
	confirmations *confirm.Builder
	connections   connections.Registry
	counters      counters.Set
	disk          *diskspace.Monitor
	ports         meshhealth.Ports
	proxies       *proxies.Resolver
	recentLog     *logs.Buffer
	setup         *setup.Wizard
	status        *status.Monitor
	timeline      *timeline.Service

	// wire_cluster.go
	cluster      *membership.Cluster
	escrow       *escrow.Service
	merges       *merge.Target
	reachability *reachability.Service
	reconciler   *reconcile.Reconciler
	record       *record.File
	switchover   *joiner.Service

	// wire_data.go
	backups   *backup.Backups
	diskWatch *diskwatch.Monitor
	failover  *failover.Service
	whatIf    *whatif.Service
	mailboxes *mailboxes
	replicas  *replicator.Replicator
	retention *retention.Service
	store     *localstore.Store

	// wire_internet.go
	internetMail *internetmail.Service
	localUse     *localuse.Service

	// wire_mailflow.go
	archives      *archiving.Archives
	holds         *legalhold.Service
	domains       *maildomains.Domains
	filter        *filtering.Filter
	mailSources   *mailsources.Service
	history       *tracking.History
	lists         *mailinglists.Service
	localDelivery *localdelivery.Store
	companyRules  *companyrules.Service
	mailer        *officemail.Mailer
	queueAdmin    *queueadmin.Manager
	recall        *recall.Service
	removals      *removal.Service
	outage        *outage.Service
	relaying      *relaying.Service
	senderCheck   *sendercheck.Service
	resend        *resend.Service
	queueCopies   *queuecopies.Service
	heldMail      *heldmail.Service
	returnedMail  *returnedmail.Service
	router        *routing.Router
	sending       *sending
	space         *freespace.Tracker
	withdrawals   *withdrawal.Holder

	// wire_security.go
	securing    *securing.Service
	certs       *manager.Manager
	branchNames *branchnames.Service
	theft       *theft.Service
	devices     *devicetls.Service
	security    *security

	// wire_users.go
	accounts    *accounts.Accounts
	directories *ldapsync.Directories
	logins      *login.Service
	oldServer   *migration.Importer
	references  *references.Service
	sharing     *sharing.Mailboxes

	// wire_webapp.go
	autoconfig   autoconfig.Service
	calendars    *calendarserver.Service
	folderShares *foldershares.Service
	logo         *logo.Service
	mailAccess   *mailaccess.Service
	mailSettings *mailsettings.Service
	outbox       *outbox.Outbox
	webmail      *webmail.Webmail
	preferences  *preferences.Preferences
	roomBookings *roombookings.Service
	sentCopies   *sentcopy.Service
	webSignIn    *websignin.Service
}

// New creates a node. It starts no goroutines and does not access the disk.
//
// Components are created in dependency order. Where two need each other, the earlier one reaches the later one
// through a closure, because a method value such as n.later.F would bind a nil pointer.
func New(cfg *config.Config, env environment.Environment, version string) (_ *Node, err error) {
	n := &Node{cfg: cfg, env: env.WithDefaults(), version: version, state: domain.NewMachine()}
	n.state.Reserve(Declared.IsReserved)
	n.life.Began, n.clock = time.Now(), clock.NewGuard(n.env.Now)
	n.life.SetStage("this office is starting")
	n.alerts = alerts.New(n.life.Changes.Send)
	n.recentLog = logs.NewBuffer(n.env.Now)
	n.log = slog.New(panics.Watch(n.recentLog.Handler(env.Logger.With("node", cfg.Name).Handler()), task.AlertOnPanic(n.alerts)))
	n.company = company{part.CompanyReader{Machine: n.state, Office: cfg.Name, Clock: n.now}, n}
	n.proxies = proxies.New(cfg, n.logger("proxies"))
	n.env.Listen = n.ports.Track(n.proxies.Listen(n.env.Listen))

	n.lastStatus = laststatus.New(n.env.Files, cfg.DataDir, n.logger("status"))
	n.record = record.New(n.env.Files, cfg.DataDir)
	n.cluster = newCluster(n)
	n.escrow = escrow.New(n.host("escrow"), n.cluster.Peers)
	n.reconciler = newReconciler(n)
	n.reachability = newReachability(n)
	n.switchover = newSwitchover(n)

	n.store = localstore.New(n.host("store"))
	n.diskWatch = newDiskWatch(n)
	n.audit = newAudit(n)
	n.history = tracking.New(n.now, n.clock.Now)
	n.timeline = newTimeline(n)
	n.disk = newDiskMonitor(n)
	n.space = newSpace(n)
	n.archives = newArchives(n)
	n.holds = newHolds(n)
	n.backups = newBackups(n)

	n.withdrawals = withdrawal.NewHolder(n.host("queue"), n.cluster.CatchUp.WaitBeforeSending,
		func(leg *transport.Leg) bool { return n.securing.AwaitsHold(leg) })
	n.router = newRouter(n)
	n.mailer = officemail.New(n.host("mail"), n.router, n.history,
		func(user string, isAutomatic bool) bool { return n.filter.Admit(user, isAutomatic) },
		func(user, to string) bool { return n.mailSettings.IsWaitingMailPaused(user, to) })
	n.companyRules = newCompanyRules(n)
	n.localDelivery = newLocalDelivery(n)
	n.senderCheck = newSenderCheck(n)
	n.relaying = newRelaying(n)
	n.sending = newSending(n)
	n.mailSources = mailsources.New(n.host("filter"))
	n.filter = newFilter(n)
	n.certs = newCertificates(n)
	n.branchNames = newBranchNames(n)
	n.devices = devicetls.New(n.host("listener"), n.certs.ShowWithRSA)
	n.autoconfig = newAutoconfig(n)
	n.internetMail = newInternetMail(n)

	if n.logins, err = newLogins(n); err != nil {
		return nil, err
	}
	n.accounts = newAccounts(n)
	n.references = newReferences(n)
	n.directories = newDirectories(n)
	n.security = newSecurity(n)
	n.localUse = newLocalUse(n)
	n.domains = newDomains(n)
	n.merges = newMergeTarget(n)

	n.mailboxes = newMailboxes(n)
	n.replicas = newReplicas(n)
	n.mailAccess = newMailAccess(n)
	n.sharing = newSharing(n)
	n.outbox = newOutbox(n)
	n.retention = newRetention(n)
	n.queueCopies = newQueueCopies(n)
	n.queueAdmin = newQueueAdmin(n)
	n.heldMail = heldmail.New(n.host("heldmail"))
	n.recall = newRecall(n)
	n.removals = removal.New(n.host("removal"), removal.Deps{PrepareMailbox: n.mailboxes.Prepare, History: n.history})
	n.lists = newMailingLists(n)
	n.resend = newResend(n)
	n.returnedMail = returnedmail.New(n.host("returnedmail"), replicaSettings{n}, n.queueCopies)
	n.logo = logo.New(n.host("logo"))
	if n.mailSettings, err = newMailSettings(n); err != nil {
		return nil, err
	}
	if n.webSignIn, err = newWebSignIn(n); err != nil {
		return nil, err
	}
	n.outage = outage.New(n.host("outage"), outage.Deps{Portal: n.webSignIn.Portal(), Replicas: n.replicas, Mailboxes: n.mailAccess,
		IsReadable: replicas.IsReadable, Removed: n.removals.RemovedInReplica})
	n.folderShares = foldershares.New(n.host("personal"), foldershares.Deps{Accounts: n.accounts, Owners: n.mailSettings})
	n.sentCopies = sentcopy.New(n.host("personal"), n.mailer, n.outbox)
	n.roomBookings = roombookings.New(n.host("calendars"), n.mailboxes)
	if n.calendars, err = newCalendars(n); err != nil {
		return nil, err
	}
	if n.preferences, err = newPreferences(n); err != nil {
		return nil, err
	}

	n.confirmations = newConfirmations(n)
	n.failover = newFailover(n)
	n.theft = newTheft(n)
	n.securing = newSecuring(n)
	n.whatIf = newWhatIf(n)
	n.status = newStatus(n)
	if n.setup, err = newFirstSetup(n); err != nil {
		return nil, err
	}
	n.parts, err = makeParts(n)
	return n, err
}

// API returns a client that calls the node's operations in the same process.
func (n *Node) API() *api.Client { return api.NewInProcessClient(n.apiHandler()) }

func (n *Node) apiHandler() http.Handler { return api.Handler(n.operations(), n.status.Watch) }
