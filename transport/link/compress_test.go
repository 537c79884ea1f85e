package link

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"pgregory.net/rapid"
)

func randomBytes(n int) []byte {
	b := make([]byte, n)
	rand.NewChaCha8([32]byte{}).Read(b)
	return b
}

func testCodec(t testing.TB) *codec {
	c, err := newCodec()
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func always() bool { return true }

func TestCompressionShortensWhatCrossesTheLine(t *testing.T) {
	attachment := []byte(base64.StdEncoding.EncodeToString(randomBytes(300_000)))
	for _, tc := range []struct {
		name     string
		line     *line
		class    Class
		data     []byte
		min, max float64 // bytes on the line per byte
	}{
		{"base64", dsl(), Bulk | Compressed, attachment, 0.75, 0.85},
		{"a copy", dsl(), Copy | Compressed, attachment, 0.75, 0.85},
		{"random bytes", dsl(), Bulk | Compressed, randomBytes(400_000), 1, 1.12},
		{"not requested", dsl(), Bulk, attachment, 1, 1.12},
		{"a local network", &line{rate: 1000 * mbit, rtt: 200 * time.Microsecond, buffer: time.Second}, Bulk | Compressed, attachment, 1, 1.12},
	} {
		behindLine(t, tc.line, 1, func(s *site) {
			before := s.carried()
			s.send(s.senders[0], tc.class, tc.data)
			if got := float64(s.carried()-before) / float64(len(tc.data)); got < tc.min || got > tc.max {
				t.Errorf("%s: %.2f bytes on the line per byte, want %v to %v", tc.name, got, tc.min, tc.max)
			}
		})
	}
}

func TestWriteEachCompressesEachPieceAlone(t *testing.T) {
	run(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		b.echo(t.Context(), "echo/1")
		w.startAll()
		w.connected()
		secret, text := randomBytes(1000), bytes.Repeat([]byte("abc"), 1000)
		for class, maxBytes := range map[Class]int64{Copy | Compressed: 2200, Copy: 5000} {
			c, err := a.Dial(t.Context(), b.id, "echo/1", class)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			pieces := [][]byte{secret, secret, text}
			writeErr := errors.Join(c.WriteEach(pieces), c.CloseWrite())
			got, err := io.ReadAll(c)
			if n := c.BytesWritten(); writeErr != nil || err != nil || !bytes.Equal(got, bytes.Join(pieces, nil)) || n < 2000 || n > maxBytes {
				t.Errorf("class %v: wrote %d bytes, read %d: %v, %v", class, n, len(got), writeErr, err)
			}
		}
	})
}

func TestDirectAndSplicedStreamsAreCompressed(t *testing.T) {
	text := strings.Repeat("The quarterly report is attached. ", 6000)
	run(t, 3, func(t *testing.T, w *world) {
		a, via, b := w.nodes[0], w.nodes[1], w.nodes[2]
		b.echo(t.Context(), "echo/1")
		w.startAll()
		w.connected()
		direct, err1 := a.Dial(t.Context(), b.id, "echo/1", Copy|Compressed)
		spliced, err2 := a.DialVia(t.Context(), via.id, b.id, "echo/1", Copy|Compressed)
		if err := errors.Join(err1, err2); err != nil {
			t.Fatal(err)
		}
		for _, c := range []*Conn{direct, spliced} {
			defer c.Close()
			go func() {
				io.WriteString(c, text)
				c.CloseWrite()
			}()
			got, err := io.ReadAll(c)
			if err != nil || string(got) != text || c.BytesWritten() >= 10_000 {
				t.Errorf("via %v: wrote %d bytes, read %d, %v", c.Via(), c.BytesWritten(), len(got), err)
			}
			if c.BytesRead() == 0 || c.BytesRead() >= int64(len(text)) {
				t.Errorf("via %v: %d bytes arrived for %d", c.Via(), c.BytesRead(), len(got))
			}
		}
	})
}

// timeouts fails every second read.
type timeouts struct {
	io.Reader
	fails bool
}

func (r *timeouts) Read(p []byte) (int, error) {
	if r.fails = !r.fails; r.fails {
		return 0, os.ErrDeadlineExceeded
	}
	return r.Reader.Read(p)
}

func TestBlocksSurviveTimeoutsAndReportTruncation(t *testing.T) {
	c := testCodec(t)
	sources := [][]byte{randomBytes(2*maxBlock + 1), bytes.Repeat([]byte("abc"), maxBlock)}
	rapid.Check(t, func(t *rapid.T) {
		var wire bytes.Buffer
		var want, got []byte
		for range rapid.IntRange(1, 4).Draw(t, "writes") {
			data := rapid.SampledFrom(sources).Draw(t, "source")[:rapid.IntRange(1, 2*maxBlock+1).Draw(t, "size")]
			c.writeBlocks(wire.Write, data, always)
			want = append(want, data...)
		}
		cut := rapid.IntRange(0, 1).Draw(t, "cut")
		r := blockReader{codec: c, read: (&timeouts{Reader: iotest.DataErrReader(bytes.NewReader(wire.Bytes()[:wire.Len()-cut]))}).Read}
		err := os.ErrDeadlineExceeded
		for buf := make([]byte, 5000); err == nil || err == os.ErrDeadlineExceeded; {
			var n int
			n, err = r.Read(buf)
			got = append(got, buf[:n]...)
		}
		if cut == 0 && (err != io.EOF || !bytes.Equal(got, want)) || cut == 1 && err != io.ErrUnexpectedEOF {
			t.Fatalf("%d of %d bytes, %v", len(got), len(want), err)
		}
	})
}

func oversizedBlock(c *codec) []byte {
	frame := c.encoder.EncodeAll(make([]byte, 100*maxBlock), nil)
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(frame))|blockIsCompressed), frame...)
}

func TestABlockCannotExpandBeyondTheLimit(t *testing.T) {
	c := testCodec(t)
	got, err := io.ReadAll(&blockReader{codec: c, read: bytes.NewReader(oversizedBlock(c)).Read})
	if len(got) > 0 || !errors.Is(err, ErrReset) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
}

func FuzzBlocks(f *testing.F) {
	c := testCodec(f)
	var wire bytes.Buffer
	c.writeBlocks(wire.Write, []byte("short"), always)
	c.writeBlocks(wire.Write, bytes.Repeat([]byte("long "), 1000), always)
	f.Add(wire.Bytes())
	f.Add(oversizedBlock(c))
	f.Fuzz(func(t *testing.T, b []byte) {
		n, _ := io.Copy(io.Discard, &blockReader{codec: c, read: bytes.NewReader(b).Read})
		if n > int64(len(b)/blockHead)*maxBlock {
			t.Errorf("%d bytes became %d", len(b), n)
		}
	})
}
