// Package listeners opens the ports for mail clients and other mail servers: SMTP, submission, IMAP, POP3, the LDAP
// address book and the socket for local programs. It connects the protocol servers to package login, serves the
// sessions that other offices proxy to this one, and ends the sessions of users whose accounts change.
package listeners

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"posthouse/appliance/core/config"
	"posthouse/appliance/core/lifecycle"
	"posthouse/appliance/core/part"
	"posthouse/appliance/mailflow/sendmail"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/authproxy"
	"posthouse/appliance/users/login"
	"posthouse/appliance/users/passwords"
	"posthouse/mailstore/imapd"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/panics"
	"posthouse/transport"
	"posthouse/transport/link"
	"posthouse/transport/route"
	"posthouse/transport/smtpd"
)

// drainLimit bounds the wait for open sessions, so that a whole shutdown takes less time than systemd allows.
const drainLimit = 20 * time.Second

// maxLoginName is the length of the longest address, in bytes (RFC 5321 section 4.5.3.1.3).
const maxLoginName = 254

// Deps holds what all listeners need from other features.
type Deps struct {
	Logins *login.Service
	Gate   *signin.Gate
	// TLS returns the configuration with this office's certificates.
	TLS func(protocols ...string) *tls.Config
	// PrepareMailbox makes a mailbox ready for a session. It returns false if this office does not host it.
	PrepareMailbox func(context.Context, mesh.MailboxID) (bool, error)
	// HomeError returns the reply for a user whose home is unreachable. cause may be nil.
	HomeError func(home mesh.NodeID, cause error) error
	// Track returns the function with which a server registers a user's session. via is the office that proxies it, or 0.
	Track func(p signin.Protocol, user mesh.ID, client netip.Addr, via mesh.NodeID) func(disconnect func()) (remove func())
	// Logger returns the logger of one protocol server, such as "imapd".
	Logger func(name string) *slog.Logger
}

// Mail holds the dependencies of Open that exist only once the node's storage and link have started.
type Mail struct {
	// SMTP and IMAP have the fields that concern routing and mailboxes. Open sets the others.
	SMTP smtpd.Deps
	IMAP imapd.Deps
	// Router checks the recipients of mail from local programs.
	Router interface {
		Resolve(mesh.Address) route.Resolution
		Routing() route.State
	}
	// CheckAccepting returns an error if this office no longer accepts mail from local programs.
	CheckAccepting func() error
	// Accept queues a message from a local program.
	Accept func(context.Context, *transport.Envelope, []transport.Recipient, io.Reader) (queueID string, err error)
	// OnIMAP receives the IMAP server before it serves its first session. endAll ends the sessions of all local users.
	OnIMAP func(server *imapd.Server, endAll func())
	// ServeStreams calls serve for each stream that another office opens to a service, until ctx is done.
	ServeStreams func(ctx context.Context, service string, serve func(context.Context, *link.Conn) error) error
}

// Service runs the listeners of one office.
type Service struct {
	h     part.Host
	d     Deps
	state *domain.Machine
}

// New returns the listeners of a node. It opens no port.
func New(h part.Host, d Deps) *Service { return &Service{h: h, d: d, state: h.Company.State()} }

// Open starts to serve SMTP, IMAP and local programs, as the last step of startup. drain refuses new sessions and lets
// the open ones finish. Call it before the group is stopped, even after an error.
func (ds *Service) Open(g *lifecycle.Group, m Mail) (drain func(), err error) {
	noSMTP, err := ds.openSMTP(g, m)
	if err != nil {
		return noSMTP, err
	}
	noIMAP, err := ds.openIMAP(g, m)
	return func() {
		var wg sync.WaitGroup
		wg.Go(noSMTP)
		wg.Go(noIMAP)
		wg.Wait()
	}, err
}

