package removal

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
	"posthouse/mailstore/mime"
)

const (
	// confirmationWait is how long an operation waits for the offices that are online.
	confirmationWait = 10 * time.Second
	confirmationPoll = 200 * time.Millisecond
	// originalsLevel is the domain.Level from which an office removes the copies whose header was changed.
	originalsLevel = 9
)

func (s *Service) checkCanOrder() error {
	if err := s.h.Company.CheckCanAdminister(); err != nil {
		return err
	}
	return s.h.Lifecycle.CheckStarted()
}

// preview implements api.PreviewRemoval. It shows the start of users' mail, so it fails if it cannot be audited.
func (s *Service) preview(ctx context.Context, q apitypes.MessageSearch) (none apitypes.RemovalPreview, err error) {
	if err := s.checkCanOrder(); err != nil {
		return none, err
	}
	q, err = completeSearch(q, s.h.Now())
	if err != nil {
		return none, err
	}

	text := fmt.Sprintf("Searched all mailboxes for mail from %s", mime.QuoteName(q.Sender))
	if detail := strings.TrimSpace(q.Subject + " " + q.MessageID); detail != "" {
		text = fmt.Sprintf("Searched all mailboxes for “%s” in mail from %s", clip(detail, maxSubjectRunes), mime.QuoteName(q.Sender))
	}
	if err := s.h.Company.RecordAudit(ctx, text); err != nil {
		return none, err
	}
	return s.search(ctx, q)
}

// selectMessages repeats the search of a request, and keeps the selected messages.
func (s *Service) selectMessages(ctx context.Context, r apitypes.MessageRemovalRequest) (found apitypes.RemovalPreview, err error) {
	if err := s.checkCanOrder(); err != nil {
		return found, err
	}
	q, err := completeSearch(r.Search, s.h.Now())
	if err != nil {
		return found, err
	}
	contents := slices.Compact(slices.Sorted(slices.Values(r.Contents)))
	if len(contents) == 0 {
		return found, apitypes.Errorf(apitypes.Usage, "removal.empty", "Select the messages to remove.")
	}

	found, err = s.search(ctx, q)
	if err != nil {
		return found, err
	}
	found.Messages = slices.DeleteFunc(found.Messages, func(m apitypes.FoundMessage) bool { return !slices.Contains(contents, m.Content) })
	if len(found.Messages) < len(contents) {
		return found, apitypes.Errorf(apitypes.NotFound, "removal.content", "A selected message was not found.").
			WithNext("Search again, and select from the results.")
	}
	return found, nil
}

func (s *Service) confirmRemoval(ctx context.Context, r apitypes.MessageRemovalRequest) (apitypes.Confirmation, error) {
	found, err := s.selectMessages(ctx, r)
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	copies := 0
	for _, m := range found.Messages {
		if !m.IsRemoved {
			copies += len(m.Copies)
		}
	}
	if copies == 0 {
		return apitypes.Confirmation{}, nil
	}

	sender := mime.QuoteName(found.Search.Sender)
	c := apitypes.Confirmf("The selected mail from %s is removed from all mailboxes. Copies found: %d.", sender, copies).
		WithLine("Users are not notified, and cannot recover it. You can undo the removal for 14 days.").
		WithLine("The archive and the backups keep their copies.")
	if len(found.Unreachable) > 0 {
		c = c.WithLine("These offices did not respond, and remove their copies when they return: %s.", strings.Join(found.Unreachable, ", "))
	}
	var older []string
	for _, office := range s.h.Company.State().Members() {
		if office.Level < originalsLevel && office.Version != "" { // an approved office has not reported its version yet
			older = append(older, office.Name)
		}
	}
	if len(older) > 0 {
		c = c.WithLine("These offices run version 1.6, and may keep a mailing list's copies until they are updated: %s.",
			strings.Join(older, ", "))
	}
	return c.WithAction("Remove from all mailboxes").WithSuccess("The removal was ordered."), nil
}

// remove implements api.RemoveMessages. It leaves out what an order already covers, so that a repeated request needs only one undo.
func (s *Service) remove(ctx context.Context, r apitypes.MessageRemovalRequest) (none apitypes.MessageRemoval, err error) {
	found, err := s.selectMessages(ctx, r)
	if err != nil {
		return none, err
	}
	o, isNew, err := s.placeOrder(ctx, &found)
	if err != nil {
		return none, err
	}

	if isNew {
		s.audit(ctx, fmt.Sprintf("Removed “%s” from %s from all mailboxes (removal %s)", o.Subject, mime.QuoteName(o.Sender), o.ID))
	}
	return s.awaitOffices(ctx, &o), nil
}

// placeOrder stores an order for the messages that none covers yet. If there are none, it returns the first message's order.
func (s *Service) placeOrder(ctx context.Context, found *apitypes.RemovalPreview) (o order, isNew bool, err error) {
	blank := order{
		At:        s.h.Now().Unix(),
		By:        s.h.Company.ActorName(ctx),
		Sender:    found.Search.Sender,
		Since:     found.Search.Since.Unix(),
		Until:     found.Search.Until.Unix(),
		FirstDate: found.Search.Since.Unix(),
		LastDate:  found.Search.Until.Unix() - 1,
	}
	err = setting.Edit(ctx, s.h.Company, func(changes map[string]string) error {
		o = blank
		obeyed := s.obeyedEverywhere()
		for _, m := range found.Messages {
			if obeyed.covering(m, o.Sender) == nil {
				o.include(m)
			}
		}

		isNew = len(o.Contents) > 0
		if !isNew {
			o = *obeyed.covering(found.Messages[0], o.Sender)
			return nil
		}
		return s.add(changes, &o)
	})
	return o, isNew, err
}

