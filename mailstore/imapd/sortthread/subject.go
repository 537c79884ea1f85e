package sortthread

import (
	"encoding/binary"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// appendCasemap appends the form of s whose bytes compare as i;unicode-casemap requires: each
// character is titlecased and then fully decomposed (RFC 5051 section 2).
func appendCasemap(dst []byte, s string) []byte {
	const ones = 0x0101010101010101
	for ; len(s) >= 8; s = s[8:] { // ASCII, eight bytes at a time
		w := binary.LittleEndian.Uint64([]byte(s[:8]))
		if w&(0x80*ones) != 0 {
			break
		}
		isLower := (w + (0x80-'a')*ones) &^ (w + (0x7f-'z')*ones) & (0x80 * ones) // in the top bit of each byte
		dst = binary.LittleEndian.AppendUint64(dst, w-isLower>>2)
	}
	for _, r := range s {
		if r < utf8.RuneSelf {
			if 'a' <= r && r <= 'z' {
				r -= 'a' - 'A'
			}
			dst = append(dst, byte(r))
			continue
		}
		start := len(dst)
		dst = utf8.AppendRune(dst, unicode.ToTitle(r))
		if decomposed := norm.NFKD.Properties(dst[start:]).Decomposition(); decomposed != nil {
			dst = append(dst[:start], decomposed...)
		}
	}
	return dst
}

// baseSubject removes reply and forward markers and list tags from a decoded subject, and reports
// whether there was such a marker. The step numbers are those of RFC 5256 section 2.1.
func baseSubject(subject string) (base string, isReply bool) {
	s := collapseSpace(subject) // step 1
	for {
		for { // step 2
			s = strings.TrimRight(s, " ")
			if len(s) < len("(fwd)") || !hasPrefixFold(s[len(s)-len("(fwd)"):], "(fwd)") {
				break
			}
			s, isReply = s[:len(s)-len("(fwd)")], true
		}
		// Steps 3 to 5. A run of blobs is removed at once, because rescanning it for each blob takes quadratic time.
		for {
			s = strings.TrimLeft(s, " ")
			last, rest := s, s
			for after, ok := cutBlob(rest); ok; after, ok = cutBlob(rest) {
				last, rest = rest, after
			}
			if after, ok := cutReplyMarker(rest); ok {
				s, isReply = after, true
				continue
			}
			if s = rest; s == "" {
				s = last
			}
			break
		}
		if !hasPrefixFold(s, "[fwd:") || !strings.HasSuffix(s, "]") { // step 6
			return s, isReply
		}
		s, isReply = s[len("[fwd:"):len(s)-1], true
	}
}

// collapseSpace replaces each run of whitespace with one space, except that it may drop a run at either end.
func collapseSpace(s string) string {
	if !strings.Contains(s, "\t") && !strings.Contains(s, "\r") && !strings.Contains(s, "\n") && !strings.Contains(s, "  ") {
		return s
	}
	return strings.Join(strings.FieldsFunc(s, func(r rune) bool { return r == ' ' || r == '\t' || r == '\r' || r == '\n' }), " ")
}

// cutBlob removes a leading subj-blob, such as "[list] ".
func cutBlob(s string) (rest string, ok bool) {
	if !strings.HasPrefix(s, "[") {
		return s, false
	}
	end := 1 + strings.IndexAny(s[1:], "[]")
	if s[end] != ']' {
		return s, false
	}
	return strings.TrimLeft(s[end+1:], " "), true
}

// cutReplyMarker removes a leading subj-refwd, such as "Re:" or "Fwd [2]:".
func cutReplyMarker(s string) (rest string, ok bool) {
	for _, marker := range [...]string{"re", "fwd", "fw"} {
		if hasPrefixFold(s, marker) {
			rest, _ = cutBlob(strings.TrimLeft(s[len(marker):], " "))
			return strings.CutPrefix(rest, ":")
		}
	}
	return s, false
}

func hasPrefixFold(s, prefix string) bool {
	return len(s) >= len(prefix) && strings.EqualFold(s[:len(prefix)], prefix)
}
