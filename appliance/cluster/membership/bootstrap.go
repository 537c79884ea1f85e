package membership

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
	"posthouse/appliance/cluster/record"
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

// Members is how nodes come into the mesh and leave it, this one among them.
type Members struct {
	cl          *Cluster
	Resumed     join.Intent                 // what the Node before was asked
	fetched     atomic.Pointer[[]join.Peer] // see toldMembers
	lastRefusal atomic.Pointer[refusal]     // the last one

	mu        sync.Mutex // guards what follows
	progress  []string   // of a join
	joinStop  context.CancelFunc
	joinEnded chan struct{} // closed when the loop that joinStop ends has ended
}

// Part is who belongs to the mesh, and who leads it.
func (ms *Members) Part() part.Part {
	cl := ms.cl
	return part.Part{
		Name: "mesh",
		Ops: []api.Route{
			api.Init.Handle(ms.Init), api.Join.Handle(api.NoResult(ms.Join)), api.ProbeJoinAddress.Handle(ms.ProbeJoinAddress),
			api.Tokens.Handle(ms.Tokens), api.CreateToken.Handle(ms.CreateToken), api.RevokeToken.Handle(api.NoResult(ms.RevokeToken)),
			api.PendingNodes.Handle(ms.PendingNodes), api.ApproveJoin.Handle(api.NoResult(ms.Approve)),
			api.RejectJoin.Handle(api.NoResult(ms.Reject)),
			api.ChangeNode.HandleWithConfirmation(cl.d.Confirmations.ChangeNode, api.NoResult(ms.ChangeNode)),
			api.RevokeNode.HandleWithConfirmation(cl.d.Confirmations.RevokeNode, api.NoResult(ms.RevokeNode)),
			api.RemoveNode.HandleWithConfirmation(cl.d.Confirmations.RemoveNode, api.NoResult(ms.RemoveNode)),
			api.TransferMaster.Handle(api.NoResult(cl.Elections.Transfer)), api.Promote.HandleWithConfirmation(cl.d.Confirmations.Promote,
				cl.Elections.Promote),
			api.Follow.Handle(api.NoResult(cl.Elections.Follow)),
			api.DiscardedChanges.Handle(cl.Elections.DiscardedChanges),
			api.DismissDiscardedChanges.Handle(api.NoResult(cl.Elections.ClearDiscardedChanges)),
		},
		Services:   cl.Services(),
		Run:        []func(context.Context) error{ms.acceptJoins},
		Conditions: ms.joinRequestConditions,
	}
}

// configuredAddresses are where other nodes reach this one, as far as its configuration says. A node
// that joins tells no more: then the door notes where it saw the node come from.
func (ms *Members) configuredAddresses() []string {
	cl := ms.cl
	if len(cl.Config.Advertise) > 0 {
		return cl.Config.Advertise
	}
	if a, err := netip.ParseAddrPort(cl.Config.Listen.Mesh); err == nil && !a.Addr().IsUnspecified() {
		return []string{a.String()}
	}
	return nil
}

// advertisedAddresses are what the domain state is to have of this node, given what it has: the
// host name, which still leads here when the office has another address, and beside it the
// addresses where others saw this node. What an administrator has configured replaces them.
func (ms *Members) advertisedAddresses(have []string) []string {
	cl := ms.cl
	if len(cl.Config.Advertise) > 0 {
		return cl.Config.Advertise
	}
	addrs := ms.configuredAddresses()
	if len(addrs) == 0 {
		addrs = slices.DeleteFunc(slices.Clone(have), isName)
	}
	_, service, _ := net.SplitHostPort(cl.Config.Listen.Mesh)
	if port, _ := strconv.Atoi(service); port > 0 && strings.Contains(cl.Config.Host, ".") {
		addrs = slices.Insert(addrs, 0, net.JoinHostPort(cl.Config.Host, strconv.Itoa(port)))
	}
	return addrs
}

// isName reports whether an address, host:port, has to be looked up.
func isName(at string) bool {
	_, err := netip.ParseAddrPort(at)
	return err != nil
}

// dialAddresses are the addresses where a node may be: those that it has told, and its host name if
// they have none. The first release told no name by itself.
func dialAddresses(x *domain.Node) []string {
	if x.Host == "" || slices.ContainsFunc(x.Addresses, isName) {
		return x.Addresses
	}
	return append(slices.Clip(x.Addresses), net.JoinHostPort(x.Host, join.DefaultPort))
}

