// Package sentcopy files a message in a Sent folder that is hosted at another office than the one that sent the message. The copy
// travels as ordinary mail, so it waits in the queue while that office is unreachable.
package sentcopy

import (
	"context"
	"crypto/rand"
	"io"
	"strings"

	"posthouse/appliance/core/part"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/users/sharing"
	"posthouse/mailstore"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

// Mailer sends the messages that this office generates.
type Mailer interface {
	// SendCopy accepts a message for delivery, without applying the company's rules again.
	SendCopy(ctx context.Context, env *transport.Envelope, to transport.Recipient, text io.Reader) error
}

// Outbox is the part of outbox.Outbox that learns of the messages that other offices have sent.
type Outbox interface {
	NoteSentElsewhere(ctx context.Context, m mesh.MailboxID, draftID string) error
}

// Service sends copies, and files those that arrive.
type Service struct {
	state  *domain.Machine
	mailer Mailer
	outbox Outbox
}

// New returns a Service.
func New(h part.Host, mailer Mailer, outbox Outbox) *Service {
	return &Service{h.Company.State(), mailer, outbox}
}

// Part files the copies. It must be registered before the parts that apply users' sender lists and rules.
func (p *Service) Part() part.Part { return part.Part{Name: "sent copies", OnArrival: p.fileSentCopy} }

// SaveSentCopy sends a copy of a message to its author's Sent folder. It is used for messages
// written at an office other than the author's home office.
func (p *Service) SaveSentCopy(ctx context.Context, user portal.User, text io.Reader) error {
	env := &transport.Envelope{From: user.Address, Login: user.Address, EnvID: sharing.OwnCopyEnvID, Body: transport.Body8Bit}
	env.Origin = transport.OriginLocal
	rand.Read(env.ID[:])
	return p.mailer.SendCopy(ctx, env, transport.Recipient{Address: user.Address, Notify: transport.NotifyNever}, text)
}

// noteSent tells the outbox about the draft of such a copy. A branch-only office may do that too, because only one that has
// served the form knows the draft's ID.
func (p *Service) noteSent(ctx context.Context, a *part.Arrival) error {
	isFromOffice := a.Envelope.Origin == transport.OriginLocal || !a.Envelope.Unverified.IsZero()
	if a.Envelope.EnvID != sharing.OwnCopyEnvID || !isFromOffice {
		return nil
	}
	author, exists := p.state.Login(a.Envelope.From)
	if !exists || author.Mailbox != a.Recipient.Mailbox {
		return nil
	}
	draftID := strings.Trim(a.Structure.Envelope.MessageID, "<>")
	return p.outbox.NoteSentElsewhere(ctx, author.Mailbox, draftID)
}

// fileSentCopy is the delivery hook that files such a copy, or that for a shared mailbox or a manager, in Sent. It
// requires an authenticated sender from an office that is trusted for that user, so no one else can add to the folder.
func (p *Service) fileSentCopy(ctx context.Context, a *part.Arrival) error {
	if err := p.noteSent(ctx, a); err != nil {
		return err
	}
	if a.Envelope.Login == "" {
		return nil
	}
	u, ok := p.state.Login(a.Envelope.Login)
	switch {
	case !ok:
	case a.Envelope.EnvID == sharing.OwnCopyEnvID && u.Mailbox == a.Recipient.Mailbox:
		a.Use, a.Flags = mailstore.Sent, []mailstore.Flag{mailstore.Seen}
	case a.Recipient.ORcpt == sharing.SentCopyORcpt:
		box, ok := p.state.UserByMailbox(a.Recipient.Mailbox)
		// Intake has checked the right to use the addresses in From, which may have ended since.
		if ok && (sharing.PermissionOf(p.state, u, box) == sharing.ReadWrite || sharing.IsAuthor(p.state, box, a.Structure.Envelope.From)) {
			a.Use, a.Flags = mailstore.Sent, []mailstore.Flag{mailstore.Seen}
			if by := sharing.WrittenBy.Flag(u.Address); by != "" {
				a.Flags = append(a.Flags, by)
			}
		}
	}
	return nil
}
