package twofactor

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"html/template"
	"net/http"
	"net/url"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/factors"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
)

// enrollmentWindow is how long after its creation, a welcome link or a reset an account may enroll from anywhere.
const enrollmentWindow = 7 * 24 * time.Hour

// mayEnroll reports whether a request may add a factor. Once the password alone opens nothing, it must not
// let a thief enroll either, so the first enrollment then needs a second reason to trust the client.
func (f *Flow) mayEnroll(r *http.Request, s Subject) bool {
	attempt, stored := attemptOf(r, s), s.Factors(f.state)
	isRecent := func(t time.Time) bool { return f.d.Host.Now().Before(t.Add(enrollmentWindow)) }
	return f.d.Gate.Requirement(attempt) != signin.MustEnroll || f.d.Gate.Rules.IsOfficeNetwork(attempt) ||
		s.Proof.Method == signin.SingleSignOn || isRecent(s.Created) || isRecent(time.Unix(max(stored.ResetAt, stored.WelcomedAt), 0))
}

// enrollForm holds what every form of an enrollment has.
type enrollForm struct {
	Action, Ticket, Next string
	// IsRequired reports that the account cannot sign in until it has enrolled.
	IsRequired bool
}

func (f *Flow) formFor(t ticket, next string) enrollForm {
	if t.kind == requiredTicket {
		return enrollForm{f.d.Paths.Base + requiredPath, t.text, next, true}
	}
	return enrollForm{f.d.Paths.Base + enrollPath, t.text, next, false}
}

// choice is the data of choose.html.
type choice struct {
	enrollForm
	// PasskeyOptions is the JSON for navigator.credentials.create, or "" if passkeys do not work at this address.
	PasskeyOptions string
	PasskeyName    string
	HasApp         bool
}

func (f *Flow) renderChoice(w http.ResponseWriter, r *http.Request, s Subject, t ticket, next string, err error) {
	data := choice{enrollForm: f.formFor(t, next), PasskeyName: r.PostFormValue("device"), HasApp: s.Factors(f.state).Authenticator != nil}
	if f.d.Factors.CanAddPasskey(s.Account, r.Host) {
		options, failure := f.d.Factors.BeginPasskeyRegistration(s.Account, r.Host)
		data.PasskeyOptions, err = string(options), cmp.Or(err, failure)
	}
	f.render(w, r, "choose.html", s, data, err)
}

// enrollInSession handles the forms of an enrollment that began on the overview page.
func (f *Flow) enrollInSession(w http.ResponseWriter, r *http.Request, s Subject) {
	if t := parseTicket(enrollTicket, r.PostFormValue("ticket")); f.isValid(t, s) {
		f.enroll(w, r, s, t)
		return
	}
	f.renderOverview(w, r, s, errSetupExpired())
}

func errSetupExpired() error {
	return apitypes.Errorf(apitypes.Conflict, "twofactor.expired", "The setup has expired. Start it again.")
}

// enroll handles the forms of choose.html and app.html.
func (f *Flow) enroll(w http.ResponseWriter, r *http.Request, s Subject, t ticket) {
	next := portal.LocalPath(r.PostFormValue("next"))
	if !f.mayEnroll(r, s) {
		f.refuseEnrollment(w, r, s, next)
		return
	}
	var err error
	switch r.PostFormValue("step") {
	case "passkey":
		err = f.addPasskey(w, r, s, t, next)
	case "app":
		var enrollment factors.Enrollment
		if enrollment, err = f.d.Factors.BeginAuthenticator(r.Context(), s.Account); err == nil {
			err = f.renderApp(w, r, s, f.formFor(t, next), enrollment, nil)
		}
	case "code":
		err = f.addApp(w, r, s, t, next)
	default:
		f.renderChoice(w, r, s, t, next, nil)
	}
	if err != nil {
		f.renderChoice(w, r, s, t, next, err)
	}
}

// addPasskey responds unless it returns an error.
func (f *Flow) addPasskey(w http.ResponseWriter, r *http.Request, s Subject, t ticket, next string) error {
	name := cmp.Or(strings.TrimSpace(r.PostFormValue("device")), i18n.FromRequest(r).T("Passkey"))
	passkey, err := f.d.Factors.FinishPasskeyRegistration(s.Account, r.Host, name, []byte(r.PostFormValue("passkey")))
	if err != nil {
		return err
	}
	return f.addFactor(w, r, s, t, next, credentials.Change{AddPasskey: passkey})
}

// appSetup is the data of app.html.
type appSetup struct {
	enrollForm
	Nonce string
	// Key is the secret in groups of four characters.
	Key string
	QR  layout.QR
}

