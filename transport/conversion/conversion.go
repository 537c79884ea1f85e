// Package conversion re-encodes messages so that any host accepts them: lines of at most 998 bytes
// (RFC 5322 section 2.1.1) and, for hosts without 8BITMIME, no bytes above 127 (RFC 6152 section
// 3). Each part keeps its content, but its transfer encoding (RFC 2045 section 6) changes to
// quoted-printable for text and base64 otherwise. Long header lines are folded.
//
// Signed parts (RFC 1847 section 2.1) and 8-bit header text are left unchanged, so callers that
// need 7-bit data must check the result. smtpout converts a message before adding DKIM signatures.
package conversion

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"mime/quotedprintable"

	"posthouse/mailstore/mime"
	"posthouse/transport"
)

// MaxLine is the maximum line length in bytes, without the CRLF.
const MaxLine = 998

// Convert returns the converted message, or b itself if nothing needs to change. The result reads from b on demand and
// holds only headers in memory. An error means that b could not be read.
func Convert(b transport.Body, sevenBit bool) (transport.Body, error) {
	r, err := b.Open()
	if err != nil {
		return nil, fmt.Errorf("open message: %w", err)
	}
	defer r.Close()
	s, err := mime.Parse(r, b.Size())
	if err != nil {
		return nil, fmt.Errorf("read message: %w", err)
	}
	p := plan{r: r, size: b.Size(), sevenBit: sevenBit}
	if err := p.part(s.Root, true); err != nil {
		return nil, fmt.Errorf("read message: %w", err)
	}
	if len(p.pieces) == 0 {
		return b, nil
	}
	p.replace(p.size, p.size)
	c := &converted{of: b, pieces: p.pieces}
	if c.size, err = io.Copy(io.Discard, &cursor{c: c, of: r}); err != nil {
		return nil, fmt.Errorf("read message: %w", err)
	}
	return c, nil
}

// piece is a section of the new message: literal text, or a range of the original that is copied or re-encoded.
type piece struct {
	text     []byte
	from, to int64
	was, is  string // old and new transfer encoding, as in mime.Part; an empty is means copy
}

// plan collects the pieces in order.
type plan struct {
	r        io.ReaderAt
	size     int64
	sevenBit bool
	pieces   []piece
	at       int64 // the original is covered up to this offset
}

// replace substitutes pieces for the range [from, to).
func (p *plan) replace(from, to int64, by ...piece) {
	if from > p.at {
		p.pieces = append(p.pieces, piece{from: p.at, to: from})
	}
	p.pieces = append(p.pieces, by...)
	p.at = to
}

// part plans a part and its children. root is set if the part starts a message.
func (p *plan) part(x *mime.Part, root bool) error {
	if x.Type == "multipart" && x.Subtype == "signed" {
		return nil
	}
	encoding := ""
	if len(x.Children) > 0 {
		if p.sevenBit && (x.Encoding == "8BIT" || x.Encoding == "BINARY") {
			encoding = "7BIT" // RFC 2045 section 6.4: it must match the converted children
		}
	} else if _, known := mime.Decode(x.Encoding, nil); known && x.Type != "multipart" && x.Type != "message" {
		eight, long, err := scanText(io.NewSectionReader(p.r, x.Body, x.End-x.Body))
		if err != nil {
			return err
		}
		if long || eight && p.sevenBit {
			if encoding = "BASE64"; x.Type == "text" && x.Encoding != "BASE64" {
				encoding = "QUOTED-PRINTABLE"
			}
		}
	}
	if n := x.Body - x.Header; n <= mime.MaxHeaderSize {
		old := make([]byte, n)
		if _, err := io.ReadFull(io.NewSectionReader(p.r, x.Header, n), old); err != nil {
			return err
		}
		if block := header(old, encoding, root); !bytes.Equal(block, old) {
			p.replace(x.Header, x.Body, piece{text: block})
		}
	} else {
		encoding = "" // the header is too large to declare a new one
	}
	if len(x.Children) == 0 && encoding != "" {
		p.replace(x.Body, x.End, piece{from: x.Body, to: x.End, was: x.Encoding, is: encoding})
		if encoding == "BASE64" && x.End == p.size {
			p.replace(x.End, x.End, piece{text: []byte("\r\n")})
		}
	}
	for _, child := range x.Children {
		if err := p.part(child, x.IsMessage()); err != nil {
			return err
		}
	}
	return nil
}

// scanText reports whether a text has bytes above 127, and whether it has overlong lines.
func scanText(r io.Reader) (eight, long bool, err error) {
	buf, length := make([]byte, 32<<10), 0
	for {
		n, err := r.Read(buf)
		for _, c := range buf[:n] {
			eight = eight || c >= 0x80
			if c == '\n' {
				length = 0
			} else if c != '\r' {
				length++
			}
			long = long || length > MaxLine
		}
		if err == io.EOF {
			return eight, long, nil
		}
		if err != nil {
			return false, false, err
		}
	}
}

