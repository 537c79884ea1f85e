package accessrules

import (
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"posthouse/appliance/core/apitypes"
)

// addrRange is an inclusive range of IPv4 or IPv6 addresses.
type addrRange struct {
	_           struct{} `cbor:",toarray"`
	First, Last netip.Addr
}

// networkName cannot be mistaken for an address, which has a dot or a colon.
var networkName = regexp.MustCompile(`^\pL[\pL\d-]{0,39}$`)

// privateRanges returns the private, loopback and link-local addresses, the default of the network "offices".
func privateRanges() (out []addrRange) {
	for _, p := range apitypes.LocalNetworks() {
		out = append(out, prefixRange(p))
	}
	return out
}

// normalize returns the form in which addresses are compared.
func normalize(a netip.Addr) netip.Addr { return a.Unmap().WithZone("") }

func prefixRange(p netip.Prefix) addrRange {
	first := p.Masked().Addr()
	b := first.AsSlice()
	for bit := p.Bits(); bit < first.BitLen(); bit++ {
		b[bit/8] |= 0x80 >> (bit % 8)
	}
	last, _ := netip.AddrFromSlice(b)
	return addrRange{First: first, Last: last}
}

// parseRange parses an address, a prefix or "first-last". IPv4-mapped addresses become IPv4 addresses.
func parseRange(text string) (addrRange, error) {
	var r addrRange
	if p, err := netip.ParsePrefix(text); err == nil {
		r = prefixRange(p)
	} else {
		first, last, isRange := strings.Cut(text, "-")
		if !isRange {
			last = first
		}
		r.First, _ = netip.ParseAddr(strings.TrimSpace(first))
		r.Last, _ = netip.ParseAddr(strings.TrimSpace(last))
	}
	if !strings.Contains(text, "%") { // unmapping would hide a zone
		if r.First.Unmap().Is4() && r.Last.Unmap().Is4() {
			r.First, r.Last = r.First.Unmap(), r.Last.Unmap()
		}
		if r.isValid() {
			return r, nil
		}
	}
	return addrRange{}, apitypes.Errorf(apitypes.Usage, "access.address",
		"%q is not an IP address, a network such as 203.0.113.0/24, or a range such as 203.0.113.5-203.0.113.9.", text)
}

func (r addrRange) isValid() bool {
	return r.First.IsValid() && r.First.BitLen() == r.Last.BitLen() && r.First.Zone() == "" && r.Last.Zone() == "" && !r.Last.Less(r.First)
}

// String formats the range as a single IP address, a CIDR prefix or "first-last", whichever is
// shortest. parseRange accepts the result.
func (r addrRange) String() string {
	if r.First == r.Last {
		return r.First.String()
	}
	for bits := range r.First.BitLen() {
		if p := netip.PrefixFrom(r.First, bits); p.Masked() == p && prefixRange(p) == r {
			return p.String()
		}
	}
	return r.First.String() + "-" + r.Last.String()
}

// vouchesFor is contains for ranges that grant something. Anyone can appear with a router's address, so that counts only if
// it is listed by itself.
func vouchesFor(ranges []addrRange, a netip.Addr, isRouter bool) bool {
	if isRouter {
		return slices.Contains(ranges, addrRange{First: a, Last: a})
	}
	return contains(ranges, a)
}

// contains takes a normalized address. All IPv4 addresses sort before all IPv6 addresses, so a range holds only one kind.
func contains(ranges []addrRange, a netip.Addr) bool {
	return slices.ContainsFunc(ranges, func(r addrRange) bool { return r.First.Compare(a) <= 0 && a.Compare(r.Last) <= 0 })
}
