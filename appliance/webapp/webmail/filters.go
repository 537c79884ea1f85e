package webmail

import (
	"slices"
	"strings"

	"github.com/emersion/go-message/mail"

	"posthouse/appliance/core/i18n"
	"posthouse/mailstore/access"
)

// filter is a link that narrows a list, or removes that restriction.
type filter struct {
	Title, Address string
	IsActive       bool
}

// filters are the search terms that are offered as links.
var filters = []struct{ term, text string }{
	{"is:unread", i18n.Text("Unread")}, {flaggedSearch, i18n.Text("Flagged")}, {"has:file", i18n.Text("Has attachment")},
}

// Filters returns the links above the list.
func (p *readPage) Filters() (out []filter) {
	terms := splitTerms(p.Search)
	if last := len(terms) - 1; last >= 0 {
		terms[last] = closeTerm(terms[last])
	}
	for _, f := range filters {
		x := filter{Title: p.lang.T(f.text), IsActive: slices.Contains(terms, f.term)}
		toggled := slices.DeleteFunc(slices.Clone(terms), func(term string) bool { return term == f.term })
		if !x.IsActive {
			toggled = append(toggled, f.term)
		}
		x.Address = p.searchURL(toggled)
		out = append(out, x)
	}
	return out
}

// searchURL returns the URL of the same list with another search.
func (p location) searchURL(terms []string) string {
	return location{Folder: p.Folder, Scope: p.Scope, Search: strings.Join(terms, " "), Sort: p.Sort}.ListURL()
}

// Senders suggests "from:" for each term that matches the sender of some results but not of all.
func (p *readPage) Senders() (out []filter) {
	terms := splitTerms(p.Search)
	for i, term := range terms {
		folded := access.Fold(term)
		if len(folded) < 3 || strings.ContainsAny(term, `:"-({`) {
			continue
		}
		from := 0
		for _, m := range p.found {
			if slices.ContainsFunc(people(m.Envelope.From), func(x *mail.Address) bool {
				return strings.Contains(access.Fold(x.Name+" "+x.Address), folded)
			}) {
				from++
			}
		}
		if from > 0 && from < len(p.found) {
			narrowed := slices.Clone(terms)
			narrowed[i] = "from:" + term
			out = append(out, filter{Title: p.lang.T("from %s§sender", term), Address: p.searchURL(narrowed)})
		}
	}
	return out
}
