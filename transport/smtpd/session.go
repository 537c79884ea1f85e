package smtpd

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"posthouse/mesh"
	"posthouse/mesh/panics"
	"posthouse/transport"
)

// session is one connection, owned by one goroutine. Others use only its atomic fields, cancel and raw.
type session struct {
	Session
	srv    *Server
	w      wire
	ctx    context.Context
	cancel context.CancelCauseFunc
	wg     sync.WaitGroup // for the reverse lookup
	slot   *slot

	raw     net.Conn // as accepted
	untrack func()   // from Login.Track or Deps.TrackIncoming, or nil

	opening atomic.Bool // before the first command
	idle    atomic.Bool // waiting for a command, outside a transaction
	revoked atomic.Bool // the user's account has changed, so no further command runs

	start       time.Time
	cmdDeadline time.Time
	inText      *text // set while message data is read, so that the data timeouts apply

	resumed     bool // authenticated at another node, which proxies the connection
	greeted     bool // HELO or EHLO was received
	mail        bool // a transaction is open
	params      MailParams
	rcpts       []transport.Recipient
	wasRejected bool // the last MAIL, or one of its RCPTs, was rejected
	chunkFailed bool // a BDAT failed, so the transaction must be reset
	limit       int64

	pending    verb // a command that aborted a BDAT sequence and runs next
	pendingArg []byte

	bad, idleCommands, refused, outOfSequence, authFails int
	accepted                                             int
	ending                                               error // why the loop ends
}

// Reasons for a session's end.
var (
	errQuit     = errors.New("client quit")
	errShutdown = errors.New("server is going down")
	errTooOld   = errors.New("session too long")
	errRefused  = errors.New("connection refused")
	errAbuse    = errors.New("client misbehaved")
	errRevoked  = errors.New("the user's account was changed")
	errCrowded  = errors.New("gave way to a new connection")
	errClosed   = errors.New("disconnected by an administrator")
)

func (s *Server) newSession(ctx context.Context, conn net.Conn, port Port) *session {
	ss := &session{srv: s, raw: conn, start: time.Now()}
	ss.ctx, ss.cancel = context.WithCancelCause(ctx)
	ss.Port = port
	ss.ID = s.idBase + "-" + strconv.FormatUint(s.idNext.Add(1), 36)
	ss.Remote = remoteAddr(conn)
	ss.Trusted = s.limits.trusted(ss.Remote) || s.deps.Trusts != nil && s.deps.Trusts(ss.Remote)
	ss.w = wire{conn: conn, wtime: s.cfg.WriteTimeout, pool: &s.pool, deadline: ss.deadline, before: ss.beforeRead}
	ss.cmdDeadline = ss.start.Add(s.cfg.CommandTimeout)
	s.mu.Lock()
	s.sessions[ss] = Login{}
	s.mu.Unlock()
	return ss
}

func remoteAddr(conn net.Conn) netip.Addr {
	if ra := conn.RemoteAddr(); ra != nil {
		if ap, err := netip.ParseAddrPort(ra.String()); err == nil {
			return ap.Addr().Unmap().WithZone("")
		}
	}
	return netip.Addr{}
}

// wakeIdle interrupts the read of an idle session. It is called after draining or revoked is set; a session that is not
// idle yet sees that flag before its next wait.
func (s *session) wakeIdle() {
	if s.idle.Load() {
		s.raw.SetReadDeadline(time.Unix(1, 0))
	}
}

// isIdle implements guest.
func (s *session) isIdle() bool { return s.idle.Load() || s.opening.Load() }

// abort ends the session immediately, in any state.
func (s *session) abort(cause error) {
	s.cancel(cause)
	s.raw.SetDeadline(time.Unix(1, 0))
	s.raw.Close()
}

func (s *session) disconnect() { s.abort(errClosed) }

// deadline returns the deadline for the next read.
func (s *session) deadline() time.Time {
	if s.inText == nil {
		return s.cmdDeadline
	}
	cfg := &s.srv.cfg
	// RFC 5321 section 4.5.3.2.5 requires a long timeout between blocks; the minimum average rate limits its abuse. Only
	// time spent waiting for the client counts, not time spent in Intake.
	slow := cfg.DataTimeout + time.Duration(s.inText.size/cfg.DataMinRate)*time.Second
	return time.Now().Add(min(cfg.DataTimeout, slow-s.w.waited, cfg.DataTime-s.w.waited))
}

// beforeRead runs between setting the read deadline and reading.
func (s *session) beforeRead() error {
	if s.idle.Load() {
		if s.srv.draining.Load() {
			return errShutdown
		}
		if s.revoked.Load() {
			return errRevoked
		}
	}
	return s.ctx.Err()
}

