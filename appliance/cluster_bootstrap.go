package appliance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/lifecycle"
	"posthouse/appliance/core/part"
	"posthouse/appliance/monitor/alerts"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/passwords"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// members is how nodes come into the mesh and leave it, this one among them.
type members struct {
	n       *Node
	Resumed join.Intent                 // what the Node before was asked
	told    atomic.Pointer[[]join.Peer] // see toldMembers
	refused atomic.Pointer[refusal]     // the last one

	mu        sync.Mutex // guards what follows
	progress  []string   // of a join
	joinStop  context.CancelFunc
	joinEnded chan struct{} // closed when the loop that joinStop ends has ended
}

// Part is who belongs to the mesh, and who leads it.
func (ms *members) Part() Part {
	n := ms.n
	return Part{
		Name: "mesh",
		Ops: []api.Route{
			api.Init.Handle(ms.Init), api.Join.Handle(api.NoResult(ms.Join)), api.ProbeJoinAddress.Handle(ms.ProbeJoinAddress),
			api.Tokens.Handle(ms.Tokens), api.CreateToken.Handle(ms.CreateToken), api.RevokeToken.Handle(api.NoResult(ms.RevokeToken)),
			api.PendingNodes.Handle(ms.PendingNodes), api.ApproveJoin.Handle(api.NoResult(ms.Approve)),
			api.RejectJoin.Handle(api.NoResult(ms.Reject)),
			api.ChangeNode.HandleWithConfirmation(n.confirmations.ChangeNode, api.NoResult(ms.ChangeNode)),
			api.RevokeNode.HandleWithConfirmation(n.confirmations.RevokeNode, api.NoResult(ms.RevokeNode)),
			api.RemoveNode.HandleWithConfirmation(n.confirmations.RemoveNode, api.NoResult(ms.RemoveNode)),
			api.TransferMaster.Handle(api.NoResult(n.elections.Transfer)), api.Promote.HandleWithConfirmation(n.confirmations.Promote,
				n.elections.Promote),
			api.Follow.Handle(api.NoResult(n.elections.Follow)),
			api.DiscardedChanges.Handle(n.elections.DiscardedChanges),
			api.DismissDiscardedChanges.Handle(api.NoResult(n.elections.ClearDiscardedChanges)),
		},
		Services:   []Service{{Name: serviceCall, Serve: calls{n}.answer}},
		Run:        []func(context.Context) error{ms.keepDoor},
		Conditions: ms.asking,
	}
}

// addresses are where other nodes reach this one, as far as its configuration says. A node
// that joins tells no more: then the door notes where it saw the node come from.
func (ms *members) addresses() []string {
	n := ms.n
	if len(n.cfg.Advertise) > 0 {
		return n.cfg.Advertise
	}
	if a, err := netip.ParseAddrPort(n.cfg.Listen.Mesh); err == nil && !a.Addr().IsUnspecified() {
		return []string{a.String()}
	}
	return nil
}

// toldAddresses are what the domain state is to have of this node, given what it has: the
// host name, which still leads here when the office has another address, and beside it the
// addresses where others saw this node. What an administrator has configured replaces them.
func (ms *members) toldAddresses(have []string) []string {
	n := ms.n
	if len(n.cfg.Advertise) > 0 {
		return n.cfg.Advertise
	}
	addrs := ms.addresses()
	if len(addrs) == 0 {
		addrs = slices.DeleteFunc(slices.Clone(have), isName)
	}
	if port := portOf(n.cfg.Listen.Mesh, 0); port > 0 && strings.Contains(n.cfg.Host, ".") {
		addrs = slices.Insert(addrs, 0, net.JoinHostPort(n.cfg.Host, strconv.Itoa(port)))
	}
	return addrs
}

// isName reports whether an address, host:port, has to be looked up.
func isName(at string) bool {
	_, err := netip.ParseAddrPort(at)
	return err != nil
}

// dialled are the addresses where a node may be: those that it has told, and its host name if
// they have none. The first release told no name by itself.
func dialled(x *domain.Node) []string {
	if x.Host == "" || slices.ContainsFunc(x.Addresses, isName) {
		return x.Addresses
	}
	return append(slices.Clip(x.Addresses), net.JoinHostPort(x.Host, join.DefaultPort))
}

