package layout

import (
	"html/template"
	"log/slog"
	"net/http"
	"strings"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/portal"
)

// Login is the data for the sign-in page.
type Login struct {
	// Company is the name shown above the form, or "" if it is not known yet.
	Company string
	// LogoURL is the address of the company logo, or "".
	LogoURL string
	// Provider is the name of the single sign-on provider, shown on the "Sign in with …" button. If
	// it is "", there is no such button.
	Provider string
	// AdminOnly reports whether only administrators can use the form.
	AdminOnly bool
	// AdminLocation tells administrators where to sign in if they cannot do so here.
	AdminLocation string
	// Error is the message shown above the form, or "".
	Error string
	// Name is the user name to prefill in the form.
	Name string
	Next string // page to open after sign-in; "" for the start page
	// User is the user who is already signed in to the webmail in this browser. It is set only if
	// that user owns the administrator account in the Name field.
	User portal.User
	// FromOffice is the name of the office that redirected an administrator to this sign-in page, or "". An
	// office does so if it cannot become the master, because the company cannot be administered there.
	FromOffice string
}

// MayBeAdminName reports whether a failed sign-in may have been meant for an administrator account,
// because the name has no "@". The page then links to the administrator sign-in, because on this
// form a mailbox takes precedence over an administrator account with the same name.
func (l Login) MayBeAdminName() bool {
	return !l.AdminOnly && l.Error != "" && !strings.Contains(l.Name, "@")
}

// Languages returns the languages offered below the form.
func (l Login) Languages() []*i18n.Language { return i18n.All }

// LoginRenderer renders the sign-in page.
type LoginRenderer struct{ pages Templates }

// NewLoginRenderer parses the sign-in templates.
func NewLoginRenderer() (LoginRenderer, error) {
	ps, err := NewTemplates(pages, func(l *i18n.Language) (*template.Template, error) {
		return newTemplate(l).ParseFS(pages, "pages/frame.html", "pages/login.html", "pages/unlock.html")
	})
	return LoginRenderer{ps}, err
}

// Respond responds with the sign-in page or, if l.User is an administrator, with the page that
// unlocks the admin console. It handles a failure as Templates.Respond does.
func (d LoginRenderer) Respond(log *slog.Logger, w http.ResponseWriter, r *http.Request, code int, l Login) {
	if r.Header.Get("HX-Request") != "" {
		w.Header().Set("HX-Refresh", "true") // reload, or htmx would put the form into the old page
	}
	if l.User.IsAdmin {
		l.User.Company, l.User.LogoURL = l.Company, l.LogoURL
		d.pages.Respond(log, w, r, code, "unlock.html", Page{Title: i18n.FromRequest(r).T("Administration"), Section: "administration",
			User: l.User, Body: l})
		return
	}
	d.pages.Respond(log, w, r, code, "login.html", l)
}
