package sanitize

import (
	"slices"
	"strings"

	"github.com/tdewolff/parse/v2/css"
	"golang.org/x/net/html"

	"posthouse/appliance/mailflow/content/quoting"
)

// A browser cuts a frame into pages without regard to its lines, so a printed message is part of the
// surrounding page, in a shadow root. The parser drops html and body tags there, and these elements replace them.
var paperElements = map[string]string{"html": "mail-html", "body": "mail-body"}

const paperStyles = "mail-html,mail-body{display:block}mail-html{font:14px/1.4 " + fonts + "}mail-body{overflow-wrap:break-word}" +
	"pre{white-space:pre-wrap}img:not(td img){max-width:100%;object-fit:contain}tr:not(:has(tr)){break-inside:avoid}" +
	"blockquote[type=cite]{margin:0;padding-inline-start:12px;border-inline-start:3px solid #8fa3bf}"

// ForPaper is like Clean, but returns the content of a shadow root, with no folded quotes and no styles for
// dark mode. The text's styles can reach the root's host, so an element around the host must clip it.
func ForPaper(text string, o Options) Page {
	o.Folding = quoting.FoldNothing
	c := cleaner{options: o, isForPaper: true}
	c.run(text)
	bodyAttrs := c.bodyAttrs
	if colors := c.styleAttribute("color:" + attribute(bodyAttrs, "text") + ";background:" + attribute(bodyAttrs, "bgcolor")); colors != "" {
		style := html.Attribute{Key: "style", Val: colors + attribute(bodyAttrs, "style")}
		bodyAttrs = mergeAttributes([]html.Attribute{style}, bodyAttrs)
	}
	c.page.HTML = "<style>" + paperStyles + "</style><style>" + c.styles.String() + "</style>" +
		"<style>mail-html,mail-body{height:auto!important;min-height:0!important;overflow:visible!important}</style>" +
		"<mail-html" + formatAttributes(c.htmlAttrs) + "><mail-body" + formatAttributes(bodyAttrs) + ">" + c.out.String() +
		"</mail-body></mail-html>"
	return c.page
}

// paperSelectors rewrites the selectors for html, body and :root.
func paperSelectors(selectors []token) []token {
	selectors = slices.Clone(selectors)
	for i, t := range selectors {
		name, before := strings.ToLower(t.text), ","
		if i > 0 {
			before = selectors[i-1].text
		}
		switch {
		case t.kind != css.IdentToken:
		case name == "root" && before == ":":
			selectors[i].text = "is(" + paperElements["html"] + ")"
		case paperElements[name] != "" && strings.Trim(before, " \t\r\n\f,>+~") == "":
			selectors[i].text = paperElements[name]
		}
	}
	return selectors
}

func isDarkQuery(query string) bool {
	return strings.Contains(query, "prefers-color-scheme") && strings.Contains(query, "dark")
}