// renderApp responds, with formErr above the form, unless it returns an error.
func (f *Flow) renderApp(w http.ResponseWriter, r *http.Request, s Subject, form enrollForm, e factors.Enrollment, formErr error) error {
	qr, err := layout.NewQR(e.URL)
	if err != nil {
		return fmt.Errorf("encode QR code: %w", err)
	}
	var groups []string
	for i := 0; i < len(e.Secret); i += 4 {
		groups = append(groups, e.Secret[i:min(i+4, len(e.Secret))])
	}
	f.render(w, r, "app.html", s, appSetup{form, base64.RawURLEncoding.EncodeToString(e.Nonce), strings.Join(groups, " "), qr}, formErr)
	return nil
}

// addApp responds unless it returns an error.
func (f *Flow) addApp(w http.ResponseWriter, r *http.Request, s Subject, t ticket, next string) error {
	nonce, _ := base64.RawURLEncoding.DecodeString(r.PostFormValue("nonce")) // a damaged nonce is not pending
	enrollment, ok := f.d.Factors.PendingAuthenticator(s.Account, nonce)
	if !ok {
		return errSetupExpired()
	}
	app, err := f.d.Factors.ConfirmAuthenticator(r.Context(), s.Account, nonce, r.PostFormValue("code"))
	if err == nil {
		err = f.addFactor(w, r, s, t, next, credentials.Change{SetAuthenticator: app})
	}
	if err != nil {
		return f.renderApp(w, r, s, f.formFor(t, next), enrollment, err)
	}
	return nil
}

// addFactor stores a factor that the client has proved to own. It responds unless it returns an error.
func (f *Flow) addFactor(w http.ResponseWriter, r *http.Request, s Subject, t ticket, next string, change credentials.Change) error {
	stored := s.Factors(f.state)
	var codes []string
	if f.d.Factors.RecoveryCodesLeft(s.Account) == 0 {
		var err error
		if change.SetRecoveryCodes, codes, err = f.d.Factors.NewRecoveryCodes(r.Context(), s.Account); err != nil {
			return err
		}
	}
	change.IfNotEnrolled = !t.WasEnrolled
	change.SignOutEverywhere = !t.WasEnrolled || change.SetAuthenticator != nil && stored.Authenticator != nil
	if s.Proof.Factor = signin.Code; change.AddPasskey != nil {
		s.Proof.Factor = signin.Passkey
	}
	if err := f.apply(w, r, s, change); err != nil {
		return err
	}
	text := "An authenticator app was added to your account."
	if change.AddPasskey != nil {
		text = fmt.Sprintf("The passkey “%s” was added to your account.", change.AddPasskey.Name)
	}
	f.notify(r, s, "A second factor was added", text)
	switch {
	case t.kind != requiredTicket:
		next = f.d.Paths.Base + "?done=added"
	case f.d.Paths.AppPasswords != "":
		next = f.d.Paths.AppPasswords + "?next=" + url.QueryEscape(next)
	}
	if codes == nil {
		http.Redirect(w, r, next, http.StatusSeeOther)
	} else {
		f.renderRecoveryCodes(w, r, s, codes, next)
	}
	return nil
}

// apply changes the subject's credentials. If that ends all sessions, this browser gets a new one with s.Proof.
func (f *Flow) apply(w http.ResponseWriter, r *http.Request, s Subject, change credentials.Change) error {
	change.IfSignedIn = &credentials.SignIn{PasswordVersion: s.PasswordVersion, NotBefore: s.NotBefore}
	if err := f.d.Edit(r.Context(), s.Account, change); err != nil || !change.SignOutEverywhere {
		return err
	}
	s.NotBefore = s.Factors(f.state).NotBefore
	if err := f.d.Realm.StartSession(w, r, s); err != nil { // the change stands, and the next page asks to sign in
		f.d.Host.Log.Warn("cannot renew session", "user", s.Name, "err", err)
	}
	return nil
}

// recoveryCodes is the data of recovery.html.
type recoveryCodes struct {
	Codes []string
	// File is a data URL with the codes as text.
	File template.URL
	Next string
}

func (f *Flow) renderRecoveryCodes(w http.ResponseWriter, r *http.Request, s Subject, codes []string, next string) {
	text := i18n.FromRequest(r).T("Recovery codes") + ": " + s.Name + "\r\n\r\n" + strings.Join(codes, "\r\n") + "\r\n"
	file := template.URL("data:text/plain;charset=utf-8," + url.PathEscape(text))
	f.render(w, r, "recovery.html", s, recoveryCodes{codes, file, next}, nil)
}
