package i18n

import (
	"slices"
	"strings"

	"posthouse/appliance/core/i18n/phrase"
)

// Render translates a message by looking up the sentences of its format in texts/operations, so
// punctuation in an argument has no effect. The verbs of the format need not be those of the catalog:
// a text argument is translated only where the catalog has %v, and a nested message always is. A
// translation can reorder the arguments with indexed verbs, such as %[2]s.
//
// If the catalog lacks a sentence of the format, Render passes the English text to Translate.
func (l *Language) Render(m *phrase.Message) string {
	if m == nil {
		return ""
	}
	spans, ok := l.cover(sentences(m))
	if !ok {
		return l.Translate(m.String())
	}
	var b strings.Builder
	for _, s := range spans {
		b.WriteString(l.renderSpan(s) + s.space)
	}
	return b.String()
}

// span is one or more consecutive sentences of a message.
type span struct {
	literals []string // before, between and after args
	args     []phrase.Arg
	space    string // follows the last sentence
}

// shape identifies a format regardless of its verbs.
func shape(literals []string) string { return strings.Join(literals, "\x00") }

func (s span) isSingleArg() bool {
	return len(s.args) == 1 && s.literals[0] == "" && s.literals[1] == ""
}

func (s span) english() string {
	text := s.literals[0]
	for i, arg := range s.args {
		text += arg.String() + s.literals[i+1]
	}
	return text
}

func (s span) join(next span) span {
	last := len(s.literals) - 1
	seam := []string{s.literals[last] + s.space + next.literals[0]}
	return span{slices.Concat(s.literals[:last], seam, next.literals[1:]), slices.Concat(s.args, next.args), next.space}
}

// sentences splits a message at the sentence ends of its format, and after an argument that can be a
// sentence by itself, as in "%v Try again.".
func sentences(m *phrase.Message) (all []span) {
	var s span
	for i, literal := range m.Literals() {
		if i > 0 {
			s.args = append(s.args, m.Args[i-1])
		}
		hasSpace := strings.HasPrefix(literal, " ") || strings.HasPrefix(literal, "\n")
		if hasSpace && len(s.args) == 1 && s.literals[0] == "" && endsSentence(s.args[0].String()) {
			all, s, literal = append(all, span{[]string{"", ""}, s.args, literal[:1]}), span{}, literal[1:]
		}
		for at := end.FindStringIndex(literal); at != nil; at = end.FindStringIndex(literal) {
			all = append(all, span{append(s.literals, literal[:at[0]+1]), s.args, literal[at[0]+1 : at[1]]})
			s, literal = span{}, literal[at[1]:]
		}
		s.literals = append(s.literals, literal)
	}
	if shape(s.literals) != "" {
		all = append(all, s)
	}
	return all
}

func endsSentence(text string) bool { return strings.TrimRight(text, ".?!") != text }

// cover joins sentences into spans that each have a translation, preferring long ones.
func (l *Language) cover(sentences []span) (spans []span, ok bool) {
	first, length := make([]span, len(sentences)), make([]int, len(sentences)) // of the cover from each sentence to the end
	for i, s := range slices.Backward(sentences) {
		for next := i + 1; next <= min(i+together, len(sentences)); next++ {
			if next > i+1 {
				s = s.join(sentences[next-1])
			}
			if _, ok := l.lookup(s); (ok || s.isSingleArg()) && (next == len(sentences) || length[next] > 0) {
				first[i], length[i] = s, next-i
			}
		}
	}
	for i := 0; i < len(sentences); i += length[i] {
		if length[i] == 0 {
			return nil, false
		}
		spans = append(spans, first[i])
	}
	return spans, true
}

// lookup returns the catalog entry for the format of s.
func (l *Language) lookup(s span) (p pattern, ok bool) {
	c := l.catalog()
	if len(s.args) == 0 {
		if p.with, ok = c.operations[s.literals[0]]; !ok {
			p.with, ok = c.texts[s.literals[0]]
		}
		return p, ok
	}
	for _, p := range c.shapes[shape(s.literals)] {
		ok = true
		for i, verb := range p.verbs {
			ok = ok && i < len(s.args) && (verb != "%d" || strings.Trim(s.args[i].String(), "0123456789") == "")
		}
		if ok {
			return p, true
		}
	}
	return p, false
}

func (l *Language) renderSpan(s span) string {
	p, ok := l.lookup(s)
	switch {
	case !ok && s.args[0].Message != nil:
		return l.Render(s.args[0].Message)
	case len(s.args) == 0:
		return p.with
	case !ok || l.hasCloserEntry(s, p):
		return l.Translate(s.english())
	}
	said, _ := l.fill(p, s.args)
	return said
}

// hasCloserEntry reports whether another entry spells out words that s has in a text argument, as
// "Delete %d users" does for the format "Delete %s". Its grammar is better than that of p.
func (l *Language) hasCloserEntry(s span, p pattern) bool {
	if slices.ContainsFunc(s.args, func(arg phrase.Arg) bool { return arg.Message != nil }) {
		return false
	}
	text := s.english()
	if _, ok := l.lookup(span{literals: []string{text}}); ok {
		return true
	}
	return slices.ContainsFunc(l.catalog().patterns, func(other pattern) bool {
		_, ok := other.match(text)
		return ok && other.weight() > p.weight()
	})
}
