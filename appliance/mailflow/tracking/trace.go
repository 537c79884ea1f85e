package tracking

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/mailstore"
	"posthouse/mailstore/mime"
	"posthouse/transport"
)

// Values of Step.Action and Step.Detail, in addition to the outcomes that the queue reports. They
// are stored and sent to other offices, so they must not change.
const (
	ActionRejected     = "refused"             // permanent rejection; the sending server notifies the sender
	ActionTempRejected = "put off"             // temporary rejection; the sending server retries
	ActionJunk         = "put into Junk"       // filed as spam; the recipient's home office records it in addition to "delivered"
	ActionFiled        = "filed"               // like ActionJunk, for another folder than the inbox; Detail is its name
	ActionForwarded    = "sent on"             // forwarded as the recipient has set up; Detail is DetailNoCopy if no copy is stored
	ActionNotForwarded = "not forwarded"       // the forwarding that the user has set is forbidden or paused
	ActionRuleMatched  = "matched a mail rule" // Detail is the name of the company rule
	ActionRecalled     = "recalled"            // the sender withdrew the message; recorded at the recipient's home office
	// ActionRemoved and ActionPutBack are the removal of a message from all mailboxes and its undo, at the recipient's home office.
	ActionRemoved = "removed by an administrator"
	ActionPutBack = "put back by an administrator"
	// DetailNoCopy means that a forwarded message was not also stored in the user's mailbox.
	DetailNoCopy = "no copy is kept"
	junked       = "delivered into Junk"
	delivered    = "delivered"
	accepted     = "accepted"
	routed       = "routed" // it serves only the search; see History.Routed
)

// compareSteps orders steps by time. Times have a resolution of one second, and the queue may record
// an outcome before its cause is recorded, so within a second causes come first.
func compareSteps(a, b apitypes.TraceStep) int {
	rank := func(s apitypes.TraceStep) int {
		switch s.Action {
		case accepted:
			return 0
		case ActionForwarded, ActionNotForwarded, ActionRuleMatched:
			return 1
		}
		return 2
	}
	return cmp.Or(a.At.Compare(b.At), cmp.Compare(rank(a), rank(b)))
}

// SimplifySteps prepares a message's steps for display. If the message was put in Junk, or was
// forwarded without a copy, only that outcome is shown instead of "delivered". A folder that the recipient's rules chose
// becomes part of the delivery. Repeated forwarding steps are removed.
func SimplifySteps(steps []apitypes.TraceStep) (out []apitypes.TraceStep) {
	about := func(s apitypes.TraceStep, what string) bool {
		return slices.ContainsFunc(steps, func(x apitypes.TraceStep) bool {
			return x.Action == what && (what != ActionForwarded || x.Detail == DetailNoCopy) && slices.Equal(x.To, s.To)
		})
	}
	for _, s := range steps {
		switch {
		case (s.Action == ActionJunk || s.Action == ActionFiled) && about(s, delivered):
			continue
		case s.Action == ActionJunk: // the office that recorded the delivery did not respond
			s.Action, s.By = junked, s.Office
		case s.Action == ActionFiled:
			s.Action, s.By, s.Folder, s.Detail = delivered, s.Office, s.Detail, ""
		case s.Action == delivered && about(s, ActionForwarded):
			continue
		case s.Action == delivered && slices.ContainsFunc(out, func(x apitypes.TraceStep) bool {
			return (x.Action == ActionRecalled || x.Action == ActionRemoved) && slices.Equal(x.To, s.To)
		}):
			continue // it was recalled or removed in transit
		case s.Action == delivered && about(s, ActionJunk):
			s.Action = junked
		case s.Action == delivered:
			if i := slices.IndexFunc(steps, func(x apitypes.TraceStep) bool { return x.Action == ActionFiled && slices.Equal(x.To, s.To) }); i >= 0 {
				s.Folder = steps[i].Detail
			}
		case (s.Action == ActionForwarded || s.Action == ActionNotForwarded) && slices.ContainsFunc(out, func(x apitypes.TraceStep) bool {
			return x.Action == s.Action && x.By == s.By && slices.Equal(x.To, s.To)
		}):
			continue // a delivery was repeated
		}
		out = append(out, s)
	}
	return out
}

// RejectionAction returns ActionTempRejected for a temporary fault and ActionRejected for a
// permanent one.
func RejectionAction(f *transport.Fault) string {
	if f.Temporary() {
		return ActionTempRejected
	}
	return ActionRejected
}

// RejectedMessageStep returns the step for a message that was rejected.
func RejectedMessageStep(env *transport.Envelope, rcpts []transport.Recipient, body transport.Body, f *transport.Fault) Step {
	s := Step{MessageID: env.ID.String(), Action: RejectionAction(f), From: env.From, Detail: f.Text,
		By: cmp.Or(env.ClientName, env.ClientAddr)}
	if r, err := body.Open(); err == nil {
		defer r.Close()
		header, _ := mime.ReadEnvelope(r, body.Size()) // empty if it cannot be read
		s.setHeader(&header)
	}
	for i := range rcpts {
		s.To = append(s.To, rcpts[i].Address)
	}
	return s
}

