package imapfetch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/knadh/go-pop3"
)

// maxPOP3Listing bounds a response to LIST or UIDL, in bytes.
const maxPOP3Listing = 32 << 20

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
	responses io.Reader
}

func (c securedConn) Dial(string, string) (net.Conn, error) { return c, nil }

func (c securedConn) Read(p []byte) (int, error) { return c.responses.Read(p) }

func (c securedConn) Write(p []byte) (int, error) {
	c.SetWriteDeadline(time.Now().Add(writeLimit))
	return c.Conn.Write(p)
}

type pop3Inbox struct {
	*connection
	client   *pop3.Conn
	maxBytes int64
}

func (d *Deps) openPOP3(ctx context.Context, to endpoint, src Source) (Inbox, error) {
	if strings.ContainsAny(src.Login+src.Password, "\r\n") {
		return nil, errors.New("the user name or password contains a line break")
	}
	c, err := d.dialTLS(ctx, to, src.Fingerprint)
	if err != nil {
		return nil, err
	}
	in := &pop3Inbox{connection: c, maxBytes: d.MaxMessage()}
	conn := securedConn{c.w.conn, io.MultiReader(strings.NewReader("+OK\r\n"), c.w.r)}
	in.client, err = pop3.New(pop3.Opt{Dialer: conn}).NewConn()
	if err == nil {
		err = in.client.Auth(src.Login, src.Password)
	}
	if err != nil {
		c.drop()
		return nil, in.explain(err)
	}
	return in, nil
}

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
		return nil, in.explain(err)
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
		all = append(all, InboxMessage{uid, int64(m.Size), uint32(m.ID)})
	}
	return all, nil
}

func (in *pop3Inbox) Fetch(m InboxMessage) ([]byte, error) {
	in.g.allow(2 * min(max(m.SizeBytes, 0), in.maxBytes)) // some servers only estimate sizes
	text, err := in.client.RetrRaw(int(m.number))
	switch {
	case err != nil:
		return nil, in.explain(err)
	case text.Len() == 0 && m.SizeBytes != 0:
		return nil, fmt.Errorf("%s did not return message %d", in.host, m.number)
	case int64(text.Len()) > in.maxBytes:
		return nil, ErrOversized
	}
	return text.Bytes(), nil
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
