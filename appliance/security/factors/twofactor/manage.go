package twofactor

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/portal"
)

// recentSignIn is how long after signing in a change does not need the password again.
const recentSignIn = 10 * time.Minute

// notices are the messages of the overview page, by the value of its parameter "done".
var notices = map[string]i18n.Text{
	"added":   i18n.Text("The second factor has been added."),
	"removed": i18n.Text("The second factor has been removed."),
	"off":     i18n.Text("Two-factor authentication is now off for your account."),
}

// item is a row of a list on the overview page.
type item struct {
	ID, Name string
	Time     time.Time
}

// client is a mail or calendar client that has recently used the main password.
type client struct {
	Address, Protocols string
	Time               time.Time
}

// overview is the data of overview.html.
type overview struct {
	Notice                 string
	IsEnrolled, IsExternal bool
	// WasInterrupted reports that a form was not processed because the user had to sign in or the home was unreachable.
	WasInterrupted bool
	// CanTurnOff reports whether the policy allows the account to have no factor.
	CanTurnOff bool
	// CanRemove reports whether the account has more than one factor.
	CanRemove         bool
	App               *item
	Passkeys          []item
	RecoveryCodesLeft int
	// The rest is set before the first enrollment, for accounts that can have app passwords.
	AppPasswords    []item
	AppPasswordsURL string
	Clients         []client
}

func factorCount(stored credentials.Factors) int {
	if stored.Authenticator != nil {
		return len(stored.Passkeys) + 1
	}
	return len(stored.Passkeys)
}

func passkeyID(p credentials.Passkey) string { return base64.RawURLEncoding.EncodeToString(p.ID) }

func (f *Flow) serveOverview(w http.ResponseWriter, r *http.Request, s Subject) {
	f.renderOverview(w, r, s, nil)
}

func (f *Flow) renderOverview(w http.ResponseWriter, r *http.Request, s Subject, err error) {
	stored, mode := s.Factors(f.state), signin.PolicyOf(f.state).Mode
	local := func(seconds int64) time.Time { return f.localTime(r, time.Unix(seconds, 0)) }
	data := overview{IsEnrolled: stored.IsEnrolled(), IsExternal: mode == signin.External, CanTurnOff: mode == signin.Optional,
		CanRemove: factorCount(stored) > 1, RecoveryCodesLeft: f.d.Factors.RecoveryCodesLeft(s.Account)}
	if notice, ok := notices[r.URL.Query().Get("done")]; ok {
		data.Notice = i18n.FromRequest(r).T(notice)
	}
	data.WasInterrupted = r.URL.Query().Has(portal.NotSavedParam)
	if stored.Authenticator != nil {
		data.App = &item{Time: local(stored.Authenticator.Created)}
	}
	for _, p := range stored.Passkeys {
		data.Passkeys = append(data.Passkeys, item{passkeyID(p), p.Name, local(p.Created)})
	}
	if u, ok := f.state.User(s.ID); ok && !data.IsEnrolled && f.d.Paths.AppPasswords != "" {
		data.AppPasswordsURL = f.d.Paths.AppPasswords + "?next=" + url.QueryEscape(f.d.Paths.Base+changePath+"?action="+actionAdd)
		for _, p := range credentials.AppPasswordsOf(u) {
			data.AppPasswords = append(data.AppPasswords, item{Name: p.Name, Time: local(p.Created)})
		}
		for _, use := range f.d.Usage(r.Context(), s.ID).MainPassword {
			protocols := signin.ProtocolLabels(i18n.FromRequest(r), use.Protocols...)
			data.Clients = append(data.Clients, client{use.From, protocols, f.localTime(r, use.At)})
		}
	}
	f.render(w, r, "overview.html", s, data, err)
}

// Values of the parameter "action" of the change page.
const (
	actionAdd           = "add"
	actionRemoveApp     = "remove-app"
	actionRemovePasskey = "remove-passkey"
	actionNewCodes      = "new-codes"
	actionTurnOff       = "turn-off"
)

// confirmation is the data of confirm.html.
type confirmation struct {
	Action string
	// Passkey is the passkey to remove.
	Passkey       item
	NeedsPassword bool
	// IsSingleSignOn reports that the account may have no password to enter.
	IsSingleSignOn bool
}

