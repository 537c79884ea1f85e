package smtpout

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/idna"

	"posthouse/mesh"
	"posthouse/transport"
)

// rcptGroup is the number of RCPT commands that are pipelined before reading their replies. With more, both sides could
// block on writing.
const rcptGroup = 50

// transfer is the delivery of one part of a leg, in one or more transactions.
type transfer struct {
	leg      *transport.Leg
	message  *message
	personal []byte             // see Deps.Personal
	*variant                    // for the current host
	top      []byte             // header lines to prepend
	results  []transport.Result // Outcome 0: pending
	gaveUp   *transport.Result  // see giveUp
	blames   []blame            // for each result
}

func newTransfer(leg *transport.Leg, m *message, personal []byte) *transfer {
	return &transfer{
		leg:      leg,
		message:  m,
		personal: personal,
		results:  make([]transport.Result, len(leg.Rcpts)),
		blames:   make([]blame, len(leg.Rcpts)),
	}
}

// noteBlame records what a host's reply to the recipients with these indexes is about.
func (cn *conn) noteBlame(t *transfer, rp reply, asked string, indexes ...int) {
	classify := rp.blame
	if cn.cfg.hasOldServer() {
		classify = rp.blameAtOldServer
	}

	for _, i := range indexes {
		t.blames[i] = classify(asked, t.leg.Envelope.From, t.leg.Rcpts[i].Address)
	}
}

// prepare chooses and signs the variant that a host accepts. An unreadable message defers the transfer.
func (t *transfer) prepare(ctx context.Context, cn *conn) {
	v, err := t.message.variantFor(ctx, cn)
	if err != nil {
		t.giveUp(unreadable)
	} else if v != t.variant {
		t.variant, t.top = v, t.message.topFields(v, t.personal)
	}
}

// giveUp gives the pending recipients a result that they did not cause.
func (t *transfer) giveUp(r transport.Result) {
	t.setPending(r)
	t.gaveUp = &r
}

// hostFailure returns a result that other recipients would get too, or nil.
func (t *transfer) hostFailure() *transport.Result {
	for i := range t.results {
		if t.results[i].Code == 421 {
			return &t.results[i]
		}
	}
	return t.gaveUp
}

// done reports whether every recipient has a result.
func (t *transfer) done() bool {
	for i := range t.results {
		if t.results[i].Outcome == 0 {
			return false
		}
	}
	return true
}

// hasResult reports whether any recipient has a result.
func (t *transfer) hasResult() bool {
	for i := range t.results {
		if t.results[i].Outcome != 0 {
			return true
		}
	}
	return false
}

// setPending gives every pending recipient the same result.
func (t *transfer) setPending(r transport.Result) {
	for i := range t.results {
		if t.results[i].Outcome == 0 {
			t.results[i] = r
		}
	}
}

// result converts a host's negative reply to a result.
func (cn *conn) result(rp reply, asked string) transport.Result {
	f := rp.fault(asked)
	if cn.signedIn && rp.revokesSignIn() {
		f = rp.signInFault()
	} else if cn.cfg.hasRelay() && rp.refusesRoute(asked) {
		f = routeFault(f)
	}
	r := f.Result(cn.host)
	if r.Text == "" {
		r.Text = "rejected without a reason (" + asked + ")"
	}
	return r
}

// transact sends to t's pending recipients in one transaction. If it returns nil, each has a result or exceeded the
// host's recipient limit and needs another transaction. An error means that the connection is unusable and that pending
// recipients may be retried.
func (cn *conn) transact(t *transfer) error {
	mail, fail := cn.mailCommand(t)
	if fail != nil {
		t.setPending(*fail)
		return nil
	}
	// Collect the recipients of this transaction and their commands.
	var pending []int
	var cmds []string
	for i := range t.results {
		if t.results[i].Outcome != 0 {
			continue
		}
		cmd, fail := cn.rcptCommand(&t.leg.Rcpts[i])
		if fail != nil {
			t.results[i] = *fail
			continue
		}
		pending, cmds = append(pending, i), append(cmds, cmd)
	}
	if len(pending) == 0 {
		return nil
	}
	group := 1
	if cn.has("PIPELINING") {
		group = rcptGroup
	}

	out := []byte(mail)
	sentMail := false
	var ok, late []int // accepted; over the host's limit
	for len(pending) > 0 {
		n := min(group, len(pending))
		if group > 1 || sentMail {
			for _, c := range cmds[:n] {
				out = append(out, c...)
			}
		} else {
			n = 0 // MAIL alone
		}
		if err := cn.write(cn.cfg.CommandTimeout, out); err != nil {
			return err
		}
		out = out[:0]
		var refused *transport.Result
		if !sentMail {
			sentMail = true
			rp, err := cn.read(cn.cfg.CommandTimeout)
			if err != nil {
				return err
			}
			if !rp.ok() {
				r := cn.result(rp, "MAIL FROM")
				if r.Outcome == transport.Failed { // otherwise "User unknown" would seem to be about the recipient
					r.Text += " (in reply to MAIL FROM)"
				}
				refused = &r
				cn.noteBlame(t, rp, "MAIL FROM", pending...)
			}
		}
		for k := range n {
			rp, err := cn.read(cn.cfg.CommandTimeout)
			if err != nil {
				if refused != nil { // the rejection of MAIL still applies
					t.setPending(*refused)
				}
				return err
			}
			switch i := pending[k]; {
			case refused != nil: // the reply is a 503
			case rp.ok(): // 250, 251: RFC 5321 section 3.4
				ok = append(ok, i)
			case beyondLimit(rp):
				late = append(late, i)
				t.results[i] = cn.result(rp, "RCPT TO")
				t.results[i].Outcome = transport.Deferred
			default:
				t.results[i] = cn.result(rp, "RCPT TO")
				cn.noteBlame(t, rp, "RCPT TO", i)
			}
		}
		if refused != nil {
			t.setPending(*refused)
			return cn.reset()
		}
		pending, cmds = pending[n:], cmds[n:]
		if cn.closing { // one of the replies was a 421
			t.setPending(transport.Result{Outcome: transport.Deferred, Code: 421, Enhanced: "4.3.2", Text: "The remote server closed the session",
				By: cn.host})
			return nil
		}
	}
	if len(ok) == 0 {
		return cn.reset()
	}
	return cn.data(t, ok, late)
}

