package imapd

import (
	"encoding/base64"
	"errors"
	"strings"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/mesh"
	"posthouse/transport"
)

const (
	maxUserName = 320  // bytes
	maxPassword = 1024 // bytes
)

// errNeedsTLS warns that others may know the password now (RFC 9051 section 11.7, RFC 5530).
var errNeedsTLS = no(imap.ResponseCodePrivacyRequired, "Use STARTTLS first, or port 993")

// startTLS implements RFC 9051 section 6.2.1. Bytes that were sent after the command without
// waiting end the connection, because an attacker may have added them.
func (s *session) startTLS(c *command) error {
	switch err := c.end(); {
	case err != nil:
		return err
	case s.isSecure:
		return badRequest("TLS is already active")
	case len(s.conn.unread) > 0:
		return s.conn.bye("Unexpected data between STARTTLS and the handshake")
	}
	s.startsTLS, c.text = true, "Begin TLS negotiation now"
	return nil
}

func (s *session) login(c *command) error {
	if !s.isSecure {
		return errNeedsTLS
	}
	c.space()
	user := c.astring()
	c.space()
	password := c.astring()
	if err := c.end(); err != nil {
		return err
	}
	return s.signIn(c, user, password)
}

// authenticate implements RFC 9051 section 6.2.2 with the PLAIN mechanism (RFC 4616).
func (s *session) authenticate(c *command) error {
	if !s.isSecure {
		return errNeedsTLS
	}
	c.space()
	mechanism, response := c.word(), ""
	if c.more() {
		response = c.atom()
	}
	if err := c.end(); err != nil {
		return err
	}
	if mechanism != "PLAIN" {
		return no("", "SASL mechanism not supported")
	}
	if response == "" {
		s.conn.printf("+ ")
		if c.nextLine(); c.literal.isAnnounced {
			return s.conn.bye("Syntax error")
		}
		if response = string(c.rest); c.err != nil {
			return c.err
		}
	}
	if response == "*" {
		return badRequest("AUTHENTICATE canceled")
	}
	decoded, err := base64.StdEncoding.DecodeString(response)
	if err != nil && response != "=" {
		return bad("Syntax error: expected base64")
	}
	switch fields := strings.Split(string(decoded), "\x00"); {
	case len(fields) != 3:
		return no(imap.ResponseCodeAuthenticationFailed, "The response is not valid for PLAIN")
	case fields[0] != "" && fields[0] != fields[1]:
		return no(imap.ResponseCodeAuthorizationFailed, "SASL identity not supported")
	default:
		return s.signIn(c, fields[1], fields[2])
	}
}

// signIn checks the password, and then opens the mailbox or hands the connection over to its home.
func (s *session) signIn(c *command, user, password string) error {
	began := time.Now()
	if user == "" || password == "" || len(user) > maxUserName || len(password) > maxPassword {
		return s.refuseLogin(user, began)
	}
	acc, err := s.srv.deps.Login(s.ctx, user, password, s.addr)
	fault, isFault := errors.AsType[*transport.Fault](err)
	restricted, isRestricted := errors.AsType[*RestrictedError](err)
	switch {
	case errors.Is(err, ErrCredentials):
		return s.refuseLogin(user, began)
	case isRestricted && restricted.NeedsNewPassword: // RFC 5530 section 3
		return no(imap.ResponseCodeExpired, restricted.Text)
	case isRestricted && restricted.IsAlert: // RFC 9051 section 7.1
		return no(imap.ResponseCodeAlert, restricted.Text)
	case isRestricted:
		return no(imap.ResponseCodeContactAdmin, restricted.Text)
	case err != nil:
		s.srv.log.Warn("login not possible now", "user", user, "addr", s.addr, "err", err)
		if isFault {
			return no(imap.ResponseCodeUnavailable, fault.Text)
		}
		return no(imap.ResponseCodeUnavailable, "Sign-in is temporarily unavailable, try again later")
	}
	if acc.Elsewhere != nil {
		return s.handOver(c.tag, acc.Elsewhere)
	}
	if err := s.openAccount(acc); err != nil {
		return err
	}
	s.srv.log.Info("login", "user", s.user, "login", acc.LoginName, "addr", s.addr)
	c.code, c.text = s.capabilities(), "Logged in"
	return nil
}

// openAccount moves the session to the authenticated state. Its error is an *imap.Error.
func (s *session) openAccount(acc Account) error {
	mb, err := s.srv.deps.Mailbox(acc.Mailbox)
	if err != nil {
		s.srv.log.Warn("mailbox not here", "user", acc.User, "mailbox", acc.Mailbox, "err", err)
		return no(imap.ResponseCodeUnavailable, mailboxMoved)
	}
	if acc.User == "" {
		acc.User = acc.Mailbox.String()
	}
	if !s.srv.limits.login(acc.User, s.srv.cfg.PerUser) {
		return no(imap.ResponseCodeLimit, s.srv.tooManyOfUser())
	}
	s.uncount()
	s.mb, s.readOnly, s.answers, s.loginName = mb, acc.ReadOnly, acc.Answers, acc.LoginName
	if acc.LoginName != "" { // a session for Shared.Dial reports stored values, which the client's session raises
		s.validityOffset = s.srv.validityOffset(acc.Mailbox, acc.LoginName)
	}
	if acc.Grants != nil {
		s.granted = mb.WithGrants(acc.Grants)
	}
	s.srv.mu.Lock()
	s.user, s.still = acc.User, acc.Still
	raw := s.srv.open[s]
	s.srv.mu.Unlock()
	if acc.Track != nil {
		s.untrack = acc.Track(s.selectedName, func() {
			s.cancel()
			raw.SetDeadline(time.Unix(1, 0))
			raw.Close()
		})
	}
	if acc.Still != nil && !acc.Still() { // it changed before EndUser could find the session
		s.conn.drain(accountChanged)
	}
	return nil
}

// refuseLogin answers a wrong password, later each time. The delay counts from the start of the
// command, so that the response time reveals nothing about the check.
func (s *session) refuseLogin(user string, began time.Time) error {
	s.srv.log.Info("login refused", "user", user[:min(len(user), maxUserName)], "addr", s.addr)
	mesh.Sleep(s.srv.up, time.Until(began.Add(s.srv.deps.Failures.Failed(s.addr, user, began))))
	if s.srv.up.Err() != nil { // a shutdown does not wait for the delay
		return no(imap.ResponseCodeUnavailable, goingDown)
	}
	if s.failedLogins++; s.failedLogins >= s.srv.cfg.LoginTries {
		return s.conn.bye(overLimit("Too many failed sign-in attempts", int64(s.srv.cfg.LoginTries), "per connection"))
	}
	return no(imap.ResponseCodeAuthenticationFailed, "Wrong user name or password")
}
