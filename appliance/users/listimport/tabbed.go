package listimport

import (
	"bytes"
	"encoding/csv"
	"strings"
)

// requoteTabbed rewrites the quotation marks of a tab-separated list as RFC 4180 requires. A password in such a list may have a stray
// one, as in "a"b", or begin with a space and a quotation mark. Any other file is returned as it is, and so is a list with a line break
// in a value.
func requoteTabbed(data []byte) []byte {
	isBinary := bytes.IndexByte(data, 0) >= 0 // a workbook, or UTF-16
	if isBinary || firstSeparator(data) != '\t' {
		return data
	}

	var out bytes.Buffer
	w := csv.NewWriter(&out)
	w.Comma = '\t'
	text := bytes.TrimPrefix(data, []byte("\ufeff"))
	for line := range bytes.Lines(text) {
		if line[0] == '#' || !bytes.Contains(line, []byte(`"`)) || !bytes.Contains(line, []byte("\t")) {
			out.Write(line)
			continue
		}
		r := csv.NewReader(bytes.NewReader(line))
		r.Comma = '\t'
		r.LazyQuotes = true
		values, err := r.Read()
		if err != nil || strings.ContainsAny(strings.Join(values, ""), "\r\n") {
			return data
		}
		w.WriteAll([][]string{values}) // a bytes.Buffer takes everything
	}
	return out.Bytes()
}

// firstSeparator returns the first comma, semicolon or tab outside comments, or 0.
func firstSeparator(data []byte) byte {
	for line := range bytes.Lines(bytes.TrimPrefix(data, []byte("\ufeff"))) {
		if i := bytes.IndexAny(line, ",;\t"); i >= 0 && line[0] != '#' {
			return line[i]
		}
	}
	return 0
}
