package smtpd

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"posthouse/transport"
)

// Faults in message data.
var (
	faultBareCRLF = &transport.Fault{Code: 550, Enhanced: "5.6.11",
		Text: "Message contains a bare CR or LF; use a mail client that ends lines with CRLF"}
	faultNUL = &transport.Fault{Code: 550, Enhanced: "5.6.0", Text: "Message contains a NUL byte; encode binary content"}
)

// errAborted means that the client abandoned a message with RSET, QUIT, HELO or EHLO.
var errAborted = errors.New("message abandoned by the client")

// errTail means that the rest of a rejected message is too long to skip.
var errTail = errors.New("refused text goes on for too long")

// cutError wraps the error that truncated a message, so that the connection's io.EOF is never mistaken for the end of
// the message.
type cutError struct{ err error }

func (e cutError) Error() string { return "message cut: " + e.err.Error() }

func (e cutError) Unwrap() error {
	if e.err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return e.err
}

// text validates the data of one message as it arrives by DATA or BDAT.
type text struct {
	w           *wire
	limit       int64
	onEnd       func() // called once, when the last byte has been read
	fixesBareLF bool   // a bare LF is allowed, and a crlfReader converts it to CRLF

	size  int64 // content bytes so far
	fault *transport.Fault
	err   error // io.EOF after a clean end, otherwise a cutError
}

// refuse records f, unless there is an earlier fault.
func (t *text) refuse(f *transport.Fault) {
	if t.fault == nil {
		t.fault = f
	}
}

func (t *text) count(p []byte) {
	t.size += int64(len(p))
	if t.size > t.limit && t.fault == nil {
		t.refuse(faultTooLarge(t.limit))
	}
	if bytes.IndexByte(p, 0) >= 0 {
		// Neither 7bit nor 8bit data may contain NUL (RFC 2045 sections 2.7 and 2.8), and IMAP could not return it (RFC
		// 9051 section 4.3).
		t.refuse(faultNUL)
	}
}

// dotText reads the message data after DATA (RFC 5321 section 4.5.2). Only CRLF ends a line, and only CRLF "." CRLF
// ends the data. A bare CR or LF rejects the message (SMTP smuggling, CVE-2023-51764), and reading continues to the
// real end. With fixesBareLF, a bare LF is ordinary content.
type dotText struct {
	text
	inLine    bool  // not at the first byte of a line
	emittedCR bool  // the last byte returned is the CR of a CRLF
	read      int64 // wire bytes consumed
	lastBad   int64 // offset of the last bare CR, bare LF or NUL
}

// Read returns the content with dot-stuffing removed. Its error is io.EOF at the end of valid data, the fault of
// invalid data, or a cutError.
func (d *dotText) Read(p []byte) (int, error) {
	if d.fault != nil {
		return 0, d.fault
	}
	n, err := d.next(p)
	if d.fault != nil {
		return 0, d.fault
	}
	return n, err
}

// next is like Read, but ignores faults.
func (d *dotText) next(p []byte) (n int, err error) {
	if d.err != nil || len(p) == 0 {
		return 0, d.err
	}
	for n < len(p) {
		b := d.w.buf[d.w.r:d.w.w]
		if !d.inLine && d.isEnd(b) {
			d.w.r += 3
			d.read += 3
			d.err = io.EOF
			if d.onEnd != nil {
				d.onEnd()
			}
			break
		}
		if len(b) == 0 || !d.inLine && d.maybeEnd(b) || len(b) == 1 && b[0] == '\r' {
			if n > 0 {
				break // return the available data before blocking
			}
			if err := d.w.fill(); err != nil {
				d.err = cutError{err}
				break
			}
			continue
		}
		if !d.inLine {
			if plain := plainLines(b[:min(len(b), len(p)-n)]); plain > 0 {
				n += copy(p[n:], b[:plain])
				d.w.r += plain
				d.read += int64(plain)
				continue
			}
			d.inLine = true
			if b[0] == '.' {
				d.w.r++
				d.read++
				continue
			}
		}
		n += d.copyLine(p[n:], b)
	}
	d.count(p[:n])
	if d.fault == faultNUL {
		if i := bytes.LastIndexByte(p[:n], 0); i >= 0 {
			d.lastBad = max(d.lastBad, d.read-int64(n-i))
		}
	}
	if n > 0 {
		return n, nil
	}
	return 0, d.err
}

