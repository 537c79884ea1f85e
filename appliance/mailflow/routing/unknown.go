package routing

import (
	"cmp"

	"posthouse/appliance/core/setting"
	"posthouse/appliance/users/accounts"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/route"
	"posthouse/transport/srs"
)

// These settings decide where mail for a domain's unknown addresses goes. They are stored by the domain's ID, so they
// survive a rename.
var (
	// CatchAll is an address in the company.
	CatchAll = setting.Key[string]{Name: accounts.CatchAllKey, Codec: setting.String[string]()}
	// UnknownTo is the company's old mail server, as host or host:port.
	UnknownTo = setting.Key[string]{Name: "domain.unknown-to.", Codec: setting.String[string]()}
)

// SRSSecret names the secret of the Sender Rewriting Scheme. A branch-only office cannot read it.
const SRSSecret = "srs"

// OldServer returns the server that receives mail for the unknown addresses of the named domain. The host is "" if
// there is none.
func OldServer(state *domain.Machine, name string, smtpPort int) (host string, port uint16) {
	x, ok := state.LocalDomain(name)
	if !ok {
		return "", 0
	}
	stored := UnknownTo.For(x.ID.String()).Get(state)
	if stored == "" {
		return "", 0
	}
	host, port, _ = domain.ParseSmarthost(stored) // checked when it was set
	return host, cmp.Or(port, uint16(smtpPort), 25)
}

// resolveUnknown resolves an address in one of the company's domains that no user, alias or group has.
func (r *Router) resolveUnknown(a mesh.Address) (route.Resolution, bool) {
	if out, ok := r.resolveSRS(a); ok {
		return out, true
	}
	if host, _ := OldServer(r.state, a.Domain, 0); host != "" {
		return route.Resolution{Kind: route.Found, Targets: external(a)}, true
	}
	x, ok := r.state.LocalDomain(a.Domain)
	if !ok || r.d.StateAge() > route.CurrentFor { // a user may have the address by now
		return route.Resolution{}, false
	}
	to, err := mesh.ParseAddress(CatchAll.For(x.ID.String()).Get(r.state))
	if err != nil {
		return route.Resolution{}, false
	}
	found := r.state.Resolve(to)
	return r.convert(found), found.Kind == domain.Inside
}

// resolveSRS resolves the rewritten sender of a forwarded message. It leads to the original sender, and accepts only
// delivery reports.
func (r *Router) resolveSRS(a mesh.Address) (route.Resolution, bool) {
	if !srs.Is(a) || !r.state.IsLocalDomain(a.Domain) {
		return route.Resolution{}, false
	}
	secret, err := r.state.Secret(SRSSecret)
	if len(secret) == 0 || err != nil {
		return route.Resolution{Kind: route.Found, Elsewhere: true}, true
	}
	to, ok := srs.Reverse(secret, r.h.Now(), a)
	if !ok || r.state.IsLocalDomain(to.Domain) {
		return route.Resolution{}, false
	}
	return route.Resolution{Kind: route.Found, Targets: external(to), ReportsOnly: true}, true
}

func external(a mesh.Address) []route.Target {
	return []route.Target{{Recipient: transport.Recipient{Address: a.String()}}}
}
