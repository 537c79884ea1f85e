// Package textfit fits a text into a length limit or on one line.
//
// Callers store some of the results and compare them across offices, so the result for a given input must not change.
package textfit

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

const ellipsis = "…"

// Cut returns at most maxBytes of the start of text, without splitting a character. It neither marks the cut nor repairs
// invalid UTF-8.
func Cut(text string, maxBytes int) string {
	if len(text) <= maxBytes {
		return text
	}
	end := maxBytes
	for end > 0 && !utf8.RuneStart(text[end]) {
		end--
	}
	return text[:end]
}

// Shorten returns the first maxRunes characters of text, followed by an ellipsis if there are more. Each invalid byte becomes U+FFFD.
func Shorten(text string, maxRunes int) string {
	runes := []rune(text)
	if len(runes) > maxRunes {
		return string(runes[:maxRunes]) + ellipsis
	}
	return string(runes)
}

// ShortenBytes returns text unchanged if it fits in maxBytes, and otherwise its start as valid UTF-8, followed by an ellipsis.
// The ellipsis counts toward the limit, but is returned even if its three bytes do not fit.
func ShortenBytes(text string, maxBytes int) string {
	if len(text) <= maxBytes {
		return text
	}
	end := max(0, maxBytes-len(ellipsis))
	return strings.ToValidUTF8(text[:end], "") + ellipsis
}

// Line replaces each run of white space and control characters with one space, and trims both ends. The result cannot end a
// header field. It keeps invalid UTF-8 and the formatting characters that some scripts and emoji need.
func Line(text string) string {
	isSeparator := func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }
	return strings.Join(strings.FieldsFunc(text, isSeparator), " ")
}

// PrintableLine is like Line, but also replaces all other unprintable characters, such as those that reverse the writing direction.
// It is meant for another party's error messages.
func PrintableLine(text string) string {
	isSeparator := func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }
	return strings.Join(strings.FieldsFunc(text, isSeparator), " ")
}
