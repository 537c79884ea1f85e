package imapd

import (
	"context"
	"net/netip"
	"sync/atomic"

	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mesh/panics"
)

// session is the state of one connection. One goroutine reads its commands, executes them in order
// and writes all responses.
type session struct {
	srv  *Server
	conn *conn
	addr netip.Addr

	ctx    context.Context // ends with the connection
	cancel context.CancelFunc

	isSecure      bool
	startsTLS     bool // STARTTLS was accepted
	isLoggedOut   bool
	isCounted     bool // among its address's connections that have not logged in
	earlyCommands int  // before STARTTLS, then before login
	failedLogins  int

	// The account. Other goroutines read user and still under Server.mu.
	user      string
	still     func() bool
	mb        *access.Mailbox
	readOnly  bool                   // the mailbox may not be changed
	granted   *access.GrantedMailbox // the folders that the client may use; nil: all
	answers   mailstore.Flag         // Account.Answers
	loginName string                 // Account.LoginName
	untrack   func()                 // from Account.Track, or nil

	validityOffset uint32 // added to the UIDVALIDITYs of the own folders; see Deps.EpochOffset

	folderName atomic.Pointer[string] // of the selected folder, or nil

	enabled extensions
	view    *view           // of the selected folder, or nil
	shared  *sharedFolder   // the selected folder instead, if it is in a shared mailbox
	saved   []mailstore.UID // SEARCH RETURN (SAVE), RFC 5182

	notifier     *notifier // nil until the client uses NOTIFY
	isRenumbered bool      // an expunge has been reported since the last command completed
}

func (s *session) state() state {
	switch {
	case !s.isSecure:
		return withoutTLS
	case s.mb == nil:
		return beforeLogin
	case s.view == nil && s.shared == nil:
		return authenticated
	}
	return selected
}

// serveCommands answers commands until the connection ends or TLS is to start. A bug in a command
// ends only this connection.
func (s *session) serveCommands() {
	defer func() {
		if p := recover(); p != nil {
			panics.Report(s.srv.log.With("user", s.user), "IMAP session", p)
			s.conn.abort()
		}
	}()
	for !s.isLoggedOut && !s.startsTLS && s.serveCommand() == nil {
	}
	s.conn.flush()
}

// close releases everything that the session holds.
func (s *session) close() {
	s.cancel()
	s.unselect()
	s.notifier.close()
	s.uncount()
	if s.mb != nil {
		s.srv.limits.logout(s.user)
	}
	if s.untrack != nil {
		defer s.untrack()
	}
	s.conn.flush()
	s.conn.socket.Close()
	s.srv.leave(s)
}

// uncount removes the connection from those of its address that have not logged in.
func (s *session) uncount() {
	if s.isCounted {
		s.isCounted = false
		s.srv.limits.depart(networkOf(s.addr))
	}
}
