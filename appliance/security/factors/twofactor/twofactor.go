// Package twofactor implements the pages of two-factor authentication: the second step of signing in,
// enrollment, and the management of an account's factors. One Flow serves users and another administrators.
// Package factors checks codes and passkeys, and signin.Gate refuses a session that has skipped these pages.
//
// Everything but passkeys works without JavaScript.
package twofactor

import (
	"context"
	"embed"
	"errors"
	"net/http"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/part"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/factors"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

//go:embed pages
var pages embed.FS

// Subject is an account that has passed at least the first step of signing in.
type Subject struct {
	credentials.Account
	// Name is the user's address or the administrator's name.
	Name string
	// PasswordVersion changes whenever the account's password does. A new version cancels any
	// sign-in in progress, and trusted computers must present the second factor again.
	PasswordVersion uint64
	// NotBefore marks when the account was last signed out everywhere; see
	// credentials.Factors.NotBefore. A new value cancels any sign-in in progress, and trusted
	// computers must present the second factor again.
	NotBefore int64
	// Created is when the account was created, or the zero value if that is unknown.
	Created time.Time
	// Proof is how the subject has authenticated so far.
	Proof signin.Proof
	// SignedInAt is when the subject's session began, or the zero value if there is no session yet.
	// A session that replaces another keeps the earlier session's time.
	SignedInAt time.Time
	// User is the mailbox user, for the navigation bar. It is the zero value for an administrator,
	// whose pages have none.
	User portal.User
}

// Realm gives a Flow access to one kind of account, either users or administrators, and to their sessions.
type Realm interface {
	// Lookup returns the account with the given ID, or false if it may not sign in. The result has
	// no Proof or SignedInAt.
	Lookup(mesh.ID) (Subject, bool)
	// Route forwards the request to the office that decides the subject's sign-in, or calls the
	// given handler if this office decides it.
	Route(w http.ResponseWriter, r *http.Request, s Subject, here http.HandlerFunc)
	// StartSession starts a browser session for s and sets its cookie. The session's proof of
	// identity is s.Proof. It returns an error if signin.Gate refuses the session.
	StartSession(w http.ResponseWriter, r *http.Request, s Subject) error
	// Finish starts a session and redirects to the path next, or shows why signin.Gate refused the sign-in.
	Finish(w http.ResponseWriter, r *http.Request, s Subject, next string)
	// RenderLogin responds with the sign-in form; errorText is already translated.
	RenderLogin(w http.ResponseWriter, r *http.Request, status int, errorText, name, next string)
	// CheckPassword verifies the main password and slows down guessing. It returns portal.ErrBadCredentials
	// for a wrong one.
	CheckPassword(r *http.Request, s Subject, password string) error
	// Notify emails the account's owner. It translates the English subject and text.
	Notify(ctx context.Context, s Subject, subject, text string) error
}

// Paths holds the URL paths of a Flow's pages and of the pages that they link to.
type Paths struct {
	// Base is the path of the overview page, such as "/me/two-factor". All other pages of the Flow
	// are below it.
	Base string
	// Login is the path of the sign-in form, which takes the parameter "next". Back is the path of
	// the page that links to Base.
	Login, Back string
	// AppPasswords is the path of the app passwords page, or "" for accounts that cannot have any.
	AppPasswords string
}

// Deps holds the dependencies of a Flow.
type Deps struct {
	// Host is a field because the admin console receives a Deps and completes it.
	Host part.Host
	// Realm supplies the accounts, either users or administrators, and their sessions.
	Realm Realm
	Paths Paths
	// Gate determines whether a sign-in needs a second factor.
	Gate *signin.Gate
	// Factors verifies codes and passkeys.
	Factors *factors.Service
	// Edit changes an account's credentials. The master office applies the change; see editor.Editor.Edit.
	Edit func(context.Context, credentials.Account, credentials.Change) error
	// Usage reports which clients use a user's passwords. It is called only if Paths.AppPasswords is set.
	Usage func(ctx context.Context, user mesh.ID) apitypes.CredentialUsage
	// Sign signs data with this node's key, for verification by identity.VerifySignature.
	Sign func(purpose string, data []byte) []byte
}

// Flow serves the two-factor authentication pages for one kind of account (see Realm). It is safe
// for concurrent use.
type Flow struct {
	d         Deps
	state     *domain.Machine
	templates layout.Templates
}

// New parses the page templates and returns a Flow.
func New(d Deps) (*Flow, error) {
	templates, err := layout.New(pages, nil)
	return &Flow{d: d, state: d.Host.Company.State(), templates: templates}, err
}

// Paths below Paths.Base.
const (
	verifyPath   = "/verify"
	requiredPath = "/required"
	enrollPath   = "/enroll"
	changePath   = "/change"
	reminderPath = "/reminder"
)

// Handlers returns the handlers for the second step of a sign-in, keyed by http.ServeMux pattern.
// They need no session. Instead, each form carries a signed ticket that was issued after the first
// step. The caller must reject cross-origin requests.
func (f *Flow) Handlers() map[string]http.Handler {
	return map[string]http.Handler{
		"POST " + f.d.Paths.Base + verifyPath:   f.requireTicket(verifyTicket, f.verify),
		"POST " + f.d.Paths.Base + requiredPath: f.requireTicket(requiredTicket, f.enroll),
	}
}

// Page handles a request from a signed-in user or administrator.
type Page = func(http.ResponseWriter, *http.Request, Subject)

// Pages returns the handlers that need a browser session, by http.ServeMux pattern. The caller must check the
// session and reject cross-origin requests.
func (f *Flow) Pages() map[string]Page {
	base := f.d.Paths.Base
	return map[string]Page{
		"GET " + base:                f.verified(f.serveOverview),
		"GET " + base + changePath:   f.verified(f.change),
		"POST " + base + changePath:  f.verified(f.change),
		"POST " + base + enrollPath:  f.verified(f.enrollInSession),
		"GET " + base + reminderPath: f.serveReminder,
	}
}

// verified calls h only if two-factor authentication is on and the session has presented the account's factor.
func (f *Flow) verified(h Page) Page {
	return func(w http.ResponseWriter, r *http.Request, s Subject) {
		r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
		switch {
		case signin.PolicyOf(f.state).Mode == signin.Off:
			f.render(w, r, "off.html", s, nil, nil)
		case !f.StepUp(w, r, s, f.d.Paths.Base):
			h(w, r, s)
		}
	}
}

// maxFormBytes leaves room for a passkey's response after URL encoding.
const maxFormBytes = 4 * factors.MaxResponseBytes

// attemptOf describes a request for the Gate.
func attemptOf(r *http.Request, s Subject) signin.Attempt {
	a := signin.Attempt{Account: s.Account, Protocol: signin.Web, Proof: s.Proof, From: portal.ClientAddr(r),
		Via: api.PeerFromContext(r.Context()), UserAgent: r.UserAgent()}
	if s.IsAdmin {
		a.Protocol = signin.Admin
	}
	return a
}

// view is the Body of every page.
type view struct {
	Paths
	Company, Name string
	// Office is the office that renders the page.
	Office mesh.NodeID
	// Error is the translated message above the form, or "".
	Error string
	Data  any
}

// render responds with a page, and with err above its form if it is not nil.
func (f *Flow) render(w http.ResponseWriter, r *http.Request, name string, s Subject, data any, err error) {
	l, status := i18n.FromRequest(r), http.StatusOK
	v := view{Paths: f.d.Paths, Company: f.d.Host.Company.Name(), Name: s.Name, Office: f.d.Host.Offices.Self(), Data: data}
	if err != nil {
		v.Error, status = f.describe(l, s, err)
	}
	page := layout.Page{Title: l.T("Two-factor authentication"), Section: "settings", Body: v}
	if !s.SignedInAt.IsZero() {
		page.User = s.User
		page.User.Company = v.Company
	}
	f.templates.Respond(f.d.Host.Log, w, r, status, name, page)
}

// describe returns the message and the HTTP status for an error.
func (f *Flow) describe(l *i18n.Language, s Subject, err error) (text string, status int) {
	e, ok := errors.AsType[*apitypes.Error](err)
	switch {
	case errors.Is(err, portal.ErrBadCredentials):
		return l.T("The current password is incorrect."), http.StatusUnprocessableEntity
	case !ok:
		f.d.Host.Log.Warn("cannot process two-factor form", "user", s.Name, "err", err)
		return l.T("Something went wrong. Try again in a moment."), http.StatusInternalServerError
	case e.Kind == apitypes.Unavailable:
		return l.Render(e.TextPhrase()), http.StatusServiceUnavailable
	}
	return l.Render(e.TextPhrase()), http.StatusUnprocessableEntity
}

// localTime returns t in the browser's time zone.
func (f *Flow) localTime(r *http.Request, t time.Time) time.Time {
	return t.In(layout.TimeZone(r, f.d.Host.Company.TimeZone()))
}
