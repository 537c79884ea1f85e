// Package sourceip chooses between IPv4 and IPv6 for outgoing mail, depending on which of this
// office's source addresses has forward-confirmed reverse DNS. Large providers reject mail from
// IPv6 addresses without it, and many offices have IPv6 without knowing it.
//
// The check runs only if a destination has both IPv4 and IPv6 addresses, so that one family can be
// skipped. It examines the addresses of real connections; package dnsrecords checks the records
// that the company publishes. The node uses it for delivery to the Internet.
package sourceip

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/hostname"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/appliance/mailflow/dnsrecords"
)

const (
	// remembered is how long a DNS result is cached. After a failed lookup, the previous result applies for silentFor.
	remembered = time.Hour
	silentFor  = 5 * time.Minute
	askTime    = 5 * time.Second
	maxNames   = 3 // the number of an address's PTR names that are looked up
)

// Resolver performs DNS lookups as seen from the Internet. Errors are of type *net.DNSError.
type Resolver interface {
	// LookupAddr returns the names in the PTR records for addr.
	LookupAddr(ctx context.Context, addr string) ([]string, error)
	// LookupNetIP returns the IP addresses of host.
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// Deps holds the dependencies of a Selector.
type Deps struct {
	Host string // this office's host name
	// LocalAddr returns the source address that this machine uses to reach a destination.
	LocalAddr func(to netip.Addr) (netip.Addr, error)
	Resolver  Resolver
}

// Selector chooses between IPv4 and IPv6. It is safe for concurrent use.
type Selector struct {
	Deps
	turn chan struct{} // held during DNS lookups

	mu     sync.Mutex
	v4, v6 source
}

// source is this office's source address for IPv4 or IPv6.
type source struct {
	local netip.Addr // of this machine
	addr  netip.Addr // as other servers see it; zero if unknown
	name  name
	until time.Time // when the result expires
}

// name is the state of an address's reverse DNS.
type name int

const (
	unknown name = iota
	missing      // no PTR name resolves back to the address
	good
)

// New returns a Selector with no cached results.
func New(s Deps) *Selector { return &Selector{Deps: s, turn: make(chan struct{}, 1)} }

// Choose returns the destination addresses to which mail may be sent. If only one of this office's
// IPv4 and IPv6 source addresses has valid reverse DNS, Choose returns the destinations in that IP
// family; otherwise it returns all of them. The result is empty only if the input is empty.
func (f *Selector) Choose(ctx context.Context, to []netip.Addr) []netip.Addr {
	is4 := func(a netip.Addr) bool { return a.Unmap().Is4() }
	is6 := func(a netip.Addr) bool { return !is4(a) }
	i4, i6 := slices.IndexFunc(to, is4), slices.IndexFunc(to, is6)
	if i4 < 0 || i6 < 0 {
		return to
	}
	select {
	case f.turn <- struct{}{}:
		defer func() { <-f.turn }()
	case <-ctx.Done():
		return to
	}
	f.mu.Lock()
	v4, v6 := f.v4, f.v6
	f.mu.Unlock()
	limited, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	var wg sync.WaitGroup
	wg.Go(func() { v4 = f.look(limited, v4, to[i4]) })
	wg.Go(func() { v6 = f.look(limited, v6, to[i6]) })
	wg.Wait()
	f.mu.Lock()
	f.v4, f.v6 = v4, v6
	f.mu.Unlock()
	switch {
	case v4.name == good && v6.name == missing:
		return slices.DeleteFunc(slices.Clone(to), is6)
	case v6.name == good && v4.name == missing:
		return slices.DeleteFunc(slices.Clone(to), is4)
	}
	return to
}

// look returns the source for a destination, or s if it is still valid.
func (f *Selector) look(ctx context.Context, s source, to netip.Addr) source {
	local, err := f.LocalAddr(to)
	if err != nil { // there is no route
		return source{}
	}
	if local = local.Unmap(); local == s.local && time.Now().Before(s.until) {
		return s
	}
	now := source{local: local, addr: local, until: time.Now().Add(silentFor)}
	if len(dnsrecords.PublicAddresses([]netip.Addr{local})) == 0 { // behind NAT: the host name resolves to the router's address
		now.addr = netip.Addr{}
		found, err := f.Resolver.LookupNetIP(ctx, "ip", f.Host)
		if err != nil && !notFound(err) {
			return s.kept(now)
		}
		for _, a := range dnsrecords.PublicAddresses(found) {
			if a = a.Unmap(); a.Is4() == local.Is4() {
				now.addr = a
			}
		}
	}
	if !now.addr.IsValid() {
		return now
	}
	if now.name, err = f.nameOf(ctx, now.addr); err != nil {
		return s.kept(now)
	}
	now.until = time.Now().Add(remembered)
	return now
}

// kept returns now with the previous result for the same local address. It applies while the DNS does not respond.
func (s source) kept(now source) source {
	if s.local == now.local {
		now.addr, now.name = s.addr, s.name
	}
	return now
}

// nameOf checks whether an address has forward-confirmed reverse DNS.
func (f *Selector) nameOf(ctx context.Context, a netip.Addr) (name, error) {
	names, err := f.Resolver.LookupAddr(ctx, a.String())
	if err != nil && !notFound(err) {
		return unknown, err
	}
	for _, n := range names[:min(len(names), maxNames)] {
		found, err := f.Resolver.LookupNetIP(ctx, "ip", n)
		if err != nil && !notFound(err) {
			return unknown, err
		}
		if slices.ContainsFunc(found, func(x netip.Addr) bool { return x.Unmap() == a }) {
			return good, nil
		}
	}
	return missing, nil
}

func notFound(err error) bool {
	var d *net.DNSError
	return errors.As(err, &d) && d.IsNotFound
}

// Condition returns an alert if one of this office's source addresses has no matching reverse DNS. It
// applies only to an office that has both IPv4 and IPv6, and also covers an address that Choose
// avoids. ok is false if there is nothing to report.
func (f *Selector) Condition(now time.Time) (c alerts.Condition, ok bool) {
	f.mu.Lock()
	v4, v6 := f.v4, f.v6
	f.mu.Unlock()
	c = alerts.Condition{Name: alerts.ReverseDNSMissing, Severity: alerts.SeverityNotice, Since: now}
	set := func(a netip.Addr) *phrase.Message {
		if !hostname.IsValid(f.Host) {
			return phrase.New("give this office a fully qualified host name and a matching reverse DNS (PTR) record for %s.", a)
		}
		return phrase.New("ask your Internet provider to set the reverse DNS (PTR) record for %s to %s, and make sure that this name "+
			"resolves to the same address.", a, f.Host)
	}
	left := func(by, not string, s source) {
		c = c.WithText("Outgoing mail is sent over %s only, because %s has no matching reverse DNS record and large providers reject "+
			"mail from such addresses.", by, s.addr)
		c = c.WithNext("To also send over %s, %v", not, set(s.addr))
	}
	switch {
	case v6.name == missing && v4.name == good:
		left("IPv4", "IPv6", v6)
	case v4.name == missing && v6.name == good:
		left("IPv6", "IPv4", v4)
	case v6.name == missing:
		c.Severity = alerts.SeverityWarning
		c = c.WithText("Outgoing mail is sent from %s, which has no matching reverse DNS record. Large providers reject such mail.",
			v6.addr).WithNext("To fix this, %v", set(v6.addr))
	default:
		return c, false
	}
	return c, true
}
