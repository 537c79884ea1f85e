package twofactor

import (
	"context"
	"encoding/base64"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/portal"
	"posthouse/mesh"
	"posthouse/mesh/identity"
)

// ticketKind says what a ticket allows. It is the purpose under which an office signs the ticket, so no
// office of any version accepts a ticket as a session or as a ticket of another kind.
type ticketKind string

const (
	// verifyTicket allows presenting a second factor.
	verifyTicket ticketKind = "two-factor verify 1"
	// requiredTicket allows a first enrollment without a session.
	requiredTicket ticketKind = "two-factor required 1"
	// enrollTicket allows adding a factor, together with a session.
	enrollTicket ticketKind = "two-factor enroll 1"
	// trustTicket is the value of the cookie that replaces the second step.
	trustTicket ticketKind = "two-factor trust 1"
)

func (k ticketKind) lifetime() time.Duration {
	switch k {
	case verifyTicket:
		return 10 * time.Minute
	case trustTicket:
		return 30 * 24 * time.Hour
	}
	return 30 * time.Minute // enough to install an authenticator app
}

const (
	maxTicketBytes = 512
	// catchUpTimeout bounds the wait for a new password that the ticket's issuer already knows.
	catchUpTimeout = 3 * time.Second
)

// statement is the signed part of a ticket, which is STATEMENT.SIGNATURE in unpadded base64url.
type statement struct {
	Issuer          mesh.NodeID   `cbor:"1,keyasint"`
	Account         mesh.ID       `cbor:"2,keyasint"`
	IsAdmin         bool          `cbor:"3,keyasint,omitempty"`
	PasswordVersion uint64        `cbor:"4,keyasint"`
	NotBefore       int64         `cbor:"5,keyasint,omitempty"`
	Expires         int64         `cbor:"6,keyasint"` // Unix time
	Method          signin.Method `cbor:"7,keyasint,omitempty"`
	// WasEnrolled reports whether the account had a second factor when the ticket was issued.
	WasEnrolled bool `cbor:"8,keyasint,omitempty"`
	// Epoch is the signin.ProviderEpoch if Method is single sign-on, so that the ticket ends with the provider's sessions.
	Epoch string `cbor:"9,keyasint,omitempty"`
}

// ticket is a statement with its signature. It is unverified until Flow.isValid accepts it.
type ticket struct {
	statement
	kind ticketKind
	text string

	signed, signature []byte
}

func (f *Flow) issue(kind ticketKind, s Subject) ticket {
	t := ticket{kind: kind, statement: statement{Issuer: f.d.Host.Offices.Self(), Account: s.ID, IsAdmin: s.IsAdmin,
		PasswordVersion: s.PasswordVersion, NotBefore: s.NotBefore, Expires: f.d.Host.Now().Add(kind.lifetime()).Unix(),
		Method: s.Proof.Method, WasEnrolled: s.Factors(f.state).IsEnrolled()}}
	if t.Method == signin.SingleSignOn {
		t.Epoch = signin.ProviderEpoch(f.state)
	}
	t.signed, _ = cbor.Marshal(t.statement) // numbers and strings always encode
	t.signature = f.d.Sign(string(kind), t.signed)
	t.text = base64.RawURLEncoding.EncodeToString(t.signed) + "." + base64.RawURLEncoding.EncodeToString(t.signature)
	return t
}

// parseTicket returns a ticket for no account if text is malformed.
func parseTicket(kind ticketKind, text string) ticket {
	if len(text) > maxTicketBytes {
		return ticket{}
	}
	first, second, _ := strings.Cut(text, ".")
	signed, err := base64.RawURLEncoding.DecodeString(first)
	signature, _ := base64.RawURLEncoding.DecodeString(second) // a damaged signature does not verify
	t := ticket{kind: kind, text: text, signed: signed, signature: signature}
	if err != nil || cbor.Unmarshal(signed, &t.statement) != nil {
		return ticket{}
	}
	return t
}

