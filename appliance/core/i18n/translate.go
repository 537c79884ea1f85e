package i18n

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"posthouse/appliance/core/i18n/phrase"
)

// What operations say, such as refusals, questions before harm and conditions, is English: the
// command line and the API have it too. Pages translate it when they show it; English ones only
// where it names a command and they have a button. texts/operations has the sentences as the
// program makes them, with verbs for what is put in:
// "There is no office %s." = "Es gibt keinen Standort %s.". An argument for %v is translated as well.
// One for %f, and a size, rate or duration, gets the language's decimal separator. Any other
// stays as it is, because a user may have typed it. A number chooses between
// forms as it does on pages: "%d person|%d people" = "%d člověk|%d lidé|%d lidí".
//
// This file matches finished English text against those sentences. It serves stored texts and older
// offices, and must not be extended: new code passes a phrase.Message to Render.

// pattern is a sentence with gaps.
type pattern struct {
	parts []string // between the gaps
	verbs []string
	with  string // the translation, with the same verbs; several forms for a number
}

var gap = regexp.MustCompile(`%(?:\[[1-9]\])?[a-z]`) // only translations have an index

func newPattern(english, with string) pattern {
	return pattern{gap.Split(english, -1), gap.FindAllString(english, -1), with}
}

func (p pattern) weight() int { return len(strings.Join(p.parts, "")) }

// match returns what fills the gaps of a text.
func (p pattern) match(text string) (filled []phrase.Arg, ok bool) {
	first := p.parts[0]
	rest, ok := strings.CutPrefix(text, first)
	last := len(p.parts) - 1
	for i, part := range p.parts[1:] {
		at := strings.Index(rest, part)
		if i+1 == last {
			at = len(rest) - len(part)
			ok = ok && strings.HasSuffix(rest, part)
		}
		if !ok || at <= 0 || p.verbs[i] == "%d" && strings.Trim(rest[:at], "0123456789") != "" {
			return nil, false
		}
		if i == 0 && first == "" && clause.MatchString(titles.ReplaceAllString(rest[:at], "")) { // it belongs to another text
			return nil, false
		}
		filled, rest = append(filled, phrase.Arg{Text: rest[:at]}), rest[at+len(part):]
	}
	return filled, ok && rest == ""
}

// patterns returns the sentences with gaps: those that begin with a gap last, and of each kind the
// most particular first.
func patterns(texts map[string]string) (out []pattern) {
	for english, with := range texts {
		for one := range strings.SplitSeq(english, "|") {
			if gap.MatchString(one) {
				out = append(out, newPattern(one, with))
			}
		}
	}
	slices.SortFunc(out, func(a, b pattern) int {
		return cmp.Or(min(len(b.parts[0]), 1)-min(len(a.parts[0]), 1), b.weight()-a.weight(), strings.Compare(a.with, b.with))
	})
	return out
}

var (
	end    = regexp.MustCompile(`[.?!] +`)
	clause = regexp.MustCompile(`[.:?!] |, and( |$)`)
	// name matches an item of a list: one word, such as an address or an office, or a person's name of two or
	// three words, the first of which is capitalized.
	name = regexp.MustCompile(`^(?:[\pL\d@._+-]+|\p{Lu}[\pL\d.-]*(?: [\pL\d.-]+){1,2})$`)
	// addresses matches a list of two or more addresses or user names.
	addresses = regexp.MustCompile(`^[a-z0-9@._-]+(?:, [a-z0-9@._-]+)* and (?:[a-z0-9@._-]+|\d+ others)$`)
	others    = regexp.MustCompile(`^(.+) and (\d+) others$`)
)

// listed says a list of names, or of words that have a translation, as apitypes.FormatList writes it.
func (l *Language) listed(text string) (said string, names []string, ok bool) {
	and := l.catalog().operations["and"]
	if and == "" {
		return "", nil, false
	}
	most, last := text, ""
	if m := others.FindStringSubmatch(text); m != nil {
		n, _ := strconv.Atoi(m[2])
		most, last = m[1], l.Count(n, "and %d other|and %d others")
	} else if at := strings.LastIndex(text, " and "); at > 0 {
		one, left, ok := l.item(text[at+len(" and "):])
		if !ok {
			return "", nil, false
		}
		most, last, names = text[:at], and+" "+one, left
	} else {
		return "", nil, false
	}
	var items []string
	for one := range strings.SplitSeq(most, ", ") {
		one, left, ok := l.item(one)
		if !ok {
			return "", nil, false
		}
		items, names = append(items, one), append(names, left...)
	}
	return strings.Join(items, ", ") + " " + last, names, true
}

// item says one of a list.
func (l *Language) item(text string) (said string, names []string, ok bool) {
	if said, ok := l.catalog().operations[text]; ok {
		return said, nil, true
	}
	return l.Office(text), []string{text}, name.MatchString(text)
}

