package ruleform

import (
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/mailstore/rules"
)

// The conditions that only the company's rules have.
const (
	FromGroup  rules.What = "from-group"
	ToGroup    rules.What = "to-group"
	Header     rules.What = "header"
	Attachment rules.What = "attachment"
)

// The choices of a company rule.
var (
	CompanyConditions = Options{
		{"from", i18n.Text("sender contains")}, {"!from", i18n.Text("sender does not contain")},
		{"from-group", i18n.Text("sender is in the group")}, {"!from-group", i18n.Text("sender is not in the group")},
		{"to", i18n.Text("recipient contains")}, {"!to", i18n.Text("recipient does not contain")},
		{"to-group", i18n.Text("recipient is in the group")}, {"!to-group", i18n.Text("recipient is not in the group")},
		{"subject", i18n.Text("subject contains")}, {"!subject", i18n.Text("subject does not contain")},
		{"body", i18n.Text("body contains")}, {"!body", i18n.Text("body does not contain")},
		{"header", i18n.Text("header contains")}, {"!header", i18n.Text("header does not contain")},
		{"attachment", i18n.Text("an attachment has the type")}, {"!attachment", i18n.Text("no attachment has the type")},
		{"files", i18n.Text("message has an attachment")}, {"!files", i18n.Text("message has no attachment")},
		{"larger", i18n.Text("size is greater than (MB)")}, {"!larger", i18n.Text("size is at most (MB)")},
	}
	Directions = Options{
		{"", i18n.Text("All mail§rule")},
		{apitypes.RuleIncoming, i18n.Text("Incoming mail§rule")},
		{apitypes.RuleOutgoing, i18n.Text("Outgoing mail§rule")},
		{apitypes.RuleInternal, i18n.Text("Internal mail§rule")},
	}
	Actions = Options{
		{apitypes.RuleQuarantine, i18n.Text("Quarantine the message")},
		{apitypes.RuleReject, i18n.Text("Reject the message")},
		{apitypes.RuleSpam, i18n.Text("Treat it as spam")},
		{apitypes.RuleNotSpam, i18n.Text("Do not treat it as spam if the sender is authenticated")},
		{apitypes.RuleCopy, i18n.Text("Add a hidden recipient")},
	}
)

// FromAPI converts conditions from the form in which the API has them.
func FromAPI(conditions []apitypes.RuleCondition) (out []rules.Condition) {
	for _, c := range conditions {
		out = append(out, rules.Condition{What: rules.What(c.Kind), Not: c.Not, Text: c.Text, Size: c.SizeBytes})
	}
	return out
}

// ToAPI is the reverse of FromAPI.
func ToAPI(conditions []rules.Condition) (out []apitypes.RuleCondition) {
	for _, c := range conditions {
		out = append(out, apitypes.RuleCondition{Kind: string(c.What), Not: c.Not, Text: c.Text, SizeBytes: c.Size})
	}
	return out
}

// DescribeCompanyRule returns the mail that a rule applies to, and what it does.
func DescribeCompanyRule(l *i18n.Language, r apitypes.CompanyRule) (when, then string) {
	when = l.T(Directions.Label(r.Direction))
	if len(r.Conditions) > 0 {
		when += ": " + CompanyConditions.Describe(l, FromAPI(r.Conditions), r.Any)
	}
	then = l.T(Actions.Label(r.Action))
	switch {
	case r.CopyTo != "":
		then += ": " + ShownAddress(l, r.CopyTo)
	case r.Reply != "":
		then += ": " + l.T("“%s”", r.Reply)
	}
	return when, then
}
