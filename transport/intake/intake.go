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
	"net/mail"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/mesh/panics"
	"posthouse/transport"
	"posthouse/transport/plainmail"
)

// MaxReceived is the maximum number of Received fields. More indicate a loop (RFC 5321 section 6.3).
const MaxReceived = 100

// MaxReturns limits how often a message may enter the company's offices. External forwarding and lists may return it a
// few times, but two servers that each pass unknown addresses to the other would do so forever.
const MaxReturns = 5

// Router routes a message. A fault rejects the whole message.
type Router interface {
	Route(env *transport.Envelope, rcpts []transport.Recipient) (Plan, *transport.Fault)
}

// Plan is the routing decision for a message.
type Plan interface {
	// Take stores the message and returns its queue ID once it is on disk. It takes ownership of draft, which is sealed.
	// quarantine is transport.Verdict.Quarantine.
	Take(ctx context.Context, env *transport.Envelope, draft *log.Draft, s *mime.Structure, quarantine string) (queued string, err error)
}

// Filter checks messages before they are accepted.
type Filter interface {
	// Removes reports whether a header field from the client must be removed.
	Removes(f *mime.Field) bool
	// Check returns the verdict on the message, or the fault that rejects it.
	Check(ctx context.Context, env *transport.Envelope, rcpts []transport.Recipient, body transport.Body) (transport.Verdict, *transport.Fault)
}

// History is notified of accepted messages.
type History interface {
	// Passed is called once for each accepted message, after it is on disk and before the client is told. It is not
	// called if the message is rejected or its storage is uncertain, and a crash just before the call skips it. It must
	// not block, and can neither reject nor change the message.
	Passed(m transport.Passed)
}

// Deps holds the dependencies of an Intake.
type Deps struct {
	Node mesh.NodeID
	Host func() string // this node's host name
	// Ours reports whether a host is one of the company's offices. Nil: only Host is.
	Ours     func(host string) bool
	NewDraft func() *log.Draft
	// Admit waits until the store accepts more data, or fails with transport.ErrNoSpace.
	Admit  func(ctx context.Context, size int64) error
	Router Router
	Filter Filter // optional
	// CheckSize, if set, may refuse a message before it is filtered. sizeBytes is its size as the client sent it.
	CheckSize func(env *transport.Envelope, rcpts []transport.Recipient, body transport.Body, sizeBytes int64) *transport.Fault
	// History is optional.
	History History
	// MaySend reports whether the user authenticated as login may send as a.
	MaySend func(login string, a mesh.Address) bool
	// OnBehalf is optional. It allows further addresses in From; see SetSender.
	OnBehalf OnBehalfFunc
	Random   io.Reader
	// Now is the wall clock, for Received and Date. Nil: time.Now.
	Now func() time.Time
	// Logger receives the panics of History. If nil, slog.Default is used.
	Logger *slog.Logger
}

