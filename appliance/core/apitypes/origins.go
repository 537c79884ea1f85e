package apitypes

import (
	"net/netip"
	"slices"
	"strings"
)

// Anywhere is the value of Settings.AdminsFrom that allows administrators to sign in from any IP
// address.
const Anywhere = "anywhere"

// AdminNetworks is the set of IP addresses from which administrators may sign in, in addition to
// the offices' local networks. The zero value allows only local networks.
type AdminNetworks struct {
	all      bool
	networks []netip.Prefix
}

// ParseAdminNetworks parses the setting that says where administrators may sign in from
// (Settings.AdminsFrom). text is empty (local networks only), "anywhere", or a list of IP addresses
// and networks. Commas, semicolons or white space separate the entries.
func ParseAdminNetworks(text string) (o AdminNetworks, err error) {
	for _, w := range Words(text) {
		if strings.EqualFold(w, Anywhere) {
			o.all = true
			continue
		}
		p, err := netip.ParsePrefix(w)
		if a, e := netip.ParseAddr(w); e == nil {
			p, err = netip.PrefixFrom(a, a.BitLen()), nil
		}
		if err != nil {
			return AdminNetworks{},
				Errorf(Usage, "settings.origins", "%q is not a valid IP address (such as 203.0.113.7) or network (such as 203.0.113.0/24).", w)
		}
		o.networks = append(o.networks, p.Masked())
	}
	return o, nil
}

// String returns "anywhere", or the addresses and networks separated by commas. This is the format
// of Settings.AdminsFrom.
func (o AdminNetworks) String() string {
	if o.all {
		return Anywhere
	}
	var words []string
	for _, p := range o.networks {
		if w := p.String(); p.IsSingleIP() {
			words = append(words, p.Addr().String())
		} else {
			words = append(words, w)
		}
	}
	return strings.Join(slices.Compact(words), ",")
}

// Allows reports whether administrators may sign in from addr. Local addresses are always allowed.
func (o AdminNetworks) Allows(addr netip.Addr) bool { return IsLocalAddr(addr) || o.Lists(addr) }

// Lists reports whether the setting itself covers addr.
func (o AdminNetworks) Lists(addr netip.Addr) bool {
	return o.all && addr.IsValid() || slices.ContainsFunc(o.networks, func(p netip.Prefix) bool { return p.Contains(addr) })
}

// localNetworks is constant.
var localNetworks = []netip.Prefix{
	netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("172.16.0.0/12"), netip.MustParsePrefix("192.168.0.0/16"),
	netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("169.254.0.0/16"),
	netip.MustParsePrefix("fc00::/7"), netip.MustParsePrefix("fe80::/10"), netip.MustParsePrefix("::1/128"),
}

// LocalNetworks returns the private, loopback and link-local networks. They are the default of OfficesNetwork.
func LocalNetworks() []netip.Prefix { return slices.Clone(localNetworks) }

// IsLocalAddr reports whether a client's address is in LocalNetworks. A listed proxy is never local, because package
// proxies replaces its address with 0.0.0.0.
func IsLocalAddr(addr netip.Addr) bool {
	addr = addr.Unmap().WithZone("")
	return slices.ContainsFunc(localNetworks, func(p netip.Prefix) bool { return p.Contains(addr) })
}

// SurroundingNetwork returns the /24 (IPv4) or /48 (IPv6) network that contains addr. When an
// Internet provider changes a connection's address, the new address is often in the same network.
func SurroundingNetwork(addr netip.Addr) netip.Prefix {
	bits := 24
	if addr.Is6() {
		bits = 48
	}
	p, _ := addr.Prefix(bits)
	return p
}