// data sends the message to the recipients in ok.
func (cn *conn) data(t *transfer, ok, late []int) error {
	rp, err := cn.do(cn.cfg.DataTimeout, "DATA")
	if err != nil {
		return err
	}
	if rp.code != 354 {
		r := cn.result(rp, "DATA")
		cn.noteBlame(t, rp, "DATA", ok...)
		for _, i := range ok {
			t.results[i] = r
		}
		if rp.ok() { // the host wrongly believes that it has a message
			cn.closing = true
			return nil
		}
		return cn.reset()
	}
	start := time.Now()
	write := func(b []byte) error {
		left := cn.cfg.TextTime - time.Since(start) // limits a host that reads very slowly
		return cn.write(min(cn.cfg.BlockTimeout, left), b)
	}
	if err := writeText(write, t.top, t.body, func() { cn.dotSent.Store(true) }); err != nil && !cn.dotSent.Load() {
		if _, ok := errors.AsType[readError](err); ok { // no final dot was sent, so closing discards the message
			t.setPending(unreadable)
			cn.closing = true
			return nil
		}
		return err
	}
	rp, err = cn.read(cn.cfg.DotTimeout)
	cn.dotSent.Store(false)
	var r transport.Result
	switch {
	case err != nil:
		// The host may or may not have the message (RFC 1047). It must be neither bounced nor dropped, so it is retried.
		r = transport.Result{Outcome: transport.Deferred, Enhanced: "4.4.2",
			Text: "No response after the message was sent; it may have been delivered",
			By:   cn.host}
		cn.closing = true
	case rp.ok():
		enhanced, text := rp.text()
		r = transport.Result{Outcome: transport.Relayed, Code: rp.code, Enhanced: enhanced, Text: text, By: cn.host, DSN: cn.has("DSN")}
	default:
		r = cn.result(rp, "the message")
		cn.noteBlame(t, rp, "the message", ok...)
	}
	for _, i := range ok {
		t.results[i] = r
	}
	if err == nil && rp.ok() { // RFC 5321 section 4.5.3.1.10: the rest in another transaction
		for _, i := range late {
			t.results[i] = transport.Result{}
		}
	}
	return nil
}

// reset aborts a transaction before its data.
func (cn *conn) reset() error {
	if cn.closing {
		return nil
	}
	if rp, err := cn.do(cn.cfg.CommandTimeout, "RSET"); err != nil || !rp.ok() {
		cn.closing = true // the results stand; only the connection is unusable
	}
	return nil
}

// beyondLimit reports whether a reply means "too many recipients": 452, or 552 from old hosts (RFC 5321 section
// 4.5.3.1.10).
func beyondLimit(rp reply) bool {
	enhanced, _ := rp.text()
	return (rp.code == 452 || rp.code == 552) && (enhanced == "4.5.3" || enhanced == "5.5.3" || enhanced == "" && rp.code == 452)
}

