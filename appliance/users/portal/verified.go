package portal

import "net/http"

// SetStepUp sets the function that asks a signed-in user for a second factor.
// RequireVerifiedSession calls it if the session has not presented one. Call SetStepUp before
// serving requests.
func (p *Portal) SetStepUp(step SecondStep) { p.stepUp = step }

// RequireVerifiedSession is like RequireSession, but a user who has a second factor must have
// presented it in this session, and is otherwise asked for it first. A session can lack it if, for
// example, the company requires it only outside the offices' networks.
//
// Use it for pages that show or change credentials. It accepts only a browser session, not HTTP
// Basic authentication or a user whom another office vouches for.
func (p *Portal) RequireVerifiedSession(h Page) http.Handler {
	session := p.RequireSession(func(w http.ResponseWriter, r *http.Request, who User) {
		if who.Proof.Factor != "" || p.stepUp == nil || !p.stepUp(w, r, who, page(r)) {
			h(w, r, who)
		}
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Context().Value(userKey{}) != nil {
			http.Error(w, "This page needs a browser session.", http.StatusForbidden)
			return
		}
		r = r.Clone(r.Context())
		r.Header.Del("Authorization")
		session.ServeHTTP(w, r)
	})
}