// Intake accepts messages. It is safe for concurrent use.
type Intake struct {
	d       Deps
	buffers sync.Pool     // of *[copySize]byte
	large   chan struct{} // held while a large message is parsed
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

// Accept reads body to io.EOF, stores the message and returns its queue ID once it is on disk. After an error the
// message is not guaranteed to be stored. The error wraps a *transport.Fault if the client may see the reason. A zero
// env.ID is replaced by a random one.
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

	buf, ok := in.buffers.Get().(*[copySize]byte)
	if !ok {
		buf = new([copySize]byte)
	}
	defer in.buffers.Put(buf)
	head, bodyStart, rest, err := readHeader(body, buf[:0])
	if err != nil {
		return "", err
	}
	sentHeaderBytes := len(head)
	if bytes.IndexAny(head, " \t") == 0 { // the line would continue our Received field, and hide the other fields from the checks
		head = append([]byte("X-Posthouse-Invalid-Line:"), head...)
	}
	loop := in.checkLoop(head)
	if loop != nil && env.Collected == "" {
		drain(rest)
		return "", loop
	}
	if env.Origin == transport.OriginSubmission || env.Origin == transport.OriginDevice {
		if head, err = in.fixUp(env, head); err != nil {
			drain(rest)
			return "", err
		}
	}
	if in.d.Filter != nil {
		head = removeFields(head, in.d.Filter.Removes)
	}
	draft := in.d.NewDraft()
	defer func() { draft.Discard() }() // a closure, because draft may be replaced below
	trace := in.appendTrace(append(make([]byte, 0, 256), in.authResults(env)...), env, rcpts)
	if err := write(draft, buf[:], rest, trace, head, bodyStart); err != nil {
		return "", err
	}
	if err := draft.Seal(ctx); err != nil {
		return "", fmt.Errorf("keep message: %w", err)
	}
	if in.d.CheckSize != nil {
		if fault := in.d.CheckSize(env, rcpts, draft, draft.Size()-int64(len(trace)+len(head)-sentHeaderBytes)); fault != nil {
			return "", fault
		}
	}
	var v transport.Verdict
	if in.d.Filter != nil {
		var fault *transport.Fault
		if v, fault = in.d.Filter.Check(ctx, env, rcpts, draft); fault != nil {
			return "", fault
		}
		env.Junk, env.Proven = v.Junk, v.Proven
		if len(v.Header) > 0 { // also set with a subject prefix
			longer, err := Annotate(ctx, in.d.NewDraft, draft, v, buf[:])
			if err != nil {
				return "", err
			}
			draft = longer
		}
	}
	if loop != nil {
		v.Quarantine = cmp.Or(v.Quarantine, loop.Text)
	}
	plan, fault := in.d.Router.Route(env, rcpts)
	if fault != nil {
		return "", fault
	}
	s, err := in.parse(ctx, draft)
	if err != nil {
		return "", fmt.Errorf("read message back: %w", err)
	}
	size := draft.Size()
	if queued, err = plan.Take(ctx, env, draft, s, v.Quarantine); err != nil {
		return "", err
	}
	if in.d.History != nil {
		m := transport.Passed{Envelope: *env, Subject: s.Envelope.Subject, MessageID: s.Envelope.MessageID, Size: size, Queue: queued}
		if len(s.Envelope.From) > 0 {
			author := s.Envelope.Author()
			m.Author, m.AuthorName = author.Mailbox+"@"+author.Host, author.Name
		}
		for _, r := range rcpts {
			m.Recipients = append(m.Recipients, r.Address)
		}
		// The message is stored, so an error would make the client send a duplicate with every retry.
		panics.Catch(cmp.Or(in.d.Logger, slog.Default()), "message history", func() error { in.d.History.Passed(m); return nil })
	}
	return queued, nil
}

// largeMessageBytes is the size from which messages are parsed one at a time. Parsing is CPU-bound, so many large
// messages at once would delay small ones.
const largeMessageBytes = 1 << 20

