// Package signin decides whether an account that has proved its identity may use a protocol from an address.
// Every listener and every page asks the same Gate. The package does not verify passwords or codes.
package signin

import (
	"errors"
	"net/netip"

	"posthouse/appliance/security/credentials"
	"posthouse/mesh"
)

// Method is how a client authenticates in the first step of a sign-in. Its values are written to
// disk, so they must not change.
type Method string

// Method values.
const (
	// Password means that the client presented the account's main password, or used a welcome link
	// that has just set it.
	Password Method = "password"
	// AppPassword means that the client presented one of the user's app passwords.
	AppPassword Method = "app-password"
	// APIToken means that a script presented one of an administrator's API tokens.
	APIToken Method = "api-token"
	// SingleSignOn means that the user signed in at the company's OpenID Connect provider.
	SingleSignOn Method = "sso"
)

// Factor is the kind of second factor that was presented in a sign-in, or "" if there was none. Its
// values are written to disk, so they must not change.
type Factor string

// Factor values.
const (
	// Code is a code from an authenticator app.
	Code Factor = "code"
	// Passkey is a WebAuthn credential.
	Passkey Factor = "passkey"
	// RecoveryCode is one of the account's single-use recovery codes.
	RecoveryCode Factor = "recovery-code"
	// TrustedComputer is a browser that the user marked as trusted when presenting a second factor
	// within the last 30 days.
	TrustedComputer Factor = "trusted-computer"
	// Provider means that the single sign-on provider checked a second factor.
	Provider Factor = "provider"
)

// Proof records how a client proved its identity.
type Proof struct {
	// Method is the first step of the sign-in, such as a password.
	Method Method
	// Factor is the second factor, or "" if none was presented.
	Factor Factor
	// AppPasswordID identifies the credential if Method is AppPassword or APIToken.
	AppPasswordID string
}

// Request holds the user name and password that a client has presented to sign in.
type Request struct {
	// Name and Password are as the client sent them. Password is the main password or an app password.
	Name, Password string
	// Protocol is the service that the client signs in to.
	Protocol Protocol
	// From is the original client's IP address, even if another office forwarded the request.
	From netip.Addr
}

// Attempt describes a new sign-in, or an open session that is being checked again.
type Attempt struct {
	// Account is the user or administrator who signs in.
	Account credentials.Account
	// Protocol is the service that the client signs in to.
	Protocol Protocol
	Proof
	// From is the original client's IP address, even if another office forwarded the request. It is
	// the zero value if unknown.
	From netip.Addr
	// Via is the office that forwarded the attempt, or 0 if the client connected to this office.
	Via mesh.NodeID
	// UserAgent is the browser's User-Agent header. Session is the ID of the browser session that
	// the attempt starts (see portal.Sessions). Both are "" for other clients.
	UserAgent, Session string
}

// Reasons for failed attempts that are passed to Gate.Record, besides a passwords.Restriction.
var (
	// ErrWrongPassword means that the client presented an incorrect password.
	ErrWrongPassword = errors.New("incorrect password")
	// ErrWrongFactor means that the client presented an incorrect code or passkey.
	ErrWrongFactor = errors.New("incorrect second factor")
)
