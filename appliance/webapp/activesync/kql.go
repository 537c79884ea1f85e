package activesync

import (
	"regexp"
	"slices"
	"strings"
)

var (
	// kqlToken matches the start of a group, its end, or a term.
	kqlToken = regexp.MustCompile(`[-+]?(?:\w+:|ALL|ANY|NONE|WORDS|O?NEAR)?\(|\)|(?:"[^"]*"?|[^\s()"])+`)
	// kqlRestriction matches a property, an operator and a value.
	kqlRestriction = regexp.MustCompile(`^(\w+):?(<>|[<>]=?|[:=])(.+)$`)
)

// kqlTranslator converts the Keyword Query Language (MS-KQL section 2) to the syntax of the webmail's search.
type kqlTranslator struct{ tokens []string }

// translateKQL accepts any text, because phones search while the user types. NEAR is treated as AND.
func translateKQL(text string) string {
	t := kqlTranslator{kqlToken.FindAllString(text, -1)}
	var terms []string
	for len(t.tokens) > 0 {
		terms = append(terms, t.list()...)
	}
	return strings.Join(terms, " ")
}

// skip consumes the next token if it is one of the given ones.
func (t *kqlTranslator) skip(tokens ...string) bool {
	if len(t.tokens) == 0 || !slices.Contains(tokens, t.tokens[0]) {
		return false
	}
	t.tokens = t.tokens[1:]
	return true
}

// list converts the terms up to the end of a group. OR stays as it is. AND needs parentheses, because only in KQL does it bind tighter.
func (t *kqlTranslator) list() (terms []string) {
	for len(t.tokens) > 0 && !t.skip(")") {
		operands := []string{t.operand()}
		for t.skipConjunction() {
			operands = append(operands, t.operand())
		}
		terms = append(terms, groupTerms(operands, " "))
	}
	return terms
}

func (t *kqlTranslator) skipConjunction() bool {
	if t.skip("NEAR(", "ONEAR(") {
		t.list() // the distance
		return true
	}
	return t.skip("AND", "NEAR", "ONEAR")
}

func (t *kqlTranslator) operand() string {
	if len(t.tokens) == 0 || t.tokens[0] == ")" {
		return "*"
	}
	if t.skip("NOT") {
		return negateTerm(t.operand())
	}
	if rest, isNegated := strings.CutPrefix(t.tokens[0], "-"); isNegated && rest != "" {
		t.tokens[0] = rest
		return negateTerm(t.operand())
	}

	token := strings.TrimPrefix(t.tokens[0], "+")
	t.tokens = t.tokens[1:]
	switch {
	case token == "(", token == "ALL(":
		return groupTerms(t.list(), " ")
	case token == "ANY(", token == "WORDS(":
		return groupTerms(t.list(), " OR ")
	case token == "NONE(":
		return negateTerm(groupTerms(t.list(), " OR "))
	case strings.HasSuffix(token, ":("):
		return token + strings.Join(t.list(), " ") + ")"
	}
	return translateTerm(strings.TrimSuffix(token, ","))
}

func groupTerms(terms []string, separator string) string {
	if len(terms) == 1 {
		return terms[0]
	}
	return "(" + strings.Join(terms, separator) + ")"
}

func negateTerm(term string) string {
	if rest, isNegated := strings.CutPrefix(term, "-"); isNegated {
		return rest
	}
	return "-" + term
}

// translateTerm converts the restrictions that the webmail spells differently.
func translateTerm(term string) string {
	if phrase, isPrefix := strings.CutSuffix(term, `*"`); isPrefix { // every search matches parts of words
		term = phrase + `"`
	}
	match := kqlRestriction.FindStringSubmatch(term)
	if match == nil {
		return term
	}

	name := strings.ToLower(match[1])
	operator := match[2]
	value := match[3]
	bare := strings.ToLower(strings.Trim(value, `"`))
	if operator == "<>" {
		return negateTerm(translateTerm(name + ":" + value))
	}

	switch name {
	case "from", "to", "cc", "bcc", "subject", "body":
		return name + ":" + value
	case "participants":
		return groupTerms([]string{"from:" + value, "to:" + value, "bcc:" + value}, " OR ")
	case "recipients":
		return groupTerms([]string{"to:" + value, "bcc:" + value}, " OR ")
	case "category":
		return "label:" + value
	case "attachmentnames":
		return "filename:" + value
	case "hasattachment", "hasattachments", "isread", "isflagged":
		state := strings.NewReplacer("has", "has:", "is", "is:").Replace(name)
		if bare == "false" || bare == "no" {
			return negateTerm(state)
		}
		return state
	case "received", "sent", "size":
		return translateComparison(name, operator, bare)
	}
	return term
}

// translateComparison converts a restriction on the size or the date. Dates are compared by day.
func translateComparison(name, operator, value string) string {
	if low, high, isRange := strings.Cut(value, ".."); isRange {
		return groupTerms([]string{translateComparison(name, ">=", low), translateComparison(name, "<=", high)}, " ")
	}

	day, _, _ := strings.Cut(value, "t")
	less := "before:" + day
	greater := "(since:" + day + " -on:" + day + ")"
	if name == "size" {
		size := strings.TrimSuffix(value, "b") + "b"
		less = "smaller:" + size
		greater = "larger:" + size
	}

	switch operator {
	case "<":
		return less
	case ">":
		return greater
	case "<=":
		return negateTerm(greater)
	case ">=":
		return negateTerm(less)
	}
	return name + ":" + day
}
