// Package dnsbl queries DNS blocklists (RFC 5782), and tells a listing from a query that a list did not really answer.
// A zone's name may contain an access key, so no result quotes it. Packages reputation and doctor use it.
package dnsbl

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/mesh/textfit"
)

const (
	minKeyLength   = 12
	maxDetailBytes = 300
	// Timeout limits one Probe or Check. It allows the system's resolver to repeat a lost query.
	Timeout = 15 * time.Second
)

// Resolver performs lookups as net.Resolver does.
type Resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
	LookupTXT(ctx context.Context, name string) ([]string, error)
}

// Result is a list's answer.
type Result struct {
	State apitypes.BlocklistState
	// Detail is the list's own text for a listing, or a sentence that explains a refusal.
	Detail string
	// IsPolicy means that the address is listed only because it is in a range for end users.
	IsPolicy bool
}

// Name returns a zone's name with "*" in place of each label that may be a key: a long one, or the first of five or more.
func Name(zone string) string {
	labels := strings.Split(zone, ".")
	for i := range len(labels) - 2 {
		if len(labels[i]) >= minKeyLength || i == 0 && len(labels) >= 5 {
			labels[i] = "*"
		}
	}
	return strings.Join(labels, ".")
}

// IsSpamhaus reports whether a zone is one of Spamhaus's, public or with a key.
func IsSpamhaus(zone string) bool { return strings.Contains(zone, ".spamhaus.") }

// Excerpt returns the start of another party's text as one printable line.
func Excerpt(text string) string {
	text = textfit.PrintableLine(strings.ToValidUTF8(text, "?"))
	if len(text) > maxDetailBytes {
		text = strings.ToValidUTF8(text[:maxDetailBytes], "") + "…"
	}
	return text
}

// Probe queries a list's IPv4 test entries. The state is NotListed if the list works through r.
func Probe(ctx context.Context, r Resolver, zone string) Result {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	return probe(ctx, r, zone, false)
}

// Check looks up an address. It believes an answer only if the list's test entries are right.
func Check(ctx context.Context, r Resolver, zone string, a netip.Addr) Result {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	if result := probe(ctx, r, zone, a.Is6()); result.State != apitypes.NotListed {
		return result
	}
	result := lookUp(ctx, r, zone, a)
	if result.State == apitypes.Listed {
		texts, _ := r.LookupTXT(ctx, queryName(zone, a)) // the reason is optional (RFC 5782 section 2.1)
		slices.Sort(texts)
		reason, hidden := strings.Join(texts, " "), strings.Split(Name(zone), ".")
		for i, label := range strings.Split(zone, ".") {
			if label != hidden[i] {
				reason = regexp.MustCompile("(?i)"+regexp.QuoteMeta(label)).ReplaceAllString(reason, "*")
			}
		}
		if reason = Excerpt(reason); reason != "" {
			result.Detail = reason
		}
	}
	return result
}

// testEntry returns 127.0.0.2, which every list contains, or 127.0.0.1, which none does (RFC 5782 section 5).
func testEntry(last byte, isIPv6 bool) netip.Addr {
	a := netip.AddrFrom4([4]byte{127, 0, 0, last})
	if isIPv6 {
		return netip.AddrFrom16(a.As16())
	}
	return a
}

func probe(ctx context.Context, r Resolver, zone string, isIPv6 bool) Result {
	result := lookUp(ctx, r, zone, testEntry(2, isIPv6))
	switch result.State {
	case apitypes.NotListed:
		switch other := lookUp(ctx, r, zone, testEntry(2, !isIPv6)); other.State {
		case apitypes.Listed:
			return Result{State: apitypes.NotCovered}
		case apitypes.NotListed:
			return refused(phrase.New("The list's test entry is missing: the list ignores this DNS server or no longer exists."))
		default:
			return other
		}
	case apitypes.Listed:
		if result = lookUp(ctx, r, zone, testEntry(1, isIPv6)); result.State == apitypes.Listed {
			return refused(phrase.New("The list reports every address as listed."))
		}
	}
	return result
}

func refused(why *phrase.Message) Result {
	return Result{State: apitypes.QueryRefused, Detail: why.String()}
}

func lookUp(ctx context.Context, r Resolver, zone string, a netip.Addr) Result {
	codes, err := r.LookupNetIP(ctx, "ip4", queryName(zone, a))
	dns, isDNS := errors.AsType[*net.DNSError](err)
	switch {
	case isDNS && dns.IsNotFound, err == nil && len(codes) == 0:
		return Result{State: apitypes.NotListed}
	case isDNS && dns.Err == "server misbehaving" && !dns.Temporary(): // package net's text for REFUSED; SERVFAIL is temporary
		return refused(phrase.New("The DNS server refuses the query."))
	case err != nil:
		return Result{State: apitypes.NoAnswer}
	}
	result := Result{State: apitypes.Listed, IsPolicy: IsSpamhaus(zone)}
	for _, code := range codes {
		code = code.Unmap()
		if !code.Is4() || !code.IsLoopback() {
			return refused(phrase.New("The answer %s is not a blocklist's: the DNS server invents addresses, or the list no longer exists.", code))
		}
		b := code.As4()
		if b[1] == 255 || b == [4]byte{127, 0, 0, 1} || b == [4]byte{127, 0, 0, 255} { // Spamhaus; URIBL and SURBL; DNSWL
			return refused(phrase.New("The list refuses the query with the code %s.", code))
		}
		result.Detail = code.String()
		result.IsPolicy = result.IsPolicy && (b[3] == 10 || b[3] == 11) // the PBL
	}
	return result
}

// queryName returns the absolute name under which a zone lists an address (RFC 5782 sections 2.1 and 2.4).
func queryName(zone string, a netip.Addr) string {
	var name strings.Builder
	for _, b := range slices.Backward(a.AsSlice()) {
		if a.Is4() {
			fmt.Fprintf(&name, "%d.", b)
		} else {
			fmt.Fprintf(&name, "%x.%x.", b&15, b>>4)
		}
	}
	return name.String() + zone + "."
}
