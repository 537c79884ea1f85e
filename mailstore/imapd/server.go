package imapd

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/mesh"
)

const (
	goingDown        = "Server is shutting down, reconnect"
	mailboxMoved     = "Your mailbox has moved, reconnect"
	accountChanged   = "Your account has changed, sign in again"
	handshakeTimeout = 10 * time.Second
	acceptPause      = 100 * time.Millisecond
)

// Server holds the sessions of all listeners.
type Server struct {
	cfg  Config
	deps Deps
	log  *slog.Logger

	limits limits
	orders sortOrders
	base   context.Context // of all sessions; ended by cut
	end    context.CancelFunc
	up     context.Context // also ended by Drain
	goDown context.CancelFunc

	mu        sync.Mutex
	open      map[*session]net.Conn // with the connection below TLS
	listeners map[net.Listener]struct{}
	draining  bool
	sessions  sync.WaitGroup // counts open
}

// New returns a Server. It starts nothing.
func New(cfg Config, deps Deps) *Server {
	cfg.MaxMessage = cmp.Or(max(cfg.MaxMessage, 0), 72<<20)
	cfg.PerAddress = cmp.Or(max(cfg.PerAddress, 0), 20)
	cfg.PerUser = cmp.Or(max(cfg.PerUser, 0), 50)
	cfg.LoginTries = cmp.Or(max(cfg.LoginTries, 0), 5)
	s := &Server{cfg: cfg, deps: deps, log: deps.Log, open: map[*session]net.Conn{}, listeners: map[net.Listener]struct{}{}}
	if s.log == nil {
		s.log = slog.New(slog.DiscardHandler)
	}
	s.base, s.end = context.WithCancel(context.Background())
	s.up, s.goDown = context.WithCancel(s.base)
	s.limits.init()
	return s
}

// Serve serves the connections of ln until ctx ends or Drain is called. It then closes ln and
// returns once all sessions have ended; the end of ctx cuts them off. With implicitTLS, TLS starts
// immediately (port 993); otherwise a client has to use STARTTLS (port 143).
func (s *Server) Serve(ctx context.Context, ln net.Listener, implicitTLS bool) error {
	defer ln.Close()
	s.mu.Lock()
	if s.draining {
		s.mu.Unlock()
		return nil
	}
	s.listeners[ln] = struct{}{}
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		delete(s.listeners, ln)
		s.mu.Unlock()
	}()
	stop := context.AfterFunc(ctx, func() { ln.Close(); s.cut() })
	defer stop()
	err := s.accept(ctx, ln, implicitTLS)
	s.sessions.Wait()
	return err
}

func (s *Server) accept(ctx context.Context, ln net.Listener, implicitTLS bool) error {
	for {
		c, err := ln.Accept()
		switch {
		case err == nil:
			if session := s.enter(c, addressOf(c)); session != nil {
				go session.welcome(implicitTLS)
			}
		case s.up.Err() != nil || ctx.Err() != nil:
			return nil
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("accept: %w", err)
		default:
			s.log.Warn("accept", "err", err) // out of file descriptors, or the client is already gone
			mesh.Sleep(ctx, acceptPause)
		}
	}
}

// enter returns a session for a connection. If the server is shutting down, it closes the
// connection and returns nil.
func (s *Server) enter(c net.Conn, addr netip.Addr) *session {
	s.mu.Lock()
	if s.draining {
		s.mu.Unlock()
		c.Close()
		return nil
	}
	defer s.mu.Unlock()
	session := &session{srv: s, conn: &conn{writer: writer{socket: c}}, addr: addr}
	session.ctx, session.cancel = context.WithCancel(s.base)
	s.open[session] = c
	s.sessions.Add(1)
	return session
}

func (s *Server) leave(session *session) {
	s.mu.Lock()
	delete(s.open, session)
	s.mu.Unlock()
	s.sessions.Done()
}

// welcome takes a new connection through the TLS handshake and starts serving it.
func (s *session) welcome(implicitTLS bool) {
	if !s.secure(implicitTLS) {
		s.close()
		return
	}
	go s.serveSecure(implicitTLS) // without the large stack that the handshake needed
}

