package tracking

import (
	"context"
	"slices"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/mime"
	"posthouse/transport"
)

// This file joins the forwarded and list copies of a message, and the members of its groups, to the message's history.

// Of returns s as a step of the message id. If that is a copy of original, the step becomes part of the original's history.
func (s Step) Of(id, original transport.MessageID) Step {
	s.MessageID = id.String()
	if !original.IsZero() {
		s.MessageID = original.String()
		s.CopyID = id.String()
	}
	return s
}

// Routed records the recipients of a queued message that its sender did not name: those of a copy, and those behind a group
// or an alias. A search then finds the message by such a recipient and its subject, even before any delivery attempt.
func (h *History) Routed(env *transport.Envelope, st *mime.Structure, named []transport.Recipient, bundles []transport.Bundle) {
	isNamed := map[string]bool{}
	if env.Original.IsZero() {
		for _, r := range named {
			isNamed[strings.ToLower(r.Address)] = true
		}
	}

	s := Step{Action: routed, From: env.From}
	for _, b := range bundles {
		for _, r := range b.Rcpts {
			if !r.IsHidden && !isNamed[strings.ToLower(r.Address)] {
				s.To = append(s.To, r.Address)
			}
		}
	}

	if len(s.To) > 0 && !calendars.Ours(env.ID) {
		s.setHeader(&st.Envelope)
		h.Add(s.Of(env.ID, env.Original))
	}
}

// visibleSteps returns the steps of a message that the caller may see. An office administrator sees the original's steps if
// its envelope sender or a recipient is a user of that office. The From header does not count, because anyone can put a user's
// address there. Of the copies, such an administrator sees only the office's users and the targets of visible forwards, so
// that a list's members and the original's recipients do not become known through each other.
func (tr tracing) visibleSteps(ctx context.Context, m *apitypes.TracedMessage) (visible []apitypes.TraceStep) {
	if apitypes.ActorFromContext(ctx).Role != apitypes.OfficeAdmin {
		return m.Steps
	}
	isManaged := memoize(func(address string) bool {
		some, _ := tr.Users.ManagesUsers(ctx, address)
		return some
	})
	seesOriginal := isManaged(m.From) || slices.ContainsFunc(m.Steps, func(s apitypes.TraceStep) bool {
		return !s.IsCopy && slices.ContainsFunc(s.To, isManaged)
	})

	isTarget := map[string]bool{}
	isHidden := func(address string) bool { return !isManaged(address) && !isTarget[strings.ToLower(address)] }
	for _, s := range m.Steps {
		isForward := s.Action == ActionForwarded
		isShownWhole := seesOriginal && !s.IsCopy || isForward && isManaged(s.By)
		if !isShownWhole {
			s.To = slices.DeleteFunc(slices.Clone(s.To), isHidden)
			if len(s.To) == 0 {
				continue
			}
		}
		if isForward {
			isTarget[strings.ToLower(s.By)] = true
		}
		visible = append(visible, s)
	}
	return visible
}

// matchesVisibly reports whether a message that a search has found also matches with only the recipients of its visible steps.
// Otherwise the hit itself would tell an office administrator that a guessed address got a copy.
func (tr tracing) matchesVisibly(r apitypes.TraceRequest, m *apitypes.TracedMessage, visible []apitypes.TraceStep) bool {
	known := &Step{MessageID: m.ID, From: m.From, Subject: m.Subject, Author: m.Author, AuthorName: m.AuthorName}
	if i := slices.IndexFunc(m.Steps, isAcceptance); i >= 0 {
		known.Action, known.By, known.Detail = accepted, m.Steps[i].By, m.Steps[i].Detail
	}
	for _, s := range visible {
		known.To = append(known.To, s.To...)
	}

	// A copy's ID and the tag in its subject are not known here, and name no recipient.
	words := slices.DeleteFunc(strings.Fields(r.Text), func(word string) bool {
		isID := new(transport.MessageID).UnmarshalText([]byte(word)) == nil
		isTag := strings.ContainsAny(word, "[]") && !strings.Contains(word, "@")
		return isID || isTag
	})
	q := tr.query(apitypes.TraceRequest{Text: strings.Join(words, " "), Recipient: r.Recipient})
	return !slices.ContainsFunc(q.conditions(), func(passes func(*Step) bool) bool { return !passes(known) })
}
