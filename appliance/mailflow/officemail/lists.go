package officemail

import (
	"cmp"
	"context"
	"io"
	"slices"

	"posthouse/mesh"
	"posthouse/transport"
)

// ListQueue implements mailinglists.Queue.
type ListQueue struct{ Mailer *Mailer }

// listRouting returns the envelope by which list mail is routed: it may leave the company wherever its post came from.
func listRouting() *transport.Envelope { return &transport.Envelope{Origin: transport.OriginLocal} }

// Check returns the reason why mail to address would be refused, or nil.
func (q ListQueue) Check(address string) *transport.Fault {
	return q.Mailer.router.Routing().Check(listRouting(), transport.Recipient{Address: address})
}

// HasAccepted reports whether this office has queued a message with the given ID.
func (q ListQueue) HasAccepted(ctx context.Context, id transport.MessageID) (bool, error) {
	return q.Mailer.h.Store.Queue().HasAccepted(ctx, id)
}

// Send queues a mailing list's message for the given recipients, except the list's own mailbox. A message ID is queued
// only once.
func (q ListQueue) Send(ctx context.Context, list mesh.MailboxID, env *transport.Envelope, to []transport.Recipient, text io.Reader) error {
	plan := q.Mailer.intake(true).Decide(listRouting(), to)
	bounces := make(map[string]string, len(to))
	for _, r := range to {
		bounces[r.Address] = r.Bounces
	}
	for i := range plan.Bundles {
		b := &plan.Bundles[i]
		b.Rcpts = slices.DeleteFunc(b.Rcpts, func(r transport.Recipient) bool { return r.Mailbox == list })
		for j := range b.Rcpts {
			b.Rcpts[j].Bounces = cmp.Or(bounces[b.Rcpts[j].Address], env.From)
		}
	}
	if plan.Bundles = slices.DeleteFunc(plan.Bundles, func(b transport.Bundle) bool { return len(b.Rcpts) == 0 }); len(plan.Bundles) == 0 {
		return nil
	}
	return q.Mailer.enqueue(ctx, plan, env, text)
}