// Init implements api.Init. It creates a new mesh with this node as its first member.
func (ms *Members) Init(ctx context.Context, r apitypes.InitRequest) (apitypes.InitResult, error) {
	cl := ms.cl
	if err := cl.Lifecycle.CheckStarted(); err != nil {
		return apitypes.InitResult{}, err
	}
	// One that serves and is no member yet began to found a mesh and failed.
	if phase := *cl.Peers.Phase.Load(); phase != mesh.Fresh && (phase != mesh.Serving || cl.Record.Get().Member) {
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
	settings, err := cl.d.FirstSettings(r)
	if err != nil {
		return apitypes.InitResult{}, err
	}
	shown, err := checkOfficeName(r.DisplayName)
	if err != nil {
		return apitypes.InitResult{}, err
	}
	verifier, err := cl.d.Accounts.HashPassword(r.AdminPassword, address)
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
	certificate, secret, err := cl.d.Certificates.Found(r.Domain, networks)
	if err != nil {
		return apitypes.InitResult{}, err
	}
	ring, to, user := cl.Keyring(), cl.Key.SealKey(), identity.NewID()
	key, err := domain.NewCandidateKey(ring, to)
	if err != nil {
		return apitypes.InitResult{}, err
	}
	var mailPassword *domain.Sealed
	if r.MailPassword != "" {
		v, err := cl.d.Accounts.HashPassword(r.MailPassword, address)
		if err == nil {
			mailPassword, err = domain.SealVerifier(ring, user, v, cl.id(), to, key)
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
			ID: cl.id(), Name: cl.Config.Name, Host: cl.Config.Host, Key: cl.Key.Hash(), Addresses: ms.advertisedAddresses(nil),
			Voter: true, Priority: 100, Version: cl.version, Level: domain.Level, Seal: to,
		},
		Domain: domain.Domain{ID: identity.NewID(), Name: r.Domain},
		Admin:  first,
		User: domain.User{ID: user, Mailbox: mesh.MailboxID(identity.NewID()), Address: address, Home: cl.id(), Verifier: mailPassword,
			Attributes: accounts.AdminLinkAttributes(first.ID, 0)},
		MeshName: r.Domain, Client: cmp.Or(r.ClientName, "mail."+r.Domain), Key: *key, Authority: authority,
	}
	if err := ms.checkFounding(found); err != nil {
		return apitypes.InitResult{}, err
	}
	if found.Lineage, err = ms.BootstrapElection(ctx); err != nil {
		return apitypes.InitResult{}, err
	}
	result, err := cl.Propose(ctx, found)
	if err != nil && result.Code != domain.Founded {
		return apitypes.InitResult{}, err
	}
	if err := cl.Record.Update(func(r2 *record.Record) { r2.Member, r2.Domain = true, cl.state.LocalDomains()[0].Name }); err != nil {
		return apitypes.InitResult{}, err
	}
	if err != nil { // an earlier init was cut off at its very end: what it founded holds
		return apitypes.InitResult{}, err
	}
	settings[domain.OfficeNameKey+strings.ToLower(cl.Config.Name)] = shown
	s := &domain.SetSettings{Values: settings}
	if u, ok := cl.state.Login(r.Postmaster); ok {
		s.Postmaster = &u.ID
	}
	if r.TimeZone != "" || r.AdminsFrom != "" || r.Language != "" || shown != "" || s.Postmaster != nil {
		if _, err := cl.Propose(ctx, s); err != nil {
			return apitypes.InitResult{}, err
		}
	}
	// The mesh is founded whatever becomes of the certificate: a condition says
	// what clients will not like, such as a host name outside the domain.
	if err := cl.d.Certificates.Renew(ctx, noneToAsk); err != nil {
		cl.Log.Warn("could not issue the certificate for mail clients", "err", err)
	}
	cl.Log.Info("mesh created", "domain", r.Domain)
	return apitypes.InitResult{Node: cl.Config.Name, Host: cl.Config.Host, Domain: r.Domain, Admin: first.Name, User: address,
		ClientName: cl.state.Settings().ClientName, CA: string(cl.state.Authority())}, nil
}

// checkFounding says what the master would refuse, before anything is made that a
// second try would stumble over.
func (ms *Members) checkFounding(found *domain.Found) error {
	c, m := domain.Command{ID: identity.NewID(), Body: found}, domain.NewMachine()
	b, err := m.Prepare(c.Encode(), ms.cl.id(), ms.cl.Now())
	if err != nil {
		return refused(err)
	}
	r, err := m.ApplyResult(1, 1, b)
	if err != nil {
		return err
	}
	return refused(r.Err())
}

// BootstrapElection lets this node take part in the election, alone, and returns the
// lineage of the new mesh: perhaps one that an earlier init had begun.
func (ms *Members) BootstrapElection(ctx context.Context) (mesh.ID, error) {
	cl := ms.cl
	ms.clearJoinAlerts()
	cl.Elections.becomeMember()
	for {
		changed := cl.Lifecycle.Changes.Wait()
		if cl.Elections.Election() != nil {
			break
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return mesh.ID{}, context.Cause(ctx)
		}
	}
	e := cl.Elections.Election()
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
func (ms *Members) Join(ctx context.Context, r apitypes.JoinRequest) error {
	cl := ms.cl
	if err := cl.Lifecycle.CheckStarted(); err != nil {
		return err
	}
	phase := *cl.Peers.Phase.Load()
	revoked := cl.Peers.IsRevoked()
	in := IntentOf(r)
	if in.Target == "" {
		return ErrNoJoinTarget
	}
	if phase == mesh.Serving && !revoked && cl.Record.Get().Member && !strings.HasPrefix(strings.ToUpper(in.Target), "PH1") {
		return ms.refreshMembers(ctx, in)
	}
	if phase != mesh.Fresh && phase != mesh.Joining && !revoked {
		return apitypes.Errorf(apitypes.Conflict, "mesh.member", "This office already belongs to a company (state: %s).", phase)
	}
	if in.Admin != "" && in.VerificationCode == "" {
		return ErrNoJoinCode
	}
	if strings.HasPrefix(strings.ToUpper(in.Target), "PH1") {
		if _, err := identity.ParseToken(in.Target); err != nil {
			return &apitypes.Error{Kind: apitypes.Usage, Code: "join.token", Text: apitypes.FormatSentence(err.Error()),
				NextStep: "Ask an administrator to create a new token: posthouse token add."}
		}
	}
	kept := in
	kept.Password = ""
	if in.Admin != "" {
		kept = join.Intent{} // without the password it could not go on after a restart
	}
	ms.ClearProgress()
	if err := cl.Record.Update(func(rec *record.Record) {
		rec.Intent = kept
		if revoked {
			rec.Member, rec.Rejoining, rec.Peers = false, true, nil
		}
	}); err != nil {
		return err
	}
	if revoked {
		ms.ReportProgress("this office was revoked; it restarts with a new key and keeps its mail")
		cl.Peers.SetPhase(mesh.Joining)
		cl.d.Restart(in)
		return nil
	}
	cl.Peers.SetPhase(mesh.Joining)
	ms.StartJoin(in)
	return nil
}

var (
	ErrNoJoinTarget = apitypes.Errorf(apitypes.Usage, "join.target", "Enter a join token or a host name such as mail.company.com.")
	ErrNoJoinCode   = apitypes.Errorf(apitypes.Usage, "join.code",
		"Enter the code from the other office's status page. The code ensures that you are signing in to that office and not to an impostor.")
)

// IntentOf returns the join parameters of a request.
func IntentOf(r apitypes.JoinRequest) join.Intent {
	target, at := join.ParseCommand(r.Target)
	return join.Intent{Target: target, JoinAddresses: cmp.Or(r.At, at), Admin: r.Admin, Password: r.Password, VerificationCode: r.Code,
		BranchOnly: r.BranchOnly, DisplayName: r.DisplayName}
}

// ClearProgress forgets the steps of an earlier join.
func (ms *Members) ClearProgress() {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	ms.progress = nil
}

// ProbeJoinAddress returns the join address and verification code of the node that responds at the
// given name. It implements api.ProbeJoinAddress.
func (ms *Members) ProbeJoinAddress(ctx context.Context, at string) (apitypes.JoinEndpoint, error) {
	if err := ms.cl.Lifecycle.CheckStarted(); err != nil {
		return apitypes.JoinEndpoint{}, err
	}
	addr, code, err := ms.NewJoiner(join.Intent{}).Probe(ctx, at)
	var f *join.Failure
	if errors.As(err, &f) {
		return apitypes.JoinEndpoint{}, &apitypes.Error{Kind: apitypes.Unavailable, Code: f.Code, Text: f.Text, NextStep: f.NextStep}
	}
	return apitypes.JoinEndpoint{Address: addr, Code: code}, err
}

// StartJoin runs the join loop for an intent, instead of an earlier one.
func (ms *Members) StartJoin(in join.Intent) {
	ms.clearJoinAlerts()
	ctx, cancel := context.WithCancel(context.Background())
	ms.mu.Lock()
	if ms.joinStop != nil {
		ms.joinStop()
	}
	ended := make(chan struct{})
	ms.joinStop, ms.joinEnded = cancel, ended
	ms.progress = nil
	ms.mu.Unlock()
	ms.cl.Lifecycle.Running.Go("join", func(g context.Context) error {
		defer close(ended)
		stop := context.AfterFunc(g, cancel)
		defer stop()
		defer cancel()
		ms.join(ctx, in)
		return nil
	})
}

// clearJoinAlerts forgets why an earlier try to join failed.
func (ms *Members) clearJoinAlerts() {
	for _, c := range ms.cl.Alerts.Conditions() {
		if c.Subject == "join" {
			ms.cl.Alerts.Clear(c.Name, c.Subject)
		}
	}
}

func (ms *Members) NewJoiner(in join.Intent) *join.Joiner {
	cl := ms.cl
	return &join.Joiner{
		Key: cl.Key,
		NewRequest: func() join.Request {
			return join.Request{Node: cl.id(), Name: cl.Config.Name, Host: cl.Config.Host, Addresses: ms.configuredAddresses(),
				SoftwareVersion: cl.version,
				CommandLevel:    domain.Level, SealKey: cl.Key.SealKey(), BranchOnly: in.BranchOnly, DisplayName: in.DisplayName}
		},
		Now:       cl.Now,
		LookupSRV: ms.lookUpSRV, LookupHost: cl.Env.SearchResolver.LookupHost, Dial: ms.dialJoin,
		OnProgress: func(string) {}, OnFailure: func(*join.Failure) {},
		SaveAddresses: func(name string, addrs []string) {
			cl.Record.Update(func(r *record.Record) { r.JoinAddresses = map[string][]string{name: addrs} })
		},
		LoadAddresses: func(name string) []string { return cl.Record.Get().JoinAddresses[name] },
	}
}

func (ms *Members) join(ctx context.Context, in join.Intent) {
	cl := ms.cl
	j := ms.NewJoiner(in)
	j.OnProgress, j.NeedsMerge = ms.ReportProgress, cl.d.IsArriving()
	j.OnFailure = func(f *join.Failure) {
		cl.Alerts.Set(alerts.Condition{Name: f.Code, Subject: "join", Severity: alerts.SeverityCritical,
			Text:     "This office has not joined yet: " + f.Text,
			NextStep: f.NextStep})
		ms.ReportProgress(f.Error())
		for _, c := range cl.Alerts.Conditions() {
			if c.Subject == "join" && c.Name != f.Code {
				cl.Alerts.Clear(c.Name, c.Subject)
			}
		}
	}
	a, err := j.Run(ctx, in)
	var f *join.Failure
	if errors.As(err, &f) {
		cl.Peers.SetPhase(mesh.Fresh) // a person has to ask for it anew
	}
	if err != nil {
		return
	}
	err = cl.Record.Update(func(r *record.Record) {
		r.Member, r.Node, r.Intent, r.Peers, r.Domain = true, a.Node, join.Intent{}, a.Peers, a.Domain
	})
	if err != nil {
		ms.ReportProgress(apitypes.FormatSentence(err.Error()))
		return
	}
	ms.clearJoinAlerts()
	if a.Node != cl.id() {
		// Its key was admitted before, and its record was lost since.
		cl.Lifecycle.Running.Fail(fmt.Errorf("the mesh has this key registered to node %s; a restart with that node ID is required", a.Node))
		return
	}
	cl.Peers.setPeers(nil)
	cl.Elections.becomeMember()
}

// JoinProgress is what is to be said of a join.
func (ms *Members) JoinProgress() []string {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	return slices.Clone(ms.progress)
}

// ReportProgress adds a line to what command, log and page show of a join; the same
// line is not said twice.
func (ms *Members) ReportProgress(line string) {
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
		ms.cl.logger("join").Info(line)
		ms.cl.Lifecycle.Changes.Send()
	}
}

func (ms *Members) lookUpSRV(ctx context.Context, name string) ([]string, error) {
	_, srvs, err := ms.cl.Env.SearchResolver.LookupSRV(ctx, "posthouse", "udp", name)
	if err != nil {
		return nil, err
	}
	var out []string
	for _, s := range srvs {
		out = append(out, net.JoinHostPort(strings.TrimSuffix(s.Target, "."), fmt.Sprint(s.Port)))
	}
	return out, nil
}

func (ms *Members) dialJoin(ctx context.Context, addr string, expect func(mesh.KeyHash) error) (*join.Session, error) {
	a, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, fmt.Errorf("address %q: %w", addr, err)
	}
	c, err := ms.cl.Link.DialJoin(ctx, a, expect)
	if err != nil {
		return nil, err
	}
	return &join.Session{Conn: c, SetDeadline: c.SetDeadline, PeerKey: c.Key, Exporter: c.Exporter}, nil
}

