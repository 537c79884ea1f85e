package portal

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/security/signin"
	"posthouse/mesh"
)

// A session is a statement that is signed by the office that checked the password. It exists only in the cookie,
// HOME.STATEMENT.SIGNATURE, so it survives a restart and every office can identify its user.

const (
	sessionLength = 7 * 24 * time.Hour
	cookieName    = "__Host-posthouse-person"
	maxStatement  = 512 // bytes of its text
)

// Sessions signs, verifies and revokes browser sessions across offices.
type Sessions interface {
	// Sign signs data with this office's key.
	Sign(data []byte) []byte
	// Verify reports whether the signature is valid and comes from an office that is trusted to
	// sign in the user.
	Verify(issuer mesh.NodeID, user User, data, signature []byte) bool
	// End revokes the named session at all offices; expires is when the session would have expired.
	End(ctx context.Context, name string, expires time.Time) error
	// HasEnded reports whether the named session is known to be revoked.
	HasEnded(name string) bool
}

// statement identifies the signed-in user.
type statement struct {
	Version         uint8       `cbor:"1,keyasint"`
	Issuer          mesh.NodeID `cbor:"2,keyasint"`
	User            mesh.ID     `cbor:"3,keyasint"`
	PasswordVersion uint64      `cbor:"4,keyasint"` // see User.PasswordVersion
	Expires         int64       `cbor:"5,keyasint"` // Unix time
	Nonce           []byte      `cbor:"6,keyasint"`
	// A cookie from an earlier release may lack the following fields.
	NotBefore int64         `cbor:"7,keyasint,omitempty"` // see User.NotBefore
	Method    signin.Method `cbor:"8,keyasint,omitempty"` // "" means signin.Password
	Factor    signin.Factor `cbor:"9,keyasint,omitempty"`
	Epoch     string        `cbor:"10,keyasint,omitempty"` // see Deps.ProviderEpoch; only with signin.SingleSignOn
}

const statementVersion = 1

var statements = func() cbor.DecMode {
	m, err := cbor.DecOptions{MaxNestedLevels: 4, MaxArrayElements: 16, MaxMapPairs: 16, IndefLength: cbor.IndefLengthForbidden,
		TagsMd: cbor.TagsForbidden}.DecMode()
	if err != nil {
		panic(err) // the options are constants
	}
	return m
}()

var inCookie = base64.RawURLEncoding

// StartSession starts a browser session and sets its cookie. The user must have passed every step of signing
// in, and who.Proof must say how. If the Gate refuses the session, the error is a passwords.Restriction. To
// replace a session without extending it, set who.SignedInAt to the time when it began.
func (p *Portal) StartSession(w http.ResponseWriter, r *http.Request, who User) error {
	if who.SignedInAt.IsZero() {
		who.SignedInAt = p.d.Now()
	}
	who.Proof.Method = cmp.Or(who.Proof.Method, signin.Password)
	s := statement{Version: statementVersion, Issuer: p.d.Self(), User: who.ID, PasswordVersion: who.PasswordVersion,
		Expires: who.SignedInAt.Add(sessionLength).Unix(), Nonce: make([]byte, 8), NotBefore: who.NotBefore, Factor: who.Proof.Factor}
	if who.Proof.Method != signin.Password {
		s.Method = who.Proof.Method
	}
	if s.Method == signin.SingleSignOn {
		s.Epoch = p.d.ProviderEpoch()
	}
	rand.Read(s.Nonce)
	b, err := cbor.Marshal(s)
	if err != nil {
		return fmt.Errorf("start session: %w", err)
	}
	attempt := attemptOf(r, who, signin.Web)
	attempt.Session = sessionName(b)
	if err := p.d.Gate.Admit(attempt); err != nil {
		return err
	}
	value := who.Home.String() + "." + inCookie.EncodeToString(b) + "." + inCookie.EncodeToString(p.d.Sessions.Sign(b))
	http.SetCookie(w, &http.Cookie{Name: cookieName, Value: value, Path: "/", Secure: true, HttpOnly: true,
		SameSite: http.SameSiteLaxMode, MaxAge: int(sessionLength.Seconds())})
	return nil
}

