package access

import (
	"bytes"
	"io"
	"unicode/utf8"

	"posthouse/mailstore/mime/searchtext"
)

func fold(s string) []byte { return searchtext.AppendFolded(nil, []byte(s)) }

// Fold is searchtext.Fold.
func Fold(s string) string { return searchtext.Fold(s) }

// HTMLText is searchtext.HTML.
func HTMLText(r io.Reader) io.Reader { return searchtext.HTML(r) }

// foldStream calls f with the folded text of r, piece by piece. f returns the number of trailing bytes to repeat at the
// start of the next piece, or a negative number to stop.
func (c *candidate) foldStream(r io.Reader, f func(folded []byte) (keep int)) error {
	if c.buffer == nil {
		c.buffer = make([]byte, textBuffer)
	}
	buf, text := c.buffer, c.folded[:0]
	defer func() { c.folded = text }()
	n := 0 // bytes in buf
	for {
		m, err := r.Read(buf[n:])
		n += m
		whole := n
		if err == nil {
			for i := 1; i <= min(utf8.UTFMax, n); i++ { // keep an unfinished character
				if c := buf[n-i]; utf8.RuneStart(c) {
					if !utf8.FullRune(buf[n-i : n]) {
						whole = n - i
					}
					break
				}
			}
		}
		if whole > 0 {
			text = searchtext.AppendFolded(text, buf[:whole])
			keep := f(text)
			if keep < 0 {
				return nil
			}
			if len(text) > keep {
				text = append(text[:0], text[len(text)-keep:]...)
			}
			n = copy(buf, buf[whole:n])
		}
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// streamContains looks for folded text in r.
func (c *candidate) streamContains(r io.Reader, folded []byte) (found bool, err error) {
	err = c.foldStream(r, func(text []byte) int {
		if found = bytes.Contains(text, folded); found {
			return -1
		}
		return len(folded) - 1
	})
	return found, err
}
