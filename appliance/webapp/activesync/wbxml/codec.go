package wbxml

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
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

// ErrInvalid is wrapped by every error of Decode and DecodeFrom, except those of the reader.
var ErrInvalid = errors.New("invalid WBXML")

var errTruncated = fmt.Errorf("%w: the document is truncated", ErrInvalid)

type decoder struct {
	document      *io.SectionReader
	deferredNames []string
	in            *bufio.Reader
	offset        int64 // of the next byte of in
	page          byte
	elements      int
}

// span is the position of a string or byte array in a document.
type span struct{ offset, sizeBytes int64 }

// Decode parses a document. It leaves out the elements whose tags it does not know.
func Decode(document string) (*Node, error) {
	return DecodeFrom(io.NewSectionReader(strings.NewReader(document), 0, int64(len(document))))
}

// DecodeFrom is like Decode, but defers the values of the elements with the given names: they stay in the document, where only
// Node.Open and Node.Load read them. A value that consists of several strings or byte arrays is not deferred.
func DecodeFrom(document *io.SectionReader, deferredNames ...string) (*Node, error) {
	d := &decoder{
		document:      document,
		deferredNames: deferredNames,
		in:            bufio.NewReader(io.NewSectionReader(document, 0, document.Size())),
	}
	for i := range len(header) {
		b, err := d.readByte()
		if err != nil {
			return nil, err
		}
		if i > 0 && b != header[i] { // any version is accepted
			return nil, fmt.Errorf("%w: unsupported header", ErrInvalid)
		}
	}

	top := &Node{}
	if err := d.readContent(top, 0); err != nil {
		return nil, err
	}
	if len(top.Children) != 1 || top.Value != "" {
		return nil, fmt.Errorf("%w: exactly one known root element is required", ErrInvalid)
	}
	return top.Children[0], nil
}

func (d *decoder) remainingBytes() int64 { return d.document.Size() - d.offset }

func (d *decoder) readByte() (byte, error) {
	if d.remainingBytes() == 0 {
		return 0, errTruncated
	}
	d.offset++
	return d.in.ReadByte()
}

// readContent reads up to the end of an element or, at depth 0, of the document.
func (d *decoder) readContent(n *Node, depth int) error {
	var texts []span
	for depth > 0 || d.remainingBytes() > 0 {
		b, err := d.readByte()
		if err != nil {
			return err
		}
		if b == end && depth > 0 {
			break
		}
		var text span
		switch b {
		case switchPage:
			d.page, err = d.readByte()
		case inlineString:
			text, err = d.skipString()
			texts = append(texts, text)
		case opaqueData:
			text, err = d.skipOpaque()
			texts = append(texts, text)
			n.IsOpaque = true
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

	if len(texts) == 1 && slices.Contains(d.deferredNames, n.Name) {
		n.deferred = io.NewSectionReader(d.document, texts[0].offset, texts[0].sizeBytes)
		return nil
	}
	value, err := readSpans(d.document, texts)
	n.Value = value
	return err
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

func (d *decoder) skipString() (span, error) {
	start := d.offset
	for {
		text, err := d.in.ReadSlice(0)
		d.offset += int64(len(text))
		if err == io.EOF {
			return span{}, errTruncated
		}
		if !errors.Is(err, bufio.ErrBufferFull) {
			return span{start, d.offset - start - 1}, err
		}
	}
}

func (d *decoder) skipOpaque() (span, error) {
	var length int64
	for hasMore := true; hasMore; {
		b, err := d.readByte()
		if err != nil {
			return span{}, err
		}
		length = length<<7 | int64(b&0x7f)
		if length > d.remainingBytes() {
			return span{}, errTruncated
		}
		hasMore = b&0x80 != 0
	}

	data := span{d.offset, length}
	d.offset += length
	_, err := d.in.Discard(int(length))
	return data, err
}

// readSpans returns the concatenated content of spans.
func readSpans(document io.ReaderAt, spans []span) (string, error) {
	var sizeBytes int64
	for _, s := range spans {
		sizeBytes += s.sizeBytes
	}

	value := make([]byte, sizeBytes)
	rest := value
	for _, s := range spans {
		n, err := document.ReadAt(rest[:s.sizeBytes], s.offset)
		if int64(n) < s.sizeBytes {
			return "", fmt.Errorf("read WBXML value: %w", err)
		}
		rest = rest[n:]
	}
	return string(value), nil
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
