package apitypes

import "time"

// CredentialUsage reports when a user's app passwords and main password were last used by mail and calendar clients.
type CredentialUsage struct {
	// AppPasswords holds the last use of each app password, by the password's ID. Passwords that
	// were never used are absent.
	AppPasswords map[string]CredentialUse `json:"app_passwords,omitempty"`
	// MainPassword lists the uses of the account's own password, as opposed to an app password, in
	// the last 30 days. It has one entry for each client IP address, newest first.
	MainPassword []CredentialUse `json:"main_password,omitempty"`
	// Unreachable names the offices that did not respond. Those offices may have recorded more
	// recent uses.
	Unreachable []string `json:"unreachable,omitempty"`
}

// CredentialUse is the most recent successful sign-in with one credential.
type CredentialUse struct {
	// At is the time of the sign-in.
	At time.Time `json:"at"`
	// From is the client's IP address, or "" if it is unknown.
	From string `json:"from,omitempty"`
	// Protocols lists all protocols for which the credential was used:
	// "activesync", "dav", "imap", "ldap", "pop3" or "submission", in that order.
	Protocols []string `json:"protocols"`
}

// SignInOutcome is the result of an attempt to sign in: "success", "wrong-password", "wrong-code" (a wrong code or passkey)
// or "refused".
type SignInOutcome string

// The outcomes of an attempt to sign in. The values are stored in the sign-in history and must not
// change.
const (
	// SignInSuccess means that the user or administrator was signed in.
	SignInSuccess SignInOutcome = "success"
	// SignInWrongPassword means that the password was incorrect.
	SignInWrongPassword SignInOutcome = "wrong-password"
	// SignInWrongCode means that the second factor, a code or a passkey, was incorrect.
	SignInWrongCode SignInOutcome = "wrong-code"
	// SignInRefused means that the attempt was refused for another reason, such as an access rule;
	// see SignIn.Reason.
	SignInRefused SignInOutcome = "refused"
)

// SignInFailed selects every outcome but SignInSuccess in a SignInSearch.
const SignInFailed SignInOutcome = "failed"

// Limits of the sign-in history.
const (
	// SignInRetentionDays is the number of days for which the sign-in history is kept.
	SignInRetentionDays = 90
	// MaxSignInsPerPage is the highest SignInSearch.Limit.
	MaxSignInsPerPage = 5000
)

// SignIn is an entry in the sign-in history. It combines all identical sign-in attempts that one
// office handled on one day (UTC).
type SignIn struct {
	// At is the time of the first attempt.
	At time.Time `json:"at"`
	// LastAt is the time of the last attempt.
	LastAt time.Time `json:"last_at"`
	// Count is the number of attempts. Calendar and contacts clients sign in with every request, so
	// their counts are high.
	Count int `json:"count"`
	// Account is a user's current address, or an administrator's name. For a deleted account, it is
	// the last known address or name.
	Account string `json:"account"`
	// IsAdmin is true if Account is an administrator account.
	IsAdmin bool `json:"admin,omitempty"`
	// Outcome is "success", "wrong-password", "wrong-code" (a wrong code or passkey) or "refused".
	Outcome SignInOutcome `json:"outcome"`
	// Reason explains a refusal: "access-rule", "app-password-required", "main-password-required",
	// "second-factor-required", "directory" or "other".
	Reason string `json:"reason,omitempty"`
	// Protocol is "imap", "pop3", "submission", "dav", "activesync", "ldap", "web", "admin" or "other".
	Protocol string `json:"protocol"`
	// Method is the credential that was used: "password", "app-password", "api-token" or "sso" (single sign-on).
	Method string `json:"method"`
	// Factor is the second factor that was used: "code", "passkey", "recovery-code",
	// "trusted-computer" or "provider" (checked by the single sign-on provider).
	Factor string `json:"factor,omitempty"`
	// AppPassword is the name of the app password or API token that was used, if any.
	AppPassword string `json:"app_password,omitempty"`
	// AppPasswordID is the ID of the app password or API token that was used, if any.
	AppPasswordID string `json:"app_password_id,omitempty"`
	// From is the client's IP address. It is omitted if it is unknown.
	From string `json:"from,omitempty"`
	// IsSummary is true if the account had reached its daily limit of history entries. The entry
	// then combines attempts from all IP addresses and browsers, and From is the address of the
	// last attempt.
	IsSummary bool `json:"summary,omitempty"`
	// Browser is a short description of the browser and operating system, such as "Firefox,
	// Windows".
	Browser string `json:"browser,omitempty"`
	// Office is the name of the office that accepted or rejected the attempts.
	Office string `json:"office"`
	// Via is the name of the office that the client connected to, if that office passed the
	// attempts on to Office.
	Via string `json:"via,omitempty"`
	// Session identifies the browser session that a user's sign-in started.
	Session string `json:"session,omitempty"`
}