// acceptJoins lets other nodes in while this one is a member.
func (ms *Members) acceptJoins(ctx context.Context) error {
	cl := ms.cl
	if !cl.Elections.WaitUntilFounded(ctx) {
		return nil
	}
	l, err := cl.Link.ListenJoin()
	if err != nil {
		return err
	}
	defer l.Close()
	d := &join.Server{Key: cl.Key, Name: cl.Config.Name, SoftwareVersion: cl.version, Now: cl.Now,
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
		RecordFailure: func(name string, from netip.Addr) time.Duration {
			return cl.d.RecordAdminFailure(from, name, time.Now())
		},
		DecoySecret: func() []byte {
			secret, err := cl.state.AuthoritySecret()
			if err != nil {
				cl.logger("join").Error("could not read the master candidates' secret", "err", err)
			}
			return secret
		},
		Admit: func(ctx context.Context, key mesh.KeyHash, q *join.Request, from netip.AddrPort, token mesh.ID, actor string) join.Verdict {
			v := ms.admit(ctx, key, q, from, token, actor)
			if x, ok := cl.state.Node(v.Node); ok && q.DisplayName != "" && cl.state.OfficeCalled(x.Name) == x.Name {
				if err := ms.setDisplayName(ctx, x.Name, q.DisplayName); err != nil {
					cl.logger("join").Info("could not set the display name requested by a new office", "name", x.Name, "err", err)
				}
			}
			return v
		},
		FillResponse: ms.fillResponse,
		Company:      cl.identifyCompany, Merge: cl.d.Merges.HandleOffer,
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
				cl.logger("join").Info("a node did not complete its join", "from", c.Addr.String(), "err", err)
			}
			return nil
		})
	}
}

