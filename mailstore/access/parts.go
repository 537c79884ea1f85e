package access

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"posthouse/mailstore"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/mime/display"
	"posthouse/transport"
)

// Part is one MIME part of a message.
type Part struct {
	// Number identifies the part for Mail.Open and Mail.Text, such as "2.1" (RFC 9051 section
	// 6.4.5.1). It is "" for a multipart that forms the whole body of a message.
	Number  string `json:"Number"`
	Type    string `json:"Type"`    // lowercase media type, such as "text/html"
	Charset string `json:"Charset"` // as declared by the sender
	Name    string `json:"Name"`    // file name given by the sender, or ""
	// Size is the approximate decoded size in bytes.
	Size int64 `json:"Size"`
	// ContentID is the ID, without angle brackets, by which HTML refers to an inline image
	// ("cid:").
	ContentID string `json:"ContentID"`
	// Message is the envelope of an attached message.
	Message *mime.Envelope `json:"Message"`
	Parts   []Part         `json:"Parts"` // children of a multipart or an attached message

	Params      []mime.Param `json:"Params,omitempty"`      // parameters of the Content-Type field
	Disposition string       `json:"Disposition,omitempty"` // lowercase, such as "attachment"
	Encoding    string       `json:"Encoding,omitempty"`    // uppercase transfer encoding
	// Start is the byte offset in the raw message at which the part's encoded body begins.
	Start int64 `json:"Start,omitempty"`
	// End is the byte offset in the raw message just past the part's encoded body.
	End int64 `json:"End,omitempty"`
	// IsCut is set on the root part if the message exceeds a parsing limit of package mime, so its
	// structure is incomplete.
	IsCut bool `json:"Cut,omitempty"`
}

// newPart converts a parsed part and its children. The number is that of p, or "" for the body of
// a message; the children are numbered below prefix.
func newPart(p *mime.Part, number, prefix string) Part {
	join := func(n int) string { return strings.TrimPrefix(prefix+"."+strconv.Itoa(n), ".") }
	if number == "" && (p.Type != "multipart" || len(p.Children) == 0) {
		number = join(1) // RFC 9051 section 6.4.5.1: a message without parts is its own part 1
	}
	out := Part{
		Number: number, Type: p.Type + "/" + p.Subtype, Charset: p.Param("charset"), Name: p.Filename(), Size: p.DecodedSize(),
		ContentID: strings.Trim(p.ID, "<> "), Message: p.Envelope,
		Params: p.Params, Disposition: p.Disposition, Encoding: p.Encoding, Start: p.Body, End: p.End,
	}
	if p.IsMessage() {
		for _, c := range p.Children {
			out.Parts = append(out.Parts, newPart(c, "", number))
		}
		return out
	}
	for i, c := range p.Children {
		n := join(i + 1)
		out.Parts = append(out.Parts, newPart(c, n, n))
	}
	return out
}

// Tree converts the part and its children to a tree of mime.Part values.
func (p *Part) Tree() *mime.Part {
	out := &mime.Part{
		Params: p.Params, Disposition: p.Disposition, Encoding: p.Encoding, Body: p.Start, End: p.End, ID: p.ContentID, Envelope: p.Message,
	}
	out.Type, out.Subtype, _ = strings.Cut(p.Type, "/")
	if p.Name != "" {
		out.DispParams = []mime.Param{{Name: "filename", Value: p.Name}}
	}
	for i := range p.Parts {
		out.Children = append(out.Children, p.Parts[i].Tree())
	}
	return out
}

// hasAttachments reports whether a message has a part that its body does not display.
func hasAttachments(msg *mailstore.Message) bool {
	return display.HasAttachments(msg.Structure, func() (display.ReaderAtCloser, error) { return msg.Body.Open() })
}

// FindPart returns the part with the given number (RFC 9051 section 6.4.5.1), or nil if there is
// none.
func FindPart(root *mime.Part, number []int) *mime.Part {
	cur, top := root, true // top: cur is the body of a message, whose part 1 may be itself
	for i, n := range number {
		if i > 0 && cur.IsMessage() && len(cur.Children) == 1 && !top {
			cur, top = cur.Children[0], true
		}
		switch {
		case cur.Type == "multipart" && len(cur.Children) > 0:
			if n < 1 || n > len(cur.Children) {
				return nil
			}
			cur = cur.Children[n-1]
		case n != 1 || !top && cur.Type != "multipart":
			return nil
		}
		top = false
	}
	return cur
}

// Body gives access to the decoded content of a MIME part. The content is decoded each time it is read.
type Body struct {
	text       io.ReaderAt // the whole message
	start, end int64
	encoding   string
	size       int64 // decoded; -1: not known yet
}

