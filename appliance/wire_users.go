package appliance

import (
	"context"
	"io"
	"net/http"
	"net/netip"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/lifecycle"
	"posthouse/appliance/core/part"
	"posthouse/appliance/data/backup"
	"posthouse/appliance/data/diskwatch"
	"posthouse/appliance/data/replicas"
	"posthouse/appliance/mailflow/listeners"
	"posthouse/appliance/mailflow/officemail"
	"posthouse/appliance/mailflow/routing"
	"posthouse/appliance/mailflow/tracking"
	"posthouse/appliance/monitor/clocks"
	"posthouse/appliance/monitor/connections"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/assignments"
	"posthouse/appliance/users/ldapsync"
	"posthouse/appliance/users/login"
	"posthouse/appliance/users/passwords"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/users/references"
	"posthouse/appliance/users/sharing"
	"posthouse/appliance/webapp/foldershares"
	"posthouse/appliance/webapp/mailaccess"
	"posthouse/appliance/webapp/onboarding"
	"posthouse/appliance/webapp/websignin"
	"posthouse/mailstore/access"
	"posthouse/mailstore/imapd"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/intake"
	"posthouse/transport/link"
	"posthouse/transport/smtpd"
)

func newAccounts(n *Node) *accounts.Accounts {
	return accounts.New(n.host("accounts"), accounts.Deps{APIClient: n.API,
		HasReplicas: replicas.IsEnabled, AwaitRestore: backup.AwaitRestore, RestoreOf: backup.RestoreOf,
		HasMailbox: func(ctx context.Context, u *domain.User) (bool, error) { return n.mailboxes.Moves.HasMailbox(ctx, u) },
		SourceOf:   func(id mesh.ID) accounts.Source { return n.directories.SourceOf(id) },
		IsOverQuota: func(home mesh.NodeID, m mesh.MailboxID) bool {
			return n.life.CheckReady() == nil && n.space.IsMailboxFull(home, m)
		},
		MailboxSizes: func(ctx context.Context) map[string]int64 { return n.mailboxes.Sizes(ctx) },
		MailboxUsage: func(ctx context.Context, u *domain.User) (apitypes.MailboxUsage, bool) {
			return n.mailboxes.Usage(ctx, u)
		},
		MailboxEpoch:      func(ctx context.Context, u *domain.User) uint32 { return n.mailboxes.Epoch(ctx, u) },
		IsClockDisputed:   func(ctx context.Context) bool { return clocks.IsDisputed(ctx, n.host("clocks")) },
		IsHeld:            func(m mesh.MailboxID) bool { return n.holds.IsHeld(m) },
		CheckRehome:       replicaChecks{n}.CheckRehome,
		AuthenticateAdmin: n.logins.AuthenticateAdmin, IsMailboxPassword: n.logins.IsMailboxPassword,
		StillActive: func(ctx context.Context, u *domain.User) []apitypes.AccountItem {
			return n.securing.StillActive(ctx, u)
		},
		IsForwardingBlocked: n.forwardingPolicy().Blocks, ListReferences: n.listReferences,
		EditCredentials: func(ctx context.Context, a credentials.Account, c credentials.Change) error {
			return n.security.credentials.EditOnBehalf(ctx, a, c)
		}})
}

func newDirectories(n *Node) *ldapsync.Directories {
	return ldapsync.New(n.ungatedHost("directories"),
		ldapsync.Deps{Accounts: n.accounts, PasswordChecker: n.logins.Checker, LoginLog: n.logger("login")})
}

func newSharing(n *Node) *sharing.Mailboxes {
	h := n.host("shared")
	return sharing.New(h, sharing.Deps{OpenMail: n.OpenMailbox,
		Transfers: access.NewTransfers(access.TransferDeps{Rows: h.Store.Rows, Open: n.OpenMailbox, Now: h.Now, Log: h.Log})})
}

func assignmentsPart(n *Node) Part {
	return assignments.New(n.host("assignments"),
		assignments.Deps{Note: n.references.Tracker().Note, Invalidate: n.references.Invalidate}).Part()
}

