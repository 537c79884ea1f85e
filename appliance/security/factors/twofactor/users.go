package twofactor

import (
	"context"
	"errors"
	"net/http"

	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/autoconfig"
	"posthouse/appliance/users/passwords"
	"posthouse/appliance/users/portal"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Users implements Realm for users with a mailbox, as opposed to administrators.
type Users struct {
	// Deps is for the Flow. Mount sets its Realm and Paths.
	Deps Deps
	// Portal shows the sign-in form and starts users' browser sessions.
	Portal *portal.Portal
	// PortalUser converts a stored user to the type that the Portal uses.
	PortalUser func(*domain.User) portal.User
	// Authenticate verifies a password; see portal.Deps.Authenticate.
	Authenticate func(context.Context, signin.Request) (portal.User, error)
}

// Mount adds two-factor authentication to the users' Portal. It creates a Flow, which the Portal
// then calls after each password check or single sign-on. It returns the Flow's handlers, keyed by
// http.ServeMux pattern.
func (u Users) Mount() (map[string]http.Handler, error) {
	d := u.Deps
	d.Realm, d.Paths = u, Paths{Base: "/me/two-factor", Login: portal.LoginPath, Back: "/me?tab=security",
		AppPasswords: autoconfig.AppPasswordsPath}
	f, err := New(d)
	if err != nil {
		return nil, err
	}
	u.Portal.SetSecondStep(func(w http.ResponseWriter, r *http.Request, who portal.User, next string) bool {
		return f.Begin(w, r, u.subject(who), next)
	})
	u.Portal.SetStepUp(func(w http.ResponseWriter, r *http.Request, who portal.User, next string) bool {
		return f.StepUp(w, r, u.subject(who), next)
	})
	handlers := f.Handlers()
	for pattern, page := range f.Pages() {
		h := func(w http.ResponseWriter, r *http.Request, who portal.User) { page(w, r, u.subject(who)) }
		handlers[pattern] = u.Portal.RequireVerifiedSession(h)
		if pattern == "GET "+d.Paths.Base+reminderPath { // it must not block a sign-in while the home is unreachable
			handlers[pattern] = u.Portal.RequireSessionWithFallback(h, h)
		}
	}
	guard := http.NewCrossOriginProtection()
	for pattern, h := range handlers {
		handlers[pattern] = guard.Handler(h)
	}
	return handlers, nil
}

// SignInAfterWelcome continues with a user who has just set a password through a welcome link. The link lets the user
// enroll from anywhere for a while, but does not replace a second factor that the user already has.
func (u Users) SignInAfterWelcome(w http.ResponseWriter, r *http.Request, user *domain.User) {
	if h := u.Deps.Host; signin.PolicyOf(h.Company.State()).Mode != signin.Off && !credentials.FactorsOf(user).IsEnrolled() {
		if err := u.Deps.Edit(r.Context(), credentials.Account{ID: user.ID}, credentials.Change{RecordWelcome: true}); err != nil {
			h.Log.Warn("cannot record use of welcome link", "user", user.Address, "err", err)
		}
	}
	u.Portal.ContinueSignIn(w, r, u.PortalUser(user), portal.StartPath)
}

func (u Users) subject(who portal.User) Subject {
	s := Subject{Account: credentials.Account{ID: who.ID}, Name: who.Address, PasswordVersion: who.PasswordVersion,
		NotBefore: who.NotBefore, Proof: who.Proof, SignedInAt: who.SignedInAt, User: who}
	if record, ok := u.Deps.Host.Company.State().User(who.ID); ok {
		s.Created = record.Created.Std()
	}
	return s
}

func portalUser(s Subject) portal.User {
	who := s.User
	who.NotBefore, who.Proof, who.SignedInAt = s.NotBefore, s.Proof, s.SignedInAt
	return who
}

// Lookup implements Realm: it returns the user with the given ID, unless the user is disabled.
func (u Users) Lookup(id mesh.ID) (Subject, bool) {
	record, ok := u.Deps.Host.Company.State().User(id)
	if !ok || record.Disabled {
		return Subject{}, false
	}
	return u.subject(u.PortalUser(record)), true
}

// Route implements Realm: it forwards the request to the user's home office. If that office is this
// one or is unreachable, it calls the given handler instead.
func (u Users) Route(w http.ResponseWriter, r *http.Request, s Subject, here http.HandlerFunc) {
	u.Portal.ServeAtHome(w, r, s.User.Home, here)
}

// StartSession implements Realm: it sets the cookie of a new browser session for the user.
func (u Users) StartSession(w http.ResponseWriter, r *http.Request, s Subject) error {
	return u.Portal.StartSession(w, r, portalUser(s))
}

// Finish implements Realm: it starts the user's session and redirects to the path next.
func (u Users) Finish(w http.ResponseWriter, r *http.Request, s Subject, next string) {
	u.Portal.FinishSignIn(w, r, portalUser(s), next)
}

// RenderLogin implements Realm: it responds with the users' sign-in form.
func (u Users) RenderLogin(w http.ResponseWriter, r *http.Request, status int, errorText, name, next string) {
	u.Portal.RenderLogin(w, r, status, errorText, name, next)
}

// CheckPassword implements Realm: it verifies the user's main password. An app password counts as incorrect.
func (u Users) CheckPassword(r *http.Request, s Subject, password string) error {
	check := signin.Request{Name: s.Name, Password: password, Protocol: signin.PasswordCheck, From: portal.ClientAddr(r)}
	_, err := u.Authenticate(r.Context(), check)
	if errors.Is(err, passwords.MainPasswordRequired) {
		return portal.ErrBadCredentials
	}
	return err
}

// Notify implements Realm: it emails the user.
func (u Users) Notify(ctx context.Context, s Subject, subject, text string) error {
	return u.Deps.Host.Notify.Send(ctx, s.Name, subject, text)
}
