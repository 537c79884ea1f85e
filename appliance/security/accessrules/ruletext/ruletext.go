// Package ruletext states access rules in plain sentences, for the API and for the admin console.
package ruletext

import (
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/security/signin"
)

// Describe returns an access rule as a sentence in language l.
func Describe(l *i18n.Language, r apitypes.AccessRule) string {
	if r.Unreadable && r.Action == apitypes.AccessAllow {
		return l.T("This office cannot read the rule and skips it.")
	}
	if len(r.When.Protocols) == 0 {
		r.When.Protocols = signin.ProtocolNamesWhere(func(p signin.Protocol) bool { return p != signin.Admin })
	}
	conditions := strings.Join(phrases(l, r.When, true), " ")
	if r.Unreadable {
		return l.T("This office cannot read the rule, so it denies access %s.", conditions)
	}
	sentence := l.T("Deny access %s", conditions)
	if r.Action == apitypes.AccessAllow {
		sentence = l.T("Allow access %s", conditions)
	}
	if exceptions := phrases(l, r.Except, false); len(exceptions) > 0 {
		return l.T("%s, except %s.", sentence, anyOf(l, exceptions))
	}
	return sentence + "."
}

func protocol(l *i18n.Language, name string) string { return signin.Protocol(name).LabelInRule(l) }

func credential(l *i18n.Language, name string) string {
	switch name {
	case "password":
		return l.T("the main password alone§after with")
	case "app-password":
		return l.T("an app password§after with")
	case "two-factor":
		return l.T("a second factor§after with")
	}
	return l.T("single sign-on§after with")
}

func phrases(l *i18n.Language, c apitypes.AccessConditions, namesEveryone bool) (out []string) {
	list := func(entries []string, display func(*i18n.Language, string) string) string {
		shown := make([]string, len(entries))
		for i, entry := range entries {
			shown[i] = display(l, entry)
		}
		return anyOf(l, shown)
	}
	if len(c.Protocols) > 0 {
		out = append(out, l.T("via %s§protocols", list(c.Protocols, protocol)))
	}
	var who []string
	if len(c.Users) > 0 {
		who = append(who, l.T("for %s§users", list(c.Users, name)))
	}
	if len(c.Groups) > 0 {
		who = append(who, l.T("for members of %s", list(c.Groups, name)))
	}
	switch {
	case len(who) > 0:
		out = append(out, anyOf(l, who))
		if len(c.Offices) > 0 && namesEveryone {
			out = append(out, l.T("who belong to %s", list(c.Offices, name)))
			c.Offices = nil
		}
	case namesEveryone && len(c.Offices) == 0:
		out = append(out, l.T("for everyone"))
	}
	if len(c.Offices) > 0 {
		out = append(out, l.T("for users of %s", list(c.Offices, name)))
	}
	if len(c.Networks) > 0 {
		out = append(out, l.T("from %s§networks", anyOf(l, c.Networks)))
	}
	if len(c.ConnectedTo) > 0 {
		out = append(out, l.T("when connected to %s", list(c.ConnectedTo, name)))
	}
	if len(c.Credentials) > 0 {
		out = append(out, l.T("with %s§credentials", list(c.Credentials, credential)))
	}
	if len(c.Times) > 0 {
		out = append(out, l.T("during %s§times", list(c.Times, days)))
	}
	return out
}

func name(l *i18n.Language, entry string) string {
	if strings.HasPrefix(entry, apitypes.DeletedPrefix) {
		return l.T("(deleted)§entry of a rule")
	}
	return entry
}

func days(l *i18n.Language, window string) string {
	return strings.NewReplacer("mon", l.T("Mon"), "tue", l.T("Tue"), "wed", l.T("Wed"), "thu", l.T("Thu"), "fri", l.T("Fri"),
		"sat", l.T("Sat"), "sun", l.T("Sun"), "-", "–", ",", ", ").Replace(window)
}

func anyOf(l *i18n.Language, items []string) string {
	last := len(items) - 1
	if last == 0 {
		return items[0]
	}
	return l.T("%s or %s", strings.Join(items[:last], ", "), items[last])
}
