package sendmail

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"slices"

	"posthouse/mailstore/mime"
	"posthouse/transport"
)

// text reads a program's output with CRLF line endings, including a final one. It fails at a NUL, which mail must not contain,
// and after max bytes.
type text struct {
	r    *bufio.Reader
	left int64
	lf   bool // the LF of a CRLF is pending
	open bool // the current line has not ended yet
	err  error
}

func newText(r io.Reader, max int64) *text { return &text{r: bufio.NewReader(r), left: max} }

// Read implements io.Reader: it returns the message with CRLF line endings, and fails at a NUL or at
// the size limit.
func (t *text) Read(p []byte) (n int, _ error) {
	for n < len(p) {
		if t.lf {
			p[n], t.lf = '\n', false
			n++
			continue
		}
		if t.err != nil {
			break
		}
		var b byte
		if b, t.err = t.r.ReadByte(); t.err == io.EOF && t.open {
			b = '\n'
		} else if t.err != nil {
			break
		}
		if t.left--; t.left < 0 {
			t.err = transport.Faultf(552, "5.3.4", "The message exceeds the maximum message size")
			break
		}
		switch b {
		case 0:
			t.err = transport.Faultf(550, "5.6.0", "The message contains a NUL byte")
			return n, nil
		case '\r':
			if next, _ := t.r.Peek(1); len(next) == 1 && next[0] == '\n' {
				t.r.Discard(1)
			}
			b = '\n'
		}
		t.open = b != '\n'
		if b == '\n' {
			b, t.lf = '\r', true
		}
		p[n] = b
		n++
	}
	if n == 0 && len(p) > 0 {
		return 0, t.err
	}
	return n, nil
}

// split separates the header, and adds its final empty line if that is missing. A text that does not begin with a field has an
// empty header.
func split(t io.Reader) (head []byte, rest io.Reader, err error) {
	r := bufio.NewReaderSize(t, 64<<10)
	for len(head) <= mime.MaxHeaderSize {
		line, err := r.ReadSlice('\n')
		if err != nil && err != io.EOF && !errors.Is(err, bufio.ErrBufferFull) {
			return nil, nil, err
		}
		switch {
		case len(line) == 2: // CRLF
			return append(head, line...), r, nil
		case len(head) == 0 && bytes.HasPrefix(line, []byte("From ")): // the separator of an mbox
			continue
		case err == nil && isField(line, len(head) > 0):
			head = append(head, line...)
			continue
		case errors.Is(err, bufio.ErrBufferFull) && isField(line, len(head) > 0) && endsWithRecipients(slices.Concat(head, line)):
			// Treating this line as the start of the body would drop its recipients.
			return nil, nil, transport.Faultf(552, "5.3.4", "A recipient header line is longer than %d bytes; fold it or send several messages",
				r.Size())
		}
		return append(head, "\r\n"...), io.MultiReader(bytes.NewReader(bytes.Clone(line)), r), nil
	}
	return nil, nil, transport.Faultf(552, "5.3.4", "The message header is larger than %d bytes", mime.MaxHeaderSize)
}

// endsWithRecipients reports whether the last field of a header is To, Cc or Bcc.
func endsWithRecipients(head []byte) (found bool) {
	for f := range mime.Fields(head) {
		found = isRecipientField(f)
	}
	return found
}

// isField reports whether a line starts or continues a header field (RFC 5322 section 2.2).
func isField(line []byte, after bool) bool {
	if after && (line[0] == ' ' || line[0] == '\t') {
		return true
	}
	colon := bytes.IndexByte(line, ':')
	for _, c := range line[:max(colon, 0)] {
		if c <= ' ' || c > '~' {
			return false
		}
	}
	return colon > 0
}
