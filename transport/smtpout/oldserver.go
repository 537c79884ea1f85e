package smtpout

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"posthouse/transport"
)

const recipientNoun = `(user|recipient|mailbox|account|address|alias|local.part)`

var (
	// aboutUnknown matches how servers report an unknown recipient if they lack the status for it.
	aboutUnknown = regexp.MustCompile(`(?i)\b(unknown|no such|invalid|not a valid|non-?existent|unroute?able) (local |virtual |e-?mail )?` +
		recipientNoun + `|` + recipientNoun + `\W*(is |was )?(unknown|not (found|known)|does(n't| not) exist)|no mailbox|#5\.1\.1\b`)
	// aboutUnavailable matches the wordings that mean the same, unless a status names another cause.
	aboutUnavailable = regexp.MustCompile(`(?i)mailbox (is )?unavailable\W*$|#5\.1\.0 address rejected`)
)

// Refusal is a host's negative reply to RCPT.
type Refusal struct {
	Reply *transport.Fault
	// IsUnknownRecipient is false if the reply may have any other cause, such as the sender, this server or a full mailbox.
	IsUnknownRecipient bool
}

// ProbeRecipient begins a delivery and ends it before DATA. It returns nil if the host accepts the recipient, or if the
// session does not get that far. from may be the null sender.
func (c *Carrier) ProbeRecipient(ctx context.Context, domain, from, to string) *Refusal {
	cn, err := c.connectTo(ctx, domain)
	if err != nil {
		return nil
	}
	defer cn.quit()

	rp, asked, err := cn.offerEnvelope(from, to)
	if err != nil || rp.ok() || asked != "RCPT TO" {
		return nil
	}
	return &Refusal{Reply: rp.fault(asked), IsUnknownRecipient: rp.isUnknownRecipient(from, to)}
}

// isUnknownRecipient reports whether a reply to RCPT means that the address does not exist.
func (rp reply) isUnknownRecipient(from, to string) bool {
	enhanced, text := rp.text()
	words := strings.ToLower(quotedAddress.ReplaceAllString(text, ""))
	isAboutSender := strings.Contains(words, "sender") || namesAddress(text, from) && !namesAddress(text, to)

	switch {
	case rp.code < 500 || isAboutSender || rp.refusesRoute("RCPT TO"):
		return false
	case slices.Contains([]string{"5.1.1", "5.1.3", "5.1.6", "5.1.10"}, enhanced): // RFC 3463 section 3.2; the last is Exchange's
		return true
	case enhanced == "5.4.1": // Microsoft 365
		return strings.Contains(words, "recipient address rejected")
	case aboutUs.MatchString(words):
		return false
	}

	hasOtherCause := strings.HasPrefix(enhanced, "5.2.") || strings.HasPrefix(enhanced, "5.7.")
	return aboutUnknown.MatchString(words) || !hasOtherCause && aboutUnavailable.MatchString(words)
}

// blameAtOldServer is blame for Smarthost.IsOldServer. The route gets whatever the company's administrator can correct.
func (rp reply) blameAtOldServer(asked, from, to string) blame {
	enhanced, _ := rp.text()
	switch {
	case rp.code < 500:
		return blameNone
	case rp.refusesRoute(asked):
		return blameRoute
	case rp.refusesSize() || asked == "the message":
		return blameMessage
	case asked == "RCPT TO" && (rp.isUnknownRecipient(from, to) || enhanced == "5.2.1"): // a disabled mailbox
		return blameMessage
	}
	return blameRoute
}

func (cfg *Config) hasOldServer() bool { return cfg.Smarthost != nil && cfg.Smarthost.IsOldServer }

// holdCorrectable defers the recipients whose refusal by the old server is blamed on the route.
func (t *transfer) holdCorrectable() {
	for i, res := range t.results {
		if t.blames[i] == blameRoute && res.Outcome == transport.Failed {
			t.results[i] = heldFault(&transport.Fault{Code: res.Code, Enhanced: res.Enhanced, Text: res.Text}).Result(res.By)
		}
	}
}
