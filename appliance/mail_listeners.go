package appliance

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/config"
	"posthouse/appliance/core/lifecycle"
	"posthouse/appliance/mailflow/sendmail"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/sharing"
	"posthouse/appliance/webapp/userdata"
	"posthouse/mailstore/imapd"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/intake"
	"posthouse/transport/link"
	"posthouse/transport/smtpd"
)

// doors are the ports for mail. They open last in the start, and again for each of
// our people who logs in at another node.
type doors struct{ n *Node }

// Open lets people and foreign servers in, as the last step of the start. drain refuses new
// sessions and lets those in hand finish; call it before the group is stopped, also after an error.
func (ds doors) Open(g *lifecycle.Group) (drain func(), err error) {
	noSMTP, err := ds.openSMTP(g)
	if err != nil {
		return noSMTP, err
	}
	noIMAP, err := ds.openIMAP(g)
	return func() {
		var wg sync.WaitGroup
		wg.Go(noSMTP)
		wg.Go(noIMAP)
		wg.Wait()
	}, err
}

// intake takes what people, programs and other servers send.
func (ds doors) intake() *intake.Intake {
	return ds.IntakeInto(custody{lookup(ds), ds.n.queue, false})
}

func (ds doors) IntakeInto(c custody) *intake.Intake {
	n := ds.n
	return intake.New(intake.Deps{
		Now: n.now, Node: n.id, Host: func() string { return n.cfg.Host }, NewDraft: n.journal.NewDraft, Admit: n.journal.Admit,
		Router: recallRouter{n.userData.WrapRouter(c), n}, MaySend: n.lookup.MayWrite, Random: n.env.Random,
		History: n.history, Filter: n.filter, Ours: n.isOffice,
	})
}