// plainLines returns the length in bytes of the leading lines of b that need no treatment: each ends
// with CRLF, has no other CR or LF, and does not start with a dot (RFC 5321 sections 2.3.8 and 4.5.2).
func plainLines(b []byte) (n int) {
	for n < len(b) && b[n] != '.' {
		rest := b[n:]
		lf := bytes.IndexByte(rest, '\n')
		if lf < 1 || bytes.IndexByte(rest[:lf], '\r') != lf-1 {
			break
		}
		n += lf + 1
	}
	return n
}

func (d *dotText) isEnd(b []byte) bool {
	return len(b) >= 3 && b[0] == '.' && b[1] == '\r' && b[2] == '\n'
}

func (d *dotText) maybeEnd(b []byte) bool {
	return len(b) == 1 && b[0] == '.' || len(b) == 2 && b[0] == '.' && b[1] == '\r'
}

// copyLine copies from b up to the end of the line. b is inside a line and is not just a CR.
func (d *dotText) copyLine(p, b []byte) int {
	i := bytes.IndexByte(b, '\n')
	seg := b
	ends := false
	switch {
	case i == 0:
		seg = b[:1]
		if ends = d.emittedCR; !ends {
			d.bareLF(0)
		}
	case i > 0 && b[i-1] == '\r':
		seg, ends = b[:i+1], true
		if j := bytes.LastIndexByte(b[:i-1], '\r'); j >= 0 {
			d.bare(j)
		}
	case i > 0:
		seg = b[:i+1]
		if j := bytes.LastIndexByte(b[:i], '\r'); j >= 0 {
			d.bare(j)
		}
		d.bareLF(i)
	default:
		if b[len(b)-1] == '\r' {
			seg = b[:len(b)-1] // its LF may follow
		}
		if j := bytes.LastIndexByte(seg, '\r'); j >= 0 {
			d.bare(j)
		}
	}
	n := copy(p, seg)
	d.emittedCR = ends && n == len(seg)-1 && len(seg) >= 2
	if n == len(seg) && ends {
		d.inLine = false
	}
	d.w.r += n
	d.read += int64(n)
	return n
}

func (d *dotText) bare(at int) {
	d.lastBad = max(d.lastBad, d.read+int64(at))
	d.refuse(faultBareCRLF)
}

func (d *dotText) bareLF(at int) {
	if !d.fixesBareLF {
		d.bare(at)
	}
}

// finish discards the rest of the data, so that the next command is read correctly. It returns errTail after most
// bytes.
func (d *dotText) finish(most int64) error {
	scratch := d.w.pool.getLarge()
	defer d.w.pool.put(scratch)
	for d.err == nil {
		n, _ := d.next(scratch)
		if most -= int64(n); most < 0 {
			return errTail
		}
	}
	if d.err == io.EOF {
		return nil
	}
	return d.err
}

// isEndAmbiguous reports whether the client may disagree about where rejected data ended: there was a bare CR or LF (or
// a NUL, which some servers drop) near the end, or more data directly after it. The session must then end.
func (d *dotText) isEndAmbiguous() bool {
	return (d.fault == faultBareCRLF || d.fault == faultNUL) && (d.read-d.lastBad <= 16 || d.w.buffered() > 0)
}

// chunkText reads the message data of a BDAT sequence (RFC 3030). Between chunks, it lets the session reply and process
// commands.
type chunkText struct {
	text
	left  int64 // bytes left in the current chunk
	last  bool  // the current chunk is the last
	wasCR bool
	// more acknowledges the finished chunk and reads up to the next BDAT. An error ends the message.
	more func() (size int64, last bool, err error)
}

