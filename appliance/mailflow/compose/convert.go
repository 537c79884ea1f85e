package compose

import (
	"cmp"
	"html"
	"slices"
	"strconv"
	"strings"

	xhtml "golang.org/x/net/html"
)

// quoteTag opens quoted text, as mail clients mark it.
const quoteTag = `<blockquote type="cite">`

// maxQuoteLevels limits how many ">" at the start of a line count as quoting.
const maxQuoteLevels = 20

// RichText converts plain text to HTML that reads the same, with a block for each line.
func RichText(text string) string {
	var b strings.Builder
	open := 0
	for line := range strings.Lines(text) {
		level, line := CutQuoteMarks(strings.TrimRight(line, "\r\n"))
		for ; open < level; open++ {
			b.WriteString(quoteTag)
		}
		for ; open > level; open-- {
			b.WriteString("</blockquote>")
		}
		if line == "" {
			b.WriteString("<div><br></div>")
			continue
		}
		b.WriteString("<div>" + html.EscapeString(protectSpaces(line)) + "</div>")
	}
	b.WriteString(strings.Repeat("</blockquote>", open))
	return b.String()
}

// CutQuoteMarks returns the quoting level of a line, and the line without its marks.
func CutQuoteMarks(line string) (level int, rest string) {
	for level < maxQuoteLevels && strings.HasPrefix(line, ">") {
		line = strings.TrimPrefix(line[1:], " ")
		level++
	}
	return level, line
}

// protectSpaces replaces the spaces that HTML would collapse with no-break spaces.
func protectSpaces(line string) string {
	line = strings.ReplaceAll(line, "\t", "    ")
	var b strings.Builder
	space := true
	for i, r := range line {
		if space = r == ' ' && !space && i < len(line)-1; r == ' ' && !space {
			r = '\u00a0'
		}
		b.WriteRune(r)
	}
	return b.String()
}

// HasFormatting reports whether HTML contains anything that plain text cannot express.
func HasFormatting(text string) bool {
	z := xhtml.NewTokenizer(strings.NewReader(text))
	href, linkText := "", ""
	for {
		switch z.Next() {
		case xhtml.ErrorToken:
			return false
		case xhtml.TextToken:
			if href != "" {
				linkText += string(z.Text())
			}
		case xhtml.EndTagToken:
			if name, _ := z.TagName(); string(name) == "a" && href != "" && !showsTarget(linkText, href) {
				return true
			}
		case xhtml.StartTagToken, xhtml.SelfClosingTagToken:
			t := z.Token()
			if !slices.Contains([]string{"a", "blockquote", "br", "div", "p", "span"}, t.Data) {
				return true
			}
			href, linkText = "", ""
			for _, a := range t.Attr {
				if a.Key == "href" {
					href = a.Val
				} else if !slices.Contains([]string{"dir", "lang", "title", "type"}, a.Key) {
					return true
				}
			}
		}
	}
}

// showsTarget reports whether the text of a link is its URL.
func showsTarget(linkText, href string) bool {
	bare := func(s string) string {
		for _, scheme := range []string{"https://", "http://", "mailto:", "tel:"} {
			s = strings.TrimPrefix(s, scheme)
		}
		return strings.TrimRight(s, "/")
	}
	return bare(strings.TrimSpace(linkText)) == bare(href)
}

