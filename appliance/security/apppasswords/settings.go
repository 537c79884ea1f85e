package apppasswords

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"html/template"
	"io"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/autoconfig"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
	"posthouse/mesh/domain"
)

const (
	settingsPath = autoconfig.AppPasswordsPath
	maxFormBytes = 8 << 10
)

// returnLink keeps the query parameter "next", with which two-factor enrollment sends a user here, in every link and form.
type returnLink struct {
	// Next is the page that "Continue" leads to, or "".
	Next string
}

func returnLinkOf(r *http.Request) returnLink {
	if next := r.URL.Query().Get("next"); next != "" {
		return returnLink{portal.LocalPath(next)}
	}
	return returnLink{}
}

// URL returns the URL of the app passwords page with action appended to its path. The query includes
// "next", the page to which the user returns afterward, if there is one. pairs holds further query
// parameters, as alternating names and values.
func (link returnLink) URL(action string, pairs ...string) string {
	q := url.Values{}
	if link.Next != "" {
		q.Set("next", link.Next)
	}
	for pair := range slices.Chunk(pairs, 2) {
		q.Set(pair[0], pair[1])
	}
	return (&url.URL{Path: path.Join(settingsPath, action), RawQuery: q.Encode()}).String()
}

// listPage is the data of list.html.
type listPage struct {
	returnLink
	apitypes.AppPasswordList
	Zone          *time.Location
	Notice, Error string
	// IsEnrolled reports whether the user has a second factor.
	IsEnrolled bool
	// Name is the name as typed, if it was refused.
	Name string
	// Obstacle explains why no app password can be created, or is "".
	Obstacle string
}

// formatProtocols returns protocols under the names that mail clients use for them.
func formatProtocols(protocols []string) string {
	return signin.ProtocolLabels(i18n.CLIEnglish, protocols...) // these names are the same in every language
}

// secretPage is the data of the pages that show a new password.
type secretPage struct {
	autoconfig.Servers
	ID, Name, Address, Password string
	ProfileURL, DoneURL         string
	// ScanURL leads a phone to the password, and QR encodes it. It is "" once a phone has used it.
	ScanURL string
	QR      layout.QR
}

// DAVx5 returns a link that opens DAVx⁵, the CalDAV and CardDAV app for Android, with the server
// and the user name filled in.
func (p secretPage) DAVx5() template.URL {
	u := p.DAVURL()
	u.Scheme, u.User = "davx5", url.User(p.Address)
	return template.URL(u.String())
}

// userPage handles a request from a signed-in user of this office.
type userPage func(w http.ResponseWriter, r *http.Request, who portal.User, u *domain.User)

func (s *Service) requireUser(h userPage) http.Handler {
	return s.d.RequireSession(func(w http.ResponseWriter, r *http.Request, who portal.User) {
		u, ok := s.h.Company.State().User(who.ID)
		if !ok { // deleted since the session was checked
			http.Redirect(w, r, portal.LoginPath, http.StatusSeeOther)
			return
		}
		r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
		h(w, r, who, u)
	})
}

func (s *Service) render(w http.ResponseWriter, r *http.Request, code int, name string, who portal.User, body any) {
	page := layout.Page{Title: i18n.FromRequest(r).T("App passwords"), Section: "settings", User: who, Body: body}
	s.pages.Respond(s.h.Log, w, r, code, name, page)
}

// serveSettings shows the list or, with the parameter "new", an app password that the session has just created.
func (s *Service) serveSettings(w http.ResponseWriter, r *http.Request, who portal.User, u *domain.User) {
	l, q := i18n.FromRequest(r), r.URL.Query()
	var page listPage
	switch {
	case q.Has("new"):
		if x, ok := s.setups.ofSession(u.ID, portal.SessionName(r.Context()), q.Get("new")); ok && x.isUsable(u) {
			s.showNew(w, r, who, x)
			return
		}
		page.Error = l.T("This app password can no longer be shown. If you have not entered it on your device, revoke it and create a new one.")
	case q.Has("revoked"):
		page.Notice = l.T("The app password has been revoked. Devices that used it are disconnected.")
	case q.Has(portal.NotSavedParam):
		page.Error = l.T("The action was not completed. Try again.")
	}
	s.showList(w, r, http.StatusOK, who, u, page)
}

func (s *Service) showList(w http.ResponseWriter, r *http.Request, code int, who portal.User, u *domain.User, page listPage) {
	l := i18n.FromRequest(r)
	page.returnLink, page.Zone = returnLinkOf(r), layout.TimeZone(r, s.h.Company.Now().Location())
	page.AppPasswordList = s.describe(r.Context(), u, credentials.AppPasswordsOf(u))
	page.IsEnrolled = credentials.FactorsOf(u).IsEnrolled()
	if len(page.AppPasswords) >= credentials.MaxAppPasswords {
		page.Obstacle = l.Translate("An account can have at most 20 app passwords. Revoke one first.")
	}
	s.render(w, r, code, "list.html", who, page)
}

