package apppasswords

import (
	"cmp"
	"context"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/autoconfig"
	"posthouse/appliance/users/passwords"
	"posthouse/appliance/users/portal"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// The QR code carries a new password to a phone that has no session. It links to scanPath with a code, USER.SECRET,
// in the fragment, which browsers do not send. A button posts the code, which works once and is exchanged for a
// cookie. Whichever office the phone reaches renders these pages, and fetches the password from the home.

const (
	scanPath    = settingsPath + "/scan"
	phonePath   = settingsPath + "/phone"
	phoneCookie = "__Secure-posthouse-setup"
	secretBytes = 16
)

// setupCall goes to the user's home while the user is waiting.
var setupCall = peer.Call[setupRequest, setupResponse]{Path: "/office/app-passwords/setup", From: peer.AnyOffice, MaxBytes: 2 << 10,
	Timeout: 10 * time.Second}

// setupRequest asks the home for a new password. The secret authorizes it; the office is trusted only about From.
type setupRequest struct {
	User   mesh.ID    `json:"user"`
	Secret string     `json:"secret"`
	From   netip.Addr `json:"from"`
}

// setupResponse is the home's reply. Password is "" if the secret is not valid or IsDenied is set.
type setupResponse struct {
	Name        string `json:"name,omitempty"`
	Password    string `json:"password,omitempty"`
	PhoneSecret string `json:"phone_secret,omitempty"`
	// IsDenied reports that an access rule forbids web pages from the phone's address.
	IsDenied bool `json:"denied,omitempty"`
}

func scanURL(host string, x setup) string {
	return "https://" + host + scanPath + "#" + x.user.String() + "." + x.linkSecret
}

// redeem answers a request at the home. via is the office that sent it, or 0.
func (s *Service) redeem(q setupRequest, via mesh.NodeID) setupResponse {
	u, isKnown := s.h.Company.State().User(q.User)
	x, ok := s.setups.withSecret(q.User, q.Secret)
	if !isKnown || !ok || !x.isUsable(u) || !x.isSignedIn() {
		return setupResponse{}
	}
	attempt := signin.Attempt{Account: credentials.Account{ID: u.ID}, Protocol: signin.Web, Proof: x.proof, From: q.From, Via: via}
	attempt.Factor = cmp.Or(attempt.Factor, signin.Code) // only the rules decide: the session has satisfied the two-factor policy
	if s.d.Permit(attempt) != nil {
		return setupResponse{IsDenied: true}
	}
	if !isSecret(x.phoneSecret, q.Secret) && !s.setups.useLink(q.User, q.Secret) {
		return setupResponse{}
	}
	return setupResponse{Name: x.stored.Name, Password: x.password, PhoneSecret: x.phoneSecret}
}

func (s *Service) serveSetup(_ context.Context, from peer.Caller, q setupRequest) (setupResponse, error) {
	return s.redeem(q, from.Office), nil
}

// fetchSetup sends a request to the user's home, which may be this office.
func (s *Service) fetchSetup(ctx context.Context, home mesh.NodeID, q setupRequest) (setupResponse, error) {
	if home == s.h.Offices.Self() {
		return s.redeem(q, 0), nil
	}
	return setupCall.Do(ctx, s.h.Offices, home, q)
}

// parseCode splits a code into the user and the secret.
func parseCode(code string) (user mesh.ID, secret string, ok bool) {
	id, secret, _ := strings.Cut(code, ".")
	user, err := mesh.ParseID(id)
	return user, secret, err == nil && len(secret) == 2*secretBytes
}

// openSetup returns the setup that a code names. If there is none, it responds with the reason and returns a nil user.
func (s *Service) openSetup(w http.ResponseWriter, r *http.Request, code string) (*domain.User, setupResponse) {
	l, state := i18n.FromRequest(r), s.h.Company.State()
	status, reason := http.StatusNotFound,
		l.T("This code has expired or has already been used. If you still need a password, revoke this app password and create a new one.")
	id, secret, isCode := parseCode(code)
	if u, ok := state.User(id); ok && isCode {
		switch result, err := s.fetchSetup(r.Context(), u.Home, setupRequest{User: id, Secret: secret, From: portal.ClientAddr(r)}); {
		case err != nil:
			s.h.Log.Info("cannot fetch new app password", "peer", state.NodeName(u.Home), "err", err)
			status = http.StatusServiceUnavailable
			reason = l.T("Your mailbox is hosted at the office %s, which is currently unreachable.", state.OfficeName(u.Home))
		case result.IsDenied:
			status, reason = http.StatusForbidden, l.T(passwords.AccessDenied.Message())
		case credentials.LooksLikeAppPassword(result.Password):
			return u, result
		}
	}
	s.render(w, r, status, "scan.html", portal.User{}, reason)
	return nil, setupResponse{}
}

// serveScan shows the button that posts the code. A scanner's preview of the link therefore does not use it up.
func (s *Service) serveScan(w http.ResponseWriter, r *http.Request) {
	s.render(w, r, http.StatusOK, "scan.html", portal.User{}, "")
}

func (s *Service) serveScanned(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
	u, result := s.openSetup(w, r, r.PostFormValue("code"))
	if u == nil {
		return
	}
	http.SetCookie(w, &http.Cookie{Name: phoneCookie, Value: u.ID.String() + "." + result.PhoneSecret, Path: phonePath,
		MaxAge: int(setupLifetime.Seconds()), Secure: true, HttpOnly: true, SameSite: http.SameSiteLaxMode})
	http.Redirect(w, r, phonePath, http.StatusSeeOther)
}

func phoneCode(r *http.Request) string {
	if c, err := r.Cookie(phoneCookie); err == nil {
		return c.Value
	}
	return ""
}

func (s *Service) servePhone(w http.ResponseWriter, r *http.Request) {
	if u, result := s.openSetup(w, r, phoneCode(r)); u != nil {
		s.render(w, r, http.StatusOK, "phone.html", portal.User{}, secretPage{Servers: s.d.Servers(u.Address), Name: result.Name,
			Address: u.Address, Password: result.Password, ProfileURL: phonePath + "/profile"})
	}
}

func (s *Service) servePhoneProfile(w http.ResponseWriter, r *http.Request) {
	if u, result := s.openSetup(w, r, phoneCode(r)); u != nil {
		autoconfig.WriteProfile(w, s.d.Servers(u.Address).ForRequest(r), u.Address, result.Password)
	}
}
