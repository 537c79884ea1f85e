package webmail

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"posthouse/mailstore/rules"
)

// ruleCondition is a condition in the form of the rule editor. What is a rules.What, after "!" if it must not hold.
type ruleCondition struct{ What, Text string }

// searchRule is as much of a search as a rule can express.
type searchRule struct {
	Conditions []ruleCondition
	IsAny      bool
	Omitted    []string // the other parts of the search; without them, the rule matches more
}

// redirectToRuleEditor opens the rule editor with the conditions of a search.
func (s *Webmail) redirectToRuleEditor(v *request, at location) {
	rule := newSearchRule(at.Search, s.searchParser(v))
	if folder := cmp.Or(at.Folder, at.mailbox()); folder != inbox { // rules apply to the user's own incoming mail
		rule.Omitted = append(rule.Omitted, "in:"+quoteValue(folder))
	}
	q := url.Values{"omitted": rule.Omitted}
	for _, c := range rule.Conditions {
		q.Add("what", c.What)
		q.Add("text", c.Text)
	}
	if rule.IsAny {
		q.Set("any", "yes")
	}
	if editor := "/me/rules/edit?" + q.Encode(); v.Request.Header.Get("HX-Request") != "" {
		v.ResponseWriter.Header().Set("HX-Redirect", editor)
	} else {
		http.Redirect(v.ResponseWriter, v.Request, editor, http.StatusSeeOther)
	}
}

// newSearchRule converts a search. A rule requires either all of its conditions or any one, so it can
// have the operands of OR only if it has nothing else.
func newSearchRule(search string, d searchParser) (rule searchRule) {
	clauses := splitClauses(search)
	var used []int // indexes of clauses
	for i, clause := range clauses {
		required, _ := termConditions(clause[0], d)
		if len(clause) == 1 && required != nil && len(rule.Conditions)+len(required) <= rules.MaxConditions {
			rule.Conditions, used = append(rule.Conditions, required...), append(used, i)
		}
	}
	for i, clause := range clauses {
		if len(used) > 0 && !slices.Equal(used, []int{i}) {
			continue
		}
		if alternatives := clauseAlternatives(clause, d); len(alternatives) > 1 {
			rule.Conditions, rule.IsAny, used = alternatives, true, []int{i}
		}
	}
	for i, clause := range clauses {
		if !slices.Contains(used, i) {
			rule.Omitted = append(rule.Omitted, strings.Join(clause, " OR "))
		}
	}
	return rule
}

// clauseAlternatives returns conditions of which one is enough for a clause, or nil if a rule cannot express it that way.
func clauseAlternatives(clause []string, d searchParser) (all []ruleCondition) {
	for _, term := range clause {
		_, alternatives := termConditions(term, d)
		if all = append(all, alternatives...); alternatives == nil || len(all) > rules.MaxConditions {
			return nil
		}
	}
	return all
}

// termConditions converts a term for a rule that requires all conditions, and for one that requires any.
// A result is nil if that kind of rule cannot express the term.
func termConditions(term string, d searchParser) (required, alternatives []ruleCondition) {
	term, isNegated := strings.CutPrefix(term, "-")
	q := d.parse(term)
	name, value, _ := strings.Cut(term, ":")
	name, value = strings.ToLower(name), unquote(value)
	megabytes := func(bytes int64) string { // "" if a rule's whole megabytes cannot express the size
		if bytes%1_000_000 != 0 {
			return ""
		}
		return strconv.FormatInt(bytes/1_000_000, 10)
	}
	var c ruleCondition
	switch {
	case strings.HasPrefix(term, "-"), scanTerm(term).open >= 0:
		return nil, nil
	case (name == "from" || name == "to") && strings.Contains(value, "*"):
		return nil, nil
	case (name == "from" || name == "to") && strings.EqualFold(value, "me"):
		return addressConditions(name, d.me, isNegated)
	case value != "" && slices.Contains([]rules.What{rules.From, rules.To, rules.Subject, rules.List}, rules.What(name)):
		c = ruleCondition{name, value}
	case q.HasAttachments && len(q.Text) == 0:
		c = ruleCondition{What: string(rules.Files)}
	case q.LargerThanBytes > 0:
		c = ruleCondition{string(rules.Larger), megabytes(q.LargerThanBytes)}
	case q.SmallerThanBytes > 0:
		c, isNegated = ruleCondition{string(rules.Larger), megabytes(q.SmallerThanBytes)}, !isNegated
	case !q.HasAttachments && len(q.Text) == 1:
		c = ruleCondition{string(rules.Body), q.Text[0]}
	}
	if c.Text = strings.TrimSpace(c.Text); len(c.Text) > rules.MaxText || c.Text == "" && c.What != string(rules.Files) {
		return nil, nil
	}
	switch isWord := c.What == string(rules.Body); { // a search also looks for a word in the header
	case isWord && isNegated:
		for _, what := range []rules.What{rules.From, rules.To, rules.Subject, rules.Body} {
			required = append(required, ruleCondition{"!" + string(what), c.Text})
		}
		return required, nil
	case isWord:
		return []ruleCondition{c}, []ruleCondition{{string(rules.Subject), c.Text}, c}
	case isNegated:
		c.What = "!" + c.What
	}
	return []ruleCondition{c}, []ruleCondition{c}
}

// addressConditions is termConditions for a term that matches any of several addresses in a field.
func addressConditions(what string, addresses []string, isNegated bool) (required, alternatives []ruleCondition) {
	if isNegated {
		what = "!" + what
	}
	var all []ruleCondition
	for _, address := range addresses {
		all = append(all, ruleCondition{what, address})
	}
	if isNegated || len(all) == 1 {
		required = all
	}
	if !isNegated || len(all) == 1 {
		alternatives = all
	}
	return required, alternatives
}