func (s *Service) showNew(w http.ResponseWriter, r *http.Request, who portal.User, x setup) {
	page := secretPage{Servers: s.d.Servers(who.Address), ID: x.stored.ID, Name: x.stored.Name, Address: who.Address, Password: x.password,
		ProfileURL: returnLinkOf(r).URL("profile", "id", x.stored.ID), DoneURL: returnLinkOf(r).URL("done")}
	if x.linkSecret != "" {
		var err error
		page.ScanURL = scanURL(r.Host, x)
		if page.QR, err = layout.NewQR(page.ScanURL); err != nil {
			s.h.Log.Warn("cannot generate QR code", "err", err)
		}
	}
	s.render(w, r, http.StatusOK, "new.html", who, page)
}

// showFailure shows the list with the reason why a change failed.
func (s *Service) showFailure(w http.ResponseWriter, r *http.Request, who portal.User, u *domain.User, err error) {
	l, code := i18n.FromRequest(r), http.StatusUnprocessableEntity
	page := listPage{Name: r.PostFormValue("name")}
	switch e, ok := errors.AsType[*apitypes.Error](err); {
	case !ok:
		s.h.Log.Warn("cannot change app passwords", "user", u.Address, "err", err)
		page.Error, code = l.T("Something went wrong. Try again in a moment."), http.StatusInternalServerError
	case e.Kind == apitypes.Unavailable:
		code = http.StatusServiceUnavailable
		page.Error = l.T("App passwords cannot be created or revoked right now, because the company’s other offices are unreachable.") + " " +
			l.T("Existing app passwords keep working. Try again in a few minutes, or contact your administrator if it is urgent.")
	default:
		page.Error = l.Render(e.TextPhrase())
	}
	s.showList(w, r, code, who, u, page)
}

// edit changes the user's own app passwords, under the user's name in the audit log.
func (s *Service) edit(r *http.Request, u *domain.User, change credentials.Change) error {
	return s.d.Edit(apitypes.WithActor(r.Context(), apitypes.Actor{Name: u.Address}), credentials.Account{ID: u.ID}, change)
}

func (s *Service) newSetup(r *http.Request, who portal.User, u *domain.User, name string) (x setup, err error) {
	ctx := context.WithoutCancel(r.Context())
	x = setup{user: u.ID, session: portal.SessionName(ctx), proof: who.Proof, isSignedIn: func() bool { return portal.IsSignedIn(ctx) }}
	var secrets [2 * secretBytes]byte
	if _, err := io.ReadFull(s.h.Env.Random, secrets[:]); err != nil {
		return x, fmt.Errorf("generate setup code: %w", err)
	}
	x.linkSecret, x.phoneSecret = hex.EncodeToString(secrets[:secretBytes]), hex.EncodeToString(secrets[secretBytes:])
	x.stored, x.password, err = s.generate(u, name)
	return x, err
}

// serveCreate creates an app password and redirects to it. A second click, or a retry after a timeout, creates no other.
func (s *Service) serveCreate(w http.ResponseWriter, r *http.Request, who portal.User, u *domain.User) {
	name := cleanName(r.PostFormValue("name"))
	x, err := s.setups.begin(u, portal.SessionName(r.Context()), name, func() (setup, error) { return s.newSetup(r, who, u, name) })
	if err == nil && !x.isCreated {
		err = s.edit(r, u, credentials.Change{AddAppPassword: &x.stored,
			IfSignedIn: &credentials.SignIn{PasswordVersion: who.PasswordVersion, NotBefore: who.NotBefore}})
	}
	if err != nil {
		s.showFailure(w, r, who, u, err)
		return
	}
	if s.setups.markCreated(u.ID, x.stored.ID) {
		s.notify(r.Context(), u, x.stored.Name, creator{from: portal.ClientAddr(r)})
	}
	http.Redirect(w, r, returnLinkOf(r).URL("", "new", x.stored.ID), http.StatusSeeOther)
}

// serveDone forgets a new password before its time is up.
func (s *Service) serveDone(w http.ResponseWriter, r *http.Request, _ portal.User, u *domain.User) {
	s.setups.forget(u.ID, r.PostFormValue("id"))
	http.Redirect(w, r, returnLinkOf(r).URL(""), http.StatusSeeOther)
}

func (s *Service) serveRevoke(w http.ResponseWriter, r *http.Request, who portal.User, u *domain.User) {
	id := strings.TrimSpace(r.PostFormValue("id"))
	if id == "" {
		http.Redirect(w, r, returnLinkOf(r).URL("", portal.NotSavedParam, "yes"), http.StatusSeeOther)
		return
	}
	if err := s.edit(r, u, credentials.Change{RevokeAppPassword: id}); err != nil {
		s.showFailure(w, r, who, u, err)
		return
	}
	s.setups.forget(u.ID, id)
	http.Redirect(w, r, layout.AfterRemoval(r, returnLinkOf(r).URL("", "revoked", "yes")), http.StatusSeeOther)
}

// serveProfile downloads the Apple profile with a new password. The URL has only the password's ID, which is no secret.
func (s *Service) serveProfile(w http.ResponseWriter, r *http.Request, _ portal.User, u *domain.User) {
	id := r.URL.Query().Get("id")
	if x, ok := s.setups.ofSession(u.ID, portal.SessionName(r.Context()), id); ok && x.isUsable(u) {
		autoconfig.WriteProfile(w, s.d.Servers(u.Address).ForRequest(r), u.Address, x.password)
		return
	}
	http.Redirect(w, r, returnLinkOf(r).URL("", "new", id), http.StatusSeeOther) // which explains that it is gone
}
