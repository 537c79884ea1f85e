package ical

import (
	"bytes"
	"slices"
	"strings"
	"unicode"
)

// softBreaks are the control characters that separate words: Microsoft Office's line break and page break.
const softBreaks = "\v\f"

// proseProperties hold words. In any other property, a space could make a date unreadable or change an identifier.
var proseProperties = []string{
	"SUMMARY", "DESCRIPTION", "LOCATION", "COMMENT", "CONTACT", "CATEGORIES", "RESOURCES", "NAME",
	"FN", "N", "NICKNAME", "NOTE", "ADR", "LABEL", "ORG", "TITLE", "ROLE",
}

func isSoftBreak(r rune) bool { return r == '\v' || r == '\f' }

// isControl reports whether a content line must not contain r (RFC 5545 section 3.1).
func isControl(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f }

// dropControl drops line ends and other control characters, but leaves soft breaks to replaceSoftBreaks.
func dropControl(r rune) rune {
	if isControl(r) && !isSoftBreak(r) {
		return -1
	}
	return r
}

// replaceSoftBreaks turns the soft breaks between the words of an unfolded line into spaces, and drops the others.
func replaceSoftBreaks(line string) string {
	if !strings.Contains(line, "\v") && !strings.Contains(line, "\f") {
		return line
	}
	join := func(s, separator string) string { return strings.Join(strings.FieldsFunc(s, isSoftBreak), separator) }

	head, value, hasValue := strings.Cut(line, ":")
	head = join(head, "")
	name, _, _ := strings.Cut(strings.ToUpper(head), ";")
	name = name[strings.LastIndexByte(name, '.')+1:] // without a contact's group

	isProse := slices.Contains(proseProperties, name) || strings.HasPrefix(name, "X-")
	if !hasValue || !isProse {
		return join(line, "")
	}
	return head + ":" + join(value, " ")
}

// WithoutControls returns calendar or contact data with its control characters resolved as Parse does. Data that has none
// is returned unchanged.
func WithoutControls(data []byte) []byte {
	isStray := func(b byte) bool { return isControl(rune(b)) && b != '\r' && b != '\n' }
	if !slices.ContainsFunc(data, isStray) {
		return data
	}

	var out bytes.Buffer
	for line := range unfolded(Clean(data)) {
		if line != "" {
			fold(&out, line)
		}
	}
	return out.Bytes()
}

// CleanText returns another program's text trimmed, as valid UTF-8, with LF line ends and no other control characters but tabs.
func CleanText(text string) string {
	return strings.TrimSpace(strings.Map(func(r rune) rune {
		switch {
		case isSoftBreak(r):
			return '\n'
		case unicode.IsControl(r) && r != '\n' && r != '\t':
			return -1
		}
		return r
	}, text))
}
