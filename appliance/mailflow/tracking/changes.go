package tracking

import (
	"regexp"
	"strings"
)

// said maps the domain state's descriptions of changes to the wording for display.
var said = []struct {
	text   *regexp.Regexp
	spoken string // OFFICE is where the change was made
}{
	{regexp.MustCompile(`^promoted: .*$`), "OFFICE was promoted manually"},
	{regexp.MustCompile(`^founded the mesh with (\S+) at node (\S+)$`), "set up $1 at $2"},
	{regexp.MustCompile(`^admitted node `), "admitted "},
	{regexp.MustCompile(`^let go of node (\S+), .*$`), "$1 has left"},
	{regexp.MustCompile(`^revoked node (\S+), .* it knew the password hashes of all users$`),
		"revoked $1: if its machine was stolen, all users need new passwords"},
	{regexp.MustCompile(`^revoked node (\S+), .* it knew the password hashes of its own users$`),
		"revoked $1: if its machine was stolen, the users hosted there need new passwords"},
	{regexp.MustCompile(`^revoked node `), "revoked "},
	{regexp.MustCompile(`^replaced node (\S+) by (\S+), .*$`), "reassigned the users of $1 to $2"},
	{regexp.MustCompile(`^changed node `), "changed office "},
	{regexp.MustCompile(`^changed office name (\S+) in the settings$`), "changed the name of $1"},
	{regexp.MustCompile(`^changed firststeps .* in the settings$`), "updated the Getting started checklist"},
}

// DescribeChange rewords the stored description of a configuration change for display; office is
// the office where the change was made. The stored text itself cannot be reworded, because all
// offices must store the same text regardless of the version they run.
func DescribeChange(text, office string) string {
	for _, s := range said {
		if s.text.MatchString(text) {
			return s.text.ReplaceAllString(text, strings.ReplaceAll(s.spoken, "OFFICE", office))
		}
	}
	return text
}
