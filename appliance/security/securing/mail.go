package securing

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/accounts"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/rows"
	"posthouse/mailstore/rules"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/queue"
)

const (
	// maxListedMail is the number of messages that one office lists.
	maxListedMail = 200
	// mailTimeout is how long an office may take to release or delete a whole spam run.
	mailTimeout = time.Minute
)

// isFrom reports whether a user has submitted or forwarded a message, under any of her addresses and as any sender.
func (s *Service) isFrom(u *domain.User, leg *transport.Leg) bool {
	isUser := func(address string) bool {
		found, exists := s.state.Login(address)
		return exists && found.ID == u.ID
	}
	return isUser(leg.Envelope.Login) || !leg.Envelope.Original.IsZero() && isUser(forwarderOf(leg.Body))
}

// forwarderOf is like rules.Forwarder, but also works at a gateway, where the relay has added its own field on top.
func forwarderOf(body transport.Body) string {
	header, _ := rules.Header(body) // a message that cannot be read cannot be sent either
	for field := range mime.Fields(header) {
		if field.Is("Delivered-To") {
			return strings.TrimSpace(string(field.Value))
		}
		if !field.Is("Received") {
			break
		}
	}
	return ""
}

// AwaitsHold reports whether a leg is from a secured account whose mail this office has not held yet.
func (s *Service) AwaitsHold(leg *transport.Leg) bool {
	return slices.ContainsFunc(s.state.Selected(securedUsers), func(u *domain.User) bool {
		order, _ := accounts.SecuringOf(u)
		return !s.hasHeld(u, order.ID) && s.isFrom(u, leg)
	})
}

func (s *Service) hasHeld(u *domain.User, order string) bool {
	held, err := s.h.Store.Rows().Get(officeKey(u))
	return err == nil && string(held) == order
}

// hold puts a user's messages at this office on hold, except those that were submitted with a new password.
func (s *Service) hold(ctx context.Context, u *domain.User, order accounts.SecuringOrder) error {
	var ids []queue.ID
	err := s.h.Store.Queue().EachWaiting(ctx, func(id queue.ID, leg *transport.Leg) error {
		isNew := leg.Envelope.Original.IsZero() && leg.Envelope.CredVersion > order.CredVersion
		if !isNew && s.isFrom(u, leg) {
			ids = append(ids, id)
		}
		return nil
	})
	if err != nil {
		return err
	}

	slices.Reverse(ids) // Hold waits for a delivery in progress, so from the front it would only follow the carrier
	if _, err := s.h.Store.Queue().Hold(ctx, ids...); err != nil {
		return err
	}
	if len(ids) > 0 {
		text := fmt.Sprintf("Messages of %s that were put on hold at %s: %d", u.Address, s.h.Offices.Name(), len(ids))
		if err := s.h.Company.RecordAuditAs(ctx, order.By, text); err != nil {
			return err
		}
	}

	return s.h.Store.Rows().Update(ctx, officeRows.Name, func(t *rows.Tx) error {
		t.Put(officeKey(u), []byte(order.ID))
		return nil
	})
}

// eachMessage calls visit for each of a user's messages in this office's queue. It leaves the subject empty.
func (s *Service) eachMessage(ctx context.Context, u *domain.User, visit func(queue.ID, apitypes.AccountMail, transport.Body)) error {
	return s.h.Store.Queue().EachWaiting(ctx, func(id queue.ID, leg *transport.Leg) error {
		if !s.isFrom(u, leg) {
			return nil
		}
		legs, err := s.h.Store.Queue().Show(id)
		if err != nil {
			return err
		}

		m := apitypes.AccountMail{ID: leg.Envelope.ID.String(), Accepted: leg.Accepted, IsForward: !leg.Envelope.Original.IsZero()}
		var to []string
		for _, l := range legs {
			for _, r := range l.Recipients {
				m.IsHeld = m.IsHeld || r.State == queue.Held
				if r.State != queue.Done && !r.IsHidden {
					to = append(to, r.Address)
				}
			}
		}
		m.To = apitypes.FormatList(to)
		visit(id, m, leg.Body)
		return nil
	})
}

func subjectOf(body transport.Body) string {
	r, err := body.Open()
	if err != nil {
		return ""
	}
	defer r.Close()
	header, _ := mime.ReadEnvelope(r, body.Size()) // the message is listed even without a subject
	return excerpt(header.Subject)
}

// selectHeld returns the selected messages that are on hold at this office.
func (s *Service) selectHeld(ctx context.Context, q apitypes.AccountSelection) (u *domain.User, ids []queue.ID, err error) {
	u, err = s.localUser(q.Address)
	if err != nil {
		return nil, nil, err
	}
	err = s.eachMessage(ctx, u, func(id queue.ID, m apitypes.AccountMail, _ transport.Body) {
		if m.IsHeld && isSelected(q, m) {
			ids = append(ids, id)
		}
	})
	return u, ids, err
}

