package imapfetch

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"time"
)

const (
	lineMost   = 64 << 10         // bytes retained of a line, or of a literal that is not a message
	writeLimit = 30 * time.Second // commands are short
)

// wire speaks IMAP (RFC 3501) with a server that may be old. It interprets malformed responses leniently or skips them, so only
// the loss of the connection is fatal. It is for one goroutine.
type wire struct {
	conn net.Conn
	r    *bufio.Reader
	tag  int
	caps map[string]bool // in upper case; nil if unknown
	dead bool            // no further command can be sent
	// lastOK is the text of the latest tagged OK, with its response code.
	lastOK string
	// isRelayed is set if the peer is a relay, which accepts 8-bit text in quotes but no literals.
	isRelayed bool
}

func newWire(c net.Conn) *wire { return &wire{conn: c, r: bufio.NewReaderSize(c, 16<<10)} }

// refusal is a tagged NO or BAD response. It concerns one command.
type refusal struct {
	text string
	code string // the response code (RFC 5530), if any
}

func (r *refusal) Error() string { return r.text }

// lostError is the reason why a connection is no longer usable.
type lostError struct{ why error }

func (l *lostError) Error() string { return l.why.Error() }
func (l *lostError) Unwrap() error { return l.why }

// localError is an error that a reconnect cannot fix, such as one from a callback.
type localError struct{ error }

func (l *localError) Unwrap() error { return l.error }

var (
	errTooMuch = errors.New("the server sent more data than requested")
	errSilent  = errors.New("the server stopped responding")
	errEnded   = errors.New("the server closed the connection")
)

func (w *wire) lost(err error) error {
	w.dead = true
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		err = errSilent
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		err = errEnded
	}
	return &lostError{err}
}

// line returns the next line without its line ending.
func (w *wire) line() (string, error) {
	var b []byte
	for {
		part, err := w.r.ReadSlice('\n')
		b = append(b, part[:min(len(part), lineMost-len(b))]...)
		if err == nil {
			return strings.TrimRight(string(b), "\r\n"), nil
		}
		if !errors.Is(err, bufio.ErrBufferFull) {
			return "", err
		}
	}
}

func (w *wire) send(line string) error {
	if w.dead {
		return &lostError{errEnded}
	}
	w.conn.SetWriteDeadline(time.Now().Add(writeLimit))
	if _, err := io.WriteString(w.conn, line+"\r\n"); err != nil {
		return w.lost(err)
	}
	return nil
}

// greeting reads the server's greeting.
func (w *wire) greeting() (text string, err error) {
	for {
		line, err := w.line()
		if err != nil {
			return "", w.lost(err)
		}
		if line, ok := strings.CutPrefix(line, "* "); ok {
			switch a := w.answer(line); a.kind {
			case "OK", "PREAUTH":
				return a.text, nil
			case "BYE", "NO", "BAD":
				return "", w.lost(&byeError{a.code, a.text})
			}
		}
	}
}

// byeError is the response with which a server ends or declines a connection.
type byeError struct{ code, text string }

func (b *byeError) Error() string {
	if b.text == "" {
		return errEnded.Error()
	}
	return errEnded.Error() + ": " + printable(b.text)
}

func (b *byeError) Unwrap() error { return errEnded }

// withCode returns the text of a status response as the server wrote it.
func withCode(code, text string) string {
	if code == "" {
		return text
	}
	return strings.TrimSpace("[" + code + "] " + text)
}

// do sends a command followed by string arguments, and calls each for every untagged response until the command completes. The
// error is a *refusal, a *lostError, or a *localError that wraps the error of each.
func (w *wire) do(each func(*answer) error, command string, args ...string) error {
	w.tag++
	tag := fmt.Sprintf("T%d", w.tag)
	line := tag + " " + command
	for _, a := range args {
		if w.isRelayed && strings.ContainsAny(a, "\x00\r\n") {
			return &refusal{text: "a name with a line break cannot be requested through another office"}
		}
		if quotable(a) || w.isRelayed {
			line += " " + quote(a)
			continue
		}
		if err := w.send(fmt.Sprintf("%s {%d}", line, len(a))); err != nil {
			return err
		}
		if _, isContinuation, err := w.wait(tag, each); !isContinuation {
			return err
		}
		line = a
	}
	if err := w.send(line); err != nil {
		return err
	}
	for {
		if _, isContinuation, err := w.wait(tag, each); !isContinuation {
			return err
		}
	}
}

