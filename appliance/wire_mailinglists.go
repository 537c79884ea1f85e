package appliance

import (
	"cmp"
	"context"
	"io"
	"slices"
	"strings"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/mailflow/mailinglists"
	"posthouse/mailstore"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

func newMailingLists(n *Node) *mailinglists.Service {
	return mailinglists.New(mailinglists.Deps{
		Company: n.company(), Store: listStore{store{n}}, Queue: listQueue{n}, Self: offices{n}.Self,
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

// listQueue implements mailinglists.Queue.
type listQueue struct{ n *Node }

// listRouting is the envelope by which list mail is routed: it may leave the company wherever its post came from.
func listRouting() *transport.Envelope { return &transport.Envelope{Origin: transport.OriginLocal} }

// Check implements mailinglists.Queue: it returns the reason why mail to address would be refused, or nil.
func (q listQueue) Check(address string) *transport.Fault {
	return lookup(q).Routing().Check(listRouting(), transport.Recipient{Address: address})
}

// HasAccepted implements mailinglists.Queue: it reports whether this office has queued a message
// with the given ID.
func (q listQueue) HasAccepted(ctx context.Context, id transport.MessageID) (bool, error) {
	return q.n.queue.HasAccepted(ctx, id)
}

// Send implements mailinglists.Queue: it queues a mailing list's message for the given recipients,
// except the list's own mailbox. A message ID is queued only once.
func (q listQueue) Send(ctx context.Context, list mesh.MailboxID, env *transport.Envelope, to []transport.Recipient, text io.Reader) error {
	n := q.n
	routes, decision := n.queue.Routes(), n.lookup.Routing().Decide(listRouting(), to)
	bounces := make(map[string]string, len(to))
	for _, r := range to {
		bounces[r.Address] = r.Bounces
	}
	for i := range decision.Bundles {
		b := &decision.Bundles[i]
		b.Rcpts = slices.DeleteFunc(b.Rcpts, func(r transport.Recipient) bool { return r.Mailbox == list })
		for j := range b.Rcpts {
			b.Rcpts[j].Bounces = cmp.Or(bounces[b.Rcpts[j].Address], env.From)
		}
	}
	decision.Bundles = slices.DeleteFunc(decision.Bundles, func(b transport.Bundle) bool { return len(b.Rcpts) == 0 })
	if len(decision.Bundles) == 0 {
		return nil
	}
	draft, structure, err := n.newMail(ctx, text)
	if err != nil {
		return err
	}
	defer draft.Discard()
	env.EntryNode = n.id
	_, err = plan{n.queue, decision, routes, true}.Take(ctx, env, draft, structure, "")
	return err
}
