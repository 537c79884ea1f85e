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

// Another office's pages stand under the address of the office in front, beside the administration
// and beside what others have open in that browser. A branch-only office may be stolen. So no office
// gets what is not for it, and of its answer a browser gets what people's pages need: see "Pages of
// another office" in appliance/webapp/DESIGN.md.

const (
	policyField = "Content-Security-Policy"
	mail        = "/webmail" // below it are letters, in frames
)

// Paths below which a page of another office finds its scripts, which each office serves itself, and
// those to which it may send anything. The administration is at none of them.
var (
	scripts = []string{"/static/", "/layout/", "/webmail/static/", "/calendar/static/", "/contacts/static/", "/push/"}
	people  = []string{mail, "/calendar", "/contacts", "/me", "/plan", "/welcome"}
)

// answerFields are the header fields of another office's answer that go on as they are, beside those
// of our own, X-Posthouse-…, by which offices understand each other.
var answerFields = []string{"Accept-Ranges", "Allow", "Cache-Control", "Content-Disposition", "Content-Encoding", "Content-Language",
	"Content-Length", "Content-Range", "Content-Type", "Dav", "Etag", "Hx-Redirect", "Hx-Refresh", "Last-Modified", "Location",
	"Retry-After", "Schedule-Tag", "Vary", "Www-Authenticate", "X-Robots-Tag"}

// ofPeople reports whether a cookie is for people's pages. The person's own one is not meant here.
func ofPeople(c *http.Cookie) bool {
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

// addressed takes out of a request what is not for the office that it goes to: cookies of the
// administration and of other servers of the company, and log-ins of people who live elsewhere. It
// reports whether somebody has logged in who lives there.
func (p *Portal) addressed(r *http.Request, to mesh.NodeID) (theirs bool) {
	theirs = HasSessionCookie(r) && p.session(r).home == to
	all := r.Cookies()
	r.Header.Del("Cookie")
	for _, c := range all {
		if ofPeople(c) || theirs && c.Name == cookieName || p.isTrustCookieOf(c, to) {
			r.AddCookie(c)
		}
	}
	if name, _, ok := r.BasicAuth(); !ok || p.d.HomeOffice(name) != to {
		r.Header.Del("Authorization")
	}
	r.Header.Del("Referer")    // it can be a page of the admin console, or a welcome link with its secret
	r.Header.Del("Connection") // no other protocol either, whose bytes nobody would look at
	r.Header.Del("Upgrade")
	return theirs
}

// bounded leaves of an answer's header what people's pages need. own is that of this office's pages;
// page is false for an answer to who has not logged in at the other office, which is for programs.
func (p *Portal) bounded(a *http.Response, from mesh.NodeID, host string, own http.Header, page bool) {
	was, h := a.Header, own.Clone()
	for field, v := range was {
		if slices.Contains(answerFields, field) || strings.HasPrefix(field, "X-Posthouse-") {
			h[field] = v
		}
	}
	for _, c := range a.Cookies() {
		isSession := c.Name == cookieName && (c.Value == "" || strings.HasPrefix(c.Value, from.String()+"."))
		if c.Domain == "" && (ofPeople(c) || isSession || p.isTrustCookieOf(c, from)) {
			h.Add("Set-Cookie", c.String())
		}
	}
	if h.Get("Location") != "" {
		h.Set("Location", within(h.Get("Location")))
	}
	// A page that a browser keeps would outlast the office that has made it.
	kind, _, _ := mime.ParseMediaType(h.Get("Content-Type"))
	if (!strings.HasPrefix(kind, "image/") || strings.HasSuffix(kind, "xml")) && h.Get("Cache-Control") != "private, no-cache" {
		h.Set("Cache-Control", "no-store")
	}
	if !page {
		h.Set(policyField, "sandbox; default-src 'none'")
		a.Header = h
		return
	}
	h.Del("Www-Authenticate") // a browser would ask for a password in a window of its own
	rules := strings.Join(was[policyField], ", ")
	if rules == "" || rules[0] == ';' { // it goes on with the policy of the office in front
		rules = own.Get(policyField) + rules
	}
	h[policyField] = []string{rules, policy(host)} // browsers obey both
	a.Header = h
}

// within returns an address as it was, but for another one if it leads elsewhere than to people's pages.
func within(address string) string {
	to, err := url.Parse(address)
	if err != nil || to.Scheme != "" || to.Host != "" {
		return StartPath
	}
	at := path.Clean(to.Path) // browsers do so, too
	if !slices.ContainsFunc(people, func(x string) bool { return at == x || strings.HasPrefix(at, x+"/") }) {
		return StartPath
	}
	return (&url.URL{Path: at, RawQuery: to.RawQuery, Fragment: to.Fragment}).String()
}

// policy is what every page of another office has to keep to.
func policy(host string) string {
	at := func(paths []string, end string) (all string) {
		for _, x := range paths {
			all += " https://" + host + x + end
		}
		return all
	}
	there, shown := at(people, "")+at(people, "/"), " https://"+host+mail+"/"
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
