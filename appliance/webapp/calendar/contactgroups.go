package calendar

import (
	"net/mail"
	"slices"
	"strings"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/namesearch"
	"posthouse/appliance/webapp/contacts/groups"
)

var duplicateAddress = i18n.Text("duplicate address")

// contactGroups returns the user's contact groups. The form works without them if they cannot be read.
func (s *Pages) contactGroups(v *visit) *groups.Book {
	book, err := s.d.Groups.Load(v.Who.Mailbox)
	if err != nil {
		s.d.Log.Warn("cannot read contact groups", "user", v.Who.Address, "err", err)
		return &groups.Book{}
	}
	return book
}

// groupOption returns the text that a group's suggestion puts into the guest field.
func (p *eventPage) groupOption(g *groups.Group) string {
	return p.lang.T("%s (contact group)", g.Name)
}

// groupSuggestions returns the contact groups as suggestions for the guest field.
func (p *eventPage) groupSuggestions() (all []Somebody) {
	for _, g := range p.groups.Groups {
		all = append(all, Somebody{Name: p.lang.Count(p.groups.Size(g), "%d member|%d members"), Address: p.groupOption(g)})
	}
	return all
}

// groupNamed returns the contact group that a text means, or nil. Part of a name is enough if it
// matches nothing else.
func (p *eventPage) groupNamed(text string) *groups.Group {
	text = strings.TrimSpace(text)
	if i := slices.IndexFunc(p.groups.Groups, func(g *groups.Group) bool { return p.groupOption(g) == text }); i >= 0 {
		return p.groups.Groups[i]
	}
	matches := p.groupsMatching(text)
	if len(matches) == 0 {
		return nil
	} else if g := p.groups.Named(text); g != nil {
		return g
	} else if len(matches) > 1 || len(groups.Match(p.Everybody, nameAndAddress, text)) > 0 {
		return nil
	}
	return matches[0]
}

// groupsMatching returns the contact groups whose names contain the words of a text. It returns none
// for the name of one of the company's users, groups or rooms, which takes precedence.
func (p *eventPage) groupsMatching(text string) (matches []*groups.Group) {
	text = strings.TrimSpace(text)
	if strings.Contains(text, "@") || slices.ContainsFunc(p.Everybody, func(x Somebody) bool {
		local, _, _ := strings.Cut(x.Address, "@")
		return strings.EqualFold(x.Name, text) || strings.EqualFold(local, text)
	}) {
		return nil
	}
	for _, g := range p.groups.Groups {
		if namesearch.Matches(g.Name, text) {
			matches = append(matches, g)
		}
	}
	return matches
}

// skipReason returns why a member's address adds no guest, or "". It is also "" for the exact address
// of the organizer or a guest, because that person is visibly taking part.
func (s *Pages) skipReason(p *eventPage, address string) i18n.Text {
	isAliasOf := func(other string) bool { return !strings.EqualFold(address, other) && s.d.Same(address, other) }
	switch {
	case isAliasOf(p.Calendar.Owner.Address):
		return i18n.Text("organizer’s address")
	case slices.ContainsFunc(p.Invited, func(x invited) bool { return x.On && isAliasOf(x.Address) }):
		return duplicateAddress
	}
	return ""
}

// expandGroups replaces the contact groups in the guest fields with their members. It names the
// members that cannot be invited in p.Lost, which keeps the form from being saved unseen.
func (s *Pages) expandGroups(v *visit, p *eventPage, fields []string) (expanded []string) {
	isGroup := func(text string) bool { return p.groupNamed(text) != nil }
	seen := map[*groups.Group]bool{}
	for _, field := range fields {
		texts := namesearch.Split(field)
		if isGroup(field) || !slices.ContainsFunc(texts, isGroup) { // a name can contain a comma
			texts = []string{field}
		}
		for _, text := range texts {
			g := p.groupNamed(text)
			if g == nil {
				expanded = append(expanded, text)
				continue
			} else if seen[g] {
				continue
			}
			seen[g] = true
			e, err := p.groups.Expand(g)
			if err != nil {
				s.d.Log.Warn("cannot expand a contact group", "user", v.Who.Address, "err", err)
				p.Typed, p.Lost = append(p.Typed, text), v.Lang.T("Something went wrong. Try again in a moment.")
				continue
			}
			for _, m := range e.Recipients {
				if m.Problem = s.skipReason(p, m.Address); m.Problem != "" {
					e.Skipped = append(e.Skipped, m)
					continue
				}
				expanded = append(expanded, (&mail.Address{Name: m.Name, Address: m.Address}).String())
			}
			for _, m := range e.Duplicates {
				m.Problem = duplicateAddress
				e.Skipped = append(e.Skipped, m)
			}
			p.Lost = strings.TrimSpace(p.Lost + " " + e.Warning(v.Lang))
		}
	}
	return expanded
}
