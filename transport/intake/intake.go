// Package intake processes a message between its last byte and the 250 reply: it adds the Received
// field, fixes up submitted messages, parses the MIME structure, and then filters, routes, stores
// and archives the message.
//
// smtpd calls it for each message. Its dependencies are declared here and supplied by appliance.
// Durability comes from Plan.Take, which returns only once the message is safely on disk.
package intake

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/mesh/panics"
	"posthouse/transport"
)

// MaxReceived is the most hand-overs that a message may have behind it: more is
// a loop (RFC 5321 section 6.3).
const MaxReceived = 100

// MaxReturns is how often a message may come in at the company's own offices: forwarding and lists
// outside may bring one back a few times, two servers that each think the other has an address without end.
const MaxReturns = 5

// Router says where a message would go. A fault refuses the whole message.
type Router interface {
	Route(env *transport.Envelope, rcpts []transport.Recipient) (Plan, *transport.Fault)
}

// Plan is a decided way.
type Plan interface {
	// Take puts the message into custody and returns its queue id once it is
	// on disk. draft is sealed and belongs to Take from the call on. quarantine
	// is transport.Verdict's.
	Take(ctx context.Context, env *transport.Envelope, draft *log.Draft, s *mime.Structure, quarantine string) (queued string, err error)
}

// Filter looks at messages before they are taken.
type Filter interface {
	// Removes reports whether a header field that the client gave is left out.
	Removes(f *mime.Field) bool
	// Check returns what becomes of the message, or the fault that refuses it.
	Check(ctx context.Context, env *transport.Envelope, rcpts []transport.Recipient, body transport.Body) (transport.Verdict, *transport.Fault)
}

// History hears of what was accepted.
type History interface {
	// Passed is called once for each accepted message, when it is in custody on
	// disk and nobody was told so yet: never for a refused one, and not where
	// custody is uncertain. It must return at once and can neither refuse nor
	// change anything. After a crash just before the call, the message is in the log
	// and was not told of.
	Passed(m transport.Passed)
}

// Deps are what Intake needs.
type Deps struct {
	Node mesh.NodeID
	Host func() string // this node's host name
	// Ours reports whether a host is one of the company's offices. Nil: only Host is.
	Ours     func(host string) bool
	NewDraft func() *log.Draft
	// Admit waits until the store takes more, or fails (transport.ErrNoSpace).
	Admit  func(ctx context.Context, size int64) error
	Router Router
	Filter Filter // nil: everything passes
	// History may be nil: nothing is told of.
	History History
	// MaySend reports whether the user who logged in under that address may
	// write as a.
	MaySend func(login string, a mesh.Address) bool
	Random  io.Reader
	// Now is the wall clock, for Received and Date. Nil: time.Now.
	Now func() time.Time
	// Logger receives the panics of History. If nil, slog.Default is used.
	Logger *slog.Logger
}

// Intake takes messages. It is safe for concurrent use.
type Intake struct {
	d       Deps
	buffers sync.Pool     // of *[copySize]byte
	large   chan struct{} // holds one: who walks a large text
}

// New returns an Intake.
func New(d Deps) *Intake {
	if d.Now == nil {
		d.Now = time.Now
	}
	if d.Ours == nil {
		d.Ours = func(host string) bool { return strings.EqualFold(host, d.Host()) }
	}
	return &Intake{d: d, large: make(chan struct{}, 1)}
}