// openSMTP takes mail from other servers and from mail programs.
func (ds *Service) openSMTP(g *lifecycle.Group, m Mail) (drain func(), err error) {
	var trusted []netip.Prefix
	for _, t := range ds.h.Config.TrustedNetworks {
		trusted = append(trusted, netip.MustParsePrefix(t)) // Validate has seen it
	}
	d, mailTLS := m.SMTP, ds.d.TLS()
	d.Authenticator, d.Failures, d.TLS = authenticator{ds}, &ds.d.Logins.Failures, func() *tls.Config { return mailTLS }
	d.MaxSize, d.Reverse, d.Logger, d.Rand = ds.h.Company.MaxMessageBytes, ds.reverse, ds.d.Logger("smtpd"), ds.h.Env.Random
	smtp, err := smtpd.New(smtpd.Config{Hostname: ds.h.Config.Host, Trusted: trusted}, d)
	if err != nil {
		return func() {}, err
	}
	g.Go("sessions", func(ctx context.Context) error { return ds.endSessions(ctx, smtp.EndUser, smtp.Recheck) })
	ds.servePrograms(g, m)
	ds.servePassedOn(g, m, login.ServiceSubmission, func(ctx context.Context, s *link.Conn, who login.Proxied) error {
		smtp.Resume(ctx, smtpd.Client{Conn: s, Remote: who.From, Helo: who.Helo, TLS: who.TLS},
			smtpd.Login{User: who.User.ID, Address: who.User.Address, Still: who.IsStillAllowed,
				Track: ds.d.Track(signin.Submission, who.User.ID, who.From, s.Peer())})
		return nil
	})
	drain = func() {
		ctx, cancel := context.WithTimeout(context.Background(), drainLimit)
		defer cancel()
		if err := smtp.Drain(ctx); err != nil {
			ds.h.Log.Warn("some SMTP transactions were aborted", "err", err)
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
		ds.listen(g, "SMTP port", ds.h.Config.Listen.SMTP, port(smtpd.PortMX)),
		ds.listen(g, "submission port", ds.h.Config.Listen.Submission, port(smtpd.PortSubmission)),
		ds.listen(g, "submissions port", ds.h.Config.Listen.Submissions, port(smtpd.PortSubmissions)))
}

// openIMAP gives people their mail.
func (ds *Service) openIMAP(g *lifecycle.Group, m Mail) (drain func(), err error) {
	d := m.IMAP
	d.Login, d.Failures, d.TLS = ds.imapLogin, &ds.d.Logins.Failures, ds.d.TLS()
	d.MaxMessage, d.Log = ds.h.Company.MaxMessageBytes, ds.d.Logger("imapd")
	imap := imapd.New(imapd.Config{}, d)
	m.OnIMAP(imap, func() {
		for _, u := range ds.state.Users() {
			if u.Home == ds.h.Offices.Self() {
				imap.EndUser(u.ID.String(), "the mailboxes were reset; reconnect to resynchronize")
			}
		}
	})
	g.Go("sessions", func(ctx context.Context) error {
		const reason = "your account has changed; sign in again"
		return ds.endSessions(ctx, func(user mesh.ID) { imap.EndUser(user.String(), reason) }, func() { imap.Recheck(reason) })
	})
	ds.servePassedOn(g, m, login.ServiceIMAP, func(ctx context.Context, s *link.Conn, who login.Proxied) error {
		if _, err := ds.d.PrepareMailbox(ctx, who.User.Mailbox); err != nil {
			return err
		}
		imap.Resume(imapd.Client{Conn: s, Tag: who.Tag, From: who.From},
			imapd.Account{User: who.User.ID.String(), LoginName: cmp.Or(who.LoginName, who.User.Address), Mailbox: who.User.Mailbox, Still: who.IsStillAllowed,
				Track: ds.d.Track(signin.IMAP, who.User.ID, who.From, s.Peer())})
		return nil
	})
	drain = func() {
		ctx, cancel := context.WithTimeout(context.Background(), drainLimit)
		defer cancel()
		imap.Drain(ctx)
	}
	return drain, errors.Join(
		ds.listen(g, "IMAP port", ds.h.Config.Listen.IMAP, func(ctx context.Context, l net.Listener) error { return imap.Serve(ctx, l, false) }),
		ds.listen(g, "IMAPS port", ds.h.Config.Listen.IMAPS, func(ctx context.Context, l net.Listener) error { return imap.Serve(ctx, l, true) }))
}

// listen serves a port, unless it is off.
func (ds *Service) listen(g *lifecycle.Group, what, address string, serve func(context.Context, net.Listener) error) error {
	if address == config.Off {
		return nil
	}
	l, err := ds.h.Env.Listen(g.Context, "tcp", address)
	if err != nil {
		return fmt.Errorf("open the %s: %w", what, err)
	}
	g.Go(what, func(ctx context.Context) error { return serve(ctx, l) })
	return nil
}

// reverse is the verified name of an address: a PTR name whose addresses
// include it again (RFC 8601 section 2.7.3, "iprev").
func (ds *Service) reverse(ctx context.Context, a netip.Addr) string {
	names, err := ds.h.Env.Resolver.LookupAddr(ctx, a.String())
	if err != nil {
		return ""
	}
	for _, name := range names[:min(len(names), 3)] {
		back, err := ds.h.Env.Resolver.LookupHost(ctx, name)
		if err == nil && slices.Contains(back, a.String()) {
			return strings.TrimSuffix(name, ".")
		}
	}
	return ""
}

// endSessions ends the IMAP and SMTP sessions of users whose password changed, who
// were disabled or deleted, or whose mailbox went elsewhere. It calls recheck whenever the gate
// may refuse an open session, for example because its app password was revoked.
func (ds *Service) endSessions(ctx context.Context, end func(user mesh.ID), recheck func()) error {
	changed := make(chan struct{}, 1)
	stop := ds.state.Watch(func(c domain.Change) {
		if c.Parts&(domain.Users|domain.Homes|domain.Groups|domain.Values) != 0 {
			select {
			case changed <- struct{}{}:
			default:
			}
		}
	})
	defer stop()
	type account struct {
		version uint64
		home    mesh.NodeID
		locked  bool
	}
	look := func() map[mesh.ID]account {
		now := map[mesh.ID]account{}
		for _, u := range ds.state.Users() {
			now[u.ID] = account{u.CredVersion, u.Home, u.Disabled}
		}
		return now
	}
	for known := look(); ; {
		var nextMinute <-chan time.Time
		if ds.d.Gate.DependsOnTime() {
			nextMinute = time.After(time.Minute)
		}
		select {
		case <-changed:
		case <-nextMinute:
		case <-ctx.Done():
			return nil
		}
		recheck()
		now := look()
		for id, was := range known {
			if now[id] != was {
				end(id)
			}
		}
		known = now
	}
}

// servePrograms takes mail from the programs on this machine. A node without this
// socket serves its people all the same.
func (ds *Service) servePrograms(g *lifecycle.Group, m Mail) {
	log := ds.d.Logger("sendmail")
	socket := config.MailSocket(ds.h.Config.ControlSocket)
	l, err := ds.h.Env.Listen(g.Context, "unix", socket)
	if err != nil {
		log.Warn("local programs cannot send mail", "err", err)
		return
	}
	if _, file := l.(*net.UnixListener); file {
		if err := os.Chmod(socket, 0o666); err != nil {
			log.Warn("only local programs running as root can send mail", "err", err)
		}
	}
	d := sendmail.Deps{
		Host: func() string { return ds.h.Config.Host }, Domain: ds.h.Company.Name, MaxMessageBytes: ds.h.Company.MaxMessageBytes, Log: log,
		AddressExists: func(a mesh.Address) bool { return len(m.Router.Resolve(a).Targets) > 0 },
		QueueMessage: func(ctx context.Context, from mesh.Address, to []mesh.Address, body io.Reader) (string, error) {
			if err := m.CheckAccepting(); err != nil {
				return "", err
			}
			env := &transport.Envelope{Origin: transport.OriginDevice, Helo: "localhost"}
			if from != (mesh.Address{}) {
				env.From = from.String()
			}
			rcpts := make([]transport.Recipient, len(to))
			for i, a := range to {
				rcpts[i].Address = a.String()
				if f := m.Router.Routing().Check(env, rcpts[i]); f != nil {
					return "", f
				}
			}
			return m.Accept(ctx, env, rcpts, body)
		},
	}
	server := &http.Server{Handler: panics.Handler(log, sendmail.New(d)), ConnContext: sendmail.ConnContext,
		ReadHeaderTimeout: 10 * time.Second, BaseContext: func(net.Listener) context.Context { return g.Context }}
	g.Go("mail from programs", func(ctx context.Context) error {
		stop := context.AfterFunc(ctx, func() { server.Close() })
		defer stop()
		if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			return err
		}
		return nil
	})
}

