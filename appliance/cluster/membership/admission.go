package membership

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"time"

	"posthouse/appliance/certs/companyca"
	"posthouse/appliance/cluster/diskrules"
	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/lifecycle"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/panics"
)

// acceptJoins serves join requests once this node is a member.
func (ms *Members) acceptJoins(ctx context.Context) error {
	cl := ms.cl
	if !cl.Elections.WaitUntilFounded(ctx) {
		return nil
	}
	l, err := ms.listenForJoins()
	if err != nil {
		return err
	}
	defer l.Close()
	server := ms.newJoinServer()
	g := lifecycle.NewGroup(func(error) {})
	defer g.Stop()
	for {
		c, err := l.Accept(ctx)
		if err != nil {
			return nil // the link or the node is stopping
		}
		g.Go("joining", func(ctx context.Context) error {
			s := &join.Session{Conn: c, SetDeadline: c.SetDeadline, PeerKey: c.Key, Exporter: c.Exporter, KeepOpen: c.KeepOpen}
			if err := panics.Catch(cl.logger("join"), "join request", func() error { return server.Serve(ctx, s, c.Addr) }); err != nil {
				cl.logger("join").Info("a node did not complete its join", "from", c.Addr.String(), "err", err)
			}
			return nil
		})
	}
}

// newJoinServer returns a Server that admits nodes to this node's company.
func (ms *Members) newJoinServer() *join.Server {
	cl := ms.cl
	return &join.Server{Key: cl.Key, Name: cl.Config.Name, SoftwareVersion: cl.version, Now: cl.Now,
		WaitUntilCaughtUp: cl.Elections.WaitUntilCaughtUp,
		LookupToken: func(public []byte) (mesh.ID, bool) {
			for _, t := range cl.state.Tokens() {
				if string(t.Public) == string(public) {
					return t.ID, true
				}
			}
			return mesh.ID{}, false
		},
		AdminVerifier: func(name string) string {
			if a, ok := cl.state.Admin(name); ok && cl.d.Accounts.Actor(a).Role == apitypes.CompanyAdmin {
				if v, err := cl.state.AdminVerifier(a); err == nil {
					return v
				}
			}
			return ""
		},
		RedirectHosts: ms.redirectHosts,
		CompleteHost:  ms.completeHost,
		RecordFailure: func(name string, from netip.Addr) time.Duration {
			return cl.d.AdminFailures.Failed(from, name, time.Now())
		},
		DecoySecret: func() []byte {
			secret, err := cl.state.AuthoritySecret()
			if err != nil { // the first CA's key was lost in a promotion
				secret, err = companyca.Secret(cl.state)
			}
			if err != nil {
				cl.logger("join").Error("could not read the master candidates' secret", "err", err)
			}
			return secret
		},
		Admit: func(ctx context.Context, key mesh.KeyHash, q *join.Request, from netip.AddrPort, token mesh.ID, actor string) join.Verdict {
			v := ms.admitCaller(ctx, join.Caller{Key: key, Request: q, From: from, Token: token, Admin: actor})
			if refusal := checkKeyOwner(cl.state, key, q.Name); refusal != nil { // a copy of the node was admitted meanwhile
				return *refusal
			}
			if v.Node != 0 && q.IsEncrypted() { // the machine stores nothing until it has this response
				if err := cl.d.Escrow.Enroll(ctx, v.Node, q.Enrollment); err != nil {
					return join.Verdict{Code: "join.no-master", Text: apitypes.FormatSentence(err.Error())}
				}
			}
			if x, ok := cl.state.Node(v.Node); ok && q.DisplayName != "" && cl.state.OfficeDisplayName(x.Name) == x.Name {
				if err := ms.setDisplayName(ctx, x.Name, q.DisplayName); err != nil {
					cl.logger("join").Info("could not set the display name requested by a new office", "name", x.Name, "err", err)
				}
			}
			return v
		},
		FillResponse: ms.fillResponse,
		Company:      cl.identifyCompany, Merge: cl.d.Merges.HandleOffer, Twin: ms.answerTwin, Unlock: cl.d.Escrow.Answer,
	}
}

// identifyCompany implements join.Server.Company. The company must be founded.
func (cl *Cluster) identifyCompany() join.Company {
	return join.Company{ID: cl.state.Lineages()[0].ID, Domain: cl.state.LocalDomains()[0].Name}
}

// redirectHosts returns the candidates' host names, or "" if this node is a candidate.
func (ms *Members) redirectHosts() string {
	if ms.cl.state.CanOpenAll() {
		return ""
	}
	var hosts []string
	for _, x := range ms.cl.candidates() {
		hosts = append(hosts, x.Host)
	}
	return strings.Join(hosts, " or ")
}

