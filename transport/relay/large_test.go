package relay

import (
	"context"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/mesh"
	"posthouse/transport"
)

// bodySource is a source of messages with the given bodies.
type bodySource struct {
	bodies   []string
	next     int
	finished int
}

func (l *bodySource) Next(context.Context) (*transport.Leg, error) {
	if l.next == len(l.bodies) {
		return nil, io.EOF
	}
	l.next++
	return &transport.Leg{
		Envelope: transport.Envelope{ID: transport.MessageID{byte(l.next)}, EntryNode: origin, Origin: transport.OriginSubmission},
		Rcpts:    []transport.Recipient{user("bob@ours.example")}, Body: text(l.bodies[l.next-1]),
	}, nil
}

func (l *bodySource) Finish(*transport.Leg, []transport.Result) { l.finished++ }

func TestALargeMessageTravelsWhileThePreviousOneIsCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		src := &bodySource{}
		for _, line := range []string{"a", "b", "c"} {
			src.bodies = append(src.bodies, strings.Repeat(strings.Repeat(line, 1022)+"\r\n", windowSize/2/1024+1))
		}
		start := time.Now()
		var arrived [3]time.Duration
		w, o := homes(t, func(env transport.Envelope, _ transport.Recipient, got string) transport.Result {
			i := env.ID[0] - 1
			if arrived[i] = time.Since(start); !strings.HasSuffix(got, src.bodies[i]) {
				t.Errorf("message %d differs", i)
			}
			return transport.Result{Outcome: transport.Delivered}
		})
		defer w.nodes[gw1].kill()
		defer o.kill()
		w.nodes[gw1].syncTime = time.Second
		if err := o.r.Carry(t.Context(), toHome, src); err != nil || src.finished != 3 {
			t.Fatal(err, src.finished)
		}
		if arrived[1] >= time.Second || arrived[2] < time.Second {
			t.Errorf("arrived after %v; want two before the first answer and the third after it", arrived)
		}
	})
}

// recordingPipe records the size of each write.
type recordingPipe struct {
	*pipe
	writes []int
}

func (r *recordingPipe) Write(b []byte) (int, error) {
	r.writes = append(r.writes, len(b))
	return r.pipe.Write(b)
}

func TestEachMessageTakesItsOwnFewWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		src := &bodySource{bodies: []string{strings.Repeat("a\r\n", 1000), strings.Repeat("b\r\n", 100_000), strings.Repeat("c\r\n", 1000)}}
		w, o := homes(t, func(env transport.Envelope, _ transport.Recipient, got string) transport.Result {
			if !strings.HasSuffix(got, src.bodies[env.ID[0]-1]) {
				t.Errorf("message %d differs", env.ID[0])
			}
			return transport.Result{Outcome: transport.Delivered}
		})
		defer w.nodes[gw1].kill()
		defer o.kill()
		w.rate = 2 << 10
		var path recordingPipe
		o.r.d.Dial = func(ctx context.Context, node mesh.NodeID, service string) (Conn, error) {
			c, err := o.dial(ctx, node, service)
			path.pipe, _ = c.(*pipe)
			return &path, err
		}
		if err := o.r.Carry(t.Context(), toHome, src); err != nil || src.finished != 3 {
			t.Fatal(err, src.finished)
		}
		var kib []int
		for _, n := range path.writes {
			kib = append(kib, n>>10)
		}
		if want := []int{0, 3, 128, 128, 37, 3, 0}; !slices.Equal(kib, want) { // the first is the preamble, the last closes
			t.Errorf("writes of %v KiB, want %v", kib, want)
		}
	})
}

// blockPipe returns nothing until it can fill the reader's buffer, like a compressed stream inside a block.
type blockPipe struct {
	*pipe
	left int // bytes that are held back in this way
}

func (p *blockPipe) Read(b []byte) (int, error) {
	n, err := io.ReadAtLeast(p.pipe, b, max(1, min(len(b), p.left)))
	p.left -= n
	return n, err
}

// A third node takes a megabyte at once and passes it on at 13 kbit/s. The sender's writes block for minutes.
func TestKeepAlivesContinueInsideABlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		src := &bodySource{bodies: []string{strings.Repeat("0123456789abcd\r\n", 80_000)}}
		w, o := homes(t, func(transport.Envelope, transport.Recipient, string) transport.Result {
			return transport.Result{Outcome: transport.Delivered}
		})
		defer w.nodes[gw1].kill()
		defer o.kill()
		near, far := newPipe()
		far.arrives = 13_000 / 8
		o.r.d.Dial = func(context.Context, mesh.NodeID, string) (Conn, error) { return near, nil }
		go w.nodes[gw1].r.Serve(t.Context(), origin, &blockPipe{far, len(src.bodies[0])})
		if err := o.r.Carry(t.Context(), toHome, src); err != nil || src.finished != 1 {
			t.Fatal(err, src.finished)
		}
	})
}
