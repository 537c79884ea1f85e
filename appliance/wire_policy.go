package appliance

import (
	"context"
	"net/netip"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/policy"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/passwords"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

// editCredentials changes an account's credentials in the name of the caller in ctx, or else of this office.
func (n *Node) editCredentials(ctx context.Context, account credentials.Account, change credentials.Change) error {
	if n.company().ActorName(ctx) == "" {
		ctx = apitypes.WithActor(ctx, apitypes.Actor{Name: "posthouse on " + n.cfg.Name})
	}
	return n.security.credentials.Edit(ctx, account, change)
}

// sentNoticesRow holds this office's record of the messages about two-factor authentication that it has sent.
const sentNoticesRow = "two-factor/notices"

func newPolicy(n *Node) *policy.Service {
	return policy.New(policy.Deps{Company: n.company(), Self: offices{n}.Self, Edit: n.editCredentials,
		OtherFeatures: n.securityFeatures, Log: n.logger("two-factor"),
		EnrollmentURL: func(u *domain.User) string {
			servers, _ := settings{n}.mailServers(u.Address) // a user's domain is always the company's
			return servers.URL("/me/two-factor").String()
		},
		SendMail: func(ctx context.Context, id transport.MessageID, to *domain.User, subject, text string) error {
			l := n.userData.Language(to.Mailbox)
			return writeOnce(ctx, n, id, l.T("Posthouse at %s", n.cfg.Name), "", to.Address, l.Translate(subject), l.TranslateLines(text))
		},
		LoadSent: func() ([]byte, error) { return n.rows.Get(sentNoticesRow) },
		SaveSent: func(ctx context.Context, data []byte) error {
			return n.rows.Update(ctx, sentNoticesRow, func(t *rows.Tx) error {
				t.Put(sentNoticesRow, data)
				return nil
			})
		}})
}

// securityFeatures implements policy.Deps.OtherFeatures.
func (n *Node) securityFeatures() (names []string) {
	if n.forwardingPolicy().IsForbidden() {
		names = append(names, "the ban on external forwarding")
	}
	if n.security.rules.HasEnabledRules() {
		names = append(names, "access rules")
	}
	if signin.ProviderEpoch(n.state) != "" {
		names = append(names, "single sign-on")
	}
	return names
}

// checkJoin returns a refusal if a node may not join at all. admin is the administrator whose password the node
// has proved, or ""; needsApproval reports that this password is not enough.
func (n *Node) checkJoin(key mesh.KeyHash, q *join.Request, admin string, from netip.Addr) (needsApproval bool, refusal *join.Verdict) {
	if _, isMember := n.state.NodeByKey(key); !isMember && n.security.policy.CheckOffice(q.Name, q.CommandLevel) != nil {
		return false, &join.Verdict{Code: "join.version",
			Text: "This office runs an older version of Posthouse that would not enforce the company's sign-in security."}
	}
	a, ok := n.state.Admin(admin)
	if !ok {
		return admin != "", nil
	}
	attempt := signin.Attempt{Account: credentials.Account{ID: a.ID, IsAdmin: true}, Protocol: signin.Admin, From: from,
		Proof: signin.Proof{Method: signin.Password}}
	if gate := n.security.gate; !gate.Rules.Allows(attempt) {
		gate.Record(attempt, passwords.AccessDenied)
		return false, &join.Verdict{Code: "join.refused", Text: "An access rule does not allow this administrator to sign in from here."}
	}
	return signin.PolicyOf(n.state).Mode != signin.Off, nil
}
