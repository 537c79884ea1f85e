package join

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"time"

	"posthouse/mesh"
	"posthouse/mesh/identity"
)

// Failure describes why a node has not joined the mesh yet.
type Failure struct {
	// Code identifies the kind of failure, such as "join.dns".
	Code      string
	Text      string // the problem, in one sentence
	NextStep  string // what the administrator should do
	Permanent bool   // an immediate retry cannot succeed
	// Cause is the underlying error, or nil.
	Cause error
	// Server is the key of the server that has refused the request, or zero.
	Server mesh.KeyHash
}

// Error returns the problem followed by the next step, if there is one.
func (f *Failure) Error() string {
	if f.NextStep != "" {
		return f.Text + " " + f.NextStep
	}
	return f.Text
}

// Unwrap returns the underlying error, which may be nil.
func (f *Failure) Unwrap() error { return f.Cause }

// CodeKeyTaken is the Failure code for a key that belongs to a member with another name.
const CodeKeyTaken = "join.key-taken"

// CodeNameTaken is the Failure code for a name or host name that a member has.
const CodeNameTaken = "join.name-taken"

// CodeInvalidHost is the Failure code for a host name that cannot be completed, such as localhost or an IP address.
const CodeInvalidHost = "join.host"

// failures maps the codes that a Server returns to the next step, and to whether a retry is pointless.
var failures = map[string]struct {
	next  string
	final bool
}{
	"join.token":          {"Ask an administrator to create a new token: posthouse token add.", true},
	"join.clock":          {"Synchronize this server's clock with a time server.", false},
	"join.version":        {"Install the same version of Posthouse as the other offices.", true},
	"join.pending":        {"Read the code to an administrator, who approves the request with it: posthouse office approve CODE.", false},
	"join.no-master":      {"No action is needed. This office keeps retrying automatically.", false},
	"join.refused":        {"Ask the company administrator for the reason, or for a join token.", true},
	"join.password":       {"Check the administrator name and password.", true},
	"join.not-here":       {"Run the join command again with one of those host names.", true},
	CodeCannotEncrypt:     {"", true},
	CodeEncryptionRefused: {"", true},
	CodeInvalidHost:       {"Choose another host name: posthouse join --host HOST.", true},
	CodeNameTaken: {"Choose another name: posthouse join --name NAME. " +
		"To replace the existing office instead, an administrator must first revoke it.", true},
}

// Intent holds the join parameters that the joining node's administrator entered.
type Intent struct {
	// Target specifies the mesh to join: an office's host name, a host:port or a join token.
	Target string `json:"target"`
	// JoinAddresses is a comma-separated list of the addresses to contact when Target is a token, or Incoming.
	JoinAddresses string `json:"at,omitempty"`
	Admin         string `json:"admin,omitempty"` // administrator name, for joining with a password
	// Password is the password of the administrator named in Admin. It is never stored.
	Password string `json:"password,omitempty"`
	// VerificationCode is the short code that identifies the server's key. When joining with a
	// password, only a server with this code receives proof of the password.
	VerificationCode string `json:"code,omitempty"`
	// BranchOnly asks to join as an office that cannot become the master.
	BranchOnly  bool   `json:"member,omitempty"`
	DisplayName string `json:"shown,omitempty"` // the office name that users see
	// Encryption says whether to encrypt the data directory.
	Encryption Encryption `json:"encryption,omitempty"`
}

// Session is a stream between a joining node and a Server.
type Session struct {
	// Conn carries the messages of the join protocol.
	Conn io.ReadWriteCloser
	// SetDeadline sets the read and write deadline of Conn.
	SetDeadline func(time.Time) error
	// KeepOpen lifts the limit on the session's duration.
	KeepOpen func()
	// PeerKey is the hash of the other side's public key.
	PeerKey mesh.KeyHash
	// Exporter is 32 bytes of keying material exported from the TLS session. Token and password
	// proofs include it, so that they are valid only in this session.
	Exporter []byte
	// From is the other side's mesh address if it has dialed this node at Incoming, and otherwise "".
	From string
}

// Admission is the result of a successful join.
type Admission struct {
	// Node is the ID under which the joining node was admitted.
	Node mesh.NodeID
	// Peers lists the offices in the mesh.
	Peers []Peer
	// Domain is the company's first mail domain.
	Domain string
	// ServerKey is the key of the server that answered. The comparison code depends on it.
	ServerKey mesh.KeyHash
}