// Init implements api.Init. It creates a new mesh with this node as its first member.
func (ms *members) Init(ctx context.Context, r apitypes.InitRequest) (apitypes.InitResult, error) {
	n := ms.n
	if err := n.life.CheckStarted(); err != nil {
		return apitypes.InitResult{}, err
	}
	// One that serves and is no member yet began to found a mesh and failed.
	if phase := *n.peers.Phase.Load(); phase != mesh.Fresh && (phase != mesh.Serving || n.record.Get().Member) {
		return apitypes.InitResult{}, apitypes.Errorf(apitypes.Conflict, "mesh.member",
			"This office cannot set up a company because it already belongs to one or is joining one (state: %s).", phase)
	}
	if r.AdminName == "" {
		r.AdminName = "admin"
	}
	address := r.AdminName + "@" + r.Domain
	if _, err := mesh.ParseAddress(address); err != nil || !strings.Contains(r.Domain, ".") {
		return apitypes.InitResult{}, apitypes.Errorf(apitypes.Usage, "mesh.domain",
			"%q is not a valid email address. Enter a domain such as company.com and a name such as admin.", address)
	}
	if _, err := apitypes.ParseAdminNetworks(r.AdminsFrom); err != nil {
		return apitypes.InitResult{}, err
	}
	if err := checkZone(r.TimeZone); err != nil {
		return apitypes.InitResult{}, err
	}
	if err := checkLanguage(r.Language); err != nil {
		return apitypes.InitResult{}, err
	}
	shown, err := checkOfficeName(r.DisplayName)
	if err != nil {
		return apitypes.InitResult{}, err
	}
	verifier, err := n.accounts.HashPassword(r.AdminPassword, address)
	if err != nil {
		return apitypes.InitResult{}, err
	}
	var networks []netip.Prefix
	for _, s := range r.Networks {
		p, err := netip.ParsePrefix(s)
		if err != nil {
			return apitypes.InitResult{}, apitypes.Errorf(apitypes.Usage, "mesh.network",
				"%q is not a valid network. Use a format such as 10.0.0.0/8.", s)
		}
		networks = append(networks, p)
	}
	certificate, secret, err := n.certs.Found(r.Domain, networks)
	if err != nil {
		return apitypes.InitResult{}, err
	}
	ring, to, user := n.keyring(), n.key.SealKey(), identity.NewID()
	key, err := domain.NewCandidateKey(ring, to)
	if err != nil {
		return apitypes.InitResult{}, err
	}
	var mailPassword *domain.Sealed
	if r.MailPassword != "" {
		v, err := n.accounts.HashPassword(r.MailPassword, address)
		if err == nil {
			mailPassword, err = domain.SealVerifier(ring, user, v, n.id, to, key)
		}
		if err != nil {
			return apitypes.InitResult{}, err
		}
	}
	first := domain.Admin{ID: identity.NewID(), Name: r.AdminName}
	if first.Verifier, err = domain.SealForCandidates(ring, first.ID, verifier, key); err != nil {
		return apitypes.InitResult{}, err
	}
	authority, err := domain.SealAuthority(ring, certificate, secret, key)
	if err != nil {
		return apitypes.InitResult{}, err
	}
	found := &domain.Found{
		Lineage: identity.NewID(), // until there is one
		Node: domain.AdmitNode{
			ID: n.id, Name: n.cfg.Name, Host: n.cfg.Host, Key: n.key.Hash(), Addresses: ms.toldAddresses(nil),
			Voter: true, Priority: 100, Version: n.version, Level: domain.Level, Seal: to,
		},
		Domain: domain.Domain{ID: identity.NewID(), Name: r.Domain},
		Admin:  first,
		User: domain.User{ID: user, Mailbox: mesh.MailboxID(identity.NewID()), Address: address, Home: n.id, Verifier: mailPassword,
			Attributes: accounts.AdminLinkAttributes(first.ID, 0)},
		MeshName: r.Domain, Client: cmp.Or(r.ClientName, "mail."+r.Domain), Key: *key, Authority: authority,
	}
	if err := ms.tryFounding(found); err != nil {
		return apitypes.InitResult{}, err
	}
	if found.Lineage, err = ms.firstLineage(ctx); err != nil {
		return apitypes.InitResult{}, err
	}
	result, err := n.propose(ctx, found)
	if err != nil && result.Code != domain.Founded {
		return apitypes.InitResult{}, err
	}
	if err := n.record.Update(func(r2 *record) { r2.Member, r2.Domain = true, n.state.LocalDomains()[0].Name }); err != nil {
		return apitypes.InitResult{}, err
	}
	if err != nil { // an earlier init was cut off at its very end: what it founded holds
		return apitypes.InitResult{}, err
	}
	s := &domain.SetSettings{Values: map[string]string{part.TimeZoneSetting: r.TimeZone, valueOrigins: r.AdminsFrom,
		part.LanguageSetting: r.Language,
		domain.OfficeNameKey + strings.ToLower(n.cfg.Name): shown}}
	if u, ok := n.state.Login(r.Postmaster); ok {
		s.Postmaster = &u.ID
	}
	if r.TimeZone != "" || r.AdminsFrom != "" || r.Language != "" || shown != "" || s.Postmaster != nil {
		if _, err := n.propose(ctx, s); err != nil {
			return apitypes.InitResult{}, err
		}
	}
	// The mesh is founded whatever becomes of the certificate: a condition says
	// what clients will not like, such as a host name outside the domain.
	if err := n.certs.Renew(ctx, noneToAsk); err != nil {
		n.log.Warn("could not issue the certificate for mail clients", "err", err)
	}
	n.log.Info("mesh created", "domain", r.Domain)
	return apitypes.InitResult{Node: n.cfg.Name, Host: n.cfg.Host, Domain: r.Domain, Admin: first.Name, User: address,
		ClientName: n.state.Settings().ClientName, CA: string(n.state.Authority())}, nil
}