// redirectHosts names the hosts of the candidates; "" when this node is one.
func (ms *Members) redirectHosts() string {
	if ms.cl.state.CanOpenAll() {
		return ""
	}
	var hosts []string
	for _, x := range ms.cl.state.Members() {
		if x.Candidate() {
			hosts = append(hosts, x.Host)
		}
	}
	return strings.Join(hosts, " or ")
}

// enoughCandidates is how many offices may become candidates by themselves: with
// three, one may fail, and each more is another machine worth stealing.
const enoughCandidates = 3

// NeedsCandidates says whether the next office is to be a candidate unless somebody
// has said otherwise.
func (ms *Members) NeedsCandidates() bool {
	have := 0
	for _, x := range ms.cl.state.Members() {
		if x.Candidate() {
			have++
		}
	}
	return have < enoughCandidates
}

// admit proposes what a joining node asks for.
func (ms *Members) admit(ctx context.Context, key mesh.KeyHash, q *join.Request, from netip.AddrPort, token mesh.ID,
	actor string) join.Verdict {
	addrs := q.Addresses
	if len(addrs) == 0 {
		addrs = []string{from.String()}
	}
	admission := &domain.AdmitNode{ID: q.Node, Name: q.Name, Host: q.Host, Key: key, Addresses: addrs, Voter: !q.BranchOnly,
		Version: q.SoftwareVersion,
		Level:   q.CommandLevel, Token: token, Seal: q.SealKey}
	merging, approver := ms.cl.d.Merges.Admission(key, q, addrs)
	switch needsApproval, refusal := ms.cl.d.CheckJoin(key, q, actor, from.Addr().Unmap()); {
	case refusal != nil:
		return *refusal
	case merging != nil:
		admission, actor = merging, approver
	case !token.IsZero(): // the token says what the node will be
		actor = "join token of " + ms.cl.Config.Name
	case actor == "", needsApproval:
		return ms.requestApproval(ctx, key, q, addrs, from.Addr())
	default:
		admission.Voter = !q.BranchOnly && ms.NeedsCandidates()
	}
	r, err := ms.cl.ProposeAs(ctx, actor, admission)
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
	v := join.Verdict{Code: "join.refused", Text: apitypes.FormatSentence(err.Error())}
	switch r.Code {
	case domain.TokenUnknown, domain.TokenExpired, domain.TokenUsed, domain.TokenRevoked, domain.TokenName:
		v.Code = "join.token"
	case domain.NameTaken:
		v.Code = "join.name-taken"
	}
	return v
}

