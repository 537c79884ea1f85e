// Package debversion orders the versions of Debian packages, such as Posthouse and the kernel.
package debversion

import (
	"cmp"
	"strings"
)

// Compare orders versions as Debian does (deb-version(7)): numbers by value,
// and ~ before the end.
func Compare(a, b string) int {
	for a != "" || b != "" {
		x, y := len(a)-len(strings.TrimLeft(a, "0123456789")), len(b)-len(strings.TrimLeft(b, "0123456789"))
		if x > 0 && y > 0 {
			n, m := strings.TrimLeft(a[:x], "0"), strings.TrimLeft(b[:y], "0")
			if c := cmp.Or(len(n)-len(m), strings.Compare(n, m)); c != 0 {
				return c
			}
			a, b = a[x:], b[y:]
			continue
		}
		if c := order(a) - order(b); c != 0 {
			return c
		}
		a, b = a[min(1, len(a)):], b[min(1, len(b)):]
	}
	return 0
}

// order returns the sort key of a non-numeric character: ~ comes first, then the end or a digit, letters, and the rest.
func order(s string) int {
	switch {
	case strings.HasPrefix(s, "~"):
		return -1
	case s == "" || s[0] >= '0' && s[0] <= '9':
		return 0
	case s[0] >= 'A' && s[0] <= 'Z' || s[0] >= 'a' && s[0] <= 'z':
		return int(s[0])
	}
	return int(s[0]) + 256
}