// tryFounding says what the master would refuse, before anything is made that a
// second try would stumble over.
func (ms *members) tryFounding(found *domain.Found) error {
	c, m := domain.Command{ID: identity.NewID(), Body: found}, domain.NewMachine()
	b, err := m.Prepare(c.Encode(), ms.n.id, ms.n.now())
	if err != nil {
		return refused(err)
	}
	r, err := m.ApplyResult(1, 1, b)
	if err != nil {
		return err
	}
	return refused(r.Err())
}

// firstLineage lets this node take part in the election, alone, and returns the
// lineage of the new mesh: perhaps one that an earlier init had begun.
func (ms *members) firstLineage(ctx context.Context) (mesh.ID, error) {
	n := ms.n
	ms.clearJoin()
	n.elections.becomeMember()
	for {
		changed := n.life.Changes.Wait()
		if n.elections.Election() != nil {
			break
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return mesh.ID{}, context.Cause(ctx)
		}
	}
	e := n.elections.Election()
	lineage, err := e.Bootstrap(ctx)
	if begun := e.State().Lineages; err != nil && len(begun) > 0 {
		return begun[0].ID, nil
	}
	return lineage.ID, err
}

// noneToAsk is for the first node, which signs for itself.
func noneToAsk(context.Context, []byte) ([]byte, error) {
	return nil, errors.New("there is no other office yet")
}

