package ui

import (
	"context"
	"errors"
	"net/http"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/factors/twofactor"
	"posthouse/appliance/users/portal"
	"posthouse/mesh"
)

// ownFactorsPath is where administrators manage their second factors. It is not an end-user path, so a page
// from another office can neither submit a form to it nor redirect to it.
const ownFactorsPath = accountPath + "/two-factor"

// routeTwoFactor adds the second step and the pages for an administrator's own factors.
func (s *Server) routeTwoFactor(mux router) {
	if s.twoFactor == nil {
		return
	}
	for pattern, h := range s.twoFactor.Handlers() {
		mux.Handle(pattern, h)
	}
	for pattern, page := range s.twoFactor.Pages() {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			subject, ok := s.signedInSubject(r)
			if !ok {
				http.Redirect(w, r, loginFirst(ownFactorsPath), http.StatusSeeOther)
				return
			}
			page(w, r, subject)
		})
	}
}

// signedInSubject returns the administrator of the request's session.
func (s *Server) signedInSubject(r *http.Request) (twofactor.Subject, bool) {
	x, isOpen := s.sessionOf(r)
	subject, _, ok := s.subject(adminID(x.actor))
	subject.Proof, subject.NotBefore, subject.SignedInAt = x.proof, x.notBefore, s.d.Company.Now().Add(-time.Since(x.made))
	return subject, isOpen && ok
}

// admins implements twofactor.Realm for administrators.
type admins struct{ s *Server }

// Lookup implements twofactor.Realm: it returns the administrator with the given ID, or false if
// that administrator may not sign in at this office.
func (a admins) Lookup(id mesh.ID) (twofactor.Subject, bool) {
	subject, _, ok := a.s.subject(id)
	return subject, ok
}

// Route implements twofactor.Realm: it always handles the request at this office by calling here,
// because every office that serves the admin console can sign in every administrator.
func (admins) Route(w http.ResponseWriter, r *http.Request, _ twofactor.Subject, here http.HandlerFunc) {
	here(w, r)
}

// StartSession implements twofactor.Realm: it starts an admin console session and sets its cookie,
// if the sign-in is allowed.
func (a admins) StartSession(w http.ResponseWriter, r *http.Request, subject twofactor.Subject) error {
	return a.s.startSession(w, r, subject)
}

// Finish implements twofactor.Realm: it starts a session and redirects to next, or shows why the
// sign-in was refused.
func (a admins) Finish(w http.ResponseWriter, r *http.Request, subject twofactor.Subject, next string) {
	a.s.finishSignIn(w, r, subject, next)
}

// RenderLogin implements twofactor.Realm: it responds with the administrator sign-in form.
func (a admins) RenderLogin(w http.ResponseWriter, r *http.Request, status int, errorText, name, next string) {
	a.s.renderAdminLogin(w, r, status, errorText, name, next)
}

// CheckPassword implements twofactor.Realm: it verifies the administrator's password, and returns
// portal.ErrBadCredentials if the password is wrong.
func (a admins) CheckPassword(r *http.Request, subject twofactor.Subject, password string) error {
	_, err := a.s.d.Logins.AuthenticateAdmin(r.Context(), subject.Name, password, remote(r))
	if e, ok := errors.AsType[*apitypes.Error](err); ok && e.Code == "login" {
		return portal.ErrBadCredentials
	}
	return err
}

// Notify implements twofactor.Realm: it sends the administrator a message, translating title and
// text from English.
func (a admins) Notify(ctx context.Context, subject twofactor.Subject, title, text string) error {
	return a.s.d.Notifier.NotifyAccount(ctx, subject.Account, title, text)
}
