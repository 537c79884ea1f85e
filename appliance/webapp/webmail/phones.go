package webmail

import (
	"cmp"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/portal"
	"posthouse/mailstore/access"
)

// SenderName returns the display name with which a user sends from an address. It does not check that the user may do so.
func (s *Webmail) SenderName(who portal.User, address string) string {
	identity, _ := s.identities(who).Find(address)
	return cmp.Or(identity.Name, who.Name)
}

// ParseSearch parses a search for another client. It returns the names of those folders to which the search limits itself, or nil.
// ok is false if the search cannot be run as typed. now must be in the user's zone.
func (s *Webmail) ParseSearch(who portal.User, lang *i18n.Language, now time.Time, folders []access.Folder, text string) (
	_ access.Query, names []string, ok bool) {
	v := &request{User: who, Lang: lang, Now: now}
	known := func() []access.Folder { return folders }
	q := s.searchParserIn(v, known, inbox).parse(text)
	q.Query = bindLabels(q.Query, lang, known, inbox)
	if q.refusal != "" || q.In == "" {
		return q.Query, nil, q.refusal == ""
	}

	named := findFolder(v, folders, q.In, inbox)
	names = withSubfolders(folders, named)
	for _, f := range folders {
		if named == everywhere && !f.NoSelect {
			names = append(names, f.Name)
		}
	}
	return q.Query, names, names != nil
}
