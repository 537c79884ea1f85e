package routing

import (
	"slices"
	"strings"

	"posthouse/mailstore/mime"
	"posthouse/transport"
)

// Message is a routed message that is about to be queued. The company's rules may change its Envelope, Bundles and Quarantine.
type Message struct {
	Envelope   *transport.Envelope
	Recipients []transport.Recipient // before routing
	Body       transport.Body
	Structure  *mime.Structure
	// IsAutomatic is set for mail that this office sends for a user or list: forwards, posts, replies and invitations.
	IsAutomatic bool
	// Forwarder is the user who forwards the message, or "".
	Forwarder string

	Bundles    []transport.Bundle
	Quarantine string
}

// AddRecipient adds a routed recipient, unless the message has it already.
func (m *Message) AddRecipient(dest transport.Destination, to transport.Recipient) {
	key := to.Key()
	for _, b := range m.Bundles {
		if slices.ContainsFunc(b.Rcpts, func(other transport.Recipient) bool { return strings.EqualFold(other.Key(), key) }) {
			return
		}
	}
	i := slices.IndexFunc(m.Bundles, func(b transport.Bundle) bool { return b.Dest == dest })
	if i < 0 {
		i = len(m.Bundles)
		m.Bundles = append(m.Bundles, transport.Bundle{Dest: dest})
	}
	m.Bundles[i].Rcpts = append(m.Bundles[i].Rcpts, to)
}
