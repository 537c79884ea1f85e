package smtpout

import (
	"bytes"
	"errors"
	"io"

	"posthouse/transport"
	"posthouse/transport/conversion"
)

// content is the result of scanning a message.
type content struct {
	eightBit   bool // any byte above 127
	headerUTF8 bool // such a byte in the header
	longLine   bool // beyond what RFC 5322 section 2.1.1 allows
}

// errBareCRLF means that a stored message has a bare CR or LF. Such messages are never accepted, and a lenient host
// could read one as two messages (RFC 5321 section 2.3.8).
var errBareCRLF = errors.New("stored message has a bare CR or LF")

// scan reads a message once, to find the extensions that it needs and to check that it is safe to send.
func scan(b transport.Body) (c content, err error) {
	rd, err := b.Open()
	if err != nil {
		return c, err
	}
	defer rd.Close()
	buf := make([]byte, 64<<10)
	var last byte = '\n'
	inHeader, lineLen := true, 0
	for {
		n, err := rd.Read(buf)
		for p := buf[:n]; len(p) > 0; {
			i := bytes.IndexByte(p, '\n')
			seg := p
			if i >= 0 {
				seg = p[:i]
			}
			if last == '\r' && len(seg) > 0 { // a CR before something else
				return c, errBareCRLF
			}
			if j := bytes.IndexByte(seg, '\r'); j >= 0 && j != len(seg)-1 {
				return c, errBareCRLF
			}
			if !c.eightBit || inHeader && !c.headerUTF8 {
				for _, x := range seg {
					if x >= 0x80 {
						c.eightBit, c.headerUTF8 = true, c.headerUTF8 || inHeader
						break
					}
				}
			}
			if len(seg) > 0 {
				last = seg[len(seg)-1]
				lineLen += len(seg)
			}
			c.longLine = c.longLine || lineLen > conversion.MaxLine+1 || lineLen > conversion.MaxLine && last != '\r'
			if i < 0 {
				break
			}
			if last != '\r' {
				return c, errBareCRLF
			}
			if lineLen == 1 { // an empty line: only its CR
				inHeader = false
			}
			last, lineLen = '\n', 0
			p = p[i+1:]
		}
		if err == io.EOF {
			if last == '\r' {
				return c, errBareCRLF
			}
			return c, nil
		}
		if err != nil {
			return c, err
		}
	}
}

// writeText sends top, which holds complete header lines, then the dot-stuffed message and the final dot (RFC 5321
// section 4.5.2). It adds a CRLF if the last line has none, because the dot needs one. It calls lastWrite just before
// the write that contains the final dot.
func writeText(write func([]byte) error, top []byte, b transport.Body, lastWrite func()) error {
	rd, err := b.Open()
	if err != nil {
		return readError{err}
	}
	defer rd.Close()
	in := make([]byte, 32<<10)
	out := append(make([]byte, 0, len(top)+len(in)+len(in)/2), top...)
	last := [2]byte{'\r', '\n'} // the message starts at the beginning of a line
	put := func() error {
		err := write(out)
		out = out[:0]
		return err
	}
	for {
		n, err := rd.Read(in)
		for p := in[:n]; len(p) > 0; {
			if last == [2]byte{'\r', '\n'} && p[0] == '.' {
				out = append(out, '.')
			}
			i := bytes.IndexByte(p, '\n') + 1
			if i == 0 {
				i = len(p)
			}
			out = append(out, p[:i]...)
			if i >= 2 {
				last = [2]byte{p[i-2], p[i-1]}
			} else {
				last = [2]byte{last[1], p[0]}
			}
			p = p[i:]
			if len(out) > len(in) {
				if err := put(); err != nil {
					return err
				}
			}
		}
		if err == io.EOF {
			break
		}
		if err != nil {
			return readError{err}
		}
	}
	if last != [2]byte{'\r', '\n'} {
		out = append(out, '\r', '\n')
	}
	out = append(out, '.', '\r', '\n')
	lastWrite()
	return put()
}

// readError is a failure to read the stored message, which is not the host's fault.
type readError struct{ err error }

func (e readError) Error() string { return "read stored message: " + e.err.Error() }
func (e readError) Unwrap() error { return e.err }