func (in *Intake) parse(ctx context.Context, draft *log.Draft) (*mime.Structure, error) {
	if draft.Size() >= largeMessageBytes {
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

// copySize is the size of the copy buffer. It matches smtpd's read buffer, so a larger one would only cost memory.
const copySize = 32 << 10

// write assembles the message in draft from parts and rest. It copies rest through buf, which the parts may share.
func write(draft *log.Draft, buf []byte, rest io.Reader, parts ...[]byte) error {
	size := 0
	for _, p := range parts {
		size += len(p)
	}
	draft.Grow(size)
	for _, p := range parts {
		if _, err := draft.Write(p); err != nil {
			return err
		}
	}
	_, err := io.CopyBuffer(draft, rest, buf)
	return err
}

// Annotate replaces a draft with a sealed copy that has the verdict's header fields and subject prefix. buf may be nil.
func Annotate(ctx context.Context, newDraft func() *log.Draft, old *log.Draft, v transport.Verdict, buf []byte) (*log.Draft, error) {
	r, err := old.Open()
	if err != nil {
		return nil, fmt.Errorf("read message back: %w", err)
	}
	defer r.Close()

	var head, newHead []byte
	if v.SubjectPrefix != "" {
		if head, _, err = mime.ReadHeader(r, old.Size()); err != nil {
			return nil, fmt.Errorf("read message back: %w", err)
		}
		newHead = prefixSubjects(head, v.SubjectPrefix)
	}

	d := newDraft()
	rest := io.NewSectionReader(r, int64(len(head)), old.Size()-int64(len(head)))
	err = write(d, buf, rest, []byte(strings.Join(v.Header, "\r\n")+"\r\n"), newHead)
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

// prefixSubjects puts a prefix before the text of every Subject field, and adds such a field if there is none.
func prefixSubjects(head []byte, prefix string) (out []byte) {
	last := 0
	for f := range mime.Fields(head) {
		if f.Is("Subject") {
			out = fmt.Appendf(out, "%sSubject: %s\r\n", head[last:f.Start], plainmail.PrefixSubject(prefix, f.Value))
			last = f.End
		}
	}
	if last == 0 {
		out = fmt.Appendf(out, "Subject: %s\r\n", plainmail.PrefixSubject(prefix, nil))
	}
	return append(out, head[last:]...)
}

// errHeader rejects a header that is too large to process.
var errHeader = transport.Faultf(552, "5.3.4", "The message header is larger than %d bytes", mime.MaxHeaderSize)

// readHeader appends to the empty buf until it has the header. It returns the header, including its empty line, the
// bytes that it read beyond that, and a reader for the rest. A message without an empty line is all header.
func readHeader(body io.Reader, buf []byte) (head, bodyStart []byte, rest io.Reader, err error) {
	seen := 0
	for {
		if len(buf) == cap(buf) {
			buf = append(buf, 0)[:len(buf)]
		}
		n, err := body.Read(buf[len(buf):cap(buf)])
		buf = buf[:len(buf)+n]
		if bytes.HasPrefix(buf, []byte("\r\n")) {
			return buf[:2], buf[2:], remainder{body, err}, nil
		}
		if i := bytes.Index(buf[max(0, seen-3):], []byte("\r\n\r\n")); i >= 0 {
			end := max(0, seen-3) + i + 4
			return buf[:end], buf[end:], remainder{body, err}, nil
		}
		seen = len(buf)
		if err == io.EOF {
			return buf, nil, remainder{body, err}, nil
		}
		if err != nil {
			return nil, nil, nil, err
		}
		if len(buf) > mime.MaxHeaderSize {
			drain(body)
			return nil, nil, nil, errHeader
		}
	}
}

// remainder reads from r, unless an earlier read has already returned err.
type remainder struct {
	r   io.Reader
	err error
}

func (a remainder) Read(p []byte) (int, error) {
	if a.err != nil {
		return 0, a.err
	}
	return a.r.Read(p)
}

// drain discards the rest of a rejected message, so that the session stays in sync. smtpd limits the size and time.
func drain(r io.Reader) { io.Copy(io.Discard, r) }

// checkLoop rejects a message whose Received fields show a routing loop.
func (in *Intake) checkLoop(head []byte) *transport.Fault {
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

// removeFields returns the header without the fields that removes selects.
func removeFields(head []byte, removes func(*mime.Field) bool) []byte {
	var out []byte
	last := 0
	var f mime.Field // declared once, because it escapes to the heap
	for f = range mime.Fields(head) {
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

// fixUp checks and completes the header of a submitted message (RFC 6409 sections 6.1 and 8).
func (in *Intake) fixUp(env *transport.Envelope, head []byte) ([]byte, error) {
	head = quoteNames(head)
	var onBehalfOf []mesh.Address
	if env.Origin == transport.OriginSubmission {
		head, onBehalfOf = SetSender(head, env.Login, in.d.OnBehalf)
		in.returnToSender(env)
	}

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
			if err := in.checkAuthors(env, f.Value, onBehalfOf); err != nil {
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

// quoteNames rewrites each From and Sender field in which an unquoted comma has split the name of the only address.
func quoteNames(head []byte) []byte {
	const maxLineBytes = 998 // RFC 5322 section 2.1.1
	var out []byte
	last := 0
	for f := range mime.Fields(head) {
		if !f.Is("From") && !f.Is("Sender") || !bytes.Contains(f.Value, []byte(",")) {
			continue
		}
		list, cut := mime.ParseAddresses(f.Value, mime.MaxAddresses)
		joined := mime.JoinNames(list)
		if cut || len(list) == 1 || len(joined) != 1 || joined[0].Email() == "" {
			continue
		}

		author := mail.Address{Name: joined[0].Name, Address: joined[0].Email()}
		if line := string(f.Name) + ": " + author.String(); len(line) <= maxLineBytes {
			out = append(out, head[last:f.Start]...)
			out = append(out, line+"\r\n"...)
			last = f.End
		}
	}
	if last == 0 {
		return head
	}
	return append(out, head[last:]...)
}

// checkAuthors checks that the client may use the addresses in a From or Sender field, other than those in onBehalfOf.
func (in *Intake) checkAuthors(env *transport.Envelope, value []byte, onBehalfOf []mesh.Address) error {
	list, cut := mime.ParseAddresses(value, mime.MaxAddresses)
	if cut {
		return transport.Faultf(550, "5.6.0", "The From field has too many addresses")
	}
	for _, a := range list {
		if a.Host == "" { // the start or end of a group
			continue
		}
		addr, err := mesh.ParseAddress(a.Mailbox + "@" + a.Host)
		if err == nil && slices.Contains(onBehalfOf, addr) {
			continue
		}
		if err != nil || env.Origin == transport.OriginSubmission && !in.d.MaySend(env.Login, addr) ||
			// A local program, which has no ClientAddr, may use any address.
			env.Origin == transport.OriginDevice && env.ClientAddr != "" && !strings.EqualFold(addr.String(), env.From) {
			if a.Host == mime.MissingDomain {
				return transport.Faultf(553, "5.7.1",
					"The From or Sender field has a name without an address; put a name with a comma in quotes")
			}
			return transport.Faultf(553, "5.7.1", "You are not allowed to send as the address in the From or Sender field")
		}
	}
	return nil
}

const dateLayout = "Mon, 02 Jan 2006 15:04:05 -0700" // RFC 5322 section 3.3

// authResults returns the field that tells mail clients that a colleague wrote the message; fixUp has checked that the
// user may use From. The field precedes our Received field, where no client can write, and Filter removes forged
// copies. It omits smtp.auth (RFC 8601 section 2.7.4), because the login may differ from the From address.
func (in *Intake) authResults(env *transport.Envelope) string {
	if env.Origin != transport.OriginSubmission || env.Login == "" {
		return ""
	}
	return "Authentication-Results: " + in.d.Host() + "; auth=pass\r\n"
}

// appendTrace appends this hop's Received field (RFC 5321 section 4.4, RFC 3848).
func (in *Intake) appendTrace(b []byte, env *transport.Envelope, rcpts []transport.Recipient) []byte {
	add := func(texts ...string) {
		for _, text := range texts {
			b = append(b, text...)
		}
	}
	add("Received: from ", cmp.Or(env.Helo, "unknown"))
	if env.ClientAddr != "" {
		literal := env.ClientAddr
		if strings.Contains(literal, ":") {
			literal = "IPv6:" + literal // RFC 5321 section 4.1.3
		}
		if env.ClientName != "" {
			add(" (", env.ClientName, " [", literal, "])")
		} else {
			add(" ([", literal, "])")
		}
	}
	add("\r\n\tby ", in.d.Host(), " with ", protocol(env), " id ")
	b = hex.AppendEncode(b, env.ID[:8])
	if len(rcpts) == 1 && rcpts[0].Path().IsASCII() { // listing more would disclose the recipients to each other
		add("\r\n\tfor <", rcpts[0].Address, ">")
	}
	add(";\r\n\t")
	return append(env.EntryTime.AppendFormat(b, dateLayout), "\r\n"...)
}

// protocol returns the "with" keyword (RFC 3848, RFC 6531 section 4.3).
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