// Answer is what a joining node learns from a server, whether or not it is admitted.
type Answer struct {
	// ClockOffset is how far this node's clock is ahead of the server's.
	ClockOffset time.Duration
	// Code is the comparison code while the request waits for approval, and otherwise "".
	Code string
	// IsAnnounced is true if the request waits and the company expects this office.
	IsAnnounced bool
}

// IsClockWrong reports whether the clocks differ by more than the offices tolerate.
func (a Answer) IsClockWrong() bool { return a.ClockOffset.Abs() > maxSkew }

// Joiner is the joining node's side of the join protocol.
type Joiner struct {
	// NewRequest returns a Request that describes this node. The Joiner adds the version, clock and
	// credentials.
	NewRequest func() Request
	// Key is the joining node's identity key.
	Key *identity.Key
	Now func() time.Time // wall-clock time in UTC
	// LookupSRV returns the targets of the SRV records for name as host:port, most preferred first.
	LookupSRV func(ctx context.Context, name string) ([]string, error)
	// LookupHost returns the addresses of a host, which may have several.
	LookupHost func(ctx context.Context, host string) ([]string, error)
	// Dial connects to a Server, through a tunnel if UDP is blocked. It aborts the handshake if checkKey rejects the server's key.
	// If addr is Incoming, it waits for a Server to connect instead.
	Dial func(ctx context.Context, addr string, https HTTPS, checkKey func(mesh.KeyHash) error) (*Session, error)
	// IsKnownKey, if set, reports whether a server's key is trusted. Any other server is accepted
	// only if it matches Intent.VerificationCode.
	IsKnownKey func(mesh.KeyHash) bool
	// OnProgress is called at each step with a line of text for the setup page and the log. It must
	// not block.
	OnProgress func(line string)
	// OnFailure is called for each failure. It must not block.
	OnFailure func(*Failure)
	// OnAnswer, if set, is called when a server has answered a request for admission. It must not block.
	OnAnswer func(Answer)
	// SaveAddresses stores the addresses that last worked for a DNS name.
	SaveAddresses func(name string, addrs []string)
	// LoadAddresses returns the addresses that SaveAddresses stored for a DNS name.
	LoadAddresses func(name string) []string

	// pendingAt is the server that holds this node's join request. The comparison code depends on its key.
	pendingAt string
	codes     CodeCache
	// https belongs to the addresses that were resolved last.
	https HTTPS
}

// The pauses between attempts, and the time limit of one exchange.
const (
	retryPause            = 2 * time.Second
	permanentFailurePause = 60 * time.Second
	exchangeLimit         = 30 * time.Second
	maxSkew               = 5 * time.Minute
)

// DefaultPort is the default UDP port for mesh traffic and joining.
const DefaultPort = "44337"

