package manual

import (
	"html/template"
	"strconv"
	"strings"
	"unicode"

	"github.com/yuin/goldmark/v2/ast"
	"github.com/yuin/goldmark/v2/extension"
	"github.com/yuin/goldmark/v2/parser"
	"github.com/yuin/goldmark/v2/renderer/html"
	"github.com/yuin/goldmark/v2/text"

	"posthouse/appliance/core/api"
)

// document is a converted page.
type document struct {
	Body     template.HTML
	Headings []heading // of the second level
}

type heading struct{ ID, Text string }

func parse(source []byte) ast.Node {
	return parser.New(parser.WithExtensions(extension.NewTableParser())).Parse(source)
}

func newRenderer() html.Renderer {
	// The Content-Security-Policy forbids style attributes.
	tables := extension.NewTableHTMLRenderer(extension.WithTableCellAlignMethod(extension.TableCellAlignAttribute))
	return html.New(html.WithExtensions(tables))
}

// convert renders a page for /help/, where the source tree is not served.
func convert(source []byte) (document, error) {
	return convertWithLinks(source, func(destination string) string {
		if strings.HasPrefix(destination, "../") {
			return ""
		}
		return servedURL(destination)
	})
}

// HTML renders a page for another place than /help/. urlOf translates the destination of each link. If it returns "",
// only the link's text remains.
func HTML(source []byte, urlOf func(destination string) string) (template.HTML, error) {
	doc, err := convertWithLinks(source, urlOf)
	return doc.Body, err
}

// convertWithLinks renders Markdown with tables. Raw HTML is left out.
func convertWithLinks(source []byte, urlOf func(destination string) string) (doc document, err error) {
	root := parse(source)
	uses := map[string]int{}
	var outside []*ast.Link
	err = ast.Walk(root, func(node ast.Node, isEntering bool) (ast.WalkStatus, error) {
		if !isEntering {
			return ast.WalkContinue, nil
		}
		switch n := node.(type) {
		case *ast.Heading:
			title := plainText(n, source)
			id := anchor(title, uses)
			n.SetAttribute("id", text.NewMultiLineValueFromString(id, text.IdentityDecoder))
			if n.Level == 2 {
				doc.Headings = append(doc.Headings, heading{id, title})
			}
		case *ast.Link:
			url := urlOf(n.Destination.Value(source))
			n.Destination = text.NewSingleLineValueFromString(url, text.IdentityDecoder)
			if url == "" {
				outside = append(outside, n)
			}
		}
		return ast.WalkContinue, nil
	})
	for _, link := range outside {
		for link.HasChildren() {
			link.Parent().InsertBefore(link, link.FirstChild())
		}
		link.Parent().RemoveChild(link)
	}
	var out strings.Builder
	if err == nil {
		err = newRenderer().Render(&out, source, root)
	}
	// Wide tables scroll, also with the keyboard. Text is escaped, so only real tags match.
	scrolling := strings.NewReplacer("<table>", `<div class="scroll" tabindex="0"><table>`, "</table>", "</table></div>")
	doc.Body = template.HTML(scrolling.Replace(out.String()))
	return doc, err
}

// servedURL translates a link between the files of the manual.
func servedURL(destination string) string {
	file, fragment, hasFragment := strings.Cut(destination, "#")
	name, isPage := strings.CutSuffix(file, ".md")
	switch {
	case file == "openapi.json":
		return api.OpenAPIPath
	case !isPage || strings.Contains(file, "/"):
		return destination
	case hasFragment:
		return prefix + name + "#" + fragment
	}
	return prefix + name
}

func plainText(node ast.Node, source []byte) string {
	switch n := node.(type) {
	case *ast.Text:
		return n.Value.Value(source)
	case *ast.CodeSpan:
		return n.Value.Value(source)
	}

	var b strings.Builder
	for child := node.FirstChild(); child != nil; child = child.NextSibling() {
		b.WriteString(plainText(child, source))
	}
	return b.String()
}

// anchor returns the ID that GitHub gives a heading, so that the same links work in both places. uses counts repeated headings.
func anchor(title string, uses map[string]int) string {
	id := strings.Map(func(r rune) rune {
		switch {
		case r == ' ':
			return '-'
		case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
			return unicode.ToLower(r)
		}
		return -1
	}, title)
	if uses[id]++; uses[id] > 1 {
		return id + "-" + strconv.Itoa(uses[id]-1)
	}
	return id
}