// run serves the session until it ends.
func (s *session) run() {
	stop := context.AfterFunc(s.ctx, func() {
		s.raw.SetDeadline(time.Unix(1, 0))
	})
	defer func() {
		stop()
		s.raw.Close()
		s.cancel(nil)
		s.wg.Wait() // the lookup ends with the session
	}()
	s.w.buf = s.w.pool.getSmall()
	defer func() { s.w.pool.put(s.w.buf); s.w.buf = nil }()

	open := s.open
	if s.resumed {
		open = s.answerLogin
	}
	s.opening.Store(true)
	err := panics.Catch(s.srv.deps.Logger, "SMTP session", open)
	s.opening.Store(false)
	if err == nil {
		err = panics.Catch(s.srv.deps.Logger, "SMTP session", s.loop)
	}
	s.slot.release()
	s.close(err)
}

// open admits the connection and queues the greeting.
func (s *session) open() error {
	var why string
	var ok bool
	if s.slot, why, ok = s.srv.limits.enter(s, s.Remote, s.Port, s.Trusted); !ok {
		if s.Port != PortSubmissions { // a refusal is not worth a handshake
			s.w.reply(421, "4.7.0", why)
		}
		return errRefused
	}
	if track := s.srv.deps.TrackIncoming; track != nil && s.Port == PortMX {
		s.untrack = track(s.Remote, s.disconnect)
	}
	if s.Port == PortSubmissions {
		cfg := s.tlsConfig()
		if cfg == nil {
			return errors.New("no certificate for implicit TLS")
		}
		if err := s.handshake(cfg); err != nil {
			return err
		}
	}
	s.lookUpClient()
	if a := s.srv.deps.Access; a != nil {
		if err := a.Connect(s.ctx, &s.Session); err != nil {
			f := transport.AsFault(err)
			code := 421 // RFC 5321 section 3.1: 554 or 421 instead of the greeting
			if !f.Temporary() {
				code = 554
			}
			s.fault(&transport.Fault{Code: code, Enhanced: f.Enhanced, Text: f.Text})
			return errRefused
		}
	}
	if d := s.srv.deps.GreetingDelay(); d > 0 && s.Port == PortMX && !s.Trusted {
		s.cmdDeadline = time.Now().Add(d)
		err := s.w.fill()
		var ne net.Error
		switch {
		case err == nil: // RFC 5321 section 3.1: the client waits for the greeting
			s.w.reply(554, "5.5.0", "Protocol error: data sent before the greeting")
			return errAbuse
		case !errors.As(err, &ne) || !ne.Timeout() || s.ctx.Err() != nil:
			return err
		}
	}
	s.w.out = append(s.w.out, "220 "...)
	s.w.out = append(s.w.out, s.srv.deps.Hostname()...)
	s.w.out = append(s.w.out, " ESMTP Posthouse\r\n"...)
	return nil
}

// lookUpClient starts the reverse lookup of the client's name.
func (s *session) lookUpClient() {
	if s.srv.deps.Reverse != nil && s.Remote.IsValid() && !s.Remote.IsLoopback() {
		s.reverse = startReverse(s.ctx, &s.wg, s.srv.deps.Logger, s.srv.cfg.ReverseTimeout, s.Remote, s.srv.deps.Reverse)
	}
}

// close sends a final reply where appropriate and logs the session.
func (s *session) close(err error) {
	log := s.srv.deps.Logger
	var ne net.Error
	switch {
	case errors.Is(err, transport.ErrUncertain):
		// The client would take any reply as the result of its message.
	case s.srv.draining.Load() && (err == errShutdown || errors.As(err, &ne) && ne.Timeout()):
		err = errShutdown
		s.w.reply(421, "4.3.2", "Server is shutting down, try again later")
	case s.revoked.Load() && (err == errRevoked || errors.As(err, &ne) && ne.Timeout()):
		err = errRevoked
		s.w.reply(421, "4.7.0", "Your account has changed, reconnect and sign in again")
	case s.ctx.Err() != nil:
		if err = context.Cause(s.ctx); err != errCrowded && err != errClosed { // those end only this connection, without a reply
			s.w.reply(421, "4.3.2", "Server is shutting down, try again later")
		}
	case s.resumed && err == io.EOF: // the proxying node is shutting down, or the client has already left
		s.w.reply(421, "4.3.2", "Server is shutting down, try again later")
	case errors.Is(err, panics.ErrRecovered):
		s.w.reply(421, "4.3.0", "Local error, try again later")
	case err == errTooOld:
		s.w.reply(421, "4.3.2", overLimit("Session too long, reconnect", seconds(s.srv.cfg.SessionTime), "seconds"))
	case errors.As(err, &ne) && ne.Timeout():
		s.w.reply(421, "4.4.2", s.srv.cfg.timeoutText()) // RFC 5321 section 3.8
	}
	if s.w.werr == nil && len(s.w.out) > 0 {
		// Unread data from the client would cause a TCP reset that discards the final reply, so close the sending side and
		// keep reading briefly.
		s.w.wtime = min(s.w.wtime, 5*time.Second)
		s.w.flush()
		if t, ok := s.w.conn.(*tls.Conn); ok && s.w.werr == nil {
			t.CloseWrite() // close_notify shows that nothing was truncated
		}
		if err != errQuit && s.w.werr == nil {
			s.linger()
		}
	}
	if err == errQuit || err == io.EOF {
		log.Debug("smtp session", s.attrs(nil)...)
		return
	}
	log.Info("smtp session", s.attrs(err)...)
}