func quote(s string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(s) + `"`
}

// quotable reports whether an argument fits a quoted string, which is one line of 7-bit text (RFC 3501 section 4.3).
func quotable(s string) bool {
	return len(s) < 1000 && !strings.ContainsFunc(s, func(r rune) bool { return r < ' ' && r != '\t' || r >= 0x7f })
}

// exchange sends a command to which the server responds with challenges, and answers each with the next of replies.
func (w *wire) exchange(command string, replies ...func(challenge string) string) error {
	w.tag++
	tag := fmt.Sprintf("T%d", w.tag)
	for line := tag + " " + command; ; replies = replies[1:] {
		if err := w.send(line); err != nil {
			return err
		}
		challenge, isChallenge, err := w.wait(tag, nil)
		if !isChallenge {
			return err
		}
		if len(replies) == 0 {
			return &refusal{text: "the server requires more than a password"}
		}
		line = replies[0](challenge)
	}
}

// wait reads responses until the command completes or the server sends a continuation request.
func (w *wire) wait(tag string, each func(*answer) error) (challenge string, isContinuation bool, err error) {
	for {
		line, err := w.line()
		if err != nil {
			return "", false, w.lost(err)
		}
		if challenge, ok := strings.CutPrefix(line, "+"); ok {
			return strings.TrimSpace(challenge), true, nil
		}
		first, rest, _ := strings.Cut(line, " ")
		if strings.EqualFold(first, tag) {
			return "", false, w.complete(rest)
		}
		if first != "*" {
			continue // the rest of a literal whose size was wrong
		}
		a := w.answer(rest)
		if a.kind == "BYE" {
			return "", false, w.lost(&byeError{a.code, a.text})
		}
		if each != nil {
			err = each(a)
		}
		for err == nil && a.err == nil && a.next().kind != end {
		}
		if a.err != nil {
			return "", false, a.err
		}
		if err != nil {
			w.dead = true // the rest is not wanted
			return "", false, &localError{err}
		}
	}
}

// complete reads a tagged response without its tag, and returns a *refusal unless it is OK.
func (w *wire) complete(response string) error {
	a := w.answer(response)
	if a.kind != "OK" {
		return &refusal{text: a.text, code: a.code}
	}
	w.lastOK = withCode(a.code, a.text)
	return nil
}

// answer is one response of a server.
type answer struct {
	kind       string // in upper case, such as FETCH
	number     uint32 // the number before the kind, if any
	code, text string // of OK, NO, BAD, BYE and PREAUTH: the response code and the human-readable text
	words             // of all others
}

func (w *wire) answer(line string) *answer {
	a := &answer{}
	first, rest := cutWord(line)
	if n, err := strconv.ParseUint(first, 10, 32); err == nil {
		a.number = uint32(n)
		first, rest = cutWord(rest)
	}
	a.kind = strings.ToUpper(first)
	switch a.kind {
	case "OK", "NO", "BAD", "BYE", "PREAUTH":
		a.text = rest
		if code, text, ok := strings.Cut(rest, "]"); ok && rest[0] == '[' {
			a.code, a.text = code[1:], strings.TrimSpace(text)
		}
		if kind, list := cutWord(a.code); strings.EqualFold(kind, "CAPABILITY") {
			w.setCapabilities(list)
		}
	case "CAPABILITY":
		w.setCapabilities(rest)
	default:
		a.words = words{w: w, line: rest}
	}
	return a
}

func (w *wire) setCapabilities(list string) {
	w.caps = map[string]bool{}
	for c := range strings.FieldsSeq(strings.ToUpper(list)) {
		w.caps[c] = true
	}
}

func cutWord(s string) (first, rest string) {
	s = strings.TrimLeft(s, " ")
	if at := strings.IndexAny(s, " ("); at >= 0 {
		return s[:at], strings.TrimLeft(s[at:], " ")
	}
	return s, ""
}

// words tokenizes a response. As an io.Reader it reads the literal that next returned last.
type words struct {
	w       *wire
	line    string // what is left of the line
	literal bool   // the line is followed by a literal, and then by another line
	left    int64  // bytes of the literal that were not read
	err     error  // a *lostError
}

type word struct {
	kind wordKind
	text string // of an atom and a string in quotes
	size int64  // bytes of a literal
}

type wordKind uint8

const (
	end wordKind = iota
	opening
	closing
	atom
	quoted
	literal
)

