package smtpout

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"posthouse/mesh"
	"posthouse/transport"
)

// StatusRouteRefused is the enhanced status of faults and results that mean that a smart host refuses to relay for this
// server or its account. Like StatusSignInFailed, they are temporary, whatever the host's code.
const StatusRouteRefused = "4.3.5"

var (
	// routeStatus matches Gmail's daily limit, and Microsoft's codes for connectors, tenants and banned addresses.
	routeStatus = regexp.MustCompile(`^5\.(4\.5|1\.90|7\.(57|64|23[23]|6[0-4]\d|7[0-5]\d))$`)
	aboutRoute  = regexp.MustCompile(`(?i)relay(ing| access)?( is)? (denied|not (permitted|allowed)|prohibited)|` +
		`(unable|not permitted|not allowed) to relay|credentials for relay|client host (rejected|\S+ blocked)|` +
		`authentication (is )?required|bad outbound sender|submissionquota|credits exceeded|` +
		`(sending|relay|daily message) (limit|quota|paused|suspended)`)
	aboutAccount = regexp.MustCompile(`(?i)account (is |has been )?(suspended|disabled|blocked|locked)`)
	// aboutMessage matches the causes for which Microsoft uses the status of a full mailbox although other mail would pass.
	aboutMessage = regexp.MustCompile(`(?i)sendas|invalid|corrupt|size|toobig|too large|virus`)

	aboutSize = regexp.MustCompile(`(?i)too ?(big|large)|message (is )?too long|(message|mail|file) ?(size|length)|size ?(limit|exceed)`)
	// aboutUs overrides the signs of a bad recipient. Postfix and Exim delay their verdict on the client and the sender until RCPT.
	aboutUs = regexp.MustCompile(`(?i)sender|sending|\bfrom\b|\bhelo\b|\b(your|client|ip) (ip|host|address|domain|account)|` +
		`authenticat|authoriz|access denied|\brate\b|too many|\bspf\b`)
	// recipientStatus matches the codes of RFC 3463 and RFC 7505 for a bad destination address.
	recipientStatus = regexp.MustCompile(`^5\.1\.([1-46]|10)$`)
	aboutRecipient  = regexp.MustCompile(`(?i)recipient|\brcpt\b|\buser|mailbox|address|domain`)
	quotedAddress   = regexp.MustCompile(`[^\s<>(),:;'"]+@[\pL\d.-]*[\pL\d]`)
)

// blame is what a smart host's reply is about.
type blame int

const (
	blameNone    blame = iota // it is no permanent refusal
	blameMessage              // the size or the recipient
	blameRoute                // this server or its account
	blameUnknown              // only the fate of other messages can tell
)

// blame classifies the reply to the command asked, for one recipient.
func (rp reply) blame(asked, from, to string) blame {
	switch {
	case rp.code < 500:
		return blameNone
	case rp.refusesRoute(asked):
		return blameRoute
	case rp.refusesSize():
		return blameMessage
	case rp.refusesRecipient(asked, from, to):
		return blameMessage
	}
	return blameUnknown
}

func (rp reply) refusesSize() bool {
	enhanced, text := rp.text()
	return enhanced == "5.3.4" || enhanced == "5.2.3" || aboutSize.MatchString(text)
}

func namesAddress(text, address string) bool {
	return slices.ContainsFunc(quotedAddress.FindAllString(text, -1), func(a string) bool { return strings.EqualFold(a, address) })
}

func (rp reply) refusesRecipient(asked, from, to string) bool {
	enhanced, text := rp.text()
	words := quotedAddress.ReplaceAllString(text, "")

	switch {
	case asked == "MAIL FROM" || namesAddress(text, from):
		return false
	case recipientStatus.MatchString(enhanced):
		return !strings.Contains(strings.ToLower(words), "sender")
	case asked == "RCPT TO" && slices.Contains([]string{"5.2.1", "5.2.2", "5.4.1"}, enhanced): // the last is Microsoft's unknown user
		return true
	case aboutUs.MatchString(words):
		return false
	}
	return namesAddress(text, to) || asked == "RCPT TO" && aboutRecipient.MatchString(words)
}

func (b blame) mayConcernUs() bool { return b == blameRoute || b == blameUnknown }

// repeatWithSender sends a refused message that has the null sender again from Smarthost.ReportSender, and returns the connection
// for the next transfer. This deviates from RFC 5321 section 4.5.5, because some relays, such as Amazon SES, accept no null sender.
func (r *run) repeatWithSender(ctx context.Context, cn *conn, t *transfer) *conn {
	sender := r.c.cfg.Smarthost.ReportSender
	if t.leg.Envelope.From != "" || sender == "" {
		return cn
	}

	leg := *t.leg
	leg.Envelope.From = sender
	leg.Rcpts = nil
	var indexes []int
	for i, rcpt := range t.leg.Rcpts {
		if t.blames[i].mayConcernUs() {
			rcpt.Notify = transport.NotifyNever
			leg.Rcpts = append(leg.Rcpts, rcpt)
			indexes = append(indexes, i)
		}
	}

	second := newTransfer(&leg, t.message, t.personal)
	cn, _ = r.transfer(ctx, cn, second, true) // failures become results
	for k, i := range indexes {
		t.results[i] = second.results[k]
		t.blames[i] = second.blames[k]
	}
	return cn
}

