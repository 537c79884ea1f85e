package signins

import (
	"embed"
	"errors"
	"net/http"
	"sync"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
	"posthouse/mesh/domain"
)

//go:embed pages
var pageFiles embed.FS

const (
	pagePath     = "/me/sign-ins"
	pageEntries  = 50
	maxFormBytes = 4 << 10
)

// page is the Settings page on which users see their own sign-ins and sign out.
type page struct {
	*Service
	templates layout.Templates
}

type pageBody struct {
	Sessions, Activity []signin.Labeled
	CurrentSession     string
	NextPage           string
	IsIncomplete       bool // an office did not respond
	IsConfirming       bool // the user has asked to sign out everywhere
	RetentionDays      int
	Zone               *time.Location
	Notice, Error      string
}

func (s *Service) pageHandlers(requireSession func(portal.Page) http.Handler) (map[string]http.Handler, error) {
	templates, err := layout.New(pageFiles, nil)
	p, guard := page{s, templates}, http.NewCrossOriginProtection()
	return map[string]http.Handler{
		"GET " + pagePath:                  requireSession(p.show),
		"POST " + pagePath + "/end":        guard.Handler(requireSession(p.signOutBrowser)),
		"POST " + pagePath + "/everywhere": guard.Handler(requireSession(p.signOutEverywhere)),
	}, err
}

func (p page) show(w http.ResponseWriter, r *http.Request, who portal.User) {
	l, q := i18n.FromRequest(r), r.URL.Query()
	b := pageBody{IsConfirming: q.Has("everywhere")}
	if q.Has(portal.NotSavedParam) {
		b.Error = l.T("The action was not completed. Try again.")
	} else if q.Has("ended") {
		b.Notice = l.T("The browser was signed out.")
	}
	p.render(w, r, who, http.StatusOK, b)
}

func (p page) render(w http.ResponseWriter, r *http.Request, who portal.User, status int, b pageBody) {
	l := i18n.FromRequest(r)
	u, ok := p.state.User(who.ID)
	q, err := parseSearch(apitypes.SignInSearch{Limit: pageEntries, Page: r.URL.Query().Get("page")})
	if !ok || err != nil {
		http.NotFound(w, r)
		return
	}
	if !b.IsConfirming {
		q.Accounts = []credentials.Account{{ID: u.ID}}
		var sessions apitypes.UserSessions
		var wg sync.WaitGroup
		wg.Go(func() { sessions = p.sessionsOf(r.Context(), u) })
		list := p.list(r.Context(), q, summaryTimeout)
		wg.Wait()
		b.Sessions, b.Activity, b.NextPage = signin.Label(l, sessions.Sessions), signin.Label(l, list.SignIns), list.NextPage
		b.IsIncomplete = len(list.Unreachable)+len(sessions.Unreachable) > 0
	}
	b.CurrentSession, b.RetentionDays = portal.SessionName(r.Context()), apitypes.SignInRetentionDays
	b.Zone = layout.TimeZone(r, p.h.Notify.TimeZone(who.Mailbox))
	data := layout.Page{Title: l.T("Sign-ins"), Section: "settings", User: who, Body: b}
	p.templates.Respond(p.h.Log, w, r, status, "signins.html", data)
}

// act runs the action of a form, and redirects to next or shows the page with the error.
func (p page) act(w http.ResponseWriter, r *http.Request, who portal.User, next string, action func(*domain.User) error) {
	r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
	u, ok := p.state.User(who.ID)
	if !ok || r.ParseForm() != nil {
		http.Error(w, "The form data is invalid.", http.StatusBadRequest)
		return
	}
	l, err := i18n.FromRequest(r), action(u)
	switch e, isForUser := errors.AsType[*apitypes.Error](err); {
	case err == nil:
		http.Redirect(w, r, next, http.StatusSeeOther)
	case isForUser:
		p.render(w, r, who, e.Kind.HTTPStatus(), pageBody{Error: l.Render(e.TextPhrase()) + " " + l.Render(e.NextPhrase())})
	default:
		p.h.Log.Warn("cannot sign out", "user", who.Address, "err", err)
		p.render(w, r, who, http.StatusServiceUnavailable, pageBody{Error: l.T("Something went wrong. Try again in a moment.")})
	}
}

func (p page) signOutBrowser(w http.ResponseWriter, r *http.Request, who portal.User) {
	next := layout.AfterRemoval(r, pagePath+"?ended=yes")
	p.act(w, r, who, next, func(u *domain.User) error { return p.endSessionOf(r.Context(), u, r.PostForm.Get("session")) })
}

func (p page) signOutEverywhere(w http.ResponseWriter, r *http.Request, who portal.User) {
	p.act(w, r, who, portal.LoginPath, func(u *domain.User) error { return p.signOutUser(r.Context(), u) })
}
