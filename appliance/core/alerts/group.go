package alerts

import (
	"slices"
	"strings"

	"posthouse/appliance/core/i18n/phrase"
)

// Group is one situation: the alerts of one or more offices that differ only in the office's name. It is for output that
// people read. The API, metrics and webhooks have an entry for each alert.
type Group struct {
	Condition             // the first alert, whose text and next step stand for all
	Others    []Condition // the alerts of the other offices

	offices []string // of Condition, and then of Others
}

// GroupByOffice returns the groups of cs, in the order of their first alerts. self is the office that has collected cs, and
// offices are the names of all offices. An alert that can be acknowledged stays alone, because that is decided for each office.
func GroupByOffice(cs []Condition, self string, offices []string) (groups []Group) {
	index := map[situation]int{}
	for _, c := range cs {
		office := c.concernedOffice(self, offices)
		key := c.situationAt(office)

		i, isKnown := index[key]
		if isKnown && !c.CanAcknowledge() && !slices.Contains(groups[i].offices, office) {
			groups[i].Others = append(groups[i].Others, c)
			groups[i].offices = append(groups[i].offices, office)
			continue
		}

		index[key] = len(groups)
		groups = append(groups, Group{Condition: c, offices: []string{office}})
	}
	return groups
}

// OfficeCount returns the number of offices in the group.
func (g Group) OfficeCount() int { return 1 + len(g.Others) }

// Combined returns the first alert, whose text also names all offices of g.Others.
func (g Group) Combined() Condition {
	return g.CombinedWith(func(names []string) string { return strings.Join(names, ", ") })
}

// CombinedWith is like Combined, but formatList lists the offices. It may shorten the list.
func (g Group) CombinedWith(formatList func(names []string) string) Condition {
	if len(g.Others) == 0 {
		return g.Condition
	}

	names := formatList(slices.Sorted(slices.Values(g.offices[1:])))
	others := phrase.Plural("The same applies to %d other office: %s.|The same applies to %d other offices: %s.", len(g.Others), names)
	return g.WithText("%v %v", g.TextPhrase(), others)
}

// concernedOffice returns the office that an alert is about.
func (c Condition) concernedOffice(self string, offices []string) string {
	switch {
	case slices.Contains(offices, c.Subject):
		return c.Subject
	case c.Office != "":
		return c.Office
	case c.Subject == "":
		return self
	}

	for _, arg := range c.TextPhrase().Args { // the subject may be something that an office owns, such as its name for clients
		if slices.Contains(offices, arg.Text) {
			return arg.Text
		}
	}
	return self
}

// situation is what the alerts of a group have in common.
type situation struct {
	name, severity string
	reporter       string // "" if that is this office or the one concerned
	text, next     string
}

// situationAt returns the alert without the name of the office that it concerns.
func (c Condition) situationAt(office string) situation {
	s := situation{name: c.Name, severity: c.SeverityName}
	if c.Name == OfficeUnreachable || c.Name == OfficeShutDown { // their times and counts always differ
		return s
	}
	if c.Office != office {
		s.reporter = c.Office
	}

	// Package monitor/status adds these labels to the alerts of other offices.
	text := strings.TrimPrefix(c.Text, office+": ")
	next := strings.TrimPrefix(c.NextStep, "At "+office+": ")

	s.text = strings.ReplaceAll(text, office, "\x00")
	s.next = strings.ReplaceAll(next, office, "\x00")
	return s
}
