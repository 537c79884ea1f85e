package replicator

import (
	"context"
	"errors"
	"time"

	"posthouse/appliance/data/replicas"
	"posthouse/mailstore"
	"posthouse/mailstore/move"
	"posthouse/mesh"
	"posthouse/transport/link"
)

// offerService carries safeguarded messages from a candidate to their mailbox's home.
const offerService = "replica-offer/1"

// reviewSafeguarded is a task.Step. It forgets the safeguarded messages that have expired or may no longer be stored here, and
// offers users those that a stolen office has removed.
func (r *Replicator) reviewSafeguarded(ctx context.Context) (time.Duration, error) {
	state, mail := r.Company.State(), r.Store.Mail()
	mayStore := replicas.IsEnabled(state) && !r.isBranchOnly()
	ended, err := mail.Safeguarded(func(d *mailstore.DeletedMessage) bool { return !mayStore || d.IsExpired() })
	for m, messages := range ended {
		err = errors.Join(err, mail.Forget(ctx, m, messages))
	}

	next := 24 * time.Hour
	for _, x := range state.Nodes() {
		if !r.IsStolen(state, x) {
			continue
		}
		removed, scanErr := mail.Safeguarded(func(d *mailstore.DeletedMessage) bool { return d.WasRemovedBy(x.ID) })
		err = errors.Join(err, scanErr)
		for m, messages := range removed {
			if r.offer(ctx, m, x.ID, messages) == nil {
				err = errors.Join(err, mail.Forget(ctx, m, messages))
			} else { // as expected until the mailbox is live at a new home
				next = cleanupInterval
			}
		}
	}
	return next, err
}

// offer makes messages recoverable at their mailbox's home. It can be repeated.
func (r *Replicator) offer(ctx context.Context, m mesh.MailboxID, stolen mesh.NodeID, messages []mailstore.DeletedMessage) error {
	home, _, _ := r.Company.State().Home(m)
	if mb, err := r.Store.Mail().Mailbox(m); err == nil && home == r.Offices.Self() {
		return mb.Offer(ctx, stolen, messages)
	}

	s, closeStream, err := r.dial(ctx, home, offerService, link.Copy)
	if err != nil {
		return err
	}
	defer closeStream()
	return errors.Join(move.Write(s, m), move.SendDeleted(move.NewConn(s), messages))
}

func (r *Replicator) serveOffer(ctx context.Context, c *link.Conn) error {
	defer watch(ctx, c)()
	if !r.Offices.IsCandidate(c.Peer()) {
		return errors.New("only a master candidate stores replicas")
	}
	var m mesh.MailboxID
	if err := errors.Join(move.Read(c, &m), r.Lifecycle.CheckStarted()); err != nil {
		return err
	}
	mb, err := r.Store.Mail().Mailbox(m)
	if err != nil {
		return err
	}
	return move.ReceiveDeleted(ctx, move.Deps{Journal: r.Store.Journal()}, move.NewConn(c), mb)
}
