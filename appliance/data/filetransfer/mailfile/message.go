// Package mailfile reads and writes the file formats of mail: mbox (RFC 4155) with the status fields of common mail clients,
// single messages (.eml), and the file names of Maildir. It streams, and opens no files itself.
package mailfile

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"posthouse/mailstore/mime"
)

// The system flags of IMAP. Any other flag is a keyword.
const (
	Seen     = `\Seen`
	Answered = `\Answered`
	Flagged  = `\Flagged`
	Deleted  = `\Deleted`
	Draft    = `\Draft`
)

const (
	bufferBytes = 32 << 10
	// maxHeaderBytes is how much of a header is searched for status fields. The rest is passed on unchanged.
	maxHeaderBytes = 256 << 10
	byteOrderMark  = "\ufeff"
)

// ErrNotMail means that a file does not begin like a message or an mbox file.
var ErrNotMail = errors.New("not a mail file")

// Message is a message read from an mbox or .eml file, with the metadata found in that file.
type Message struct {
	// Text yields the message with CRLF line endings.
	Text  io.Reader
	Flags []string // IMAP system flags and keywords
	// Categories has the keywords for the Outlook categories in the header.
	Categories []string
	// HasStatus reports whether the file records the message's read or unread state.
	HasStatus bool
	// Received is when the message was received, or zero if the file has no usable date.
	Received time.Time
	// Folders lists the folders that correspond to the message's Gmail labels, with "/" between
	// levels. It is nil for mail from other sources.
	Folders []string
	// IsExpunged marks a message that was deleted or moved in Thunderbird, which keeps it in the file until the folder is compacted.
	IsExpunged bool
}

var fieldStart = regexp.MustCompile(`^[!-9;-~]{1,200}[ \t]*:`)

// HasHeader reports whether the first bytes of a file look like a message.
func HasHeader(start []byte) bool {
	start = bytes.ToLower(trimStart(start))
	return fieldStart.Match(start) && slices.ContainsFunc([]string{"from:", "received:", "message-id:"}, func(name string) bool {
		return bytes.HasPrefix(start, []byte(name)) || bytes.Contains(start, []byte("\n"+name))
	})
}

func trimStart(b []byte) []byte { return bytes.TrimLeft(b, byteOrderMark+" \t\r\n") }

// skipStart skips a byte order mark and blank lines, which editors add, and returns the bytes that follow.
func skipStart(in *bufio.Reader) ([]byte, error) {
	start, err := in.Peek(lookaheadBytes)
	if err != nil && err != io.EOF {
		return nil, err
	}
	in.Discard(len(start) - len(trimStart(start)))
	start, _ = in.Peek(lookaheadBytes)
	return start, nil
}

// ReadMessage reads a file that holds one message. It converts line endings to CRLF, unless the first
// line already ends in CRLF.
func ReadMessage(r io.Reader) (*Message, error) {
	in := bufio.NewReaderSize(r, lookaheadBytes)
	start, err := skipStart(in)
	if err != nil {
		return nil, err
	}
	if isSeparator(start) { // Thunderbird saves it with the message
		in.ReadSlice('\n')
		start, _ = in.Peek(lookaheadBytes)
	}
	first, _, _ := bytes.Cut(start, []byte("\n"))
	if !fieldStart.Match(start) || bytes.Contains(bytes.TrimRight(first, "\r"), []byte("\r")) { // lines that end with CR alone
		return nil, ErrNotMail
	}
	text := &textReader{in: in, keepsLineEndings: bytes.HasSuffix(first, []byte("\r"))}
	h, err := readHeader(text)
	if err != nil {
		return nil, err
	}
	m := &Message{Text: io.MultiReader(bytes.NewReader(h.all), text), Received: h.date()}
	m.readStatus(h)
	m.IsExpunged = false // the user chose to save this file
	return m, nil
}

// textReader reads the text of one message.
type textReader struct {
	in *bufio.Reader
	// isMbox ends the text at the next separator line, and removes the quoting of lines that resemble one.
	isMbox, keepsLineEndings bool

	isInLine, endsWithCR, hasEnded bool
	buffer, unread                 []byte
}