// change asks to confirm an action, with the password unless the sign-in is recent, and then performs it.
func (f *Flow) change(w http.ResponseWriter, r *http.Request, s Subject) {
	c := confirmation{Action: r.FormValue("action"), NeedsPassword: f.d.Host.Now().Sub(s.SignedInAt) > recentSignIn,
		IsSingleSignOn: s.Proof.Method == signin.SingleSignOn}
	change, err := f.plan(s, &c, r.FormValue("id"))
	if err != nil {
		f.renderOverview(w, r, s, err)
		return
	}
	if r.Method != http.MethodPost && (c.NeedsPassword || c.Action != actionAdd) {
		f.render(w, r, "confirm.html", s, c, nil)
		return
	}
	if c.NeedsPassword {
		password := r.PostFormValue("password")
		if password == "" { // the sign-in was still recent when the form was rendered
			f.render(w, r, "confirm.html", s, c, nil)
			return
		}
		err = f.d.Realm.CheckPassword(r, s, password)
	}
	if err == nil {
		err = f.perform(w, r, s, c, change)
	}
	if err != nil {
		f.render(w, r, "confirm.html", s, c, err)
	}
}

// plan checks that an action is possible and returns the removal that it makes, if any. It sets c.Passkey.
func (f *Flow) plan(s Subject, c *confirmation, id string) (credentials.Change, error) {
	// A removed factor may be in a thief's hands, and so may the sessions and trusted computers that it opened.
	stored, change := s.Factors(f.state), credentials.Change{SignOutEverywhere: true}
	for _, p := range stored.Passkeys {
		if c.Action == actionRemovePasskey && passkeyID(p) == id {
			c.Passkey, change.RemovePasskey = item{ID: id, Name: p.Name}, p.ID
		}
	}
	change.RemoveAuthenticator = c.Action == actionRemoveApp && stored.Authenticator != nil
	switch {
	case c.Action == actionAdd, c.Action == actionNewCodes && stored.IsEnrolled():
		return credentials.Change{}, nil
	case c.Action == actionTurnOff && signin.PolicyOf(f.state).Mode != signin.Optional:
		return change, apitypes.Errorf(apitypes.Denied, "twofactor.required", "Your company requires two-factor authentication.")
	case c.Action == actionTurnOff && stored.IsEnrolled():
		change.RemoveAllFactors = true
	case change.RemovePasskey == nil && !change.RemoveAuthenticator:
		return change, apitypes.Errorf(apitypes.NotFound, "twofactor.factor", "This second factor has already been removed.")
	case factorCount(stored) == 1:
		return change, apitypes.Errorf(apitypes.Conflict, "twofactor.last", "This is your only second factor. Add another one first.")
	}
	return change, nil
}

// perform responds unless it returns an error.
func (f *Flow) perform(w http.ResponseWriter, r *http.Request, s Subject, c confirmation, change credentials.Change) error {
	done, text := "removed", "The authenticator app was removed from your account."
	switch c.Action {
	case actionAdd:
		if f.mayEnroll(r, s) {
			f.renderChoice(w, r, s, f.issue(enrollTicket, s), f.d.Paths.Base, nil)
		} else {
			f.refuseEnrollment(w, r, s, f.d.Paths.Base)
		}
		return nil
	case actionNewCodes:
		return f.replaceRecoveryCodes(w, r, s)
	case actionRemovePasskey:
		text = fmt.Sprintf("The passkey “%s” was removed from your account.", c.Passkey.Name)
	case actionTurnOff:
		done, text = "off", "Two-factor authentication was turned off for your account."
		s.Proof.Factor = ""
	}
	if err := f.apply(w, r, s, change); err != nil {
		return err
	}
	f.notify(r, s, "A second factor was removed", text)
	http.Redirect(w, r, f.d.Paths.Base+"?done="+done, http.StatusSeeOther)
	return nil
}

func (f *Flow) replaceRecoveryCodes(w http.ResponseWriter, r *http.Request, s Subject) error {
	set, codes, err := f.d.Factors.NewRecoveryCodes(r.Context(), s.Account)
	if err != nil {
		return err
	}
	if err := f.apply(w, r, s, credentials.Change{SetRecoveryCodes: set}); err != nil {
		return err
	}
	f.notify(r, s, "New recovery codes were created", "New recovery codes were created for your account. The old ones no longer work.")
	f.renderRecoveryCodes(w, r, s, codes, f.d.Paths.Base)
	return nil
}