// isAuthentic reports whether an office that may sign in the subject issued the ticket for it. As with
// sessions, those are the subject's home, the candidates and this office.
func (f *Flow) isAuthentic(t ticket, s Subject) bool {
	issuer, ok := f.state.Node(t.Issuer)
	return ok && issuer.Member() && (t.Issuer == s.User.Home || t.Issuer == f.d.Host.Offices.Self() || issuer.Candidate()) &&
		t.Account == s.ID && t.IsAdmin == s.IsAdmin && identity.VerifySignature(issuer.Key, string(t.kind), t.signed, t.signature)
}

func (f *Flow) isValid(t ticket, s Subject) bool {
	if t.Method == signin.SingleSignOn && t.Epoch != signin.ProviderEpoch(f.state) {
		return false
	}
	return t.PasswordVersion == s.PasswordVersion && t.NotBefore == s.NotBefore && f.d.Host.Now().Unix() < t.Expires && f.isAuthentic(t, s)
}

// requireTicket calls h at the office that decides the sign-in, for the subject of the form's ticket.
func (f *Flow) requireTicket(kind ticketKind, h func(http.ResponseWriter, *http.Request, Subject, ticket)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		form, err := portal.ReadFormUpTo(w, r, maxFormBytes)
		if err != nil {
			http.Error(w, "The form is too large.", http.StatusRequestEntityTooLarge)
			return
		}
		expired := func(w http.ResponseWriter, r *http.Request) {
			f.d.Realm.RenderLogin(w, r, http.StatusUnauthorized, i18n.FromRequest(r).T("This sign-in has expired. Sign in again."), "",
				form.Get("next"))
		}
		t := parseTicket(kind, form.Get("ticket"))
		s, ok := f.d.Realm.Lookup(t.Account)
		if !ok || !f.isAuthentic(t, s) {
			expired(w, r)
			return
		}
		here := func(w http.ResponseWriter, r *http.Request) {
			if t.PasswordVersion > s.PasswordVersion || t.NotBefore > s.NotBefore {
				ctx, cancel := context.WithTimeout(r.Context(), catchUpTimeout)
				defer cancel()
				_ = f.d.Host.Company.WaitUntilCaughtUp(ctx) // otherwise the ticket is refused below
			}
			s, ok := f.d.Realm.Lookup(t.Account)
			if !ok || !f.isValid(t, s) {
				expired(w, r)
				return
			}
			s.Proof = signin.Proof{Method: t.Method}
			// A client that the rules refuse even with a second factor may neither guess a code nor enroll.
			withFactor := attemptOf(r, s)
			if withFactor.Factor = signin.Code; f.d.Gate.Permit(withFactor) != nil {
				expired(w, r)
				return
			}
			h(w, r, s, t)
		}
		if f.answersOwnChallenge(form) {
			here(w, r)
		} else {
			f.d.Realm.Route(w, r, s, here)
		}
	})
}

// answersOwnChallenge reports whether a form has a passkey's response to a page that this office rendered, as after
// a welcome link. No other office can check it. A branch-only office leaves it to the home, which would refuse its session.
func (f *Flow) answersOwnChallenge(form url.Values) bool {
	self, ok := f.state.Node(f.d.Host.Offices.Self())
	return ok && self.Candidate() && form.Get("passkey") != "" && form.Get("office") == self.ID.String()
}

func trustCookieName(s Subject) string {
	if s.IsAdmin {
		return "__Host-posthouse-admin-trust-" + s.ID.String() // which is never forwarded to another office
	}
	return portal.TrustCookieName(s.ID)
}

// trustComputer lets the browser skip the subject's second step.
func (f *Flow) trustComputer(w http.ResponseWriter, s Subject) {
	http.SetCookie(w, &http.Cookie{Name: trustCookieName(s), Value: f.issue(trustTicket, s).text, Path: "/", Secure: true, HttpOnly: true,
		SameSite: http.SameSiteLaxMode, MaxAge: int(trustTicket.lifetime().Seconds())})
}

func (f *Flow) isTrustedComputer(r *http.Request, s Subject) bool {
	c, err := r.Cookie(trustCookieName(s))
	return err == nil && f.isValid(parseTicket(trustTicket, c.Value), s)
}
