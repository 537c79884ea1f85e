package appliance

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"time"

	"posthouse/appliance/core/lifecycle"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/authproxy"
	"posthouse/appliance/users/passwords"
	"posthouse/mesh"
	"posthouse/transport"
	"posthouse/transport/link"
)

// Services of a home: the log-in of one of its people at another node, and the
// session behind it.
const (
	serviceIMAP       = "imap/1"
	servicePOP3       = "pop3/1"
	serviceSubmission = "submission/1"
)

// serviceOf returns the service at which a home checks a sign-in. For a protocol without a service of its own,
// serviceSubmission gives only the verdict.
func serviceOf(p signin.Protocol) string {
	switch p {
	case signin.IMAP:
		return serviceIMAP
	case signin.POP3:
		return servicePOP3
	}
	return serviceSubmission
}

const (
	// knownLimit is for a home to agree with a password that is known to be right.
	knownLimit = 8 * time.Second
	busyPause  = 500 * time.Millisecond
)

// askHome has a user's home check a password. It returns the stream on which the session continues, and
// the ID of the app password if it was one. Its errors are errLogin, errHome's and a passwords.Restriction.
// isKnown reports that this office has already found the password correct.
func (lg *logins) askHome(ctx context.Context, home mesh.NodeID, q passwords.Request, isKnown bool) (authproxy.Stream, string, error) {
	n := lg.n
	service, limit := serviceOf(signin.Protocol(q.Protocol)), passwords.ResponseTimeout
	if isKnown {
		limit = knownLimit
		if service == serviceSubmission && !n.peers.IsDestinationOnline(transport.Destination{Scope: transport.ScopeNode, Node: home}) {
			return nil, "", n.lookup.ErrHome(home, nil) // this office can serve the client at once
		}
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		s, reply, err := lg.askOnce(ctx, home, service, q)
		switch {
		case s != nil:
			return s, reply.AppPasswordID, nil
		case reply.Verdict == passwords.Incorrect:
			return nil, "", cmp.Or(err, error(errLogin))
		case service == servicePOP3 && errors.Is(err, link.ErrNoService) && lg.lacksPOP3(home):
			return nil, "", transport.Faultf(454, "4.7.0",
				"Your mailbox is hosted at %s, which runs an older version without POP3", n.nodeName(home))
		case reply.Verdict != passwords.Busy:
			return nil, "", n.lookup.ErrHome(home, err)
		}
		select {
		case <-time.After(busyPause):
		case <-ctx.Done():
			return nil, "", n.lookup.ErrHome(home, errors.New("the office is busy with other sign-ins"))
		}
	}
}

// lacksPOP3 tells an office that was rolled back from one that is starting, which offers no services either.
func (lg *logins) lacksPOP3(office mesh.NodeID) bool {
	x, ok := lg.n.state.Node(office)
	return ok && x.Level < signin.POP3AndLDAPLevel
}

// askOnce returns a stream only with the verdict passwords.Correct.
func (lg *logins) askOnce(ctx context.Context, home mesh.NodeID, service string, q passwords.Request) (*link.Conn,
	passwords.Response, error) {
	s, err := lg.n.link.Dial(ctx, home, service, link.Client)
	if err != nil {
		return nil, passwords.Response{}, err
	}
	stop := endWith(ctx, s)
	reply, err := passwords.CheckRemote(s, q)
	if !stop() && err == nil {
		err = context.Cause(ctx)
	}
	if err != nil || reply.Verdict != passwords.Correct {
		s.Close()
		return nil, reply, err
	}
	return s, reply, nil
}

