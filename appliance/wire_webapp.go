package appliance

import (
	"context"
	"net/http"
	"path/filepath"

	"posthouse/appliance/admin/ui"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/mailflow/tracking"
	"posthouse/appliance/users/sharing"
	"posthouse/appliance/webapp/autoconfig"
	"posthouse/appliance/webapp/mailaccess"
	"posthouse/appliance/webapp/manual"
	"posthouse/appliance/webapp/portal"
	"posthouse/appliance/webapp/userdata"
	"posthouse/mailstore/access"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/rules"
	"posthouse/mailstore/words"
	"posthouse/mesh"
	"posthouse/transport"
)

// newUserData has what people with a mailbox set for themselves, and their pages.
func newUserData(n *Node) (*userdata.Service, error) {
	return userdata.New(userdata.Deps{Company: n.company(), Offices: offices{n}, Store: store{n},
		ConserveMemory: n.env.ConserveMemory,
		Sign:           n.sign, Authenticate: n.logins.AuthenticateHTTP, FindUser: n.directories.UserByLogin,
		OnAuthenticated: ui.MarkAuthenticated,
		Gate:            n.security.gate,
		SubmitMessage:   n.post,
		ForwardMessage:  n.sendOn, Addresses: n.references.Tracker(), Senders: n.webmail.senders,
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
		NotifyUser: func(ctx context.Context, person, subject, text string) error {
			return tell(ctx, n, person, subject, text)
		},
		Servers:       newAutoconfig(n).OwnServers,
		IsCompanyHost: n.ourHost, LogoURL: n.logo.URL, Now: n.now, NewLogger: n.logger})
}

func portalPart(n *Node) Part {
	return n.userData.PortalPart(func() map[string]http.Handler { return n.catchUp.HoldAll(n.parts.forOffices()) })
}

func manualPart(n *Node) Part {
	return manual.Part(n.logger("web"))
}

func newWebmail(n *Node) browserMail { return browserMail{n} }

func newMailAccess(n *Node) mailAccess {
	return mailaccess.New(n.host("mail"), mailaccess.Deps{
		Sharing:    func() *sharing.Mailboxes { return n.sharing },
		Prepare:    func(ctx context.Context, m mesh.MailboxID) (bool, error) { return n.mailboxes.Prepare(ctx, m) },
		WordIndex:  func() *words.Index { return n.words },
		ListingDir: filepath.Join(n.viewDir(), "listing"), IndexLog: n.logger("words"),
		OnJunkMove: func(box mesh.MailboxID, isSpam bool, text transport.Body) {
			n.filter.QueueTraining(isSpam, text)
			n.userData.OnSpamReport(box, isSpam, text)
		}})
}

func mailPart(n *Node) Part {
	p := n.mailAccess.Part()
	register := p.RegisterData
	p.RegisterData = func() { register(); n.mail = n.mailAccess.Local() }
	return p
}

// newAutoconfig returns the server settings for mail clients. It must be called after the certificate manager is created.
func newAutoconfig(n *Node) autoconfig.Service {
	return autoconfig.New(n.host("autoconfig"), autoconfig.Deps{Certificate: n.certs.Show, IsPubliclyTrusted: n.certs.IsPubliclyTrusted,
		LDAPServer: settings{n}.ldapServer, IsPOP3On: settings{n}.isPOP3On})
}

func autoconfigPart(n *Node) Part { return newAutoconfig(n).Part() }

// OpenMailbox opens a mailbox at any office on behalf of a user who has signed in at this one.
func (n *Node) OpenMailbox(ctx context.Context, userID mesh.ID, mailbox mesh.MailboxID) (access.Mail, error) {
	return n.mailAccess.Open(ctx, userID, mailbox)
}

// Calendars returns the calendar store of the users hosted at this office. It is available only while the node is running.
func (n *Node) Calendars() *calendars.Store { return n.userData.Calendars() }

// Transitional.
type mailAccess = *mailaccess.Service

// Transitional.
var subscriptionRows, portOf = mailaccess.SubscriptionRows, autoconfig.PortOf

// Transitional.
func (st settings) mailServers(a string) (autoconfig.Servers, bool) {
	return newAutoconfig(st.n).Servers(a)
}
func (st settings) ownMailServers(a string) autoconfig.Servers {
	return newAutoconfig(st.n).OwnServers(a)
}
func (st settings) trusted() bool { return newAutoconfig(st.n).HasTrustedCertificate() }
