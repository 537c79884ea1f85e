package smtpd

import (
	"bytes"
	"context"
	"net"
	"net/netip"
	"strings"
	"time"
)

// Client is an authenticated connection that is being passed from the node that the client connected to
// (Login.Elsewhere) to the user's home node (Server.Resume).
type Client struct {
	net.Conn                 // inside TLS
	Sent     []byte          // data pipelined after AUTH, to be read first
	Remote   netip.Addr      // of the client
	Helo     string          // Session.Helo
	TLS      string          // Session.TLS
	Stop     <-chan struct{} // closed when the first node shuts down
}

// handOver passes the connection on before AUTH is answered.
func (s *session) handOver(to func(Client)) {
	s.w.flush()
	s.raw.SetReadDeadline(time.Time{})
	if s.ctx.Err() != nil { // clearing the deadline may have undone an abort
		s.raw.SetDeadline(time.Unix(1, 0))
	}
	sent := bytes.Clone(s.w.buf[s.w.r:s.w.w])
	s.w.r = s.w.w
	to(Client{Conn: s.w.conn, Sent: sent, Remote: s.Remote, Helo: s.Helo, TLS: s.TLS, Stop: s.srv.down})
	s.w.werr, s.ending = errQuit, errQuit // this node sends nothing more
}

// Resume serves a client that authenticated at another node, which proxies the connection and has proven the password
// to the caller. Its first reply is the one to AUTH. Remote, Helo and TLS are trusted only for logs and the Received
// field. It returns when the session has ended.
func (s *Server) Resume(ctx context.Context, c Client, who Login) {
	ss := s.newSession(ctx, c.Conn, PortSubmission)
	defer s.forget(ss)
	ss.Remote, ss.Trusted, ss.TLS = c.Remote, false, "TLS"
	if strings.IndexFunc(c.TLS, func(r rune) bool {
		return (r < '0' || r > '9') && (r < 'A' || r > 'Z') && r != '_' && r != '.' && r != ' '
	}) < 0 && c.TLS != "" {
		ss.TLS = c.TLS
	}
	if validHelo(c.Helo) {
		ss.Helo = c.Helo
	}
	ss.greeted, ss.ESMTP, ss.resumed, ss.Login = true, true, true, &who
	s.loggedIn(ss, who)
	ss.run()
}

// answerLogin replaces open in a resumed session.
func (s *session) answerLogin() error {
	var why string
	var ok bool
	if s.slot, why, ok = s.srv.limits.enter(s, s.Remote, s.Port, true); !ok {
		s.w.reply(421, "4.7.0", why)
		return errRefused
	}
	s.lookUpClient()
	s.srv.deps.Logger.Info("login through another node", "session", s.ID, "client", s.Remote.String(), "login", clean(s.Login.Address))
	s.w.reply(235, "2.7.0", "Welcome")
	return nil
}
