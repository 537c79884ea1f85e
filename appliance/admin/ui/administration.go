package ui

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/layout"
)

// An administrator can also be a user who is signed in to the webmail. The console then opens with only the administrator's
// password, next to the webmail, and closes after a short idle time.

const (
	// administrationPath is the target of the webmail's link to the console.
	administrationPath = "/administration"
	// accountPath is where administrators change their passwords.
	accountPath = "/account"
	// openFor is the idle timeout of a console session that was opened from the webmail.
	openFor = 15 * time.Minute
	// fromField names the branch-only office that redirected the browser here, and asField the administrator. Both appear in
	// the sign-in page's query and in its form.
	fromField, asField = "from", "as"
)

// own is the data of the console's header for an administrator who is also a webmail user.
type own struct {
	WebmailURL string // base URL of the user's webmail; "" for this office
	Until      time.Time
}

// administration redirects a webmail user to the console, which only master candidates serve.
func (s *Server) administration(w http.ResponseWriter, r *http.Request) {
	to, from := loginFirst("/"), s.d.OfficeName
	p, account := s.d.Logins.SignedInUser(r)
	lives := s.d.Offices.BranchOnlyName(p.Home)
	switch {
	case s.actor(r).Role != "":
		to = "/"
	case account == "" || s.d.Company.CheckCanAdminister() == nil && lives == "":
	default:
		if lives != "" {
			from = lives
		}
		if at, err := url.Parse(s.d.Offices.CandidateURL()); err == nil && at.Host != "" && at.Host != r.Host {
			to = at.String() + "login?" + url.Values{fromField: {from}, asField: {account}}.Encode()
		}
	}
	http.Redirect(w, r, to, http.StatusSeeOther)
}

// mayStandBeside returns an error if the browser's webmail pages come from a branch-only office. That office's machine may be
// stolen, and its pages could submit console forms from the same origin.
func (s *Server) mayStandBeside(r *http.Request) error {
	p, account := s.d.Logins.SignedInUser(r)
	lives := s.d.Offices.BranchOnlyName(p.Home)
	if account == "" || lives == "" {
		return nil
	}
	why := i18n.FromRequest(r).T("Your mailbox is hosted at the branch-only office %s. To open the admin console, sign out of webmail "+
		"here first.",
		s.displayName(lives))
	return apitypes.Errorf(apitypes.Denied, "login.branch", "%s", why)
}

// asPerson completes the administrators' sign-in page for a webmail user.
func (s *Server) asPerson(r *http.Request, l *layout.Login) {
	if p, account := s.d.Logins.SignedInUser(r); account != "" && !r.URL.Query().Has(asField) && (l.Name == "" || l.Name == account) {
		l.User, l.Name = p, account
		return
	}
	if from := r.FormValue(fromField); s.d.Offices.BranchURL(from) != "" {
		l.FromOffice, l.Name = from, cmp.Or(l.Name, r.FormValue(asField))
	}
}

// used reports whether a request counts as the administrator's activity. The requests with which a
// page updates itself do not.
func (x *session) used(r *http.Request) bool {
	if x.idle == 0 {
		return true
	}
	if destination := r.Header.Get("Sec-Fetch-Dest"); destination != "" {
		return destination != "empty"
	}
	// Safari before 16.4 does not send that field. Browsers ask for XHTML only when they navigate.
	return strings.Contains(r.Header.Get("Accept"), "application/xhtml+xml")
}

// extend restarts the session's idle timeout.
func (x *session) extend(now time.Time) { x.until = now.Add(cmp.Or(x.idle, sessionIdle)) }

// own returns the header data for an administrator, or nil if the administrator is not using the webmail.
func (s *Server) own(r *http.Request, who apitypes.Actor) (header *own) {
	_, account := s.d.Logins.SignedInUser(r)
	s.withSession(r, func(x *session) {
		if x.at != "" || account == who.Name {
			header = &own{strings.TrimSuffix(x.at, "/"), x.until}
		}
	})
	return header
}

// apart ends a console session that was opened from the webmail when the user signs out, and before a page from a branch-only
// office is served; see mayStandBeside.
func (s *Server) apart(leaves bool, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if c, err := r.Cookie(cookieName); err == nil && s.opened(c.Value) {
			if p, _ := s.d.Logins.SignedInUser(r); leaves || s.d.Offices.BranchOnlyName(p.Home) != "" {
				s.end(w, c.Value)
			}
		}
		h.ServeHTTP(w, r)
	})
}

// opened reports whether a session was opened from the webmail.
func (s *Server) opened(cookie string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	x := s.sessions[cookie]
	return x != nil && x.idle > 0
}

// accountPage shows an administrator's permissions and the form to change the password.
func (s *Server) accountPage(ctx context.Context, x *frame, r *http.Request) error {
	x.Title, x.Page = i18n.FromContext(ctx).T("Your account"), "account"
	x.Command, x.JSON = "posthouse admin passwd "+x.Actor.Name, "/api/v1/administrators"
	x.Body = ours(r.URL.Query().Get("next"))
	return nil
}

// changeOwnPassword changes the administrator's password. Only this browser stays signed in.
func (s *Server) changeOwnPassword(ctx context.Context, r *http.Request) (done, error) {
	next := ours(r.PostFormValue("next"))
	back, who, password := accountPath+"?next="+url.QueryEscape(next), apitypes.ActorFromContext(ctx), r.PostFormValue("new")
	if password != r.PostFormValue("again") {
		return done{Back: back}, apitypes.Errorf(apitypes.Usage, "admin.again", "%s",
			i18n.FromContext(ctx).T("The new passwords do not match."))
	}
	c, err := r.Cookie(cookieName)
	if err != nil {
		return done{Back: back}, err
	}
	s.mu.Lock()
	x := s.sessions[c.Value]
	s.mu.Unlock()
	if err := api.ChangeOwnPassword.Do(ctx, s.node, apitypes.OwnPasswordChange{Old: r.PostFormValue("old"), New: password}); err != nil {
		return done{Back: back}, err
	}
	if a, err := s.d.Logins.AuthenticateAdmin(ctx, who.Name, password, remote(r)); err == nil && x != nil {
		s.mu.Lock()
		x.actor = a
		s.sessions[c.Value] = x
		s.mu.Unlock()
		s.changed.Notify()
	}
	return done{Back: next,
		Message: i18n.FromContext(ctx).T("Your administrator password was changed. Your mailbox has a separate password.")}, nil
}

// first redirects an administrator who must change the password to the page for that, and reports whether it did.
func first(w http.ResponseWriter, r *http.Request, who apitypes.Actor, next string) bool {
	if who.PasswordChangeReason == "" || strings.HasPrefix(r.URL.Path, accountPath) || r.URL.Path == "/act/own-password" {
		return false
	}
	http.Redirect(w, r, accountPath+"?next="+url.QueryEscape(next), http.StatusSeeOther)
	return true
}
