package link

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"posthouse/transport/link/tunnel"
)

// pausedConn holds back the packets of one period. Virtual time cannot stop a machine, but QUIC measures the same round trip.
type pausedConn struct {
	net.PacketConn
	from, until time.Time
}

func (c pausedConn) WriteTo(packet []byte, to net.Addr) (int, error) {
	if time.Now().After(c.from) {
		time.Sleep(max(time.Millisecond, time.Until(c.until))) // one at a time, so that old packets get their own acknowledgment
	}
	return c.PacketConn.WriteTo(packet, to)
}

func TestAConnectionThatHasSpannedAPauseIsReplaced(t *testing.T) {
	run(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		for _, n := range w.nodes {
			n.cfg.IdleTimeout = 24 * time.Hour // after a real pause, a packet can arrive before the timer fires
			n.deps.Tunnels = tunnel.NewMux(func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("refused") })
		}
		pause := pausedConn{PacketConn: a.sock, from: time.Now().Add(time.Minute), until: time.Now().Add(2 * time.Hour)}
		a.deps.Conn = pause
		b.echo(t.Context(), "echo/1")
		w.startAll()

		time.Sleep(time.Until(pause.from))
		old := a.sessions(b.id)[0]
		if old.hasSpannedAPause() {
			t.Error("a pause was found before it began")
		}
		w.cutBetween(a, b)
		time.Sleep(time.Millisecond)
		go a.call(b.id, "echo/1", Control, strings.Repeat("x", 20*packet)) // fills QUIC's send queue, which stops its probes
		time.Sleep(time.Until(pause.until) - time.Millisecond)
		w.setCut(nil)

		time.Sleep(2 * a.cfg.KeepAlive)
		if cause := context.Cause(old.conn.Context()); cause == nil || !strings.Contains(cause.Error(), "paused") {
			t.Errorf("the connection has a round trip of %v, and has ended with %v", old.conn.ConnectionStats().SmoothedRTT, cause)
		}
		if _, _, err := a.call(b.id, "echo/1", Control, "x"); err != nil {
			t.Error(err)
		}
	})
}
