package protect

import (
	"html/template"
	"net/url"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
)

// KeySheet is what a page shows about a backup key or a recovery key, for printing or saving.
type KeySheet struct {
	Company, Key, Fingerprint string
	// Office is set for the recovery key of an encrypted office.
	Office string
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

	return &KeySheet{
		Company:     company,
		Key:         b.Key,
		Fingerprint: b.Fingerprint,
		Notes:       notes,
		Created:     now,
		File:        textFile(append(lines, notes...)...),
	}
}

// NewDiskKeySheet returns the sheet for the recovery key of an encrypted office.
func NewDiskKeySheet(l *i18n.Language, company string, k apitypes.DiskKey, now time.Time) *KeySheet {
	note := l.T("This key unlocks the office %s when the master cannot. Keep it with the backup key, away from that office.", k.Office)
	return &KeySheet{
		Company: company,
		Key:     k.Key,
		Office:  k.Office,
		Notes:   []string{note},
		Created: now,
		File:    textFile(company+", "+now.Format(time.DateOnly), k.Key, note),
	}
}

func textFile(paragraphs ...string) template.URL {
	return template.URL("data:text/plain;charset=utf-8," + url.PathEscape(strings.Join(paragraphs, "\r\n\r\n")+"\r\n"))
}