func (s *session) attrs(err error) []any {
	a := []any{"session", s.ID, "port", s.Port.String(), "client", s.Remote.String(), "helo", clean(s.Helo),
		"accepted", s.accepted, "duration", time.Since(s.start)}
	if s.Login != nil {
		a = append(a, "login", clean(s.Login.Address))
	}
	if err != nil {
		a = append(a, "err", clean(err.Error()))
	}
	return a
}

// A client that pipelines a large chunk after rejected RCPTs sees the replies only if the server keeps reading for a
// while.
const (
	lingerTime = 5 * time.Second
	maxLinger  = 32 << 20 // bytes
)

func (s *session) linger() {
	half, ok := s.raw.(interface{ CloseWrite() error })
	if !ok {
		return
	}
	half.CloseWrite()
	s.raw.SetReadDeadline(time.Now().Add(lingerTime))
	b := s.w.pool.getLarge()
	defer s.w.pool.put(b)
	for total := 0; total < maxLinger; {
		n, err := s.raw.Read(b)
		if total += n; err != nil {
			return
		}
	}
}

// loop processes commands until the session ends.
func (s *session) loop() error {
	for s.ending == nil {
		if s.pending != verbUnknown {
			v, arg := s.pending, s.pendingArg
			s.pending, s.pendingArg = verbUnknown, nil
			s.dispatch(v, arg)
			continue
		}
		v, arg, err := s.readCommand(!s.mail)
		if err != nil {
			return err
		}
		s.dispatch(v, arg)
	}
	return s.ending
}

// readCommand reads a command and replies to malformed lines itself. idle means that ending the session now would not
// interrupt a transaction.
func (s *session) readCommand(idle bool) (verb, []byte, error) {
	for {
		s.w.shrink()
		now := time.Now()
		s.cmdDeadline = now.Add(s.srv.cfg.CommandTimeout)
		if idle {
			s.idle.Store(true)
			if s.srv.draining.Load() {
				return 0, nil, errShutdown
			}
			if now.Sub(s.start) > s.srv.cfg.SessionTime {
				return 0, nil, errTooOld
			}
		}
		most := maxCommandLine
		if s.Login == nil && s.authOffered() {
			most = maxAuthLine // RFC 4954 section 4: the initial response is in the command
		}
		line, err := s.w.readLine(most)
		s.idle.Store(false)
		if err == nil && s.revoked.Load() {
			return 0, nil, errRevoked
		}
		v, arg := parseLine(line)
		if len(line) > maxCommandLine-2 && v != verbAUTH {
			err, most = errLineTooLong, maxCommandLine
		}
		switch err {
		case nil:
			return v, arg, nil
		case errLineTooLong:
			s.misuse(500, "5.5.2", overLimit("Line too long", most, "bytes")) // RFC 5321 section 4.5.3.1.4
		case errLineBytes:
			s.misuse(500, "5.5.2", "Line contains a bare CR or NUL")
		case errLineEnd:
			s.w.reply(500, "5.5.2", "Lines must end with CRLF, not a bare LF; closing connection")
			return 0, nil, errAbuse
		case errFlood:
			s.w.reply(500, "5.5.2", overLimit("Line too long", most, "bytes; closing connection"))
			return 0, nil, errAbuse
		default:
			return 0, nil, err
		}
		if s.ending != nil {
			return 0, nil, s.ending
		}
	}
}

// misuse rejects an invalid command and counts it against Config.MaxBadCommands.
func (s *session) misuse(code int, enhanced, text string) {
	s.w.reply(code, enhanced, text)
	if s.bad++; s.bad >= s.srv.cfg.MaxBadCommands {
		s.abuse(overLimit("Too many errors", s.srv.cfg.MaxBadCommands, "invalid commands"))
	}
}

// idleCommand counts a command that makes no progress toward a message, and reports whether it is within the limit.
func (s *session) idleCommand() bool {
	if s.idleCommands++; s.idleCommands > s.srv.cfg.MaxIdleCommands {
		s.abuse(overLimit("Too many commands without a message", s.srv.cfg.MaxIdleCommands, "in a row"))
		return false
	}
	return true
}

