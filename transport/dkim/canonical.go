package dkim

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"slices"
	"strings"

	"posthouse/mailstore/mime"
	"posthouse/transport"
)

// canonicalization is one of the two forms in which text is hashed (RFC 6376 section 3.4).
type canonicalization string

const (
	simple  canonicalization = "simple"
	relaxed canonicalization = "relaxed" // survives systems that refold lines and remove spaces
)

// field is a header field as written, without its last line end.
type field string

func (f field) name() string {
	name, _, _ := strings.Cut(string(f), ":")
	return strings.ToLower(strings.TrimRight(name, " \t"))
}

func (f field) value() string {
	_, value, _ := strings.Cut(string(f), ":")
	return value
}

// canonical returns the field as it is hashed, without a line end.
func (f field) canonical(c canonicalization) string {
	if c == simple {
		return string(f)
	}
	return f.name() + ":" + strings.Join(words(f.value()), " ")
}

// words splits at folding white space, which unlike Unicode's is only these four characters.
func words(s string) []string {
	return strings.FieldsFunc(s, func(r rune) bool { return r == ' ' || r == '\t' || r == '\r' || r == '\n' })
}

// header is a message's fields from the top. Like other verifiers, and unlike package mime, it extends to the first empty line
// even if a line is malformed.
type header []field

func splitHeader(block string) (h header) {
	start := 0
	for i := range len(block) {
		if i+1 == len(block) || block[i] == '\n' && block[i+1] != ' ' && block[i+1] != '\t' {
			h, start = append(h, field(strings.TrimSuffix(block[start:i+1], "\r\n"))), i+1
		}
	}
	return h
}

func (h header) String() string {
	var b strings.Builder
	for _, f := range h {
		b.WriteString(string(f) + "\r\n")
	}
	return b.String()
}

// present returns each of the names as often as it occurs.
func (h header) present(names []string) (found []string) {
	for _, f := range h {
		if i := indexOfName(names, f.name()); i >= 0 {
			found = append(found, names[i])
		}
	}
	return found
}

// pick returns the fields that a signature's h= tag names. Repeated names count from the bottom (RFC 6376 section 5.4.2).
func (h header) pick(names []string) (picked header) {
	byName := map[string]header{}
	for _, f := range h {
		name := f.name()
		byName[name] = append(byName[name], f)
	}
	for _, name := range names {
		name = strings.ToLower(name)
		if left := byName[name]; len(left) > 0 {
			picked, byName[name] = append(picked, left[len(left)-1]), left[:len(left)-1]
		}
	}
	return picked
}

// authors returns the addresses in From, or none unless there is exactly one such field (RFC 5322 section 3.6).
func (h header) authors() []mime.Address {
	from := h.pick([]string{"From", "From"})
	if len(from) != 1 {
		return nil
	}
	list, cut := mime.ParseAddresses([]byte(from[0].value()), mime.MaxAddresses)
	if cut {
		return nil
	}
	return list
}

// Message is a stored message with its header in memory.
type Message struct {
	header    header
	stored    transport.Body
	bodyStart int64
}

// ReadMessage reads the header. ok is false after an error, or if the header is larger than mime.MaxHeaderSize.
func ReadMessage(stored transport.Body) (m *Message, ok bool, err error) {
	r, err := stored.Open()
	if err != nil {
		return nil, false, fmt.Errorf("open message: %w", err)
	}
	defer r.Close()

	const chunkBytes = 1 << 10
	lines := bufio.NewReaderSize(io.LimitReader(r, mime.MaxHeaderSize), chunkBytes)
	var block strings.Builder
	block.Grow(chunkBytes)
	for {
		line, err := lines.ReadSlice('\n')
		isLineStart := block.Len() == 0 || strings.HasSuffix(block.String(), "\n")
		if isLineStart && string(line) == "\r\n" {
			return &Message{splitHeader(block.String()), stored, int64(block.Len() + len(line))}, true, nil
		}
		block.Write(line)
		if err == io.EOF {
			return &Message{splitHeader(block.String()), stored, int64(block.Len())}, int64(block.Len()) == stored.Size(), nil
		}
		if err != nil && err != bufio.ErrBufferFull {
			return nil, false, fmt.Errorf("read header: %w", err)
		}
	}
}

// HasBareCR reports whether the header has a CR without an LF, at which other programs may begin another field.
func (m *Message) HasBareCR() bool {
	return slices.ContainsFunc(m.header, func(f field) bool { return strings.Count(string(f), "\r") != strings.Count(string(f), "\r\n") })
}

// Values returns the raw values of the header fields with a name, which is given in lower case.
func (m *Message) Values(name string) (values []string) {
	for _, f := range m.header {
		if len(f) > len(name) && strings.EqualFold(string(f[:len(name)]), name) && f.name() == name { // f.name allocates
			values = append(values, f.value())
		}
	}
	return values
}

// hashBody returns the SHA-256 of the canonical body (RFC 6376 sections 3.4.3 and 3.4.4). Stored messages have no bare CR or LF.
func (m *Message) hashBody(c canonicalization) ([]byte, error) {
	r, err := m.stored.Open()
	if err != nil {
		return nil, fmt.Errorf("open message: %w", err)
	}
	defer r.Close()
	sum := sha256.New()
	out := bufio.NewWriterSize(sum, 16<<10)
	in := bufio.NewReaderSize(io.NewSectionReader(r, m.bodyStart, m.stored.Size()-m.bodyStart), 32<<10)
	// Line ends and spaces are held back until text follows them.
	lineEnds, space, hasText := 0, false, false
	write := func(text []byte) {
		if len(text) == 0 {
			return
		}
		for ; lineEnds > 0; lineEnds-- {
			out.WriteString("\r\n")
		}
		if space {
			out.WriteByte(' ')
		}
		out.Write(text)
		space, hasText = false, true
	}
	for err != io.EOF {
		var line []byte
		if line, err = in.ReadSlice('\n'); err != nil && err != io.EOF && err != bufio.ErrBufferFull {
			return nil, fmt.Errorf("read message: %w", err)
		}
		line = bytes.TrimRight(line, "\r\n")
		if c == relaxed && (bytes.IndexByte(line, ' ') >= 0 || bytes.IndexByte(line, '\t') >= 0) {
			start := 0
			for i, b := range line {
				if b == ' ' || b == '\t' {
					write(line[start:i])
					space, start = true, i+1
				}
			}
			line = line[start:]
		}
		write(line)
		if err == nil {
			lineEnds, space = lineEnds+1, false
		}
	}
	if hasText || c == simple {
		out.WriteString("\r\n")
	}
	out.Flush()
	return sum.Sum(nil), nil
}
