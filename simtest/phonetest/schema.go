package phonetest

import (
	"cmp"
	_ "embed"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"

	"posthouse/appliance/webapp/activesync/wbxml"
)

//go:embed schema.txt
var schemaText string

// formats are the named formats of schema.txt (MS-ASDTYPE).
var formats = map[string]string{
	"empty":       ``,
	"bytes":       `.+`,
	"id":          `.{1,64}`,
	"number":      `\d+`,
	"time":        `\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z`,
	"compactTime": `\d{8}T\d{6}Z`,
	"base64":      `[A-Za-z0-9+/]*={0,2}`,
	"zone":        `[A-Za-z0-9+/]{230}==`,
}

// rule is a line of schema.txt, which explains the operators. The zero value stands for any text.
type rule struct {
	operator string
	terms    []term
	format   string
	accepts  func(value string) bool
}

// term is a child that a rule permits. Its names have a namespace.
type term struct {
	name, rule                string
	isRequired, isRepeatable  bool
	firstVersion, lastVersion string
}

var (
	ruleSyntax = regexp.MustCompile(`^([\w ]+) ([>&|~]) (.+)$`)
	termSyntax = regexp.MustCompile(`^([\w:]+)(?:=([\w:]+))?([?*+]?)(?:@([\d.]*)-([\d.]*))?$`)
	rules      = sync.OnceValue(parseSchema)
)

func parseSchema() map[string]rule {
	all := map[string]rule{}
	var space string
	for line := range strings.SplitSeq(strings.ReplaceAll(schemaText, "\n ", ""), "\n") {
		switch {
		case line == "" || line[0] == '#':
		case line[0] == '[':
			space = strings.Trim(line, "[]")
		default:
			match := ruleSyntax.FindStringSubmatch(line)
			for name := range strings.FieldsSeq(match[1]) {
				all[qualify(space, name)] = parseRule(space, match[2], match[3])
			}
		}
	}
	return all
}

func qualify(space, name string) string {
	if name == "" || strings.Contains(name, ":") {
		return name
	}
	return space + ":" + name
}

func parseRule(space, operator, text string) rule {
	if operator == "~" {
		return rule{format: text, accepts: parseFormat(text)}
	}

	r := rule{operator: operator}
	for word := range strings.FieldsSeq(text) {
		match := termSyntax.FindStringSubmatch(word)
		r.terms = append(r.terms, term{
			name:         qualify(space, match[1]),
			rule:         qualify(space, match[2]),
			isRequired:   match[3] == "" || match[3] == "+",
			isRepeatable: match[3] == "*" || match[3] == "+",
			firstVersion: match[4],
			lastVersion:  cmp.Or(match[5], "99"),
		})
	}
	return r
}

func parseFormat(text string) func(string) bool {
	var low, high uint64
	if _, err := fmt.Sscanf(text, "%d..%d", &low, &high); err == nil {
		return func(value string) bool {
			number, err := strconv.ParseUint(value, 10, 64)
			return err == nil && low <= number && number <= high
		}
	}

	if pattern, isNamed := formats[text]; isNamed {
		text = pattern
	}
	return regexp.MustCompile(`^(?s:` + text + `)$`).MatchString
}

// validator checks the response to one request.
type validator struct {
	version       string
	choosesFields bool // the request has a Schema
}

// validate returns the ways in which a decoded response violates the specifications.
func (v validator) validate(root *wbxml.Node) []string {
	if len(root.Children) == 1 && root.Int("Status", 0) > 100 { // MS-ASCMD section 2.2.2
		return nil
	}
	return v.check(root, qualify(root.Space, root.Name), root.Name)
}

func (v validator) check(n *wbxml.Node, ruleName, path string) []string {
	if v.choosesFields && ruleName == "ItemOperations:Properties" {
		ruleName = "ItemOperations:ChosenProperties"
	}

	r := rules()[ruleName]
	switch r.operator {
	case "":
		return checkValue(n, r, path)
	case "|":
		var results [][]string
		for _, t := range r.terms {
			problems := v.check(n, t.name, path)
			if len(problems) == 0 {
				return nil
			}
			results = append(results, problems)
		}
		return slices.MinFunc(results, func(a, b []string) int { return len(a) - len(b) })
	}
	return append(v.checkChildren(n, r, path), checkDependencies(n, path)...)
}

func checkValue(n *wbxml.Node, r rule, path string) []string {
	switch {
	case len(n.Children) > 0:
		return []string{path + " has children"}
	case n.IsOpaque != (r.format == "bytes"):
		return []string{path + " confuses a string and a byte array"}
	case !n.IsOpaque && !utf8.ValidString(n.Value):
		return []string{path + " is not UTF-8"}
	case r.accepts != nil && !r.accepts(n.Value):
		return []string{fmt.Sprintf("%s is %.80q, want %s", path, n.Value, r.format)}
	}
	return nil
}

func (v validator) has(t term) bool { return t.firstVersion <= v.version && v.version <= t.lastVersion }

func (v validator) checkChildren(n *wbxml.Node, r rule, path string) (problems []string) {
	if n.Value != "" {
		problems = append(problems, path+" has text")
	}

	isSeen := make([]bool, len(r.terms))
	previous := 0
	for _, child := range n.Children {
		name := qualify(child.Space, child.Name)
		wildcard := qualify(child.Space, "ANY")
		i := slices.IndexFunc(r.terms, func(t term) bool { return t.name == name || t.name == wildcard })
		switch {
		case i < 0 || !v.has(r.terms[i]):
			problems = append(problems, path+" must not have "+name)
			continue
		case isSeen[i] && !r.terms[i].isRepeatable:
			problems = append(problems, path+" repeats "+name)
		case r.operator == ">" && i < previous:
			problems = append(problems, path+" has "+name+" after "+r.terms[previous].name)
		}

		isSeen[i] = true
		previous = i
		problems = append(problems, v.check(child, cmp.Or(r.terms[i].rule, name), path+"/"+child.Name)...)
	}

	for i, t := range r.terms {
		if t.isRequired && v.has(t) && !isSeen[i] {
			problems = append(problems, path+" lacks "+t.name)
		}
	}
	return problems
}

// recurrenceFields lists what each type of recurrence requires (MS-ASCAL section 2.2.2.37.1, MS-ASEMAIL section 2.2.2.15).
var recurrenceFields = map[string][]string{
	"1": {"DayOfWeek"},
	"2": {"CalendarType", "DayOfMonth"},
	"3": {"CalendarType", "WeekOfMonth", "DayOfWeek"},
	"5": {"CalendarType", "MonthOfYear", "DayOfMonth"},
	"6": {"CalendarType", "MonthOfYear", "WeekOfMonth", "DayOfWeek"},
}

// checkDependencies checks the requirements that depend on a value.
func checkDependencies(n *wbxml.Node, path string) (problems []string) {
	switch n.Name {
	case "Changes":
		if n.Int("Count", 0) != len(n.Children)-1 {
			problems = append(problems, path+" has the wrong Count")
		}
	case "Recurrence":
		for _, name := range recurrenceFields[n.Text("Type")] {
			if !n.Has(name) {
				problems = append(problems, path+" lacks "+name)
			}
		}
	}
	return problems
}
