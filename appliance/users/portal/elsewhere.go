package portal

import (
	"context"
	"mime"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"posthouse/mesh"
)

// A proxied page has the origin of the front office, which it shares with the admin console and with other users' open pages. A
// branch-only office may have been stolen. Requests therefore carry only what is meant for that office, and responses only what
// user pages need; see "Pages of another office" in appliance/users/DESIGN.md.

const (
	policyField = "Content-Security-Policy"
	mail        = "/webmail" // messages are shown in frames below this path
)

// The paths from which a proxied page may load scripts, which each office serves itself, and those to which it may send
// requests. None of them includes the admin console.
var (
	scripts   = []string{"/static/", "/layout/", "/webmail/static/", "/calendar/static/", "/contacts/static/", "/push/"}
	pagePaths = []string{mail, "/calendar", "/contacts", "/me", "/plan", "/welcome"}
)

// responseFields are the header fields of another office's response that are forwarded unchanged, in addition to the
// X-Posthouse-… fields.
var responseFields = []string{"Accept-Ranges", "Allow", "Cache-Control", "Content-Disposition", "Content-Encoding", "Content-Language",
	"Content-Length", "Content-Range", "Content-Type", "Dav", "Etag", "Hx-Redirect", "Hx-Refresh", "Last-Modified", "Location",
	"Ms-Asprotocolcommands", "Ms-Asprotocolversions", "Ms-Server-Activesync", "X-Aspnet-Version",
	"Retry-After", "Schedule-Tag", "Vary", "Www-Authenticate", "X-Robots-Tag"}

// isPageCookie reports whether a cookie belongs to the user pages. It is false for the session cookie.
func isPageCookie(c *http.Cookie) bool {
	return c.Name == "undo" || strings.HasPrefix(c.Name, "posthouse-")
}

// trustCookiePrefix, followed by an account's ID, names the cookie that marks a computer as trusted.
const trustCookiePrefix = "__Host-posthouse-trust-"

// TrustCookieName returns the name of the cookie that lets a trusted computer skip an account's
// second factor. When a request is forwarded between offices, only that user's home office may read
// or set the cookie.
func TrustCookieName(account mesh.ID) string { return trustCookiePrefix + account.String() }

// isTrustCookieOf reports whether c is the trust cookie of a user whose home is the given office.
func (p *Portal) isTrustCookieOf(c *http.Cookie, home mesh.NodeID) bool {
	text, ok := strings.CutPrefix(c.Name, trustCookiePrefix)
	var id mesh.ID
	if !ok || id.UnmarshalText([]byte(text)) != nil {
		return false
	}
	user, ok := p.d.LookupUser(id)
	return ok && user.Home == home
}

// filterRequest removes from a request what is not meant for the destination office: the cookies of the admin console and of the
// company's other servers, and the credentials of other offices' users. It reports whether the request has the session of a
// user of that office.
func (p *Portal) filterRequest(r *http.Request, to mesh.NodeID) (theirs bool) {
	theirs = HasSessionCookie(r) && p.session(r).home == to
	all := r.Cookies()
	r.Header.Del("Cookie")
	for _, c := range all {
		if isPageCookie(c) || theirs && c.Name == cookieName || p.isTrustCookieOf(c, to) {
			r.AddCookie(c)
		}
	}
	if name, _, ok := r.BasicAuth(); !ok || p.d.HomeOffice(name) != to {
		r.Header.Del("Authorization")
	}
	r.Header.Del("Referer")    // it can be a page of the admin console, or a welcome link with its secret
	r.Header.Del("Connection") // an upgraded connection would bypass the filters
	r.Header.Del("Upgrade")
	return theirs
}

// filterResponse reduces a response's header to what user pages need. own is the header of this office's pages. page is false if the
// request had no session at the other office, in which case the response is meant for clients other than browsers.
func (p *Portal) filterResponse(a *http.Response, from mesh.NodeID, host string, own http.Header, page bool) {
	was, h := a.Header, own.Clone()
	for field, v := range was {
		if slices.Contains(responseFields, field) || strings.HasPrefix(field, "X-Posthouse-") {
			h[field] = v
		}
	}
	for _, c := range a.Cookies() {
		isSession := c.Name == cookieName && (c.Value == "" || strings.HasPrefix(c.Value, from.String()+"."))
		if c.Domain == "" && (isPageCookie(c) || isSession || p.isTrustCookieOf(c, from)) {
			h.Add("Set-Cookie", c.String())
		}
	}
	if h.Get("Location") != "" {
		h.Set("Location", safeLocation(h.Get("Location")))
	}
	// A cached page would outlive the removal of the office that produced it.
	kind, _, _ := mime.ParseMediaType(h.Get("Content-Type"))
	if (!strings.HasPrefix(kind, "image/") || strings.HasSuffix(kind, "xml")) && h.Get("Cache-Control") != "private, no-cache" {
		h.Set("Cache-Control", "no-store")
	}
	if !page {
		h.Set(policyField, "sandbox; default-src 'none'")
		a.Header = h
		return
	}
	h.Del("Www-Authenticate") // the browser would prompt for a password
	rules := strings.Join(was[policyField], ", ")
	if rules == "" || rules[0] == ';' { // it extends the policy of the front office
		rules = own.Get(policyField) + rules
	}
	h[policyField] = []string{rules, policy(host)} // browsers obey both
	a.Header = h
}

// safeLocation returns a cleaned redirect target, or StartPath if the target is outside the user pages.
func safeLocation(address string) string {
	to, err := url.Parse(address)
	if err != nil || to.Scheme != "" || to.Host != "" {
		return StartPath
	}
	at := path.Clean(to.Path) // browsers do so, too
	if !slices.ContainsFunc(pagePaths, func(x string) bool { return at == x || strings.HasPrefix(at, x+"/") }) {
		return StartPath
	}
	return (&url.URL{Path: at, RawQuery: to.RawQuery, Fragment: to.Fragment}).String()
}

// policy returns the Content Security Policy that restricts every page of another office.
func policy(host string) string {
	at := func(paths []string, end string) (all string) {
		for _, x := range paths {
			all += " https://" + host + x + end
		}
		return all
	}
	there, shown := at(pagePaths, "")+at(pagePaths, "/"), " https://"+host+mail+"/"
	return "script-src" + at(scripts, "") + "; connect-src" + there + "; form-action" + there +
		"; frame-src" + shown + "; object-src" + shown + "; base-uri 'none'; frame-ancestors 'self'"
}

// final is a transport to another office that yields only the final response. httputil.ReverseProxy
// would pass interim responses, such as "103 Early Hints", on to the browser unfiltered.
type final struct {
	http.RoundTripper
	ctx context.Context // lacks the client trace that reports interim responses
}

// RoundTrip implements http.RoundTripper: it sends the request and keeps interim responses, such as
// 103 Early Hints, from reaching the browser. It does so by using a context without the
// httptrace.ClientTrace that reports them.
func (f final) RoundTrip(r *http.Request) (*http.Response, error) {
	return f.RoundTripper.RoundTrip(r.WithContext(f.ctx))
}
