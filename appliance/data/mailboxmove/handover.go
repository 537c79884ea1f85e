package mailboxmove

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/move"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/panics"
	"posthouse/transport/link"
)

// The mailbox of a deleted user cannot be moved, because domain.SetHome refuses deleted users. An
// office that is being removed therefore copies these mailboxes to the office that removes it.
// domain.RevokeNode then assigns the users to that office, which turns the copies into their
// mailboxes. If the removal is abandoned, the originals remain in use.

const (
	// handoverWait is how long a request to remove an office waits for the copies.
	handoverWait = 8 * time.Second
	// handoverValidity is how long finished copies are trusted before they are compared again.
	handoverValidity = 10 * time.Minute
	// handoverAttempts covers lost connections and rows that change during a copy.
	handoverAttempts = 3
)

// handover is one pass over the mailboxes of this office's deleted users.
type handover struct {
	to    mesh.NodeID
	users []*domain.User

	// Guarded by Mover.mu.
	status   handoverStatus
	finished time.Time // zero while it runs
}

// handoverStatus is the progress of a handover. The zero value means that all mailboxes are copied.
type handoverStatus struct {
	Pending int    `cbor:"1,keyasint,omitempty"` // number of mailboxes that remain
	Error   string `cbor:"2,keyasint,omitempty"` // why the handover stopped
}

// deletedAt returns the deleted users of an office who can still be restored.
func (v *Mover) deletedAt(office mesh.NodeID) []*domain.User {
	return slices.DeleteFunc(v.Company.State().DeletedUsers(domain.TimeOf(v.Company.Now())),
		func(u *domain.User) bool { return u.Home != office })
}

// CollectDeleted asks an office that is about to be removed to copy the mailboxes of its deleted
// users to this office. If that takes more than a few seconds, it returns an error with the code
// api.CodeCopyingDeleted, and the copy continues.
func (v *Mover) CollectDeleted(ctx context.Context, office *domain.Node) error {
	users := v.deletedAt(office.ID)
	if len(users) == 0 {
		return nil
	}
	for deadline := time.Now().Add(handoverWait); ; {
		r, err := v.request(ctx, office.ID, moveQuestion{Kind: askHandOver, Mailbox: users[0].Mailbox})
		if err == nil && r.Handover == nil {
			err = errors.New("the reply has no status")
		}
		if err == nil && r.Handover.Error != "" {
			err = errors.New(r.Handover.Error)
		}
		switch {
		case err != nil:
			return apitypes.Errorf(apitypes.Unavailable, "node.deleted-failed", "The mailboxes of deleted users could not be copied from %s: %s.",
				office.Name, err)
		case r.Handover.Pending == 0:
			return nil
		case time.Now().After(deadline):
			return apitypes.Errorf(apitypes.Unavailable, api.CodeCopyingDeleted,
				"The mailboxes of deleted users are still being copied from %s (%d remaining).", office.Name,
				r.Handover.Pending).
				WithNext("Try again in a few minutes.")
		}
		if !mesh.Sleep(ctx, 200*time.Millisecond) {
			return context.Cause(ctx)
		}
	}
}

// AdoptDeleted makes this office the host of the deleted users' mailboxes that CollectDeleted copied
// from another office. Call it after that office was removed. If it fails for a mailbox, that mailbox
// is adopted when its user is restored.
func (v *Mover) AdoptDeleted(ctx context.Context) {
	for _, u := range v.deletedAt(v.Offices.Self()) {
		if err := v.CompleteArrival(ctx, u.Mailbox, u.HomeVersion); err != nil {
			v.Log.Warn("could not adopt the mailbox of a deleted user yet", "mailbox", u.Mailbox.String(), "err", err)
		}
	}
}

// DeletedBlocker returns a description of the deleted users' mail that blocks the removal of this
// office, or "" if no such mail would be lost; see part.Part.RemovalBlocker. It also starts copying
// those mailboxes to remover, the office that is removing this one.
func (v *Mover) DeletedBlocker(remover mesh.NodeID) string {
	// Old mail (oldmail.go) is merged only after its user is restored, because a deleted user's mailbox
	// cannot be changed.
	for _, u := range v.Company.State().DeletedUsers(domain.TimeOf(v.Company.Now())) {
		if u.Home != v.Offices.Self() && v.Lifecycle.CheckStarted() == nil && v.Store.Mail().Has(u.Mailbox) && !v.IsIncomingCopy(u.Mailbox) {
			return "old mail of the deleted user " + u.Address + " (restore the user to transfer it)"
		}
	}
	switch status := v.handOver(remover); {
	case status.Error != "":
		return "mailboxes of deleted users that could not be copied (" + status.Error + ")"
	case status.Pending > 0:
		return "mailboxes of deleted users that are being copied"
	}
	return ""
}

