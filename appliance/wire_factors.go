package appliance

import (
	"context"
	"net/http"
	"path/filepath"

	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/factors"
	"posthouse/appliance/security/signin"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// seedsFile is where a branch-only office keeps the secrets for checking its users' codes.
const seedsFile = "factors.json"

func newFactors(n *Node) *factors.Service {
	seeds := filepath.Join(n.cfg.DataDir, seedsFile)
	return factors.New(factors.Deps{Company: n.company(), Offices: offices{n},
		Transport: func(to mesh.NodeID) http.RoundTripper { return n.userData.Transport(to, "") },
		Rows: func() (*rows.Store, error) {
			if err := n.life.CheckStarted(); err != nil {
				return nil, err
			}
			return n.rows, nil
		},
		ReadSeeds:  func() ([]byte, error) { return n.env.Files.Read(seeds) },
		WriteSeeds: func(b []byte) error { return n.env.Files.Write(seeds, b, 0o600) },
		Edit: func(ctx context.Context, account credentials.Account, change credentials.Change) error {
			return n.security.credentials.Edit(ctx, account, change)
		},
		Record: func(a signin.Attempt, err error) { n.security.gate.Record(a, err) },
		Notify: n.notifyAccount, HasTrustedCertificate: func(host string) bool { return n.certs.IsTrustedHost(host) },
		Now: n.now, Random: n.env.Random, Log: n.logger("factors")})
}

// notifyAccount sends a message to a user, or to an administrator's mailbox. The postmaster gets it if there is none.
func (n *Node) notifyAccount(ctx context.Context, account credentials.Account, subject, text string) error {
	address := ""
	if !account.IsAdmin {
		address, _ = account.Name(n.state)
	} else if u := n.accounts.LinkedUser(account.ID); u != nil {
		address = u.Address
	}
	return tell(ctx, n, address, subject, text)
}
