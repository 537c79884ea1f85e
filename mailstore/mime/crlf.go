package mime

import "bytes"

// WithCRLF returns a copy of a message in which every line, including the last, ends with CRLF.
func WithCRLF(text []byte) []byte {
	out := make([]byte, 0, len(text)+2)
	for line := range bytes.Lines(text) {
		line = bytes.TrimSuffix(line, []byte("\n"))
		line = bytes.TrimSuffix(line, []byte("\r"))
		out = append(out, line...)
		out = append(out, "\r\n"...)
	}
	return out
}
