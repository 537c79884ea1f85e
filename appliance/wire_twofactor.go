package appliance

import (
	"context"
	"net/http"

	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/security/twofactor"
	"posthouse/appliance/webapp/portal"
	"posthouse/appliance/webapp/userdata"
	"posthouse/mesh/domain"
)

// twoFactorDeps returns what the flows of users and administrators share.
func twoFactorDeps(n *Node) twofactor.Deps {
	return twofactor.Deps{Company: n.company(), Gate: n.security.gate, Factors: n.security.factors,
		Edit: n.security.credentials.Edit, Usage: n.security.history.Usage, Self: offices{n}.Self, Sign: n.sign, Now: n.now,
		Log: n.logger("twofactor")}
}

// twoFactorPart serves the users' second step of signing in, and the pages on which they manage their factors.
func twoFactorPart(n *Node) (Part, error) {
	users := twofactor.Users{Portal: n.userData.Portal(), State: n.state, PortalUser: userdata.PortalUser,
		Authenticate: n.logins.AuthenticateHTTP,
		SendMail: func(ctx context.Context, address, subject, text string) error {
			return tell(ctx, n, address, subject, text)
		}}
	handlers, err := users.Mount(twoFactorDeps(n))
	return Part{Name: "twofactor", PublicHandlers: handlers}, err
}

// signInAfterWelcome continues with a user who has just set a password through a welcome link. The link lets
// the user enroll from anywhere for a while, but does not replace a second factor that she already has.
func signInAfterWelcome(n *Node, w http.ResponseWriter, r *http.Request, u *domain.User) {
	if signin.PolicyOf(n.state).Mode != signin.Off && !credentials.FactorsOf(u).IsEnrolled() {
		if err := n.security.credentials.Edit(r.Context(), credentials.Account{ID: u.ID}, credentials.Change{RecordWelcome: true}); err != nil {
			n.logger("twofactor").Warn("cannot record use of welcome link", "user", u.Address, "err", err)
		}
	}
	n.userData.Portal().ContinueSignIn(w, r, userdata.PortalUser(u), portal.StartPath)
}
