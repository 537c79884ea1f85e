package oauth

import (
	"slices"
	"strings"
	"unicode"

	"posthouse/mesh/textfit"
)

// Error is a failed token request.
type Error struct {
	Reason   string // the provider's words, if it responded
	NextStep string
	// IsTemporary is set if the provider did not judge the credential.
	IsTemporary bool
}

func (e *Error) Error() string { return strings.TrimSuffix(e.Reason, ".") + ". " + e.NextStep }

// Temporary returns IsTemporary.
func (e *Error) Temporary() bool { return e.IsTemporary }

// explain adds the next step to a provider's refusal.
func (c Credential) explain(r tokenResponse) *Error {
	e := &Error{Reason: strings.TrimSuffix(firstLine(r.Error)+": "+firstLine(r.Description), ": ")}
	has := func(phrases ...string) bool {
		return slices.ContainsFunc(phrases, func(p string) bool { return strings.Contains(r.Error+" "+r.Description, p) })
	}
	if c.Provider == Microsoft {
		switch {
		case has("AADSTS7000222:"):
			e.NextStep = "The client secret has expired. Create a new one under Certificates & secrets and enter its Value"
		case has("AADSTS7000215:"):
			e.NextStep = "Enter the Value of the client secret, not its Secret ID. If the value is lost, create a new secret"
		case has("AADSTS700016:"):
			e.NextStep = "Check the Application (client) ID, and that the application is registered in this tenant"
		case has("AADSTS90002:", "AADSTS900023:"):
			e.NextStep = "Check the Directory (tenant) ID on the application's overview in Microsoft Entra"
		default:
			e.NextStep = "Check the application and its sign-in log in Microsoft Entra"
		}
		return e
	}
	switch {
	case has("unauthorized_client", "access_denied"):
		e.NextStep = "In the Google Admin console, add a domain-wide delegation for client ID " + c.ClientID + " with the scope " +
			googleScope + " and allow some time for it to take effect"
	case has("Invalid email", "Not a valid email", "Invalid principal"):
		e.NextStep = "Check that this is the primary address of a user in Google Workspace"
	case has("short-lived", "timeframe"):
		e.NextStep = "Check this server's clock"
	case has("admin_policy_enforced"):
		e.NextStep = "Allow the application under API controls in the Google Admin console"
	default:
		e.NextStep = "Check in the Google Cloud console that the service account and its key are enabled, or upload a new key"
	}
	return e
}

// firstLine bounds a provider's text. Microsoft appends trace IDs, on further lines or on the same one.
func firstLine(s string) string {
	if i := strings.IndexFunc(s, unicode.IsControl); i >= 0 {
		s = s[:i]
	}
	s, _, _ = strings.Cut(s, " Trace ID:")
	return textfit.Shorten(s, 300)
}
