package signins

import (
	"cmp"
	"errors"
	"net/netip"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/passwords"
	"posthouse/mesh"
)

// Limits of distinct entries for one account on one day at one office. Each class has its own, so guessing cannot
// displace a sign-in, or a refusal that shows that someone knows the password.
const (
	maxSuccesses      = 200
	maxWrongPasswords = 20
	maxOtherFailures  = 50
)

// otherProtocol replaces a protocol that another office has named and this one does not know.
const otherProtocol signin.Protocol = "other"

// traits are what attempts must have in common to share an entry, besides the address.
type traits struct {
	Outcome       apitypes.SignInOutcome `cbor:"1,keyasint"`
	Reason        string                 `cbor:"2,keyasint,omitempty"`
	Protocol      signin.Protocol        `cbor:"3,keyasint"`
	Method        signin.Method          `cbor:"4,keyasint"`
	Factor        signin.Factor          `cbor:"5,keyasint,omitempty"`
	AppPasswordID string                 `cbor:"6,keyasint,omitempty"`
	Via           mesh.NodeID            `cbor:"7,keyasint,omitempty"`
	Browser       string                 `cbor:"8,keyasint,omitempty"`
	Session       string                 `cbor:"9,keyasint,omitempty"`
	// IsSummary marks an entry for attempts beyond the limit. It has no Via, Browser or Session, and matches any address.
	IsSummary bool `cbor:"10,keyasint,omitempty"`
}

// entry is the stored form of apitypes.SignIn.
type entry struct {
	traits
	From netip.Addr `cbor:"11,keyasint"`
	// First and Last are in nanoseconds since 1970. No two entries of an office have the same First, so it can mark a page.
	First int64 `cbor:"12,keyasint"`
	Last  int64 `cbor:"13,keyasint"`
	Count int   `cbor:"14,keyasint"`
	// AppPasswordName is stored because the app password may be revoked later.
	AppPasswordName string `cbor:"15,keyasint,omitempty"`
	// PasswordVersion and NotBefore are the user's at the start of Session, which ends when either changes.
	PasswordVersion uint64 `cbor:"16,keyasint,omitempty"`
	NotBefore       int64  `cbor:"17,keyasint,omitempty"`
}

func (e *entry) isSuccess() bool { return e.Outcome == apitypes.SignInSuccess }

// limit returns the number of entries of e's class that an account can have per day. It also identifies the class.
func (e *entry) limit() int {
	switch e.Outcome {
	case apitypes.SignInSuccess:
		return maxSuccesses
	case apitypes.SignInWrongPassword:
		return maxWrongPasswords
	}
	return maxOtherFailures
}

// repeat adds e to an equal entry and reports whether there was one.
func repeat(entries []entry, e entry) bool {
	for i := range entries {
		if x := &entries[i]; (x.IsSummary || x.From == e.From) && x.traits == e.traits {
			if e.Last >= x.Last {
				x.Last, x.From = e.Last, e.From
			}
			x.First, x.Count = min(x.First, e.First), x.Count+e.Count
			return true
		}
	}
	return false
}

// add adds e to one account's entries of one day.
func add(entries []entry, e entry) []entry {
	if repeat(entries, e) {
		return entries
	}
	if !e.IsSummary && countClass(entries, &e) >= e.limit() {
		e.IsSummary, e.Via, e.Browser, e.Session, e.PasswordVersion, e.NotBefore = true, 0, "", "", 0, 0
		return add(entries, e)
	}
	return append(entries, e)
}

func countClass(entries []entry, like *entry) (n int) {
	for i := range entries {
		if entries[i].limit() == like.limit() {
			n++
		}
	}
	return n
}

// classify returns the outcome of an attempt that ended with err.
func classify(err error) (_ apitypes.SignInOutcome, reason string) {
	restriction, isRestricted := errors.AsType[passwords.Restriction](err)
	switch {
	case err == nil:
		return apitypes.SignInSuccess, ""
	case errors.Is(err, signin.ErrWrongPassword):
		return apitypes.SignInWrongPassword, ""
	case errors.Is(err, signin.ErrWrongFactor):
		return apitypes.SignInWrongCode, ""
	case !isRestricted:
		return apitypes.SignInRefused, signin.ReasonOther
	}
	switch restriction {
	case passwords.AccessDenied:
		reason = signin.ReasonAccessRule
	case passwords.AppPasswordRequired:
		reason = signin.ReasonAppPasswordRequired
	case passwords.MainPasswordRequired:
		reason = signin.ReasonMainPasswordRequired
	case passwords.SecondFactorRequired:
		reason = signin.ReasonSecondFactorRequired
	}
	return apitypes.SignInRefused, cmp.Or(reason, signin.ReasonDirectory)
}

// protocolOf returns the protocol under which an attempt is listed.
func protocolOf(a signin.Attempt) signin.Protocol {
	switch {
	case a.Protocol.IsKnown():
		return a.Protocol
	case a.Protocol != signin.PasswordCheck:
		return otherProtocol
	case a.Account.IsAdmin:
		return signin.Admin
	}
	return signin.Web
}

const nanosPerDay = int64(24 * time.Hour)

// dayOf returns the number of days (UTC) between 1970 and a time in nanoseconds.
func dayOf(nanos int64) int64 { return nanos / nanosPerDay }
