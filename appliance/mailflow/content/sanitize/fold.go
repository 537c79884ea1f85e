package sanitize

import (
	"regexp"
	"slices"
	"strings"

	"golang.org/x/net/html"

	"posthouse/appliance/mailflow/content/quoting"
)

const (
	// maxOwnTextBytes limits how much of the author's text is searched for hints about the quote.
	maxOwnTextBytes = 16 << 10
	// quoteHeadBytes is how much of a quote is searched for the notice of a forward.
	quoteHeadBytes = 60
)

// The control looks the same whatever styles the message has.
const (
	detailsStyle = "all:revert!important"
	summaryStyle = "all:revert!important;display:block!important;width:36px!important;margin:8px 0!important;border-radius:12px!important;" +
		"font:700 15px/24px sans-serif!important;text-align:center!important;cursor:pointer!important;background:#8883!important"
)

// folder follows the output to find the quote at its end; see package quoting. The fold is a range
// of sibling nodes, so that wrapping it in a details element changes no other nesting.
type folder struct {
	lines       int  // nonblank lines and images so far
	isMidLine   bool // the current line is counted
	hasOwnText  bool // before the last line
	lastOwnLine string
	ownText     strings.Builder

	quotes, signatures int       // open elements of these kinds
	attribution        *position // of the last element that introduces a quote
	isBelowHeader      bool      // all the rest is quoted
	candidate          *candidate
}

// position is a place in the output at which a fold can start.
type position struct {
	offset int // bytes
	depth  int // open elements
	lines  int // folder.lines
}

// candidate is a quote that none of the author's text has followed so far.
type candidate struct {
	position
	end       int  // offset
	isPending bool // quoted content follows end
	isClosed  bool // the parent element has ended
	isAllowed bool
	head      string
}

// foldState is the folder's record of an open element.
type foldState struct {
	start                position
	isQuote, isSignature bool
}

var (
	// wrappers are the elements that a fold includes if it starts at their beginning.
	wrappers = set("div span font section")
	// foldParents are the elements in which a details element may be placed.
	foldParents = set("div span font section article main center td")
	// outlookRule matches the style of the header that Outlook for Windows puts above a quote.
	outlookRule = regexp.MustCompile(`(?i)^border: ?none; ?border-top: ?solid #(?:e1e1e1|b5c4df) 1(?:\.0)?pt; ?padding: ?3(?:\.0)?pt 0`)
)

// trackStart must be called before a start tag is written.
func (c *cleaner) trackStart(t *html.Token) foldState {
	if c.options.Folding == quoting.FoldNothing {
		return foldState{}
	}
	f := &c.fold
	state := foldState{start: position{c.out.Len(), len(c.open), f.lines}}
	f.isMidLine = f.isMidLine && !blocks[t.Data]
	if f.quotes > 0 || f.isBelowHeader {
		return state
	}
	classes, id := strings.Fields(attribute(t.Attr, "class")), attribute(t.Attr, "id")
	hasClass := func(names ...string) bool {
		return slices.ContainsFunc(classes, func(class string) bool { return slices.Contains(names, class) })
	}
	switch {
	case t.Data == "blockquote" && (attribute(t.Attr, "type") == "cite" || hasClass("gmail_quote", "protonmail_quote")),
		hasClass("yahoo_quoted"):
		state.isQuote = true
		f.quotes++
		c.startCandidate(state.start)
	case t.Data == "div" && (id == "divRplyFwdMsg" || id == "appendonsend" || id == "mail-editor-reference-message-container" ||
		outlookRule.MatchString(attribute(t.Attr, "style"))):
		f.isBelowHeader, f.candidate = true, nil
		c.startCandidate(state.start)
		f.candidate.isAllowed = f.candidate.isAllowed && c.options.Folding == quoting.FoldAll && !quoting.PointsBelow(f.ownText.String())
	case hasClass("gmail_attr", "moz-cite-prefix"):
		start := c.includeWrappers(state.start)
		f.attribution = &start
	case hasClass("moz-signature", "gmail_signature", "gmail_signature_prefix"):
		state.isSignature = true
		f.signatures++
	}
	return state
}

