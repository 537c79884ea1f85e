package appliance

import (
	"context"
	"net/http"

	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/history"
	"posthouse/mesh"
)

// newSignInHistory is called before the portal and the credential editor exist, so it refers to them through functions.
func newSignInHistory(n *Node) *history.Service {
	return history.New(history.Deps{Company: n.company(), Offices: offices{n}, Store: store{n},
		Sessions: func() history.Sessions { return n.userData.Portal() },
		Edit: func(ctx context.Context, account credentials.Account, change credentials.Change) error {
			return n.security.credentials.Edit(ctx, account, change)
		},
		Transport: func(to mesh.NodeID) http.RoundTripper { return n.userData.Transport(to, "") },
		Now:       n.now, Log: n.logger("signins")})
}
