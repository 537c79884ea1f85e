package updates

import (
	"regexp"
	"strings"
)

// maxNotesBytes is where packaging/debian/update cuts the release notes.
const maxNotesBytes = 16000

// moreNotes is the last of the release notes if they were cut.
const moreNotes = "The release's changelog lists more changes."

var markdownLink = regexp.MustCompile(`\[([^\]]*)\]\([^)]*\)`)

// releaseNotes returns the items of the news file as plain text. The update service writes that file, and only from a
// package whose signature it has verified.
func releaseNotes(text string) (notes []string) {
	isCut := len(text) >= maxNotesBytes
	if isCut {
		text = text[:strings.LastIndexByte(text[:maxNotesBytes], '\n')+1]
	}

	unmark := strings.NewReplacer("**", "", "`", "")
	for line := range strings.Lines(text) {
		plain := unmark.Replace(markdownLink.ReplaceAllString(line, "$1"))
		plain = strings.TrimSpace(strings.TrimPrefix(plain, "- "))
		switch {
		case plain == "" || strings.HasPrefix(line, "#"):
		case strings.HasPrefix(line, " ") && len(notes) > 0:
			notes[len(notes)-1] += " " + plain
		default:
			notes = append(notes, plain)
		}
	}

	if isCut {
		notes = append(notes, moreNotes)
	}
	return notes
}
