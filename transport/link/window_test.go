package link

import (
	"io"
	"testing"
	"time"
)

// far runs f with two nodes on 1 Gbit/s links with a round-trip time of 100 ms.
func far(t *testing.T, f func(t *testing.T, a, b *node, l *Listener)) {
	run(t, 2, func(t *testing.T, w *world) {
		for i, n := range w.nodes {
			n.stop()
			w.nodes[i] = w.makeOn(n.id, n.addr, 1, narrow(125e6, 50*time.Millisecond))
		}
		for _, n := range w.nodes {
			n.SetPeers(n.id, w.peers())
		}
		a, b := w.nodes[0], w.nodes[1]
		b.echo(t.Context(), "echo/1")
		l := b.listen("sink/1")
		w.startAll()
		w.connected()
		f(t, a, b, l)
	})
}

func TestIntegrationLargeMessageFillsLongFastLink(t *testing.T) {
	far(t, func(t *testing.T, a, b *node, l *Listener) {
		const size = 50 << 20
		var took, worst time.Duration
		for range 2 { // the second run starts from the learned rate
			start := time.Now()
			c, err := a.Dial(t.Context(), b.id, "sink/1", Bulk)
			if err != nil {
				t.Fatal(err)
			}
			go func() {
				c.Write(make([]byte, size))
				c.CloseWrite()
			}()
			done := make(chan struct{})
			go func() {
				defer close(done)
				if c, err := l.Accept(t.Context()); err == nil {
					io.Copy(io.Discard, c)
					c.Close()
				}
			}()
			for over := false; !over; {
				asked := time.Now()
				if _, _, err := a.call(b.id, "echo/1", Control, "x"); err != nil {
					t.Fatal(err)
				}
				worst = max(worst, time.Since(asked))
				select {
				case <-done:
					over = true
				case <-time.After(10 * time.Millisecond):
				}
			}
			took = time.Since(start)
			t.Logf("50 MiB in %v: %.0f Mbit/s; worst answer beside it %v", took, size*8/took.Seconds()/1e6, worst)
			c.Close()
		}
		if took > 3*time.Second || worst > 150*time.Millisecond {
			t.Errorf("50 MiB took %v, an answer beside it %v", took, worst)
		}
	})
}

// Mail clients that stop reading share a connection with those that do read.
func TestStalledClientSessionsDoNotBlockOthers(t *testing.T) {
	far(t, func(t *testing.T, a, b *node, l *Listener) {
		text := make([]byte, 1<<20)
		for range 64 {
			c, err := a.Dial(t.Context(), b.id, "sink/1", Client)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Reset()
			go c.Write(text)
		}
		time.Sleep(time.Minute)
		if _, _, err := a.call(b.id, "echo/1", Client, "x"); err != nil {
			t.Error("another session:", err)
		}
	})
}
