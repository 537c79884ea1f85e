package webmail

import (
	"slices"
	"strings"

	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/users/namesearch"
	"posthouse/appliance/webapp/contacts/groups"
)

// maxGroupSuggestions limits the contact groups that are suggested, in addition to people.
const maxGroupSuggestions = 4

// groupSuggestion is a contact group in the suggestions of a recipient field.
type groupSuggestion struct {
	Name       string
	Count      int
	Recipients string // as the text of a recipient field
	Warning    string // names the members that are not among them
}

func expandGroup(v *request, book *groups.Book, g *groups.Group) (groupSuggestion, error) {
	e, err := book.Expand(g)
	recipients := make([]string, len(e.Recipients))
	for i, m := range e.Recipients {
		r := compose.Recipient{Address: m.Address}
		if m.Name != m.Address {
			r.Name = strings.Join(strings.Fields(m.Name), " ") // a line break would separate recipients
		}
		recipients[i] = r.String()
	}
	return groupSuggestion{g.Name, len(recipients), strings.Join(recipients, ", "), e.Warning(v.Lang)}, err
}

// addGroups adds the contact groups whose names match what is being typed. A group comes before the
// people only if its whole name was typed, so that Enter does not address a whole group by accident.
func (s *Webmail) addGroups(v *request, suggestions []suggestion, find string) ([]suggestion, error) {
	book, err := s.d.Groups.Load(v.User.Mailbox)
	if err != nil {
		return nil, err
	}
	count, exact := 0, book.Named(find)
	for _, g := range book.Groups {
		position := len(suggestions)
		if g == exact {
			position = 0
		} else if count == maxGroupSuggestions || !namesearch.Matches(g.Name, find) {
			continue
		} else {
			count++
		}
		group, err := expandGroup(v, book, g)
		if err != nil {
			return nil, err
		}
		suggestions = slices.Insert(suggestions, position, suggestion{Group: &group})
	}
	return suggestions, nil
}

// addressToGroup addresses a new message to the contact group with a Ref.
func (s *Webmail) addressToGroup(v *request, form *composeForm, ref string) error {
	book, err := s.d.Groups.Load(v.User.Mailbox)
	if err != nil {
		return err
	}
	g := book.Group(ref)
	if g == nil {
		form.Notice = v.Lang.T("This group no longer exists.")
		return nil
	}
	group, err := expandGroup(v, book, g)
	form.To, form.Notice = group.Recipients, group.Warning
	return err
}
