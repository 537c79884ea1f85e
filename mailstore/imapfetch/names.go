package imapfetch

import (
	"cmp"
	"encoding/base64"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

var base64Names = base64.NewEncoding("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+,").WithPadding(base64.NoPadding)

// decodeName decodes a folder name from modified UTF-7 (RFC 3501 section 5.1.3), or from the raw UTF-8 or Latin-1 that some
// servers send. Invalid UTF-7 sequences are left unchanged.
func decodeName(raw string) string {
	if strings.EqualFold(raw, "INBOX") {
		return "INBOX"
	}
	if !utf8.ValidString(raw) {
		latin := make([]rune, len(raw))
		for i := range len(raw) {
			latin[i] = rune(raw[i])
		}
		return string(latin)
	}
	var b strings.Builder
	for {
		before, rest, ok := strings.Cut(raw, "&")
		b.WriteString(before)
		if !ok {
			return b.String()
		}
		code, after, ok := strings.Cut(rest, "-")
		text, good := decodeUTF16(code)
		if !ok || !good {
			b.WriteByte('&')
			raw = rest
			continue
		}
		b.WriteString(cmp.Or(text, "&"))
		raw = after
	}
}

func decodeUTF16(code string) (string, bool) {
	b, err := base64Names.DecodeString(code)
	if err != nil || len(b)%2 != 0 || strings.ContainsAny(code, "\r\n") {
		return "", false
	}
	u := make([]uint16, len(b)/2)
	for i := range u {
		u[i] = uint16(b[2*i])<<8 | uint16(b[2*i+1])
	}
	return string(utf16.Decode(u)), true
}

// nameHere converts a remote folder name to a local one with "/" as delimiter. own is the prefix of the personal namespace, such as
// "INBOX.".
func nameHere(name, own, delim string) string {
	if own != "" && len(name) > len(own) && strings.EqualFold(name[:len(own)], own) {
		name = name[len(own):]
	}
	levels := []string{name}
	if delim != "" {
		levels = strings.Split(name, delim)
	}
	for i, l := range levels {
		l = strings.Map(func(r rune) rune {
			if r < ' ' || r >= 0x7f && r < 0xa0 || strings.ContainsRune("/*%\u2028\u2029\ufffd", r) {
				return '_'
			}
			return r
		}, l)
		levels[i] = cmp.Or(l, "_")
	}
	return strings.Join(levels, "/")
}
