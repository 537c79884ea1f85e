package appliance

import (
	"context"
	"io"
	"net/http"
	"path/filepath"

	"posthouse/appliance/admin/ui"
	"posthouse/appliance/certs/companyca"
	"posthouse/appliance/data/filetransfer/outlook"
	"posthouse/appliance/data/replicas"
	"posthouse/appliance/mailflow/listeners"
	"posthouse/appliance/mailflow/routing"
	"posthouse/appliance/users/autoconfig"
	"posthouse/appliance/users/ldapd"
	"posthouse/appliance/users/sharing"
	"posthouse/appliance/webapp/activesync"
	"posthouse/appliance/webapp/activesync/devices"
	"posthouse/appliance/webapp/assistants"
	"posthouse/appliance/webapp/calendar"
	"posthouse/appliance/webapp/calendarserver"
	"posthouse/appliance/webapp/contacts"
	"posthouse/appliance/webapp/feeds"
	"posthouse/appliance/webapp/mailaccess"
	"posthouse/appliance/webapp/mailsettings"
	"posthouse/appliance/webapp/outbox"
	"posthouse/appliance/webapp/preferences"
	"posthouse/appliance/webapp/push"
	"posthouse/appliance/webapp/snooze"
	"posthouse/appliance/webapp/unsubscribe"
	"posthouse/appliance/webapp/webmail"
	"posthouse/appliance/webapp/websignin"
	"posthouse/mailstore/access"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/words"
	"posthouse/mesh"
	"posthouse/transport"
	"posthouse/transport/intake"
)

func newMailSettings(n *Node) (*mailsettings.Service, error) {
	return mailsettings.New(n.host("personal"), mailsettings.Deps{Accounts: n.accounts, Mailboxes: n.mailboxes,
		Addresses: n.references.Tracker(), Mailer: n.mailer, Forwarding: n.forwardingPolicy(), History: n.history, Mail: n.mailAccess,
		IsBeingSecured: func(m mesh.MailboxID) bool { return n.securing.IsPending(m) },
		LatestAction:   n.audit.LatestAction,
		Contacts:       func() mailsettings.Contacts { return n.calendars },
		RulesLog:       n.logger("rules"), SignaturesLog: n.logger("signatures")})
}

func newWebSignIn(n *Node) (*websignin.Service, error) {
	return websignin.New(n.host("portal"), websignin.Deps{Logins: n.logins, Directory: n.directories, Gate: n.security.gate,
		Settings: n.mailSettings, Logo: n.logo, Sign: n.sign, OnAuthenticated: ui.MarkAuthenticated, ReferralURL: n.autoconfig.ReferralURL,
		OnSessionUse: n.localUse.RecordSessionUse})
}

func newCalendars(n *Node) (*calendarserver.Service, error) {
	return calendarserver.New(n.host("calendars"), calendarserver.Deps{Accounts: n.accounts, Mailboxes: n.mailboxes,
		Addresses: n.references.Tracker(), Mailer: n.mailer, Settings: n.mailSettings, Networks: n.security.rules, Autoconfig: n.autoconfig,
		Portal: n.webSignIn.Portal(), Rooms: n.roomBookings, Outage: n.outage, RemovedEvents: n.removals.RemovedEvents,
		CalendarLog: n.logger("webcalendar"), PlannerLog: n.logger("planner"), ConvertWinmail: outlook.ConvertWinmail,
		Transfers: n.senderCheck, MessagePath: webmail.Notified, IsHeld: func(m mesh.MailboxID) bool { return n.holds.IsHeld(m) }})
}

func newPreferences(n *Node) (*preferences.Preferences, error) {
	return preferences.New(n.host("settings"), preferences.Deps{Settings: n.mailSettings, Signatures: n.mailSettings.Signatures(),
		Calendars: n.calendars, Accounts: n.accounts, Logins: n.logins, Mail: n.mailAccess, Quarantine: n.queueAdmin,
		Forwarding: n.forwardingPolicy(), Autoconfig: n.autoconfig, Errors: n.webSignIn, Assistants: newAssistants(n),
		GivenUp: n.store.GivenUp, IsRemoved: n.removals.IsRemoved})
}

func newAssistants(n *Node) *assistants.Service {
	return assistants.New(n.host("assistants"), assistants.Deps{Calendars: n.calendars, Folders: n.folderShares})
}

func portalPart(n *Node) Part {
	return n.webSignIn.Part(func() map[string]http.Handler { return n.cluster.CatchUp.HoldAll(n.parts.officeHandlers()) })
}

func webmailPart(n *Node, snoozed *snooze.Service) (Part, error) {
	h := n.host("webmail")
	pages, err := webmail.New(h, webmail.Deps{Mail: n.mailAccess, Directory: webmail.NewCompany(h, n.sharing, n.calendars, n.retention),
		Settings: n.mailSettings, Signatures: n.mailSettings.Signatures(), Calendars: n.calendars, Folders: n.folderShares,
		ReferralURL: n.autoconfig.ReferralURL, AlternativeURLs: n.autoconfig.AlternativeURLs, OfficeMayUse: n.senderCheck.MayUse,
		SentCopies: n.sentCopies, Deliveries: n.history.Deliveries(historyDeps(n)), Streams: &n.connections, Recall: n.recall,
		Groups: n.calendars.ContactGroups(), Outbox: n.outbox, Snooze: snoozed, Unsubscribe: unsubscribe.New(n.host("unsubscribe")),
		Outage: n.outage, Documents: n.mailAccess, Phishing: n.removals, Planner: n.calendars.Pages()})
	if err != nil {
		return Part{}, err
	}
	n.webmail = pages
	return pages.Part(n.webSignIn.Portal()), nil
}

