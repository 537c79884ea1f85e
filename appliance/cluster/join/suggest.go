package join

import (
	"context"
	"net"
	"strconv"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/core/hostname"
	"posthouse/mesh"
)

const (
	// suggestionLimit is short, because an administrator waits for a form or a prompt.
	suggestionLimit = 2 * time.Second
	// maxLocalDomains bounds the lookups that a DHCP server can cause.
	maxLocalDomains = 6
)

// IsHostName reports whether other machines could know a server by this lowercase name (RFC 1123 section 2.1).
func IsHostName(name string) bool {
	return name == mesh.DomainKey(name) && hostname.Check(name) == nil
}

// Suggest returns the office that the SRV record of the local network's domain prefers, other than ownHost, or the zero
// value if there is none. Anyone on that network can forge the result, so it must never be joined without being confirmed.
func Suggest(ctx context.Context, env *environment.Environment, ownHost string) apitypes.JoinSuggestion {
	if env.LocalDomains == nil {
		return apitypes.JoinSuggestion{}
	}
	ctx, cancel := context.WithTimeout(ctx, suggestionLimit)
	defer cancel()
	domains := env.LocalDomains()
	for _, domain := range domains[:min(len(domains), maxLocalDomains)] {
		if !IsHostName(domain) {
			continue
		}
		_, records, _ := env.Resolver.LookupSRV(ctx, "posthouse", "udp", domain) // most domains have none
		for _, record := range records {
			target := strings.ToLower(strings.TrimSuffix(record.Target, "."))
			if !IsHostName(target) || IsToken(target) || strings.EqualFold(target, ownHost) || record.Port == 0 {
				continue
			}
			if port := strconv.Itoa(int(record.Port)); port != DefaultPort {
				target = net.JoinHostPort(target, port)
			}
			return apitypes.JoinSuggestion{Target: target, Domain: domain}
		}
	}
	return apitypes.JoinSuggestion{}
}
