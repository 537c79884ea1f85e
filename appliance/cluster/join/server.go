package join

import (
	"context"
	"crypto/hmac"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"time"

	"posthouse/appliance/users/passwords"
	"posthouse/mesh"
	"posthouse/mesh/identity"
)

// Verdict is the mesh's decision on a join request.
type Verdict struct {
	// Code is "admitted" if the node may join. Otherwise it is the reason, as in Failure.Code.
	Code string
	Text string // a sentence that explains a failure
	// Node is the ID of the admitted node.
	Node mesh.NodeID
	// IsNameTaken is set with "join.pending" if a member has the name or the host name. The caller has no credentials, so
	// it learns nothing else about that member.
	IsNameTaken bool
	// IsAnnounced is set with "join.pending" if the name and the address match an announcement.
	IsAnnounced bool
}

// Server is the mesh's side of the join protocol.
type Server struct {
	// Key is this node's identity key.
	Key *identity.Key
	// WaitUntilCaughtUp blocks until this node's copy of the replicated company configuration
	// includes every change committed before the call. If that cannot be confirmed, the error text
	// is a full sentence that explains why.
	WaitUntilCaughtUp func(ctx context.Context) error
	// LookupToken returns the ID of the token with the given public key, and whether such a token
	// exists.
	LookupToken func(public []byte) (id mesh.ID, ok bool)
	// AdminVerifier returns the password verifier of a company administrator, or "" if there is no
	// such administrator.
	AdminVerifier func(name string) (verifier string)
	// RedirectHosts returns the host names that a joining node should contact instead of this node,
	// formatted for use in a message. It returns "" if this node accepts join requests itself. Only
	// offices that can become the master accept them.
	RedirectHosts func() string
	// CompleteHost, if set, returns the host name that Admit and Merge get in place of the requested one, or a refusal.
	CompleteHost func(key mesh.KeyHash, q *Request) (host string, refusal *Verdict)
	// Admit asks the mesh to admit the node with the given key. The request is authorized by a
	// token (token is set) or by an administrator's password (actor is set). If both are zero, an
	// administrator must approve the request.
	Admit func(ctx context.Context, key mesh.KeyHash, q *Request, from netip.AddrPort, token mesh.ID, actor string) Verdict
	// FillResponse fills in the response with the information that a newly admitted node needs.
	FillResponse func(a *Response)
	// RecordFailure is called after a wrong password. It returns how long to delay the response,
	// measured from the arrival of the password proof.
	RecordFailure func(admin string, from netip.Addr) time.Duration
	// Name is this node's name.
	Name string
	// SoftwareVersion is the Posthouse version that this node runs.
	SoftwareVersion string
	// Now returns the wall-clock time in UTC, which the joining node uses to detect clock skew.
	Now func() time.Time
	// DecoySecret returns the secret that hides which administrator names exist: an unknown name gets
	// a fake password salt derived from it. The secret must be the same on every server, or comparing
	// two servers' salts would reveal the fake ones.
	DecoySecret func() []byte
	// Company returns this server's company, which is reported to a node that asks to join with its
	// own users.
	Company func() Company
	// Merge handles a message from a node that asks to join with its own users, and returns the
	// encoded answer or a refusal. If Merge is nil, such nodes are told that this server is too
	// old.
	Merge func(ctx context.Context, caller Caller, message []byte) (answer []byte, refusal *Verdict)
	// Twin answers a machine whose key is refused. If takeMail is not nil, it is called with the rest of the session.
	Twin func(ctx context.Context, key mesh.KeyHash, q *Request) (answer TwinAnswer, takeMail func(*Session) error, err error)
	// Unlock answers a locked office. It may be nil.
	Unlock func(ctx context.Context, office mesh.NodeID, key mesh.KeyHash, from netip.Addr) (UnlockAnswer, error)
}

// Serve handles one join attempt and closes the session.
func (d *Server) Serve(ctx context.Context, s *Session, from netip.AddrPort) error {
	defer s.Conn.Close()
	s.SetDeadline(time.Now().Add(exchangeLimit))
	var q Request
	if err := readFrame(s.Conn, &q); err != nil {
		return err
	}
	if q.Version == twinVersion && d.Twin != nil {
		return d.serveTwin(ctx, s, &q)
	}
	if q.Version == unlockVersion && d.Unlock != nil {
		answer, err := d.Unlock(ctx, q.Node, s.PeerKey, from.Addr())
		return errors.Join(err, writeFrame(s.Conn, &Response{Version: ProtocolVersion, Unlock: answer}))
	}
	a := d.decide(ctx, s, &q, from)
	a.Version, a.Name, a.SoftwareVersion, a.Clock = ProtocolVersion, d.Name, d.SoftwareVersion, d.Now()
	if err := writeFrame(s.Conn, a); err != nil {
		return err
	}
	io.Copy(io.Discard, io.LimitReader(s.Conn, 1)) // the joiner closes the stream once it has the response
	return nil
}

