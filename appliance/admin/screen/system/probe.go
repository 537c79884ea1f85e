package system

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

// probeAttempts allows for lost packets. Each attempt takes about a second.
const probeAttempts = 4

// ProbeNeighbor reports whether another machine answers ARP or Neighbor Discovery for an address, as even a router that
// ignores ping does. The card needs no address of its own.
func (s *System) ProbeNeighbor(ctx context.Context, card, address string) bool {
	if s.run(ctx, "ip", "neighbor", "flush", "to", address, "dev", card) != nil {
		return false
	}
	if s.run(ctx, "ip", "neighbor", "replace", address, "dev", card, "use", "nud", "none") != nil {
		return false
	}
	for range 2 * probeAttempts { // if the other machine speaks first, the kernel waits 5 seconds before it asks
		time.Sleep(time.Second)
		var neighbors []struct{ State []string }
		err := s.readIP(ctx, &neighbors, "neighbor", "show", "to", address, "dev", card)
		switch {
		case err != nil || len(neighbors) == 0 || slices.Contains(neighbors[0].State, "FAILED"):
			return false
		case slices.Contains(neighbors[0].State, "REACHABLE"):
			return true
		}
	}
	return false
}

// ProbeDNS asks a DNS server for the root zone's servers. knowsInternet is true if it has an answer.
func (s *System) ProbeDNS(card, server string) (responds, knowsInternet bool) {
	code, responds := queryServer(card, server, ".", dnsmessage.TypeNS)
	return responds, responds && code == dnsmessage.RCodeSuccess
}

// FindBlockedName returns a name for which a DNS server has an answer that does not reach the node, or "" if it finds none.
// That a name does not exist is an answer too. The node uses the resolver in /etc/resolv.conf, which decides by a name's
// domain whether to forward a query, and treats .local separately.
func (s *System) FindBlockedName(ctx context.Context, card, server string) string {
	for _, name := range []string{"example.com", "company.local"} {
		code, responds := queryServer(card, server, name+".", dnsmessage.TypeA)
		hasAnswer := responds && (code == dnsmessage.RCodeSuccess || code == dnsmessage.RCodeNameError)
		if hasAnswer && !isAnsweredByResolver(ctx, name+".") {
			return name
		}
	}
	return ""
}

// isAnsweredByResolver looks up a name with the same resolver as environment.System.
func isAnsweredByResolver(ctx context.Context, name string) bool {
	resolver := &net.Resolver{PreferGo: true}
	for range 2 { // systemd-resolved may not have read new settings yet, or may still be waiting for another server
		_, err := resolver.LookupNetIP(ctx, "ip4", name)
		dnsErr, isDNSError := errors.AsType[*net.DNSError](err)
		if err == nil || isDNSError && dnsErr.IsNotFound {
			return true
		}
		time.Sleep(time.Second)
	}
	return false
}

// queryServer sends a query for a valid absolute name directly to a DNS server, and returns the response code.
func queryServer(card, server, name string, kind dnsmessage.Type) (code dnsmessage.RCode, responds bool) {
	ip, err := netip.ParseAddr(server)
	if err != nil {
		return 0, false
	}
	if ip.IsLinkLocalUnicast() {
		ip = ip.WithZone(card)
	}
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(ip, 53)))
	if err != nil {
		return 0, false
	}
	defer conn.Close()
	query := dnsmessage.Message{Header: dnsmessage.Header{ID: uint16(rand.Uint32()), RecursionDesired: true},
		Questions: []dnsmessage.Question{{Name: dnsmessage.MustNewName(name), Type: kind, Class: dnsmessage.ClassINET}}}
	packet, _ := query.Pack() // the message is valid
	answer := make([]byte, 512)
	for range probeAttempts {
		conn.SetDeadline(time.Now().Add(time.Second))
		conn.Write(packet)
		size, _ := conn.Read(answer) // after an error, there is nothing to parse
		header, err := new(dnsmessage.Parser).Start(answer[:size])
		if err == nil && header.Response && header.ID == query.ID {
			return header.RCode, true
		}
	}
	return 0, false
}
