package sanitize

import (
	"iter"
	"regexp"
	"strings"
)

// textLinkPattern matches a web URL with any punctuation that follows it, or an email address.
var textLinkPattern = regexp.MustCompile(`(?i)(https?://|\bwww\.)[^\s<>"“”„«»\x{a0}]+|[\pL\d_][\pL\d_.+'-]*@[\pL\d_-]+(?:\.[\pL\d_-]+)+`)

// TextLink is a web URL or an email address in plain text.
type TextLink struct {
	Start, End int    // byte offsets
	URL        string // "" for an email address
}

// TextLinks returns the links in a line of plain text, in order.
func TextLinks(line string) iter.Seq[TextLink] {
	return func(yield func(TextLink) bool) {
		if !strings.ContainsAny(line, "@/") && !strings.Contains(strings.ToLower(line), "www.") { // the pattern is slow
			return
		}
		for _, m := range textLinkPattern.FindAllStringSubmatchIndex(line, -1) {
			l := TextLink{Start: m[0], End: m[1]}
			if isURL := m[2] >= 0; isURL {
				prefix := line[m[2]:m[3]]
				if l.URL = trimURL(line[l.Start:l.End]); len(l.URL) <= len(prefix) {
					continue
				}
				if l.End = l.Start + len(l.URL); strings.EqualFold(prefix, "www.") {
					l.URL = "http://" + l.URL
				}
			}
			if !yield(l) {
				return
			}
		}
	}
}

// LinkTarget returns the safe form of a link's target, or "", and the host of a web or mail link.
// A mailto link becomes composeURL followed by a query.
func LinkTarget(ref, composeURL string) (target, host string) {
	var c cleaner
	c.options.ComposeURL = composeURL
	return c.linkURL(ref)
}

// IsMisleading reports whether a link's text names a domain that the target's host does not belong to.
func IsMisleading(text, host string) bool {
	l := link{host: host}
	l.addText(text)
	return l.misleadingHost("") != ""
}

// trimURL removes the surrounding sentence from the end of a URL: everything from a closing bracket
// that the URL did not open, and final punctuation.
func trimURL(text string) string {
	var open [3]int
	for i, r := range text {
		if k := strings.IndexRune("([{", r); k >= 0 {
			open[k]++
		} else if k := strings.IndexRune(")]}", r); k >= 0 {
			if open[k]--; open[k] < 0 {
				text = text[:i]
				break
			}
		}
	}
	return strings.TrimRight(text, ".,;:!?'’‘*…。，")
}
