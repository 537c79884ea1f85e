package sharing

import (
	"slices"

	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

// CanSendFrom reports whether a user may send from an address, either the user's own or that of a
// shared mailbox. No one may send as an offboarded user, whose mailbox is shared only for reading.
func CanSendFrom(state *domain.Machine, userID mesh.ID, a mesh.Address) bool {
	if state.MaySend(userID, a) {
		return true
	}
	_, ok := SendAsMailbox(state, userID, a)
	return ok
}

// AddSentCopy adds a recipient to rcpts if the message was sent from a shared mailbox's address, so
// that a copy is delivered to that mailbox's Sent folder. It returns the resulting list.
func AddSentCopy(state *domain.Machine, env *transport.Envelope, rcpts []transport.Recipient) []transport.Recipient {
	if env.Origin != transport.OriginSubmission || env.Login == "" {
		return rcpts
	}
	u, ok := state.Login(env.Login)
	from, err := mesh.ParseAddress(env.From)
	if !ok || err != nil {
		return rcpts
	}
	if box, ok := SendAsMailbox(state, u.ID, from); ok {
		return append(rcpts[:len(rcpts):len(rcpts)], SentCopyRecipient(box))
	}
	return rcpts
}

// IsSentCopy reports whether a recipient is the one that AddSentCopy adds. A client can give any recipient the same ORCPT.
func IsSentCopy(state *domain.Machine, env *transport.Envelope, to transport.Recipient) bool {
	return to.ORcpt == SentCopyORcpt && slices.Contains(AddSentCopy(state, env, nil), to)
}

// SendAsMailbox returns the shared mailbox with the given address, provided that the user may send
// from that address.
func SendAsMailbox(state *domain.Machine, userID mesh.ID, a mesh.Address) (*domain.User, bool) {
	r := state.Resolve(a)
	if r.Kind != domain.Inside || r.Expanded {
		return nil, false
	}
	box, ok := state.User(r.Recipients[0].User)
	if !ok {
		return nil, false
	}
	u, known := state.User(userID)
	if !known || !CanSendAs(state, u, box) {
		return nil, false
	}
	return box, true
}

// CanSendAs reports whether a user may send from a shared mailbox's address, in addition to reading
// and organizing its mail.
func CanSendAs(state *domain.Machine, user, box *domain.User) bool {
	_, several := MailboxOf(box)
	return several && user.ID != box.ID && OffboardedAttribute.Of(box) == "" && PermissionOf(state, user, box) == ReadWrite
}

// SentCopyORcpt marks a delivery as a copy for the Sent folder of a shared mailbox or a manager. It is used as the recipient's
// ORCPT parameter (RFC 3461 section 4.2).
const SentCopyORcpt = "posthouse;sent-copy"

// OwnCopyEnvID is the envelope ID of the author's copy of a message that she has sent at another office than her home.
const OwnCopyEnvID = "posthouse-sent-copy"

// SentCopyRecipient returns the recipient that delivers a copy to the Sent folder of box.
func SentCopyRecipient(box *domain.User) transport.Recipient {
	return transport.Recipient{Address: box.Address, Notify: transport.NotifyNever, ORcpt: SentCopyORcpt}
}
