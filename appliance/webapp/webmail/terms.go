package webmail

import (
	"cmp"
	"slices"
	"strings"
	"unicode"
)

// maxGroupDepth limits the nesting of brackets in a search. A deeper group is plain text.
const maxGroupDepth = 8

// termSyntax describes the first term of a search.
type termSyntax struct {
	end     int    // the length of the term, in bytes
	open    int    // the index of its opening bracket, or -1 if it is not a group
	missing string // the quotation mark and brackets that would close it
}

// scanTerm finds the end of a term: white space outside quotation marks and groups. A group is a list
// of terms in parentheses or braces, which only a minus sign and an operator may precede.
func scanTerm(text string) termSyntax {
	t, isQuoted, isGroup := termSyntax{end: len(text), open: -1}, false, true
	var closers []byte
	for i, r := range text {
		if unicode.IsSpace(r) && !isQuoted && len(closers) == 0 {
			t.end = i
			break
		}
		isGroup = isGroup && (t.open < 0 || len(closers) > 0) // nothing may follow the group
		switch kind := strings.IndexRune("({", r); {
		case r == '"':
			isQuoted = !isQuoted
		case isQuoted:
		case kind >= 0 && (len(closers) > 0 || isGroup && isGroupPrefix(text[:i])):
			if closers = append(closers, ")}"[kind]); t.open < 0 {
				t.open = i
			}
			isGroup = isGroup && len(closers) <= maxGroupDepth
		case kind >= 0:
			isGroup = false
		case len(closers) > 0 && r == rune(closers[len(closers)-1]):
			closers = closers[:len(closers)-1]
		}
	}
	if isQuoted {
		closers = append(closers, '"')
	}
	if slices.Reverse(closers); !isGroup {
		t.open = -1
	}
	t.missing = string(closers)
	return t
}

func isGroupPrefix(text string) bool {
	text = strings.TrimPrefix(text, "-")
	name, hasColon := strings.CutSuffix(text, ":")
	return text == "" || hasColon && isOperator(name)
}

// splitTerms splits a search into its terms. A group is one term.
func splitTerms(text string) (terms []string) {
	for {
		if text = strings.TrimLeftFunc(text, unicode.IsSpace); text == "" {
			return terms
		}
		end := scanTerm(text).end
		terms, text = append(terms, text[:end]), text[end:]
	}
}

// closeTerm closes the quotation mark and the brackets that a term leaves open.
func closeTerm(term string) string { return term + scanTerm(term).missing }

// groupTerms returns the terms of a group, each with the group's operator unless it has its own. Those
// in braces are joined by OR. A negated group must be passed without its minus sign.
func groupTerms(group string) (terms []string, isGroup bool) {
	open := scanTerm(group).open
	if open < 0 || group[0] == '-' {
		return nil, false
	}
	group = closeTerm(group)
	for _, term := range splitTerms(group[open+1 : len(group)-1]) {
		rest := strings.TrimPrefix(term, "-")
		if name, _, hasColon := strings.Cut(rest, ":"); !isKeyword(term) && rest != "" && !(hasColon && isOperator(name)) {
			term = term[:len(term)-len(rest)] + group[:open] + rest
		}
		switch {
		case group[open] == '(':
			terms = append(terms, term)
		case term == "OR":
		case len(terms) > 0:
			terms = append(terms, "OR", term)
		default:
			terms = append(terms, term)
		}
	}
	return terms, true
}

// unquote returns the text that a word or a quoted phrase stands for. Every search matches parts of words, so asterisks
// around a word add nothing.
func unquote(value string) string {
	return strings.Trim(cmp.Or(strings.Trim(value, "*"), value), `"`)
}

// isKeyword reports whether a term can join two others. In lowercase, "or" and "and" are words.
func isKeyword(term string) bool { return term == "OR" || term == "AND" }

// startsWith reports whether terms begin with a keyword and its operand.
func startsWith(keyword string, terms []string) bool { return len(terms) > 1 && terms[0] == keyword }

// splitClauses splits a search into its conditions, each of which is a term or the operands of OR. It
// dissolves groups where that keeps the meaning, closes what is left open, and quotes a keyword that joins nothing.
func splitClauses(text string) [][]string { return clausesOf(splitTerms(text)) }

func clausesOf(terms []string) (clauses [][]string) {
	for isFirst := true; len(terms) > 0; isFirst = false {
		if !isFirst && startsWith("AND", terms) {
			terms = terms[1:]
		}
		operands := []string{terms[0]}
		for terms = terms[1:]; startsWith("OR", terms); terms = terms[2:] {
			operands = append(operands, terms[1])
		}
		var clause []string
		for _, term := range operands {
			inner, isGroup := groupTerms(term)
			switch parts := clausesOf(inner); {
			case isGroup && len(operands) == 1:
				clauses = append(clauses, parts...)
			case len(parts) == 1:
				clause = append(clause, parts[0]...)
			case isKeyword(term):
				clause = append(clause, `"`+term+`"`)
			default:
				clause = append(clause, closeTerm(term))
			}
		}
		if len(clause) > 0 {
			clauses = append(clauses, clause)
		}
	}
	return clauses
}
