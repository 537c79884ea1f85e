package portal

import (
	"context"
	"net/http"

	"posthouse/appliance/core/i18n"
	"posthouse/mesh"
)

type unreachableKey struct{}

// ServeHomeUnreachable responds that a request cannot be served because the user's home office is unreachable.
func (p *Portal) ServeHomeUnreachable(w http.ResponseWriter, r *http.Request, home mesh.NodeID) {
	text := i18n.FromRequest(r).T("Your mailbox is hosted at the office %s, which is currently unreachable.", p.d.NodeName(home))
	p.serveUnavailable(w, r.WithContext(context.WithValue(r.Context(), unreachableKey{}, home)), text)
}

// UnreachableHome is for Deps.RenderUnavailable. It returns the office whose outage the page reports, or 0.
func UnreachableHome(ctx context.Context) mesh.NodeID {
	home, _ := ctx.Value(unreachableKey{}).(mesh.NodeID)
	return home
}

type vouchedPageKey struct{}

// ProxyPage has an office other than the home serve a page to a user whose session this office has verified. That office
// does not get the session, so the transport must vouch for the user. If it does not respond, fallback serves the request.
func (p *Portal) ProxyPage(w http.ResponseWriter, r *http.Request, to mesh.NodeID, by http.RoundTripper, fallback http.HandlerFunc) {
	p.proxyWithFallback(w, r.WithContext(context.WithValue(r.Context(), vouchedPageKey{}, true)), to, by, fallback)
}

// proxyWithFallback proxies a request. If that fails, fallback reads it again from its beginning.
func (p *Portal) proxyWithFallback(w http.ResponseWriter, r *http.Request, to mesh.NodeID, by http.RoundTripper,
	fallback http.HandlerFunc) {
	again := &rereader{body: r.Body}
	r.Body = again
	p.proxy(w, r, to, by, func(w http.ResponseWriter, r *http.Request) {
		body, whole := again.stop()
		r.Body = body
		fallback(w, r.WithContext(context.WithValue(r.Context(), brokenKey{}, whole && r.Method == http.MethodPost)))
	})
}

// VouchedUser returns the user for whom another office has vouched, unless that user may no longer sign in.
func (p *Portal) VouchedUser(ctx context.Context) (User, bool) {
	who, ok := ctx.Value(userKey{}).(User)
	if !ok {
		return User{}, false
	}
	who, ok = p.d.LookupUser(who.ID)
	return p.withCompany(who), ok
}
