package deflate

import (
	"bytes"
	"compress/flate"
	"encoding/base64"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"testing"
)

func noise(size int) []byte {
	b := make([]byte, size)
	rand.NewChaCha8([32]byte{byte(size)}).Read(b)
	return b
}

// attachment returns a file that is already compressed, as a message has it.
func attachment(size int) (text []byte) {
	for line := range slices.Chunk(noise(size), 57) {
		text = base64.StdEncoding.AppendEncode(text, line)
		text = append(text, "\r\n"...)
	}
	return text
}

func prose(size int) []byte {
	const sentence = "Please find the offer attached.\r\n"
	return bytes.Repeat([]byte(sentence), size/len(sentence)+1)[:size]
}

// pack compresses text in writes of a size, and checks that compress/flate reads it back.
func pack(t *testing.T, w *Writer, text []byte, writeSize int) []byte {
	t.Helper()
	var packed bytes.Buffer
	w.Reset(&packed)
	for part := range slices.Chunk(text, writeSize) {
		if n, err := w.Write(part); n != len(part) || err != nil {
			t.Fatalf("wrote %d of %d bytes: %v", n, len(part), err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}

	stream := bytes.NewReader(packed.Bytes())
	got, err := io.ReadAll(flate.NewReader(stream))
	if err != nil || !bytes.Equal(got, text) || stream.Len() > 0 {
		t.Fatalf("read %d of %d bytes, and left %d: %v", len(got), len(text), stream.Len(), err)
	}
	return packed.Bytes()
}

func TestSizes(t *testing.T) {
	w := NewWriter()
	for name, c := range map[string]struct {
		text    []byte
		percent int
	}{
		"attachment": {attachment(1 << 20), 77},
		"prose":      {prose(1 << 20), 2},
		"noise":      {noise(1 << 20), 101},
	} {
		if got := len(pack(t, w, c.text, 4096)); got*100 > len(c.text)*c.percent {
			t.Errorf("%s: %d bytes became %d, want at most %d%%", name, len(c.text), got, c.percent)
		}
	}
}

func TestAnAbandonedStreamLeavesNothingBehind(t *testing.T) {
	reader, closed := io.Pipe()
	reader.Close()
	w := NewWriter()
	w.Reset(closed)
	if _, err := w.Write(prose(2 * blockSize)); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("the error is %v", err)
	}
	pack(t, w, prose(100), 100)

	w.Reset(io.Discard)
	w.Write(prose(100))
	pack(t, w, prose(100), 100)
}

// Each of kinds adds a part to the text. A repetition makes a block refer to an earlier one, which may have been substituted.
func FuzzRoundTrip(f *testing.F) {
	f.Add([]byte{}, uint32(0), uint16(0))
	for _, size := range []uint32{1, 33, 128, blockSize - 1, blockSize, blockSize + 1, 2 * blockSize} {
		for _, kinds := range [][]byte{{0}, {1}, {2}, {1, 3, 0, 2, 3, 1, 0}} {
			f.Add(kinds, size, uint16(size))
		}
	}
	w := NewWriter()
	f.Fuzz(func(t *testing.T, kinds []byte, size uint32, writeSize uint16) {
		var text []byte
		encoded := func(size int) []byte { return attachment(size)[:size] }
		repetition := func(int) []byte { return text[max(0, len(text)-9000):] }
		parts := []func(int) []byte{prose, encoded, noise, repetition}
		for _, kind := range kinds[:min(len(kinds), 8)] {
			text = append(text, parts[int(kind)%len(parts)](int(size%(3*blockSize)))...)
		}
		pack(t, w, text, int(writeSize)+1)
	})
}

func BenchmarkMessage(b *testing.B) {
	type compressor interface {
		io.WriteCloser
		Reset(io.Writer)
	}
	text := slices.Concat(prose(3000), attachment(750_000))
	fast, _ := flate.NewWriter(nil, flate.BestSpeed)
	thorough, _ := flate.NewWriter(nil, 7) // the lowest level that shrinks base64
	for name, w := range map[string]compressor{"ours": NewWriter(), "level 1": fast, "level 7": thorough} {
		b.Run(name, func(b *testing.B) {
			var packed bytes.Buffer
			for b.Loop() {
				packed.Reset()
				w.Reset(&packed)
				w.Write(text)
				w.Close()
			}
			b.ReportMetric(float64(packed.Len())/float64(len(text)), "bytes/byte")
		})
	}
}
