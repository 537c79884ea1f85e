package companyrules

import (
	"context"
	"crypto/sha256"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/mailflow/routing"
	"posthouse/transport"
)

// isCopiedAtHome reports whether the recipient's home sends a message's external copies. Several offices may collect the
// same message, and only the home sees all of them.
func isCopiedAtHome(env *transport.Envelope) bool { return env.Digest != "" && env.Original.IsZero() }

// copyCollected is the delivery hook that sends those copies, for the rules that have matched at the collector.
func (s *Service) copyCollected(ctx context.Context, a *part.Arrival) error {
	if !isCopiedAtHome(a.Envelope) || a.Envelope.Rules == "" || a.Recipient.IsHidden {
		return nil
	}
	isRepeat, err := s.h.Store.Mail().HasStored(a.Envelope.ID, a.Recipient.Mailbox)
	if isRepeat || err != nil {
		return err
	}

	env := *a.Envelope
	env.Original = env.ID
	copies := &routing.Message{Envelope: &env}
	for _, r := range s.current().rules {
		if r.Action == apitypes.RuleCopy && strings.Contains(env.Rules, r.ID) {
			s.addCopy(copies, r)
		}
	}

	for _, b := range copies.Bundles {
		for _, to := range b.Rcpts {
			if !to.Mailbox.IsZero() { // the collector has added it
				continue
			}
			if err := s.sendCopy(ctx, env, to, a.Body); err != nil {
				return err
			}
		}
	}
	return nil
}

// sendCopy derives the copy's ID from the content, so that a gateway recognizes it even after a revert of this office.
func (s *Service) sendCopy(ctx context.Context, env transport.Envelope, to transport.Recipient, body transport.Body) error {
	hash := sha256.Sum256([]byte("copy\x00" + env.Collected + "\x00" + env.Digest + "\x00" + to.Address))
	copy(env.ID[:], hash[:])
	env.Hops = 0

	text, err := body.Open()
	if err != nil {
		return err
	}
	defer text.Close()
	return s.d.SendCopy(ctx, &env, to, text)
}
