package imapfetch

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/knadh/go-pop3"
)

const (
	// maxPOP3Listing bounds a response to LIST or UIDL, in bytes.
	maxPOP3Listing = 32 << 20
	maxLoginDelay  = 24 * time.Hour
)

func pop3Endpoint(address string) (endpoint, bool) {
	rest, isPOP3 := strings.CutPrefix(address, "pop3")
	asIMAP := Source{URL: "imap" + rest}
	to, err := asIMAP.endpoint()
	if !isPOP3 || err != nil {
		return endpoint{}, false
	}
	u, _ := url.Parse(asIMAP.URL) // endpoint has parsed it
	to.isPOP3 = true
	to.port = cmp.Or(u.Port(), "110")
	if to.isImplicitTLS {
		to.port = cmp.Or(u.Port(), "995")
	}
	return to, true
}

// requestSTLS reads the greeting and asks for TLS (RFC 2595 section 4), which the library does not support.
func (c *connection) requestSTLS() error {
	if err := c.expectPOP3OK(); err != nil {
		return err
	}
	if err := c.w.send("STLS"); err != nil {
		return err
	}
	return c.expectPOP3OK()
}

func (c *connection) expectPOP3OK() error {
	line, err := c.w.line()
	if err == nil && !strings.HasPrefix(line, "+OK") {
		return errors.New(printable(line))
	}
	return err
}

// securedConn hands a connection whose greeting has been read to the library, which expects to dial and be greeted.
type securedConn struct {
	net.Conn
	greeting  *strings.Reader
	responses *bufio.Reader
}

func (c securedConn) Dial(string, string) (net.Conn, error) { return c, nil }

// Read stops at the end of a line, so that the library's buffer never takes the response to a command that it has not sent.
func (c securedConn) Read(p []byte) (int, error) {
	if c.greeting.Len() > 0 {
		return c.greeting.Read(p)
	}
	if _, err := c.responses.Peek(1); err != nil {
		return 0, err
	}

	buffered, _ := c.responses.Peek(min(len(p), c.responses.Buffered()))
	if end := bytes.IndexByte(buffered, '\n'); end >= 0 {
		buffered = buffered[:end+1]
	}
	return c.responses.Read(p[:len(buffered)])
}

func (c securedConn) Write(p []byte) (int, error) {
	c.SetWriteDeadline(time.Now().Add(writeLimit))
	return c.Conn.Write(p)
}

type pop3Inbox struct {
	*connection
	client   *pop3.Conn
	maxBytes int64
	// capabilities has the arguments of each capability, all in upper case (RFC 2449 section 5).
	capabilities map[string][]string
}

func newPOP3Inbox(c *connection, maxBytes int64) (*pop3Inbox, error) {
	conn := securedConn{c.w.conn, strings.NewReader("+OK\r\n"), c.w.r}
	client, err := pop3.New(pop3.Opt{Dialer: conn}).NewConn()
	return &pop3Inbox{connection: c, client: client, maxBytes: maxBytes}, err
}

func (d *Deps) openPOP3(ctx context.Context, to endpoint, src Source) (Inbox, error) {
	if strings.ContainsAny(src.Login+src.Password, "\r\n") {
		return nil, errors.New("the user name or password contains a line break")
	}
	c, err := d.dialTLS(ctx, to, src.Fingerprint)
	if err != nil {
		return nil, err
	}

	in, err := newPOP3Inbox(c, d.MaxMessage())
	if err == nil {
		err = in.signIn(src)
	}
	if err != nil {
		c.drop()
		return nil, err
	}
	return in, nil
}

func (in *pop3Inbox) signIn(src Source) error {
	if err := in.readCapabilities(); err != nil {
		return err
	}
	if err := in.client.Auth(src.Login, src.Password); err != nil {
		return in.explainSignIn(err, src)
	}
	if slices.Contains(in.capabilities["LOGIN-DELAY"], "USER") { // this user's delay may be shorter
		return in.readCapabilities()
	}
	return nil
}

// readCapabilities accepts a server that does not know CAPA.
func (in *pop3Inbox) readCapabilities() error {
	in.capabilities = map[string][]string{}
	response, err := in.client.Cmd("CAPA", true)
	if err != nil {
		err = in.explain(err)
		if in.IsConnected() {
			return nil
		}
		return err
	}

	for line := range strings.Lines(strings.ToUpper(response.String())) {
		if words := strings.Fields(line); len(words) > 0 {
			in.capabilities[words[0]] = words[1:]
		}
	}
	return nil
}

func (in *pop3Inbox) explainSignIn(err error, src Source) error {
	explained := in.explain(err)
	text := strings.ToUpper(err.Error())
	_, hasPasswords := in.capabilities["USER"]
	mechanisms := in.capabilities["SASL"]
	hasOAuth := slices.Contains(mechanisms, "XOAUTH2") || slices.Contains(mechanisms, "OAUTHBEARER")

	switch {
	case strings.HasPrefix(text, "[LOGIN-DELAY]"), strings.HasPrefix(text, "[IN-USE]"):
		return fmt.Errorf("%w: %w", ErrLater, explained)
	case in.IsConnected() && hasOAuth && !hasPasswords && !slices.Contains(mechanisms, "PLAIN"):
		return in.errOnlyOAuth(src)
	}
	return explained
}

