package webmail

import (
	"html"
	"html/template"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"posthouse/mailstore/access"
	"posthouse/mesh/textfit"
)

// highlighter holds the folded terms of a search.
type highlighter []string

// newHighlighter returns the terms of a query that can appear in a list.
func newHighlighter(q *access.Query) (out highlighter) {
	texts := slices.Concat(q.Text, q.Subject, q.Body)
	for _, f := range q.Fields {
		texts = append(texts, f.Value)
	}
	for _, o := range q.Or {
		out = slices.Concat(out, newHighlighter(&o[0]), newHighlighter(&o[1]))
	}
	for _, t := range texts {
		if t = access.Fold(t); t != "" {
			out = append(out, t)
		}
	}
	return out
}

// find returns the byte ranges of the terms in text, sorted by their start.
func (h highlighter) find(text string) (spans [][2]int) {
	if len(h) == 0 {
		return nil
	}
	var folded strings.Builder
	folded.Grow(len(text))
	offsets := make([]int, 0, len(text)+1) // for each byte of folded, its offset in text
	for i, r := range text {
		if r < utf8.RuneSelf {
			folded.WriteByte(byte(unicode.ToLower(r)))
			offsets = append(offsets, i)
			continue
		}
		f := access.Fold(string(r))
		folded.WriteString(f)
		for range len(f) {
			offsets = append(offsets, i)
		}
	}
	offsets = append(offsets, len(text))
	for _, term := range h {
		for at := 0; ; {
			i := strings.Index(folded.String()[at:], term)
			if i < 0 {
				break
			}
			begin, end := at+i, at+i+len(term)
			for end < len(offsets)-1 && offsets[end] == offsets[end-1] { // a character that folds to several
				end++
			}
			spans = append(spans, [2]int{offsets[begin], offsets[end]})
			at = end
		}
	}
	slices.SortFunc(spans, func(a, b [2]int) int { return a[0] - b[0] })
	return spans
}

// html escapes text and wraps the terms in mark elements.
func (h highlighter) html(text string) template.HTML {
	var b strings.Builder
	at := 0
	for _, p := range h.find(text) {
		if p[0] < at { // overlaps the previous range
			continue
		}
		b.WriteString(html.EscapeString(text[at:p[0]]) + "<mark>" + html.EscapeString(text[p[0]:p[1]]) + "</mark>")
		at = p[1]
	}
	b.WriteString(html.EscapeString(text[at:]))
	return template.HTML(b.String())
}

// excerpt returns at most maxChars characters of text, including the first match.
func (h highlighter) excerpt(text string, maxChars int) string {
	chars, prefix := []rune(text), ""
	if spans := h.find(text); len(spans) > 0 {
		const contextChars = 16 // shown before the match
		if at := len([]rune(text[:spans[0][0]])); at > 2*contextChars {
			chars, prefix = chars[at-contextChars:], "…"
			if i := slices.Index(chars[:contextChars], ' '); i >= 0 {
				chars = chars[i+1:]
			}
		}
	}
	return prefix + textfit.Shorten(string(chars), maxChars)
}
