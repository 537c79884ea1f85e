package ui

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"iter"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/net/html"
)

// editFormStart begins the tag of an edit form. The attribute's value is the URL of a page that shows the form, with a
// fragment if the page has several forms with the same action. Templates escape "<", so no data can contain the string.
const editFormStart = `<form data-edit-url=`

// editForm is a parsed edit form.
type editForm struct {
	start, end  int // the form's position in the page
	node        *html.Node
	action, url string
	isCoupled   bool     // data-coupled: the fields make sense only together, such as a server and its password
	names       []string // in page order
	fields      map[string]*formField
}

// formField describes the controls that share a name.
type formField struct {
	controls  []*html.Node
	values    []string // what a browser submits if the user changes nothing
	isHidden  bool
	separator string // joins the entries of a field with the attribute data-list; "" for other fields
	label     string
	display   string // the value as the user reads it, if it fits on one line
}

// editForms yields the edit forms of a rendered page.
func editForms(page []byte) iter.Seq[*editForm] {
	return func(yield func(*editForm) bool) {
		for at := 0; ; {
			before, rest, isFound := bytes.Cut(page[at:], []byte(editFormStart))
			content, _, isClosed := bytes.Cut(rest, []byte("</form>"))
			if !isFound || !isClosed {
				return
			}
			f := &editForm{start: at + len(before), fields: map[string]*formField{}}
			f.end = f.start + len(editFormStart) + len(content) + len("</form>")
			document, err := html.Parse(bytes.NewReader(page[f.start:f.end]))
			if err != nil {
				return
			}
			for n := range document.Descendants() {
				f.add(n)
			}
			if at = f.end; !yield(f) {
				return
			}
		}
	}
}

func (f *editForm) add(n *html.Node) {
	if isElement(n, "form") {
		f.node, f.action, f.url, f.isCoupled = n, attr(n, "action"), attr(n, "data-edit-url"), hasAttr(n, "data-coupled")
	}
	name := attr(n, "name")
	if !isElement(n, "input", "select", "textarea") || name == "" || name == shownField || hasAttr(n, "disabled") {
		return
	}
	field := f.fields[name]
	if field == nil {
		field = &formField{isHidden: attr(n, "type") == "hidden", label: cmp.Or(labelOf(n), name), values: []string{}}
		f.fields[name], f.names = field, append(f.names, name)
	}
	field.controls = append(field.controls, n)
	switch {
	case isCheckable(n):
		if hasAttr(n, "checked") {
			field.values = append(field.values, attr(n, "value"))
		}
	case n.Data == "select":
		if all := optionsOf(n); len(all) > 0 {
			selected := all[max(0, slices.IndexFunc(all, func(o *html.Node) bool { return hasAttr(o, "selected") }))]
			field.values, field.display = append(field.values, optionValue(selected)), textOf(selected)
		}
	case n.Data == "textarea":
		field.values = append(field.values, textOf(n))
	default:
		field.values, field.display = append(field.values, attr(n, "value")), attr(n, "value")
	}
	if hasAttr(n, "data-list") {
		if field.separator = ", "; n.Data == "textarea" {
			field.separator = "\n"
		}
	}
}

// addShownValues adds shownField to each edit form of a page. If unsaved is not nil, its form gets the user's input.
func addShownValues(page []byte, unsaved *edit) []byte {
	var out bytes.Buffer
	at := 0
	for f := range editForms(page) {
		stored, markup := f, page[f.start:f.end]
		if unsaved != nil && f.action == unsaved.current.action && f.url == unsaved.current.url {
			var filled bytes.Buffer
			f.fill(unsaved.merged)
			html.Render(&filled, f.node) // writing to a buffer cannot fail
			stored, markup = unsaved.current, filled.Bytes()
		}
		shown := shownForm{URL: f.url, Values: url.Values{}}
		for name, field := range stored.fields {
			if !field.isHidden {
				shown.Values[name] = field.values
			}
		}
		encoded, _ := json.Marshal(shown) // it contains only strings
		tag, content, _ := bytes.Cut(markup, []byte(">"))
		fmt.Fprintf(&out, `%s%s><input type="hidden" name="%s" value="%s">%s`, page[at:f.start], tag, shownField,
			base64.RawURLEncoding.EncodeToString(encoded), content)
		at = f.end
	}
	return append(out.Bytes(), page[at:]...)
}

// fill puts values into the form's controls, except for passwords, and marks the form for forms.js and live.js.
func (f *editForm) fill(values url.Values) {
	setAttr(f.node, "data-typed", "", true)
	for name, field := range f.fields {
		for _, n := range field.controls {
			switch {
			case field.isHidden || attr(n, "type") == "password":
			case isCheckable(n):
				setAttr(n, "checked", "", slices.Contains(values[name], attr(n, "value")))
			case n.Data == "select":
				for _, o := range optionsOf(n) {
					setAttr(o, "selected", "", optionValue(o) == values.Get(name))
				}
			case n.Data == "textarea":
				if n.FirstChild == nil {
					n.AppendChild(&html.Node{Type: html.TextNode})
				}
				n.FirstChild.Data = strings.ReplaceAll(values.Get(name), "\r\n", "\n")
			default:
				setAttr(n, "value", values.Get(name), true)
			}
		}
	}
}

// labelOf returns the name of a control's group, or else the text with which its label begins.
func labelOf(control *html.Node) (label string) {
	for n := range control.Ancestors() {
		if attr(n, "role") == "group" {
			return attr(n, "aria-label")
		}
		for child := range n.ChildNodes() {
			if isElement(n, "label") && label == "" && child.Type == html.TextNode {
				label = strings.TrimSpace(child.Data)
			}
		}
	}
	return label
}

func optionsOf(list *html.Node) []*html.Node {
	return slices.DeleteFunc(slices.Collect(list.Descendants()), func(n *html.Node) bool { return !isElement(n, "option") })
}

func optionValue(option *html.Node) string {
	if hasAttr(option, "value") {
		return attr(option, "value")
	}
	return textOf(option)
}

// textOf returns the content of an element that can contain only text.
func textOf(n *html.Node) string {
	if n.FirstChild == nil {
		return ""
	}
	return n.FirstChild.Data
}

func isElement(n *html.Node, tags ...string) bool {
	return n.Type == html.ElementNode && slices.Contains(tags, n.Data)
}

func isCheckable(n *html.Node) bool {
	return attr(n, "type") == "checkbox" || attr(n, "type") == "radio"
}

func hasAttr(n *html.Node, key string) bool {
	return slices.ContainsFunc(n.Attr, func(a html.Attribute) bool { return a.Key == key })
}

func attr(n *html.Node, key string) string {
	for _, a := range n.Attr {
		if a.Key == key {
			return a.Val
		}
	}
	return ""
}

// setAttr sets an attribute or, unless isPresent, removes it.
func setAttr(n *html.Node, key, value string, isPresent bool) {
	if n.Attr = slices.DeleteFunc(n.Attr, func(a html.Attribute) bool { return a.Key == key }); isPresent {
		n.Attr = append(n.Attr, html.Attribute{Key: key, Val: value})
	}
}