// Join starts joining this node to a mesh: it saves the join parameters and starts the retry loop.
// A revoked node first restarts with a new key and keeps its mail. A node that is already a member
// fetches the current member list instead. Join implements api.Join.
func (ms *members) Join(ctx context.Context, r apitypes.JoinRequest) error {
	n := ms.n
	if err := n.life.CheckStarted(); err != nil {
		return err
	}
	phase := *n.peers.Phase.Load()
	revoked := n.peers.IsRevoked()
	in := intentOf(r)
	if in.Target == "" {
		return errNoJoinTarget
	}
	if phase == mesh.Serving && !revoked && n.record.Get().Member && !strings.HasPrefix(strings.ToUpper(in.Target), "PH1") {
		return ms.joinAgain(ctx, in)
	}
	if phase != mesh.Fresh && phase != mesh.Joining && !revoked {
		return apitypes.Errorf(apitypes.Conflict, "mesh.member", "This office already belongs to a company (state: %s).", phase)
	}
	if in.Admin != "" && in.VerificationCode == "" {
		return errNoJoinCode
	}
	if strings.HasPrefix(strings.ToUpper(in.Target), "PH1") {
		if _, err := identity.ParseToken(in.Target); err != nil {
			return &apitypes.Error{Kind: apitypes.Usage, Code: "join.token", Text: sentence(err.Error()),
				NextStep: "Ask an administrator to create a new token: posthouse token add."}
		}
	}
	kept := in
	kept.Password = ""
	if in.Admin != "" {
		kept = join.Intent{} // without the password it could not go on after a restart
	}
	ms.clearProgress()
	if err := n.record.Update(func(rec *record) {
		rec.Intent = kept
		if revoked {
			rec.Member, rec.Rejoining, rec.Peers = false, true, nil
		}
	}); err != nil {
		return err
	}
	if revoked {
		ms.joinLine("this office was revoked; it restarts with a new key and keeps its mail")
		n.peers.SetPhase(mesh.Joining)
		n.life.Running.Fail(&RestartError{intent: in})
		return nil
	}
	n.peers.SetPhase(mesh.Joining)
	ms.startJoin(in)
	return nil
}

var (
	errNoJoinTarget = apitypes.Errorf(apitypes.Usage, "join.target", "Enter a join token or a host name such as mail.company.com.")
	errNoJoinCode   = apitypes.Errorf(apitypes.Usage, "join.code",
		"Enter the code from the other office's status page. The code ensures that you are signing in to that office and not to an impostor.")
)

// intentOf returns the join parameters of a request.
func intentOf(r apitypes.JoinRequest) join.Intent {
	target, at := join.ParseCommand(r.Target)
	return join.Intent{Target: target, JoinAddresses: cmp.Or(r.At, at), Admin: r.Admin, Password: r.Password, VerificationCode: r.Code,
		BranchOnly: r.BranchOnly, DisplayName: r.DisplayName}
}

// clearProgress forgets the steps of an earlier join.
func (ms *members) clearProgress() {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	ms.progress = nil
}

// ProbeJoinAddress returns the join address and verification code of the node that responds at the
// given name. It implements api.ProbeJoinAddress.
func (ms *members) ProbeJoinAddress(ctx context.Context, at string) (apitypes.JoinEndpoint, error) {
	if err := ms.n.life.CheckStarted(); err != nil {
		return apitypes.JoinEndpoint{}, err
	}
	addr, code, err := ms.joiner(false).Probe(ctx, at)
	var f *join.Failure
	if errors.As(err, &f) {
		return apitypes.JoinEndpoint{}, &apitypes.Error{Kind: apitypes.Unavailable, Code: f.Code, Text: f.Text, NextStep: f.NextStep}
	}
	return apitypes.JoinEndpoint{Address: addr, Code: code}, err
}

// startJoin runs the join loop for an intent, instead of an earlier one.
func (ms *members) startJoin(in join.Intent) {
	ms.clearJoin()
	ctx, cancel := context.WithCancel(context.Background())
	ms.mu.Lock()
	if ms.joinStop != nil {
		ms.joinStop()
	}
	ended := make(chan struct{})
	ms.joinStop, ms.joinEnded = cancel, ended
	ms.progress = nil
	ms.mu.Unlock()
	ms.n.life.Running.Go("join", func(g context.Context) error {
		defer close(ended)
		stop := context.AfterFunc(g, cancel)
		defer stop()
		defer cancel()
		ms.join(ctx, in)
		return nil
	})
}

// clearJoin forgets why an earlier try to join failed.
func (ms *members) clearJoin() {
	for _, c := range ms.n.alerts.Conditions() {
		if c.Subject == "join" {
			ms.n.alerts.Clear(c.Name, c.Subject)
		}
	}
}

