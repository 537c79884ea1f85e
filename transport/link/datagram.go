package link

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/quic-go/quic-go"

	"posthouse/mesh"
)

const (
	// sendBacklog is the number of outgoing datagrams queued per peer. When it is full, the oldest is dropped.
	sendBacklog = 16
	// datagramBacklog is the number of received datagrams that are queued. When it is full, the newest is dropped.
	datagramBacklog = 256
	// MaxDatagram is the maximum datagram size in bytes. Datagrams above about 1,200 bytes use a stream each.
	MaxDatagram = 64 << 10
	// maxUniStreams is the number of large datagrams that a peer may have in transit.
	maxUniStreams = 16
	// largeDatagramTimeout limits the time to send a datagram over a stream.
	largeDatagramTimeout = 2 * time.Second
)

// Datagram is a message that is delivered at most once. The receiver owns Data.
type Datagram struct {
	From mesh.NodeID
	Data []byte
}

// Datagrams returns the channel of received datagrams, which is never closed. It buffers 256; further ones are dropped.
func (e *Endpoint) Datagrams() <-chan Datagram { return e.datagrams }

// SendDatagram sends a copy of b on a best-effort basis and never blocks. If the peer is not connected, it drops b and
// starts dialing. It fails only if b is too large, or with ErrNotAdmitted.
func (e *Endpoint) SendDatagram(to mesh.NodeID, b []byte) error {
	if len(b) > MaxDatagram {
		return fmt.Errorf("datagram of %d bytes: at most %d", len(b), MaxDatagram)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	p := e.peers[to]
	if p == nil {
		return ErrNotAdmitted
	}
	if s := p.current(Control); s != nil {
		e.payloadCounter(purposeDatagrams).Add(int64(len(b)))
		s.out.put(append([]byte(nil), b...))
	} else {
		p.kick(max(datagramGap, e.roundGap(), e.meteredGap(p)))
	}
	return nil
}

// datagramQueue sits in front of quic-go's queue, whose SendDatagram blocks while 32 datagrams are waiting. That can
// last seconds if the path fails during a transfer.
type datagramQueue struct {
	signal chan struct{}

	mu   sync.Mutex
	ring [sendBacklog][]byte
	from int
	n    int
}

func newDatagramQueue() *datagramQueue {
	return &datagramQueue{signal: make(chan struct{}, 1)}
}

// put never blocks. Endpoint.mu may be held.
func (q *datagramQueue) put(b []byte) {
	q.mu.Lock()
	if q.n == len(q.ring) { // drop the oldest
		q.from = (q.from + 1) % len(q.ring)
		q.n--
	}
	q.ring[(q.from+q.n)%len(q.ring)] = b
	q.n++
	q.mu.Unlock()
	select {
	case q.signal <- struct{}{}:
	default:
	}
}

func (q *datagramQueue) take() ([]byte, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.n == 0 {
		return nil, false
	}
	b := q.ring[q.from]
	q.ring[q.from] = nil
	q.from = (q.from + 1) % len(q.ring)
	q.n--
	return b, true
}

// run sends until the connection ends.
func (q *datagramQueue) run(conn *quic.Conn) {
	for {
		b, ok := q.take()
		if !ok {
			select {
			case <-conn.Context().Done():
				return
			case <-q.signal:
			}
			continue
		}
		err := conn.SendDatagram(b)
		if _, ok := errors.AsType[*quic.DatagramTooLargeError](err); ok {
			sendLarge(conn, b)
		} else if err != nil {
			return // the connection has ended
		}
	}
}

// sendLarge sends a datagram over its own stream, on a best-effort basis.
func sendLarge(conn *quic.Conn, b []byte) {
	st, err := conn.OpenUniStream()
	if err != nil {
		return
	}
	st.SetWriteDeadline(time.Now().Add(largeDatagramTimeout))
	if _, err := st.Write(b); err != nil {
		st.CancelWrite(streamClosed)
		return
	}
	st.Close()
}

func (s *session) receiveDatagrams() {
	for {
		// The context ends with the connection.
		b, err := s.conn.ReceiveDatagram(s.conn.Context())
		if err != nil {
			return
		}
		s.e.queueDatagram(s, b)
	}
}

func (s *session) receiveLargeDatagrams() {
	for {
		st, err := s.conn.AcceptUniStream(s.conn.Context())
		if err != nil {
			return
		}
		s.e.spawn(func(context.Context) {
			st.SetReadDeadline(time.Now().Add(s.e.cfg.HandshakeTimeout))
			b, err := io.ReadAll(io.LimitReader(st, MaxDatagram+1))
			if err != nil || len(b) > MaxDatagram {
				st.CancelRead(streamProtocol)
				return
			}
			s.e.queueDatagram(s, b)
		})
	}
}

func (e *Endpoint) queueDatagram(s *session, b []byte) {
	e.payloadCounter(purposeDatagrams).Add(int64(len(b)))
	select {
	case e.datagrams <- Datagram{From: s.peer.id, Data: b}:
	default: // to the sender it is a lost packet
	}
}

// ReceiveDatagram returns the next value of Datagrams.
func (e *Endpoint) ReceiveDatagram(ctx context.Context) (from mesh.NodeID, b []byte, err error) {
	select {
	case d := <-e.datagrams:
		return d.From, d.Data, nil
	case <-ctx.Done():
		return 0, nil, ctx.Err()
	}
}
