// Package hostname decides which host names an office may have. Such a name appears in MX and SPF records, certificates
// and SMTP greetings, so it must be fully qualified. The domain state also accepts other names, and may hold them.
package hostname

import (
	"slices"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/mesh"
)

// The limits of RFC 1035 section 2.3.4, for a name without the final dot.
const (
	maxNameBytes  = 253
	maxLabelBytes = 63
)

// IsValid reports whether host is a fully qualified name that may be published in the DNS.
func IsValid(host string) bool {
	name := mesh.DomainKey(host)
	labels := strings.Split(name, ".")
	if len(labels) < 2 || len(name) > maxNameBytes || slices.ContainsFunc(labels, func(l string) bool { return !IsLabel(l) }) {
		return false
	}
	last := labels[len(labels)-1]
	isAddress := strings.Trim(last, "0123456789") == "" // RFC 1123 section 2.1
	isLocal := labels[0] == "localhost" || last == "localhost" || last == "localdomain"
	return !isAddress && !isLocal
}

// IsLabel reports whether s is one lowercase label of a host name (RFC 1123 section 2.1), as an office's name must be.
func IsLabel(s string) bool {
	if s == "" || len(s) > maxLabelBytes || s[0] == '-' || s[len(s)-1] == '-' {
		return false
	}
	return strings.Trim(s, "abcdefghijklmnopqrstuvwxyz0123456789-") == ""
}

// Complete returns a valid host name unchanged, and appends domain to a single label. It refuses anything else.
func Complete(host, domain string) (string, error) {
	full := strings.TrimSuffix(host, ".")
	if !strings.Contains(full, ".") {
		full = mesh.DomainKey(full) + "." + mesh.DomainKey(domain)
	}
	if !IsValid(full) || strings.HasSuffix(full, ".") {
		return "", apitypes.Errorf(apitypes.Usage, "node.host",
			"%q is not a valid host name. Enter a fully qualified name such as hq.company.com.", host)
	}
	return full, nil
}

// Check returns the error that Complete returns with any valid domain.
func Check(host string) error {
	_, err := Complete(host, "company.com")
	return err
}

// Remedy returns the next step for an office whose stored host name is not valid.
func Remedy(office string) *phrase.Message {
	return phrase.New("To give the office a fully qualified host name, run at a master candidate: posthouse office set %s --host HOST.",
		office)
}