// Translate translates English text that an operation produced, such as an error, a confirmation or
// a health condition. Sentences without a translation are left unchanged.
func (l *Language) Translate(text string) string {
	said, _ := l.translate(text)
	return said
}

// titles stand before people's names: their dots end no sentence.
var titles = regexp.MustCompile(`\b(?:Bc|BcA|Ing|Mgr|MgA|Dipl|Mr|Mrs|Ms|[A-Z]?[A-Za-z]*Dr|[Pp]rof|[Dd]oc|[Aa]rch)\.(?: |$)`)

// title reports whether a text ends with a title that stands before a name, such as "Ing.".
func title(text string) bool {
	return titles.MatchString(text[strings.LastIndexByte(text, ' ')+1:])
}

// together is how many sentences can have one translation.
const together = 6

// translate also returns what stays as it is: sentences without a translation, and values. Where sentences
// have translations alone and together, it takes those that leave the fewest letters.
func (l *Language) translate(text string) (said string, stays []string) {
	begins := []int{len(text) - len(strings.TrimLeft(text, " "))}
	for _, at := range end.FindAllStringIndex(text, -1) {
		if at[1] > begins[0] && at[1] < len(text) && !title(text[:at[0]+1]) {
			begins = append(begins, at[1])
		}
	}
	begins = append(begins, len(text))
	type rest struct {
		said    string
		stays   []string
		letters int
	}
	best := make([]rest, len(begins)) // from each sentence to the end
	for i := len(begins) - 2; i >= 0; i-- {
		for k := min(i+together, len(begins)-1); k > i; k-- {
			part := text[begins[i]:begins[k]]
			one := strings.TrimRight(part, " ")
			with, values, ok := l.sentence(one)
			if !ok && k > i+1 {
				continue
			}
			if !ok {
				values = []string{one}
			}
			x := rest{with + part[len(one):] + best[k].said, append(values, best[k].stays...), best[k].letters}
			for _, v := range values {
				x.letters += len(v)
			}
			if best[i].stays == nil && best[i].said == "" || x.letters < best[i].letters {
				best[i] = x
			}
		}
	}
	return text[:begins[0]] + best[0].said, best[0].stays
}

// TranslateLines applies Translate to each line of a multiline text, such as a message body.
func (l *Language) TranslateLines(text string) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		lines[i] = l.Translate(line)
	}
	return strings.Join(lines, "\n")
}

// sentence returns the translation of a text, and the values in it.
func (l *Language) sentence(text string) (said string, values []string, ok bool) {
	if said, ok := l.catalog().operations[text]; ok {
		return said, nil, true
	}
	if said, ok := l.catalog().texts[text]; ok { // which a page says too
		return said, nil, true
	}
	looked := false
	for _, p := range l.catalog().patterns {
		if p.parts[0] == "" && !looked { // a sentence may begin with a list
			if said, names, ok := l.listed(text); ok {
				return said, names, true
			}
			looked = true
		}
		filled, ok := p.match(text)
		if !ok {
			continue
		}
		said, values = l.fill(p, filled)
		return said, values, true
	}
	return text, nil, false
}

// fill puts texts into the gaps of a sentence, and returns them too. Offices have the names there that
// people use, but in a command to type.
func (l *Language) fill(p pattern, filled []phrase.Arg) (said string, values []string) {
	with := p.with
	if forms := strings.Split(with, "|"); len(forms) > 1 {
		n, _ := strconv.Atoi(filled[slices.Index(p.verbs, "%d")].String())
		with = forms[min(l.form(n), len(forms)-1)]
	}
	from, i := 0, -1
	for _, at := range gap.FindAllStringIndex(with, -1) {
		i = argIndex(with[at[0]:at[1]], i)
		before, value := with[:at[0]], filled[i].Text
		command := strings.LastIndex(before, "posthouse ")
		isInCommand := command >= 0 && !strings.Contains(before[command:], ". ")
		isQuoted := strings.HasSuffix(before, "„") || strings.HasSuffix(before, "“")
		switch {
		case filled[i].Message != nil:
			value = l.Render(filled[i].Message)
		case with[at[1]-1] == 'f' || quantity.MatchString(value) && !isInCommand && !isQuoted:
			values, value = append(values, value), l.Number(value)
		case with[at[1]-1] == 'v':
			var stays []string
			value, stays = l.translate(value)
			values = append(values, stays...)
		case isInCommand:
			values = append(values, value)
		default:
			values = append(values, value)
			if list, _, ok := l.listed(value); ok && addresses.MatchString(value) && !isQuoted { // not text that a user has typed
				value = list
			} else {
				value = l.Office(value)
			}
		}
		said += with[from:at[0]] + value
		from = at[1]
	}
	return said + with[from:], values
}

// argIndex returns the index of the argument for a verb, given that of the previous verb, as in package fmt.
func argIndex(verb string, previous int) int {
	if verb[1] == '[' {
		return int(verb[2] - '1')
	}
	return previous + 1
}
