package sso

import (
	"context"
	"crypto/subtle"
	"encoding/base64"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/security/sso/provider"
	"posthouse/appliance/users/portal"
	"posthouse/mesh"
)

const (
	// startPath is the target of a link, because the pages' form-action policy also applies to redirects.
	startPath    = "/sso/start"
	callbackPath = "/sso/callback"
	// cookieName holds SECRET.NEXT: the flow's secret and, in base64, the page to open afterward. The portal
	// passes no cookie of this name to or from a home.
	cookieName = "__Host-posthouse-sso"
	// flowLifetime is the time that a user has at the provider.
	flowLifetime = 15 * time.Minute
	secretBytes  = 32
	// maxNextBytes keeps the cookie below the browsers' limit of 4,096 bytes.
	maxNextBytes = 2800
	// catchUpTimeout limits a home's wait for settings that the candidate already has.
	catchUpTimeout = 3 * time.Second
)

func setFlowCookie(w http.ResponseWriter, value string, maxAgeSeconds int) {
	http.SetCookie(w, &http.Cookie{Name: cookieName, Value: value, Path: "/", Secure: true, HttpOnly: true, SameSite: http.SameSiteLaxMode,
		MaxAge: maxAgeSeconds})
}

func flowOf(r *http.Request, secret string) provider.Flow {
	return provider.Flow{Secret: secret, RedirectURI: "https://" + strings.ToLower(r.Host) + callbackPath}
}

// fail shows the password form with the reason.
func (s *Service) fail(w http.ResponseWriter, r *http.Request, err error, next string) {
	e := userError(err)
	s.d.Portal.RenderLogin(w, r, e.Kind.HTTPStatus(), i18n.FromRequest(r).Render(e.TextPhrase()), "", next)
}

// checkReady returns an error for the user if this office cannot take part in a sign-in.
func (s *Service) checkReady() error {
	if err := s.h.Lifecycle.CheckStarted(); err != nil {
		return err
	}
	if !s.load().isOn() {
		return errOff()
	}
	return nil
}

// start sends the browser to the provider.
func (s *Service) start(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	next := r.URL.Query().Get("next")
	if err := s.checkReady(); err != nil {
		s.fail(w, r, err, next)
		return
	}
	// The provider knows only the office's names, and the cookie must be set under the name to which it redirects.
	names := s.hostNames(s.h.Offices.Self())
	if host := (&url.URL{Host: r.Host}).Hostname(); len(names) > 0 && !slices.Contains(names, strings.ToLower(host)) {
		http.Redirect(w, r, s.origin(names[0])+startPath+"?"+r.URL.RawQuery, http.StatusSeeOther)
		return
	}
	secret, err := s.randomText(secretBytes)
	var destination string
	if err == nil {
		destination, _, err = callCandidate(r.Context(), s, beginPath, s.begin, flowOf(r, secret))
	}
	if err != nil {
		s.fail(w, r, err, next)
		return
	}
	if len(next) > maxNextBytes {
		next = portal.StartPath
	}
	setFlowCookie(w, secret+"."+base64.RawURLEncoding.EncodeToString([]byte(next)), int(flowLifetime.Seconds()))
	http.Redirect(w, r, destination, http.StatusSeeOther)
}

// parseFlowCookie returns the parts of the cookie's value. The portal later checks that next is a local page.
func parseFlowCookie(value string) (secret, next string, ok bool) {
	secret, encoded, _ := strings.Cut(value, ".")
	decoded, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil || len(secret) != 2*secretBytes || len(decoded) > maxNextBytes {
		return "", "", false
	}
	return secret, string(decoded), true
}