func (s *session) secure(implicitTLS bool) bool {
	most := s.srv.cfg.PerAddress
	if s.isCounted = s.srv.limits.arrive(networkOf(s.addr), most); !s.isCounted {
		s.srv.log.Warn("too many connections", "addr", s.addr)
		if !implicitTLS {
			s.conn.bye(overLimit("Too many connections from your address", int64(most), "before sign-in"))
		}
		return false
	}
	socket := s.conn.socket
	if !implicitTLS {
		s.conn.status("*", imap.StatusResponseTypeOK, s.capabilities(), "Posthouse ready, TLS is required")
		stop := context.AfterFunc(s.srv.up, func() { socket.Close() })
		s.serveCommands()
		if !stop() || !s.startsTLS || s.conn.err != nil {
			return false
		}
		socket.SetDeadline(time.Time{})
	}
	secured := tls.Server(socket, s.srv.deps.TLS)
	ctx, cancel := context.WithTimeout(s.srv.up, handshakeTimeout)
	defer cancel()
	err := secured.HandshakeContext(ctx)
	if s.srv.deps.OnHandshake != nil {
		s.srv.deps.OnHandshake(s.addr, err)
	}
	if err != nil {
		s.srv.log.Debug("tls handshake", "addr", s.addr, "err", err)
		return false
	}
	s.conn.socket = secured
	return true
}

// serveSecure serves a connection after its handshake. After STARTTLS there is no second greeting
// (RFC 9051 section 6.2.1).
func (s *session) serveSecure(greets bool) {
	defer s.close()
	s.markSecure()
	s.startsTLS, s.earlyCommands = false, 0
	if greets {
		s.conn.status("*", imap.StatusResponseTypeOK, s.capabilities(), "IMAP server ready")
	}
	s.serveCommands()
}

// markSecure makes the session one that Drain ends with BYE.
func (s *session) markSecure() {
	s.srv.mu.Lock()
	s.isSecure = true
	draining := s.srv.draining
	s.srv.mu.Unlock()
	if draining {
		s.conn.drain(goingDown)
	}
}

// maxMessage returns the current size limit of APPEND, in bytes.
func (s *Server) maxMessage() int64 {
	n := s.cfg.MaxMessage
	if s.deps.MaxMessage != nil {
		n = s.deps.MaxMessage()
	}
	return min(n, 1<<32-1)
}

// sessionsWhere returns the open sessions that match. match is called under Server.mu.
func (s *Server) sessionsWhere(match func(*session) bool) []*session {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Collect(maps.Keys(s.open)), func(x *session) bool { return !match(x) })
}

// EndUser ends the connections of a user (Account.User) after their current commands, for example
// because the password changed or the mailbox is moving. It does not wait. reason is one line of
// ASCII for the user.
func (s *Server) EndUser(user, reason string) {
	for _, session := range s.sessionsWhere(func(x *session) bool { return x.user == user && user != "" }) {
		session.conn.drain(reason)
	}
}

// Recheck is like EndUser for the connections whose account has changed (Account.Still), for
// example because the user has left a group.
func (s *Server) Recheck(reason string) {
	for _, session := range s.sessionsWhere(func(x *session) bool { return x.still != nil }) {
		if !session.still() {
			session.conn.drain(reason)
		}
	}
}

// Drain stops accepting connections, sends BYE to each client after its current command, and
// returns when all sessions have ended. Those that remain at the end of ctx are cut off.
func (s *Server) Drain(ctx context.Context) {
	s.goDown()
	s.mu.Lock()
	s.draining = true
	for ln := range s.listeners {
		ln.Close()
	}
	s.mu.Unlock()
	// Connections without TLS are closed by goDown.
	for _, session := range s.sessionsWhere(func(x *session) bool { return x.isSecure }) {
		session.conn.drain(goingDown)
	}
	stop := context.AfterFunc(ctx, s.cut)
	defer stop()
	s.sessions.Wait()
}

// cut closes every connection and cancels what the sessions are waiting for.
func (s *Server) cut() {
	s.end()
	s.mu.Lock()
	s.draining = true
	all := slices.Collect(maps.Values(s.open))
	s.mu.Unlock()
	for _, c := range all {
		c.SetDeadline(time.Unix(1, 0))
		c.Close()
	}
}
