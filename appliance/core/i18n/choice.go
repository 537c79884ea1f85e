package i18n

import (
	"context"
	"net/http"
	"time"
)

const (
	// QueryParam is the query parameter that selects a language on any user-facing page, as in
	// /me?language=cs. An empty value reverts to the browser's language.
	QueryParam = "language"

	cookie  = "posthouse-language"
	keptFor = 400 * 24 * time.Hour // browsers keep nothing longer
)

type personKey struct{}

// WithUserLanguage returns a copy of r whose context carries the code of the user's preferred
// language, which applies in every browser.
func WithUserLanguage(r *http.Request, code string) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), personKey{}, code))
}

// FromContext returns the language that WithUserLanguage stored in a request's context, or English.
func FromContext(ctx context.Context) *Language {
	code, _ := ctx.Value(personKey{}).(string)
	if l := ByCode(code); l != nil {
		return l
	}
	return All[0]
}

// FromRequest returns the language for a request. In order of precedence, it uses QueryParam,
// SelectedCode and the Accept-Language header. It has the user's formats; see WithUserFormats.
func FromRequest(r *http.Request) *Language {
	code, chosen := SelectedCode(r), r.URL.Query()
	if chosen.Has(QueryParam) {
		code = chosen.Get(QueryParam)
	}
	l := ByCode(code)
	if l == nil {
		l = FromAcceptLanguage(r.Header.Get("Accept-Language"))
	}
	formats, _ := r.Context().Value(formatsKey{}).(Formats)
	return l.WithFormats(formats)
}

// SelectedCode returns the code of the user's preferred language, falling back to the language
// saved in the browser's cookie. It returns "" if neither is set.
func SelectedCode(r *http.Request) string {
	if code, _ := r.Context().Value(personKey{}).(string); code != "" {
		return code
	}
	if c, err := r.Cookie(cookie); err == nil {
		return c.Value
	}
	return ""
}

// SaveSelection sets a cookie to remember the language that the request selects with QueryParam. An
// empty or unknown code deletes the cookie, and a request without the parameter changes nothing.
func SaveSelection(w http.ResponseWriter, r *http.Request) {
	if !r.URL.Query().Has(QueryParam) {
		return
	}
	c := &http.Cookie{Name: cookie, Path: "/", Secure: true, HttpOnly: true, SameSite: http.SameSiteLaxMode, MaxAge: -1}
	if l := ByCode(r.URL.Query().Get(QueryParam)); l != nil {
		c.Value, c.MaxAge = l.Code, int(keptFor.Seconds())
	}
	http.SetCookie(w, c)
}