// servePassedOn serves this node's people who log in at others.
func (ds doors) servePassedOn(g *lifecycle.Group, service string, session func(ctx context.Context, s *link.Conn, who passedOn) error) {
	n := ds.n
	g.Go(service, func(ctx context.Context) error {
		l, err := n.link.Listen(service)
		if err != nil {
			return err
		}
		return n.serveStreams(ctx, l, service, func(ctx context.Context, s *link.Conn) error {
			who, err := n.logins.receive(ctx, s, service)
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

// passedOn is one of our people at another node's door.
type passedOn struct {
	authproxy.Client
	user    mesh.ID
	mailbox mesh.MailboxID
	address string
	still   func() bool // see logins.still
	from    netip.Addr
}

// homePolicy implements passwords.Policy for one stream from another office.
type homePolicy struct {
	n    *Node
	peer mesh.NodeID
	// protocol is the one that the stream's service carries.
	protocol signin.Protocol
	admitted signin.Attempt
}

// attempt describes a request. An older office names no protocol.
func (p *homePolicy) attempt(q passwords.Request, appPasswordID string) signin.Attempt {
	from, _ := netip.AddrFromSlice(q.ClientIP)
	return signin.Attempt{Account: credentials.Account{ID: q.User}, Protocol: cmp.Or(signin.Protocol(q.Protocol), p.protocol),
		Proof: passwordProof(appPasswordID), From: from.Unmap(), Via: p.peer}
}

// MatchAppPassword implements passwords.Policy: it returns the ID of the app password that the user entered in
// q, or "" if there is no match. It always returns "" for a request from an office that runs an older version.
// That office would treat the app password as the main password and allow web sign-in.
func (p *homePolicy) MatchAppPassword(q passwords.Request) string {
	u, ok := p.n.state.User(q.User)
	if !ok || u.Home != p.n.id || u.Disabled || q.Protocol == "" {
		return ""
	}
	return credentials.MatchAppPassword(u, q.Password)
}

// Admit implements passwords.Policy: it applies the company's sign-in restrictions to a request
// whose password is correct, and returns an error if they refuse the sign-in.
func (p *homePolicy) Admit(q passwords.Request, appPasswordID string) error {
	p.admitted = p.attempt(q, appPasswordID)
	return p.n.security.gate.Admit(p.admitted)
}

// receive checks the sign-in at the start of a stream. The other office is trusted only about the client's address.
func (lg *logins) receive(ctx context.Context, s *link.Conn, service string) (who passedOn, err error) {
	n := lg.n
	if err := n.catchUp.Wait(ctx); err != nil {
		return who, err
	}
	policy := &homePolicy{n: n, peer: s.Peer(), protocol: signin.Submission}
	switch service {
	case serviceIMAP:
		policy.protocol = signin.IMAP
	case servicePOP3:
		policy.protocol = signin.POP3
	}
	limited, cancel := context.WithTimeout(ctx, passwords.ResponseTimeout)
	defer cancel()
	stop := endWith(limited, s)
	q, v, err := lg.server.Serve(limited, s, s.Peer(), policy)
	if !stop() && err == nil {
		err = context.Cause(limited)
	}
	who.from, _ = netip.AddrFromSlice(q.ClientIP)
	if err != nil {
		return who, err
	}
	u, known := n.state.User(q.User)
	if v == passwords.Incorrect && known {
		n.logger("login").Warn("wrong password at another node", "peer", n.nodeName(s.Peer()), "from", who.from.String(), "user", u.Address)
		lg.recordWrongPassword(policy.attempt(q, ""), q.Password)
	}
	// A check for a page or for DAV gets a verdict, but never this service's session.
	if v != passwords.Correct || !known || policy.admitted.Protocol != policy.protocol {
		return who, errLogin
	}
	if policy.admitted.Method == signin.Password && u.CredVersion != q.CredentialVersion {
		return who, errLogin
	}
	who.still = lg.still(u, policy.admitted)
	if who.Client, err = authproxy.ReadClient(s); err != nil {
		return who, err
	}
	// Sessions end when the account changes, but the servers do not know this one yet.
	if u, known = n.state.User(q.User); !known || u.Home != n.id || !who.still() {
		return who, errLogin
	}
	who.user, who.mailbox, who.address = u.ID, u.Mailbox, u.Address
	return who, nil
}