// PartBody returns the body of one part of a message, given the raw message in text and its size in
// bytes. An empty number selects the whole message. The possible errors are ErrNoPart and
// ErrUnknownEncoding.
func PartBody(root *mime.Part, text io.ReaderAt, size int64, number []int) (*Body, error) {
	b := &Body{text: text, end: size, size: size}
	if len(number) == 0 {
		return b, nil
	}
	p := FindPart(root, number)
	if p == nil {
		return nil, ErrNoPart
	}
	b.start, b.end, b.size = p.Body, p.End, p.End-p.Body
	if len(p.Children) > 0 {
		return b, nil
	}
	if _, ok := mime.Decode(p.Encoding, nil); !ok {
		return nil, ErrUnknownEncoding
	}
	switch p.Encoding {
	case "", "7BIT", "8BIT", "BINARY":
	default:
		b.encoding, b.size = p.Encoding, -1
	}
	return b, nil
}

// Size returns the decoded size in bytes. If the transfer encoding affects the size, the first call
// reads the whole body.
func (b *Body) Size() (n int64, err error) {
	if b.size < 0 {
		if n, err = io.Copy(io.Discard, b.OpenAt(0)); err != nil {
			return 0, err
		}
		b.size = n
	}
	return b.size, nil
}

// OpenAt returns a reader for the decoded body, starting at the given byte offset.
func (b *Body) OpenAt(offset int64) io.Reader {
	if b.encoding == "" {
		offset = min(offset, b.end-b.start)
		return io.NewSectionReader(b.text, b.start+offset, b.end-b.start-offset)
	}
	r, _ := mime.Decode(b.encoding, io.NewSectionReader(b.text, b.start, b.end-b.start))
	if offset > 0 {
		if _, err := io.CopyN(io.Discard, r, offset); err != nil && err != io.EOF {
			return failingReader{err}
		}
	}
	return r
}

type failingReader struct{ err error }

// Read implements io.Reader: it always returns the stored error.
func (f failingReader) Read([]byte) (int, error) { return 0, f.err }

// parseNumber parses a part number, which has no more levels than a message can have.
func parseNumber(s string) (number []int, err error) {
	if s == "" {
		return nil, nil
	}
	for level := range strings.SplitSeq(s, ".") {
		n, err := strconv.Atoi(level)
		if err != nil || n < 1 || len(number) > mime.MaxDepth {
			return nil, ErrNoPart
		}
		number = append(number, n)
	}
	return number, nil
}

// read opens a raw message.
func (m *Mailbox) read(id ID) (*folder, *mailstore.Message, transport.BodyReader, error) {
	f, err := m.folderOf(id)
	if errors.Is(err, mailstore.ErrNoFolder) {
		err = mailstore.ErrExpunged
	}
	if err != nil {
		return nil, nil, nil, err
	}
	msg, err := f.Message(id.UID)
	if err != nil {
		return nil, nil, nil, err
	}
	text, err := msg.Body.Open()
	return f, msg, text, err
}

// Message returns a message with its header and MIME structure. See Mail.Message.
func (m *Mailbox) Message(_ context.Context, id ID) (*Message, error) {
	f, msg, text, err := m.read(id)
	if err != nil {
		return nil, err
	}
	defer text.Close()
	out := f.message(msg)
	header, err := readHeader(nil, msg.Structure.Root, text)
	if err != nil {
		return nil, fmt.Errorf("read header: %w", err)
	}
	for x := range mime.Fields(header) {
		out.Header = append(out.Header, Field{string(x.Name), mime.DecodeText(x.Value)})
	}
	body := newPart(msg.Structure.Root, "", "")
	body.IsCut = msg.Structure.Cut
	out.Body = &body
	return &out, nil
}

// readHeader reads a message's header into buf, up to mime.MaxHeaderSize bytes.
func readHeader(buf []byte, root *mime.Part, text io.ReaderAt) ([]byte, error) {
	n := int(min(root.Body-root.Header, mime.MaxHeaderSize))
	if cap(buf) < n {
		buf = make([]byte, n)
	}
	buf = buf[:n]
	_, err := io.ReadFull(io.NewSectionReader(text, root.Header, int64(n)), buf)
	return buf, err
}

// Open returns the decoded body of a message part. See Mail.Open.
func (m *Mailbox) Open(_ context.Context, id ID, number string) (io.ReadSeekCloser, error) {
	path, err := parseNumber(number)
	if err != nil {
		return nil, err
	}
	_, msg, text, err := m.read(id)
	if err != nil {
		return nil, err
	}
	if _, err := PartBody(msg.Structure.Root, text, msg.Body.Size(), path); err != nil {
		text.Close()
		return nil, err
	}
	p := &mime.Part{End: msg.Body.Size()}
	if len(path) > 0 {
		p = FindPart(msg.Structure.Root, path)
	}
	return struct {
		io.ReadSeeker
		io.Closer
	}{p.Open(text), text}, nil
}

// Text returns the body of a text part as UTF-8. See Mail.Text.
func (m *Mailbox) Text(_ context.Context, id ID, number string) (io.ReadCloser, error) {
	path, err := parseNumber(number)
	if err != nil {
		return nil, err
	}
	_, msg, text, err := m.read(id)
	if err != nil {
		return nil, err
	}
	p := FindPart(msg.Structure.Root, path)
	if p == nil || p.Type != "text" {
		text.Close()
		return nil, ErrNoPart
	}
	return struct {
		io.Reader
		io.Closer
	}{p.Text(io.NewSectionReader(text, p.Body, p.End-p.Body)), text}, nil
}