// setHeader copies the header fields by which users know a message.
func (s *Step) setHeader(header *mime.Envelope) {
	s.Subject = header.Subject
	if len(header.From) > 0 {
		author := header.Author()
		s.Author, s.AuthorName = author.Mailbox+"@"+author.Host, author.Name
	}
}

// RejectedRecipientStep returns the step for a recipient that was rejected at RCPT. The message has
// no ID yet, so one is derived from the session and sender. Rejections with the same session and
// sender are therefore grouped together.
func RejectedRecipientStep(session, from, to, client string, f *transport.Fault) Step {
	id := sha256.Sum256([]byte(session + "\x00" + from))
	return Step{MessageID: hex.EncodeToString(id[:16]), Action: RejectionAction(f), From: from, To: []string{to}, By: client,
		Detail: fmt.Sprintf("%d %s %s", f.Code, f.Enhanced, f.Text)}
}

// atHome returns a step at a recipient's home office. It includes the sender and subject, so that a search here finds a
// message that another office accepted.
func atHome(what string, env *transport.Envelope, st *mime.Structure, somebody string) Step {
	s := Step{Action: what, From: env.From, To: []string{somebody}}
	s.setHeader(&st.Envelope)
	return s.Of(env.ID, env.Original)
}

// FiledStep returns the step for a message that the filter or the recipient's rules directed to a folder.
func FiledStep(a *part.Arrival) Step {
	s := atHome(ActionJunk, a.Envelope, a.Structure, a.Recipient.Address)
	if a.Use != mailstore.Junk || len(a.Folders) > 0 {
		s.Action, s.Detail = ActionFiled, cmp.Or(strings.Join(a.Folders, ", "), strings.TrimPrefix(string(a.Use), `\`))
	}
	return s
}

// ForwardStep returns the step for a message that was forwarded to an address at a user's request.
// copyKept indicates whether a copy stays in the mailbox.
func ForwardStep(env *transport.Envelope, st *mime.Structure, userAddress, to string, copyKept bool) Step {
	s := atHome(ActionForwarded, env, st, userAddress)
	s.By = to
	if !copyKept {
		s.Detail = DetailNoCopy
	}
	return s
}

// BlockedForwardStep returns the step for a message that was not forwarded to an address because
// external forwarding is forbidden.
func BlockedForwardStep(env *transport.Envelope, st *mime.Structure, userAddress, to string) Step {
	s := atHome(ActionNotForwarded, env, st, userAddress)
	s.By, s.Detail = to, "external forwarding is forbidden"
	return s
}

// PausedForwardStep returns the step for a message that was not forwarded to an address because the user is disabled.
func PausedForwardStep(env *transport.Envelope, st *mime.Structure, userAddress, to string) Step {
	s := atHome(ActionNotForwarded, env, st, userAddress)
	s.By, s.Detail = to, "forwarding is paused while sign-in is disabled"
	return s
}

// AutomaticReplyStep returns the first step of a user's automatic reply.
func AutomaticReplyStep(env *transport.Envelope, st *mime.Structure, to string) Step {
	s := atHome(accepted, env, st, to)
	s.By = env.Login
	return s
}

// RuleStep returns the step for a company rule that has matched a message, or a forwarded copy of it.
func RuleStep(env *transport.Envelope, st *mime.Structure, name string) Step {
	s := Step{MessageID: cmp.Or(env.Original, env.ID).String(), Action: ActionRuleMatched, From: env.From, Detail: name}
	s.setHeader(&st.Envelope)
	return s
}

// RecallStep returns the step for a message that its sender has withdrawn from a user's mailbox.
func RecallStep(id transport.MessageID, original *mime.Envelope, userAddress string) Step {
	s := Step{MessageID: id.String(), Action: ActionRecalled, To: []string{userAddress}}
	s.setHeader(original)
	s.From = s.Author // only an authenticated sender can recall a message
	return s
}

// RemovalStep returns the step ActionRemoved or ActionPutBack for a user's copy of a message.
func RemovalStep(action string, id transport.MessageID, header *mime.Envelope, userAddress string) Step {
	s := Step{MessageID: id.String(), Action: action, To: []string{userAddress}}
	s.setHeader(header)
	return s
}

// Forwards returns the ActionForwarded steps since a time, for the messages whose From header has the given address.
func (h *History) Forwards(author string, since time.Time) (steps []Step, err error) {
	if oldest := h.now().Add(-keep); since.Before(oldest) {
		since = oldest
	}
	err = h.each(since, func(s *Step) {
		if s.Action == ActionForwarded && s.At >= since.Unix() && strings.EqualFold(s.Author, author) {
			steps = append(steps, *s)
		}
	})
	return steps, err
}

// IsUnknownAddress reports whether an SMTP reply has the enhanced status code 5.1.1 (unknown
// address).
func IsUnknownAddress(reply string) bool { return strings.Contains(reply, " 5.1.1 ") }
