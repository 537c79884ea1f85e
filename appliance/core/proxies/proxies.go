// Package proxies finds the address of a client that connects through a reverse proxy or load balancer. It accepts
// PROXY headers (versions 1 and 2) on TCP listeners and X-Forwarded-For on HTTPS, from the addresses in
// trusted_proxies only, and replaces the remote address, so that no other package needs to know about proxies.
//
// The address of a listed proxy never leaves this package. Where no client is named, the remote address is 0.0.0.0.
// That address is external at every office, including those that do not list the proxy.
package proxies

import (
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
)

const (
	forwardedFor = "X-Forwarded-For"
	// maxHops limits the entries of X-Forwarded-For that are examined.
	maxHops = 16
	// warningLife is how long a warning remains after its cause was last seen.
	warningLife = time.Hour
	// maxWarnings limits the simultaneous warnings, and with them the log lines.
	maxWarnings = 4
)

// Resolver applies an office's trusted_proxies. It is safe for concurrent use.
type Resolver struct {
	listed   []netip.Prefix
	webPorts []string // the listen addresses at which a PROXY header is optional
	log      *slog.Logger

	mu       sync.Mutex
	warnings map[warning]sighting
}

// warning identifies an alert by its name and the proxy that caused it.
type warning struct {
	name  string
	proxy netip.Addr
}

type sighting struct{ first, last time.Time }

// New returns the Resolver for a valid configuration.
func New(c *config.Config, log *slog.Logger) *Resolver {
	return &Resolver{listed: c.ProxyNetworks(), webPorts: []string{c.Listen.HTTPS, c.Listen.HTTP}, log: log, warnings: map[warning]sighting{}}
}

// parseRemote parses the remote address of a connection. The result is invalid if that is not an IP address.
func parseRemote(hostPort string) netip.AddrPort {
	a, _ := netip.ParseAddrPort(hostPort)
	return netip.AddrPortFrom(a.Addr().Unmap().WithZone(""), a.Port())
}

func (r *Resolver) isListed(a netip.Addr) bool {
	return slices.ContainsFunc(r.listed, func(p netip.Prefix) bool { return p.Contains(a) })
}

// isClient reports whether an address that a proxy has named can be a client's. A loopback address is the proxy's own.
func isClient(a netip.Addr) bool { return a.IsValid() && !a.IsUnspecified() && !a.IsLoopback() }

// proxyItself returns the remote address of a connection on which a listed proxy speaks for itself, and may therefore
// send X-Forwarded-For.
func proxyItself(port uint16) netip.AddrPort {
	return netip.AddrPortFrom(netip.IPv4Unspecified(), port)
}

// unnamed returns the remote address of a connection whose PROXY header names no client. It may still carry a
// client's own bytes, so it differs from proxyItself by the port 0.
func unnamed() netip.AddrPort { return netip.AddrPortFrom(netip.IPv4Unspecified(), 0) }

// Handler sets the RemoteAddr of a listed proxy's requests from X-Forwarded-For. The server's listener must come from Listen.
func (r *Resolver) Handler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if lines := req.Header.Values(forwardedFor); len(lines) > 0 {
			switch from := parseRemote(req.RemoteAddr); {
			case from.Addr().IsUnspecified() && from != unnamed():
				req = req.WithContext(req.Context()) // a copy, because a handler must not modify its request
				req.RemoteAddr = netip.AddrPortFrom(r.lastUnlistedHop(lines), from.Port()).String()
			case apitypes.IsLocalAddr(from.Addr()):
				r.warn(alerts.ProxyUnlisted, from.Addr())
			}
		}
		next.ServeHTTP(w, req)
	})
}

// lastUnlistedHop returns the client in the lines of X-Forwarded-For, or 0.0.0.0 if they name none. Each proxy appends
// its peer, so everything before the last unlisted entry is that client's own claim.
func (r *Resolver) lastUnlistedHop(lines []string) netip.Addr {
	rest := strings.Join(lines, ",")
	for range maxHops {
		comma := strings.LastIndexByte(rest, ',')
		entry := strings.TrimSpace(rest[comma+1:])
		hop, err := netip.ParseAddr(entry)
		if err != nil {
			hop = parseRemote(entry).Addr() // some proxies add the port
		}
		if hop = hop.Unmap().WithZone(""); !r.isListed(hop) {
			if isClient(hop) {
				return hop
			}
			break
		}
		rest = rest[:max(comma, 0)]
	}
	return netip.IPv4Unspecified()
}

// warn raises or prolongs a warning. Callers pass only local or listed addresses, so a client on the Internet cannot
// cause one unless a proxy really is set up incorrectly.
func (r *Resolver) warn(name string, proxy netip.Addr) {
	key, now := warning{name, proxy}, time.Now()
	r.mu.Lock()
	r.expire(now)
	seen, isKnown := r.warnings[key]
	isNew := !isKnown && len(r.warnings) < maxWarnings
	if isNew {
		seen.first = now
	}
	if isKnown || isNew {
		r.warnings[key] = sighting{seen.first, now}
	}
	r.mu.Unlock()
	if isNew {
		r.log.Warn("a proxy does not match trusted_proxies", "alert", name, "addr", proxy.String())
	}
}

// expire requires r.mu.
func (r *Resolver) expire(now time.Time) {
	for key, seen := range r.warnings {
		if now.Sub(seen.last) >= warningLife {
			delete(r.warnings, key)
		}
	}
}

// Conditions reports the proxies that did not match the configuration within the last hour.
func (r *Resolver) Conditions(_ time.Time, add func(alerts.Condition)) {
	var all []alerts.Condition
	r.mu.Lock()
	r.expire(time.Now())
	for key, seen := range r.warnings {
		all = append(all, key.condition().WithSince(seen.first.UTC()))
	}
	r.mu.Unlock()
	slices.SortFunc(all, func(a, b alerts.Condition) int { return strings.Compare(a.Subject, b.Subject) })
	for _, c := range all {
		add(c)
	}
}

func (w warning) condition() alerts.Condition {
	proxy := w.proxy.String()
	if w.name == alerts.ProxyHeaderMissing {
		return alerts.Warningf(alerts.ProxyHeaderMissing, proxy,
			"Clients cannot connect through the proxy at %s, because it sends no valid PROXY header.", proxy).
			WithNext("Turn on the PROXY protocol at the proxy, or remove its address from trusted_proxies and restart Posthouse.")
	}
	return alerts.Warningf(alerts.ProxyUnlisted, proxy,
		"%s acts as a proxy but is not listed in trusted_proxies, so its clients may be mistaken for internal ones.", proxy).
		WithNext("If it is your proxy, add its address to trusted_proxies in the configuration file and restart Posthouse.")
}
