package companyrules

import (
	"errors"
	"slices"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/mailflow/companyrules/lookalike"
	"posthouse/appliance/mailflow/ruleform"
	"posthouse/mailstore/access"
	"posthouse/mailstore/rules"
	"posthouse/mesh"
)

var errNewerRule = errors.New("a rule has an unknown direction, condition or action")

// ruleSet holds the rules for one position in the log of the domain state. It is immutable.
type ruleSet struct {
	index, term uint64
	rules       []*rule
	err         error // why there are no rules although some are stored
}

// rule is a stored rule with its addresses brought up to date and its conditions prepared.
type rule struct {
	apitypes.CompanyRule
	addresses   []string // those of the company
	onMessage   []condition
	onRecipient []condition
}

type condition struct {
	rules.Condition
	folded      string           // the text to find
	field       string           // for a Header
	extensions  []string         // for an Attachment
	owner       mesh.ID          // set if the text is the address of a user, group or alias
	members     map[mesh.ID]bool // for a group
	isWhole     bool             // the text is a whole address or "@domain"
	isForAuthor bool             // only the address in From counts, which is the one that the filter authenticates

	// isExact is set for an exception and in a never-spam rule, which no disguise may satisfy. The fields below are then zero.
	isExact    bool
	phrase     lookalike.Phrase
	words      []lookalike.Phrase // of a sender's name
	unaccented string             // a whole address as it is displayed, folded
}

// fold removes the differences in case, accents and white space that rules ignore.
func fold(text string) string { return strings.Join(strings.Fields(access.Fold(text)), " ") }

func isAddressKind(kind string) bool {
	return slices.Contains([]rules.What{rules.From, rules.To, ruleform.FromGroup, ruleform.ToGroup}, rules.What(kind))
}

// addressFields returns the fields of r that may hold an address, after giving r its own copy of the conditions.
func addressFields(r *apitypes.CompanyRule) []*string {
	r.Conditions = slices.Clone(r.Conditions)
	fields := []*string{&r.CopyTo}
	for i, c := range r.Conditions {
		if isAddressKind(c.Kind) {
			fields = append(fields, &r.Conditions[i].Text)
		}
	}
	return fields
}

func isKnown(r apitypes.CompanyRule) bool {
	return ruleform.Directions.Label(r.Direction) != "" && ruleform.Actions.Label(r.Action) != "" &&
		ruleform.CompanyConditions.Covers(ruleform.FromAPI(r.Conditions))
}

// current returns the rules, which are compiled again after each change of the domain state.
func (s *Service) current() *ruleSet {
	index, term := s.state.Applied()
	if set := s.compiled.Load(); set != nil && set.index == index && set.term == term {
		return set
	}
	stored, err := rulesKey.Read(s.state)
	if slices.ContainsFunc(stored, func(r storedRule) bool { return !isKnown(r.CompanyRule) }) {
		err = errNewerRule
	}
	set := &ruleSet{index: index, term: term, err: err}
	if err == nil {
		groups := map[mesh.ID]map[mesh.ID]bool{}
		for _, r := range stored {
			set.rules = append(set.rules, s.compile(r, groups))
		}
	}
	s.compiled.Store(set)
	return set
}

// compile prepares a rule. groups caches the members of each group.
func (s *Service) compile(stored storedRule, groups map[mesh.ID]map[mesh.ID]bool) *rule {
	r := &rule{CompanyRule: stored.CompanyRule}
	for _, field := range addressFields(&r.CompanyRule) {
		if bound, ok := stored.Bindings[*field]; ok {
			*field, _ = bound.Follow(s.state, *field)
			r.addresses = append(r.addresses, *field)
			*field = ruleform.EncodeDomain(*field)
		}
	}
	slices.Sort(r.addresses)
	r.addresses = slices.Compact(r.addresses)
	for _, given := range ruleform.FromAPI(r.Conditions) {
		c := condition{Condition: given, folded: fold(given.Text)}
		switch c.What {
		case rules.From, rules.To:
			c.isWhole = ruleform.IsWholeAddress(c.folded)
			if c.isWhole {
				c.folded = strings.ToLower(c.Text) // accents distinguish addresses
			}
			c.isForAuthor = c.What == rules.From && r.Action == apitypes.RuleNotSpam
			if owner, tag := s.state.AddressOwner(c.Text); tag == "" {
				c.owner = owner
			}
		case ruleform.FromGroup, ruleform.ToGroup:
			group, _ := s.state.AddressOwner(c.Text)
			if groups[group] == nil {
				groups[group] = s.state.AllMembers(group)
			}
			c.members = groups[group]
		case ruleform.Header:
			name, value, _ := strings.Cut(c.Text, ":")
			c.field = strings.ToLower(strings.TrimSpace(name))
			c.folded = fold(value)
		case ruleform.Attachment:
			for word := range strings.FieldsSeq(strings.ReplaceAll(c.Text, ",", " ")) {
				c.extensions = append(c.extensions, strings.ToLower(strings.TrimLeft(word, "*.")))
			}
		}

		c.isExact = c.Not || r.Action == apitypes.RuleNotSpam
		if !c.isExact {
			c.prepareLookAlikes()
		}

		if c.What == rules.To || c.What == ruleform.ToGroup {
			r.onRecipient = append(r.onRecipient, c)
		} else {
			r.onMessage = append(r.onMessage, c)
		}
	}
	return r
}

func (c *condition) prepareLookAlikes() {
	wanted := c.Text
	switch {
	case c.What == ruleform.Header:
		_, wanted, _ = strings.Cut(wanted, ":")
	case c.isWhole:
		wanted = decodeDomain(c.folded)
		c.unaccented = fold(wanted)
	case c.What == rules.From && isName(wanted):
		c.words = lookalike.Words(wanted)
	}
	c.phrase = lookalike.NewPhrase(wanted)
}

// isName reports whether the text of a sender condition is a name, and not a domain, an address or a stored pattern.
func isName(text string) bool {
	return strings.ContainsAny(fold(text), " ,") && !strings.Contains(text, "@") &&
		ruleform.Advise(apitypes.RuleCondition{Kind: string(rules.From), Text: text}) == nil
}
