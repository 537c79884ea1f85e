package ui

import (
	"bytes"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
)

// Users and administrators sign in at /. A name is first tried as a mailbox, as in mail clients, and then as an administrator.
// The form at /login is only for administrators, and returns to the console.

// undoneField is in the query of a page whose form was not processed because a sign-in was required.
const undoneField = "undone"

// loginFirst returns the URL of the sign-in page that continues to next.
func loginFirst(next string) string {
	if next == "/" {
		return "/login"
	}
	return "/login?next=" + url.QueryEscape(next)
}

// ours returns next if it is a local path, and "/" otherwise.
func ours(next string) string {
	if !strings.HasPrefix(next, "/") || strings.HasPrefix(next, "//") ||
		strings.ContainsFunc(next, func(r rune) bool { return r < ' ' || r == '\\' }) {
		return "/"
	}
	return next
}

// first serves /: the overview during a console session, the webmail for a signed-in user, and otherwise the sign-in page.
func (s *Server) first(offices, people http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, none := r.Cookie(cookieName)
		near := none == nil && s.isNear(r)
		switch {
		case near && (s.starting(r) != nil || s.actor(r).Role != ""):
			offices.ServeHTTP(w, r)
		case portal.HasSessionCookie(r):
			http.Redirect(w, r, portal.StartPath, http.StatusSeeOther)
		case near: // the session has ended, and the sign-in returns to the console
			offices.ServeHTTP(w, r)
		default:
			people.ServeHTTP(w, r)
		}
	})
}

// everybody handles the sign-in form that users and administrators share.
func (s *Server) everybody(people http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		form, err := portal.ReadForm(w, r)
		if err != nil {
			http.Error(w, "The form is too large.", http.StatusRequestEntityTooLarge)
			return
		}
		name := strings.TrimSpace(form.Get("name"))
		near := s.isNear(r) && s.d.Company.CheckCanAdminister() == nil
		if strings.Contains(name, "@") || s.d.Logins.IsMailbox(name) || !near {
			if !near || !s.d.Logins.IsAdministrator(name) {
				people.ServeHTTP(w, r)
				return
			}
			answer := &refusal{ResponseWriter: w}
			if people.ServeHTTP(answer, r); !answer.held {
				return
			}
			subject, err := s.checkPassword(r, name, form.Get("password"))
			if err != nil {
				answer.send()
				return
			}
			for _, h := range []string{"Content-Type", "Content-Length", "Content-Encoding"} {
				w.Header().Del(h)
			}
			if s.actor(r).Role != "" { // an administrator who is already signed in wants the webmail
				s.drawLogin(w, r, http.StatusUnauthorized, layout.Login{Company: s.d.Company.Name(), Name: name, Next: form.Get("next"),
					Error: i18n.FromRequest(r).T("This is your administrator password. Your mailbox has a separate password, which you can set by " +
						"opening your account on the Users page.")})
				return
			}
			s.continueSignIn(w, r, subject, "/")
			return
		}
		subject, err := s.checkPassword(r, name, form.Get("password"))
		if err != nil {
			l := layout.Login{Company: s.d.Company.Name(), Name: name, Next: form.Get("next")}
			l.Error = i18n.FromRequest(r).T("The user name or password is incorrect.")
			if e, ok := errors.AsType[*apitypes.Error](err); ok && e.Kind != apitypes.Denied {
				l.Error = e.Error()
			}
			s.drawLogin(w, r, http.StatusUnauthorized, l)
			return
		}
		s.continueSignIn(w, r, subject, "/")
	})
}

// refusal is a response writer that buffers the page for a rejected sign-in and passes on all other responses.
type refusal struct {
	http.ResponseWriter
	held bool
	page bytes.Buffer
}

// WriteHeader implements http.ResponseWriter: it sends any status except 401 Unauthorized, for
// which it starts buffering the response.
func (f *refusal) WriteHeader(code int) {
	if f.held = code == http.StatusUnauthorized; !f.held {
		f.ResponseWriter.WriteHeader(code)
	}
}

// Write implements http.ResponseWriter. It buffers b if the status is 401 Unauthorized, and otherwise
// sends b to the client.
func (f *refusal) Write(b []byte) (int, error) {
	if f.held {
		return f.page.Write(b)
	}
	return f.ResponseWriter.Write(b)
}

func (f *refusal) send() {
	f.ResponseWriter.WriteHeader(http.StatusUnauthorized)
	f.page.WriteTo(f.ResponseWriter)
}

func (s *Server) drawLogin(w http.ResponseWriter, r *http.Request, code int, l layout.Login) {
	said := i18n.FromRequest(r)
	l.Error, l.AdminLocation = said.Translate(l.Error), said.Translate(l.AdminLocation)
	if !l.AdminOnly {
		l.Provider = s.d.Logins.ProviderLabel()
	}
	l.LogoURL = s.d.Logo.URL()
	s.login.Respond(s.d.Log, w, r, code, l)
}

func (s *Server) loginPage(w http.ResponseWriter, r *http.Request) {
	l := layout.Login{Company: s.d.Company.Name(), AdminOnly: true, Next: ours(r.URL.Query().Get("next"))}
	if err := s.d.Company.CheckCanAdminister(); err != nil {
		l.AdminLocation = err.Error()
	} else {
		s.asPerson(r, &l)
	}
	s.drawLogin(w, r, http.StatusOK, l)
}

// administrators handles the form at /login.
func (s *Server) administrators(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, 8<<10)
	name, next := r.PostFormValue("name"), ours(r.PostFormValue("next"))
	subject, err := s.checkPassword(r, name, r.PostFormValue("password"))
	if err != nil {
		text := "The user name or password is incorrect."
		if e, ok := errors.AsType[*apitypes.Error](err); ok {
			text = e.Error()
		}
		s.renderAdminLogin(w, r, http.StatusUnauthorized, text, name, next)
		return
	}
	s.continueSignIn(w, r, subject, next)
}

func (s *Server) logout(w http.ResponseWriter, r *http.Request) {
	to := "/login"
	if who := s.actor(r); who.Role != "" {
		if o := s.own(r, who); o != nil { // the user stays signed in to the webmail
			to = o.WebmailURL + portal.StartPath
		}
	}
	if c, err := r.Cookie(cookieName); err == nil {
		s.end(w, c.Value)
	}
	http.Redirect(w, r, to, http.StatusSeeOther)
}

// end ends a session.
func (s *Server) end(w http.ResponseWriter, cookie string) {
	s.mu.Lock()
	delete(s.sessions, cookie)
	delete(s.saved, hashed(cookie))
	s.mu.Unlock()
	s.changed.Notify()
	http.SetCookie(w, &http.Cookie{Name: cookieName, Path: "/", Secure: true, HttpOnly: true, MaxAge: -1})
}