// rejectionPause is how long a node that was refused has to wait before its next
// application.
const rejectionPause = time.Hour

// requestApproval is the door without a token: an application that an admin decides.
func (ms *Members) requestApproval(ctx context.Context, key mesh.KeyHash, q *join.Request, addrs []string, from netip.Addr) join.Verdict {
	cl := ms.cl
	if x, ok := cl.state.NodeByKey(key); ok {
		return join.Verdict{Code: "admitted", Node: x.ID}
	}
	code := identity.ComparisonCode(key, cl.Key.Hash())
	waits := join.Verdict{Code: "join.pending", Text: "The office is waiting for an administrator's approval."}
	for _, p := range cl.state.Applications() { // the newest first
		if p.Key != key {
			continue
		}
		switch p.StateAt(domain.TimeOf(cl.Now())) {
		case domain.PendingOpen:
			if p.Code == code {
				return waits
			}
		case domain.PendingRefused:
			if cl.Now().Sub(p.Decided.Std()) < rejectionPause {
				return join.Verdict{Code: "join.refused",
					Text: "An administrator rejected this office's join request. The office can send a new request after one hour."}
			}
		}
		break
	}
	r, err := cl.ProposeAs(ctx, "posthouse on "+cl.Config.Name,
		&domain.AskAdmission{ID: identity.NewID(), Node: q.Node, Key: key, Name: q.Name,
			Host: q.Host, Addresses: addrs, Code: code, Seal: q.SealKey, Plain: q.BranchOnly, From: passwords.ClientNetwork(from).String()})
	if err != nil {
		return verdict(r, err)
	}
	return waits
}

