package passwords

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// MinLength is the minimum length of a new password, in characters. It is high because the sign-in
// ports are exposed to the Internet. The password forms and the installer state the same number.
const MinLength = 10

// minOwn is the number of characters that a password needs besides those that attackers try first.
const minOwn = 4

// commonWords begin or end the passwords that are tried first.
var commonWords = []string{"administrator", "changeme", "iloveyou", "password", "passwort", "posthouse", "letmein", "welcome",
	"heslo", "admin"}

// sequences are what fingers type without thinking, on English, German and Czech keyboards.
var sequences = []string{
	"01234567890", "abcdefghijklmnopqrstuvwxyz", "qwertyuiop", "qwertzuiop", "asdfghjkl", "zxcvbnm", "yxcvbnm", "1q2w3e4r5t6y7u8i9o0p",
	"1q2w3e4r5t6z7u8i9o0p",
	"qazwsxedcrfvtgb", "+ěščřžýáíé",
}

// IsWeak reports whether a password is easy to guess. Such a password consists almost entirely of
// keyboard sequences, repeated characters, common words or words from userInfo. The userInfo
// arguments are known facts about the user, such as the address and name.
func IsWeak(password string, userInfo ...string) bool {
	rest := strings.ToLower(password)
	var known []string
	for _, a := range userInfo {
		known = append(known, strings.FieldsFunc(strings.ToLower(a), func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })...)
	}
	for _, w := range append(known, commonWords...) {
		if utf8.RuneCountInString(w) >= 3 {
			rest = strings.ReplaceAll(rest, w, "")
		}
	}
	return own(rest) < minOwn
}

// own counts the characters of s that do not continue a sequence, repeat the preceding text or belong to a year.
func own(s string) (n int) {
	rs := []rune(s)
	rs = rs[:min(len(rs), 64)] // enough to tell
	for i := 0; i < len(rs); {
		if k := max(sequence(rs[i:]), repeated(rs, i), year(rs[i:])); k > 0 {
			i += k
			continue
		}
		i++
		n++
	}
	return n
}

// sequence returns how many characters at the beginning of rs are part of a sequence, in either
// direction; 0 for fewer than three.
func sequence(rs []rune) int {
	for k := len(rs); k >= 3; k-- {
		part := string(rs[:k])
		for _, s := range sequences {
			if strings.Contains(s, part) || strings.Contains(s, reversed(rs[:k])) {
				return k
			}
		}
	}
	return 0
}

func reversed(rs []rune) string {
	var b strings.Builder
	for i := len(rs) - 1; i >= 0; i-- {
		b.WriteRune(rs[i])
	}
	return b.String()
}

// repeated returns the number of characters from index i that repeat those just before it.
func repeated(rs []rune, i int) int {
	for k := min(i, len(rs)-i); k > 0; k-- {
		if string(rs[i-k:i]) == string(rs[i:i+k]) {
			return k
		}
	}
	return 0
}

func year(rs []rune) int {
	if len(rs) >= 4 && (string(rs[:2]) == "19" || string(rs[:2]) == "20") && unicode.IsDigit(rs[2]) && unicode.IsDigit(rs[3]) {
		return 4
	}
	return 0
}
