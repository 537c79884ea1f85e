package backup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"posthouse/appliance/data/backup/frames"
	"posthouse/mailstore/log"
	"posthouse/mailstore/log/simfs"
	"posthouse/mesh"
)

type meteredConn struct {
	net.Conn
	received *atomic.Int64
}

func (c meteredConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.received.Add(int64(n))
	return n, err
}

// fillLog writes a log of four segments and returns the bodies, of which two have their own files.
func fillLog(t *testing.T, fs log.FS) (bodies [][]byte) {
	t.Helper()
	l, err := log.Open(t.Context(), log.Options{Dir: "/log", FS: fs, SegmentSize: 2 << 20})
	if err != nil {
		t.Fatal(err)
	}
	random := rand.NewChaCha8([32]byte{})
	for i := range 160 {
		body := make([]byte, 50_000)
		if i%80 == 1 {
			body = make([]byte, 300_000)
		}
		random.Read(body)
		d := l.NewDraft()
		if _, err := d.Write(body); errors.Join(err, d.Seal(t.Context())) != nil {
			t.Fatal("cannot write a body")
		}
		<-l.Append(log.Entry{Kind: log.KindAppend, Meta: []byte("meta"), Body: d}).Done()
		bodies = append(bodies, body)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	return bodies
}

func TestPartialFetchDownloadsOnlyWhatIsRead(t *testing.T) {
	t.Run("plain", func(t *testing.T) { testPartialFetch(t, false) })
	t.Run("compressed", func(t *testing.T) { testPartialFetch(t, true) })
}

func testPartialFetch(t *testing.T, compresses bool) {
	const plzen = mesh.NodeID(1)
	original := simfs.New()
	bodies := fillLog(t, original)
	secret, public, err := NewKey()
	if err != nil {
		t.Fatal(err)
	}
	source := Source{FS: original, Dir: "/log", Node: plzen, PublicKey: public, Compresses: compresses}
	files, _ := original.ReadDir("/log")
	for _, f := range files {
		source.FileNames = append(source.FileNames, f.Name)
	}
	dialStore := func(fs log.FS) Dial {
		return func(context.Context) (net.Conn, error) { return (&Store{FS: fs, Dir: "/kept"}).Connect(plzen), nil }
	}
	for _, isSecond := range []bool{false, true} {
		sent, err := Push(t.Context(), source, Summary{Office: "plzen", At: time.Now()}, dialStore(original))
		if err != nil || isSecond != (sent == 0) {
			t.Fatalf("sent %d bytes: %v", sent, err)
		}
	}
	for _, c := range []struct {
		name          string
		breaksOutline bool
		maxPercent    int64
	}{
		{name: "with ranges", maxPercent: 8},
		{name: "with damaged outlines", breaksOutline: true, maxPercent: 100},
	} {
		t.Run(c.name, func(t *testing.T) {
			fs, dir := original.Copy(), "/kept/"+plzen.String()
			stored, _ := fs.ReadDir(dir)
			for _, f := range stored {
				if c.breaksOutline && strings.HasPrefix(f.Name, outlinePrefix) {
					fs.Poke(dir+"/"+f.Name, []byte("damaged"))
				}
			}
			var received atomic.Int64
			var roomErr error
			partial, err := FetchPartial(t.Context(), PartialOptions{FS: fs, Dir: "/partial", Node: plzen, Secret: secret,
				CheckRoom: func() error { return roomErr }, Progress: func(int) {},
				Dial: func(ctx context.Context) (net.Conn, error) {
					conn, err := dialStore(fs)(ctx)
					return meteredConn{conn, &received}, err
				}})
			if err != nil {
				t.Fatal(err)
			}
			summary := &partial.(*partialFS).summary
			l, err := log.Open(t.Context(), log.Options{Dir: "/partial", FS: partial})
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			var refs []log.Ref
			err = l.Replay(t.Context(), 0, func(r log.Record) error { refs = append(refs, r.Ref); return nil })
			if err != nil || len(refs) != len(bodies) || len(l.Report().Damage) > 0 {
				t.Fatalf("%d records, %+v, %v", len(refs), l.Report(), err)
			}
			for _, i := range []int{70, 81, 70, 81} {
				r, err := l.Body(refs[i]).Open()
				if err != nil {
					t.Fatal(err)
				}
				if got, err := io.ReadAll(r); errors.Join(err, r.Close()) != nil || !bytes.Equal(got, bodies[i]) {
					t.Errorf("body %d differs: %v", i, err)
				}
			}
			maxBytes := summary.SizeBytes * c.maxPercent / 100
			if compresses { // a body can overlap two frames
				maxBytes += 2 * frames.FrameBytes
			}
			if got := received.Load(); got > maxBytes {
				t.Errorf("downloaded %d of %d bytes", got, summary.SizeBytes)
			}
			roomErr = errors.New("the disk is full")
			if _, err := l.Body(refs[1]).Open(); !errors.Is(err, roomErr) {
				t.Errorf("a download to a full disk returned %v", err)
			}
		})
	}

	if err := Fetch(t.Context(), original, "/whole", plzen, secret, dialStore(original), func(int) {}); err != nil {
		t.Fatal(err)
	}
	if got, _ := original.ReadDir("/whole"); len(got) != len(files) {
		t.Errorf("a whole download has %v, want the files of the log: %v", got, files)
	}
}
