package twofactor

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/passwords"
	"posthouse/appliance/users/portal"
)

// Begin starts the second step of a sign-in, after the password or single sign-on. Depending on the
// policy, it asks for the second factor, makes the user set one up, or shows a reminder to do so. It
// returns true if it wrote a response; otherwise the caller finishes the sign-in. The next argument
// is the local path to open afterward.
func (f *Flow) Begin(w http.ResponseWriter, r *http.Request, s Subject, next string) bool {
	if s.Proof.Factor != "" {
		return false
	}
	switch f.d.Gate.Requirement(attemptOf(r, s)) {
	case signin.MustVerify:
		f.askForFactor(w, r, s, next)
	case signin.MustEnroll:
		if f.mayEnroll(r, s) {
			f.renderChoice(w, r, s, f.issue(requiredTicket, s), next, nil)
		} else {
			f.refuseEnrollment(w, r, s, next)
		}
	case signin.ShouldEnroll:
		if next != f.d.Paths.Base {
			next = f.d.Paths.Base + reminderPath + "?next=" + url.QueryEscape(next)
		}
		f.d.Realm.Finish(w, r, s, next)
	default:
		return false
	}
	return true
}

// StepUp asks a signed-in account for its second factor if the current session has not presented
// it, and reports whether it wrote a response. It returns false if the account has no second factor
// or two-factor authentication is off.
func (f *Flow) StepUp(w http.ResponseWriter, r *http.Request, s Subject, next string) bool {
	if s.Proof.Factor != "" || signin.PolicyOf(f.state).Mode == signin.Off || !s.Factors(f.state).IsEnrolled() {
		return false
	}
	f.askForFactor(w, r, s, next)
	return true
}

func (f *Flow) askForFactor(w http.ResponseWriter, r *http.Request, s Subject, next string) {
	if f.isTrustedComputer(r, s) {
		s.Proof.Factor = signin.TrustedComputer
		f.d.Realm.Finish(w, r, s, next)
		return
	}
	f.renderSecondStep(w, r, s, secondStep{Ticket: f.issue(verifyTicket, s).text, Next: next}, nil)
}

// secondStep is the data of verify.html.
type secondStep struct {
	Ticket, Next string
	// PasskeyOptions is the JSON for navigator.credentials.get, or "" if no passkey works at this address.
	PasskeyOptions string
	// HasApp and HasPasskeys describe the account, whether or not this office can check them.
	HasApp, HasPasskeys bool
	CanCheckCodes       bool
	IsTrustChecked      bool
}

func (f *Flow) renderSecondStep(w http.ResponseWriter, r *http.Request, s Subject, step secondStep, err error) {
	stored := s.Factors(f.state)
	step.HasApp, step.HasPasskeys = stored.Authenticator != nil, len(stored.Passkeys) > 0
	step.CanCheckCodes = f.d.Factors.CanCheckCodes(s.Account)
	if f.d.Factors.CanUsePasskey(s.Account, r.Host) {
		options, failure := f.d.Factors.BeginPasskey(s.Account, r.Host)
		if step.PasskeyOptions = string(options); err == nil {
			err = failure
		}
	}
	s.SignedInAt = time.Time{} // the page has no navigation bar, even if a session is open
	f.render(w, r, "verify.html", s, step, err)
}

// verify handles the form of the second step.
func (f *Flow) verify(w http.ResponseWriter, r *http.Request, s Subject, t ticket) {
	step := secondStep{Ticket: t.text, Next: portal.LocalPath(r.PostFormValue("next")), IsTrustChecked: r.PostFormValue("trust") != ""}
	factor, err := signin.Passkey, error(nil)
	if response := r.PostFormValue("passkey"); response != "" {
		err = f.d.Factors.VerifyPasskey(attemptOf(r, s), r.Host, []byte(response))
	} else {
		factor, err = f.d.Factors.Verify(r.Context(), attemptOf(r, s), r.PostFormValue("code"))
	}
	if err != nil {
		f.renderSecondStep(w, r, s, step, err)
		return
	}
	if factor == signin.RecoveryCode {
		f.notify(r, s, "A recovery code was used", fmt.Sprintf("A recovery code was used to sign in to your account. Codes left: %d.",
			f.d.Factors.RecoveryCodesLeft(s.Account)))
	}
	if step.IsTrustChecked {
		f.trustComputer(w, s)
	}
	s.Proof.Factor = factor
	f.d.Realm.Finish(w, r, s, step.Next)
}

func (f *Flow) refuseEnrollment(w http.ResponseWriter, r *http.Request, s Subject, next string) {
	f.d.Gate.Record(attemptOf(r, s), passwords.SecondFactorRequired)
	text := i18n.FromRequest(r).T("Your company requires two-factor authentication. To set it up, sign in from an office network, " +
		"or ask your administrator to reset your two-factor authentication.")
	f.d.Realm.RenderLogin(w, r, http.StatusForbidden, text, s.Name, next)
}

// reminder is the data of reminder.html.
type reminder struct {
	// Deadline is the zero value if it has passed.
	Deadline   time.Time
	IsExternal bool
	Next       string
}

func (f *Flow) serveReminder(w http.ResponseWriter, r *http.Request, s Subject) {
	policy := signin.PolicyOf(f.state)
	data := reminder{IsExternal: policy.Mode == signin.External, Next: portal.LocalPath(r.FormValue("next"))}
	if f.d.Gate.Requirement(attemptOf(r, s)) != signin.ShouldEnroll {
		http.Redirect(w, r, data.Next, http.StatusSeeOther)
		return
	}
	if f.d.Host.Now().Before(policy.Deadline) {
		data.Deadline = f.localTime(r, policy.Deadline)
	}
	f.render(w, r, "reminder.html", s, data, nil)
}

// notify tells the account's owner what a request did, even if the client disconnects to prevent it.
func (f *Flow) notify(r *http.Request, s Subject, subject, text string) {
	text += fmt.Sprintf("\nIP address: %s\n\nIf this was not you, change your password and contact your administrator.", portal.ClientAddr(r))
	if err := f.d.Realm.Notify(context.WithoutCancel(r.Context()), s, subject, text); err != nil {
		f.d.Host.Log.Warn("cannot notify user of two-factor event", "user", s.Name, "err", err)
	}
}