func isSelected(q apitypes.AccountSelection, m apitypes.AccountMail) bool {
	return q.All || slices.Contains(q.IDs, m.ID)
}

func (s *Service) releaseHere(ctx context.Context, q apitypes.AccountSelection) (int, error) {
	u, ids, err := s.selectHeld(ctx, q)
	if err != nil || len(ids) == 0 {
		return 0, err
	}
	text := fmt.Sprintf("Held messages of %s that were released at %s: %d", u.Address, s.h.Offices.Name(), len(ids))
	if err := s.h.Company.RecordAudit(ctx, text); err != nil {
		return 0, err
	}
	_, err = s.h.Store.Queue().Unhold(ctx, ids...)
	return len(ids), err
}

func (s *Service) deleteHere(ctx context.Context, q apitypes.AccountSelection) (int, error) {
	_, ids, err := s.selectHeld(ctx, q)
	if err != nil {
		return 0, err
	}
	if _, err := s.d.Queue.DeleteLocal(ctx, ids...); err != nil {
		return 0, err
	}

	_, skipped, err := s.selectHeld(ctx, q)
	if err == nil && len(skipped) > 0 {
		err = apitypes.Errorf(apitypes.Denied, "denied.administrator", "Mail from or to a higher administrator is not deleted.")
	}
	return len(ids), err
}

func (s *Service) release(ctx context.Context, q apitypes.AccountSelection) error {
	return s.changeEverywhere(ctx, q, api.OfficeReleaseAccountMail, s.releaseHere)
}

func (s *Service) delete(ctx context.Context, q apitypes.AccountSelection) error {
	return s.changeEverywhere(ctx, q, api.OfficeDeleteAccountMail, s.deleteHere)
}

// changeEverywhere releases or deletes held messages at all offices. The origin and its gateway may both hold the same one.
func (s *Service) changeEverywhere(ctx context.Context, q apitypes.AccountSelection, op api.Op[apitypes.AccountSelection, int],
	here func(context.Context, apitypes.AccountSelection) (int, error)) error {
	if _, err := s.d.Accounts.FindPerson(ctx, q.Address); err != nil {
		return err
	}
	count, localErr := here(ctx, q)

	var hasFound atomic.Bool
	var refusal atomic.Pointer[apitypes.Error]
	failed := s.h.Offices.CallOthers(ctx, mailTimeout, func(ctx context.Context, _ string, c *api.Client) error {
		count, err := op.Call(ctx, c, q)
		if e, ok := errors.AsType[*apitypes.Error](err); ok && e.Kind == apitypes.Denied {
			refusal.Store(e)
		}
		if count > 0 {
			hasFound.Store(true)
		}
		return err
	})

	switch {
	case localErr != nil:
		return localErr
	case refusal.Load() != nil:
		return refusal.Load()
	case len(failed) > 0:
		return apitypes.Errorf(apitypes.Unavailable, "secure.offices", "This is done, except at these offices, which did not respond: %s.",
			apitypes.FormatList(failed)).WithNext("Review the held mail again when they are back.")
	case count == 0 && !hasFound.Load():
		return errNoMail
	}
	return nil
}

var errNoMail = apitypes.Errorf(apitypes.NotFound, "secure.mail", "Select at least one message that is on hold.")

// describeSelection returns a confirmation with the lines about the selected messages, and their number as text.
func (s *Service) describeSelection(ctx context.Context, q apitypes.AccountSelection) (c apitypes.Confirmation, what string, err error) {
	const maxLines = 10
	review, err := s.review(ctx, q.Address)
	if err != nil {
		return c, "", err
	}
	selected := slices.DeleteFunc(review.Mail, func(m apitypes.AccountMail) bool { return !m.IsHeld || !isSelected(q, m) })
	if len(selected) == 0 {
		return c, "", errNoMail
	}

	if slices.ContainsFunc(selected, func(m apitypes.AccountMail) bool { return m.IsForward }) {
		c = c.WithLine("This includes forwarded mail, of which the mailbox may have no copy.")
	}
	if q.All && review.UnlistedMail > 0 {
		c = c.WithLine("The same applies to the held messages that are not listed.")
	}
	for _, m := range selected[:min(len(selected), maxLines)] {
		c = c.WithLine("Message “%s” to %s", m.Subject, m.To)
	}
	return c, apitypes.Pluralize(len(selected), "message", "messages"), nil
}

func (s *Service) confirmRelease(ctx context.Context, q apitypes.AccountSelection) (apitypes.Confirmation, error) {
	c, what, err := s.describeSelection(ctx, q)
	return c.WithText("This will deliver %s to all recipients and cannot be undone.", what).WithAction("Release %s", what), err
}

func (s *Service) confirmDelete(ctx context.Context, q apitypes.AccountSelection) (apitypes.Confirmation, error) {
	c, what, err := s.describeSelection(ctx, q)
	return c.WithText("This permanently deletes %s without notifying senders or recipients.", what).WithAction("Delete %s", what), err
}