func (ms *members) joiner(plain bool) *join.Joiner {
	n := ms.n
	return &join.Joiner{
		Key: n.key,
		NewRequest: func() join.Request {
			return join.Request{Node: n.id, Name: n.cfg.Name, Host: n.cfg.Host, Addresses: ms.addresses(), SoftwareVersion: n.version,
				CommandLevel: domain.Level, SealKey: n.key.SealKey(), BranchOnly: plain}
		},
		Now:       n.now,
		LookupSRV: ms.lookUpSRV, LookupHost: n.env.SearchResolver.LookupHost, Dial: ms.dialDoor,
		OnProgress: func(string) {}, OnFailure: func(*join.Failure) {},
		SaveAddresses: func(name string, addrs []string) {
			n.record.Update(func(r *record) { r.JoinAddresses = map[string][]string{name: addrs} })
		},
		LoadAddresses: func(name string) []string { return n.record.Get().JoinAddresses[name] },
	}
}

func (ms *members) join(ctx context.Context, in join.Intent) {
	n := ms.n
	j := ms.joiner(in.BranchOnly)
	self := j.NewRequest
	j.NewRequest = func() join.Request {
		q := self()
		q.DisplayName = in.DisplayName
		return q
	}
	j.OnProgress, j.NeedsMerge = ms.joinLine, n.isArriving()
	j.OnFailure = func(f *join.Failure) {
		n.alerts.Set(alerts.Condition{Name: f.Code, Subject: "join", Severity: alerts.SeverityCritical,
			Text:     "This office has not joined yet: " + f.Text,
			NextStep: f.NextStep})
		ms.joinLine(f.Error())
		for _, c := range n.alerts.Conditions() {
			if c.Subject == "join" && c.Name != f.Code {
				n.alerts.Clear(c.Name, c.Subject)
			}
		}
	}
	a, err := j.Run(ctx, in)
	var f *join.Failure
	if errors.As(err, &f) {
		n.peers.SetPhase(mesh.Fresh) // a person has to ask for it anew
	}
	if err != nil {
		return
	}
	err = n.record.Update(func(r *record) {
		r.Member, r.Node, r.Intent, r.Peers, r.Domain = true, a.Node, join.Intent{}, a.Peers, a.Domain
	})
	if err != nil {
		ms.joinLine(sentence(err.Error()))
		return
	}
	ms.clearJoin()
	if a.Node != n.id {
		// Its key was admitted before, and its record was lost since.
		n.life.Running.Fail(fmt.Errorf("the mesh has this key registered to node %s; a restart with that node ID is required", a.Node))
		return
	}
	n.peers.setPeers(nil)
	n.elections.becomeMember()
}

// JoinProgress is what is to be said of a join.
func (ms *members) JoinProgress() []string {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	return slices.Clone(ms.progress)
}

// joinLine adds a line to what command, log and page show of a join; the same
// line is not said twice.
func (ms *members) joinLine(line string) {
	ms.mu.Lock()
	seen := slices.Contains(ms.progress, line)
	if !seen {
		ms.progress = append(ms.progress, line)
		if len(ms.progress) > 50 {
			ms.progress = ms.progress[1:]
		}
	}
	ms.mu.Unlock()
	if !seen {
		ms.n.logger("join").Info(line)
		ms.n.life.Changes.Send()
	}
}

func (ms *members) lookUpSRV(ctx context.Context, name string) ([]string, error) {
	_, srvs, err := ms.n.env.SearchResolver.LookupSRV(ctx, "posthouse", "udp", name)
	if err != nil {
		return nil, err
	}
	var out []string
	for _, s := range srvs {
		out = append(out, net.JoinHostPort(strings.TrimSuffix(s.Target, "."), fmt.Sprint(s.Port)))
	}
	return out, nil
}

func (ms *members) dialDoor(ctx context.Context, addr string, expect func(mesh.KeyHash) error) (*join.Session, error) {
	a, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, fmt.Errorf("address %q: %w", addr, err)
	}
	c, err := ms.n.link.DialJoin(ctx, a, expect)
	if err != nil {
		return nil, err
	}
	return &join.Session{Conn: c, SetDeadline: c.SetDeadline, PeerKey: c.Key, Exporter: c.Exporter}, nil
}

