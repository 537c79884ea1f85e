package login

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"time"

	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/authproxy"
	"posthouse/appliance/users/passwords"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport/link"
)

// The services at which a home checks a sign-in that another office received, and then serves the session.
const (
	ServiceIMAP       = "imap/1"
	ServicePOP3       = "pop3/1"
	ServiceSubmission = "submission/1"
)

// serviceOf returns the service at which a home checks a sign-in. For a protocol without a service of its own,
// ServiceSubmission gives only the verdict.
func serviceOf(p signin.Protocol) string {
	switch p {
	case signin.IMAP:
		return ServiceIMAP
	case signin.POP3:
		return ServicePOP3
	}
	return ServiceSubmission
}

const (
	// confirmTimeout limits the wait for a home to confirm a password that this office has found correct.
	confirmTimeout = 8 * time.Second
	busyPause      = 500 * time.Millisecond
)

// checkAtHome has a user's home check a password. It returns the stream on which the session continues, and
// the ID of the app password if it was one. Its errors are ErrIncorrect, Deps.HomeError's and a passwords.Restriction.
// isKnown reports that this office has already found the password correct.
func (s *Service) checkAtHome(ctx context.Context, home mesh.NodeID, q passwords.Request, isKnown bool) (authproxy.Stream, string, error) {
	service, limit := serviceOf(signin.Protocol(q.Protocol)), passwords.ResponseTimeout
	if isKnown {
		limit = confirmTimeout
		if service == ServiceSubmission && !s.d.IsServing(home) {
			return nil, "", s.d.HomeError(home, nil) // this office can serve the client at once
		}
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		stream, reply, err := s.requestCheck(ctx, home, service, q)
		switch {
		case stream != nil:
			return stream, reply.AppPasswordID, nil
		case reply.Verdict == passwords.Incorrect:
			return nil, "", cmp.Or(err, error(ErrIncorrect))
		case reply.Verdict != passwords.Busy:
			return nil, "", s.d.HomeError(home, err)
		}
		select {
		case <-time.After(busyPause):
		case <-ctx.Done():
			return nil, "", s.d.HomeError(home, errors.New("the office is busy with other sign-ins"))
		}
	}
}

// requestCheck returns a stream only with the verdict passwords.Correct.
func (s *Service) requestCheck(ctx context.Context, home mesh.NodeID, service string, q passwords.Request) (*link.Conn,
	passwords.Response, error) {
	stream, err := s.h.Offices.Dial(ctx, home, service, link.Client)
	if err != nil {
		return nil, passwords.Response{}, err
	}
	stop := endWith(ctx, stream)
	reply, err := passwords.CheckRemote(stream, q)
	if !stop() && err == nil {
		err = context.Cause(ctx)
	}
	if err != nil || reply.Verdict != passwords.Correct {
		stream.Close()
		return nil, reply, err
	}
	return stream, reply, nil
}

// endWith interrupts all I/O on a stream when ctx is done.
func endWith(ctx context.Context, stream *link.Conn) (stop func() bool) {
	return context.AfterFunc(ctx, func() { stream.SetDeadline(time.Unix(1, 0)) })
}

// Proxied is the session of a local user who has signed in at another office.
type Proxied struct {
	authproxy.Client
	// User is the user's record at the time of the sign-in.
	User *domain.User
	// From is the client's address, as the other office reports it.
	From netip.Addr
	// IsStillAllowed reports whether the session may continue.
	IsStillAllowed func() bool
}

// homePolicy implements passwords.Policy for one stream from another office.
type homePolicy struct {
	s    *Service
	peer mesh.NodeID
	// protocol is the one that the stream's service carries.
	protocol signin.Protocol
	admitted signin.Attempt
}

// attempt describes a request. One that names no protocol counts for the stream's.
func (p *homePolicy) attempt(q passwords.Request, appPasswordID string) signin.Attempt {
	from, _ := netip.AddrFromSlice(q.ClientIP)
	return signin.Attempt{Account: credentials.Account{ID: q.User}, Protocol: cmp.Or(signin.Protocol(q.Protocol), p.protocol),
		Proof: passwordProof(appPasswordID), From: from.Unmap(), Via: p.peer}
}

// MatchAppPassword implements passwords.Policy: it returns the ID of the app password that the user entered in
// q, or "" if there is no match. It always returns "" for a request that names no protocol,
// because it might be a web sign-in.
func (p *homePolicy) MatchAppPassword(q passwords.Request) string {
	u, ok := p.s.state.User(q.User)
	if !ok || u.Home != p.s.h.Offices.Self() || u.Disabled || q.Protocol == "" {
		return ""
	}
	return credentials.MatchAppPassword(u, q.Password)
}

// Admit implements passwords.Policy: it applies the company's sign-in restrictions to a request
// whose password is correct, and returns an error if they refuse the sign-in.
func (p *homePolicy) Admit(q passwords.Request, appPasswordID string) error {
	p.admitted = p.attempt(q, appPasswordID)
	return p.s.d.Gate().Admit(p.admitted)
}

// Receive checks the sign-in at the start of a stream to one of the services. The other office is trusted only about
// the client's address.
func (s *Service) Receive(ctx context.Context, stream *link.Conn, service string) (who Proxied, err error) {
	if err := s.d.WaitForCatchUp(ctx); err != nil {
		return who, err
	}
	if s.state.IsUnverified(stream.Peer()) {
		return who, ErrIncorrect
	}
	policy := &homePolicy{s: s, peer: stream.Peer(), protocol: signin.Submission}
	switch service {
	case ServiceIMAP:
		policy.protocol = signin.IMAP
	case ServicePOP3:
		policy.protocol = signin.POP3
	}
	limited, cancel := context.WithTimeout(ctx, passwords.ResponseTimeout)
	defer cancel()
	stop := endWith(limited, stream)
	q, v, err := s.server.Serve(limited, stream, stream.Peer(), policy)
	if !stop() && err == nil {
		err = context.Cause(limited)
	}
	who.From, _ = netip.AddrFromSlice(q.ClientIP)
	if err != nil {
		return who, err
	}
	u, known := s.state.User(q.User)
	if v == passwords.Incorrect && known {
		s.h.Log.Warn("wrong password at another node", "peer", s.state.NodeName(stream.Peer()), "from", who.From.String(), "user", u.Address)
		s.recordWrongPassword(policy.attempt(q, ""), q.Password)
	}
	// A check for a page or for DAV gets a verdict, but never this service's session.
	if v != passwords.Correct || !known || policy.admitted.Protocol != policy.protocol {
		return who, ErrIncorrect
	}
	if policy.admitted.Method == signin.Password && u.CredVersion != q.CredentialVersion {
		return who, ErrIncorrect
	}
	who.IsStillAllowed = s.sessionCheck(u, policy.admitted)
	if who.Client, err = authproxy.ReadClient(stream); err != nil {
		return who, err
	}
	// Sessions end when the account changes, but the servers do not know this one yet.
	if u, known = s.state.User(q.User); !known || u.Home != s.h.Offices.Self() || !who.IsStillAllowed() {
		return who, ErrIncorrect
	}
	who.User = u
	return who, nil
}
