package textfit

import (
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

func TestLimits(t *testing.T) {
	for _, c := range []struct {
		text                           string
		limit                          int
		cut, shortened, shortenedBytes string
	}{
		{"", 0, "", "", ""},
		{"a", 0, "", "…", "…"},
		{"abcde", 5, "abcde", "abcde", "abcde"},
		{"abcdef", 5, "abcde", "abcde…", "ab…"},
		{"žžžž", 4, "žž", "žžžž", "…"},
		{"žžžžžž", 5, "žž", "žžžžž…", "ž…"},
		{"a\xff", 5, "a\xff", "a\ufffd", "a\xff"},
		{"a\xffcdef", 5, "a\xffcde", "a\ufffdcde…", "a…"},
		{"\x80\x80\x80", 2, "", "\ufffd\ufffd…", "…"},
	} {
		if got := Cut(c.text, c.limit); got != c.cut {
			t.Errorf("Cut(%q, %d) = %q, want %q", c.text, c.limit, got, c.cut)
		}
		if got := Shorten(c.text, c.limit); got != c.shortened {
			t.Errorf("Shorten(%q, %d) = %q, want %q", c.text, c.limit, got, c.shortened)
		}
		if got := ShortenBytes(c.text, c.limit); got != c.shortenedBytes {
			t.Errorf("ShortenBytes(%q, %d) = %q, want %q", c.text, c.limit, got, c.shortenedBytes)
		}
	}
}

func TestLines(t *testing.T) {
	for _, c := range []struct{ text, line, printable string }{
		{" \t\r\n", "", ""},
		{" a\r\nBcc:  b ", "a Bcc: b", "a Bcc: b"},
		{"a\x00\x1b[2J\x7f\u009bb", "a [2J b", "a [2J b"},
		{"a\u00a0b\u2028c", "a b c", "a b c"},
		{"a\u202eb\u200dc", "a\u202eb\u200dc", "a b c"},
		{"ž\xff", "ž\xff", "ž\xff"},
	} {
		if got := Line(c.text); got != c.line {
			t.Errorf("Line(%q) = %q, want %q", c.text, got, c.line)
		}
		if got := PrintableLine(c.text); got != c.printable {
			t.Errorf("PrintableLine(%q) = %q, want %q", c.text, got, c.printable)
		}
	}
}

func FuzzFit(f *testing.F) {
	f.Add("Žluťoučký\r\n\u202ekůň", uint8(4))
	f.Add("\xc2\x00\x85\xff", uint8(1))
	f.Fuzz(func(t *testing.T, text string, size uint8) {
		limit := int(size)
		isBroken := func(result string) bool { return utf8.ValidString(text) && !utf8.ValidString(result) }
		if got := Cut(text, limit); len(got) > limit || !strings.HasPrefix(text, got) || isBroken(got) {
			t.Errorf("Cut: %q", got)
		}
		if got := Shorten(text, limit); utf8.RuneCountInString(got) > limit+1 || !utf8.ValidString(got) {
			t.Errorf("Shorten: %q", got)
		}
		if got := ShortenBytes(text, limit); len(got) > max(limit, len(ellipsis)) || isBroken(got) {
			t.Errorf("ShortenBytes: %q", got)
		}
		if got := Line(text); strings.ContainsFunc(got, unicode.IsControl) || Line(got) != got {
			t.Errorf("Line: %q", got)
		}
		if got := PrintableLine(text); strings.ContainsFunc(got, func(r rune) bool { return !unicode.IsPrint(r) }) || Line(got) != got {
			t.Errorf("PrintableLine: %q", got)
		}
	})
}
