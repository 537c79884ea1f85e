package smtpout

import (
	"context"
	"errors"

	"posthouse/transport"
	"posthouse/transport/conversion"
)

// message is the content of a leg. All parts of the leg share it, so it is edited, converted and hashed only once.
type message struct {
	deps     *Deps
	env      *transport.Envelope
	body     transport.Body // after Deps.Edit
	content  content
	variants map[form]*variant
}

// form is the encoding in which a message is sent.
type form int

const (
	unchanged  form = iota // byte for byte
	shortLines             // converted to short lines
	sevenBit               // also without 8-bit text
)

// variant is a message in one form.
type variant struct {
	body      transport.Body
	content   content
	signature Signature // nil if it is not signed
}

var unreadable = transport.Result{Outcome: transport.Deferred, Code: 451, Enhanced: "4.3.0", Text: "The stored message cannot be read"}

// newMessage edits and scans a leg's content. If it cannot be sent, newMessage returns the result for all recipients.
func newMessage(deps *Deps, leg *transport.Leg) (*message, *transport.Result) {
	body, err := deps.Edit(leg)
	if err != nil {
		deps.Logger.Warn("cannot edit an outgoing message", "msg_id", leg.Envelope.ID, "err", err)
		return nil, &unreadable
	}
	if body == nil {
		body = leg.Body
	}
	return scanMessage(deps, &leg.Envelope, body)
}

// editFor returns the message for one recipient, or the result if it cannot be sent.
func (m *message) editFor(rcpt *transport.Recipient) (*message, *transport.Result) {
	if m.deps.EditPersonal == nil {
		return m, nil
	}
	body, err := m.deps.EditPersonal(m.env, rcpt, m.body)
	if err != nil {
		m.deps.Logger.Warn("cannot edit an outgoing message", "msg_id", m.env.ID, "err", err)
		return nil, &unreadable
	}
	if body == nil {
		return m, nil
	}
	return scanMessage(m.deps, m.env, body)
}

func scanMessage(deps *Deps, env *transport.Envelope, body transport.Body) (*message, *transport.Result) {
	content, err := scan(body)
	if errors.Is(err, errBareCRLF) {
		return nil, &transport.Result{Outcome: transport.Failed, Code: 554, Enhanced: "5.6.0", Text: "The message contains a bare CR or LF"}
	}
	if err != nil {
		return nil, &unreadable
	}
	return &message{deps: deps, env: env, body: body, content: content, variants: map[form]*variant{}}, nil
}

// formFor returns the form that a host accepts.
func (m *message) formFor(cn *conn) form {
	switch o := m.env.Origin; {
	case m.content.eightBit && !cn.has("8BITMIME"):
		return sevenBit
	case m.content.longLine && o != transport.OriginOutside && o != 0: // converting external mail would break its signature
		return shortLines
	}
	return unchanged
}

func (m *message) variantFor(ctx context.Context, cn *conn) (*variant, error) {
	f := m.formFor(cn)
	if v := m.variants[f]; v != nil {
		return v, nil
	}
	v := &variant{body: m.body, content: m.content}
	var err error
	if f != unchanged {
		if v.body, err = conversion.Convert(m.body, f == sevenBit); err != nil {
			return nil, err
		}
		if v.content, err = scan(v.body); err != nil {
			return nil, err
		}
	}
	v.signature, err = m.deps.Sign(ctx, m.env, v.body)
	m.warnUnsigned(err)
	m.variants[f] = v
	return v, nil
}

// topFields returns the header fields that are sent before a variant: its signatures, then a recipient's personal fields.
func (m *message) topFields(v *variant, personal []byte) []byte {
	if v.signature == nil {
		return personal
	}
	top, err := v.signature(personal)
	m.warnUnsigned(err)
	return append(top, personal...)
}

func (m *message) warnUnsigned(err error) {
	if err != nil {
		m.deps.Logger.Warn("message leaves without a signature", "msg_id", m.env.ID, "err", err)
	}
}