// mailCommand returns the MAIL command, or the failure if this host cannot accept the message.
func (cn *conn) mailCommand(t *transfer) (string, *transport.Result) {
	env := &t.leg.Envelope
	fail := func(code int, enhanced, text string) (string, *transport.Result) {
		r := (&transport.Fault{Code: code, Enhanced: enhanced, Text: text}).Result(cn.host)
		return "", &r
	}
	size := t.body.Size() + int64(len(t.top))
	if limit := cn.size(); limit > 0 && size > limit {
		return fail(552, "5.3.4", "The message is "+strconv.FormatInt(size, 10)+" bytes, but the remote server accepts at most "+
			strconv.FormatInt(limit, 10))
	}
	if t.content.eightBit && !cn.has("8BITMIME") { // 8-bit text that conversion cannot change
		return fail(554, "5.6.3", "The message has 8-bit text in its header or in a signed part, which the remote server does not support")
	}
	from := ""
	utf8 := env.SMTPUTF8 && t.content.headerUTF8
	if env.From != "" {
		a, err := mesh.ParseAddress(env.From)
		if err != nil {
			return fail(553, "5.1.7", "Bad sender address")
		}
		if from, err = cn.path(a); err != nil {
			return fail(553, "5.6.7", "The sender's address requires SMTPUTF8, which the remote server does not support")
		}
		utf8 = utf8 || !a.IsASCII()
	}
	// RFC 6531 section 3.2. The content decides whether SMTPUTF8 is needed, because many clients always request it.
	if utf8 && env.SMTPUTF8 && t.content.headerUTF8 && !cn.has("SMTPUTF8") {
		return fail(554, "5.6.7", "The message has UTF-8 in its header, which the remote server does not support")
	}
	for i := range t.leg.Rcpts {
		utf8 = utf8 || t.results[i].Outcome == 0 && !ascii(t.leg.Rcpts[i].Address)
	}
	if env.RequireTLS && (!cn.verified || !cn.has("REQUIRETLS")) { // RFC 8689 section 4.2.1
		return fail(550, "5.7.30", "The sender requires TLS on every hop, which the remote server does not guarantee")
	}
	var b strings.Builder
	b.WriteString("MAIL FROM:<" + from + ">")
	if cn.has("SIZE") {
		b.WriteString(" SIZE=" + strconv.FormatInt(size, 10))
	}
	if cn.has("8BITMIME") && (t.content.eightBit || env.Body == transport.Body8Bit) {
		b.WriteString(" BODY=8BITMIME")
	}
	if utf8 && cn.has("SMTPUTF8") {
		b.WriteString(" SMTPUTF8")
	}
	if env.RequireTLS {
		b.WriteString(" REQUIRETLS")
	}
	if cn.has("DSN") { // RFC 3461 section 5.2.1: passed on as given
		if env.Ret == "FULL" || env.Ret == "HDRS" {
			b.WriteString(" RET=" + env.Ret)
		}
		if env.EnvID != "" && plainArg(env.EnvID) {
			b.WriteString(" ENVID=" + env.EnvID)
		}
	}
	b.WriteString("\r\n")
	return b.String(), nil
}

// rcptCommand returns the RCPT command, or the failure if this host cannot accept the recipient.
func (cn *conn) rcptCommand(r *transport.Recipient) (string, *transport.Result) {
	fail := func(code int, enhanced, text string) (string, *transport.Result) {
		r := (&transport.Fault{Code: code, Enhanced: enhanced, Text: text}).Result(cn.host)
		return "", &r
	}
	a, err := mesh.ParseAddress(r.Address)
	if err != nil {
		return fail(553, "5.1.3", "Bad recipient address")
	}
	to, err := cn.path(a)
	if err != nil {
		return fail(553, "5.6.7", "The address requires SMTPUTF8, which the remote server does not support")
	}
	var b strings.Builder
	b.WriteString("RCPT TO:<" + to + ">")
	if cn.has("DSN") {
		if n := r.Notify; n != 0 {
			b.WriteString(" NOTIFY=" + notify(n))
		}
		if r.ORcpt != "" && plainArg(r.ORcpt) && (ascii(r.ORcpt) || cn.has("SMTPUTF8")) {
			b.WriteString(" ORCPT=" + r.ORcpt)
		}
	}
	b.WriteString("\r\n")
	return b.String(), nil
}

var errNeedsUTF8 = errors.New("address needs SMTPUTF8")

// path formats an address for this host. Without SMTPUTF8, a UTF-8 domain is converted to ASCII, and a UTF-8 local part
// is an error.
func (cn *conn) path(a mesh.Address) (string, error) {
	if a.IsASCII() || cn.has("SMTPUTF8") {
		return a.String(), nil
	}
	if !ascii(a.Local) {
		return "", errNeedsUTF8
	}
	d, err := idna.Lookup.ToASCII(a.Domain)
	if err != nil {
		return "", errNeedsUTF8
	}
	return a.Local + "@" + d, nil
}

func notify(n transport.Notify) string {
	if n&transport.NotifyNever != 0 {
		return "NEVER"
	}
	var w []string
	for _, x := range []struct {
		bit  transport.Notify
		word string
	}{{transport.NotifySuccess, "SUCCESS"}, {transport.NotifyFailure, "FAILURE"}, {transport.NotifyDelay, "DELAY"}} {
		if n&x.bit != 0 {
			w = append(w, x.word)
		}
	}
	return strings.Join(w, ",")
}

func ascii(s string) bool {
	for i := 0; i < len(s); i++ {
		if s[i] >= 0x80 {
			return false
		}
	}
	return true
}

// plainArg reports whether s is safe to send as a parameter value.
func plainArg(s string) bool {
	for i := 0; i < len(s); i++ {
		if s[i] <= ' ' || s[i] == '=' || s[i] == 127 {
			return false
		}
	}
	return true
}