// Run tries repeatedly to join until the node is admitted or ctx is canceled. When joining with an
// administrator's password, it returns a *Failure at the first permanent failure, so that the
// password is not tried again.
func (j *Joiner) Run(ctx context.Context, in Intent) (*Admission, error) {
	began := time.Now()
	for {
		a, err := j.Try(ctx, in)
		if err == nil {
			j.OnProgress(fmt.Sprintf("offices in the company: %d … joined in %.1f s", len(a.Peers), time.Since(began).Seconds()))
			return a, nil
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		var f *Failure
		if !errors.As(err, &f) {
			f = &Failure{Code: "join.unreachable", Text: err.Error() + ".", Cause: err}
		}
		wait := retryPause + rand.N(retryPause)
		if f.Permanent && in.Admin == "" {
			wait = permanentFailurePause
			f.NextStep = strings.TrimSpace(fmt.Sprintf("%s Retrying in %.0f s.", f.NextStep, wait.Seconds()))
		}
		j.OnFailure(f)
		if f.Permanent && in.Admin != "" {
			return nil, f
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// Try makes one join attempt, trying each resolved address at most once. The error is a *Failure or
// the cause of ctx's cancellation.
func (j *Joiner) Try(ctx context.Context, in Intent) (*Admission, error) {
	var admission *Admission
	err := j.tryEach(ctx, in, func(addr string, token *identity.Token) (fail *Failure) {
		admission, fail = j.requestAdmission(ctx, addr, in, token)
		return fail
	})
	return admission, err
}

// tryEach calls attempt for each address of the intent's target, until one gives a definite answer.
func (j *Joiner) tryEach(ctx context.Context, in Intent, attempt func(addr string, token *identity.Token) *Failure) error {
	var token *identity.Token
	name := in.Target
	if IsToken(in.Target) {
		t, err := identity.ParseToken(in.Target)
		if err != nil {
			return &Failure{Code: "join.token", Text: sentence(err), NextStep: failures["join.token"].next, Permanent: true, Cause: err}
		}
		token, name = &t, in.JoinAddresses
		if name == Incoming {
			if fail := attempt(Incoming, token); fail != nil {
				return fail
			}
			return nil
		}
		if name == "" {
			_, name, _ = strings.Cut(j.NewRequest().Host, ".") // a token has no address, so use the SRV records of this host's domain
		}
	}
	addrs, nameless := j.resolve(ctx, name)
	if i := slices.Index(addrs, j.pendingAt); i > 0 {
		addrs[0], addrs[i] = addrs[i], addrs[0]
	}
	var first *Failure // the first failure, or the first temporary one
	for _, addr := range addrs {
		err := attempt(addr, token)
		if err == nil {
			j.SaveAddresses(name, addrs)
			return nil
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		switch err.Code {
		case "join.unreachable", "join.no-master", "join.not-here", "join.fingerprint":
		default:
			return err // a definite response, which every server of this mesh would give
		}
		if first == nil || first.Permanent && !err.Permanent {
			first = err
		}
	}
	if nameless != nil && (first == nil || first.Code == "join.unreachable") {
		return nameless
	}
	return first
}

// Probe connects to the first node that responds at name, disconnects, and returns the node's
// address and verification code.
func (j *Joiner) Probe(ctx context.Context, name string) (addr, code string, err error) {
	addrs, nameless := j.resolve(ctx, name)
	if nameless != nil {
		err = nameless
	}
	for _, addr := range addrs {
		s, fail := j.dial(ctx, addr, func(mesh.KeyHash) error { return nil })
		if fail == nil {
			s.Conn.Close()
			if j.https.Port != DefaultHTTPSPort {
				addr += "," + j.https.URL()
			}
			return addr, identity.KeyCode(s.PeerKey), nil
		}
		err = fail
	}
	return "", "", err
}

// resolve returns the addresses of the comma-separated names and addresses in text, or else those that worked last.
// nameless describes a name without an address, even if other names have one.
func (j *Joiner) resolve(ctx context.Context, text string) (addrs []string, nameless *Failure) {
	j.OnProgress("resolving " + text)
	ctx, cancel := context.WithTimeout(ctx, exchangeLimit)
	defer cancel()
	var names []string
	names, j.https = ParseAddresses(text)
	for _, name := range names {
		found, err := j.lookUpHosts(ctx, j.lookUpServers(ctx, name))
		if addrs = append(addrs, found...); len(found) == 0 {
			nameless = withoutAddress(name, err)
		}
	}
	if len(addrs) == 0 {
		addrs = j.LoadAddresses(text)
	}
	return addrs, nameless
}

// withoutAddress returns the failure for a name that does not resolve.
func withoutAddress(name string, err error) *Failure {
	f := &Failure{Code: "join.dns", Text: name + " has no DNS address record yet.", Cause: err,
		NextStep: "Check the spelling, then publish an A record for the name or enter the office's IP address instead."}
	if silent, ok := errors.AsType[*net.DNSError](err); ok && !silent.IsNotFound {
		f.Text = "The DNS lookup for " + name + " failed."
		f.NextStep = "Check this server's DNS settings, or enter the office's IP address instead of its name."
	}
	return f
}

// lookUpServers returns the host:port pairs in the SRV records for name, or else name itself.
func (j *Joiner) lookUpServers(ctx context.Context, name string) []string {
	if _, _, err := net.SplitHostPort(name); err == nil {
		return []string{name}
	}
	if net.ParseIP(name) == nil {
		if srv, err := j.LookupSRV(ctx, name); err == nil && len(srv) > 0 {
			return srv
		}
	}
	return []string{net.JoinHostPort(name, DefaultPort)}
}

// lookUpHosts resolves host:port pairs, and also returns the last error.
func (j *Joiner) lookUpHosts(ctx context.Context, hostports []string) (addrs []string, last error) {
	for _, hp := range hostports {
		host, port, err := net.SplitHostPort(hp)
		if err != nil {
			last = err
			continue
		}
		if net.ParseIP(host) != nil {
			addrs = append(addrs, hp)
			continue
		}
		found, err := j.LookupHost(ctx, host)
		if err != nil {
			last = err
			continue
		}
		for _, a := range found {
			addrs = append(addrs, net.JoinHostPort(a, port))
		}
	}
	return addrs, last
}

// requestAdmission makes one exchange with one server.
func (j *Joiner) requestAdmission(ctx context.Context, addr string, in Intent, token *identity.Token) (*Admission, *Failure) {
	if addr == Incoming {
		j.OnProgress("waiting for an office to connect")
	} else {
		j.OnProgress("connecting to " + addr)
	}
	ctx, cancel := context.WithTimeout(ctx, exchangeLimit)
	defer cancel()
	s, fail := j.dialChecked(ctx, addr, in, token)
	if fail != nil {
		return nil, fail
	}
	defer s.Conn.Close()
	addr = cmp.Or(s.From, addr)
	own := j.Key.Hash()
	if d, ok := ctx.Deadline(); ok {
		s.SetDeadline(d)
	}
	stop := context.AfterFunc(ctx, func() { s.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	j.OnProgress("key accepted")
	q := j.NewRequest()
	q.Version, q.Clock = ProtocolVersion, j.Now()
	if q.WantsEncryption() {
		q.Version = encryptedVersion
	}
	switch {
	case token != nil:
		q.Token, q.Proof = token.PublicKey(), token.Prove(s.Exporter, own)
	case in.Admin != "":
		q.Admin = in.Admin
	}
	var a Response
	if err := exchange(s.Conn, q, &a); err != nil {
		if ctx.Err() != nil { // the handshake succeeded, so this is a Posthouse server
			return nil, &Failure{Code: "join.unreachable", Text: addr + " did not respond in time.",
				NextStep: "Check that the company has a master, or wait for the next attempt.",
				Cause:    err}
		}
		return nil, &Failure{Code: "join.notmesh", Text: addr + " does not appear to be a Posthouse server.",
			NextStep: "Enter the host name of an office that already runs Posthouse.", Cause: err}
	}
	var secret []byte
	if a.Code == "challenge" && a.Challenge != nil && in.Admin != "" {
		var err error
		if secret, err = a.Challenge.Derive(in.Password); err != nil {
			return nil, &Failure{Code: "join.password", Text: sentence(err), Permanent: true, Cause: err}
		}
		if err := exchange(s.Conn, proof{mac(secret, "joiner", s.Exporter, own, s.PeerKey)}, &a); err != nil {
			return nil, &Failure{Code: "join.unreachable", Text: addr + " stopped responding.", Cause: err}
		}
	}
	if skew := j.Now().Sub(a.Clock); !a.Clock.IsZero() {
		j.OnProgress(fmt.Sprintf("clock offset %+.1f s … version %s", skew.Seconds(), a.SoftwareVersion))
		answer := Answer{ClockOffset: skew}
		if a.Code == "join.pending" {
			answer.Code = j.codes.Get(own, s.PeerKey)
			answer.IsAnnounced = a.IsAnnounced
		}
		if j.OnAnswer != nil {
			j.OnAnswer(answer)
		}
		if answer.IsClockWrong() {
			j.OnFailure(&Failure{Code: "join.clock", Text: fmt.Sprintf("This server's clock differs from the other offices' clocks by %v.",
				skew.Round(time.Second)), NextStep: failures["join.clock"].next})
		}
	}
	if a.Code != "admitted" {
		known := failures[a.Code]
		if a.Code == "join.pending" {
			// Compute the code locally, because the one in the response could come from a man in the middle.
			a.Text = "This office is waiting for an administrator's approval; its code is " + j.codes.Get(own, s.PeerKey) + "."
			if secret != nil {
				a.Text = "The company uses two-factor authentication, so a password alone cannot add an office. " + a.Text
			}
			j.pendingAt = addr
			if a.IsNameTaken { // not permanent: the request can be approved once that office is revoked
				return nil, &Failure{Code: CodeNameTaken, NextStep: failures[CodeNameTaken].next,
					Text: fmt.Sprintf("The company already has an office with the name %s or with this host name. The code of this request is %s.",
						q.Name, j.codes.Get(own, s.PeerKey))}
			}
			if a.IsAnnounced {
				known.next = fmt.Sprintf("Read the code to an administrator, who enters it under Offices > Add office, "+
					"or runs: posthouse office verify %s CODE.", q.Name)
			}
		}
		return nil, &Failure{Code: a.Code, Text: a.Text, NextStep: known.next, Permanent: known.final, Server: s.PeerKey}
	}
	if secret != nil && !hmac.Equal(a.ServerProof, mac(secret, "mesh", s.Exporter, own, s.PeerKey)) {
		return nil, impostor(addr)
	}
	j.OnProgress(fmt.Sprintf("office %s approved … users in the company: %d", q.Name, a.UserCount))
	for i := range a.Peers { // this address works, even if the server does not know it
		if p := &a.Peers[i]; p.Key == s.PeerKey && !slices.Contains(p.Addresses, addr) {
			p.Addresses = append([]string{addr}, p.Addresses...)
		}
	}
	return &Admission{Node: a.Node, Peers: a.Peers, Domain: a.Domain, ServerKey: s.PeerKey}, nil
}

// impostor is the failure for a server that does not know the administrator's password.
func impostor(addr string) *Failure {
	return &Failure{Code: "join.fingerprint",
		Text:     addr + " could not prove that it knows the administrator's password, so it does not belong to your company.",
		NextStep: "Check that the host name points to one of your company's offices.", Permanent: true}
}

// dialChecked connects to a server whose key matches the token and the verification code, if any.
func (j *Joiner) dialChecked(ctx context.Context, addr string, in Intent, token *identity.Token) (*Session, *Failure) {
	return j.dial(ctx, addr, func(k mesh.KeyHash) error {
		if token != nil {
			if err := token.Expect(k); err != nil {
				return &Failure{Code: "join.fingerprint", Text: fmt.Sprintf("%s presented a key that does not match the token.", addr),
					NextStep: "Check that the host name points to one of your company's offices, or ask for a new token.", Cause: err}
			}
		}
		if in.VerificationCode != "" && !identity.SameCode(in.VerificationCode, identity.KeyCode(k)) {
			return &Failure{Code: "join.fingerprint", Text: fmt.Sprintf("%s does not have the code %s.", addr, in.VerificationCode),
				NextStep: "Check the code on the status page of the office that you want to connect to.", Permanent: true}
		}
		if j.IsKnownKey != nil && in.VerificationCode == "" && !j.IsKnownKey(k) {
			return &Failure{Code: "join.fingerprint", Text: fmt.Sprintf("%s is not a master candidate known to this office.", addr),
				NextStep: "Specify a different office, or add --code with the code from that office's status page.", Permanent: true}
		}
		return nil
	})
}

// dial connects to a server whose key expect accepts.
func (j *Joiner) dial(ctx context.Context, addr string, expect func(mesh.KeyHash) error) (*Session, *Failure) {
	var seen mesh.KeyHash
	s, err := j.Dial(ctx, addr, j.https, func(k mesh.KeyHash) error {
		seen = k
		if k == j.Key.Hash() {
			return &Failure{Code: "join.self", Text: addr + " refers to this office.",
				NextStep:  "Enter the host name of an office that already runs Posthouse.",
				Permanent: true}
		}
		return expect(k)
	})
	if err == nil {
		return s, nil
	}
	if f, ok := errors.AsType[*Failure](err); ok {
		return nil, f
	}
	if addr == Incoming {
		return nil, notInvited(err)
	}
	if !seen.IsZero() {
		return nil, &Failure{Code: "join.notmesh", Text: addr + " responded but does not belong to a company that can be joined.",
			NextStep: "Enter the host name of an office that already runs Posthouse.", Cause: err}
	}
	return nil, &Failure{Code: "join.unreachable", Text: addr + " is not responding.",
		NextStep: "Check the address, and make sure that no firewall blocks UDP port 44337. " +
			"To diagnose the problem, run: posthouse doctor --at " + addr + ".",
		Cause: err}
}

func exchange(c io.ReadWriter, q any, a *Response) error {
	if err := writeFrame(c, q); err != nil {
		return err
	}
	*a = Response{}
	return readFrame(c, a)
}

// mac binds a password's secret to one TLS session and one direction.
func mac(secret []byte, who string, exporter []byte, joiner, door mesh.KeyHash) []byte {
	h := hmac.New(sha256.New, secret)
	for _, b := range [][]byte{[]byte("posthouse join 1\x00" + who + "\x00"), exporter, joiner[:], door[:]} {
		h.Write(b)
	}
	return h.Sum(nil)
}

// sentence formats an error's text as a sentence.
func sentence(err error) string {
	s := err.Error()
	return strings.ToUpper(s[:1]) + s[1:] + "."
}