// callback receives the provider's response (OpenID Connect Core section 3.1.2.5).
func (s *Service) callback(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	query, value := r.URL.Query(), ""
	if c, err := r.Cookie(cookieName); err == nil {
		value = c.Value
	}
	secret, next, ok := parseFlowCookie(value)
	flow := flowOf(r, secret)
	if !ok || subtle.ConstantTimeCompare([]byte(query.Get("state")), []byte(flow.State())) != 1 {
		s.fail(w, r, errExpired(), next) // the cookie stays, so that a forged request cannot cancel a sign-in
		return
	}
	setFlowCookie(w, "", -1)
	if err := s.checkResponse(query); err != nil {
		s.fail(w, r, err, next)
		return
	}
	g, candidate, err := callCandidate(r.Context(), s, redeemPath, s.redeem, redemption{flow, query.Get("code")})
	if err != nil {
		s.fail(w, r, err, next)
		return
	}
	s.forwardToHome(w, r, g, candidate, next)
}

// checkResponse returns an error for the user unless the provider's response has a code to redeem.
func (s *Service) checkResponse(query url.Values) error {
	switch err := s.checkReady(); {
	case err != nil:
		return err
	case query.Has("iss") && query.Get("iss") != s.load().Issuer: // RFC 9207 section 2.4
		return errExpired()
	case query.Has("error") || query.Get("code") == "":
		clip := func(text string) string { return text[:min(len(text), 300)] }
		s.h.Log.Info("provider refused single sign-on", "err", clip(query.Get("error")), "description", clip(query.Get("error_description")))
		return apitypes.Errorf(apitypes.Denied, "sso.canceled", "The sign-in was canceled or refused at the sign-in provider.")
	}
	return nil
}

// forwardToHome lets the user's home start the session, as it does after a password. While the home is
// unreachable, this office starts it.
func (s *Service) forwardToHome(w http.ResponseWriter, r *http.Request, g grant, candidate mesh.NodeID, next string) {
	var home mesh.NodeID
	if u, ok := s.state.User(g.User); ok {
		home = u.Home
	}
	form := url.Values{"candidate": {candidate.String()}, "ticket": {g.Ticket}, "next": {next}}.Encode()
	post := r.Clone(r.Context())
	post.Method, post.URL = http.MethodPost, &url.URL{Path: finishPath}
	post.Body, post.ContentLength = io.NopCloser(strings.NewReader(form)), int64(len(form))
	post.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	post.Header.Del("Authorization")
	s.d.Portal.ServeAtHome(w, post, home, func(w http.ResponseWriter, r *http.Request) { s.finish(w, r, g, next) })
}

// finishAtHome handles the request of forwardToHome. The front office may be stolen, so only a candidate is
// asked who has signed in.
func (s *Service) finishAtHome(w http.ResponseWriter, r *http.Request) {
	form, err := portal.ReadForm(w, r)
	candidate, _ := mesh.ParseNodeID(form.Get("candidate"))
	if err != nil || !s.h.Offices.IsCandidate(candidate) {
		s.fail(w, r, errExpired(), "")
		return
	}
	g, err := call(r.Context(), s, candidate, claimPath, s.claim, claimRequest{form.Get("ticket"), api.PeerFromContext(r.Context())})
	if err != nil {
		s.fail(w, r, err, form.Get("next"))
		return
	}
	s.finish(w, r, g, form.Get("next"))
}

// finish continues the sign-in of a user for whom a candidate has vouched.
func (s *Service) finish(w http.ResponseWriter, r *http.Request, g grant, next string) {
	if _, ok := s.state.User(g.User); !ok || g.Epoch != s.load().epoch {
		ctx, cancel := context.WithTimeout(r.Context(), catchUpTimeout)
		_ = s.h.Company.WaitUntilCaughtUp(ctx) // without a master, the state that this office has decides
		cancel()
	}
	u, ok := s.state.User(g.User)
	if !ok || g.Epoch != s.load().epoch {
		s.fail(w, r, errExpired(), next)
		return
	}
	if err := checkUser(u); err != nil {
		s.fail(w, r, err, next)
		return
	}
	who := s.d.PortalUser(u)
	who.Proof = signin.Proof{Method: signin.SingleSignOn, Factor: g.Factor}
	s.d.Portal.ContinueSignIn(w, r, who, next)
}
