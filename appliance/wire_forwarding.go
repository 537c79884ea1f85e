package appliance

import (
	"context"
	"slices"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/forwarding"
)

func (n *Node) forwardingPolicy() forwarding.Policy {
	return forwarding.Policy{State: n.state, Resolve: n.lookup.Resolve}
}

func newForwarding(n *Node) *forwarding.Service {
	return forwarding.New(forwarding.Deps{Policy: n.forwardingPolicy(), Offices: offices{n}, CheckStarted: n.life.CheckStarted,
		Rules: func() forwarding.Rules { return n.userData.Rules() }, CheckCanAdminister: n.mayAdminister, Log: n.logger("forwarding"),
		NotifyUser: func(ctx context.Context, user, subject, text string) error { return tell(ctx, n, user, subject, text) }})
}

// addForwardingConfirmation adds the effect of a change to external forwarding to c, which describes the
// rest of the request.
func (st settings) addForwardingConfirmation(ctx context.Context, c apitypes.Confirmation, setting string) (apitypes.Confirmation, error) {
	ban, err := st.n.security.forwarding.Confirm(ctx, setting)
	if c.Text == "" || err != nil {
		return ban, err
	}
	if ban.Text != "" {
		c.Lines = slices.Concat(c.Lines, []string{ban.Text}, ban.Lines)
	}
	return c, nil
}
