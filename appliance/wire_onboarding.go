package appliance

import (
	"context"
	"net/http"

	"posthouse/appliance/users/onboarding"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

// sign signs for this office what identity.Signed checks.
func (n *Node) sign(about string, data []byte) []byte { return n.key.Sign(about, data) }

// onboardingPart makes the people of a list, and lets them choose their passwords.
func onboardingPart(n *Node) (Part, error) {
	x, err := onboarding.New(onboarding.Deps{Company: n.company(), Offices: offices{n}, Store: store{n}, Now: n.now,
		Log: n.logger("newcomers"), Sign: n.sign, Servers: settings{n}.mailServers,
		SendMail: func(ctx context.Context, id transport.MessageID, to, subject, text string) error {
			return writeOnce(ctx, n, id, n.company().Name(), n.storage.postmaster(), to, subject, text)
		},
		SignIn: func(w http.ResponseWriter, r *http.Request, u *domain.User) { signInAfterWelcome(n, w, r, u) },
		ProxyTo: func(office mesh.NodeID) http.Handler {
			return n.userData.Portal().ProxyTo(office, func(*http.Request) http.RoundTripper { return n.userData.Transport(office, "") })
		}})
	return x.Part(), err
}
