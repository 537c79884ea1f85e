package searchtext

import (
	"sync"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// Text is compared as users type it, ignoring case, accents and typography: "kralova" finds
// "Králová", and "o'dwyer" finds "O’Dwyer". The folded forms of both are compared byte by byte.

// replacement returns what users type for a lowercase character that Unicode does not decompose.
func replacement(r rune) (typed string, ok bool) {
	switch r {
	case '‘', '’', '‚', '‛', '‹', '›', '′', 'ʼ', '´':
		return "'", true
	case '“', '”', '„', '‟', '«', '»', '″':
		return `"`, true
	case '\u2010', '\u2011', '\u2012', '–', '—', '\u2015', '\u2212': // hyphens, dashes and the minus sign
		return "-", true
	case '…':
		return "...", true
	case '\u00a0', '\u2002', '\u2003', '\u2004', '\u2005', '\u2006', '\u2007', '\u2008', '\u2009', '\u200a', '\u202f', '\u205f':
		return " ", true
	case '\u00ad', '\u200b', '\u200c', '\u200d', '\u200e', '\u200f', '\u2060', '\ufeff': // soft hyphen and other invisible characters
		return "", true
	}
	typed, ok = letterReplacements[r]
	return typed, ok
}

// letterReplacements covers ligatures and letters with a stroke.
var letterReplacements = map[rune]string{
	'ł': "l", 'ø': "o", 'đ': "d", 'ħ': "h", 'ı': "i", 'ŧ': "t", 'ð': "d", 'þ': "th", 'ß': "ss", 'æ': "ae", 'œ': "oe", 'ς': "σ",
	'ﬀ': "ff", 'ﬁ': "fi", 'ﬂ': "fl", 'ﬃ': "ffi", 'ﬄ': "ffl", 'ﬅ': "st", 'ﬆ': "st",
}

// tableSize is the number of characters in foldTable: the European scripts, punctuation and the minus sign.
const tableSize = 0x2213

// firstLigature is the first character beyond foldTable that has a replacement.
const firstLigature = 'ﬀ'

var foldTable = sync.OnceValue(func() *[tableSize]string {
	t := new([tableSize]string)
	for r := range rune(tableSize) {
		for _, c := range norm.NFD.String(string(r)) {
			c = unicode.ToLower(c)
			if s, ok := replacement(c); ok {
				t[r] += s
			} else if c < 0x300 || c > 0x36f { // combining accents
				t[r] += string(c)
			}
		}
	}
	return t
})

// AppendFolded appends the folded form of s to dst.
func AppendFolded(dst, s []byte) []byte {
	at := len(dst)
	dst = append(dst, s...)
	for i, c := range dst[at:] {
		switch {
		case c >= utf8.RuneSelf:
			return appendFoldedRunes(dst[:at+i], s[i:])
		case 'A' <= c && c <= 'Z':
			dst[at+i] = c + ('a' - 'A')
		}
	}
	return dst
}

func appendFoldedRunes(dst, s []byte) []byte {
	table := foldTable()
	for i := 0; i < len(s); {
		c := s[i]
		if c < utf8.RuneSelf {
			if 'A' <= c && c <= 'Z' {
				c += 'a' - 'A'
			}
			dst = append(dst, c)
			i++
			continue
		}
		r, n := utf8.DecodeRune(s[i:])
		i += n
		if r < tableSize {
			dst = append(dst, table[r]...)
			continue
		}
		if r >= firstLigature {
			if typed, ok := replacement(r); ok {
				dst = append(dst, typed...)
				continue
			}
		}
		dst = utf8.AppendRune(dst, unicode.ToLower(r))
	}
	return dst
}

// Fold returns s in lowercase, without accents and with plain punctuation.
func Fold(s string) string { return string(AppendFolded(nil, []byte(s))) }