func (in *pop3Inbox) LoginDelay() time.Duration {
	words := in.capabilities["LOGIN-DELAY"]
	if len(words) == 0 {
		return 0
	}
	seconds, _ := strconv.ParseUint(words[0], 10, 32) // an invalid value counts as none
	return min(time.Duration(seconds)*time.Second, maxLoginDelay)
}

func (in *pop3Inbox) CheckWritable() error { return nil }

// explain drops a connection whose responses may no longer belong to their commands.
func (in *pop3Inbox) explain(err error) error {
	_, isNetwork := errors.AsType[net.Error](err)
	if isNetwork || isNetworkFailure(err) || errors.Is(err, errTooMuch) {
		in.drop()
		return in.failure(in.w.lost(err))
	}
	return in.failure(&refusal{text: err.Error()})
}

func (in *pop3Inbox) List() (all []InboxMessage, _ error) {
	in.g.allowPromptly(maxPOP3Listing)
	sizes, err := in.client.List(0)
	if err != nil {
		return nil, in.explain(err)
	}
	in.g.allowPromptly(maxPOP3Listing)
	uids, err := in.client.Uidl(0)
	if err != nil {
		err = in.explain(err)
		if in.IsConnected() {
			return nil, fmt.Errorf("%s does not identify its messages by UIDL; use IMAP (%w)", in.host, err)
		}
		return nil, err
	}
	if len(uids) > maxListed {
		return nil, fmt.Errorf("the inbox has more than %d messages", maxListed)
	}
	sizeByUID := map[string]int{}
	for i, m := range sizes {
		if len(uids) != len(sizes) || uids[i].ID != m.ID {
			return nil, fmt.Errorf("%s does not identify every message; use IMAP", in.host)
		}
		uid := uids[i].UID
		if size, isRepeated := sizeByUID[uid]; isRepeated && size != m.Size { // RFC 1939 section 7 allows it for identical copies
			return nil, fmt.Errorf("%s gives different messages the same ID; use IMAP", in.host)
		}
		sizeByUID[uid] = m.Size
		all = append(all, InboxMessage{UID: uid, SizeBytes: int64(m.Size), number: uint32(m.ID)})
	}
	return all, nil
}

func (in *pop3Inbox) Fetch(m InboxMessage, w io.Writer) error {
	in.g.allow(2 * min(max(m.SizeBytes, 0), in.maxBytes)) // some servers only estimate sizes
	if _, err := in.client.Cmd("RETR", false, m.number); err != nil {
		return in.explain(err)
	}

	sizeBytes, err := in.copyText(w)
	if err == nil && sizeBytes != m.SizeBytes {
		err = in.checkResponseEnded()
	}
	switch {
	case err != nil:
		in.drop()
		return in.failure(err)
	case sizeBytes == 0 && m.SizeBytes != 0:
		return fmt.Errorf("%s did not return message %d", in.host, m.number)
	case sizeBytes > in.maxBytes:
		return ErrOversized
	}
	return nil
}

// checkResponseEnded finds a server that has not stuffed a line with a single dot, which then seemed to end the message.
func (in *pop3Inbox) checkResponseEnded() error {
	if err := in.w.send("NOOP"); err != nil {
		return err
	}
	line, err := in.w.line()
	if err != nil {
		return err
	}
	if !strings.HasPrefix(line, "+OK") || in.w.r.Buffered() > 0 {
		return errors.New("the server continues after the end of a message; use IMAP")
	}
	return nil
}

// copyText reads the lines of a response (RFC 1939 section 3), which the library would hold in memory. It writes nothing
// beyond maxBytes.
func (in *pop3Inbox) copyText(w io.Writer) (sizeBytes int64, _ error) {
	for isLineStart := true; ; {
		piece, err := in.w.r.ReadSlice('\n')
		if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			return 0, in.w.lost(err)
		}
		if isLineStart && piece[0] == '.' {
			piece = piece[1:]
			if string(piece) == "\r\n" || string(piece) == "\n" {
				return sizeBytes, nil
			}
		}
		isLineStart = err == nil

		sizeBytes += int64(len(piece))
		if sizeBytes > in.maxBytes {
			continue
		}
		if _, err := w.Write(piece); err != nil {
			return 0, &localError{err}
		}
	}
}

// Delete continues after a refusal, and returns the first error.
func (in *pop3Inbox) Delete(messages []InboxMessage) (firstErr error) {
	for _, m := range messages {
		in.g.allow(0)
		if err := in.client.Dele(int(m.number)); err != nil {
			firstErr = cmp.Or(firstErr, in.explain(err))
		}
		if !in.IsConnected() {
			break
		}
	}
	return firstErr
}

func (in *pop3Inbox) Close() error {
	defer in.drop()
	in.g.allow(0)
	if err := in.client.Quit(); err != nil {
		return in.explain(err)
	}
	return nil
}
