package calendarserver

import (
	"context"

	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/transport"
	"posthouse/transport/intake"
)

// WrapRouter wraps the router for submitted mail so that a scheduling message also updates the
// sender's own calendar. This works regardless of which office a mail client connects to, because
// its mail is submitted through the user's home office.
func (p *Service) WrapRouter(next intake.Router) intake.Router { return replyRouter{next, p} }

type replyRouter struct {
	intake.Router
	service *Service
}

// Route routes a message with the wrapped router. If the sender is a local user, the returned plan
// also records scheduling messages in that user's calendar. Route implements intake.Router.
func (a replyRouter) Route(env *transport.Envelope, rcpts []transport.Recipient) (intake.Plan, *transport.Fault) {
	p, fault := a.Router.Route(env, rcpts)
	if u, ok := a.service.state.Login(env.Login); fault == nil && env.Login != "" && ok && u.Home == a.service.h.Offices.Self() {
		p = replyPlan{p, a.service, u.Mailbox}
	}
	return p, fault
}

// replyPlan is the plan of a message from a local user.
type replyPlan struct {
	intake.Plan
	service *Service
	mailbox mesh.MailboxID
}

// Take implements intake.Plan: it accepts a message for delivery and returns its queue ID. If the
// message has a calendar part, Take also records it in the sender's calendar.
func (p replyPlan) Take(
	ctx context.Context, env *transport.Envelope, draft *log.Draft, s *mime.Structure, quarantine string,
) (string, error) {
	data, err := p.service.calendars.ReadPart(s, draft)
	if err != nil {
		return "", err
	}
	queued, err := p.Plan.Take(ctx, env, draft, s, quarantine)
	if err != nil || data == nil {
		return queued, err
	}
	if err := p.service.calendars.Submitted(context.WithoutCancel(ctx), p.mailbox, data); err != nil { // the message is sent anyway
		p.service.h.Log.Warn("cannot record a scheduling message in its sender's calendar", "user", env.Login, "err", err)
	}
	return queued, nil
}