// audit records an order that is already stored. If that fails, the log shows the change of the setting instead.
func (s *Service) audit(ctx context.Context, text string) {
	if err := s.h.Company.RecordAudit(ctx, text); err != nil {
		s.h.Log.Warn("cannot record a removal in the audit log", "err", err)
	}
}

// awaitOffices returns the state of an order once the offices that are online have confirmed it, or after confirmationWait.
func (s *Service) awaitOffices(ctx context.Context, o *order) apitypes.MessageRemoval {
	ctx, cancel := context.WithTimeout(ctx, confirmationWait)
	defer cancel()
	isOnline := func(name string) bool {
		office, ok := s.h.Company.State().NodeByName(name)
		return ok && s.h.Offices.IsOnline(office.ID)
	}

	for {
		r := s.describe(o)
		if !slices.ContainsFunc(r.Pending, isOnline) {
			return r
		}
		select {
		case <-time.After(confirmationPoll):
		case <-ctx.Done():
			return r
		}
	}
}

// findUndoable returns a copy of the order that can be undone under an ID.
func (s *Service) findUndoable(id string) (*order, error) {
	all := s.orders().all
	i := all.index(id)
	switch {
	case i < 0:
		return nil, apitypes.Errorf(apitypes.NotFound, "removal.unknown", "There is no removal %s.", id)
	case all[i].IsUndone:
		return nil, apitypes.Errorf(apitypes.Conflict, "removal.undone", "The removal has already been undone.")
	case all[i].IsSettled || s.h.Now().Sub(time.Unix(all[i].At, 0)) >= undoPeriod:
		return nil, apitypes.Errorf(apitypes.Conflict, "removal.expired", "A removal can be undone for only 14 days.").
			WithNext("If the archive is on, it still has the message.")
	}
	return new(all[i]), nil
}

func (s *Service) confirmUndo(_ context.Context, ref apitypes.MessageRemovalRef) (apitypes.Confirmation, error) {
	if err := s.checkCanOrder(); err != nil {
		return apitypes.Confirmation{}, err
	}
	o, err := s.findUndoable(ref.ID)
	if err != nil {
		return apitypes.Confirmation{}, err
	}

	sender := mime.QuoteName(o.Sender)
	c := apitypes.Confirmf("“%s” from %s returns to the mailboxes. Copies removed: %d.", o.Subject, sender, s.describe(o).Removed)
	overlaps := func(other order) bool {
		return other.ID != o.ID && slices.ContainsFunc(other.Contents, func(content string) bool { return slices.Contains(o.Contents, content) })
	}
	if slices.ContainsFunc(s.orders().active, overlaps) {
		c = c.WithLine("Another removal covers the same text. Its copies return only when you undo that one too.")
	}
	return c.WithAction("Undo the removal").WithSuccess("The undo was ordered."), nil
}

// undo implements api.UndoRemoval.
func (s *Service) undo(ctx context.Context, ref apitypes.MessageRemovalRef) (none apitypes.MessageRemoval, err error) {
	if err := s.checkCanOrder(); err != nil {
		return none, err
	}
	var o *order
	err = setting.Edit(ctx, s.h.Company, func(changes map[string]string) (err error) {
		o, err = s.findUndoable(ref.ID)
		if err != nil {
			return err
		}
		o.IsUndone = true
		return s.put(changes, o)
	})
	if err != nil {
		return none, err
	}

	s.audit(ctx, fmt.Sprintf("Put “%s” from %s back into the mailboxes (removal %s)", o.Subject, mime.QuoteName(o.Sender), o.ID))
	return s.awaitOffices(ctx, o), nil
}

// list implements api.MessageRemovals.
func (s *Service) list(context.Context) (apitypes.MessageRemovals, error) {
	result := apitypes.MessageRemovals{Removals: []apitypes.MessageRemoval{}, Reports: []apitypes.PhishingReport{}}
	if err := s.checkCanOrder(); err != nil {
		return result, err
	}

	current := s.orders()
	for _, o := range slices.Backward(current.all.open()) {
		result.Removals = append(result.Removals, s.describe(&o))
	}

	for _, office := range s.h.Company.State().Members() {
		reports, err := s.reportsAt(office.ID)
		if err != nil {
			return result, err
		}
		for _, r := range reports {
			result.Reports = append(result.Reports, apitypes.PhishingReport{
				At:        r.At,
				By:        s.addressOf(r.Mailbox),
				Sender:    mime.QuoteName(r.Sender),
				Subject:   r.Subject,
				Received:  r.Received,
				Content:   r.Content,
				IsRemoved: r.isCoveredBy(current.active),
			})
		}
	}
	slices.SortStableFunc(result.Reports, func(a, b apitypes.PhishingReport) int { return b.At.Compare(a.At) })
	return result, nil
}
