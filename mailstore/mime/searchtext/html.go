package searchtext

import (
	"bufio"
	"bytes"
	"html"
	"io"
	"strings"
)

// htmlText reads the visible text of HTML: it replaces each run of tags, comments and scripts with one space, and
// decodes entities. It is only for searching, and accepts any input.
type htmlText struct {
	r     *bufio.Reader
	out   []byte // not yet returned
	begun []byte // the start of an unfinished entity
	blank bool   // the last output was a space
	skip  string // the enclosing element whose text is hidden, such as "style"
}

// HTML returns a reader of the visible text of an HTML document.
func HTML(r io.Reader) io.Reader { return &htmlText{r: bufio.NewReader(r)} }

// longestEntity is the length of the longest HTML entity, in bytes.
const longestEntity = 33

// joining lists the inline elements, which do not separate words.
var joining = map[string]bool{
	"a": true, "abbr": true, "b": true, "bdi": true, "bdo": true, "big": true, "code": true, "del": true, "em": true, "font": true, "i": true,
	"ins": true, "mark": true, "s": true, "small": true, "span": true, "strong": true, "sub": true, "sup": true, "tt": true,
	"u": true, "wbr": true,
}

// Read implements io.Reader: it returns the visible text, without tags, comments and scripts.
func (h *htmlText) Read(p []byte) (int, error) {
	for len(h.out) == 0 {
		if err := h.fill(); err != nil {
			return 0, err
		}
	}
	n := copy(p, h.out)
	h.out = h.out[n:]
	return n, nil
}

// fill reads the text up to the next tag, and that tag.
func (h *htmlText) fill() error {
	run, err := h.r.ReadSlice('<')
	tag := err == nil
	if tag {
		run = run[:len(run)-1]
	}
	if h.skip == "" {
		h.text(run, err == bufio.ErrBufferFull)
	}
	switch {
	case tag:
		return h.tag()
	case err == bufio.ErrBufferFull, err == io.EOF && len(h.out) > 0:
		return nil
	}
	return err
}

func (h *htmlText) text(run []byte, more bool) {
	if len(h.begun) > 0 {
		run = append(h.begun, run...)
		h.begun = nil
	}
	if i := bytes.LastIndexByte(run, '&'); more && i >= 0 && len(run)-i < longestEntity {
		h.begun = bytes.Clone(run[i:])
		run = run[:i]
	}
	s := string(run)
	if strings.IndexByte(s, '&') >= 0 {
		s = html.UnescapeString(s)
	}
	out := make([]byte, 0, len(s)+1)
	s = strings.ReplaceAll(s, "\u00a0", " ")
	for i := range len(s) {
		switch c := s[i]; {
		case c != ' ' && (c < '\t' || c > '\r'):
			out, h.blank = append(out, c), false
		case !h.blank:
			out, h.blank = append(out, ' '), true
		}
	}
	h.out = out
}

// tag reads a tag after its "<".
func (h *htmlText) tag() error {
	first, err := h.r.Peek(1)
	if err != nil {
		return h.last(err)
	}
	if c := first[0] | 0x20; (c < 'a' || c > 'z') && first[0] != '/' && first[0] != '!' && first[0] != '?' {
		if h.skip == "" {
			h.out, h.blank = append(h.out, '<'), false
		}
		return nil
	}
	if start, _ := h.r.Peek(3); string(start) == "!--" && h.skip == "" {
		return h.last(h.comment())
	}
	name := make([]byte, 0, 16)
	before, quote := byte(0), byte(0) // quote: within an attribute's value
	for named := true; ; {
		c, err := h.r.ReadByte()
		if err != nil {
			return h.last(err)
		}
		switch {
		case quote != 0:
			if c == quote {
				quote = 0
			}
			continue
		case c == '>':
			h.end(strings.ToLower(string(name)))
			return nil
		case h.skip != "" && (len(name) == 0 && c != '/' || len(name) > 1+len(h.skip)):
			return nil // not the end tag of the skipped element
		case (c == '"' || c == '\'') && before == '=':
			quote = c
		case c == ' ' || '\t' <= c && c <= '\r':
			named = false
			continue
		}
		if before = c; named && len(name) < cap(name) {
			name = append(name, c)
		}
	}
}

// last postpones io.EOF until the buffered output has been read.
func (h *htmlText) last(err error) error {
	if err == io.EOF && len(h.out) > 0 {
		return nil
	}
	return err
}

func (h *htmlText) comment() error {
	dashes := 0
	h.r.Discard(3)
	for {
		c, err := h.r.ReadByte()
		switch {
		case err != nil:
			return err
		case c == '-':
			dashes++
			continue
		case c == '>' && dashes >= 2:
			return nil
		}
		dashes = 0
	}
}

// end handles a complete tag.
func (h *htmlText) end(name string) {
	closed, ends := strings.CutPrefix(name, "/")
	if h.skip != "" {
		if ends && closed == h.skip {
			h.skip = ""
		}
		return
	}
	if !ends && (name == "script" || name == "style") {
		h.skip = name
	}
	if closed = strings.TrimSuffix(closed, "/"); !joining[closed] && !h.blank {
		h.out, h.blank = append(h.out, ' '), true
	}
}