// openSMTP takes mail from other servers and from mail programs.
func (ds doors) openSMTP(g *lifecycle.Group) (drain func(), err error) {
	n := ds.n
	var trusted []netip.Prefix
	for _, t := range n.cfg.TrustedNetworks {
		trusted = append(trusted, netip.MustParsePrefix(t)) // Validate has seen it
	}
	in := ds.intake()
	mailTLS := n.certs.TLSConfig()
	smtp, err := smtpd.New(smtpd.Config{Hostname: n.cfg.Host, Trusted: trusted}, smtpd.Deps{
		Recipients: recipients{n.lookup}, Senders: senders{n.lookup}, Authenticator: authenticator{n.logins}, Failures: &n.logins.failures,
		Intake: in,
		TLS:    func() *tls.Config { return mailTLS }, MaxSize: n.company().MaxMessageBytes, Reverse: ds.reverse, Logger: n.logger("smtpd"),
		Rand: n.env.Random, TrackIncoming: n.trackIncoming,
	})
	if err != nil {
		return func() {}, err
	}
	g.Go("sessions", func(ctx context.Context) error { return ds.endSessions(ctx, smtp.EndUser, smtp.Recheck) })
	ds.servePrograms(g, in)
	ds.servePassedOn(g, serviceSubmission, func(ctx context.Context, s *link.Conn, who passedOn) error {
		smtp.Resume(ctx, smtpd.Client{Conn: s, Remote: who.from, Helo: who.Helo, TLS: who.TLS},
			smtpd.Login{User: who.user, Address: who.address, Still: who.still,
				Track: n.sessionTracker(signin.Submission, who.user, who.from, s.Peer())})
		return nil
	})
	drain = func() {
		ctx, cancel := context.WithTimeout(context.Background(), drainLimit)
		defer cancel()
		if err := smtp.Drain(ctx); err != nil {
			n.log.Warn("some SMTP transactions were aborted", "err", err)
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
		ds.listen(g, "SMTP port", n.cfg.Listen.SMTP, port(smtpd.PortMX)),
		ds.listen(g, "submission port", n.cfg.Listen.Submission, port(smtpd.PortSubmission)),
		ds.listen(g, "submissions port", n.cfg.Listen.Submissions, port(smtpd.PortSubmissions)))
}

// openIMAP gives people their mail.
func (ds doors) openIMAP(g *lifecycle.Group) (drain func(), err error) {
	n := ds.n
	imap := imapd.New(imapd.Config{}, imapd.Deps{
		Login: n.logins.imapLogin, Failures: &n.logins.failures, Mailbox: n.mail.Mailbox,
		MaxMessage: n.company().MaxMessageBytes, TLS: n.certs.TLSConfig(), Log: n.logger("imapd"), Shared: n.sharing.IMAPMailboxes,
		Sharing: sharing.ACL{State: n.state, Resolve: n.accounts.ResolveTarget, CanReceive: userdata.IsColleague,
			SharedFolders: n.userData.SharedFolders, ShareFolder: n.userData.ShareFolder},
		Subscriptions: sharing.Subscriptions{State: n.state, Self: n.id, Rows: n.rows, Location: subscriptionRows},
	})
	n.sharing.SetIMAPServer(imap)
	g.Go("sessions", func(ctx context.Context) error {
		const reason = "your account has changed; sign in again"
		return ds.endSessions(ctx, func(user mesh.ID) { imap.EndUser(user.String(), reason) }, func() { imap.Recheck(reason) })
	})
	n.rollback.SetCut(func() {
		for _, u := range n.state.Users() {
			if u.Home == n.id {
				imap.EndUser(u.ID.String(), "the mailboxes were reset; reconnect to resynchronize")
			}
		}
	})
	ds.servePassedOn(g, serviceIMAP, func(ctx context.Context, s *link.Conn, who passedOn) error {
		if _, err := n.mailboxes.Prepare(ctx, who.mailbox); err != nil {
			return err
		}
		imap.Resume(imapd.Client{Conn: s, Tag: who.Tag, From: who.from},
			imapd.Account{User: who.user.String(), LoginName: cmp.Or(who.LoginName, who.address), Mailbox: who.mailbox, Still: who.still,
				Track: n.sessionTracker(signin.IMAP, who.user, who.from, s.Peer())})
		return nil
	})
	drain = func() {
		ctx, cancel := context.WithTimeout(context.Background(), drainLimit)
		defer cancel()
		imap.Drain(ctx)
	}
	return drain, errors.Join(
		ds.listen(g, "IMAP port", n.cfg.Listen.IMAP, func(ctx context.Context, l net.Listener) error { return imap.Serve(ctx, l, false) }),
		ds.listen(g, "IMAPS port", n.cfg.Listen.IMAPS, func(ctx context.Context, l net.Listener) error { return imap.Serve(ctx, l, true) }))
}

// listen serves a port, unless it is off.
func (ds doors) listen(g *lifecycle.Group, what, address string, serve func(context.Context, net.Listener) error) error {
	if address == config.Off {
		return nil
	}
	l, err := ds.n.env.Listen(g.Context, "tcp", address)
	if err != nil {
		return fmt.Errorf("open the %s: %w", what, err)
	}
	g.Go(what, func(ctx context.Context) error { return serve(ctx, l) })
	return nil
}

// reverse is the verified name of an address: a PTR name whose addresses
// include it again (RFC 8601 section 2.7.3, "iprev").
func (ds doors) reverse(ctx context.Context, a netip.Addr) string {
	names, err := ds.n.env.Resolver.LookupAddr(ctx, a.String())
	if err != nil {
		return ""
	}
	for _, name := range names[:min(len(names), 3)] {
		back, err := ds.n.env.Resolver.LookupHost(ctx, name)
		if err == nil && slices.Contains(back, a.String()) {
			return strings.TrimSuffix(name, ".")
		}
	}
	return ""
}

// endSessions ends the IMAP and SMTP sessions of users whose password changed, who
// were disabled or deleted, or whose mailbox went elsewhere. It calls recheck whenever the gate
// may refuse an open session, for example because its app password was revoked.
func (ds doors) endSessions(ctx context.Context, end func(user mesh.ID), recheck func()) error {
	changed := make(chan struct{}, 1)
	stop := ds.n.state.Watch(func(c domain.Change) {
		if c.Parts&(domain.Users|domain.Homes|domain.Groups|domain.Values) != 0 {
			select {
			case changed <- struct{}{}:
			default:
			}
		}
	})
	defer stop()
	type login struct {
		version uint64
		home    mesh.NodeID
		locked  bool
	}
	look := func() map[mesh.ID]login {
		now := map[mesh.ID]login{}
		for _, u := range ds.n.state.Users() {
			now[u.ID] = login{u.CredVersion, u.Home, u.Disabled}
		}
		return now
	}
	for known := look(); ; {
		var nextMinute <-chan time.Time
		if ds.n.security.gate.DependsOnTime() {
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
func (ds doors) servePrograms(g *lifecycle.Group, in *intake.Intake) {
	n := ds.n
	log := n.logger("sendmail")
	socket := config.MailSocket(n.cfg.ControlSocket)
	l, err := n.env.Listen(g.Context, "unix", socket)
	if err != nil {
		log.Warn("local programs cannot send mail", "err", err)
		return
	}
	if _, file := l.(*net.UnixListener); file {
		if err := os.Chmod(socket, 0o666); err != nil {
			log.Warn("only local programs running as root can send mail", "err", err)
		}
	}
	s := sendmail.New(sendmail.Deps{
		Host: func() string { return n.cfg.Host }, MaxMessageBytes: n.company().MaxMessageBytes, Log: log,
		Domain: func() string {
			if ds := n.state.LocalDomains(); len(ds) > 0 {
				return ds[0].Name
			}
			return ""
		},
		AddressExists: func(a mesh.Address) bool { return len(n.lookup.Resolve(a).Targets) > 0 },
		QueueMessage: func(ctx context.Context, from mesh.Address, to []mesh.Address, body io.Reader) (string, error) {
			if n.peers.IsRevoked() {
				return "", errRevoked
			}
			env := &transport.Envelope{Origin: transport.OriginDevice, Helo: "localhost"}
			if from != (mesh.Address{}) {
				env.From = from.String()
			}
			rcpts := make([]transport.Recipient, len(to))
			for i, a := range to {
				rcpts[i].Address = a.String()
				if f := n.lookup.Routing().Check(env, rcpts[i]); f != nil {
					return "", f
				}
			}
			return in.Accept(ctx, env, rcpts, body)
		},
	})
	server := &http.Server{Handler: s, ConnContext: sendmail.ConnContext, ReadHeaderTimeout: 10 * time.Second,
		BaseContext: func(net.Listener) context.Context { return g.Context }}
	g.Go("mail from programs", func(ctx context.Context) error {
		stop := context.AfterFunc(ctx, func() { server.Close() })
		defer stop()
		if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			return err
		}
		return nil
	})
}
