package appliance

import (
	"context"
	"net/http"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/ldapsync"
	"posthouse/appliance/users/sharing"
	"posthouse/mailstore/access"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

func newAccounts(n *Node) *accounts.Accounts {
	return accounts.New(accounts.Deps{State: n.state, Self: func() mesh.NodeID { return n.id }, APIClient: n.API,
		HasMailbox: func(ctx context.Context, u *domain.User) (bool, error) { return n.mailboxes.Moves.HasMailbox(ctx, u) },
		SourceOf:   func(id mesh.ID) accounts.Source { return n.directories.SourceOf(id) },
		IsOverQuota: func(home mesh.NodeID, m mesh.MailboxID) bool {
			return n.life.CheckReady() == nil && n.space.MailboxFull(home, m)
		},
		IsOnline: n.peers.IsOnline, MailboxSizes: func(ctx context.Context) map[string]int64 { return n.mailboxes.Sizes(ctx) },
		MailboxUsage: func(ctx context.Context, u *domain.User) (apitypes.MailboxUsage, bool) {
			return n.mailboxes.Usage(ctx, u)
		},
		CheckRehome:        replicaChecks{n}.CheckRehome,
		CheckCanAdminister: n.mayAdminister, AuthenticateAdmin: n.logins.AuthenticateAdmin, IsMailboxPassword: n.logins.opens, Propose: n.propose,
		NodeByName: n.company().NodeByName, IsForwardingBlocked: n.forwardingPolicy().Blocks,
		ActorName: n.company().ActorName, Random: n.env.Random, Log: n.logger("accounts"), Master: offices{n}.Master, Now: n.company().Now,
		Language: n.company().Language, ListReferences: n.listReferences, NewVerifier: n.env.NewVerifier, Update: n.company().Update,
		NotifyUser:      func(ctx context.Context, user, subject, text string) error { return tell(ctx, n, user, subject, text) },
		EditCredentials: n.editCredentials, ReplaceCodeKey: func(ctx context.Context) error { return n.security.factors.ReplaceKey(ctx) }})
}

func newDirectories(n *Node) *ldapsync.Directories {
	return ldapsync.New(ldapsync.Deps{Company: n.company(), Offices: offices{n}, PasswordChecker: n.logins.check,
		Rows: func() *rows.Store { return n.rows }, Dial: n.env.Dial, Random: n.env.Random, HealthRegistry: n.alerts, Now: n.now,
		NewLogger: n.logger})
}

func newSharing(n *Node) *sharing.Mailboxes {
	return sharing.New(sharing.Deps{State: n.state, Self: func() mesh.NodeID { return n.id }, OpenMail: n.OpenMailbox,
		Transfers: access.NewTransfers(access.TransferDeps{Rows: func() *rows.Store { return n.rows }, Open: n.OpenMailbox, Now: n.now,
			Log: n.logger("shared")}),
		Log:          n.logger("shared"),
		NewTransport: func(to mesh.NodeID, person string) http.RoundTripper { return n.userData.Transport(to, person) }})
}

func newListeners(n *Node) doors { return doors{n} }