// keepDoor lets other nodes in while this one is a member.
func (ms *members) keepDoor(ctx context.Context) error {
	n := ms.n
	if !n.elections.WaitUntilFounded(ctx) {
		return nil
	}
	l, err := n.link.ListenJoin()
	if err != nil {
		return err
	}
	defer l.Close()
	d := &join.Server{Key: n.key, Name: n.cfg.Name, SoftwareVersion: n.version, Now: n.now,
		WaitUntilCaughtUp: n.elections.WaitUntilCaughtUp,
		LookupToken: func(public []byte) (mesh.ID, bool) {
			for _, t := range n.state.Tokens() {
				if string(t.Public) == string(public) {
					return t.ID, true
				}
			}
			return mesh.ID{}, false
		},
		AdminVerifier: func(name string) string {
			if a, ok := n.state.Admin(name); ok && n.accounts.Actor(a).Role == apitypes.CompanyAdmin {
				if v, err := n.state.AdminVerifier(a); err == nil {
					return v
				}
			}
			return ""
		},
		RedirectHosts: ms.candidatesElsewhere,
		RecordFailure: func(name string, from netip.Addr) time.Duration {
			return n.logins.AdminFailures.Failed(from, name, time.Now())
		},
		DecoySecret: func() []byte {
			secret, err := n.state.AuthoritySecret()
			if err != nil {
				n.logger("join").Error("could not read the master candidates' secret", "err", err)
			}
			return secret
		},
		Admit: func(ctx context.Context, key mesh.KeyHash, q *join.Request, from netip.AddrPort, token mesh.ID, actor string) join.Verdict {
			v := ms.admit(ctx, key, q, from, token, actor)
			if x, ok := n.state.Node(v.Node); ok && q.DisplayName != "" && n.state.OfficeCalled(x.Name) == x.Name {
				if err := ms.nameOffice(ctx, x.Name, q.DisplayName); err != nil {
					n.logger("join").Info("could not set the display name requested by a new office", "name", x.Name, "err", err)
				}
			}
			return v
		},
		FillResponse: ms.welcome,
		Company:      n.identifyCompany, Merge: n.merges.HandleOffer,
	}
	g := lifecycle.NewGroup(func(error) {})
	defer g.Stop()
	for {
		c, err := l.Accept(ctx)
		if err != nil {
			return nil // the link or this node stops
		}
		g.Go("joining", func(ctx context.Context) error {
			s := &join.Session{Conn: c, SetDeadline: c.SetDeadline, PeerKey: c.Key, Exporter: c.Exporter}
			if err := d.Serve(ctx, s, c.Addr); err != nil {
				n.logger("join").Info("a node did not complete its join", "from", c.Addr.String(), "err", err)
			}
			return nil
		})
	}
}

// candidatesElsewhere names the hosts of the candidates; "" when this node is one.
func (ms *members) candidatesElsewhere() string {
	if ms.n.state.CanOpenAll() {
		return ""
	}
	var hosts []string
	for _, x := range ms.n.state.Members() {
		if x.Candidate() {
			hosts = append(hosts, x.Host)
		}
	}
	return strings.Join(hosts, " or ")
}

// enoughCandidates is how many offices may become candidates by themselves: with
// three, one may fail, and each more is another machine worth stealing.
const enoughCandidates = 3

// fewCandidates says whether the next office is to be a candidate unless somebody
// has said otherwise.
func (ms *members) fewCandidates() bool {
	have := 0
	for _, x := range ms.n.state.Members() {
		if x.Candidate() {
			have++
		}
	}
	return have < enoughCandidates
}

// admit proposes what a joining node asks for.
func (ms *members) admit(ctx context.Context, key mesh.KeyHash, q *join.Request, from netip.AddrPort, token mesh.ID,
	actor string) join.Verdict {
	addrs := q.Addresses
	if len(addrs) == 0 {
		addrs = []string{from.String()}
	}
	admission := &domain.AdmitNode{ID: q.Node, Name: q.Name, Host: q.Host, Key: key, Addresses: addrs, Voter: !q.BranchOnly,
		Version: q.SoftwareVersion,
		Level:   q.CommandLevel, Token: token, Seal: q.SealKey}
	merging, approver := ms.n.merges.Admission(key, q, addrs)
	switch needsApproval, refusal := ms.n.checkJoin(key, q, actor, from.Addr().Unmap()); {
	case refusal != nil:
		return *refusal
	case merging != nil:
		admission, actor = merging, approver
	case !token.IsZero(): // the token says what the node will be
		actor = "join token of " + ms.n.cfg.Name
	case actor == "", needsApproval:
		return ms.apply(ctx, key, q, addrs, from.Addr())
	default:
		admission.Voter = !q.BranchOnly && ms.fewCandidates()
	}
	r, err := ms.n.proposeAs(ctx, actor, admission)
	return verdict(r, err)
}

