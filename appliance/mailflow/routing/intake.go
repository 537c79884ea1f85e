package routing

import (
	"cmp"
	"context"
	"slices"

	"posthouse/appliance/users/sharing"
	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/transport"
	"posthouse/transport/intake"
	"posthouse/transport/queue"
	"posthouse/transport/route"
)

// Intake implements intake.Router.
type Intake struct {
	Router *Router
	Queue  *queue.Queue
	// Once makes the queue ignore a message whose ID it has accepted before.
	Once bool
	// IsAutomatic is Message.IsAutomatic.
	IsAutomatic bool
	// Admit, if set, counts one external recipient toward the hourly limit of the user who sends or forwards. If it returns
	// false, that recipient waits in the queue.
	Admit func(user string) bool
	// OnAccept, if set, is called for each message that the queue has accepted.
	OnAccept func(env *transport.Envelope, bundles []transport.Bundle, quarantine string)
}

// Route decides where to deliver a message for each recipient. If any recipient is no longer acceptable, it defers
// the whole message.
func (in Intake) Route(env *transport.Envelope, rcpts []transport.Recipient) (intake.Plan, *transport.Fault) {
	if env.Origin == transport.OriginOutside { // the gate may have closed during the transfer
		if fault := in.Router.checkGate(); fault != nil {
			return nil, fault
		}
	}

	kept := slices.DeleteFunc(slices.Clone(rcpts), func(to transport.Recipient) bool { return in.Router.isDiscarded(env, to) })
	if len(kept) == 0 && len(rcpts) > 0 {
		return discardPlan{}, nil
	}

	p := in.Decide(env, sharing.AddSentCopy(in.Router.state, env, kept))
	for _, f := range p.Faults {
		// The recipient was accepted at RCPT. When the client tries again, RCPT rejects only that recipient.
		if f != nil && !f.Temporary() {
			f = &transport.Fault{Code: 451, Enhanced: "4.1.1", Text: "A recipient was just removed or changed, try again", Cause: f}
		}
		if f != nil {
			return nil, f
		}
	}
	return p, nil
}

// Decide routes a message, and leaves the handling of refused recipients to the caller.
func (in Intake) Decide(env *transport.Envelope, rcpts []transport.Recipient) *Plan {
	routes := in.Queue.Routes() // first, so that the queue notices a change during the decision
	return &Plan{Decision: in.Router.Routing().Decide(env, rcpts), in: in, rcpts: rcpts, routes: routes}
}

// Plan implements intake.Plan.
type Plan struct {
	route.Decision
	// Forwarder is Message.Forwarder.
	Forwarder string
	// SkipsRules is set for a message that the company's rules have seen with these recipients.
	SkipsRules bool
	// IsQuarantined and IsThrottled are set by Take. The latter means that a recipient waits; see Intake.Admit.
	IsQuarantined, IsThrottled bool

	in     Intake
	rcpts  []transport.Recipient
	routes uint64 // queue.Message.Routes
}

// Take applies the company's rules, queues the message and returns its queue ID. If quarantine is not empty, the message is
// held until it is released.
func (p *Plan) Take(ctx context.Context, env *transport.Envelope, draft *log.Draft, s *mime.Structure, quarantine string) (string, error) {
	if stamp := p.in.Router.d.Stamp; stamp != nil {
		stamp(env)
	}
	routed := &Message{Envelope: env, Recipients: p.rcpts, Body: draft, Structure: s, IsAutomatic: p.in.IsAutomatic,
		Forwarder: p.Forwarder, Bundles: p.Bundles, Quarantine: quarantine}
	isNotice := env.Origin == transport.OriginLocal && env.Login == "" && env.Original.IsZero()
	if apply := p.in.Router.d.ApplyRules; apply != nil && !isNotice && !p.SkipsRules {
		if err := apply(routed); err != nil {
			return "", err
		}
	}
	p.Bundles = routed.Bundles
	p.addCopies(env, sharing.CopiesForManagers(p.in.Router.state, env, s.Envelope.From))
	p.IsQuarantined = routed.Quarantine != ""
	m := &queue.Message{Envelope: *env, Body: draft, Structure: s, Routes: p.routes, Quarantine: routed.Quarantine, Once: p.in.Once}
	m.Once = m.Once || p.IsQuarantined && p.Forwarder != "" // the user's rules do not record a forward that is held
	if env.MayBeRepeat {
		m.Held = externalKeys(p.Bundles)
	} else if p.in.Admit != nil && !p.IsQuarantined {
		p.throttle(m, cmp.Or(p.Forwarder, env.Login))
	}
	for _, n := range p.Notices {
		m.Expanded = append(m.Expanded, queue.Expanded(n))
	}
	id, err := p.in.Queue.Accept(ctx, m, p.Bundles)
	if err != nil {
		return "", err
	}
	if onQueued := p.in.Router.d.OnQueued; onQueued != nil {
		onQueued(env, s, p.rcpts, p.Bundles)
	}
	if p.in.OnAccept != nil {
		p.in.OnAccept(env, p.Bundles, routed.Quarantine)
	}
	return id.String(), nil
}

// throttle holds the recipients that exceed a user's hourly limit. The copies that the company's rules add do not count.
func (p *Plan) throttle(m *queue.Message, user string) {
	for _, b := range p.Bundles {
		for _, to := range b.Rcpts {
			if !to.IsHidden && p.in.Router.isExternal(to) && !p.in.Admit(user) {
				m.Held = append(m.Held, to.Key())
				m.ThrottledUser = user
				p.IsThrottled = true
			}
		}
	}
}

// addCopies adds local recipients that the company's rules do not see. It skips those who get the message anyway, and those who
// cannot get mail, which must not keep the message from the others.
func (p *Plan) addCopies(env *transport.Envelope, copies []transport.Recipient) {
	if len(copies) == 0 {
		return
	}
	isPlanned := map[string]bool{}
	for _, b := range p.Bundles {
		for _, to := range b.Rcpts {
			isPlanned[to.Key()] = true
		}
	}

	for _, added := range p.in.Router.Routing().Decide(env, copies).Bundles {
		added.Rcpts = slices.DeleteFunc(added.Rcpts, func(to transport.Recipient) bool { return isPlanned[to.Key()] || to.Mailbox.IsZero() })
		i := slices.IndexFunc(p.Bundles, func(b transport.Bundle) bool { return b.Dest == added.Dest })
		if i >= 0 {
			p.Bundles[i].Rcpts = slices.Concat(p.Bundles[i].Rcpts, added.Rcpts)
		} else if len(added.Rcpts) > 0 {
			p.Bundles = append(p.Bundles, added)
		}
	}
}

func externalKeys(bundles []transport.Bundle) (keys []string) {
	for _, b := range bundles {
		for _, to := range b.Rcpts {
			if to.Mailbox.IsZero() {
				keys = append(keys, to.Key())
			}
		}
	}
	return keys
}
