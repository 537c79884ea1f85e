package webmail

import (
	"html"
	"html/template"
	"net/url"
	"regexp"
	"strings"

	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/mailflow/content/quoting"
	"posthouse/appliance/mailflow/content/sanitize"
)

// columnGap matches a gap between words that is too wide for prose.
var columnGap = regexp.MustCompile(`(?m)\S(?: {3,}| *\t\s*)\S`)

// hasColumns reports whether a plain text contains a table, which needs a monospaced font.
func hasColumns(text string) bool { return len(columnGap.FindAllStringIndex(text, 2)) == 2 }

// renderPlainText converts a plain text to HTML with links, quotes and a marked signature. The
// label names the control that unfolds the trailing quote.
func renderPlainText(text string, policy quoting.Policy, label string) template.HTML {
	if text == "" {
		return ""
	}
	lines := strings.Split(strings.TrimSuffix(strings.ReplaceAll(text, "\r\n", "\n"), "\n"), "\n")
	start, end := quoting.Find(lines, policy)
	var b strings.Builder
	if start < end {
		writeTextLines(&b, lines[:start])
		label = html.EscapeString(label)
		b.WriteString(`<details class="quoted"><summary title="` + label + `" aria-label="` + label + `">…</summary>`)
		writeTextLines(&b, lines[start:end])
		b.WriteString("</details>")
	}
	writeTextLines(&b, lines[end:])
	return template.HTML(b.String())
}

func writeTextLines(b *strings.Builder, lines []string) {
	openQuotes, isSignature := 0, false
	setDepth := func(depth int) {
		for ; openQuotes < depth; openQuotes++ {
			b.WriteString("<blockquote>")
		}
		for ; openQuotes > depth; openQuotes-- {
			b.WriteString("</blockquote>")
		}
	}
	for _, line := range lines {
		depth, line := compose.CutQuoteMarks(line)
		setDepth(depth)
		if depth == 0 && line == "-- " && !isSignature { // RFC 3676 section 4.3
			isSignature = true
			b.WriteString(`<span class="signature">`)
		}
		writeLinkedText(b, line)
		b.WriteByte('\n')
	}
	setDepth(0)
	if isSignature {
		b.WriteString("</span>")
	}
}

func writeLinkedText(b *strings.Builder, line string) {
	written := 0
	for l := range sanitize.TextLinks(line) {
		text, target := line[l.Start:l.End], l.URL
		if target == "" {
			target = "/webmail/write?" + url.Values{"to": {text}}.Encode()
		}
		b.WriteString(html.EscapeString(line[written:l.Start]) + `<a href="` + html.EscapeString(target) +
			`" target="_blank" rel="noopener noreferrer">` + html.EscapeString(text) + "</a>")
		written = l.End
	}
	b.WriteString(html.EscapeString(line[written:]))
}
