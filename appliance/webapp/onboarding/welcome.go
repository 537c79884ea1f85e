package onboarding

import (
	"embed"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/part"
	"posthouse/appliance/webapp/preferences"
	"posthouse/mesh/domain"
)

//go:embed pages
var pages embed.FS

// welcomePath is the page on which users choose a password. A link is this path followed by its code.
const welcomePath = "/welcome/"

// maxForm is the length of the form, in bytes.
const maxForm = 16 << 10

// welcomed is what the page gets.
type welcomed struct {
	Company, Code string
	User          *domain.User // nil if the code is missing or invalid
	Done          bool
	CanImportMail bool // users can import mail from the old server
	Error         string
	Languages     []*i18n.Language
}

// welcome returns the pages for users without a password.
func (n *Service) welcome() map[string]http.Handler {
	guard := http.NewCrossOriginProtection()
	return map[string]http.Handler{
		// A code that a user has typed.
		"GET /welcome": http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if code := strings.TrimSpace(r.URL.Query().Get("code")); code != "" {
				code = code[strings.LastIndexByte(code, '/')+1:] // or the whole link
				http.Redirect(w, r, welcomePath+url.PathEscape(code), http.StatusSeeOther)
				return
			}
			n.draw(w, r, http.StatusOK, welcomed{})
		}),
		"GET " + welcomePath + "{code}":  http.HandlerFunc(n.showWelcome),
		"POST " + welcomePath + "{code}": guard.Handler(http.HandlerFunc(n.choosePassword)),
	}
}

func (n *Service) draw(w http.ResponseWriter, r *http.Request, code int, x welcomed) {
	x.Company, x.Languages = n.h.Company.Name(), i18n.All
	x.CanImportMail = part.OldServerSetting.Get(n.state) != ""
	n.pages.Respond(n.h.Log, w, r, code, "welcome.html", x)
}

// linked returns the user whose setup code is in the request. If it returns nil, it has written the response.
func (n *Service) linked(w http.ResponseWriter, r *http.Request) *domain.User {
	if err := n.h.Lifecycle.CheckStarted(); err != nil {
		w.Header().Set("Retry-After", "10")
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return nil
	}
	u, ok := n.d.Accounts.UserBySetupCode(r.PathValue("code"))
	if !ok {
		n.draw(w, r, http.StatusNotFound, welcomed{Code: r.PathValue("code"),
			Error: i18n.FromRequest(r).T("This link is invalid, has expired or has already been used. Ask your administrator for a new one.")})
		return nil
	}
	return u
}

func (n *Service) showWelcome(w http.ResponseWriter, r *http.Request) {
	if u := n.linked(w, r); u != nil {
		n.draw(w, r, http.StatusOK, welcomed{User: u, Code: r.PathValue("code")})
	}
}

func (n *Service) choosePassword(w http.ResponseWriter, r *http.Request) {
	u := n.linked(w, r)
	if u == nil {
		return
	}
	if self := n.h.Offices.Self(); u.Home != self {
		if here, ok := n.state.Node(self); ok && !here.Candidate() { // a branch-only office may change only its own users
			n.d.ProxyTo(u.Home).ServeHTTP(w, r)
			return
		}
	}
	r.Body = http.MaxBytesReader(w, r.Body, maxForm)
	l, x := i18n.FromRequest(r), welcomed{User: u, Code: r.PathValue("code")}
	password := r.PostFormValue("new")
	err := error(nil)
	if password != r.PostFormValue("again") {
		err = apitypes.Errorf(apitypes.Usage, "user.password", i18n.Text("The new passwords do not match."))
	} else {
		n.choosing.Lock() // a link is used once
		if _, ok := n.d.Accounts.UserBySetupCode(x.Code); ok {
			err = n.d.Accounts.SetPasswordByLink(r.Context(), u, password)
		} else {
			err = apitypes.Errorf(apitypes.Conflict, "link.used", i18n.Text("This link has already been used."))
		}
		n.choosing.Unlock()
	}
	if err == nil {
		if now, ok := n.state.User(u.ID); ok {
			n.d.SignIn(w, r, now)
			return
		}
		x.Done = true
		n.draw(w, r, http.StatusOK, x)
		return
	}
	code := http.StatusUnprocessableEntity
	if e, said := errors.AsType[*apitypes.Error](err); !said {
		n.h.Log.Warn("cannot set password", "user", u.Address, "err", err)
		x.Error, code = l.T("Something went wrong. Try again in a moment."), http.StatusInternalServerError
	} else if x.Error = preferences.TranslateError(l, e.Text); e.Kind == apitypes.Unavailable {
		code = http.StatusServiceUnavailable
	}
	n.draw(w, r, code, x)
}
