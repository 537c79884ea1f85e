package outbox

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"sync"

	"posthouse/appliance/core/part"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/users/sharing"
	"posthouse/appliance/users/sizelimit"
	"posthouse/mesh"
	"posthouse/transport"
	"posthouse/transport/intake"
	"posthouse/transport/route"
)

// ContentCheck returns the rejection that is certain to follow the submission of a message, or nil.
type ContentCheck func(context.Context, *transport.Envelope, []transport.Recipient, transport.Body) *transport.Fault

// QueueDeps holds the parts of the mail flow through which the webmail submits messages.
type QueueDeps struct {
	// CheckActive returns a *transport.Fault if this office may no longer accept mail.
	CheckActive func() error
	// Routing returns the current routing decisions.
	Routing func() route.State
	// CountExternal returns the number of external addresses that would receive a message.
	CountExternal func(*transport.Envelope, []transport.Recipient) int
	// CheckHourlyLimit enforces the limit on external recipients; see filter.Filter.CheckHourlyLimit.
	CheckHourlyLimit func(login string, n, waiting int) *transport.Fault
	// SizeLimits applies the size limits for outgoing mail.
	SizeLimits sizelimit.Checker
	// ContentChecks are applied in order before a message starts to wait.
	ContentChecks []ContentCheck
	// NewIntake returns an intake that queues a message ID only once. It is called once, after the node has started.
	NewIntake func() *intake.Intake
	// SendNotice emails a system message under the given sender name, unless one with the ID was sent before.
	SendNotice func(ctx context.Context, id transport.MessageID, name, address, subject, text string) error
}

// mailQueue implements Queue, which documents its methods.
type mailQueue struct {
	h      part.Host
	d      QueueDeps
	intake func() *intake.Intake
}

// NewQueue returns the Queue that submits messages to this office's mail queue, as a mail client would.
func NewQueue(h part.Host, d QueueDeps) Queue { return mailQueue{h, d, sync.OnceValue(d.NewIntake)} }

func newEnvelope(who portal.User, from string) *transport.Envelope {
	return &transport.Envelope{Origin: transport.OriginSubmission, From: from, Login: who.Address, Helo: "webmail"}
}

func asRecipients(addresses []string) []transport.Recipient {
	rcpts := make([]transport.Recipient, len(addresses))
	for i, address := range addresses {
		rcpts[i].Address = address
	}
	return rcpts
}

func (q mailQueue) Check(who portal.User, from, to string) error {
	if err := q.d.CheckActive(); err != nil {
		return err
	}
	if a, err := mesh.ParseAddress(from); err != nil || !sharing.CanSubmitFrom(q.h.Company.State(), who.ID, a) {
		return transport.Faultf(553, "5.7.1", "You are not allowed to send as <%s>", from)
	}
	if fault := q.d.Routing().Check(newEnvelope(who, from), transport.Recipient{Address: to}); fault != nil {
		return fault
	}
	return nil
}

func (q mailQueue) CountExternal(who portal.User, from string, to []string) int {
	return q.d.CountExternal(newEnvelope(who, from), asRecipients(to))
}

func (q mailQueue) CheckHourlyLimit(who portal.User, n, waiting int) error {
	if fault := q.d.CheckHourlyLimit(who.Address, n, waiting); fault != nil {
		return fault
	}
	return nil
}

func (q mailQueue) CheckSize(who portal.User, from string, to []string, sizeBytes int64) error {
	if fault := q.d.SizeLimits.Check(newEnvelope(who, from), asRecipients(to), sizeBytes); fault != nil {
		return fault
	}
	return nil
}

func (q mailQueue) CheckRules(ctx context.Context, id transport.MessageID, who portal.User, m *Message, content io.Reader,
	accept func(io.Reader) error,
) error {
	spool := q.h.Store.Journal().NewDraft()
	defer spool.Discard()
	if _, err := io.Copy(spool, content); err != nil {
		return fmt.Errorf("spool message: %w", err)
	}
	if err := spool.Seal(ctx); err != nil {
		return fmt.Errorf("spool message: %w", err)
	}

	env := newEnvelope(who, m.From)
	env.ID = id
	for _, check := range q.d.ContentChecks {
		if rejection := check(ctx, env, asRecipients(m.To), spool); rejection != nil {
			return &Refusal{Text: rejection.Text, IsByRule: true}
		}
	}

	r, err := spool.Open()
	if err != nil {
		return fmt.Errorf("read spooled message: %w", err)
	}
	defer r.Close()
	return accept(r)
}

func (q mailQueue) Submit(ctx context.Context, id transport.MessageID, who portal.User, from string, to []string, text io.Reader) error {
	for _, address := range to {
		if err := q.Check(who, cmp.Or(from, who.Address), address); err != nil {
			return err
		}
	}
	env := newEnvelope(who, from)
	env.ID = id
	_, err := q.intake().Accept(ctx, env, asRecipients(to), text)
	return err
}

func (q mailQueue) HasAccepted(ctx context.Context, id transport.MessageID) (bool, error) {
	return q.h.Store.Queue().HasAccepted(ctx, id)
}

func (q mailQueue) SavesSentCopy(who portal.User, from string) bool {
	return len(sharing.AddSentCopy(q.h.Company.State(), newEnvelope(who, from), nil)) > 0
}

func (q mailQueue) Notify(ctx context.Context, id transport.MessageID, who portal.User, subject, text string) error {
	return q.d.SendNotice(ctx, id, q.h.Notify.Language(who.Mailbox).T("Posthouse at %s", q.h.Config.Name), who.Address, subject, text)
}

// CheckAddresses returns a *transport.Fault if the user may not send a message from one address to another.
func (o *Outbox) CheckAddresses(_ context.Context, who portal.User, from, to string) error {
	return o.d.Queue.Check(who, from, to)
}