// includeWrappers moves p before the open wrappers that have no content yet.
func (c *cleaner) includeWrappers(p position) position {
	for p.depth > 0 && wrappers[c.open[p.depth-1].name] && c.open[p.depth-1].start.lines == p.lines {
		p = c.open[p.depth-1].start
	}
	return p
}

func (c *cleaner) startCandidate(p position) {
	f := &c.fold
	if f.candidate != nil {
		return // the quote continues
	}
	endsWithColon := strings.HasSuffix(f.lastOwnLine, ":")
	p = c.includeWrappers(p)
	// Thunderbird users sometimes type into the attribution, which then has more than one line.
	if f.attribution != nil && f.attribution.lines == f.lines-1 && endsWithColon {
		p = *f.attribution
	}
	f.candidate = &candidate{
		position:  p,
		isAllowed: (f.hasOwnText || f.lastOwnLine != "" && !endsWithColon) && (p.depth == 0 || foldParents[c.open[p.depth-1].name]),
	}
}

// trackContent must be called after text is written.
func (c *cleaner) trackContent(text string) {
	if c.options.Folding == quoting.FoldNothing {
		return
	}
	f := &c.fold
	if text = strings.TrimSpace(text); text == "" {
		return
	}
	isNewLine := !f.isMidLine
	if f.isMidLine = true; isNewLine {
		f.lines++
	}
	switch {
	case f.quotes > 0 || f.isBelowHeader:
		if q := f.candidate; len(q.head) < quoteHeadBytes {
			q.head += text[:min(len(text), quoteHeadBytes)] + " "
		}
		f.candidate.isPending = true
		c.extendCandidate()
	case f.signatures == 0 || f.candidate == nil:
		f.hasOwnText = f.hasOwnText || isNewLine && f.lastOwnLine != ""
		f.candidate, f.lastOwnLine = nil, text
		if f.ownText.Len() < maxOwnTextBytes {
			f.ownText.WriteString(text[:min(len(text), maxOwnTextBytes)] + " ")
		}
	}
}

// trackVoidElement must be called after an element without an end tag is written.
func (c *cleaner) trackVoidElement(name string) {
	switch name {
	case "img":
		c.fold.isMidLine = false
		c.trackContent("\uFFFC") // object replacement character
		fallthrough
	case "br", "hr":
		c.fold.isMidLine = false
	}
}

// trackEnd must be called after the end tag of e is written.
func (c *cleaner) trackEnd(e element) {
	f := &c.fold
	f.isMidLine = f.isMidLine && !blocks[e.name]
	if e.isQuote {
		f.quotes--
	}
	if e.isSignature {
		f.signatures--
	}
	if f.attribution != nil && len(c.open) < f.attribution.depth {
		f.attribution = nil
	}
	c.extendCandidate()
}

func (c *cleaner) extendCandidate() {
	switch q := c.fold.candidate; {
	case q == nil || q.isClosed:
	case len(c.open) < q.depth:
		q.isClosed = true
	case len(c.open) == q.depth && q.isPending:
		q.end, q.isPending = c.out.Len(), false
	}
}

// foldedBody returns the output with its trailing quote folded.
func (c *cleaner) foldedBody() string {
	body, q := c.out.String(), c.fold.candidate
	if q == nil || !q.isAllowed || q.end <= q.offset || quoting.AnnouncesForward(c.fold.ownText.String()+q.head) {
		return body
	}
	label := html.EscapeString(c.options.FoldLabel)
	return body[:q.offset] + `<details style="` + detailsStyle + `"><summary style="` + summaryStyle + `" title="` + label +
		`" aria-label="` + label + `">…</summary>` + body[q.offset:q.end] + "</details>" + body[q.end:]
}
