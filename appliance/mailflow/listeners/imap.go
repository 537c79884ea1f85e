package listeners

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"unicode/utf8"

	"posthouse/appliance/core/lifecycle"
	"posthouse/appliance/core/listener"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/authproxy"
	"posthouse/appliance/users/login"
	"posthouse/appliance/users/passwords"
	"posthouse/mailstore/imapd"
	"posthouse/mesh"
	"posthouse/transport/link"
)

// maxLoginName is the length of the longest address, in bytes (RFC 5321 section 4.5.3.1.3).
const maxLoginName = 254

// openIMAP serves IMAP at this office's ports, and to the local users who connect to other offices.
func (s *Service) openIMAP(g *lifecycle.Group, m Mail) (drain func(), err error) {
	d := m.IMAP
	d.Login, d.Failures, d.TLS = s.imapLogin, &s.d.Logins.Failures, s.d.TLS()
	d.MaxMessage, d.Log = s.h.Company.MaxMessageBytes, s.d.Logger("imapd")
	d.OnHandshake = s.d.ObserveTLS("IMAP")
	imap := imapd.New(imapd.Config{}, d)
	m.OnIMAP(imap, func() {
		for _, u := range s.state.Users() {
			if u.Home == s.h.Offices.Self() {
				imap.EndUser(u.ID.String(), "the mailboxes were reset; reconnect to resynchronize")
			}
		}
	})
	g.Go("sessions", func(ctx context.Context) error {
		const reason = "your account has changed; sign in again"
		return s.endSessions(ctx, func(user mesh.ID) { imap.EndUser(user.String(), reason) }, func() { imap.Recheck(reason) })
	})
	s.serveProxied(g, m, login.ServiceIMAP, func(ctx context.Context, stream *link.Conn, who login.Proxied) error {
		if _, err := s.d.PrepareMailbox(ctx, who.User.Mailbox); err != nil {
			return err
		}
		imap.Resume(imapd.Client{Conn: stream, Tag: who.Tag, From: who.From},
			imapd.Account{User: who.User.ID.String(), LoginName: cmp.Or(who.LoginName, who.User.Address), Mailbox: who.User.Mailbox,
				Still: who.IsStillAllowed, Track: s.d.TrackIMAP(who.User.ID, who.From, stream.Peer())})
		return nil
	})
	drain = func() {
		ctx, cancel := context.WithTimeout(context.Background(), drainLimit)
		defer cancel()
		imap.Drain(ctx)
	}
	port := func(hasImplicitTLS bool) func(context.Context, net.Listener) error {
		return func(ctx context.Context, l net.Listener) error { return imap.Serve(ctx, l, hasImplicitTLS) }
	}
	return drain, errors.Join(
		s.listen(g, listener.IMAP, "listen.imap", s.h.Config.Listen.IMAP, port(false)),
		s.listen(g, listener.IMAPS, "listen.imaps", s.h.Config.Listen.IMAPS, port(true)))
}

// imapLogin implements imapd.Deps.Login.
func (s *Service) imapLogin(ctx context.Context, name, password string, from netip.Addr) (imapd.Account, error) {
	l, err := s.d.Logins.LogIn(ctx, signin.Request{Name: name, Password: password, Protocol: signin.IMAP, From: from})
	restriction, isRestricted := errors.AsType[passwords.Restriction](err)
	if err == nil && (len(name) > maxLoginName || !utf8.ValidString(name)) {
		name = l.User.Address // the name would not fit into the message for the home
	}
	switch {
	case isRestricted:
		return imapd.Account{}, &imapd.RestrictedError{Text: restriction.Message(), NeedsNewPassword: restriction.NeedsNewPassword(),
			IsAlert: restriction == passwords.AppPasswordRequired}
	case errors.Is(err, login.ErrIncorrect):
		return imapd.Account{}, imapd.ErrCredentials
	case err != nil:
		return imapd.Account{}, err
	case l.Home != nil:
		return imapd.Account{Elsewhere: func(c imapd.Client) {
			authproxy.Proxy(c.Conn, c.Sent, authproxy.Client{Tag: c.Tag, LoginName: name}, l.Home, c.Stop)
		}}, nil
	}
	u := l.User
	here, err := s.d.PrepareMailbox(ctx, u.Mailbox)
	if err == nil && !here {
		err = s.d.HomeError(u.Home, nil)
	}
	return imapd.Account{User: u.ID.String(), LoginName: name, Mailbox: u.Mailbox, Still: l.IsStillAllowed,
		Track: s.d.TrackIMAP(u.ID, from, 0)}, err
}
