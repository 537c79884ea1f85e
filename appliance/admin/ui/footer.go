package ui

import (
	"context"
	"html/template"
	"net/http"
	"net/url"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
)

const footerPath = "/domain/footer"

func (s *Server) routeFooter(mux router) {
	mux.HandleFunc("GET "+footerPath, allowFooterPreview(s.page(s.footerPage)))
	mux.HandleFunc("POST /act/footer-set", allowFooterPreview(s.act(s.setFooter, mux)))
	mux.HandleFunc("POST /act/footer-remove", s.act(func(ctx context.Context, r *http.Request) (done, error) {
		name := r.PostFormValue("name")
		return done{Back: footerURL(name)}, api.RemoveFooter.Do(ctx, s.node, name)
	}, mux))
}

// allowFooterPreview lets a page show the inline styles and images of a sanitized footer.
func allowFooterPreview(h http.HandlerFunc) http.HandlerFunc {
	const field, addition = "Content-Security-Policy", "; style-src-attr 'unsafe-inline'; img-src 'self' https:"
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(field, strings.TrimSuffix(w.Header().Get(field), addition)+addition) // a failed action shows the page again
		h(w, r)
	}
}

func footerURL(domain string) string { return footerPath + "?name=" + url.QueryEscape(domain) }

func (s *Server) footerPage(ctx context.Context, x *frame, r *http.Request) error {
	return s.previewFooter(ctx, x, apitypes.FooterQuery{Domain: r.FormValue("name")})
}

func (s *Server) previewFooter(ctx context.Context, x *frame, q apitypes.FooterQuery) error {
	f, err := api.PreviewFooter.Call(ctx, s.node, q)
	x.Title, x.Page, x.file = "Footer", "domain", "footer"
	x.Command, x.JSON = "posthouse domain footer "+f.Domain, "/api/v1/domains"
	x.Body = struct {
		apitypes.Footer
		Preview      template.HTML // the operation has sanitized it
		TypedSender  string
		IsDraft      bool
		Placeholders []string
	}{f, template.HTML(f.HTML), q.Sender, q.Draft != nil, apitypes.FooterPlaceholders}
	return err
}

// setFooter saves the form, or shows it again with a preview.
func (s *Server) setFooter(ctx context.Context, r *http.Request) (done, error) {
	name, draft := r.PostFormValue("name"), apitypes.FooterTemplate{Text: r.PostFormValue("text"), HTML: r.PostFormValue("html")}
	d := done{Back: footerURL(name), Message: i18n.Text("Saved. External mail now gets this footer.")}
	if r.PostFormValue(previewField) == "" {
		return d, api.SetFooter.Do(ctx, s.node, apitypes.FooterChange{Domain: name, Template: draft})
	}
	return d, s.resultPage(ctx, func(x *frame) error {
		return s.previewFooter(ctx, x, apitypes.FooterQuery{Domain: name, Sender: strings.TrimSpace(r.PostFormValue("sender")), Draft: &draft})
	})
}