// sessionName returns the name of the session with the given encoded statement.
func sessionName(encoded []byte) string {
	sum := sha256.Sum256(encoded)
	return hex.EncodeToString(sum[:16])
}

// session is the result of verifying a cookie.
type session struct {
	User
	home    mesh.NodeID // according to the cookie
	known   bool        // User is signed in
	refused bool        // the cookie has a statement, but it is untrusted or has ended
	early   bool        // it began after a new password or a sign-out that this office does not know yet
	name    string      // see Sessions.End
	until   time.Time
	cookie  string // the cookie's value
	claimed *User  // the user and proof that the cookie states, unverified; nil if the user is unknown or the session is early
}

func (p *Portal) session(r *http.Request) session {
	c, err := r.Cookie(cookieName)
	if err != nil {
		return session{}
	}
	return p.parseSession(c.Value)
}

func (p *Portal) parseSession(cookie string) (s session) {
	s.cookie = cookie
	home, rest, _ := strings.Cut(cookie, ".")
	s.home, _ = mesh.ParseNodeID(home)
	text, signed, ok := strings.Cut(rest, ".")
	if !ok || len(text) > maxStatement || p.d.Sessions == nil {
		return s
	}
	b, _ := inCookie.DecodeString(text)
	signature, _ := inCookie.DecodeString(signed)
	var x statement
	if statements.Unmarshal(b, &x) != nil || x.Version != statementVersion {
		return s
	}
	s.name, s.until, s.refused = sessionName(b), time.Unix(x.Expires, 0), true
	who, ok := p.d.LookupUser(x.User)
	isCurrent := who.PasswordVersion == x.PasswordVersion && who.NotBefore == x.NotBefore
	if x.Method == signin.SingleSignOn && (x.Epoch == "" || x.Epoch != p.d.ProviderEpoch()) {
		isCurrent = false
	}
	isAhead := who.PasswordVersion < x.PasswordVersion || who.PasswordVersion == x.PasswordVersion && who.NotBefore < x.NotBefore
	s.early = ok && isAhead && p.d.Sessions.Verify(x.Issuer, who, b, signature)
	who.Proof = signin.Proof{Method: cmp.Or(x.Method, signin.Password), Factor: x.Factor}
	if ok && !s.early {
		s.claimed = &who
	}
	if ok && isCurrent && p.d.Now().Before(s.until) && p.d.Sessions.Verify(x.Issuer, who, b, signature) && !p.d.Sessions.HasEnded(s.name) {
		who.SignedInAt = s.until.Add(-sessionLength)
		s.User, s.home, s.known, s.refused = who, who.Home, true, false
	}
	return s
}

// SessionUser returns the signed-in user, as far as this office can tell without contacting the
// home office.
func (p *Portal) SessionUser(r *http.Request) (User, bool) {
	if !HasSessionCookie(r) || p.d.CheckStarted() != nil {
		return User{}, false
	}
	s := p.session(r)
	return s.User, s.known
}

// Logout returns a handler that ends the session.
func (p *Portal) Logout() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s := p.session(r)
		end := func(w http.ResponseWriter, r *http.Request) {
			if s.known {
				if err := p.d.Sessions.End(r.Context(), s.name, s.until); err != nil {
					p.d.Log.Error("cannot end session", "user", s.Address, "err", err)
					http.Error(w, "You are still signed in. Try again in a moment.", http.StatusInternalServerError)
					return
				}
				p.NotifyChanged()
			}
			http.SetCookie(w, &http.Cookie{Name: cookieName, Path: "/", Secure: true, HttpOnly: true, MaxAge: -1})
			http.Redirect(w, r, LoginPath, http.StatusSeeOther)
		}
		if s.home != 0 && s.home != p.d.Self() {
			p.forward(w, r, s.home, end)
			return
		}
		end(w, r)
	})
}