// pushPart sends notifications to users' devices. It must follow the parts that decide where a message goes.
func pushPart(n *Node) (Part, error) {
	p, err := push.New(n.host("push"), push.Deps{Portal: n.webSignIn.Portal(), MessagePath: webmail.Notified, MeetingPath: calendar.Notified,
		TaskPath:  calendar.TaskURL,
		Calendars: func() push.Calendars { return n.Calendars() },
		Language:  func(m mesh.MailboxID) (string, error) { return n.mailSettings.Rules().Language(m) },
		Display:   n.webSignIn.Display})
	n.preferences.AddDevices(p.Devices)
	return p.Part(), err
}

// activeSyncPart must follow webmailPart.
func activeSyncPart(n *Node) Part {
	h := n.host("activesync")
	phones := devices.New(h, devices.Deps{Directory: n.directories, Errors: n.webSignIn})
	n.preferences.AddDevices(phones.Rows)
	return activesync.New(h, activesync.Deps{Devices: phones, Portal: n.webSignIn.Portal(), Mail: n.mailAccess, Outbox: n.outbox,
		Webmail: n.webmail, Directory: n.calendars, Settings: n.mailSettings, OnAuthenticated: ui.MarkAuthenticated,
		Track: n.trackSession}).Part()
}

func contactsPart(n *Node) (Part, error) {
	pages, err := contacts.New(n.host("contacts"), contacts.Deps{Company: n.calendars.AddressList, Groups: n.calendars.ContactGroups()})
	return pages.Part(n.webSignIn.Portal()), err
}

func feedsPart(n *Node) (Part, error) {
	f, err := feeds.New(n.ungatedHost("feeds"))
	return f.Part(n.webSignIn.Portal()), err
}

func newMailAccess(n *Node) *mailaccess.Service {
	return mailaccess.New(n.host("mail"), mailaccess.Deps{
		Sharing:    func() *sharing.Mailboxes { return n.sharing },
		Prepare:    n.mailboxes.Prepare,
		WordIndex:  func() *words.Index { return n.store.Words },
		ListingDir: filepath.Join(n.cfg.DataDir, "view", "listing"), IndexLog: n.logger("words"),
		OnJunkMove: func(box mesh.MailboxID, isSpam bool, text transport.Body) {
			n.filter.QueueTraining(isSpam, text)
			n.mailSettings.OnSpamReport(box, isSpam, text)
		}})
}

// newAutoconfig returns the server settings for mail clients.
func newAutoconfig(n *Node) autoconfig.Service {
	return autoconfig.New(n.host("autoconfig"), autoconfig.Deps{Certificate: n.certs.Show, IsPubliclyTrusted: n.certs.IsPubliclyTrusted,
		CA:             companyca.Reader{State: n.state},
		ReadingOffices: replicas.ReadingOffices,
		IsActiveSyncOn: func() bool { return devices.IsOn.Get(n.state) },
		IsPOP3On:       func() bool { return listeners.POP3.Get(n.state) },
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
		ContentChecks:    []outbox.ContentCheck{n.filter.CheckUnsent, n.companyRules.CheckUnsent},
		SizeLimits:       n.router.SizeLimits(),
		NewIntake: func() *intake.Intake {
			return newIntake(n, routing.Intake{Router: n.router, Queue: n.queue, Once: true, OnAccept: n.counters.Accepted})
		},
		SendNotice: func(ctx context.Context, id transport.MessageID, name, address, subject, text string) error {
			return n.mailer.WriteOnce(ctx, id, name, "", address, subject, text)
		}})
	return outbox.New(h, outbox.Deps{Queue: queue, Users: outbox.UsersOf(h, websignin.PortalUser), OpenOwn: n.mailAccess.OpenOwn,
		Open: n.mailAccess.OpenCombined})
}

// movingOutbox implements mailboxmove.Outbox and restore.Outbox. The node creates its outbox after both.
type movingOutbox struct{ n *Node }

func (o movingOutbox) Rescan() { o.n.outbox.Rescan() }

func (o movingOutbox) Drain(ctx context.Context, m mesh.MailboxID, to mesh.NodeID, epoch uint64) (resume func(), err error) {
	return o.n.outbox.Drain(ctx, m, outbox.Destination{Office: to, Epoch: epoch})
}

func (o movingOutbox) Release(ctx context.Context, m mesh.MailboxID) error {
	return o.n.outbox.Release(ctx, m)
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

// LocalMail returns this office's mailboxes and replicas, without permission checks. It is available only while the node is running.
func (n *Node) LocalMail() *access.Store { return n.mailAccess.Local() }

// Calendars returns the calendar store of the users hosted at this office. It is available only while the node is running.
func (n *Node) Calendars() *calendars.Store { return n.calendars.Calendars() }