func verdict(r domain.Result, err error) join.Verdict {
	var e *apitypes.Error
	switch {
	case err == nil:
		return join.Verdict{Code: "admitted", Node: r.Node}
	case errors.As(err, &e) && e.Kind == apitypes.Unavailable:
		return join.Verdict{Code: "join.no-master", Text: e.Text}
	}
	v := join.Verdict{Code: "join.refused", Text: sentence(err.Error())}
	switch r.Code {
	case domain.TokenUnknown, domain.TokenExpired, domain.TokenUsed, domain.TokenRevoked, domain.TokenName:
		v.Code = "join.token"
	case domain.NameTaken:
		v.Code = "join.name-taken"
	}
	return v
}

// askAgain is how long a node that was refused has to wait before its next
// application.
const askAgain = time.Hour

// apply is the door without a token: an application that an admin decides.
func (ms *members) apply(ctx context.Context, key mesh.KeyHash, q *join.Request, addrs []string, from netip.Addr) join.Verdict {
	n := ms.n
	if x, ok := n.state.NodeByKey(key); ok {
		return join.Verdict{Code: "admitted", Node: x.ID}
	}
	code := identity.ComparisonCode(key, n.key.Hash())
	waits := join.Verdict{Code: "join.pending", Text: "The office is waiting for an administrator's approval."}
	for _, p := range n.state.Applications() { // the newest first
		if p.Key != key {
			continue
		}
		switch p.StateAt(domain.TimeOf(n.now())) {
		case domain.PendingOpen:
			if p.Code == code {
				return waits
			}
		case domain.PendingRefused:
			if n.now().Sub(p.Decided.Std()) < askAgain {
				return join.Verdict{Code: "join.refused",
					Text: "An administrator rejected this office's join request. The office can send a new request after one hour."}
			}
		}
		break
	}
	r, err := n.proposeAs(ctx, "posthouse on "+n.cfg.Name, &domain.AskAdmission{ID: identity.NewID(), Node: q.Node, Key: key, Name: q.Name,
		Host: q.Host, Addresses: addrs, Code: code, Seal: q.SealKey, Plain: q.BranchOnly, From: passwords.ClientNetwork(from).String()})
	if err != nil {
		return verdict(r, err)
	}
	return waits
}

// welcome tells an admitted node what it needs until it has the domain state.
func (ms *members) welcome(a *join.Response) {
	n := ms.n
	for _, x := range n.state.Members() {
		a.Peers = append(a.Peers, join.Peer{ID: x.ID, Key: x.Key, Name: x.Name, Addresses: dialled(x), Candidate: x.Candidate()})
	}
	for _, count := range n.accounts.UserCounts() {
		a.UserCount += count
	}
	if ds := n.state.LocalDomains(); len(ds) > 0 {
		a.Domain = ds[0].Name
	}
}

// CancelJoin ends the attempts to join, and forgets the intent.
func (ms *members) CancelJoin() error {
	n := ms.n
	if err := n.life.CheckStarted(); err != nil {
		return err
	}
	ms.mu.Lock()
	stop, ended := ms.joinStop, ms.joinEnded
	ms.mu.Unlock()
	if stop != nil {
		stop()
		<-ended
	}
	if n.record.Get().Member {
		return nil // it was admitted in the last moment
	}
	ms.clearJoin()
	if err := n.record.Update(func(r *record) { r.Intent = join.Intent{} }); err != nil {
		return err
	}
	n.peers.SetPhase(mesh.Fresh)
	return nil
}
