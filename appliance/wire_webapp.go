package appliance

import (
	"context"
	"net/http"

	"posthouse/appliance/admin/ui"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/mailflow/tracking"
	"posthouse/appliance/webapp/manual"
	"posthouse/appliance/webapp/portal"
	"posthouse/appliance/webapp/userdata"
	"posthouse/mailstore/access"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/rules"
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
		Servers:       settings{n}.ownMailServers,
		IsCompanyHost: n.ourHost, LogoURL: n.logo.URL, Now: n.now, NewLogger: n.logger})
}

func portalPart(n *Node) Part {
	return n.userData.PortalPart(func() map[string]http.Handler { return n.catchUp.HoldAll(n.parts.forOffices()) })
}

func manualPart(n *Node) Part {
	return manual.Part(n.logger("web"))
}

func newWebmail(n *Node) browserMail { return browserMail{n} }

func newMailAccess(n *Node) mailAccess { return mailAccess{n} }
