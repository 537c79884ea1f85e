// Package doctext extracts the text of PDF, Office Open XML and OpenDocument files. It recognizes no text in images, and
// does not read the binary formats of Office 2003.
//
// The files come from strangers, so the node only calls Request. Serve runs in posthouse-extract@.service, a confined
// process for each file. DESIGN.md describes the protocol.
package doctext

import (
	"bytes"
	"context"
	"errors"
	"os/exec"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

const (
	// MaxFileBytes is the size of the largest file that is read.
	MaxFileBytes = 50_000_000
	// MaxTextBytes limits the text of a file.
	MaxTextBytes = 2 << 20
	// PDFProgram is Poppler's converter. Without it, PDF files have no text.
	PDFProgram = "pdftotext"
	// MaxDuration is shorter than the unit's RuntimeMaxSec, so that a slow file still yields the start of its text.
	MaxDuration = 20 * time.Second

	// pdfHeaderBytes is how far PDF viewers look for the header.
	pdfHeaderBytes = 1024
)

var errLimit = errors.New("the document exceeds a limit")

// Text is the text of a file. It is empty for a file that is encrypted, a scan, too large or of an unknown format.
type Text struct {
	// Content is valid UTF-8. Line feeds separate paragraphs and rows, and tabs separate cells.
	Content string
	// IsPartial is set if a limit or damage ended the extraction.
	IsPartial bool
}

// extract recognizes the format by the content, because senders often declare the wrong type.
func extract(ctx context.Context, file []byte) Text {
	ctx, cancel := context.WithTimeout(ctx, MaxDuration)
	defer cancel()

	var out output
	var err error
	switch {
	case bytes.HasPrefix(file, []byte("PK\x03\x04")):
		err = readOfficeFile(ctx, file, &out)
	case bytes.Contains(file[:min(len(file), pdfHeaderBytes)], []byte("%PDF-")):
		err = readPDF(ctx, file, &out)
	}

	content := norm.NFC.String(string(bytes.TrimSpace(out.text)))
	return Text{
		Content:   strings.ToValidUTF8(content[:min(len(content), MaxTextBytes)], ""),
		IsPartial: err != nil || len(content) > MaxTextBytes,
	}
}

// output collects text up to MaxTextBytes.
type output struct {
	text []byte
	err  error // errLimit once text was left out
}

// Write implements io.Writer.
func (o *output) Write(b []byte) (int, error) {
	n := min(len(b), MaxTextBytes-len(o.text))
	o.text = append(o.text, b[:n]...)
	if n < len(b) {
		o.err = errLimit
	}
	return n, o.err
}

func (o *output) add(s string) { o.Write([]byte(s)) }

// separate adds a space or a line feed, unless it would be redundant.
func (o *output) separate(separator byte) {
	if separator == '\n' {
		o.text = bytes.TrimRight(o.text, " \t")
	}
	if len(o.text) > 0 && o.text[len(o.text)-1] > ' ' {
		o.Write([]byte{separator})
	}
}

func readPDF(ctx context.Context, file []byte, out *output) error {
	cmd := exec.CommandContext(ctx, PDFProgram, "-q", "-enc", "UTF-8", "-nopgbrk", "-", "-")
	cmd.Stdin = bytes.NewReader(file)
	cmd.Stdout = out
	err := cmd.Run()

	out.text = repairIdeographs(out.text)
	return err
}

// repairIdeographs undoes what PDF does to Chinese and Japanese: lines end within words, and some fonts map a character to
// the radical that looks the same.
func repairIdeographs(text []byte) (repaired []byte) {
	const firstRadical, lastRadical = '\u2e80', '\u2fd5'
	isUnspaced := func(r rune) bool { return r == 'ー' || unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana) }

	for _, r := range string(text) {
		if r >= firstRadical && isUnspaced(r) {
			joined := bytes.TrimRight(repaired, "\n")
			if previous, _ := utf8.DecodeLastRune(joined); isUnspaced(previous) {
				repaired = joined
			}
		}

		if r >= firstRadical && r <= lastRadical {
			repaired = append(repaired, norm.NFKC.String(string(r))...)
		} else {
			repaired = utf8.AppendRune(repaired, r)
		}
	}
	return repaired
}