// Accept reads body to its clean end and takes the message into custody; the
// queue id is returned once it is on disk. Any error means that nothing was
// promised; it is a *transport.Fault or wraps one where the client may know why.
// A zero env.ID is replaced by a random one.
func (in *Intake) Accept(ctx context.Context, env *transport.Envelope, rcpts []transport.Recipient, body io.Reader) (queued string,
	err error) {
	if err := in.d.Admit(ctx, 0); err != nil {
		return "", err
	}
	if env.ID.IsZero() {
		if _, err := io.ReadFull(in.d.Random, env.ID[:]); err != nil {
			return "", fmt.Errorf("make message id: %w", err)
		}
	}
	env.EntryNode, env.EntryTime = in.d.Node, in.d.Now().UTC()

	head, rest, err := readHeader(body)
	if err != nil {
		return "", err
	}
	if f := in.loops(head); f != nil {
		drain(rest)
		return "", f
	}
	if env.Origin == transport.OriginSubmission || env.Origin == transport.OriginDevice {
		if head, err = in.mend(env, head); err != nil {
			drain(rest)
			return "", err
		}
	}
	if in.d.Filter != nil {
		head = without(head, in.d.Filter.Removes)
	}
	draft := in.d.NewDraft()
	defer func() { draft.Discard() }() // also the one that takes its place below
	if err := in.write(draft, in.proof(env)+in.trace(env, rcpts), head, rest); err != nil {
		return "", err
	}
	if err := draft.Seal(ctx); err != nil {
		return "", fmt.Errorf("keep message: %w", err)
	}
	var v transport.Verdict
	if in.d.Filter != nil {
		var fault *transport.Fault
		if v, fault = in.d.Filter.Check(ctx, env, rcpts, draft); fault != nil {
			return "", fault
		}
		env.Junk, env.Proven = v.Junk, v.Proven
		if len(v.Header) > 0 {
			longer, err := in.prepend(ctx, draft, v.Header)
			if err != nil {
				return "", err
			}
			draft = longer
		}
	}
	plan, fault := in.d.Router.Route(env, rcpts)
	if fault != nil {
		return "", fault
	}
	s, err := in.walk(ctx, draft)
	if err != nil {
		return "", fmt.Errorf("read message back: %w", err)
	}
	size := draft.Size()
	if queued, err = plan.Take(ctx, env, draft, s, v.Quarantine); err != nil {
		return "", err
	}
	if in.d.History != nil {
		m := transport.Passed{Envelope: *env, Subject: s.Envelope.Subject, MessageID: s.Envelope.MessageID, Size: size, Queue: queued}
		for _, r := range rcpts {
			m.Recipients = append(m.Recipients, r.Address)
		}
		// The message is stored, so an error would make the client send a duplicate with every retry.
		panics.Catch(cmp.Or(in.d.Logger, slog.Default()), "message history", func() error { in.d.History.Passed(m); return nil })
	}
	return queued, nil
}

// largeText is the size from which texts are walked one at a time: a walk never
// waits for anything, so many at once would keep small mail from its turn.
const largeText = 1 << 20

