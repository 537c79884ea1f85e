package portal

import (
	"cmp"
	"errors"
	"net/http"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/passwords"
	"posthouse/mesh"
)

// SecondStep is a function that asks for a second factor after the first step of signing in. If the
// user needs none, it returns false. Otherwise it writes the response and returns true, and later
// calls Portal.FinishSignIn with next, the page to open after sign-in.
type SecondStep func(w http.ResponseWriter, r *http.Request, who User, next string) bool

// SetSecondStep sets the function that asks for a second factor. Call it before serving requests.
func (p *Portal) SetSecondStep(step SecondStep) { p.second = step }

// attemptOf describes a request from an authenticated user for the Gate.
func attemptOf(r *http.Request, who User, protocol signin.Protocol) signin.Attempt {
	return signin.Attempt{Account: credentials.Account{ID: who.ID}, Protocol: protocol, Proof: who.Proof, From: ClientAddr(r),
		Via: api.PeerFromContext(r.Context()), UserAgent: r.UserAgent()}
}

// Login returns the handler for the sign-in form.
func (p *Portal) Login() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost {
			p.d.RenderLogin(w, r, http.StatusOK, "", "", LocalPath(r.URL.Query().Get("next")))
			return
		}
		// The form is read here to find the user's home, which reads it again.
		form, err := ReadForm(w, r)
		if err != nil {
			http.Error(w, "The form is too large.", http.StatusRequestEntityTooLarge)
			return
		}
		name, next := strings.TrimSpace(form.Get("name")), LocalPath(form.Get("next"))
		logIn := func(w http.ResponseWriter, r *http.Request) {
			check := signin.Request{Name: name, Password: form.Get("password"), Protocol: signin.PasswordCheck, From: ClientAddr(r)}
			who, err := p.d.Authenticate(r.Context(), check)
			if err != nil {
				p.failSignIn(w, r, err, name, next)
				return
			}
			p.ContinueSignIn(w, r, who, next)
		}
		p.ServeAtHome(w, r, p.d.HomeOffice(name), logIn)
	})
}

// ServeAtHome forwards a sign-in request to home, the office that hosts the user's mailbox. If home
// is this office, is 0 or is unreachable, the handler in the last argument serves the request
// instead. The request must be a POST that has passed a cross-origin check.
func (p *Portal) ServeAtHome(w http.ResponseWriter, r *http.Request, home mesh.NodeID, here http.HandlerFunc) {
	if home != 0 && home != p.d.Self() {
		p.forward(w, r, home, here)
		return
	}
	here(w, r)
}

// RenderLogin responds with the sign-in form; see Deps.RenderLogin.
func (p *Portal) RenderLogin(w http.ResponseWriter, r *http.Request, code int, errorText, name, next string) {
	p.d.RenderLogin(w, r, code, errorText, name, LocalPath(next))
}

// ContinueSignIn continues a sign-in after its first step, such as the password check. It asks for a
// second factor if one is needed, and otherwise calls FinishSignIn. who.Proof must say how the user
// passed the first step.
func (p *Portal) ContinueSignIn(w http.ResponseWriter, r *http.Request, who User, next string) {
	who.Proof.Method = cmp.Or(who.Proof.Method, signin.Password)
	// A client that the rules refuse even with a second factor may neither guess a code nor enroll.
	withFactor := attemptOf(r, who, signin.Web)
	withFactor.Factor = cmp.Or(withFactor.Factor, signin.Code)
	if p.d.Gate.Permit(withFactor) == nil && p.second != nil && p.second(w, r, who, LocalPath(next)) {
		return
	}
	p.FinishSignIn(w, r, who, next)
}

// FinishSignIn starts a session and redirects to the path next. If the Gate refuses the session, it
// shows the sign-in form with the reason.
func (p *Portal) FinishSignIn(w http.ResponseWriter, r *http.Request, who User, next string) {
	if err := p.StartSession(w, r, who); err != nil {
		p.failSignIn(w, r, err, who.Address, LocalPath(next))
		return
	}
	if p.d.Language != nil && who.Home == p.d.Self() && p.d.Language(who) == "" { // save the language chosen on the form
		p.choose(r, who, i18n.SelectedCode(r))
	}
	http.Redirect(w, r, LocalPath(next), http.StatusSeeOther)
}

func (p *Portal) failSignIn(w http.ResponseWriter, r *http.Request, err error, name, next string) {
	restriction, isRestricted := errors.AsType[passwords.Restriction](err)
	home := p.d.HomeOffice(name)
	switch {
	case isRestricted:
		p.d.RenderLogin(w, r, http.StatusForbidden, i18n.FromRequest(r).T(restriction.Message()), name, next)
	case errors.Is(err, ErrBadCredentials):
		p.d.RenderLogin(w, r, http.StatusUnauthorized, i18n.FromRequest(r).T("The user name or password is incorrect."), name, next)
	case home != 0 && home != p.d.Self():
		p.ServeHomeUnreachable(w, r, home)
	default:
		p.d.RenderLogin(w, r, http.StatusUnauthorized, err.Error(), name, next)
	}
}
