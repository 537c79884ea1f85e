package appliance

import (
	"context"
	"fmt"
	"slices"

	"posthouse/appliance/mailflow/tracking"
	"posthouse/mailstore"
)

// arrive asks the parts, in their order, what becomes of a message for each recipient who lives
// here. Every way to a mailbox of this node leads through it. An error defers the message.
func (n *Node) arrive(ctx context.Context, d *mailstore.Delivery) error {
	sentOn := !d.Envelope.Original.IsZero()
	if sentOn { // whoever was a recipient too has it once
		d.Envelope.ID = d.Envelope.Original
	}
	for i := range d.Rcpts {
		if d.Places != nil && d.Places[i].Done { // it was recalled
			continue
		}
		a := Arrival{Envelope: &d.Envelope, Recipient: &d.Rcpts[i], Structure: d.Structure, Body: d.Draft}
		if d.Draft == nil {
			a.Body = n.journal.Body(d.Source)
		}
		if slices.ContainsFunc(n.userData.Rules().ForwardingAddresses(a.Recipient.Mailbox), n.forwardingPolicy().LeadsOutside) {
			if err := n.catchUp.WaitBeforeForwarding(ctx); err != nil {
				return err
			}
		}
		// A replica is held, but may be released before the store takes the message, which would then bypass the hooks.
		if err := (store{n}).AwaitTakeover(ctx, a.Recipient.Mailbox); err != nil {
			return err
		}
		if home, _, ok := n.deliveryHome(a.Recipient.Mailbox); !ok || home != n.id || n.store.Held(a.Recipient.Mailbox) {
			continue
		}
		if sentOn {
			if has, err := n.store.Delivered(d.Envelope.ID, a.Recipient.Mailbox); err != nil {
				return err
			} else if has {
				continue
			}
		}
		for _, p := range n.parts {
			if p.OnArrival == nil || a.Done || a.IsFinal || a.Use == mailstore.Sent { // what one has written oneself is no new mail
				continue
			}
			if err := p.OnArrival(ctx, &a); err != nil {
				return fmt.Errorf("%s: %w", p.Name, err)
			}
		}
		if a.Use == mailstore.Junk && !a.Done {
			n.history.Add(tracking.JunkStep(&d.Envelope, a.Structure, a.Recipient.Address))
		}
		if !a.Usual() {
			if d.Places == nil {
				d.Places = make([]mailstore.Place, len(d.Rcpts))
			}
			d.Places[i] = a.Place
		}
	}
	return n.resend.RecordConsumed(ctx, d)
}
