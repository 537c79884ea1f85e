package tunnel

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/coder/websocket"
)

// Socket is one WebSocket, and the net.Addr of its other end. It closes by itself unless it is held.
type Socket struct {
	mux      *Mux
	number   uint64
	remote   netip.AddrPort
	outgoing chan []byte
	ctx      context.Context // ends when the socket closes
	cancel   context.CancelFunc

	// Guarded by Mux.mu.
	expiry       *time.Timer // runs while holds is 0
	holds        int
	isAdmitted   bool
	hasHandshake bool
}

// Network implements net.Addr.
func (s *Socket) Network() string { return "websocket" }

// String implements net.Addr. It is unique within the Mux, because QUIC tells paths apart by it.
func (s *Socket) String() string { return fmt.Sprintf("https://%v#%d", s.remote, s.number) }

// Remote returns the other end of the TCP connection.
func (s *Socket) Remote() netip.AddrPort { return s.remote }

// Close closes the socket in the background and discards its queued packets.
func (s *Socket) Close() { s.cancel() }

// AllowHandshake reports whether the other end may begin a handshake. It gets only one until it is admitted.
func (s *Socket) AllowHandshake() bool {
	s.mux.mu.Lock()
	defer s.mux.mu.Unlock()
	isAllowed := s.isAdmitted || !s.hasHandshake
	s.hasHandshake = true
	return isAllowed
}

// Admit exempts the socket from the limits on strangers.
func (s *Socket) Admit() {
	s.mux.mu.Lock()
	defer s.mux.mu.Unlock()
	s.isAdmitted = true
	s.mux.strangers = slices.DeleteFunc(s.mux.strangers, func(x *Socket) bool { return x == s })
}

// Hold keeps the socket open until ctx ends. If the socket closes before that, onClose is called in a new goroutine.
func (s *Socket) Hold(ctx context.Context, onClose func()) {
	s.mux.mu.Lock()
	defer s.mux.mu.Unlock()
	s.holds++
	s.expiry.Stop()
	stop := context.AfterFunc(s.ctx, onClose)
	context.AfterFunc(ctx, func() {
		stop()
		s.mux.mu.Lock()
		defer s.mux.mu.Unlock()
		if s.holds--; s.holds == 0 && s.ctx.Err() == nil {
			s.expiry.Reset(flushTime)
		}
	})
}

// run moves packets in both directions until the socket closes. Only CloseNow interrupts ws, because a context that can
// end costs allocations for each packet.
func (s *Socket) run(ws *websocket.Conn) {
	ws.SetReadLimit(maxPacketBytes)
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { s.receive(ws) })
	wg.Go(func() { s.send(ws) })
	<-s.ctx.Done()
	ws.CloseNow()
}

func (s *Socket) receive(ws *websocket.Conn) {
	defer s.Close()
	for {
		kind, data, err := ws.Read(context.Background())
		if err != nil || kind != websocket.MessageBinary {
			return
		}
		select {
		case s.mux.incoming <- packet{s, data}:
		case <-s.ctx.Done():
			return
		}
	}
}

func (s *Socket) send(ws *websocket.Conn) {
	defer s.Close()
	for {
		select {
		case data := <-s.outgoing:
			if ws.Write(context.Background(), websocket.MessageBinary, data) != nil {
				return
			}
		case <-s.ctx.Done():
			return
		}
	}
}

// remove undoes Mux.add.
func (s *Socket) remove() {
	s.Close()
	s.mux.mu.Lock()
	defer s.mux.mu.Unlock()
	s.expiry.Stop()
	s.mux.strangers = slices.DeleteFunc(s.mux.strangers, func(x *Socket) bool { return x == s })
	s.mux.wg.Done()
}
