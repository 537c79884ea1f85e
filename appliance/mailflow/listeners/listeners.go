// Package listeners opens the ports for mail clients and other mail servers: SMTP, submission, IMAP, POP3, the LDAP
// address book and the socket for local programs. It connects the protocol servers to package login, serves the
// sessions that other offices proxy to this one, and ends the sessions of users whose accounts change.
package listeners

import (
	"context"
	"crypto/tls"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/mail"
	"net/netip"
	"sync"
	"time"

	"posthouse/appliance/core/lifecycle"
	"posthouse/appliance/core/listener"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/login"
	"posthouse/mailstore/imapd"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/link"
	"posthouse/transport/route"
	"posthouse/transport/smtpd"
)

// drainLimit bounds the wait for open sessions, so that a whole shutdown takes less time than systemd allows.
const drainLimit = 20 * time.Second

// Deps holds what all listeners need from other features.
type Deps struct {
	Logins *login.Service
	Gate   *signin.Gate
	// TLS returns the configuration with this office's certificates.
	TLS func() *tls.Config
	// ObserveTLS returns the function to which the server of a protocol, such as "SMTP", reports each TLS handshake.
	ObserveTLS func(protocol string) func(from netip.Addr, err error)
	// PrepareMailbox makes a mailbox ready for a session. It returns false if this office does not host it.
	PrepareMailbox func(context.Context, mesh.MailboxID) (bool, error)
	// HomeError returns the reply for a user whose home is unreachable. cause may be nil.
	HomeError func(home mesh.NodeID, cause error) error
	// Track returns the function with which a server registers a user's session. via is the office that proxies it, or 0.
	Track func(p signin.Protocol, user mesh.ID, client netip.Addr, via mesh.NodeID) func(disconnect func()) (remove func())
	// TrackIMAP is Track for a session that also reports its open folder.
	TrackIMAP func(user mesh.ID, client netip.Addr, via mesh.NodeID) func(folder func() string, disconnect func()) (remove func())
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
		SenderOnBehalf(login string, author mesh.Address) *mail.Address
		MayProgramName(own, sender mesh.Address) bool
	}
	// OfficeMayUse is as in sendmail.Deps.
	OfficeMayUse func(address string) bool
	// CheckAccepting returns an error if this office no longer accepts mail from local programs.
	CheckAccepting func() error
	// Accept queues a message from a local program, once for its ID.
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
func (s *Service) Open(g *lifecycle.Group, m Mail) (drain func(), err error) {
	drainSMTP, err := s.openSMTP(g, m)
	if err != nil {
		return drainSMTP, err
	}
	drainIMAP, err := s.openIMAP(g, m)
	return func() {
		var wg sync.WaitGroup
		wg.Go(drainSMTP)
		wg.Go(drainIMAP)
		wg.Wait()
	}, err
}

// listen serves a port. See listener.Port for the arguments.
func (s *Service) listen(g *lifecycle.Group, protocol, configKey, address string, serve func(context.Context, net.Listener) error) error {
	return listener.Port{Protocol: protocol, ConfigKey: configKey, Address: address, Serve: serve}.Start(s.h, g)
}

// endSessions calls end for each user whose password changes, who is disabled or deleted, or whose mailbox moves. It calls
// recheck whenever the gate may refuse an open session, for example because its app password was revoked. It returns
// when ctx is done.
func (s *Service) endSessions(ctx context.Context, end func(user mesh.ID), recheck func()) error {
	var changed task.Signal
	stop := s.state.Watch(func(c domain.Change) {
		if c.Parts&(domain.Users|domain.Homes|domain.Groups|domain.Values) != 0 {
			changed.Notify()
		}
	})
	defer stop()
	type account struct {
		version    uint64
		home       mesh.NodeID
		isDisabled bool
	}
	known, seen := map[mesh.ID]account{}, domain.Revision(0)
	for {
		changes := s.state.UserChanges(seen, 0)
		now := map[mesh.ID]account{}
		for _, u := range changes.Users {
			now[u.ID] = account{u.CredVersion, u.Home, u.Disabled}
		}
		for _, u := range changes.Deleted {
			now[u.ID] = account{}
		}
		suspects := now
		if changes.IsAll {
			suspects = known // a snapshot may lack users
		}
		for id := range suspects {
			if was := known[id]; was != (account{}) && now[id] != was {
				end(id)
			}
		}
		if changes.IsAll {
			known = now
		} else {
			maps.Copy(known, now)
		}
		seen = changes.Revision
		var nextMinute <-chan time.Time
		if s.d.Gate.DependsOnTime() {
			nextMinute = time.After(time.Minute)
		}
		select {
		case <-changed.C():
		case <-nextMinute:
		case <-ctx.Done():
			return nil
		}
		recheck()
	}
}

// serveProxied serves the local users who sign in at other offices.
func (s *Service) serveProxied(g *lifecycle.Group, m Mail, service string, session func(context.Context, *link.Conn, login.Proxied) error) {
	g.Go(service, func(ctx context.Context) error {
		return m.ServeStreams(ctx, service, func(ctx context.Context, stream *link.Conn) error {
			who, err := s.d.Logins.Receive(ctx, stream, service)
			if err == nil {
				err = session(ctx, stream, who)
			}
			if err != nil {
				stream.Close()
			}
			return err
		})
	})
}