func (s *session) abuse(text string) {
	s.w.reply(421, "4.7.0", text)
	s.ending = errAbuse
}

// fault sends a fault to the client, without its cause.
func (s *session) fault(f *transport.Fault) {
	code := f.Code
	if code < 400 || code > 599 {
		code = 451
	}
	s.w.reply(code, enhancedFor(code, f.Enhanced), publicText(f.Text, s.params.SMTPUTF8))
	if code == 421 { // RFC 5321 section 3.8: 421 closes
		s.ending = errShutdown
	}
}

// reset discards the transaction.
func (s *session) reset() {
	s.mail, s.wasRejected, s.chunkFailed = false, false, false
	s.params = MailParams{}
	s.From, s.Origin = mesh.Address{}, 0
	if cap(s.rcpts) > 16 {
		s.rcpts = nil
	}
	clear(s.rcpts)
	s.rcpts = s.rcpts[:0]
}

// dispatch runs one command and queues its reply in w.
func (s *session) dispatch(v verb, arg []byte) {
	switch v {
	case verbHELO, verbEHLO:
		s.helo(v == verbEHLO, arg)
	case verbMAIL:
		s.mailFrom(arg)
	case verbRCPT:
		s.rcptTo(arg)
	case verbDATA:
		s.data(arg)
	case verbBDAT:
		s.bdat(arg)
	case verbSTARTTLS:
		s.startTLS(arg)
	case verbAUTH:
		s.auth(arg)
	case verbQUIT:
		if len(arg) > 0 {
			s.misuse(501, "5.5.4", "QUIT takes no parameter")
			return
		}
		s.w.reply(221, "2.0.0", "Goodbye")
		s.ending = errQuit
	case verbRSET:
		if len(arg) > 0 {
			s.misuse(501, "5.5.4", "RSET takes no parameter")
			return
		}
		if s.idleCommand() {
			s.reset()
			s.w.reply(250, "2.0.0", "Forgotten")
		}
	default:
		s.dispatchStateless(v, arg)
	}
}

// dispatchStateless runs the commands that change no state, which may appear between BDAT chunks.
func (s *session) dispatchStateless(v verb, arg []byte) {
	switch v {
	case verbNOOP: // RFC 5321 section 4.1.1.9: a parameter is ignored
		if s.idleCommand() {
			s.w.reply(250, "2.0.0", "Here")
		}
	case verbVRFY:
		if len(arg) == 0 {
			s.misuse(501, "5.5.4", "VRFY requires a name")
		} else if s.idleCommand() {
			// RFC 5321 section 7.3: do not reveal which users exist.
			s.w.reply(252, "2.5.0", "Cannot verify user, but will accept the message and attempt delivery")
		}
	case verbHELP:
		if s.idleCommand() {
			s.w.reply(214, "2.0.0", "See RFC 5321; for help, contact postmaster")
		}
	case verbRefused:
		s.misuse(502, "5.5.1", "Command not implemented")
	case verbUnknown:
		s.misuse(500, "5.5.2", "Command not recognized")
	default:
		s.misuse(503, "5.5.1", "Not allowed during a mail transaction; finish it or send RSET")
	}
}

// helo accepts HELO or EHLO with any name, and resets the transaction (RFC 5321 section 4.1.4).
func (s *session) helo(esmtp bool, arg []byte) {
	if !s.idleCommand() {
		return
	}
	s.reset()
	s.greeted, s.ESMTP, s.Helo = true, esmtp, ""
	if validHelo(string(arg)) {
		s.Helo = string(arg)
	}
	name := s.srv.deps.Hostname()
	if !esmtp {
		s.w.reply(250, "", name)
		return
	}
	s.w.replyPart(250, name)
	s.w.replyPart(250, "PIPELINING")
	s.w.replyPart(250, "SIZE "+strconv.FormatInt(s.srv.deps.MaxSize(), 10))
	s.w.replyPart(250, "8BITMIME")
	s.w.replyPart(250, "SMTPUTF8")
	s.w.replyPart(250, "ENHANCEDSTATUSCODES")
	s.w.replyPart(250, "CHUNKING")
	if s.authOffered() {
		s.w.replyPart(250, "AUTH PLAIN LOGIN")
	}
	if s.TLS == "" && s.tlsConfig() != nil {
		s.w.replyPart(250, "STARTTLS")
	}
	s.w.reply(250, "", "DSN")
}

// revocableReader fails once a session is revoked, because an intruder can keep a message open while the account is secured.
type revocableReader struct {
	from    io.Reader
	revoked *atomic.Bool
}

func (r revocableReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	if r.revoked.Load() {
		return n, errRevoked
	}
	return n, err
}