// Read is like dotText.Read.
func (c *chunkText) Read(p []byte) (int, error) {
	switch {
	case c.fault != nil:
		return 0, c.fault
	case c.err != nil || len(p) == 0:
		return 0, c.err
	}
	for c.left == 0 {
		if c.last {
			if c.wasCR {
				c.refuse(faultBareCRLF)
				return 0, c.fault
			}
			c.err = io.EOF
			if c.onEnd != nil {
				c.onEnd()
			}
			return 0, io.EOF
		}
		size, last, err := c.more()
		if err != nil {
			c.err = cutError{err}
			return 0, c.err
		}
		c.begin(size, last)
		if c.fault != nil {
			return 0, c.fault
		}
	}
	if c.w.buffered() == 0 {
		if err := c.w.fill(); err != nil {
			c.err = cutError{err}
			return 0, c.err
		}
	}
	b := c.w.buf[c.w.r:c.w.w]
	if int64(len(b)) > c.left {
		b = b[:c.left]
	}
	n := copy(p, b)
	c.w.r += n
	c.left -= int64(n)
	c.check(p[:n])
	c.count(p[:n])
	if c.fault != nil {
		return 0, c.fault
	}
	return n, nil
}

// begin starts a chunk. A chunk that would exceed the size limit is rejected before its first byte. A size of -1 means
// overflow.
func (c *chunkText) begin(size int64, last bool) {
	c.left, c.last = size, last
	if size < 0 || size > c.limit-c.size {
		c.refuse(faultTooLarge(c.limit))
	}
}

// check rejects a bare CR, and a bare LF unless fixesBareLF is set. BINARYMIME is not offered, so chunks contain text
// too (RFC 3030 section 3).
func (c *chunkText) check(p []byte) {
	for len(p) > 0 {
		if c.wasCR {
			c.wasCR = false
			if p[0] != '\n' {
				c.refuse(faultBareCRLF)
				return
			}
			p = p[1:]
			continue
		}
		i := bytes.IndexByte(p, '\n')
		if i < 0 {
			j := bytes.IndexByte(p, '\r')
			if j >= 0 && j < len(p)-1 {
				c.refuse(faultBareCRLF)
			}
			c.wasCR = j == len(p)-1
			return
		}
		if j := bytes.IndexByte(p[:i], '\r'); (j >= 0 || !c.fixesBareLF) && (i == 0 || j != i-1) {
			c.refuse(faultBareCRLF)
			return
		}
		p = p[i+1:]
	}
}

// crlfReader converts each bare LF to CRLF.
type crlfReader struct {
	from io.Reader
	last byte // the last byte returned
	held bool // an LF is pending, whose CR was already returned
}

// Read implements io.Reader.
func (m *crlfReader) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	if m.held {
		m.held, m.last, p[0] = false, '\n', '\n'
		return 1, nil
	}
	n, err := m.from.Read(p[:max(1, len(p)/2)]) // each byte may become two
	bare := 0
	last := m.last
	for line := range bytes.Lines(p[:n]) {
		if len(line) > 1 {
			last = line[len(line)-2]
		}
		if line[len(line)-1] == '\n' && last != '\r' {
			bare++
		}
		last = line[len(line)-1]
	}
	if n == 0 || bare == 0 {
		m.last = last
		return n, err
	}
	if n+bare > len(p) { // p holds only one byte
		m.held, m.last, p[0] = true, '\r', '\r'
		return 1, nil // the next read repeats any error
	}
	for from, to := n-1, n+bare-1; from < to; from-- {
		p[to] = p[from]
		to--
		if before := m.last; p[from] == '\n' {
			if from > 0 {
				before = p[from-1]
			}
			if before != '\r' {
				p[to] = '\r'
				to--
			}
		}
	}
	m.last = last
	return n + bare, err
}

// skip discards n bytes of input. An n of -1 means overflow.
func skip(w *wire, n int64) error {
	if n < 0 || n > maxRefused {
		return errTail
	}
	for n > 0 {
		if w.buffered() == 0 {
			if err := w.fill(); err != nil {
				return fmt.Errorf("skip refused chunk: %w", err)
			}
		}
		m := min(n, int64(w.buffered()))
		w.r += int(m)
		n -= m
	}
	return nil
}
