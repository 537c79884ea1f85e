package appliance

import (
	"context"
	"net/http"
	"net/netip"

	"posthouse/appliance/certs/manager"
	"posthouse/appliance/cluster/join"
	"posthouse/appliance/cluster/membership"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/monitor/alerts"
	"posthouse/appliance/security/accessrules"
	"posthouse/appliance/security/apppasswords"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/credentials/editor"
	"posthouse/appliance/security/factors"
	"posthouse/appliance/security/forwarding"
	"posthouse/appliance/security/history"
	"posthouse/appliance/security/policy"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/security/sso"
	"posthouse/appliance/security/sso/provider"
	"posthouse/appliance/security/twofactor"
	"posthouse/appliance/webapp/userdata"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

// security holds the components that decide who may sign in.
type security struct {
	forwarding  *forwarding.Service
	gate        *signin.Gate
	credentials *editor.Editor
	factors     *factors.Service
	rules       *accessrules.Service
	history     *history.Service
	policy      *policy.Service
}

// newSecurity runs before the user data, the portal and the certificates exist, so it reaches them through closures.
func newSecurity(n *Node) *security {
	s := &security{credentials: editor.New(n.host("credentials"), editor.Deps{Master: n.cluster.Elections.Master})}
	s.rules = accessrules.New(n.host("access"), accessrules.Deps{AdminNetworks: func() apitypes.AdminNetworks {
		networks, _ := apitypes.ParseAdminNetworks(n.state.Settings().Values[valueOrigins]) // it was checked when it was set
		return networks
	}})
	s.history = history.New(n.host("signins"), history.Deps{Edit: s.credentials.Edit,
		Sessions: func() history.Sessions { return n.userData.Portal() }})
	s.gate = &signin.Gate{State: n.state, Now: n.now, Rules: s.rules, Record: s.history.Record}
	s.forwarding = forwarding.New(n.host("forwarding"), forwarding.Deps{Policy: n.forwardingPolicy(),
		Rules: func() forwarding.Rules { return n.userData.Rules() }})
	s.policy = policy.New(n.host("two-factor"), policy.Deps{Accounts: n.accounts, Gate: s.gate, Edit: s.credentials.EditOnBehalf,
		HasAccessRules: s.rules.HasEnabledRules, IsForwardingForbidden: n.forwardingPolicy().IsForbidden,
		EnrollmentURL: func(u *domain.User) string {
			servers, _ := settings{n}.mailServers(u.Address) // a user's domain is always the company's
			return servers.URL("/me/two-factor").String()
		},
		SendMail: func(ctx context.Context, id transport.MessageID, to *domain.User, subject, text string) error {
			l := n.userData.Language(to.Mailbox)
			return writeOnce(ctx, n, id, l.T("Posthouse at %s", n.cfg.Name), "", to.Address, l.Translate(subject), l.TranslateLines(text))
		}})
	s.factors = factors.New(n.host("factors"), factors.Deps{Edit: s.credentials.Edit, Record: s.history.Record,
		Notify: s.policy.NotifyAccount, HasTrustedCertificate: func(host string) bool { return n.certs.IsTrustedHost(host) }})
	return s
}

func (n *Node) forwardingPolicy() forwarding.Policy {
	return forwarding.Policy{State: n.state, Resolve: n.lookup.Resolve}
}

// twoFactorDeps returns what the flows of users and administrators share.
func twoFactorDeps(n *Node) twofactor.Deps {
	s := n.security
	return twofactor.Deps{Host: n.host("twofactor"), Gate: s.gate, Factors: s.factors, Edit: s.credentials.Edit, Usage: s.history.Usage,
		Sign: n.sign}
}

func twoFactorUsers(n *Node) twofactor.Users {
	return twofactor.Users{Deps: twoFactorDeps(n), Portal: n.userData.Portal(), PortalUser: userdata.PortalUser,
		Authenticate: n.logins.AuthenticateHTTP}
}

// twoFactorPart serves the users' second step of signing in, and the pages on which they manage their factors.
func twoFactorPart(n *Node) (Part, error) {
	handlers, err := twoFactorUsers(n).Mount()
	return Part{Name: "twofactor", PublicHandlers: handlers}, err
}

// appPasswordsPart lets users and administrators manage app passwords.
func appPasswordsPart(n *Node) (Part, error) {
	s, err := apppasswords.New(n.host("apppasswords"), apppasswords.Deps{Edit: n.security.credentials.Edit, Usage: n.security.history.Usage,
		RequireSession: n.userData.Portal().RequireVerifiedSession, Permit: n.security.gate.Permit, Servers: settings{n}.ownMailServers,
		SendMail: func(ctx context.Context, l *i18n.Language, to, subject, text string) error {
			_, err := write(ctx, n, l.T("Posthouse at %s", n.cfg.Name), "", to, subject, text)
			return err
		}})
	return s.Part(), err
}

// ssoPart signs users in through the company's OpenID Connect provider.
func ssoPart(n *Node) Part {
	return sso.New(n.host("sso"), sso.Deps{Portal: n.userData.Portal(), PortalUser: userdata.PortalUser,
		EditCredentials: n.security.credentials.Edit, HTTPSPort: portOf(n.cfg.Listen.HTTPS, 443),
		Network: provider.Environment{Dial: n.env.DialSearch, Now: n.now}}).Part()
}

func newCertificates(n *Node) *manager.Manager {
	return manager.New(n.host("certificates"), manager.Deps{WaitUntilFounded: n.cluster.Elections.WaitUntilFounded,
		MailServers: settings{n}.mailServers, FailureSeverity: func() alerts.Severity { return n.sending.MaxSeverity() },
		Addresses: func(ctx context.Context, x *domain.Node) []netip.Addr { return n.sending.Addresses(ctx, x) },
		RequestSignature: func(ctx context.Context, to mesh.NodeID, csr []byte) ([]byte, error) {
			return n.cluster.Ask(ctx, to, membership.Call{Method: membership.CallSign, Body: csr})
		},
		RequestChallenge: func(ctx context.Context, to mesh.NodeID, token []byte) ([]byte, error) {
			return n.cluster.Ask(ctx, to, membership.Call{Method: membership.CallACME, Body: token})
		}})
}

// Transitional.
const valueACME = manager.ACMESetting

// Transitional.
var checkACME = manager.CheckACME

// Transitional.
type certificates = manager.Manager

// Transitional.
func (n *Node) notifyAccount(ctx context.Context, account credentials.Account, subject, text string) error {
	return n.security.policy.NotifyAccount(ctx, account, subject, text)
}

// Transitional.
func (n *Node) editCredentials(ctx context.Context, account credentials.Account, change credentials.Change) error {
	return n.security.credentials.EditOnBehalf(ctx, account, change)
}

// Transitional.
func (n *Node) checkJoin(key mesh.KeyHash, q *join.Request, admin string, from netip.Addr) (bool, *join.Verdict) {
	return n.security.policy.CheckJoin(key, q, admin, from)
}

// Transitional.
func (st settings) addForwardingConfirmation(ctx context.Context, c apitypes.Confirmation, setting string) (apitypes.Confirmation, error) {
	return st.n.security.forwarding.AddConfirmation(ctx, c, setting)
}

// Transitional.
func signInAfterWelcome(n *Node, w http.ResponseWriter, r *http.Request, u *domain.User) {
	twoFactorUsers(n).SignInAfterWelcome(w, r, u)
}