func refuse(code, format string, args ...any) *Response {
	return &Response{Code: code, Text: fmt.Sprintf(format, args...)}
}

func (d *Server) decide(ctx context.Context, s *Session, q *Request, from netip.AddrPort) *Response {
	isMerge := q.Version == mergeVersion && d.Merge != nil
	if q.Version != ProtocolVersion && q.Version != encryptedVersion && !isMerge {
		return refuse("join.version", "The other offices use version %d of the join protocol, but this office uses version %d.",
			ProtocolVersion, q.Version)
	}
	if hosts := d.RedirectHosts(); hosts != "" {
		return refuse("join.not-here", "%s does not accept join requests. Join at %s instead.", d.Name, hosts)
	}
	var (
		token  mesh.ID
		actor  string
		mutual []byte
	)
	switch {
	case len(q.Token) > 0:
		if err := identity.VerifyProof(q.Token, s.Exporter, s.PeerKey, q.Proof); err != nil {
			return refuse("join.token", "The office could not prove that it holds the token.")
		}
		id, ok := d.LookupToken(q.Token)
		if !ok { // the token may just have been created at another office
			if err := d.WaitUntilCaughtUp(ctx); err != nil {
				return refuse("join.no-master", "%s", err)
			}
			id, ok = d.LookupToken(q.Token)
		}
		if !ok {
			return refuse("join.token", "This join token is not recognized.")
		}
		token = id
	case q.Admin != "":
		if err := d.WaitUntilCaughtUp(ctx); err != nil { // the admin, or the password, may be new
			return refuse("join.no-master", "%s", err)
		}
		verifier := d.AdminVerifier(q.Admin)
		secret, err := d.challenge(ctx, s, q.Admin, verifier, from.Addr())
		if err != nil {
			return refuse("join.password", "The administrator name or password is incorrect.")
		}
		actor, mutual = q.Admin, mac(secret, "mesh", s.Exporter, s.PeerKey, d.Key.Hash())
	}
	if d.CompleteHost != nil {
		host, refusal := d.CompleteHost(s.PeerKey, q)
		if refusal != nil {
			return &Response{Code: refusal.Code, Text: refusal.Text}
		}
		q.Host = host
	}
	if isMerge {
		return d.serveMerge(ctx, s, Caller{Key: s.PeerKey, Request: q, From: from, Token: token, Admin: actor}, mutual)
	}
	v := d.Admit(ctx, s.PeerKey, q, from, token, actor)
	if v.Code != "admitted" {
		return &Response{Code: v.Code, Text: v.Text, IsNameTaken: v.IsNameTaken, IsAnnounced: v.IsAnnounced}
	}
	a := &Response{Code: "admitted", Node: v.Node, ServerProof: mutual}
	d.FillResponse(a)
	return a
}

// challenge has the joiner prove an administrator's password. Its error does not reveal whether the name exists.
func (d *Server) challenge(ctx context.Context, s *Session, name, verifier string, from netip.Addr) ([]byte, error) {
	var decoy [16]byte
	copy(decoy[:], mac(d.DecoySecret(), "decoy "+name, nil, mesh.KeyHash{}, mesh.KeyHash{}))
	c, err := passwords.ChallengeOf(verifier, decoy)
	if err != nil {
		return nil, err
	}
	if err := writeFrame(s.Conn, &Response{Version: ProtocolVersion, Code: "challenge", Challenge: &c}); err != nil {
		return nil, err
	}
	var p proof
	if err := readFrame(s.Conn, &p); err != nil {
		return nil, err
	}
	asked := time.Now()
	var secret []byte
	if verifier != "" {
		if secret, err = passwords.Secret(verifier); err != nil {
			return nil, err
		}
	}
	if verifier == "" || !hmac.Equal(p.MAC, mac(secret, "joiner", s.Exporter, s.PeerKey, d.Key.Hash())) {
		select {
		case <-time.After(time.Until(asked.Add(d.RecordFailure(name, from)))):
		case <-ctx.Done():
		}
		return nil, errors.New("incorrect password")
	}
	return secret, nil
}