func (x *words) next() word {
	if x.literal {
		if _, err := io.Copy(io.Discard, x); err != nil {
			return word{}
		}
		x.literal = false
		if x.line, x.err = x.w.line(); x.err != nil {
			x.err = x.w.lost(x.err)
			return word{}
		}
	}
	s := strings.TrimLeft(x.line, " ")
	if x.line = ""; s == "" {
		return word{}
	}
	switch s[0] {
	case '(':
		x.line = s[1:]
		return word{kind: opening}
	case ')':
		x.line = s[1:]
		return word{kind: closing}
	case '"':
		if text, rest, ok := unquote(s); ok {
			x.line = rest
			return word{kind: quoted, text: text}
		}
		return word{kind: atom, text: s}
	}
	if n, ok := literalSize(s); ok {
		x.literal, x.left = true, n
		return word{kind: literal, size: n}
	}
	at := strings.IndexAny(s, " ()")
	if at < 0 {
		at = len(s)
		if brace := strings.LastIndexByte(s, '{'); brace > 0 { // BODY[]{12}
			if _, ok := literalSize(s[brace:]); ok {
				at = brace
			}
		}
	}
	x.line = s[at:]
	return word{kind: atom, text: s[:at]}
}

// unquote reads the quoted string at the start of s. RFC 3501 section 9 escapes only quotes and backslashes; old servers leave a
// backslash before another character unescaped.
func unquote(s string) (text, rest string, ok bool) {
	var b strings.Builder
	for i := 1; i < len(s); i++ {
		switch {
		case s[i] == '"':
			return b.String(), s[i+1:], true
		case s[i] == '\\' && i+1 < len(s) && (s[i+1] == '"' || s[i+1] == '\\'):
			i++
		}
		b.WriteByte(s[i])
	}
	return "", "", false
}

// literalSize reads {12}, also with the markers of RFC 3516 and RFC 7888.
func literalSize(s string) (int64, bool) {
	s, opens := strings.CutPrefix(strings.TrimPrefix(strings.TrimRight(s, " "), "~"), "{")
	s, closes := strings.CutSuffix(s, "}")
	n, err := strconv.ParseUint(strings.TrimSuffix(s, "+"), 10, 62)
	return int64(n), opens && closes && err == nil
}

// Read reads from the literal. It fails when the connection ends before it does.
func (x *words) Read(p []byte) (int, error) {
	if x.err != nil {
		return 0, x.err
	}
	if x.left == 0 {
		return 0, io.EOF
	}
	n, err := x.w.r.Read(p[:min(int64(len(p)), x.left)])
	x.left -= int64(n)
	if err != nil {
		x.err = x.w.lost(err)
		return n, x.err
	}
	return n, nil
}

// value returns the next word as a string, or "" for NIL, a list or the end.
func (x *words) value() string {
	switch w := x.next(); {
	case w.kind == literal:
		b, _ := io.ReadAll(io.LimitReader(x, lineMost))
		return string(b)
	case w.kind == atom && strings.EqualFold(w.text, "NIL"):
		return ""
	default:
		return w.text
	}
}

// folder reads the hierarchy delimiter and the name from a LIST response. Old servers leave any name unquoted, so an unquoted name
// extends to the end of the line.
func (x *words) folder() (delimiter, name string) {
	if rest, ok := strings.CutPrefix(strings.TrimLeft(x.line, " "), `"\" `); ok { // the backslash is not escaped
		delimiter, x.line = `\`, rest
	} else {
		delimiter = x.value()
	}
	s := strings.Trim(x.line, " ")
	if _, ok := literalSize(s); ok {
		return delimiter, x.value()
	}
	x.line = ""
	if !strings.HasPrefix(s, `"`) {
		return delimiter, s
	}
	if name, rest, ok := unquote(s); ok && (rest == "" || strings.HasPrefix(rest, " (")) { // RFC 5258 has more
		return delimiter, name
	}
	return delimiter, strings.Trim(s, `"`)
}

// list returns the words of a list, but not those of lists in it.
func (x *words) list() (out []string) {
	if x.next().kind != opening {
		return nil
	}
	for depth := 1; depth > 0; {
		switch w := x.next(); w.kind {
		case end:
			return out
		case opening:
			depth++
		case closing:
			depth--
		case atom, quoted:
			if depth == 1 {
				out = append(out, w.text)
			}
		}
	}
	return out
}
