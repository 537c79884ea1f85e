package tracking

import (
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"posthouse/appliance/core/spelling"
)

// plain returns s in lowercase and without accents, as users type it in a search.
func plain(s string) string {
	if ascii(s) {
		return strings.ToLower(s)
	}
	var b strings.Builder
	for _, r := range norm.NFD.String(strings.ToLower(s)) {
		switch {
		case unicode.Is(unicode.Mn, r):
		case r == 'ł':
			b.WriteByte('l')
		case r == 'ø':
			b.WriteByte('o')
		case r == 'đ':
			b.WriteByte('d')
		case r == 'ß':
			b.WriteString("ss")
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

func ascii(s string) bool {
	for i := range len(s) {
		if s[i] >= 0x80 {
			return false
		}
	}
	return true
}

// SuggestAddress returns the most likely correction of a mistyped address from the known addresses,
// or "" if there is none. It allows up to two typos in the local part, or fewer if the local part
// is shorter than six bytes.
func SuggestAddress(address string, known []string) (best string) {
	local, _, _ := strings.Cut(plain(address), "@")
	most := min(2, len(local)/3)
	for _, k := range known {
		other, _, _ := strings.Cut(plain(k), "@")
		if d := spelling.Distance(local, other, most); d <= most {
			if d == 0 {
				return k
			}
			best, most = k, d-1
		}
	}
	return best
}
