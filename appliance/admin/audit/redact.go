package audit

import (
	"slices"
	"strings"
)

// hasTokens reports whether a detail's subject is a value with hashes, nonces or keys: a password setup link
// (accounts.SetupLinkAttribute), stored credentials (package credentials) or a push subscription.
func hasTokens(subject string) bool {
	return subject == "password link" || subject == "signin apps" || subject == "signin factors" ||
		strings.HasPrefix(subject, "admin factors") || strings.HasPrefix(subject, "push device")
}

// redact returns a copy of details without token material. The result keeps the form "old → new",
// from which apitypes.Event.Describe builds its sentences.
func redact(details []string) []string {
	details = slices.Clone(details)
	for i, detail := range details {
		subject, values, _ := strings.Cut(detail, ": ")
		if !hasTokens(subject) {
			continue
		}
		switch before, after, _ := strings.Cut(values, " → "); {
		case before == "none":
			details[i] = subject + ": none → set"
		case after == "none":
			details[i] = subject + ": set → none"
		default:
			details[i] = subject + ": set → replaced"
		}
	}
	return details
}
