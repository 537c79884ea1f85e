// Package debversion orders the versions of Debian packages, such as Posthouse and the kernel.
package debversion

import "pault.ag/go/debian/version"

// Compare orders versions as Debian does (deb-version(7)). Text that is not a valid version, such as a kernel release that
// ends in x86_64, is compared as an upstream version.
func Compare(a, b string) int { return version.Compare(parse(a), parse(b)) }

func parse(text string) version.Version {
	v, err := version.Parse(text)
	if err != nil {
		return version.Version{Version: text}
	}
	return v
}
