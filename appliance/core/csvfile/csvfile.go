// Package csvfile writes the CSV files that administrators open in spreadsheet programs.
package csvfile

import (
	"encoding/csv"
	"io"
	"strings"
)

// Writer writes CSV rows of untrusted text. It escapes the cells so that spreadsheet programs do
// not evaluate them as formulas.
type Writer struct {
	out *csv.Writer
	err error
}

// NewWriter starts a UTF-8 CSV file on w. language is a code such as "en". It selects the separator
// that spreadsheet programs expect in that language: a comma for English and a semicolon otherwise.
func NewWriter(w io.Writer, language string) *Writer {
	_, err := io.WriteString(w, "\ufeff") // Excel needs the byte order mark to detect UTF-8
	out := csv.NewWriter(w)
	if out.UseCRLF = true; language != "en" {
		out.Comma = ';'
	}
	return &Writer{out, err}
}

// Write adds a row. Flush reports any error.
func (w *Writer) Write(cells ...string) {
	row := make([]string, len(cells))
	for i, cell := range cells {
		row[i] = withoutFormulas(cell)
	}
	w.out.Write(row)
}

// Flush writes the buffered rows and returns the first error.
func (w *Writer) Flush() error {
	if w.err != nil {
		return w.err
	}
	w.out.Flush()
	return w.out.Error()
}

// withoutFormulas puts an apostrophe wherever a spreadsheet program would begin a formula: at the start of a cell, and after a
// separator, because the program may split the line at the one that was not quoted.
func withoutFormulas(cell string) string {
	var b strings.Builder
	isAtStart := true
	for _, r := range cell {
		if isAtStart && strings.ContainsRune("=+-@", r) {
			b.WriteByte('\'')
		}
		b.WriteRune(r)
		isAtStart = strings.ContainsRune(",;\t\r\n", r) || isAtStart && (r == ' ' || r == '"')
	}
	return b.String()
}
