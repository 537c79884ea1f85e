package appliance

import (
	"net/http"

	"posthouse/appliance/security/accessrules"
	"posthouse/appliance/security/credentials/editor"
	"posthouse/appliance/security/factors"
	"posthouse/appliance/security/forwarding"
	"posthouse/appliance/security/history"
	"posthouse/appliance/security/policy"
	"posthouse/appliance/security/signin"
	"posthouse/mesh"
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
