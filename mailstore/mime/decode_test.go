package mime

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestTextDoesNotDependOnTheSizeOfReads(t *testing.T) {
	const utf8Text = "Veselý – 𝄞 žluťoučký"
	for input, want := range map[string]string{utf8Text: utf8Text, "Veselý, caf\xe9 noir": "Veselý, café noir"} {
		for _, wrap := range []func(io.Reader) io.Reader{iotest.OneByteReader, iotest.HalfReader, iotest.DataErrReader} {
			for _, offset := range []int{0, 505, 506, 507, 4089, 4090, 4091} { // around the ends of io.ReadAll's buffer and of ours
				padding := strings.Repeat("x", offset)
				got, err := io.ReadAll(wrap(new(Part).Text(strings.NewReader(padding + input))))
				if text := strings.TrimPrefix(string(got), padding); err != nil || text != want {
					t.Errorf("at offset %d: got %q, %v; want %q", offset, text, err, want)
				}
			}
		}
	}
}
