package appliance

import (
	"context"
	"strings"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/mailflow/mailinglists"
	"posthouse/appliance/mailflow/officemail"
	"posthouse/mailstore"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

func newMailingLists(n *Node) *mailinglists.Service {
	return mailinglists.New(mailinglists.Deps{
		Company: n.company(), Store: listStore{store{n}}, Queue: officemail.ListQueue{Mailer: n.carriers.mailer}, Self: offices{n}.Self,
		WaitUntilReady: n.company().WaitUntilReady,
		BaseURL: func() string { // the shared host name leads to reachable offices, and outlives any one of them
			return strings.TrimSuffix(n.members.ConsoleURL(&domain.Node{Host: n.state.Settings().ClientName}), "/")
		},
		Language: func(address string) *i18n.Language {
			if u, ok := n.state.Login(address); ok {
				return n.userData.Language(u.Mailbox)
			}
			return n.company().Language()
		},
		Postmaster: func() string { return n.storage.postmaster() }, IsCompanyHost: n.ourHost,
		LookupTXT: func(ctx context.Context, name string) ([]string, error) { return n.env.Resolver.LookupTXT(ctx, name) },
		Random:    n.env.Random, Log: n.logger("mailinglists"),
	})
}

// listStore implements mailinglists.Store.
type listStore struct{ store }

// Mailbox implements mailinglists.Store: it opens a mailbox that is hosted at this office, and
// returns mailinglists.ErrNotHome for any other.
func (s listStore) Mailbox(ctx context.Context, m mesh.MailboxID) (*mailstore.Mailbox, error) {
	if err := s.CheckStarted(); err != nil {
		return nil, err
	}
	if isHome, err := s.n.mailboxes.Prepare(ctx, m); err != nil {
		return nil, err
	} else if !isHome {
		return nil, mailinglists.ErrNotHome
	}
	return s.n.store.Mailbox(m)
}
