// Package callout implements SMTP recipient verification (a callout), so that spam to made-up
// addresses is rejected at RCPT. It queries the server to which mail for unknown addresses is
// relayed. If that server is verifying the same address with this office at the same time, the loop
// is detected and neither side waits for the other. The package does not choose the server; the
// node reads it from the mail domain's settings.
package callout

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"net/smtp"
	"net/textproto"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"posthouse/transport"
)

// askLimit is how long a client waits at RCPT for the other server's reply.
const askLimit = 5 * time.Second

// asking is the status (RFC 3463 section 3.5, routing loop) sent to a server that verifies an address here while this office
// is verifying the same address there. It means that neither side has the address.
const asking = "4.4.6"

// Callout verifies recipients with another mail server. It is safe for concurrent use.
type Callout struct {
	Host string // this office's host name, sent in HELO
	// LookupHost resolves a host name to its IP addresses.
	LookupHost func(ctx context.Context, host string) ([]netip.Addr, error)
	// Dial connects to the other mail server.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)

	mu    sync.Mutex
	asked map[string]int // verifications in progress, by address
}

// Verify asks the mail server at host and port whether it accepts a recipient address that is unknown
// here. It returns an SMTP error (*transport.Fault) if that server does not know the address either. If
// the server does not respond, Verify returns nil, so that the message is accepted and queued. from is
// the IP address of the sending server, or zero for the company's own users and devices.
func (c *Callout) Verify(ctx context.Context, from netip.Addr, host string, port uint16, address string) error {
	ctx, cancel := context.WithTimeout(ctx, askLimit)
	defer cancel()
	key := strings.ToLower(address)
	again := c.begin(key)
	defer c.end(key)
	if again && from.IsValid() && c.is(ctx, host, from) {
		return transport.Faultf(450, asking, "No such user here; verification with %s is in progress", host)
	}
	conn, err := c.Dial(ctx, "tcp", net.JoinHostPort(host, strconv.Itoa(int(port))))
	if err != nil {
		return nil
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	m, err := smtp.NewClient(conn, host)
	if err != nil || m.Hello(c.Host) != nil || m.Mail("") != nil {
		return nil
	}
	no, ok := errors.AsType[*textproto.Error](m.Rcpt(address))
	switch {
	case !ok:
		return nil
	case no.Code >= 500 || strings.HasPrefix(no.Msg, asking):
		return transport.Faultf(550, "5.1.1", "No such user here, and %s replied: %d %s", host, no.Code, no.Msg)
	case from.IsValid() && c.is(ctx, host, from): // the server may itself be verifying the address for a waiting client
		return transport.Faultf(450, "4.1.1", "No such user here, and %s replied: %d %s", host, no.Code, no.Msg)
	}
	return nil
}

// begin records a verification, and reports whether another one for the address is in progress.
func (c *Callout) begin(address string) (again bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.asked == nil {
		c.asked = map[string]int{}
	}
	c.asked[address]++
	return c.asked[address] > 1
}

func (c *Callout) end(address string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.asked[address]--; c.asked[address] == 0 {
		delete(c.asked, address)
	}
}

// is reports whether host resolves to the address at.
func (c *Callout) is(ctx context.Context, host string, at netip.Addr) bool {
	as, err := c.LookupHost(ctx, host)
	return err == nil && slices.ContainsFunc(as, func(x netip.Addr) bool { return x.Unmap() == at.Unmap() })
}
