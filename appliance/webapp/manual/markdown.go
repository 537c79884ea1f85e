package manual

import (
	"html/template"
	"strconv"
	"strings"
	"unicode"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/text"

	"posthouse/appliance/core/api"
)

// document is a converted page.
type document struct {
	Body     template.HTML
	Headings []heading // of the second level
}

type heading struct{ ID, Text string }

func newMarkdown() goldmark.Markdown {
	// The Content-Security-Policy forbids style attributes.
	return goldmark.New(goldmark.WithExtensions(
		extension.NewTable(extension.WithTableCellAlignMethod(extension.TableCellAlignAttribute))))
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
	markdown := newMarkdown()
	root := markdown.Parser().Parse(text.NewReader(source))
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
			n.SetAttributeString("id", []byte(id))
			if n.Level == 2 {
				doc.Headings = append(doc.Headings, heading{id, title})
			}
		case *ast.Link:
			n.Destination = []byte(urlOf(string(n.Destination)))
			if len(n.Destination) == 0 {
				outside = append(outside, n)
			}
		}
		return ast.WalkContinue, nil
	})
	for _, link := range outside {
		for link.HasChildren() {
			link.Parent().InsertBefore(link.Parent(), link, link.FirstChild())
		}
		link.Parent().RemoveChild(link.Parent(), link)
	}
	var out strings.Builder
	if err == nil {
		err = markdown.Renderer().Render(&out, source, root)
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

func plainText(parent ast.Node, source []byte) string {
	var b strings.Builder
	for child := parent.FirstChild(); child != nil; child = child.NextSibling() {
		if t, ok := child.(*ast.Text); ok {
			b.Write(t.Value(source))
		} else {
			b.WriteString(plainText(child, source))
		}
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