// next returns the next line, or a part of it if it is long. The result is valid until the next call.
func (t *textReader) next() ([]byte, error) {
	isLineStart := t.isMbox && !t.isInLine
	if t.hasEnded || isLineStart && t.isAtEnd() {
		t.hasEnded = true
		return nil, io.EOF
	}
	line, err := t.in.ReadSlice('\n')
	if len(line) == 0 || err != nil && err != io.EOF && err != bufio.ErrBufferFull {
		return nil, err
	}
	if isLineStart && line[0] == '>' && bytes.HasPrefix(bytes.TrimLeft(line, ">"), []byte("From ")) {
		line = line[1:]
	}
	t.buffer, t.isInLine = append(t.buffer[:0], line...), err != nil
	hasCR := bytes.HasSuffix(line, []byte("\r\n")) || len(line) == 1 && t.endsWithCR
	if t.endsWithCR = line[len(line)-1] == '\r'; err == nil && !hasCR && !t.keepsLineEndings {
		t.buffer = append(t.buffer[:len(line)-1], "\r\n"...)
	}
	if isLineStart && string(t.buffer) == "\r\n" && t.isAtEnd() { // the empty line belongs to the separator
		t.hasEnded = true
		return nil, io.EOF
	}
	return t.buffer, nil
}

func (t *textReader) isAtEnd() bool {
	start, err := t.in.Peek(len("From "))
	if string(start) != "From " {
		return len(start) == 0 && err == io.EOF
	}
	start, _ = t.in.Peek(lookaheadBytes)
	return isSeparator(start)
}

// Read implements io.Reader: it returns the message's text, and io.EOF at the end of the message.
func (t *textReader) Read(p []byte) (n int, err error) {
	for n < len(p) && err == nil {
		if len(t.unread) == 0 {
			t.unread, err = t.next()
		}
		copied := copy(p[n:], t.unread)
		n, t.unread = n+copied, t.unread[copied:]
	}
	return n, err
}

// header is the start of a message, up to and including the empty line.
type header struct {
	all, withoutStatus []byte
	// fields has the unfolded first value of each status field, of Received and of Date, by its name in lower case.
	fields map[string]string
}

func readHeader(t *textReader) (*header, error) {
	h := &header{fields: map[string]string{}}
	var name string
	var value []byte
	endField := func() {
		if _, isKnown := h.fields[name]; !isKnown && (name == "received" || name == "date" || slices.Contains(statusFields, name)) {
			h.fields[name] = strings.TrimSpace(string(value))
		}
	}
	defer endField()
	for len(h.all) < maxHeaderBytes {
		isInLine := t.isInLine
		line, err := t.next()
		if err == io.EOF {
			break
		} else if err != nil {
			return nil, err
		}
		content := bytes.TrimRight(line, "\r\n")
		if isInLine || line[0] == ' ' || line[0] == '\t' {
			value = append(value, content...)
		} else {
			endField()
			before, after, _ := bytes.Cut(content, []byte(":"))
			name, value = strings.ToLower(string(before)), append(value[:0], after...)
		}
		if h.all = append(h.all, line...); !slices.Contains(statusFields, name) {
			h.withoutStatus = append(h.withoutStatus, line...)
		}
		if len(content) == 0 && !isInLine {
			break
		}
	}
	return h, nil
}

// date returns when the last server received the message, or else when it was written, or the zero time.
func (h *header) date() time.Time {
	received := h.fields["received"]
	if i := strings.LastIndexByte(received, ';'); i >= 0 { // without it, host names and IDs could pass for parts of a date
		if t := parseDate(received[i+1:]); !t.IsZero() {
			return t
		}
	}
	return parseDate(h.fields["date"])
}

// parseDate returns the zero time unless text has a date after 1970, which programs write when they have none.
func parseDate(text string) time.Time {
	if t, ok := mime.ParseDate([]byte(text)); ok && t.Unix() > 0 {
		return t
	}
	return time.Time{}
}