func (in *Intake) walk(ctx context.Context, draft *log.Draft) (*mime.Structure, error) {
	if draft.Size() >= largeText {
		select {
		case in.large <- struct{}{}:
			defer func() { <-in.large }()
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
	r, err := draft.Open()
	if err != nil {
		return nil, err
	}
	s, err := mime.Parse(r, draft.Size())
	if e := r.Close(); err == nil {
		err = e
	}
	return s, err
}

// copySize is how much of a text is moved at once: less than smtpd's own buffer
// gives nothing, more is only memory.
const copySize = 32 << 10

// write puts the text together. One buffer serves many texts: most are smaller
// than the buffer that io.Copy would make for each.
func (in *Intake) write(draft *log.Draft, trace string, head []byte, rest io.Reader) error {
	if _, err := io.WriteString(draft, trace); err != nil {
		return err
	}
	if _, err := draft.Write(head); err != nil {
		return err
	}
	b, ok := in.buffers.Get().(*[copySize]byte)
	if !ok {
		b = new([copySize]byte)
	}
	defer in.buffers.Put(b)
	for {
		n, err := rest.Read(b[:])
		if n > 0 {
			if _, err := draft.Write(b[:n]); err != nil {
				return err
			}
		}
		switch {
		case err == io.EOF:
			return nil
		case err != nil:
			return err
		}
	}
}

// prepend puts header lines on top of a sealed draft.
func (in *Intake) prepend(ctx context.Context, old *log.Draft, lines []string) (*log.Draft, error) {
	r, err := old.Open()
	if err != nil {
		return nil, fmt.Errorf("read message back: %w", err)
	}
	defer r.Close()
	d := in.d.NewDraft()
	_, err = io.Copy(d, io.MultiReader(strings.NewReader(strings.Join(lines, "\r\n")+"\r\n"), r))
	if err == nil {
		err = d.Seal(ctx)
	}
	old.Discard()
	if err != nil {
		d.Discard()
		return nil, fmt.Errorf("keep message: %w", err)
	}
	return d, nil
}

// errHeader refuses a header that nobody could work with.
var errHeader = transport.Faultf(552, "5.3.4", "The message header is larger than %d bytes", mime.MaxHeaderSize)

// readHeader returns the header block with its empty line, and the rest. A
// message without an empty line is all header.
func readHeader(body io.Reader) (head []byte, rest io.Reader, err error) {
	buf := make([]byte, 0, 4096)
	seen := 0
	for {
		if len(buf) == cap(buf) {
			buf = append(buf, 0)[:len(buf)]
		}
		n, err := body.Read(buf[len(buf):cap(buf)])
		buf = buf[:len(buf)+n]
		if bytes.HasPrefix(buf, []byte("\r\n")) {
			return buf[:2], io.MultiReader(bytes.NewReader(buf[2:]), after{body, err}), nil
		}
		if i := bytes.Index(buf[max(0, seen-3):], []byte("\r\n\r\n")); i >= 0 {
			end := max(0, seen-3) + i + 4
			return buf[:end], io.MultiReader(bytes.NewReader(buf[end:]), after{body, err}), nil
		}
		seen = len(buf)
		if err == io.EOF {
			return buf, bytes.NewReader(nil), nil
		}
		if err != nil {
			return nil, nil, err
		}
		if len(buf) > mime.MaxHeaderSize {
			drain(body)
			return nil, nil, errHeader
		}
	}
}

// after reads r, unless the read before ended with err already.
type after struct {
	r   io.Reader
	err error
}

func (a after) Read(p []byte) (int, error) {
	if a.err != nil {
		return 0, a.err
	}
	return a.r.Read(p)
}

// drain reads the rest of a refused message, so that the session stays in step.
// smtpd bounds how much and how long.
func drain(r io.Reader) { io.Copy(io.Discard, r) }

// loops refuses a message that goes in a circle, by the lines that each system has put on top of it.
func (in *Intake) loops(head []byte) *transport.Fault {
	all, here := 0, 0
	for f := range mime.Fields(head) {
		if !f.Is("Received") {
			continue
		}
		all++
		words := strings.Fields(string(f.Value))
		if by := slices.Index(words, "by"); by >= 0 && by+1 < len(words) && in.d.Ours(words[by+1]) {
			here++
		}
	}
	switch {
	case all > MaxReceived:
		return transport.Faultf(554, "5.4.6", "Routing loop: the message has passed through more than %d servers", MaxReceived)
	case here >= MaxReturns:
		return transport.Faultf(554, "5.4.6", "Routing loop: the message has already passed through this server %d times", here)
	}
	return nil
}

// without returns a header block without the fields that removes names.
func without(head []byte, removes func(*mime.Field) bool) []byte {
	var out []byte
	last := 0
	for f := range mime.Fields(head) {
		if removes(&f) {
			out = append(out, head[last:f.Start]...)
			last = f.End
		}
	}
	if last == 0 {
		return head
	}
	return append(out, head[last:]...)
}

// mend checks and completes a submitted message's header;
// RFC 6409 sections 6.1 and 8.
func (in *Intake) mend(env *transport.Envelope, head []byte) ([]byte, error) {
	var hasDate, hasID bool
	froms := 0
	out := make([]byte, 0, len(head)+128)
	last := 0
	for f := range mime.Fields(head) {
		switch {
		case f.Is("Date"):
			hasDate = true
		case f.Is("Message-ID"):
			hasID = true
		case f.Is("From"), f.Is("Sender"):
			if f.Is("From") {
				froms++
			}
			if err := in.mayWrite(env, f.Value); err != nil {
				return nil, err
			}
		case f.Is("Bcc"):
			out = append(out, head[last:f.Start]...)
			last = f.End
		}
	}
	if froms > 1 {
		return nil, transport.Faultf(550, "5.6.0", "The message has more than one From field")
	}
	out = append(out, head[last:]...)
	var top []byte
	if !hasDate {
		top = fmt.Appendf(top, "Date: %s\r\n", env.EntryTime.Format(dateLayout))
	}
	if !hasID {
		top = fmt.Appendf(top, "Message-ID: <%s@%s>\r\n", hex.EncodeToString(env.ID[:]), in.d.Host())
	}
	return append(top, out...), nil
}

// mayWrite checks the addresses of a From or Sender field.
func (in *Intake) mayWrite(env *transport.Envelope, value []byte) error {
	list, cut := mime.ParseAddresses(value, mime.MaxAddresses)
	if cut {
		return transport.Faultf(550, "5.6.0", "The From field has too many addresses")
	}
	for _, a := range list {
		if a.Host == "" { // the start or end of a group
			continue
		}
		addr, err := mesh.ParseAddress(a.Mailbox + "@" + a.Host)
		if err != nil || env.Origin == transport.OriginSubmission && !in.d.MaySend(env.Login, addr) ||
			// not of a program on this machine
			env.Origin == transport.OriginDevice && env.ClientAddr != "" && !strings.EqualFold(addr.String(), env.From) {
			return transport.Faultf(553, "5.7.1", "You are not allowed to send as the address in the From or Sender field")
		}
	}
	return nil
}

const dateLayout = "Mon, 02 Jan 2006 15:04:05 -0700" // RFC 5322 section 3.3

// proof tells mail programs that a colleague has written the message: who logged in may write as
// the address in From, as mend has seen. It stands above our Received line, where no client writes,
// and Filter removes a field in our name that a client gives. It names nobody (RFC 8601 section 2.7.4
// would have smtp.auth): the log-in may be another address than From.
func (in *Intake) proof(env *transport.Envelope) string {
	if env.Origin != transport.OriginSubmission || env.Login == "" {
		return ""
	}
	return "Authentication-Results: " + in.d.Host() + "; auth=pass\r\n"
}

// trace is the Received line of this hop: RFC 5321 section 4.4, RFC 3848.
func (in *Intake) trace(env *transport.Envelope, rcpts []transport.Recipient) string {
	var b strings.Builder
	helo := env.Helo
	if helo == "" {
		helo = "unknown"
	}
	fmt.Fprintf(&b, "Received: from %s", helo)
	if env.ClientAddr != "" {
		literal := env.ClientAddr
		if strings.Contains(literal, ":") {
			literal = "IPv6:" + literal // RFC 5321 section 4.1.3
		}
		if env.ClientName != "" {
			fmt.Fprintf(&b, " (%s [%s])", env.ClientName, literal)
		} else {
			fmt.Fprintf(&b, " ([%s])", literal)
		}
	}
	fmt.Fprintf(&b, "\r\n\tby %s with %s id %s", in.d.Host(), protocol(env), hex.EncodeToString(env.ID[:8]))
	if len(rcpts) == 1 && rcpts[0].Path().IsASCII() { // more would tell one recipient of the others
		fmt.Fprintf(&b, "\r\n\tfor <%s>", rcpts[0].Address)
	}
	fmt.Fprintf(&b, ";\r\n\t%s\r\n", env.EntryTime.Format(dateLayout))
	return b.String()
}

// protocol is the "with" keyword: RFC 3848, RFC 6531 section 4.3.
func protocol(env *transport.Envelope) string {
	p := "ESMTP"
	if env.SMTPUTF8 {
		p = "UTF8SMTP"
	}
	if env.TLS != "" {
		p += "S"
	}
	if env.Login != "" {
		p += "A"
	}
	return p
}
