package listeners

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/lifecycle"
	"posthouse/appliance/core/listener"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/authproxy"
	"posthouse/appliance/users/login"
	"posthouse/appliance/users/passwords"
	"posthouse/transport"
	"posthouse/transport/link"
	"posthouse/transport/smtpd"
)

// maxGreetingDelaySeconds stays below the 30 s that servers allow for verifying a sender.
const maxGreetingDelaySeconds = 25

// GreetingDelay holds the seconds that other mail servers wait for the SMTP greeting.
var GreetingDelay = setting.Key[int]{Name: "greeting-delay", Codec: setting.Int(),
	Label: setting.Label{Name: "SMTP greeting delay", Show: func(seconds string) string { return seconds + " s" }}}

// ChangeGreetingDelay adds a new delay to changes, unless seconds is nil.
func ChangeGreetingDelay(seconds *int, changes map[string]string) error {
	if seconds == nil {
		return nil
	}
	if *seconds < 0 || *seconds > maxGreetingDelaySeconds {
		return apitypes.Errorf(apitypes.Usage, "settings.greeting-delay", "The greeting delay must be from 0 to %d seconds.",
			maxGreetingDelaySeconds)
	}
	return GreetingDelay.Put(changes, *seconds)
}

// openSMTP accepts mail from other servers, mail clients and local programs.
func (s *Service) openSMTP(g *lifecycle.Group, m Mail) (drain func(), err error) {
	var trusted []netip.Prefix
	for _, t := range s.h.Config.TrustedNetworks {
		trusted = append(trusted, netip.MustParsePrefix(t)) // Config.Validate has checked it
	}
	d, mailTLS := m.SMTP, s.d.TLS()
	d.Authenticator, d.Failures, d.TLS = authenticator{s}, &s.d.Logins.Failures, func() *tls.Config { return mailTLS }
	d.MaxSize, d.Reverse, d.Logger, d.Rand = s.h.Company.MaxMessageBytes, s.reverse, s.d.Logger("smtpd"), s.h.Env.Random
	d.GreetingDelay = func() time.Duration { return time.Duration(GreetingDelay.Get(s.h.Company.State())) * time.Second }
	d.OnHandshake = s.d.ObserveTLS("SMTP")
	smtp, err := smtpd.New(smtpd.Config{Hostname: s.h.Config.Host, Trusted: trusted}, d)
	if err != nil {
		return func() {}, err
	}
	g.Go("sessions", func(ctx context.Context) error { return s.endSessions(ctx, smtp.EndUser, smtp.Recheck) })
	s.servePrograms(g, m)
	s.serveProxied(g, m, login.ServiceSubmission, func(ctx context.Context, stream *link.Conn, who login.Proxied) error {
		smtp.Resume(ctx, smtpd.Client{Conn: stream, Remote: who.From, Helo: who.Helo, TLS: who.TLS},
			smtpd.Login{User: who.User.ID, Address: who.User.Address, Still: who.IsStillAllowed,
				Track: s.d.Track(signin.Submission, who.User.ID, who.From, stream.Peer())})
		return nil
	})
	drain = func() {
		ctx, cancel := context.WithTimeout(context.Background(), drainLimit)
		defer cancel()
		if err := smtp.Drain(ctx); err != nil {
			s.h.Log.Warn("some SMTP transactions were aborted", "err", err)
		}
	}
	port := func(p smtpd.Port) func(context.Context, net.Listener) error {
		return func(ctx context.Context, l net.Listener) error {
			if err := smtp.Serve(ctx, l, p); !errors.Is(err, smtpd.ErrDraining) {
				return err
			}
			return nil
		}
	}
	return drain, errors.Join(
		s.listen(g, listener.SMTP, "listen.smtp", s.h.Config.Listen.SMTP, port(smtpd.PortMX)),
		s.listen(g, listener.Submission, "listen.submission", s.h.Config.Listen.Submission, port(smtpd.PortSubmission)),
		s.listen(g, listener.Submissions, "listen.submissions", s.h.Config.Listen.Submissions, port(smtpd.PortSubmissions)))
}

// authenticator implements smtpd.Authenticator. A user whose home is unreachable sends from this office,
// if it can check the password.
type authenticator struct{ s *Service }

// Authenticate implements smtpd.Authenticator: it checks a user's name and password for mail
// submission. If another office hosts the user and has accepted the sign-in, the returned Login has
// Elsewhere set, which proxies the SMTP session to that office.
func (a authenticator) Authenticate(ctx context.Context, name, password string, from netip.Addr) (smtpd.Login, error) {
	l, err := a.s.d.Logins.LogIn(ctx, signin.Request{Name: name, Password: password, Protocol: signin.Submission, From: from})
	switch restriction, isRestricted := errors.AsType[passwords.Restriction](err); {
	case restriction == passwords.AppPasswordRequired:
		return smtpd.Login{}, transport.Faultf(534, "5.7.9", "%s", restriction.Message()) // RFC 4954 section 6
	case isRestricted:
		return smtpd.Login{}, transport.Faultf(525, "5.7.13", "%s", restriction.Message()) // RFC 5248 section 2.4
	case err != nil:
		return smtpd.Login{}, err
	}
	who := smtpd.Login{User: l.User.ID, Address: l.User.Address, Still: l.IsStillAllowed,
		Track: a.s.d.Track(signin.Submission, l.User.ID, from, 0)}
	if l.Home != nil {
		who.Elsewhere = func(c smtpd.Client) {
			authproxy.Proxy(c.Conn, c.Sent, authproxy.Client{Helo: c.Helo, TLS: c.TLS}, l.Home, c.Stop)
		}
	}
	return who, nil
}

// reverse returns the verified name of an address: a PTR name that resolves to it (RFC 8601 section 2.7.3, "iprev").
func (s *Service) reverse(ctx context.Context, a netip.Addr) string {
	names, err := s.h.Env.Resolver.LookupAddr(ctx, a.String())
	if err != nil {
		return ""
	}
	for _, name := range names[:min(len(names), 3)] {
		back, err := s.h.Env.Resolver.LookupHost(ctx, name)
		if err == nil && slices.Contains(back, a.String()) {
			return strings.TrimSuffix(name, ".")
		}
	}
	return ""
}
