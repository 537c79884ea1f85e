package protect

import (
	"html/template"
	"net/url"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
)

// KeySheet is what a page shows about a new backup key, for printing or saving.
type KeySheet struct {
	Company, Key, Fingerprint string
	// Notes say where the backups are and how to restore them.
	Notes   []string
	Created time.Time
	// File is the sheet as a data URL, which the browser saves without another request.
	File template.URL
}

// NewKeySheet returns the sheet for the new key in b.
func NewKeySheet(l *i18n.Language, company string, b apitypes.Backup, now time.Time) *KeySheet {
	notes := []string{
		l.Render(b.DescribePlace()),
		l.T("If no master candidate is left, install Posthouse on a new server, open its setup page, and select “Restore an office”."),
	}

	lines := []string{l.T("Backup key for %s", company) + ", " + now.Format(time.DateOnly), b.Key}
	if b.Fingerprint != "" {
		lines = append(lines, l.T("Fingerprint")+": "+b.Fingerprint)
	}
	file := strings.Join(append(lines, notes...), "\r\n\r\n") + "\r\n"

	return &KeySheet{
		Company:     company,
		Key:         b.Key,
		Fingerprint: b.Fingerprint,
		Notes:       notes,
		Created:     now,
		File:        template.URL("data:text/plain;charset=utf-8," + url.PathEscape(file)),
	}
}
