package websignin

import (
	"embed"
	"net/http"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
)

//go:embed pages
var pages embed.FS

// renderLogin implements portal.Deps.RenderLogin.
func (p *Service) renderLogin(w http.ResponseWriter, r *http.Request, code int, errorText, name, next string) {
	form := layout.Login{Company: p.h.Company.Name(), LogoURL: p.d.Logo.URL(), Provider: signin.ProviderLabel(p.state),
		Error: errorText, Name: name, Next: next}
	p.login.Respond(p.h.Log, w, r, code, form)
}

// RenderUnavailable renders a page that explains why a request cannot be served now and links to retryURL.
func (p *Service) RenderUnavailable(w http.ResponseWriter, r *http.Request, reason, retryURL string) {
	body := map[string]string{"Text": reason, "Again": retryURL}
	if home := portal.UnreachableHome(r.Context()); home != 0 && p.d.ReferralURL != nil {
		body["Referral"] = p.d.ReferralURL(home)
	}
	page := layout.Page{Title: i18n.FromRequest(r).T("Temporarily unavailable"), User: portal.User{Company: p.h.Company.Name()}, Body: body}
	p.pages.Respond(p.h.Log, w, r, http.StatusServiceUnavailable, "away.html", page)
}