// handOver returns the progress of the handover to a node, and starts one if necessary.
func (v *Mover) handOver(to mesh.NodeID) *handoverStatus {
	users := v.deletedAt(v.Offices.Self())
	if len(users) == 0 {
		return &handoverStatus{}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if h := v.lastHandover; h != nil {
		status := h.status
		switch {
		case h.finished.IsZero():
			return &handoverStatus{Pending: max(status.Pending, 1)}
		case h.covers(to, users) && time.Since(h.finished) < handoverValidity:
			if status.Error != "" {
				v.lastHandover = nil // the next request starts again
			}
			return &status
		}
	}
	v.lastHandover = &handover{to: to, users: users, status: handoverStatus{Pending: len(users)}}
	v.handovers <- v.lastHandover // never blocks, because the previous handover has finished
	return &handoverStatus{Pending: len(users)}
}

// covers reports whether h is a handover of the given users' mailboxes in their current state. A user
// who was restored and deleted again may have new mail.
func (h *handover) covers(to mesh.NodeID, users []*domain.User) bool {
	return h.to == to && slices.EqualFunc(h.users, users, func(a, b *domain.User) bool {
		return a.ID == b.ID && a.Deleted == b.Deleted && a.HomeVersion == b.HomeVersion
	})
}

// runHandovers performs handovers until ctx is done.
func (v *Mover) runHandovers(ctx context.Context) error {
	for {
		select {
		case h := <-v.handovers:
			err := panics.Catch(v.Log, "mailbox handover", func() error { return v.copyAllDeleted(ctx, h) })
			v.mu.Lock()
			if h.finished = time.Now(); err != nil {
				h.status.Error = err.Error()
			}
			v.mu.Unlock()
		case <-ctx.Done():
			return nil
		}
	}
}

func (v *Mover) copyAllDeleted(ctx context.Context, h *handover) error {
	for _, u := range h.users {
		err := v.copyDeleted(ctx, u, h.to)
		for attempt := 1; err != nil && attempt < handoverAttempts; attempt++ {
			if !mesh.Sleep(ctx, time.Second) {
				return context.Cause(ctx)
			}
			err = v.copyDeleted(ctx, u, h.to)
		}
		if err != nil {
			v.Log.Warn("could not copy the mailbox of a deleted user", "mailbox", u.Mailbox.String(), "err", err)
			return fmt.Errorf("%s: %w", u.Address, err)
		}
		v.mu.Lock()
		h.status.Pending--
		v.mu.Unlock()
	}
	return nil
}

// copyDeleted copies one mailbox, with its rows. The mailbox is not held, because its user cannot sign
// in. A repeated copy sends only what has changed.
func (v *Mover) copyDeleted(ctx context.Context, u *domain.User, to mesh.NodeID) error {
	if has, err := v.hasLocalMailbox(ctx, u); err != nil || !has {
		return err
	}
	s, err := v.dial(ctx, to, link.Bulk)
	if err != nil {
		return err
	}
	defer s.Close()
	defer endWith(ctx, s)()
	c, _, err := offerCopy(s, u)
	if err != nil {
		return err
	}
	for _, last := range []bool{false, true} {
		if err := move.Send(ctx, v.deps(), c, u.Mailbox, last, func(int, int64, int64) {}); err != nil {
			return err
		}
	}
	return nil
}

// HasMailbox reports whether a user's home office stores the user's mailbox. It returns an error if
// that office is unreachable.
func (v *Mover) HasMailbox(ctx context.Context, u *domain.User) (bool, error) {
	if u.Home == v.Offices.Self() {
		return v.hasLocalMailbox(ctx, u)
	}
	if !v.Offices.IsOnline(u.Home) {
		return false, errors.New("the home office is unreachable")
	}
	r, err := v.request(ctx, u.Home, moveQuestion{Kind: askHas, Mailbox: u.Mailbox})
	return r.HasMailbox, err
}

// hasLocalMailbox is HasMailbox at the home office. Unlike EnsureMailbox, it creates no mailbox.
func (v *Mover) hasLocalMailbox(ctx context.Context, u *domain.User) (bool, error) {
	if err := v.Lifecycle.CheckStarted(); err != nil {
		return false, err
	}
	if u.Home != v.Offices.Self() {
		return false, errors.New("the user is not hosted at this office")
	}
	if err := v.CompleteArrival(ctx, u.Mailbox, u.HomeVersion); err != nil {
		return false, err
	}
	// A restored office creates an empty mailbox for a user whom its backup lacks, even for a deleted one
	// if it applies the user's arrival before the deletion.
	return !v.Restores.IsMissing(u.Mailbox) && v.Store.Mail().Has(u.Mailbox), nil
}
