package appliance

import (
	"context"
	"io"
	"net/http"
	"net/netip"
	"path/filepath"

	"posthouse/appliance/admin/ui"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/mailflow/listeners"
	"posthouse/appliance/mailflow/routing"
	"posthouse/appliance/mailflow/tracking"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/autoconfig"
	"posthouse/appliance/users/ldapd"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/users/sharing"
	"posthouse/appliance/webapp/calendar"
	"posthouse/appliance/webapp/contacts"
	"posthouse/appliance/webapp/feeds"
	"posthouse/appliance/webapp/mailaccess"
	"posthouse/appliance/webapp/outbox"
	"posthouse/appliance/webapp/push"
	"posthouse/appliance/webapp/snooze"
	"posthouse/appliance/webapp/unsubscribe"
	"posthouse/appliance/webapp/userdata"
	"posthouse/appliance/webapp/webmail"
	"posthouse/mailstore/access"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/rules"
	"posthouse/mailstore/words"
	"posthouse/mesh"
	"posthouse/transport"
	"posthouse/transport/intake"
)

// newUserData returns the users' own settings, calendars and contacts, and their pages.
func newUserData(n *Node) (*userdata.Service, error) {
	return userdata.New(n.host("personal"), userdata.Deps{Accounts: n.accounts, AwaitTakeover: n.mailboxes.AwaitTakeover,
		Sign: n.sign, Authenticate: n.logins.AuthenticateHTTP, FindUser: n.directories.UserByLogin,
		AwaitsRestore:   n.mailboxes.awaitsRestore,
		OnAuthenticated: ui.MarkAuthenticated,
		Gate:            n.security.gate,
		IsInternal:      n.security.rules.IsInternal,
		SubmitMessage:   n.mailer.Submit,
		ForwardMessage:  n.mailer.Forward, Addresses: n.references.Tracker(),
		OnForwarded: func(env *transport.Envelope, st *mime.Structure, by rules.Person, to string, kept bool) {
			n.history.Add(tracking.ForwardStep(env, st, by.Address, to, kept))
		},
		IsForwardingBlocked: n.forwardingPolicy().Blocks,
		OnForwardingBlocked: func(env *transport.Envelope, st *mime.Structure, by rules.Person, to string) {
			n.history.Add(tracking.BlockedForwardStep(env, st, by.Address, to))
		},
		OpenMail: func(ctx context.Context, p portal.User) (access.Mail, error) {
			return n.OpenMailbox(ctx, p.ID, p.Mailbox)
		},
		ListQuarantined: func(ctx context.Context, p portal.User) ([]apitypes.QuarantinedMessage, []string, error) {
			return n.queueAdmin.ListUserQuarantine(ctx, p.Mailbox,
				func(id mesh.NodeID) http.RoundTripper { return n.userData.Transport(id, p.Address) })
		},
		ReleaseQuarantined: func(ctx context.Context, p portal.User, office, id string) error {
			return n.queueAdmin.ReleaseForUser(ctx, p.Mailbox, p.Address, office, id,
				func(id mesh.NodeID) http.RoundTripper { return n.userData.Transport(id, p.Address) })
		},
		Servers:       n.autoconfig.OwnServers,
		IsCompanyHost: func(name string) bool { return routing.IsCompanyHost(n.state, name) }, LogoURL: n.logo.URL, NewLogger: n.logger})
}

func portalPart(n *Node) Part {
	return n.userData.PortalPart(func() map[string]http.Handler { return n.cluster.CatchUp.HoldAll(n.parts.officeHandlers()) })
}

func webmailPart(n *Node, snoozed *snooze.Service) (Part, error) {
	return webmail.NewPart(n.host("webmail"), webmail.Features{Users: n.userData, Sharing: n.sharing, Outbox: n.outbox, Snooze: snoozed,
		Recall: n.recall, Unsubscribe: unsubscribe.New(n.host("unsubscribe")), RetentionDays: n.retention.Days,
		TrackStream: func(user mesh.ID, client netip.Addr, disconnect func()) (remove func()) {
			return n.trackSession(signin.Web, user, client, 0)(disconnect)
		},
		SentStatus: func(ctx context.Context, q apitypes.DeliveryReportRequest) (apitypes.DeliveryReport, error) {
			return n.history.SentStatus(ctx, historyDeps(n), q)
		}})
}

// pushPart sends notifications to users' devices. It must follow the parts that decide where a message goes.
func pushPart(n *Node) (Part, error) {
	p, err := push.New(n.host("push"), push.Deps{Portal: n.userData.Portal(), MessagePath: webmail.Notified, MeetingPath: calendar.Notified,
		Calendars: func() push.Calendars { return n.Calendars() },
		Language:  func(m mesh.MailboxID) (string, error) { return n.userData.Rules().Language(m) },
		Display:   n.userData.Display})
	n.userData.AddDevices(p.Devices)
	return p.Part(), err
}

