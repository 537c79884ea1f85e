package ui

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
)

// near admits requests from the offices' networks and from those that administrators have allowed. Other clients get a page
// that explains how to reach the console.
func (s *Server) near(h http.Handler) http.Handler {
	far := headers(speaking(http.HandlerFunc(s.tooFar)))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !s.isNear(r) {
			far.ServeHTTP(w, r)
			return
		}
		h.ServeHTTP(w, r)
	})
}

func (s *Server) isNear(r *http.Request) bool {
	a := remote(r)
	switch path := r.URL.Path; {
	case a.IsUnspecified() && (path == "/livez" || path == "/readyz"): // a listed proxy's probe
		return true
	case path == "/metrics" || path == branchStatusPath:
		return a.IsLoopback() || s.d.Networks.IsInternal(a) || s.d.Logins.IsAllowedAddr(a)
	}
	// The network "offices" does not apply, so that defining it cannot lock administrators out.
	return apitypes.IsLocalAddr(a) || s.d.Logins.IsAllowedAddr(a)
}

func (s *Server) tooFar(w http.ResponseWriter, r *http.Request) {
	if strings.HasPrefix(r.URL.Path, api.Prefix) {
		http.Error(w, "This office's admin console is available only from its own network and from the other offices.", http.StatusForbidden)
		return
	}
	host := r.Host
	if i := strings.LastIndexByte(host, ':'); i > strings.LastIndexByte(host, ']') {
		host = host[:i]
	}
	port := "443"
	if a, ok := r.Context().Value(http.LocalAddrContextKey).(fmt.Stringer); ok {
		if at, err := netip.ParseAddrPort(a.String()); err == nil {
			port = fmt.Sprint(at.Port())
		}
	}
	s.render(w, r, http.StatusForbidden, "far", map[string]any{"Title": "Access not allowed from this network", "From": remote(r).String(),
		"Host": strings.Trim(host, "[]"), "Port": port})
}

// staysIn asks for confirmation before administrators block their own IP address.
func (s *Server) staysIn(ctx context.Context, r *http.Request, from *string) error {
	if from == nil {
		return nil
	}
	is, err := api.Settings.Call(ctx, s.node)
	if err != nil {
		return err
	}
	was, _ := apitypes.ParseAdminNetworks(is.AdminsFrom) // it was validated when it was saved
	o, err := apitypes.ParseAdminNetworks(*from)
	if a := remote(r); err == nil && was.Allows(a) && !o.Allows(a) {
		l := i18n.FromContext(ctx)
		return api.RequestConfirmation(ctx, apitypes.Confirmation{Text: l.T("Your IP address is %s. "+
			"After this change, you will no longer be able to open the admin console from that address.",
			a.String()),
			ActionLabel: l.T("Block this IP address")})
	}
	return err
}
