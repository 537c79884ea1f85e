package recall

import (
	"context"
	"slices"
	"sync"

	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/panics"
	"posthouse/transport"
	"posthouse/transport/intake"
	"posthouse/transport/route"
)

// WrapRouter returns a router that also records the recipients of signed-in users' messages, so that these can be
// recalled. addresses expands groups and aliases.
func (s *Service) WrapRouter(next intake.Router, addresses route.Lookup) intake.Router {
	return router{next, addresses, s}
}

type router struct {
	next      intake.Router
	addresses route.Lookup
	s         *Service
}

// Route implements intake.Router.
func (r router) Route(env *transport.Envelope, rcpts []transport.Recipient) (intake.Plan, *transport.Fault) {
	p, fault := r.next.Route(env, rcpts)
	if fault != nil || env.Origin != transport.OriginSubmission || env.Login == "" || !r.s.IsEnabled() {
		return p, fault
	}
	u, ok := r.s.h.Company.State().Login(env.Login)
	if !ok {
		return p, nil
	}
	sent, isListed := Sent{ID: env.ID, Sender: u.Mailbox}, map[mesh.MailboxID]bool{}
	for _, given := range rcpts {
		resolved := r.addresses.Resolve(given.Path())
		isExternal := resolved.Kind == route.Outside
		for _, target := range resolved.Targets {
			if target.Mailbox.IsZero() {
				isExternal = true
			} else if !isListed[target.Mailbox] {
				isListed[target.Mailbox], sent.Mailboxes = true, append(sent.Mailboxes, target.Mailbox)
			}
		}
		if isExternal && !slices.Contains(sent.External, given.Address) {
			sent.External = append(sent.External, given.Address)
		}
	}
	return plan{p, r.s, sent}, nil
}

// plan records a message while it is being accepted, so that both can share a disk sync.
type plan struct {
	next intake.Plan
	s    *Service
	sent Sent
}

// Take implements intake.Plan. A failure to record the message is only logged.
func (p plan) Take(ctx context.Context, env *transport.Envelope, draft *log.Draft, s *mime.Structure, quarantine string) (string, error) {
	p.sent.MessageID = s.Envelope.MessageID
	for _, from := range s.Envelope.From {
		r := p.s.h.Company.State().Resolve(mesh.Address{Local: from.Mailbox, Domain: from.Host})
		isOneUser := r.Kind == domain.Inside && !r.Expanded && len(r.Recipients) == 1
		if isOneUser && r.Recipients[0].Mailbox != p.sent.Sender && !slices.Contains(p.sent.Authors, r.Recipients[0].Mailbox) {
			p.sent.Authors = append(p.sent.Authors, r.Recipients[0].Mailbox)
		}
	}

	var recordErr error
	var wg sync.WaitGroup
	wg.Go(func() {
		recordErr = panics.Catch(p.s.h.Log, "message recall", func() error { return p.s.RecordSent(ctx, p.sent) })
	})
	queued, err := p.next.Take(ctx, env, draft, s, quarantine)
	if wg.Wait(); err == nil && recordErr != nil {
		p.s.h.Log.Warn("cannot record a sent message; it cannot be recalled", "msg_id", env.ID.String(), "err", recordErr)
	}
	return queued, err
}