// sign signs data with this office's key; identity.VerifySignature verifies the result.
func (n *Node) sign(about string, data []byte) []byte { return n.cluster.Key.Sign(about, data) }

// onboardingPart imports lists of users, and lets new users choose their passwords.
func onboardingPart(n *Node) (Part, error) {
	x, err := onboarding.New(n.host("newcomers"), onboarding.Deps{Accounts: n.accounts, Sign: n.sign, Servers: n.autoconfig.Servers,
		SendMail: func(ctx context.Context, id transport.MessageID, to, subject, text string) error {
			return n.mailer.WriteOnce(ctx, id, n.company.Name(), officemail.Postmaster(n.host("mail")), to, subject, text)
		},
		ReachableHost: n.certs.ReachableHost,
		SignIn:        twoFactorUsers(n).SignInAfterWelcome,
		ProxyTo: func(office mesh.NodeID) http.Handler {
			return n.webSignIn.Portal().ProxyTo(office, func(*http.Request) http.RoundTripper { return n.webSignIn.Transport(office, "") })
		}})
	return x.Part(), err
}

func newReferences(n *Node) *references.Service {
	return references.New(n.host("references"),
		references.Deps{Accounts: n.accounts, Parts: func() []Part { return n.parts },
			IsForwardingBlocked: n.forwardingPolicy().Blocks, SignTransfer: n.senderCheck.SignTransfer, NeedsOrders: n.senderCheck.IsOn})
}

// listReferences is for the packages that are created before n.references.
func (n *Node) listReferences(ctx context.Context, q apitypes.ReferenceQuery) (apitypes.ReferenceList, error) {
	return n.references.List(ctx, q)
}

func newLogins(n *Node) (*login.Service, error) {
	return login.New(n.host("login"), login.Deps{Accounts: func() login.Accounts { return n.accounts },
		Directories: func() login.Directories { return n.directories }, Gate: func() *signin.Gate { return n.security.gate },
		PortalUser: websignin.PortalUser, SessionUser: func(r *http.Request) (portal.User, bool) { return n.webSignIn.Portal().SessionUser(r) },
		WaitForCatchUp: n.cluster.CatchUp.Wait, HomeError: n.router.ErrHome,
		Peers:            func() []link.PeerInfo { return n.cluster.Link.Peers() },
		OnUnknownAccount: func() { n.counters.SignIn(false) },
		AskOldServer: func(ctx context.Context, u *domain.User, r passwords.Referral, password string) (bool, error) {
			return n.oldServer.CheckPassword(ctx, u, r, password)
		},
		IsServing: func(id mesh.NodeID) bool {
			return n.cluster.Peers.IsDestinationOnline(transport.Destination{Scope: transport.ScopeNode, Node: id})
		},
		CheckReadable: func() error {
			if n.cluster.Elections.DataError() != nil {
				return routing.ErrUnreadable
			}
			return nil
		}})
}

func mailListeners(n *Node) *listeners.Service {
	return listeners.New(n.host("listener"), listeners.Deps{Logins: n.logins, Gate: n.security.gate,
		TLS: n.devices.Config, ObserveTLS: n.devices.Observer,
		PrepareMailbox: n.mailboxes.Prepare, HomeError: n.router.ErrHome, Track: n.trackSession,
		TrackIMAP: n.connections.IMAPTracker, Logger: n.logger})
}

func pop3Part(n *Node) Part {
	return mailListeners(n).POP3Part(func(m mesh.MailboxID) (*access.Mailbox, error) { return n.mailAccess.Local().Mailbox(m) })
}

func ldapAddressBookPart(n *Node) Part { return mailListeners(n).LDAPPart(n.calendars.AddressList) }