// holdUnexplained defers the recipients that Deps.Hold selects.
func (r *run) holdUnexplained(t *transfer) {
	for i, res := range t.results {
		if t.blames[i] != blameUnknown || res.Outcome != transport.Failed {
			continue
		}

		held := routeFault(&transport.Fault{Code: res.Code, Enhanced: res.Enhanced, Text: res.Text}).Result(res.By)
		if r.c.deps.Hold(t.leg, held) {
			t.results[i] = held
		}
	}
}

// refusesRoute reports whether a smart host's permanent reply would also be given for any other message.
func (rp reply) refusesRoute(asked string) bool {
	enhanced, text := rp.text()
	switch {
	case rp.code < 500:
		return false
	case rp.code == 530 || routeStatus.MatchString(enhanced) || aboutRoute.MatchString(text):
		return true
	case asked == "RCPT TO": // a mailbox or an account is then the recipient's
		return false
	}
	isOwnMailbox := rp.code == 554 && (enhanced == "5.2.0" || enhanced == "5.2.2")
	return isOwnMailbox && !aboutMessage.MatchString(text) || aboutAccount.MatchString(text)
}

func (cfg *Config) hasRelay() bool { return cfg.Smarthost != nil && cfg.Smarthost.IsRelay }

// routeFault is heldFault for a relay.
func routeFault(f *transport.Fault) *transport.Fault {
	held := heldFault(f)
	held.Text = "The smart host refuses to relay: " + held.Text
	return held
}

// heldFault converts a refusal to a temporary fault whose text includes the host's codes.
func heldFault(f *transport.Fault) *transport.Fault {
	quoted := strings.Join(strings.Fields(fmt.Sprintln(f.Code, f.Enhanced, f.Text)), " ")
	return &transport.Fault{Code: 451, Enhanced: StatusRouteRefused, Text: quoted, Cause: f.Cause}
}

// Probe is Reach, but also fails if a smart host refuses to relay between two addresses, unless it objects only to the
// recipient. from may be the null sender, which is replaced as in a delivery. Probe sends no message.
func (c *Carrier) Probe(ctx context.Context, domain, from, to string) (host string, isVerified bool, err error) {
	cn, err := c.connectTo(ctx, domain)
	if err != nil {
		return "", false, err
	}

	if c.cfg.hasRelay() {
		err = cn.probe(from, to)
	}
	cn.quit()

	if IsReply(err) && from == "" && c.cfg.Smarthost.ReportSender != "" {
		return c.Probe(ctx, domain, c.cfg.Smarthost.ReportSender, to)
	}
	return cn.host, cn.verified, err
}

func (cn *conn) probe(from, to string) error {
	rp, asked, err := cn.offerEnvelope(from, to)

	var f *transport.Fault
	switch {
	case errors.Is(err, errUnusableAddress):
		return nil
	case err != nil:
		return connectionFault(err)
	case cn.signedIn && rp.revokesSignIn():
		f = rp.signInFault()
	case rp.blame(asked, from, to).mayConcernUs():
		f = routeFault(rp.fault(asked))
	default:
		return nil
	}
	f.Text = cn.host + ": " + f.Text
	return f
}

var errUnusableAddress = errors.New("the address cannot be sent to this host")

// offerEnvelope sends MAIL and RCPT with the addresses in the form that a delivery uses. It returns the last reply and its command.
func (cn *conn) offerEnvelope(from, to string) (rp reply, asked string, err error) {
	sender, senderErr := cn.parsePath(from)
	recipient, recipientErr := cn.parsePath(to)
	if senderErr != nil || recipientErr != nil {
		return reply{}, "", errUnusableAddress
	}

	mail := "MAIL FROM:<" + sender + ">"
	if !ascii(sender + recipient) {
		mail += " SMTPUTF8"
	}
	rp, err = cn.do(cn.cfg.CommandTimeout, mail)
	if err != nil || !rp.ok() {
		return rp, "MAIL FROM", err
	}

	rp, err = cn.do(cn.cfg.CommandTimeout, "RCPT TO:<"+recipient+">")
	return rp, "RCPT TO", err
}

// parsePath is path for an unparsed address or the null sender.
func (cn *conn) parsePath(address string) (string, error) {
	if address == "" {
		return "", nil
	}
	a, err := mesh.ParseAddress(address)
	if err != nil {
		return "", err
	}
	return cn.path(a)
}
