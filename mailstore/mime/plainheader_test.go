package mime

import (
	"strings"
	"testing"
)

func FuzzPlainHeaderSizeAgreesWithParse(f *testing.F) {
	for text, isPlain := range map[string]bool{
		"A: b\r\n c\r\nD : e\r\n\r\nbody": true, "A: b\n\n": true, "\r\nbody": true, " x\r\n\r\n": false, "A: b\r\nno field\r\n\r\n": false,
		"From me\r\nA: b\r\n\r\n": false, "A: b\r\n": false, "": false,
	} {
		if f.Add(text); isPlain != (PlainHeaderSize([]byte(text)) > 0) {
			f.Errorf("%q: want a plain header: %v", text, isPlain)
		}
	}
	f.Fuzz(func(t *testing.T, text string) {
		s, err := Parse(strings.NewReader(text), int64(len(text)))
		if size := PlainHeaderSize([]byte(text)); size > 0 && (err != nil || s.Root.Header != 0 || s.Root.Body != int64(size)) {
			t.Errorf("%q: the header has %d bytes, but Parse found %+v, %v", text, size, s, err)
		}
	})
}
