package ui

import (
	"cmp"
	"crypto/rand"
	"errors"
	"net/http"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/factors/twofactor"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/passwords"
	"posthouse/mesh"
)

// passwordStep is what the sign-in form revealed that a session needs, which may start only after the second step.
type passwordStep struct {
	// account is the Actor.Account whose password was entered.
	account              string
	passwordChangeReason string
	webmailURL           string // see own.WebmailURL
}

// adminID returns the ID in an administrator's Actor.Account.
func adminID(who apitypes.Actor) mesh.ID {
	text, _, _ := strings.Cut(who.Account, "/")
	id, _ := mesh.ParseID(text) // no administrator has the zero ID
	return id
}

func attemptOf(r *http.Request, id mesh.ID, proof signin.Proof) signin.Attempt {
	return signin.Attempt{Account: credentials.Account{ID: id, IsAdmin: true}, Protocol: signin.Admin, Proof: proof, From: remote(r),
		UserAgent: r.UserAgent()}
}

// subject returns an administrator who has not proved anything yet.
func (s *Server) subject(id mesh.ID) (twofactor.Subject, apitypes.Actor, bool) {
	account := credentials.Account{ID: id, IsAdmin: true}
	a, actor, ok := s.d.Logins.LookupAdmin(id)
	if a == nil {
		return twofactor.Subject{Account: account}, apitypes.Actor{}, false
	}
	return twofactor.Subject{Account: account, Name: actor.Name, PasswordVersion: a.CredVersion, NotBefore: s.d.Logins.AdminNotBefore(id),
		Created: a.Created.Std()}, actor, ok
}

// checkPassword performs the first step of signing in with a form.
func (s *Server) checkPassword(r *http.Request, name, password string) (twofactor.Subject, error) {
	if err := s.mayStandBeside(r); err != nil {
		return twofactor.Subject{}, err
	}
	who, err := s.d.Logins.AuthenticateAdmin(r.Context(), name, password, remote(r))
	if err != nil {
		return twofactor.Subject{}, err
	}
	subject, current, ok := s.subject(adminID(who))
	if !ok || current.Account != who.Account {
		return twofactor.Subject{}, errSignInAgain()
	}
	subject.Proof.Method = signin.Password
	step := passwordStep{who.Account, who.PasswordChangeReason, s.d.Offices.BranchURL(r.FormValue(fromField))}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.passwordSteps[subject.ID] = step
	return subject, nil
}

func (s *Server) continueSignIn(w http.ResponseWriter, r *http.Request, subject twofactor.Subject, next string) {
	// A client that the rules refuse even with a second factor may neither guess a code nor enroll.
	withFactor := attemptOf(r, subject.ID, subject.Proof)
	withFactor.Factor = cmp.Or(withFactor.Factor, signin.Code)
	if s.d.Gate.Permit(withFactor) == nil && s.twoFactor != nil && s.twoFactor.Begin(w, r, subject, ours(next)) {
		return
	}
	s.finishSignIn(w, r, subject, next)
}

func (s *Server) finishSignIn(w http.ResponseWriter, r *http.Request, subject twofactor.Subject, next string) {
	if err := s.startSession(w, r, subject); err != nil {
		s.refuseSignIn(w, r, err, subject.Name, next)
		return
	}
	http.Redirect(w, r, ours(next), http.StatusSeeOther)
}

// refuseSignIn shows the form to an administrator who has passed the first step but gets no session.
func (s *Server) refuseSignIn(w http.ResponseWriter, r *http.Request, err error, name, next string) {
	text := err.Error()
	if restriction, ok := errors.AsType[passwords.Restriction](err); ok {
		text = i18n.FromRequest(r).T(restriction.Message())
	}
	s.renderAdminLogin(w, r, http.StatusForbidden, text, name, next)
}

func (s *Server) renderAdminLogin(w http.ResponseWriter, r *http.Request, status int, errorText, name, next string) {
	l := layout.Login{Company: s.d.Company.Name(), AdminOnly: true, Name: name, Next: ours(next), Error: errorText}
	s.asPerson(r, &l)
	s.drawLogin(w, r, status, l)
}

func errSignInAgain() error { return apitypes.Errorf(apitypes.Denied, "login", "Sign in again.") }

// startSession replaces the browser's session with one for subject, if the Gate admits it. Every session starts here.
func (s *Server) startSession(w http.ResponseWriter, r *http.Request, subject twofactor.Subject) error {
	current, who, ok := s.subject(subject.ID)
	if !ok || current.PasswordVersion != subject.PasswordVersion || current.NotBefore != subject.NotBefore {
		return errSignInAgain()
	}
	if err := s.mayStandBeside(r); err != nil {
		return err
	}
	if err := s.d.Gate.Admit(attemptOf(r, subject.ID, subject.Proof)); err != nil {
		return err
	}
	id, now := rand.Text(), time.Now()
	x := &session{actor: who, made: now, proof: subject.Proof, notBefore: subject.NotBefore}
	if !subject.SignedInAt.IsZero() {
		x.made = now.Add(subject.SignedInAt.Sub(s.d.Company.Now()))
	}
	_, linkedAdmin := s.d.Logins.SignedInUser(r)
	s.mu.Lock()
	if step := s.passwordSteps[subject.ID]; step.account == who.Account && subject.Proof.Method == signin.Password {
		x.actor.PasswordChangeReason, x.at = step.passwordChangeReason, step.webmailURL
	}
	if x.at != "" || linkedAdmin == who.Name {
		x.idle = openFor
	}
	x.extend(now)
	if old, err := r.Cookie(cookieName); err == nil {
		delete(s.sessions, old.Value)
		delete(s.saved, hashed(old.Value))
	}
	if len(s.sessions) >= maxSessions {
		for k, x := range s.sessions {
			if now.After(x.until) {
				delete(s.sessions, k)
			}
		}
		if len(s.sessions) >= maxSessions {
			clear(s.sessions)
		}
	}
	s.sessions[id] = x
	s.mu.Unlock()
	s.changed.Notify()
	http.SetCookie(w, &http.Cookie{Name: cookieName, Value: id, Path: "/", Secure: true, HttpOnly: true, SameSite: http.SameSiteStrictMode,
		MaxAge: int(sessionLife.Seconds())})
	return nil
}

// isPermitted reports whether a session may serve a request. A refusal does not end the session, because it
// can depend on the client's network or the time of day.
func (s *Server) isPermitted(r *http.Request, x *session) bool {
	id := adminID(x.actor)
	return s.d.Logins.AdminNotBefore(id) == x.notBefore && s.d.Gate.Permit(attemptOf(r, id, x.proof)) == nil
}
