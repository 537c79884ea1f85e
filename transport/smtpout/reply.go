package smtpout

import (
	"bytes"
	"errors"
	"io"
	"net"
	"strings"
	"unicode"

	"posthouse/transport"
)

// Limits on a host's replies. RFC 5321 section 4.5.3.1.5 allows 512 bytes per line, but real hosts send more.
const (
	maxReplyLine  = 4 << 10
	maxReplyLines = 128
	maxReplyText  = 512 // bytes of reply text that are stored
)

var (
	errReplySyntax  = errors.New("not an SMTP reply")
	errReplyTooLong = errors.New("reply too long")
)

// reply is an SMTP reply.
type reply struct {
	code  int
	lines []string // without code and separator
}

// reader reads replies. The caller sets deadlines on the connection.
type reader struct {
	conn net.Conn
	buf  [maxReplyLine]byte
	r, w int
}

func (rd *reader) buffered() int { return rd.w - rd.r }

// line returns the next line without its ending. It also accepts a bare LF, which is harmless in a reply.
func (rd *reader) line() (string, error) {
	for {
		if i := bytes.IndexByte(rd.buf[rd.r:rd.w], '\n'); i >= 0 {
			l := rd.buf[rd.r : rd.r+i]
			rd.r += i + 1
			return string(bytes.TrimSuffix(l, []byte{'\r'})), nil
		}
		if rd.r > 0 {
			copy(rd.buf[:], rd.buf[rd.r:rd.w])
			rd.w -= rd.r
			rd.r = 0
		}
		if rd.w == len(rd.buf) {
			return "", errReplyTooLong
		}
		n, err := rd.conn.Read(rd.buf[rd.w:])
		rd.w += n
		if n == 0 && err != nil {
			if err == io.EOF {
				err = io.ErrUnexpectedEOF
			}
			return "", err
		}
	}
}

// read reads one reply, whose lines must all have the same code (RFC 5321 section 4.2.1).
func (rd *reader) read() (reply, error) {
	var rp reply
	for range maxReplyLines {
		l, err := rd.line()
		if err != nil {
			return rp, err
		}
		if len(l) < 3 || len(l) > 3 && l[3] != ' ' && l[3] != '-' {
			return rp, errReplySyntax
		}
		code := 0
		for i := range 3 {
			if l[i] < '0' || l[i] > '9' {
				return rp, errReplySyntax
			}
			code = code*10 + int(l[i]-'0')
		}
		if code < 200 || code > 599 || rp.code != 0 && code != rp.code {
			return rp, errReplySyntax
		}
		rp.code = code
		if len(l) > 3 {
			rp.lines = append(rp.lines, l[4:])
		} else {
			rp.lines = append(rp.lines, "")
		}
		if len(l) == 3 || l[3] == ' ' {
			return rp, nil
		}
	}
	return rp, errReplyTooLong
}

func (rp reply) ok() bool { return rp.code/100 == 2 }

// answerTo is the cause of a fault that is a host's reply. It names the command.
type answerTo string

func (a answerTo) Error() string { return "in reply to " + string(a) }

// IsReply reports whether an error of Carry is a host's reply, as opposed to a failure to get one.
func IsReply(err error) bool { return errors.As(err, new(answerTo)) }

// fault converts a negative reply to a fault. asked names the command.
func (rp reply) fault(asked string) *transport.Fault {
	enhanced, text := rp.text()
	code := rp.code
	if code < 400 { // an unexpected positive reply
		code, enhanced = 451, "4.5.0"
	}
	return &transport.Fault{Code: code, Enhanced: enhanced, Text: text, Cause: answerTo(asked)}
}

// text returns the enhanced code, if it matches the reply code, and the reply text as one printable line.
func (rp reply) text() (enhanced, text string) {
	var b strings.Builder
	for i, l := range rp.lines {
		e, rest := cutEnhanced(l)
		if e != "" && int(e[0]-'0') == rp.code/100 {
			if i == 0 {
				enhanced = e
			}
			l = rest
		}
		if l = printable(l); l == "" || b.Len()+len(l)+1 > maxReplyText {
			continue
		}
		if b.Len() > 0 {
			b.WriteByte(' ')
		}
		b.WriteString(l)
	}
	return enhanced, b.String()
}

// cutEnhanced splits an RFC 3463 code off the start of a line.
func cutEnhanced(l string) (enhanced, rest string) {
	word, rest, _ := strings.Cut(l, " ")
	parts := strings.Split(word, ".")
	if len(parts) != 3 || len(parts[0]) != 1 || !strings.Contains("245", parts[0]) {
		return "", l
	}
	for _, p := range parts[1:] {
		if len(p) < 1 || len(p) > 3 || strings.Trim(p, "0123456789") != "" {
			return "", l
		}
	}
	return word, rest
}

// printable removes characters that could harm a terminal, a log or a report, and truncates to maxReplyText.
func printable(s string) string {
	s = strings.Map(func(r rune) rune {
		switch {
		case r == '\t':
			return ' '
		case r == unicode.ReplacementChar || !unicode.IsPrint(r):
			return -1
		}
		return r
	}, strings.ToValidUTF8(s, "?"))
	if len(s) > maxReplyText {
		s = strings.ToValidUTF8(s[:maxReplyText], "")
	}
	return strings.TrimSpace(s)
}
