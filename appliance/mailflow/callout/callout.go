// Package callout implements SMTP recipient verification (a callout), so that spam to made-up
// addresses is rejected at RCPT. It queries the server to which mail for unknown addresses is
// relayed. If that server is verifying the same address with this office at the same time, the loop
// is detected and neither side waits for the other. The package does not choose the server; the
// node reads it from the mail domain's settings.
package callout

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/transport"
	"posthouse/transport/smtpout"
)

// askLimit is how long a client waits at RCPT for the other server's reply.
const askLimit = 5 * time.Second

// asking is the status (RFC 3463 section 3.5, routing loop) sent to a server that verifies an address here while this office
// is verifying the same address there. It means that neither side has the address.
const asking = "4.4.6"

// Callout verifies recipients with another mail server. It is safe for concurrent use.
type Callout struct {
	// LookupHost resolves a host name to its IP addresses.
	LookupHost func(ctx context.Context, host string) ([]netip.Addr, error)
	// Probe begins a delivery to the other mail server, and returns its refusal of the recipient or nil.
	Probe func(ctx context.Context, host string, port uint16, sender, recipient string) *smtpout.Refusal

	mu    sync.Mutex
	asked map[string]int // verifications in progress, by address
}

// Verify asks the mail server at host and port whether it accepts a recipient address that is unknown
// here. It returns an SMTP error (*transport.Fault) if that server does not know the address either. If
// the server does not respond or refuses for another reason, Verify returns nil, so that the message is
// accepted and queued. from is the IP address of the sending server, or zero for the company's own users
// and devices. sender is the message's envelope sender.
func (c *Callout) Verify(ctx context.Context, from netip.Addr, host string, port uint16, sender, address string) error {
	ctx, cancel := context.WithTimeout(ctx, askLimit)
	defer cancel()
	key := strings.ToLower(address)
	again := c.begin(key)
	defer c.end(key)
	if again && from.IsValid() && c.is(ctx, host, from) {
		return transport.Faultf(450, asking, "No such user here; verification with %s is in progress", host)
	}

	refusal := c.Probe(ctx, host, port, sender, address)
	if refusal == nil {
		return nil
	}

	reply := refusal.Reply
	text := strings.TrimSpace(reply.Enhanced + " " + reply.Text)
	switch {
	case refusal.IsUnknownRecipient || reply.Enhanced == asking:
		return transport.Faultf(550, "5.1.1", "No such user here, and %s replied: %d %s", host, reply.Code, text)
	case reply.Temporary() && from.IsValid() && c.is(ctx, host, from): // the server may itself be verifying the address for a waiting client
		return transport.Faultf(450, "4.1.1", "No such user here, and %s replied: %d %s", host, reply.Code, text)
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
