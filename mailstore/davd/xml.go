package davd

import (
	"encoding/xml"
	"errors"
	"io"
	"maps"
	"net/url"
	"slices"
	"strings"
	"unicode"
)

// The namespaces of WebDAV, CalDAV, CardDAV, Apple's Calendar Server and Apple's iCal.
const (
	nsDAV      = "DAV:"
	nsCalDAV   = "urn:ietf:params:xml:ns:caldav"
	nsCardDAV  = "urn:ietf:params:xml:ns:carddav"
	nsServer   = "http://calendarserver.org/ns/"
	nsICal     = "http://apple.com/ns/ical/"
	namespaces = ` xmlns:d="DAV:" xmlns:c="` + nsCalDAV + `" xmlns:a="` + nsCardDAV + `" xmlns:s="` + nsServer + `" xmlns:i="` + nsICal + `"`
)

// The reserved namespaces, for which no prefix may be declared (Namespaces in XML 1.0 section 3).
const (
	nsXML   = "http://www.w3.org/XML/1998/namespace"
	nsXMLNS = "http://www.w3.org/2000/xmlns/"
)

var prefixes = map[string]string{nsDAV: "d", nsCalDAV: "c", nsCardDAV: "a", nsServer: "s", nsICal: "i", nsXML: "xml"}

// Bounds of a request's XML.
const (
	maxXML      = 4 << 20 // bytes: a multiget of some 30,000 objects
	maxElements = 100_000
	maxDepth    = 32
)

// element is a part of a request's XML.
type element struct {
	xml.Name
	attrs map[string]string
	text  string
	kids  []*element
}

var errXML = errors.New("the XML is not accepted")

// parseXML reads a request's body; nil for an empty one.
func parseXML(r io.Reader) (*element, error) {
	limited := &io.LimitedReader{R: r, N: maxXML + 1}
	d := xml.NewDecoder(limited)
	top := &element{}
	open, n := []*element{top}, 0
	for {
		t, err := d.Token()
		if limited.N == 0 {
			return nil, xmlOverLimit(maxXML, "bytes")
		}
		if err == io.EOF && len(open) == 1 {
			break
		}
		if err != nil {
			return nil, err
		}
		in := open[len(open)-1]
		switch t := t.(type) {
		case xml.Directive: // a DOCTYPE could define entities
			return nil, errXML
		case xml.StartElement:
			if n++; n > maxElements {
				return nil, xmlOverLimit(maxElements, "XML elements")
			}
			if len(open) > maxDepth {
				return nil, xmlOverLimit(maxDepth, "levels of XML")
			}
			if !isLocalName(t.Name.Local) || t.Name.Space == nsXMLNS { // a response could not repeat it
				return nil, errXML
			}
			e := &element{Name: t.Name, attrs: map[string]string{}}
			for _, a := range t.Attr {
				if a.Name.Space != "xmlns" && a.Name.Local != "xmlns" && isLocalName(a.Name.Local) {
					e.attrs[a.Name.Local] = a.Value
				}
			}
			in.kids = append(in.kids, e)
			open = append(open, e)
		case xml.EndElement:
			open = open[:len(open)-1]
		case xml.CharData:
			in.text += string(t)
		}
	}
	switch len(top.kids) {
	case 0:
		return nil, nil
	case 1:
		return top.kids[0], nil
	}
	return nil, errXML
}

// isLocalName reports whether a part of a decoded name is valid by itself. encoding/xml checks only the whole, so it accepts "d:1".
func isLocalName(name string) bool {
	if name == "" || strings.Contains(name, ":") {
		return false
	}
	if first := rune(name[0]); first <= unicode.MaxASCII {
		return unicode.IsLetter(first) || first == '_'
	}
	return xml.Unmarshal([]byte("<"+name+"/>"), new(struct{})) == nil
}

// kid returns the first child of that name; a nil element has none.
func (e *element) kid(space, local string) *element {
	if e != nil {
		for _, k := range e.kids {
			if k.Space == space && k.Local == local {
				return k
			}
		}
	}
	return nil
}

func (e *element) all(space, local string) (out []*element) {
	if e != nil {
		for _, k := range e.kids {
			if k.Space == space && k.Local == local {
				out = append(out, k)
			}
		}
	}
	return out
}

func (e *element) is(space, local string) bool { return e.Space == space && e.Local == local }

var escaper = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", `"`, "&#34;", "\r", "&#13;")

// escape encodes any bytes as text or as an attribute's value.
func escape(s string) string { return escaper.Replace(replaceForbidden(s)) }

// replaceForbidden replaces invalid UTF-8, and the characters that XML cannot hold even as references (XML 1.0 section 2.2).
func replaceForbidden(s string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r < ' ' && !strings.ContainsRune("\t\r\n", r):
			return ' '
		case r == 0xfffe || r == 0xffff:
			return unicode.ReplacementChar
		}
		return r
	}, s)
}

// repairXML encodes inner XML again that was stored or comes from another office. What cannot be parsed becomes text.
func repairXML(inner string) string {
	e, err := parseXML(strings.NewReader("<d:prop" + namespaces + ">" + replaceForbidden(inner) + "</d:prop>"))
	if err != nil {
		return escape(inner)
	}
	return e.inner()
}

// tag writes an element around inner XML.
func tag(n xml.Name, inner string) string {
	open, end := tagOf(n)
	return "<" + open + ">" + inner + "</" + end + ">"
}

// inner encodes the content that a client stored in a property.
func (e *element) inner() string {
	if len(e.kids) == 0 {
		return escape(e.text)
	}
	var b strings.Builder
	for _, k := range e.kids {
		open, end := tagOf(k.Name)
		b.WriteString("<" + open)
		for _, a := range slices.Sorted(maps.Keys(k.attrs)) {
			b.WriteString(" " + a + `="` + escape(k.attrs[a]) + `"`)
		}
		b.WriteString(">" + k.inner() + "</" + end + ">")
	}
	return b.String()
}

func tagOf(n xml.Name) (open, end string) {
	if p, ok := prefixes[n.Space]; ok {
		return p + ":" + n.Local, p + ":" + n.Local
	}
	if n.Space == "" { // a prefix cannot stand for no namespace
		return n.Local, n.Local
	}
	return "x:" + n.Local + ` xmlns:x="` + escape(n.Space) + `"`, "x:" + n.Local
}

func href(path string) string {
	return "<d:href>" + escape((&url.URL{Path: path}).EscapedPath()) + "</d:href>"
}

// empties writes empty elements, each inside outer.
func empties(outer string, names ...string) string {
	var b strings.Builder
	for _, n := range names {
		b.WriteString("<" + outer + "><" + n + "/></" + outer + ">")
	}
	return b.String()
}
