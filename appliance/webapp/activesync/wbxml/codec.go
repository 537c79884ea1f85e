package wbxml

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
)

// Limits of Decode. The caller limits the number of bytes.
const (
	MaxDepth    = 32
	MaxElements = 200_000
)

// header is WBXML 1.3, an unknown document type, UTF-8 and an empty string table.
const header = "\x03\x01\x6a\x00"

// Global tokens, and the bits of a tag (WBXML 1.3 sections 5.8.2 and 7.1).
const (
	switchPage    = 0x00
	end           = 0x01
	inlineString  = 0x03
	opaqueData    = 0xc3
	tagBits       = 0x3f
	hasContent    = 0x40
	hasAttributes = 0x80
)

// ErrInvalid is wrapped by every error of Decode.
var ErrInvalid = errors.New("invalid WBXML")

var errTruncated = fmt.Errorf("%w: the document is truncated", ErrInvalid)

type decoder struct {
	rest     string
	page     byte
	elements int
}

// Decode parses a document. It leaves out the elements whose tags it does not know. Values share the document's memory.
func Decode(document string) (*Node, error) {
	if len(document) < len(header) || document[1:len(header)] != header[1:] {
		return nil, fmt.Errorf("%w: unsupported header", ErrInvalid)
	}
	d := &decoder{rest: document[len(header):]}
	top := &Node{}
	if err := d.readContent(top, 0); err != nil {
		return nil, err
	}
	if len(top.Children) != 1 || top.Value != "" {
		return nil, fmt.Errorf("%w: exactly one known root element is required", ErrInvalid)
	}
	return top.Children[0], nil
}

func (d *decoder) readByte() (byte, error) {
	if d.rest == "" {
		return 0, errTruncated
	}
	b := d.rest[0]
	d.rest = d.rest[1:]
	return b, nil
}

// readContent reads up to the end of an element or, at depth 0, of the document.
func (d *decoder) readContent(n *Node, depth int) error {
	var texts []string
	for depth > 0 || d.rest != "" {
		b, err := d.readByte()
		if err != nil {
			return err
		}
		if b == end && depth > 0 {
			break
		}
		switch b {
		case switchPage:
			d.page, err = d.readByte()
		case inlineString, opaqueData:
			var text string
			text, err = d.readValue(b)
			texts = append(texts, text)
			n.IsOpaque = n.IsOpaque || b == opaqueData
		default:
			err = d.readElement(n, b, depth+1)
		}
		if err != nil {
			return err
		}
		if d.elements+len(texts) > MaxElements {
			return fmt.Errorf("%w: more than %d elements", ErrInvalid, MaxElements)
		}
	}
	n.Value = strings.Join(texts, "")
	return nil
}

func (d *decoder) readElement(parent *Node, tag byte, depth int) error {
	if tag&hasAttributes != 0 || tag&tagBits < firstTag {
		return fmt.Errorf("%w: unsupported token %#x", ErrInvalid, tag)
	}
	if depth > MaxDepth {
		return fmt.Errorf("%w: more than %d levels", ErrInvalid, MaxDepth)
	}
	d.elements++
	name, isKnown := namesByToken[token{d.page, tag & tagBits}]
	n := &Node{Space: name.space, Name: name.name}
	if isKnown {
		parent.Add(n)
	}
	if tag&hasContent == 0 {
		return nil
	}
	return d.readContent(n, depth)
}

func (d *decoder) readValue(kind byte) (string, error) {
	if kind == inlineString {
		text, rest, ok := strings.Cut(d.rest, "\x00")
		if !ok {
			return "", errTruncated
		}
		d.rest = rest
		return text, nil
	}
	length := 0
	for hasMore := true; hasMore; {
		b, err := d.readByte()
		length = length<<7 | int(b&0x7f)
		if err != nil || length > len(d.rest) {
			return "", errTruncated
		}
		hasMore = b&0x80 != 0
	}
	data := d.rest[:length]
	d.rest = d.rest[length:]
	return data, nil
}

type encoder struct {
	out  []byte
	page byte
}

// Encode returns the document with the given root. It fails if a tag is unknown.
func Encode(root *Node) ([]byte, error) {
	e := &encoder{out: []byte(header)}
	err := e.write(root, "")
	return e.out, err
}

func (e *encoder) write(n *Node, parentSpace string) error {
	space := cmp.Or(n.Space, parentSpace)
	t, ok := tokensByName[qualifiedName{space, n.Name}]
	if !ok {
		return fmt.Errorf("encode WBXML: unknown tag %s:%s", space, n.Name)
	}
	if t.page != e.page {
		e.out = append(e.out, switchPage, t.page)
		e.page = t.page
	}
	if n.Value == "" && len(n.Children) == 0 {
		e.out = append(e.out, t.tag)
		return nil
	}
	e.out = append(e.out, t.tag|hasContent)
	e.writeValue(n)
	for _, child := range n.Children {
		if err := e.write(child, space); err != nil {
			return err
		}
	}
	e.out = append(e.out, end)
	return nil
}

func (e *encoder) writeValue(n *Node) {
	switch {
	case n.IsOpaque:
		e.out = append(e.out, opaqueData)
		for shift := 28; shift > 0; shift -= 7 {
			if high := len(n.Value) >> shift; high > 0 {
				e.out = append(e.out, byte(high)|0x80)
			}
		}
		e.out = append(e.out, byte(len(n.Value))&0x7f)
		e.out = append(e.out, n.Value...)
	case n.Value != "":
		e.out = append(e.out, inlineString)
		e.out = append(e.out, n.Value...)
		e.out = append(e.out, 0)
	}
}