// PlainText converts HTML to plain text. Each block starts a new line, and list items and quoted lines get a
// prefix. If withLinks is set, each link's URL is added after its text, except in quotations.
func PlainText(text string, withLinks bool) string {
	z := xhtml.NewTokenizer(strings.NewReader(text))
	var w textWriter
	hidden, pre := "", false
	href, linkText := "", ""
	for {
		switch z.Next() {
		case xhtml.ErrorToken:
			w.endLine(false)
			return w.out.String()
		case xhtml.TextToken:
			if hidden == "" {
				s := string(z.Text())
				if w.write(s, pre); href != "" {
					linkText += s
				}
			}
		case xhtml.StartTagToken, xhtml.SelfClosingTagToken:
			t := z.Token()
			switch t.Data {
			case "style", "script", "title", "head":
				if hidden == "" {
					hidden = t.Data
				}
			case "body":
				hidden = ""
			case "a":
				href, linkText = "", ""
				for _, a := range t.Attr {
					if a.Key == "href" && withLinks && w.quote == 0 && !strings.HasPrefix(a.Val, "#") {
						href = a.Val
					}
				}
			case "td", "th":
				w.write(" ", false)
			case "pre":
				pre = true
				w.endLine(false)
			default:
				w.startElement(t.Data)
			}
		case xhtml.EndTagToken:
			name, _ := z.TagName()
			switch tag := string(name); tag {
			case hidden:
				hidden = ""
			case "a":
				if href != "" && !showsTarget(linkText, href) {
					w.write(" <"+href+">", false)
				}
				href = ""
			case "pre":
				pre = false
				w.endLine(false)
			default:
				w.endElement(tag)
			}
		}
	}
}

// textWriter builds plain text from HTML tokens.
type textWriter struct {
	out   strings.Builder
	line  strings.Builder // the current line
	space bool            // a space precedes the next word
	quote int             // the number of open blockquote elements
	lists []int           // for each open list, the number of its last item, or bullets
	mark  string          // the marker of the list item that is starting
	gap   bool            // an empty line precedes the next line
	begun bool            // the enclosing element already has a line
}

const (
	bullets  = -1
	maxLists = 10 // levels of indentation
)

func (w *textWriter) write(s string, pre bool) {
	for _, r := range s {
		switch {
		case pre && r == '\n':
			w.endLine(true)
		case !pre && strings.ContainsRune(" \t\r\n\f", r):
			w.space = w.line.Len() > 0
		case r == '\r', r == '\u200b':
		default:
			if w.space {
				w.line.WriteByte(' ')
				w.space = false
			}
			if r == '\u00a0' {
				r = ' '
			}
			w.line.WriteRune(r)
		}
	}
}

// endLine writes the current line; an empty one only if always is set.
func (w *textWriter) endLine(always bool) {
	line := w.line.String()
	w.line.Reset()
	w.space = false
	if line == "" && !always {
		return
	}
	quoted := strings.Repeat(">", min(w.quote, maxQuoteLevels))
	if w.gap && w.out.Len() > 0 {
		w.out.WriteString(quoted + "\n")
	}
	w.gap, w.begun = false, true
	if n := min(len(w.lists), maxLists); n > 0 {
		line = strings.Repeat("  ", n-1) + cmp.Or(w.mark, "  ") + line
		w.mark = ""
	}
	if strings.TrimSpace(line) == "" {
		line = ""
	} else if quoted != "" {
		quoted += " "
	}
	w.out.WriteString(quoted + line + "\n")
}

// startElement handles a start tag.
func (w *textWriter) startElement(tag string) {
	switch tag {
	case "br":
		w.endLine(true)
	case "p", "h1", "h2", "h3", "h4", "h5", "h6":
		w.endLine(false)
		w.gap = w.gap || w.begun
	case "blockquote":
		w.endLine(false)
		w.quote++
		w.begun = false
	case "ul", "ol":
		w.endLine(false)
		w.lists = append(w.lists, map[string]int{"ul": bullets}[tag])
	case "li":
		w.endLine(false)
		w.mark, w.begun = "- ", false
		if n := len(w.lists); n > 0 && w.lists[n-1] != bullets {
			w.lists[n-1]++
			w.mark = strconv.Itoa(w.lists[n-1]) + ". "
		}
	case "div", "tr", "table", "hr", "dt", "dd", "section", "article", "header", "footer", "center":
		w.endLine(false)
	}
}

// endElement handles an end tag.
func (w *textWriter) endElement(tag string) {
	switch tag {
	case "p", "h1", "h2", "h3", "h4", "h5", "h6":
		w.endLine(false)
		w.gap = true
	case "blockquote":
		w.endLine(false)
		w.quote = max(0, w.quote-1)
	case "ul", "ol":
		w.endLine(false)
		w.lists = w.lists[:max(0, len(w.lists)-1)]
	case "li", "div", "tr", "table", "dt", "dd", "section", "article", "header", "footer", "center":
		w.endLine(false)
	}
}
