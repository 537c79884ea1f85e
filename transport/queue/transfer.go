package queue

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"posthouse/mailstore/log"
	"posthouse/transport"
)

// Transfer is a queued message on its way to another machine of the same node, without its body.
type Transfer struct {
	Envelope transport.Envelope    `cbor:"1,keyasint"`
	Rcpts    []transport.Recipient `cbor:"2,keyasint"`
	// Held and Quarantine are as in Message.
	Held       []string `cbor:"3,keyasint,omitempty"`
	Quarantine string   `cbor:"4,keyasint,omitempty"`
	SizeBytes  int64    `cbor:"5,keyasint"`
}

// Export calls send for each message that no other node is responsible for, and leaves it in the queue. It omits what a
// gateway has accepted from this node, and what this node has accepted as a gateway, which the origin offers again.
func (q *Queue) Export(ctx context.Context, send func(*Transfer, transport.Body) error) error {
	legs := map[uint64][]legID{}
	for _, key := range q.destinations() {
		if key.Scope == 0 || takenByGateway(key) {
			continue
		}
		err := q.forEachLeg(ctx, key, func(head) bool { return true }, func(n legID) { legs[n.seq] = append(legs[n.seq], n) })
		if err != nil {
			return err
		}
	}
	for _, seq := range slices.Sorted(maps.Keys(legs)) {
		t, ref, err := q.describeTransfer(legs[seq])
		if err != nil {
			return err
		}
		if len(t.Rcpts) == 0 {
			continue
		}
		leg, err := q.Reread(ref)
		if err != nil {
			return err
		}
		t.Envelope = leg.Envelope
		t.SizeBytes = leg.Body.Size()
		if err := send(&t, leg.Body); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// describeTransfer returns the pending recipients of a message's legs, and its ACCEPT record.
func (q *Queue) describeTransfer(legs []legID) (t Transfer, accepted log.Ref, _ error) {
	for _, n := range legs {
		r, err := q.peek(n)
		if err != nil {
			return t, accepted, err
		}
		if r == nil || r.OfferedBy != 0 {
			continue
		}
		accepted = r.Ref
		for _, x := range r.Rcpts {
			switch x.State {
			case Done:
				continue
			case Quarantined:
				t.Quarantine = x.Last.Text
			case Held, Undeliverable:
				t.Held = append(t.Held, x.R.Key())
			}
			t.Rcpts = append(t.Rcpts, x.R)
		}
	}
	return t, accepted, nil
}

// Import accepts what another machine has exported, once. External recipients start on hold, because either machine may
// have sent the message to them. The caller seals body, and discards it after an error.
func (q *Queue) Import(ctx context.Context, t *Transfer, body *log.Draft) error {
	if t.Envelope.ID.IsZero() {
		return errors.New("import message: it has no ID")
	}
	content, err := body.Open()
	if err != nil {
		return fmt.Errorf("import message: %w", err)
	}
	structure, err := q.d.Parse(content, body.Size())
	content.Close()
	if err != nil {
		return fmt.Errorf("import message: %w", err)
	}
	m := &Message{Envelope: t.Envelope, Body: body, Structure: structure, Routes: q.Routes(), Quarantine: t.Quarantine, Held: t.Held,
		Once: true}
	var legs []transport.Bundle
	for _, r := range t.Rcpts {
		if r.Mailbox.IsZero() {
			m.Held = append(m.Held, r.Key())
		}
		dest, _ := q.d.Route(&r)
		if dest.Scope == 0 { // the local delivery decides about an unknown mailbox
			dest.Scope = transport.ScopeLocal
		}
		i := slices.IndexFunc(legs, func(b transport.Bundle) bool { return b.Dest == dest })
		if i < 0 {
			i = len(legs)
			legs = append(legs, transport.Bundle{Dest: dest})
		}
		legs[i].Rcpts = append(legs[i].Rcpts, r)
	}
	_, err = q.Accept(ctx, m, legs)
	return err
}
