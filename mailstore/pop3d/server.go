package pop3d

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"posthouse/mesh"
	"posthouse/mesh/panics"
)

const acceptPause = 100 * time.Millisecond

// Server serves POP3 sessions. It is safe for concurrent use.
type Server struct {
	deps Deps

	mu       sync.Mutex
	waiting  map[netip.Addr]int // connections that have not signed in, by network
	signedIn map[*session]struct{}
}

// New returns a Server. It starts nothing.
func New(deps Deps) *Server {
	return &Server{deps: deps, waiting: map[netip.Addr]int{}, signedIn: map[*session]struct{}{}}
}

// Serve accepts connections until ctx is done. It then closes l, and returns once its sessions have ended,
// which deletes nothing. It may be called again.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	var sessions sync.WaitGroup
	defer sessions.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer l.Close()
	defer context.AfterFunc(ctx, func() { l.Close() })()
	for {
		c, err := l.Accept()
		switch {
		case err == nil:
			sessions.Go(func() { s.serveClient(ctx, c) })
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("accept: %w", err)
		default:
			s.deps.Log.Warn("cannot accept a connection", "err", err) // out of file descriptors, or the client is gone
			mesh.Sleep(ctx, acceptPause)
		}
	}
}

func (s *Server) serveClient(ctx context.Context, socket net.Conn) {
	defer socket.Close()
	defer s.recoverSession()
	remote, _ := netip.ParseAddrPort(socket.RemoteAddr().String())
	from := remote.Addr().Unmap().WithZone("")
	stopWaiting, ok := s.startWaiting(from)
	if !ok {
		s.deps.Log.Warn("too many connections", "addr", from)
		return
	}
	defer stopWaiting()
	conn := tls.Server(socket, s.deps.TLS)
	handshake, cancel := context.WithTimeout(ctx, handshakeTimeout)
	err := conn.HandshakeContext(handshake)
	cancel()
	if s.deps.OnHandshake != nil {
		s.deps.OnHandshake(from, err)
	}
	if err != nil {
		s.deps.Log.Debug("TLS handshake failed", "addr", from, "err", err)
		return
	}
	x := s.newSession(ctx, conn, from)
	defer x.close()
	account, ok := x.authorize()
	stopWaiting()
	switch {
	case !ok:
	case account.Forward != nil:
		x.forward(account)
	default:
		x.transact(account)
	}
}

// Resume serves a client that has signed in at another office, starting with the response to the sign-in. The
// caller has checked the account. Resume returns when the session or ctx has ended, and closes conn.
func (s *Server) Resume(ctx context.Context, conn net.Conn, from netip.Addr, account Account) {
	defer conn.Close()
	defer s.recoverSession()
	x := s.newSession(ctx, conn, from)
	defer x.close()
	x.transact(account)
}

// recoverSession, when deferred, makes a panic end only the session that caused it.
func (s *Server) recoverSession() {
	if p := recover(); p != nil {
		panics.Report(s.deps.Log, "POP3 session", p)
	}
}

// Recheck ends the sessions whose accounts are no longer valid. It does not wait for them.
func (s *Server) Recheck() {
	s.mu.Lock()
	all := slices.Collect(maps.Keys(s.signedIn))
	s.mu.Unlock()
	for _, x := range all {
		if !x.account.IsValid() {
			x.cancel()
		}
	}
}

// startWaiting counts a connection that has not signed in until stop is first called.
func (s *Server) startWaiting(from netip.Addr) (stop func(), ok bool) {
	if from.Is6() && !from.IsLoopback() { // one customer controls a whole /64
		from = netip.PrefixFrom(from, 64).Masked().Addr()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waiting[from] >= maxWaitingPerAddress && !from.IsLoopback() {
		return nil, false
	}
	s.waiting[from]++
	return sync.OnceFunc(func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.waiting[from]--; s.waiting[from] == 0 {
			delete(s.waiting, from)
		}
	}), true
}

// add registers a session that has signed in, unless its user has too many.
func (s *Server) add(x *session) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	count := 0
	for other := range s.signedIn {
		if other.account.User == x.account.User {
			count++
		}
	}
	if count < maxSessionsPerUser {
		s.signedIn[x] = struct{}{}
	}
	return count < maxSessionsPerUser
}

func (s *Server) remove(x *session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.signedIn, x)
}