// admit proposes the admission of a joining node, or a join request if it needs approval.
func (ms *Members) admit(ctx context.Context, key mesh.KeyHash, q *join.Request, from netip.AddrPort, token mesh.ID,
	actor string) join.Verdict {
	if refusal := checkKeyOwner(ms.cl.state, key, q.Name); refusal != nil {
		return *refusal
	}
	if refusal := checkJoinLevel(q); refusal != nil {
		return *refusal
	}
	addrs := q.Addresses
	if len(addrs) == 0 {
		addrs = []string{meshAddress(from)}
	}
	admission := &domain.AdmitNode{ID: q.Node, Name: q.Name, Host: q.Host, Key: key, Addresses: addrs,
		Version: q.SoftwareVersion, Level: q.CommandLevel, Token: token, Seal: q.SealKey}
	merging, approver := ms.cl.d.Merges.Admission(key, q, addrs)
	if refusal := ms.checkRelayJoin(join.Caller{Key: key, Request: q, Token: token}, false); refusal != nil && merging == nil {
		return *refusal
	}
	switch needsApproval, refusal := ms.checkSignInPolicy(join.Caller{Key: key, Request: q, From: from, Admin: actor}); {
	case refusal != nil:
		return *refusal
	case merging != nil:
		admission, actor = merging, approver
	case !token.IsZero():
		if refusal := ms.checkCandidateJoin(key, q, token); refusal != nil {
			return *refusal
		}
		admission.Voter = !q.BranchOnly // the domain state keeps the node branch-only if the token is
		actor = "join token of " + ms.cl.Config.Name
	case actor == "", needsApproval:
		return ms.admitWithoutCredentials(ctx, join.Caller{Key: key, Request: q, From: from}, *admission)
	}
	ms.preferRelay(admission)
	if err := ms.holdBackRelay(apitypes.WithActor(ctx, apitypes.Actor{Name: actor}), admission); err != nil {
		return verdict(domain.Result{}, err)
	}
	r, err := ms.cl.ProposeAs(ctx, actor, admission)
	return verdict(r, err)
}

// meshAddress returns the mesh address of the node that a join connection comes from.
func meshAddress(from netip.AddrPort) string {
	if from.Port() == 0 { // it came through a tunnel
		return net.JoinHostPort(from.Addr().String(), join.DefaultPort)
	}
	return from.String()
}

func verdict(r domain.Result, err error) join.Verdict {
	var e *apitypes.Error
	switch {
	case err == nil:
		return join.Verdict{Code: "admitted", Node: r.Node}
	case errors.As(err, &e) && e.Kind == apitypes.Unavailable:
		return join.Verdict{Code: "join.no-master", Text: e.Text}
	}
	v := join.Verdict{Code: "join.refused", Text: apitypes.FormatSentence(err.Error())}
	switch r.Code {
	case domain.TokenUnknown, domain.TokenExpired, domain.TokenUsed, domain.TokenRevoked, domain.TokenName:
		v.Code = "join.token"
	case domain.NameTaken:
		v.Code = join.CodeNameTaken
	}
	return v
}

// fillResponse adds what an admitted node needs until it has the domain state.
func (ms *Members) fillResponse(a *join.Response) {
	cl := ms.cl
	for _, x := range cl.state.Members() {
		a.Peers = append(a.Peers, join.Peer{ID: x.ID, Key: x.Key, Name: x.Name, Addresses: dialAddresses(x), Candidate: x.Candidate(),
			HTTPSPort: new(cl.httpsPort(x.ID))})
	}
	for _, count := range cl.d.Accounts.UserCounts() {
		a.UserCount += count
	}
	if ds := cl.state.LocalDomains(); len(ds) > 0 {
		a.Domain = ds[0].Name
	}
}

// checkSignInPolicy returns a refusal if the caller may not join at all, and otherwise whether its administrator's password is not enough.
func (ms *Members) checkSignInPolicy(c join.Caller) (needsApproval bool, _ *join.Verdict) {
	needsApproval, refusal := ms.cl.d.SignInPolicy.CheckJoin(c.Admin, c.From.Addr().Unmap())
	if refusal != nil {
		return false, &join.Verdict{Code: refusal.Code, Text: refusal.Text}
	}
	return needsApproval, nil
}

// CheckMergeJoin returns a refusal if the caller may not offer to join with its users.
func (ms *Members) CheckMergeJoin(c join.Caller) *join.Verdict {
	_, refusal := ms.checkSignInPolicy(c)
	return cmp.Or(refusal, ms.cl.d.Announcements.CheckJoin(c, true), ms.checkRelayJoin(c, true),
		ms.checkCandidateJoin(c.Key, c.Request, c.Token))
}

// checkCandidateJoin returns a refusal if a new machine could become a candidate, but must not. The token may be zero.
func (ms *Members) checkCandidateJoin(key mesh.KeyHash, q *join.Request, token mesh.ID) *join.Verdict {
	_, isRetry := ms.cl.state.NodeByKey(key)
	stored, hasToken := ms.cl.state.Token(token)
	isBranchOnly := q.BranchOnly || hasToken && stored.Plain
	if err := diskrules.CheckCandidate(ms.cl.state, q.CommandLevel); err != nil && !isRetry && !isBranchOnly {
		return &join.Verdict{Code: "join.version", Text: err.Error()}
	}
	return nil
}