func contactsPart(n *Node) (Part, error) {
	pages, err := contacts.New(n.host("contacts"), contacts.Deps{Company: n.userData.AddressList, Groups: n.userData.ContactGroups()})
	return pages.Part(n.userData.Portal()), err
}

func feedsPart(n *Node) (Part, error) {
	f, err := feeds.New(n.host("feeds"))
	return f.Part(n.userData.Portal()), err
}

func newMailAccess(n *Node) *mailaccess.Service {
	return mailaccess.New(n.host("mail"), mailaccess.Deps{
		Sharing:    func() *sharing.Mailboxes { return n.sharing },
		Prepare:    n.mailboxes.Prepare,
		WordIndex:  func() *words.Index { return n.store.Words },
		ListingDir: filepath.Join(n.cfg.DataDir, "view", "listing"), IndexLog: n.logger("words"),
		OnJunkMove: func(box mesh.MailboxID, isSpam bool, text transport.Body) {
			n.filter.QueueTraining(isSpam, text)
			n.userData.OnSpamReport(box, isSpam, text)
		}})
}

// newAutoconfig returns the server settings for mail clients.
func newAutoconfig(n *Node) autoconfig.Service {
	return autoconfig.New(n.host("autoconfig"), autoconfig.Deps{Certificate: n.certs.Show, IsPubliclyTrusted: n.certs.IsPubliclyTrusted,
		IsPOP3On: func() bool { return listeners.POP3.Get(n.state) },
		LDAPServer: func() (port int, base string) {
			if !listeners.LDAP.Get(n.state) {
				return 0, ""
			}
			return autoconfig.PortOf(n.cfg.Listen.LDAPS, 636), ldapd.BaseDN
		}})
}

func newOutbox(n *Node) *outbox.Outbox {
	h := n.host("outbox")
	queue := outbox.NewQueue(h, outbox.QueueDeps{
		CheckActive: func() error {
			if n.cluster.Peers.IsRevoked() {
				return routing.ErrRevoked
			}
			return nil
		},
		Routing:          n.router.Routing,
		CountExternal:    n.filter.CountExternal,
		CheckHourlyLimit: n.filter.CheckHourlyLimit,
		SizeLimits:       n.router.SizeLimits(),
		NewIntake: func() *intake.Intake {
			return newIntake(n, routing.Intake{Router: n.router, Queue: n.queue, Once: true, OnAccept: n.counters.Accepted})
		},
		SendNotice: func(ctx context.Context, id transport.MessageID, name, address, subject, text string) error {
			return n.mailer.WriteOnce(ctx, id, name, "", address, subject, text)
		}})
	return outbox.New(h, outbox.Deps{Queue: queue, Users: outbox.UsersOf(h, userdata.PortalUser), OpenOwn: n.mailAccess.OpenOwn,
		Open: n.mailAccess.OpenCombined})
}

// movingOutbox implements mailboxmove.Outbox and restore.Outbox. The node creates its outbox after both.
type movingOutbox struct{ n *Node }

func (o movingOutbox) HasScheduled(m mesh.MailboxID) (bool, error) { return o.n.outbox.HasScheduled(m) }
func (o movingOutbox) Rescan()                                     { o.n.outbox.Rescan() }

func (o movingOutbox) Drain(ctx context.Context, m mesh.MailboxID, to mesh.NodeID, epoch uint64) (resume func(), err error) {
	return o.n.outbox.Drain(ctx, m, outbox.Destination{Office: to, Epoch: epoch})
}

func (o movingOutbox) TransferUnsent(ctx context.Context, m mesh.MailboxID, home mesh.NodeID) error {
	return o.n.outbox.ReturnUnsent(ctx, m, home)
}

func (o movingOutbox) SendUnsent(home io.ReadWriter, m mesh.MailboxID) error {
	return o.n.outbox.TransferUnsent(home, m)
}

func (o movingOutbox) ReceiveUnsent(ctx context.Context, twin io.ReadWriter, office mesh.NodeID, isTrusted bool) error {
	return o.n.outbox.ReceiveUnsent(ctx, twin, outbox.Peer{ID: office, IsCandidate: isTrusted})
}

func (movingOutbox) MarkRestored(m mesh.MailboxID, key string, value []byte) ([]byte, error) {
	return outbox.MarkRestored(m, key, value)
}

// OpenMailbox opens a mailbox at any office on behalf of a user who has signed in at this one.
func (n *Node) OpenMailbox(ctx context.Context, userID mesh.ID, mailbox mesh.MailboxID) (access.Mail, error) {
	return n.mailAccess.Open(ctx, userID, mailbox)
}

// Calendars returns the calendar store of the users hosted at this office. It is available only while the node is running.
func (n *Node) Calendars() *calendars.Store { return n.userData.Calendars() }
