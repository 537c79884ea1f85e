package smtpd

import (
	"context"
	"crypto/tls"
	"time"
)

func (s *session) tlsConfig() *tls.Config {
	if s.srv.deps.TLS == nil {
		return nil
	}
	return s.srv.deps.TLS()
}

// startTLS implements STARTTLS (RFC 3207). No state from the plaintext phase survives it.
func (s *session) startTLS(arg []byte) {
	switch {
	case s.TLS != "":
		s.misuse(503, "5.5.1", "TLS is already active")
		return
	case s.srv.deps.TLS == nil:
		s.misuse(502, "5.5.1", "Command not implemented")
		return
	case len(arg) > 0: // RFC 3207 section 4
		s.misuse(501, "5.5.4", "STARTTLS takes no parameter")
		return
	case s.mail:
		s.misuse(503, "5.5.1", "Not allowed during a mail transaction; finish it or send RSET")
		return
	}
	cfg := s.tlsConfig()
	if cfg == nil {
		s.w.reply(454, "4.7.0", "TLS not available now, try again later")
		return
	}
	// RFC 3207 section 6 and CVE-2021-38371: data pipelined after STARTTLS comes from a man in the middle or a broken
	// client.
	if s.w.buffered() > 0 {
		s.w.reply(501, "5.5.4", "Unexpected data after STARTTLS; closing connection")
		s.ending = errAbuse
		return
	}
	s.w.reply(220, "2.0.0", "Ready for TLS")
	if err := s.w.flush(); err != nil {
		s.ending = err
		return
	}
	if err := s.handshake(cfg); err != nil {
		s.ending = err
		return
	}
	// RFC 3207 section 4.2: as if the connection had just begun.
	s.reset()
	s.greeted, s.ESMTP, s.Helo = false, false, ""
	s.bad, s.idleCommands = 0, 0
}

func (s *session) handshake(cfg *tls.Config) error {
	t := tls.Server(s.raw, cfg)
	ctx, cancel := context.WithTimeout(s.ctx, s.srv.cfg.HandshakeTimeout)
	defer cancel()
	if err := s.raw.SetDeadline(time.Now().Add(s.srv.cfg.HandshakeTimeout)); err != nil {
		return err
	}
	if err := s.ctx.Err(); err != nil { // setting the deadline may have undone an abort
		return err
	}
	err := t.HandshakeContext(ctx)
	if s.srv.deps.OnHandshake != nil {
		s.srv.deps.OnHandshake(s.Remote, err)
	}
	if err != nil {
		s.w.werr = err // the client could not read a reply
		return err
	}
	st := t.ConnectionState()
	s.w.conn = t
	s.w.r, s.w.w = 0, 0
	s.TLS = tlsName(st.Version) + " " + tls.CipherSuiteName(st.CipherSuite)
	return nil
}

func tlsName(v uint16) string {
	switch v {
	case tls.VersionTLS13:
		return "TLS1.3"
	case tls.VersionTLS12:
		return "TLS1.2"
	}
	return tls.VersionName(v)
}
