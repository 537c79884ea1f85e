package companyrules

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/mailflow/ruleform"
	"posthouse/appliance/users/references/binding"
	"posthouse/mailstore/rules"
)

const maxNameRunes = 60

var replyPattern = regexp.MustCompile(`^[ -~]{0,200}$`) // RFC 5321 section 4.2

// validate returns a rule as it is stored, without the fields that its action does not use.
func (s *Service) validate(r apitypes.CompanyRule) (apitypes.CompanyRule, error) {
	r = s.normalize(r)
	isAboutSpam := r.Action == apitypes.RuleSpam || r.Action == apitypes.RuleNotSpam
	if isAboutSpam && r.Direction == "" {
		r.Direction = apitypes.RuleIncoming
	}
	switch {
	case r.Name == "" || utf8.RuneCountInString(r.Name) > maxNameRunes || strings.ContainsFunc(r.Name, unicode.IsControl):
		return r, apitypes.Errorf(apitypes.Usage, "mail-rule.name", "Enter a name of at most %d characters.", maxNameRunes)
	case ruleform.Directions.Label(r.Direction) == "":
		return r, apitypes.Errorf(apitypes.Usage, "mail-rule.direction", "The direction must be incoming, outgoing or internal.")
	case ruleform.Actions.Label(r.Action) == "":
		return r, apitypes.Errorf(apitypes.Usage, "mail-rule.action", "The action must be reject, quarantine, spam, not-spam or copy.")
	case isAboutSpam && r.Direction != apitypes.RuleIncoming:
		return r, apitypes.Errorf(apitypes.Usage, "mail-rule.direction", "Only incoming mail can be spam. Change the direction or the action.")
	case len(r.Conditions) > rules.MaxConditions:
		return r, apitypes.Errorf(apitypes.Usage, "mail-rule.limit", "A rule can have at most %d conditions.", rules.MaxConditions)
	case !replyPattern.MatchString(r.Reply):
		return r, apitypes.Errorf(apitypes.Usage, "mail-rule.reply",
			"Write the text for the sender in one line of at most 200 characters, without accents. Mail servers accept only ASCII there.")
	}

	for _, c := range r.Conditions {
		if err := s.checkCondition(c); err != nil {
			return r, err
		}
		if err := ruleform.CheckSyntax(c); err != nil && !s.isStored(r.ID, c) {
			return r, err
		}
	}

	if r.Action == apitypes.RuleNotSpam && !requiresSender(r) {
		return r, apitypes.Errorf(apitypes.Usage, "mail-rule.sender",
			"Anyone can forge a name or subject. Limit the rule to a sender such as anna@partner.com or @partner.com.")
	}
	if r.Action == apitypes.RuleCopy && (!r.Disabled || r.CopyTo == "") {
		return r, s.checkCopy(r.CopyTo)
	}
	return r, nil
}

// isStored reports whether the rule with the ID or name already has a condition, which then prevents no other change.
func (s *Service) isStored(name string, c apitypes.RuleCondition) bool {
	return slices.ContainsFunc(s.current().rules, func(r *rule) bool {
		return isCalled(r.CompanyRule, name) && slices.Contains(r.Conditions, c)
	})
}

func (s *Service) normalize(r apitypes.CompanyRule) apitypes.CompanyRule {
	r.Name = strings.TrimSpace(r.Name)
	r.Reply = strings.TrimSpace(r.Reply)
	r.CopyTo = s.completeAddress(r.CopyTo)
	r.Any = r.Any && len(r.Conditions) > 1
	if r.Action != apitypes.RuleReject {
		r.Reply = ""
	}
	if r.Action != apitypes.RuleCopy {
		r.CopyTo = ""
	}
	r.Conditions = slices.Clone(r.Conditions)
	for i := range r.Conditions {
		c := &r.Conditions[i]
		c.Text = strings.TrimSpace(c.Text)
		if isGroupKind(c.Kind) {
			c.Text = s.completeAddress(c.Text)
		} else if isAddressKind(c.Kind) && !s.isStored(r.ID, *c) {
			c.Text = ruleform.EncodeDomain(c.Text) // as mail carries it
		}
	}
	return r
}

// completeAddress adds the company's first domain to a bare name.
func (s *Service) completeAddress(address string) string {
	address = strings.TrimSpace(address)
	if address == "" || strings.Contains(address, "@") {
		return address
	}
	return address + "@" + s.h.Company.Name()
}

func isGroupKind(kind string) bool {
	return rules.What(kind) == ruleform.FromGroup || rules.What(kind) == ruleform.ToGroup
}

// requiresSender reports whether a rule can match only senders whose addresses or domains it names.
func requiresSender(r apitypes.CompanyRule) bool {
	senders := 0
	for _, c := range r.Conditions {
		if rules.What(c.Kind) == rules.From && !c.Not && ruleform.IsWholeAddress(c.Text) {
			senders++
		}
	}
	return senders > 0 && (!r.Any || senders == len(r.Conditions))
}

func (s *Service) checkCondition(c apitypes.RuleCondition) error {
	const code = "mail-rule.condition"
	_, isGroup := s.state.GroupAt(c.Text)
	switch what := rules.What(c.Kind); {
	case ruleform.CompanyConditions.Label("!"+c.Kind) == "":
		return apitypes.Errorf(apitypes.Usage, code, "There is no condition %q.", c.Kind)
	case what == rules.Larger && (c.SizeBytes < 0 || c.Text != ""):
		return apitypes.Errorf(apitypes.Usage, code, "The condition %q needs a size in bytes.", c.Kind)
	case what == rules.Larger, what == rules.Files:
	case fold(c.Text) == "" || len(c.Text) > rules.MaxText || strings.ContainsFunc(c.Text, unicode.IsControl):
		return apitypes.Errorf(apitypes.Usage, code, "The condition %q needs one line of text of at most %d bytes.", c.Kind, rules.MaxText)
	case isGroupKind(c.Kind) && !isGroup && !binding.IsPlaceholder(c.Text):
		return apitypes.Errorf(apitypes.NotFound, code, "There is no group %s.", c.Text)
	}
	return nil
}