// fillResponse tells an admitted node what it needs until it has the domain state.
func (ms *Members) fillResponse(a *join.Response) {
	cl := ms.cl
	for _, x := range cl.state.Members() {
		a.Peers = append(a.Peers, join.Peer{ID: x.ID, Key: x.Key, Name: x.Name, Addresses: dialAddresses(x), Candidate: x.Candidate()})
	}
	for _, count := range cl.d.Accounts.UserCounts() {
		a.UserCount += count
	}
	if ds := cl.state.LocalDomains(); len(ds) > 0 {
		a.Domain = ds[0].Name
	}
}

// CancelJoin ends the attempts to join, and forgets the intent.
func (ms *Members) CancelJoin() error {
	cl := ms.cl
	if err := cl.Lifecycle.CheckStarted(); err != nil {
		return err
	}
	ms.mu.Lock()
	stop, ended := ms.joinStop, ms.joinEnded
	ms.mu.Unlock()
	if stop != nil {
		stop()
		<-ended
	}
	if cl.Record.Get().Member {
		return nil // it was admitted in the last moment
	}
	ms.clearJoinAlerts()
	if err := cl.Record.Update(func(r *record.Record) { r.Intent = join.Intent{} }); err != nil {
		return err
	}
	cl.Peers.SetPhase(mesh.Fresh)
	return nil
}

// identifyCompany implements join.Server.Company. The company must be founded.
func (cl *Cluster) identifyCompany() join.Company {
	return join.Company{ID: cl.state.Lineages()[0].ID, Domain: cl.state.LocalDomains()[0].Name}
}

// pointToMerge replaces the error for an unknown join request if word names a server that brings users.
func (cl *Cluster) pointToMerge(ctx context.Context, word string, unknown error) error {
	found, err := cl.d.Merges.Find(ctx, word)
	if err != nil {
		return unknown
	}
	return &apitypes.Error{Kind: apitypes.Conflict, Code: "pending.merge",
		Text:     fmt.Sprintf("%s has requested to join the company and bring its existing users.", found.Name),
		NextStep: fmt.Sprintf("Review the list of users: posthouse merge show %s.", found.Name)}
}
