package updates

import (
	"strings"

	"posthouse/appliance/core/debversion"
)

// isOlder reports whether b is known to be a later version than a. Up to release 1.3, a program that was not built
// as a package has only a commit as its version, which counts as older than any version with a number.
func isOlder(a, b string) bool {
	hasNumber := func(version string) bool { return strings.Contains(version, ".") }
	if !hasNumber(a) || !hasNumber(b) {
		return hasNumber(b)
	}
	return debversion.Compare(a, b) < 0
}