// imapLogin implements imapd.Deps.Login.
func (ds *Service) imapLogin(ctx context.Context, name, password string, from netip.Addr) (imapd.Account, error) {
	l, err := ds.d.Logins.LogIn(ctx, signin.Request{Name: name, Password: password, Protocol: signin.IMAP, From: from})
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
	here, err := ds.d.PrepareMailbox(ctx, u.Mailbox)
	if err == nil && !here {
		err = ds.d.HomeError(u.Home, nil)
	}
	return imapd.Account{User: u.ID.String(), LoginName: name, Mailbox: u.Mailbox, Still: l.IsStillAllowed,
		Track: ds.d.Track(signin.IMAP, u.ID, from, 0)}, err
}

// authenticator implements smtpd.Authenticator. A user whose home is unreachable sends from this office,
// if it can check the password.
type authenticator struct{ ds *Service }

// Authenticate implements smtpd.Authenticator: it checks a user's name and password for mail
// submission. If another office hosts the user and has accepted the sign-in, the returned Login has
// Elsewhere set, which proxies the SMTP session to that office.
func (a authenticator) Authenticate(ctx context.Context, name, password string, from netip.Addr) (smtpd.Login, error) {
	ds := a.ds
	l, err := ds.d.Logins.LogIn(ctx, signin.Request{Name: name, Password: password, Protocol: signin.Submission, From: from})
	switch restriction, isRestricted := errors.AsType[passwords.Restriction](err); {
	case restriction == passwords.AppPasswordRequired:
		return smtpd.Login{}, transport.Faultf(534, "5.7.9", "%s", restriction.Message()) // RFC 4954 section 6
	case isRestricted:
		return smtpd.Login{}, transport.Faultf(525, "5.7.13", "%s", restriction.Message()) // RFC 5248 section 2.4
	case err != nil:
		return smtpd.Login{}, err
	}
	who := smtpd.Login{User: l.User.ID, Address: l.User.Address, Still: l.IsStillAllowed,
		Track: ds.d.Track(signin.Submission, l.User.ID, from, 0)}
	if l.Home != nil {
		who.Elsewhere = func(c smtpd.Client) {
			authproxy.Proxy(c.Conn, c.Sent, authproxy.Client{Helo: c.Helo, TLS: c.TLS}, l.Home, c.Stop)
		}
	}
	return who, nil
}

// servePassedOn serves this node's people who log in at others.
func (ds *Service) servePassedOn(g *lifecycle.Group, m Mail, service string, session func(context.Context, *link.Conn, login.Proxied) error) {
	g.Go(service, func(ctx context.Context) error {
		return m.ServeStreams(ctx, service, func(ctx context.Context, s *link.Conn) error {
			who, err := ds.d.Logins.Receive(ctx, s, service)
			if err == nil {
				err = session(ctx, s, who)
			}
			if err != nil {
				s.Close()
			}
			return err
		})
	})
}