// newIntake returns the pipeline that checks a received message and passes it to router.
func newIntake(n *Node, router intake.Router) *intake.Intake {
	return intake.New(intake.Deps{Now: n.now, Node: n.record.NodeID, Host: func() string { return n.cfg.Host },
		NewDraft: n.store.Journal.NewDraft,
		Admit: func(ctx context.Context, size int64) error {
			if err := n.diskWatch.Err(); err != nil {
				return err
			}
			return n.store.Journal.Admit(ctx, size)
		},
		Router: n.recall.WrapRouter(n.calendars.WrapRouter(router), n.router), MaySend: n.router.CanSendAs, OnBehalf: n.router.SenderOnBehalf,
		Random: n.env.Random, History: acceptedMail{n}, Filter: n.filter, Logger: n.logger("intake"),
		CheckSize: func(env *transport.Envelope, rcpts []transport.Recipient, body transport.Body, sizeBytes int64) *transport.Fault {
			fault := n.router.SizeLimits().CheckMessage(env, rcpts, body, sizeBytes)
			if fault != nil {
				n.history.Add(tracking.RejectedMessageStep(env, rcpts, body, fault))
			}
			return fault
		},
		Ours: func(host string) bool { return routing.IsOfficeHost(n.state, host) }})
}

// watchedIntake withdraws a message that waits for a hung disk, because its client will send it again.
type watchedIntake struct {
	intake *intake.Intake
	disk   *diskwatch.Monitor
}

func (in watchedIntake) Accept(ctx context.Context, env *transport.Envelope, rcpts []transport.Recipient, body io.Reader) (string, error) {
	ctx, release := in.disk.Bind(ctx)
	defer release()
	return in.intake.Accept(ctx, env, rcpts, body)
}

// openListeners is the last step of startup. See listeners.Service.Open.
func openListeners(n *Node, g *lifecycle.Group) (drain func(), err error) {
	router := routing.Intake{Router: n.router, Queue: n.queue, OnAccept: n.counters.Accepted}
	in := watchedIntake{newIntake(n, router), n.diskWatch}
	router.Once = true
	once := watchedIntake{newIntake(n, router), n.diskWatch}
	return mailListeners(n).Open(g, listeners.Mail{
		SMTP: smtpd.Deps{Recipients: routing.Recipients{Router: n.router}, Senders: routing.Senders{Router: n.router}, Intake: in,
			Rejected: n.counters.Rejected, CheckSize: n.router.CheckDeclaredSize,
			TrackIncoming: func(client netip.Addr, disconnect func()) (remove func()) {
				return n.connections.Add(connections.Connection{Protocol: connections.IncomingSMTP, Client: client}, disconnect)
			}},
		IMAP: imapd.Deps{Mailbox: n.mailAccess.Local().Mailbox, Shared: n.sharing.IMAPMailboxes,
			EpochOffset: func(m mesh.MailboxID, loginName string) uint32 { return accounts.EpochOffset(n.state, m, loginName) },
			Sharing: sharing.ACL{State: n.state, Resolve: n.accounts.ResolveTarget, CanReceive: foldershares.IsColleague,
				SharedFolders: n.folderShares.SharedFolders, ShareFolder: n.folderShares.ShareFolder},
			Subscriptions: sharing.Subscriptions{State: n.state, Self: n.record.NodeID, Rows: n.store.Rows, Location: mailaccess.SubscriptionRows}},
		Router:       n.router,
		OfficeMayUse: n.senderCheck.MayUse,
		CheckAccepting: func() error {
			if n.cluster.Peers.IsRevoked() {
				return routing.ErrRevoked
			}
			return nil
		},
		Accept: once.Accept,
		OnIMAP: func(server *imapd.Server, endAll func()) {
			n.sharing.SetIMAPServer(server)
			n.cluster.Recovery.SetCut(endAll)
		},
		ServeStreams: func(ctx context.Context, service string, serve func(context.Context, *link.Conn) error) error {
			l, err := n.cluster.Link.Listen(service)
			if err != nil {
				return err
			}
			return n.serveStreams(ctx, l, service, part.Service{Name: service, Serve: serve})
		}})
}
