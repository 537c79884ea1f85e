package appliance

import (
	"context"
	"net/http"
	"net/netip"

	"posthouse/appliance/certs/manager"
	"posthouse/appliance/monitor/alerts"
	"posthouse/appliance/security/accessrules"
	"posthouse/appliance/security/credentials/editor"
	"posthouse/appliance/security/factors"
	"posthouse/appliance/security/forwarding"
	"posthouse/appliance/security/history"
	"posthouse/appliance/security/policy"
	"posthouse/appliance/security/signin"
	"posthouse/mesh"
	"posthouse/mesh/domain"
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

func newSecurity(n *Node) *security {
	s := &security{rules: newAccessRules(n)}
	s.history = newSignInHistory(n)
	s.gate = &signin.Gate{State: n.state, Now: n.now, Rules: s.rules, Record: s.history.Record}
	s.credentials = editor.New(editor.Deps{Company: n.company(), Self: offices{n}.Self, Master: n.elections.Master,
		Log:       n.logger("credentials"),
		Transport: func(to mesh.NodeID) http.RoundTripper { return n.userData.Transport(to, "") }})
	s.factors = newFactors(n)
	s.policy = newPolicy(n)
	s.forwarding = newForwarding(n)
	return s
}

func newCertificates(n *Node) *manager.Manager {
	return manager.New(n.host("certificates"), manager.Deps{WaitUntilFounded: n.elections.WaitUntilFounded,
		MailServers: settings{n}.mailServers, FailureSeverity: func() alerts.Severity { return n.sending.Gravity() },
		Addresses: func(ctx context.Context, x *domain.Node) []netip.Addr { return n.sending.Addresses(ctx, x) },
		RequestSignature: func(ctx context.Context, to mesh.NodeID, csr []byte) ([]byte, error) {
			return n.ask(ctx, to, call{Method: callSign, Body: csr})
		},
		RequestChallenge: func(ctx context.Context, to mesh.NodeID, token []byte) ([]byte, error) {
			return n.ask(ctx, to, call{Method: callACME, Body: token})
		}})
}

// Transitional.
const valueACME = manager.ACMESetting

// Transitional.
var checkACME, readPair = manager.CheckACME, manager.ReadPair

// Transitional.
type certificates = manager.Manager