// SignInSearch selects entries of the sign-in history. Empty fields match everything.
type SignInSearch struct {
	// Account selects the entries of one account, by a user's address or an administrator's name.
	// An address in the company's main domain may be given without the domain.
	Account string `json:"account,omitempty"`
	// From selects the attempts from this IP address, or from a network such as 203.0.113.0/24.
	From string `json:"from,omitempty"`
	// Protocol selects the attempts made with one protocol: "imap", "pop3", "submission", "dav", "activesync",
	// "ldap", "web" or "admin".
	Protocol string `json:"protocol,omitempty"`
	// Outcome selects the attempts with one result: "success", "wrong-password", "wrong-code" or
	// "refused". The value "failed" selects all results except "success".
	Outcome SignInOutcome `json:"outcome,omitempty"`
	// Since selects the entries whose last attempt was at or after this time.
	Since time.Time `json:"since,omitzero"`
	// Until selects the entries whose first attempt was before this time.
	Until time.Time `json:"until,omitzero"`
	// Limit is the number of entries per page, at most 5000. The default is 100.
	Limit int `json:"limit,omitempty"`
	// Page is the "next_page" value of the previous result. Omit it for the first page.
	Page string `json:"page,omitempty"`
}

// SignInList is one page of the sign-in history.
type SignInList struct {
	// SignIns lists the entries, sorted by the time of their first attempt, newest first.
	SignIns []SignIn `json:"sign_ins"`
	// NextPage is the value to pass as "page" to get the next, older entries. It is omitted on the
	// last page.
	NextPage string `json:"next_page,omitempty"`
	// Unreachable names the offices that did not respond. Their entries are missing.
	Unreachable []string `json:"unreachable,omitempty"`
	// Outdated is never set. It remains for programs that read it.
	Outdated []string `json:"outdated,omitempty"`
}

// UserSessions describes a user's active browser sessions, last sign-in and two-factor status.
type UserSessions struct {
	// Address is the user's email address.
	Address string `json:"address"`
	// HasSecondFactor is true if the user has an authenticator app or a passkey.
	HasSecondFactor bool `json:"second_factor"`
	// IsTwoFactorOff is true if two-factor authentication is turned off for the whole company.
	IsTwoFactorOff bool `json:"two_factor_off"`
	// LastSignIn is the time of the last successful sign-in with any protocol. It is omitted if none is known.
	LastSignIn time.Time `json:"last_sign_in,omitzero"`
	// Sessions are the sign-ins whose browser sessions have not ended, newest first.
	Sessions []SignIn `json:"sessions"`
	// Unreachable names the offices that did not respond. Sessions that began there are missing.
	Unreachable []string `json:"unreachable,omitempty"`
}

// SessionRef names one browser session of a user.
type SessionRef struct {
	// Address is the user's email address.
	Address string `json:"address"`
	// Session identifies the browser session. It is the "session" value of an entry in
	// UserSessions.
	Session string `json:"session"`
}

// ParseDays parses the first and last day of a period, each given as YYYY-MM-DD in zone. It returns
// the start of the first day and the end of the last day. An empty string gives the zero time.
func ParseDays(first, last string, zone *time.Location) (start, end time.Time, err error) {
	var times [2]time.Time
	for i, day := range []string{first, last} {
		if day == "" {
			continue
		}
		t, err := time.ParseInLocation(time.DateOnly, day, zone)
		if err != nil {
			return start, end, Errorf(Usage, "day", "%q is not a valid date (for example, 2026-12-01).", day)
		}
		times[i] = t.AddDate(0, 0, i)
	}
	return times[0], times[1], nil
}