// header returns a header block with long lines folded and, unless encoding is "", with that transfer encoding.
func header(block []byte, encoding string, root bool) []byte {
	var out []byte
	at, version := 0, false
	for f := range mime.Fields(block) {
		out = append(out, block[at:f.Start]...)
		at = f.End
		version = version || f.Is("MIME-Version")
		if encoding == "" || !f.Is("Content-Transfer-Encoding") {
			out = fold(out, block[f.Start:f.End])
		}
	}
	if encoding == "" {
		return append(out, block[at:]...)
	}
	if root && !version {
		out = append(out, "MIME-Version: 1.0\r\n"...) // the next field has no effect without it
	}
	out = append(out, "Content-Transfer-Encoding: "+string(bytes.ToLower([]byte(encoding)))+"\r\n"...)
	if at == len(block) { // the body began without an empty line
		return append(out, "\r\n"...)
	}
	return append(out, block[at:]...)
}

// fold appends a field, folding overlong lines before white space (RFC 5322 section 2.2.3). A line without white space
// is unchanged.
func fold(out, field []byte) []byte {
	for line := range bytes.Lines(field) {
		for len(bytes.TrimRight(line, "\r\n")) > MaxLine {
			i := MaxLine
			for i > 0 && (!blank(line[i]) || blank(line[i-1]) || line[i-1] == ':') {
				i--
			}
			if i == 0 || len(bytes.TrimSpace(line[i:])) == 0 {
				break
			}
			out = append(append(out, line[:i]...), "\r\n"...)
			line = line[i:]
		}
		out = append(out, line...)
	}
	return out
}

func blank(c byte) bool { return c == ' ' || c == '\t' }

// converted is a message in its new form.
type converted struct {
	of     transport.Body
	pieces []piece
	size   int64
}

// Size implements transport.Body.
func (c *converted) Size() int64 { return c.size }

// Open implements transport.Body.
func (c *converted) Open() (transport.BodyReader, error) {
	r, err := c.of.Open()
	if err != nil {
		return nil, err
	}
	return &reader{cursor: cursor{c: c, of: r}, old: r}, nil
}

// cursor reads a converted message sequentially.
type cursor struct {
	c    *converted
	of   io.ReaderAt
	now  io.Reader // of the current piece, or nil
	next int       // index of the next piece
	pos  int64
}

// Read implements io.Reader.
func (k *cursor) Read(p []byte) (int, error) {
	for {
		if k.now == nil {
			if k.next == len(k.c.pieces) {
				return 0, io.EOF
			}
			k.now = k.c.pieces[k.next].open(k.of)
			k.next++
		}
		n, err := k.now.Read(p)
		k.pos += int64(n)
		if err == io.EOF {
			k.now, err = nil, nil
		}
		if n > 0 || err != nil || len(p) == 0 {
			return n, err
		}
	}
}

// reader is a transport.BodyReader.
type reader struct {
	cursor
	old transport.BodyReader
	at  *cursor // used by ReadAt
}

// ReadAt implements io.ReaderAt, but is not safe for concurrent use. Reading forward is cheap; seeking backward
// restarts from the beginning.
func (r *reader) ReadAt(p []byte, off int64) (int, error) {
	if r.at == nil || r.at.pos > off {
		r.at = &cursor{c: r.c, of: r.of}
	}
	if _, err := io.CopyN(io.Discard, r.at, off-r.at.pos); err != nil {
		return 0, err
	}
	n, err := io.ReadFull(r.at, p)
	if err == io.ErrUnexpectedEOF {
		err = io.EOF
	}
	return n, err
}

// Close implements io.Closer.
func (r *reader) Close() error { return r.old.Close() }

func (x *piece) open(of io.ReaderAt) io.Reader {
	if x.text != nil {
		return bytes.NewReader(x.text)
	}
	old := io.NewSectionReader(of, x.from, x.to-x.from)
	if x.is == "" {
		return old
	}
	plain, _ := mime.Decode(x.was, old)
	e := &encoder{from: plain}
	if x.is == "BASE64" {
		e.to = base64.NewEncoder(base64.StdEncoding, &lines{to: &e.out})
	} else {
		e.to = quotedprintable.NewWriter(&e.out)
	}
	return e
}

// encoder adapts an encoding writer to io.Reader.
type encoder struct {
	from io.Reader
	to   io.WriteCloser // into out
	out  bytes.Buffer
	buf  [4 << 10]byte
	err  error
}

// Read implements io.Reader.
func (e *encoder) Read(p []byte) (int, error) {
	for e.out.Len() == 0 {
		if e.err != nil {
			return 0, e.err
		}
		var n int
		n, e.err = e.from.Read(e.buf[:])
		e.to.Write(e.buf[:n]) // writes to a bytes.Buffer cannot fail
		if e.err == io.EOF {
			e.to.Close()
		}
	}
	return e.out.Read(p)
}

// lines breaks base64 into lines of 76 characters (RFC 2045 section 6.8).
type lines struct {
	to     *bytes.Buffer
	length int
}

// Write implements io.Writer.
func (l *lines) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		if l.length == 76 {
			l.to.WriteString("\r\n")
			l.length = 0
		}
		n := min(len(rest), 76-l.length)
		l.to.Write(rest[:n])
		l.length += n
		rest = rest[n:]
	}
	return len(p), nil
}
