package membership

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/cluster/merge"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
	"posthouse/appliance/monitor/alerts"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// Tokens implements api.Tokens. It lists all join tokens, without their secrets.
func (ms *Members) Tokens(context.Context) ([]apitypes.Token, error) {
	cl := ms.cl
	out := []apitypes.Token{}
	for _, t := range cl.state.Tokens() {
		x := apitypes.Token{ID: t.ID.String(), Reusable: t.Reusable, Name: t.Name, Candidate: !t.Plain, Expires: t.Expires.Std(), State: "open"}
		var used []string
		for _, id := range t.UsedBy {
			used = append(used, cl.state.NodeName(id))
		}
		x.UsedBy = strings.Join(used, ", ")
		switch {
		case t.Revoked != 0:
			x.State = "revoked"
		case len(used) > 0 && !t.Reusable:
			x.State = "used"
		case cl.Now().After(t.Expires.Std()):
			x.State = "expired"
		}
		out = append(out, x)
	}
	return out, nil
}

// CreateToken implements api.CreateToken. It creates a token that lets a new office join the mesh.
// The token contains the key hashes of the offices that the new office will trust: this node and the
// offices with the highest priority to become the master, which are the most likely to be online.
func (ms *Members) CreateToken(ctx context.Context, r apitypes.TokenRequest) (apitypes.Token, error) {
	cl := ms.cl
	if r.Hours == 0 {
		r.Hours = 24
	}
	if r.Hours < 0 || r.Hours > 24*30 {
		return apitypes.Token{}, apitypes.Errorf(apitypes.Usage, "token.hours", "A token must be valid for 1 to 720 hours.")
	}
	if r.Candidate && r.BranchOnly {
		return apitypes.Token{}, apitypes.Errorf(apitypes.Usage, "token.role", "An office cannot be both a master candidate and branch-only.")
	}
	candidate := r.Candidate || !r.BranchOnly && ms.NeedsCandidates()
	members := cl.state.Members()
	slices.SortStableFunc(members, func(a, b *domain.Node) int { return b.Priority - a.Priority })
	members = slices.DeleteFunc(members, func(x *domain.Node) bool { return x.ID == cl.id() || !x.Voter })
	members = members[:min(len(members), identity.MaxPins-1)]
	keys := []mesh.KeyHash{cl.Key.Hash()}
	for _, x := range members {
		keys = append(keys, x.Key)
	}
	t, err := identity.NewToken(cl.Env.Random, keys)
	if err != nil {
		return apitypes.Token{}, err
	}
	c := &domain.CreateToken{ID: identity.NewID(), Public: t.PublicKey(), Lifetime: int64(r.Hours) * 3600_000, Reusable: r.Reusable,
		Name: r.Name, Plain: !candidate}
	if _, err := cl.Propose(ctx, c); err != nil {
		return apitypes.Token{}, err
	}
	return apitypes.Token{ID: c.ID.String(), Secret: t.Encode(), At: ms.withAddress(ctx, cl.d.Reachability.BestJoinAddress(members)),
		Reusable: r.Reusable, Name: r.Name, Candidate: candidate,
		Expires: cl.Now().Add(time.Duration(r.Hours) * time.Hour), State: "open"}, nil
}

// publicLookupLimit is how long the DNS may take to say that it has a name.
const publicLookupLimit = 3 * time.Second

// withAddress adds an office's address to its host name where the DNS does not have the name yet:
// "hq.company.com,203.0.113.7". A new office then knows both.
func (ms *Members) withAddress(ctx context.Context, at string) string {
	cl := ms.cl
	host, port, err := net.SplitHostPort(at)
	if err != nil {
		host, port = at, join.DefaultPort
	}
	i := slices.IndexFunc(cl.state.Members(), func(x *domain.Node) bool { return x.Host == host })
	if i < 0 {
		return at
	}
	ctx, cancel := context.WithTimeout(ctx, publicLookupLimit)
	defer cancel()
	if _, err := cl.Env.PublicResolver.LookupHost(ctx, host); err == nil {
		return at
	}
	x := cl.state.Members()[i]
	if seen := slices.DeleteFunc(slices.Clone(x.Addresses), isName); len(seen) > 0 { // by other offices
		return at + "," + strings.TrimSuffix(seen[0], ":"+join.DefaultPort)
	}
	address, err := cl.d.LocalAddress(cl.Config.Listen.Mesh)
	switch {
	case err != nil || x.ID != cl.id():
		return at
	case port == join.DefaultPort:
		return at + "," + address.String()
	}
	return at + "," + net.JoinHostPort(address.String(), port)
}

// JoinAddress is where other nodes join at this one: the host name, and the port
// unless it is the usual one.
func (ms *Members) JoinAddress() string {
	cl := ms.cl
	at := cl.Config.Host
	if _, port, err := net.SplitHostPort(cl.Config.Listen.Mesh); err == nil {
		at = net.JoinHostPort(at, port)
	}
	if len(cl.Config.Advertise) > 0 {
		at = cl.Config.Advertise[0]
	}
	return strings.TrimSuffix(at, ":"+join.DefaultPort)
}

// findByID finds the one thing that word names: by the whole id or its beginning, or as
// also says.
func findByID[T any](word, what, list string, all []T, id func(T) string, also func(T) bool) (found T, err error) {
	matches := 0
	for _, x := range all {
		if word != "" && strings.HasPrefix(id(x), strings.ToLower(word)) || also != nil && also(x) {
			found = x
			matches++
		}
	}
	switch matches {
	case 0:
		return found, apitypes.Errorf(apitypes.NotFound, "id.unknown", "There is no %s %q; see posthouse %s.", what, word, list)
	case 1:
		return found, nil
	}
	return found, apitypes.Errorf(apitypes.Usage, "id.several", "%q matches %d %ss. Enter more of the ID; see posthouse %s.", word,
		matches, what, list)
}

// RevokeToken revokes a join token, given its ID or a unique prefix of the ID. It implements
// api.RevokeToken.
func (ms *Members) RevokeToken(ctx context.Context, id string) error {
	t, err := findByID(id, "token", "token list", ms.cl.state.Tokens(), func(t *domain.Token) string { return t.ID.String() }, nil)
	if err != nil {
		return err
	}
	_, err = ms.cl.Propose(ctx, &domain.RevokeToken{ID: t.ID})
	return err
}

// PendingNodes implements api.PendingNodes. It lists the join requests that await approval.
func (ms *Members) PendingNodes(context.Context) ([]apitypes.PendingJoin, error) {
	out := []apitypes.PendingJoin{}
	for _, p := range ms.openRequests() {
		x := apitypes.PendingJoin{ID: p.ID.String(), Name: p.Name, Host: p.Host, From: p.From, Code: p.Code, Since: p.Asked.Std(),
			State: "pending"}
		if old, ok := ms.cl.state.NodeByName(p.Name); ok {
			x.NameConflict = fmt.Sprintf("An office named %s already exists. If the new office replaces it, revoke the existing one first.",
				old.Name)
		}
		out = append(out, x)
	}
	return out, nil
}

// joinRequestConditions is the condition that nodes ask to join.
func (ms *Members) joinRequestConditions(_ time.Time, add func(alerts.Condition)) {
	switch ps := ms.openRequests(); {
	case len(ps) > 3: // strangers can ask as often as they like
		add(alerts.Condition{Name: alerts.JoinRequested, Severity: alerts.SeverityNotice, Since: ps[len(ps)-1].Asked.Std(),
			Text: fmt.Sprintf("%d offices have requested to join.", len(ps)), NextStep: "Review the join requests: posthouse node pending."})
	default:
		for _, p := range ps {
			add(alerts.Condition{Name: alerts.JoinRequested, Subject: p.Name, Severity: alerts.SeverityNotice, Since: p.Asked.Std(),
				Text:     p.Name + " has requested to join.",
				NextStep: fmt.Sprintf("If the new office shows the code %s, approve the request: posthouse node approve %s.", p.Code, p.ID)})
		}
	}
}

func (ms *Members) openRequests() []*domain.Pending {
	now := domain.TimeOf(ms.cl.Now())
	return slices.DeleteFunc(ms.cl.state.Applications(), func(p *domain.Pending) bool {
		_, in := ms.cl.state.NodeByKey(p.Key) // by another way, such as a token
		return in || merge.IsMergeRequest(p) || p.StateAt(now) != domain.PendingOpen
	})
}

// findRequest finds an open one by the beginning of its id, the node's name or the
// code.
func (ms *Members) findRequest(word string) (*domain.Pending, error) {
	return findByID(word, "join request", "node pending", ms.openRequests(), func(p *domain.Pending) string { return p.ID.String() },
		func(p *domain.Pending) bool {
			return strings.EqualFold(p.Name, word) || identity.SameCode(word, p.Code)
		})
}

// Approve implements api.ApproveJoin. It approves a pending join request, which adds the requesting
// node to the mesh.
func (ms *Members) Approve(ctx context.Context, r apitypes.JoinApproval) error {
	p, err := ms.findRequest(r.ID)
	if err != nil {
		return ms.cl.pointToMerge(ctx, r.ID, err)
	}
	if p.Node == 0 || p.Seal.IsZero() {
		return apitypes.Errorf(apitypes.Conflict, "pending.old", "This join request does not identify its office. Send a new request from %s.",
			p.Name)
	}
	admission := &domain.AdmitNode{ID: p.Node, Name: p.Name, Host: p.Host, Key: p.Key, Addresses: p.Addresses, Voter: r.Candidate ||
		!p.Plain && ms.NeedsCandidates(), Level: 1, Pending: p.ID, Seal: p.Seal}
	_, err = ms.cl.Propose(ctx, admission)
	return err
}

// Reject implements api.RejectJoin. It rejects a node's pending request to join the mesh.
func (ms *Members) Reject(ctx context.Context, id string) error {
	p, err := ms.findRequest(id)
	if err != nil {
		return ms.cl.pointToMerge(ctx, id, err)
	}
	_, err = ms.cl.Propose(ctx, &domain.RefusePending{ID: p.ID})
	return err
}

// ChangeNode changes the settings of an office, or makes it the replacement for a revoked office.
// It implements api.ChangeNode.
func (ms *Members) ChangeNode(ctx context.Context, r apitypes.NodeChange) error {
	x, err := ms.cl.Company.NodeByName(r.Name)
	if err != nil {
		return err
	}
	if r.Candidate != nil && *r.Candidate && !x.Candidate() {
		if err := ms.cl.d.CheckCandidate(x.Name, x.Level); err != nil {
			return err
		}
	}
	if r.ClientName != nil {
		if err := ms.checkClientName(ctx, x, *r.ClientName); err != nil {
			return err
		}
	}
	if r.DisplayName != nil {
		if err := ms.setDisplayName(ctx, x.Name, *r.DisplayName); err != nil {
			return err
		}
	}
	if r.Outbound != nil {
		if err := ms.cl.d.Sending.SetOutbound(ctx, x, mesh.Outbound(*r.Outbound)); err != nil {
			return err
		}
	}
	if r.MX != nil {
		if err := ms.cl.d.Reachability.SetKeepsMX(ctx, x, *r.MX); err != nil {
			return err
		}
	} else {
		r.MX = r.Candidate // each candidate has an MX record
	}
	if r.Candidate != nil || r.MX != nil || r.Priority != nil || r.ClientName != nil {
		c := &domain.UpdateNode{Node: x.ID, Voter: r.Candidate, MX: r.MX, Priority: r.Priority, ClientName: r.ClientName}
		if _, err := ms.cl.Propose(ctx, c); err != nil {
			return err
		}
	}
	if r.Replaces != "" {
		return ms.replace(ctx, r.Replaces, x)
	}
	return nil
}

// setDisplayName sets what people call the office of a node, which may still be on its way.
func (ms *Members) setDisplayName(ctx context.Context, node, shown string) error {
	shown, err := checkOfficeName(shown)
	if err != nil {
		return err
	}
	if other, ok := ms.cl.state.NodeByName(shown); ok && !strings.EqualFold(other.Name, node) {
		return apitypes.Errorf(apitypes.Conflict, "node.shown", "The office %s already uses this name.", other.Name)
	}
	_, err = ms.cl.Propose(ctx, &domain.SetSettings{Values: map[string]string{domain.OfficeNameKey + strings.ToLower(node): shown}})
	return err
}

func checkOfficeName(shown string) (string, error) {
	shown = strings.Join(strings.Fields(shown), " ")
	if utf8.RuneCountInString(shown) > maxDisplayNameRunes || strings.ContainsFunc(shown, unicode.IsControl) {
		return "", apitypes.Errorf(apitypes.Usage, "node.shown", "An office name can have at most %d characters.", maxDisplayNameRunes)
	}
	return shown, nil
}

// maxDisplayNameRunes is how many letters people's name of an office can have, so that it fits into tables.
const maxDisplayNameRunes = 40

// checkClientName takes a name that leads to x alone, and that its certificate can have.
func (ms *Members) checkClientName(ctx context.Context, x *domain.Node, name string) error {
	state := ms.cl.state
	if name == "" || strings.EqualFold(name, x.Host) {
		return nil
	}
	if strings.EqualFold(name, state.Settings().ClientName) {
		return apitypes.Errorf(apitypes.Usage, "node.client-name",
			"%s is the shared host name, which users at the office %s get by default. To use this name, leave the value empty.", name, x.Name)
	}
	for _, o := range state.Members() {
		if o.ID != x.ID && (strings.EqualFold(name, o.Host) || strings.EqualFold(name, o.ClientName)) {
			return apitypes.Errorf(apitypes.Conflict, "node.client-name", "%s is already a host name of the office %s.", name, o.Name)
		}
	}
	if strings.EqualFold(name, x.ClientName) {
		return nil
	}
	return ms.cl.d.CheckClientName(ctx, name, x)
}

// replace gives the people of nodes that were lost, all of one name, their home
// at another node.
func (ms *Members) replace(ctx context.Context, lost string, by *domain.Node) error {
	cl := ms.cl
	found := false
	for _, old := range cl.state.Nodes() {
		if _, people := cl.state.UserCount(old.ID); old.Member() || people == 0 || !strings.EqualFold(old.Name, lost) {
			continue
		}
		found = true
		if err := cl.d.Failover.PrepareReplacement(ctx, old, by.ID); err != nil {
			return err
		}
		if _, err := cl.Propose(ctx, &domain.ReplaceNode{Old: old.ID, New: by.ID}); err != nil {
			return err
		}
	}
	if !found {
		return apitypes.Errorf(apitypes.NotFound, "node.nobody",
			"There is no revoked office named %s that hosted users. If the office is lost, revoke its access first.", lost)
	}
	return nil
}

// RevokeNode revokes an office's access: it first removes the node from the voters in master
// Elections and then revokes the node's key. It implements api.RevokeNode.
func (ms *Members) RevokeNode(ctx context.Context, name string) error {
	cl := ms.cl
	if err := cl.CheckCanAdminister(); err != nil {
		return err
	}
	x, err := cl.Company.NodeByName(name)
	if err != nil {
		return err
	}
	if e := cl.Elections.Election(); x.ID == cl.id() && e != nil && e.State().Master == x.ID {
		return apitypes.Errorf(apitypes.Conflict, "mesh.self",
			"%s is the master. Transfer the master role first (posthouse mesh transfer), then revoke this office's access from another office.",
			name)
	}
	if err := ms.withdraw(ctx, x); err != nil {
		return err
	}
	if _, err := cl.Propose(ctx, &domain.RevokeNode{Node: x.ID}); err != nil {
		return err
	}
	cl.d.Failover.OfficeRevoked(ctx, x.ID)
	return nil
}

// withdraw takes the lead from another node, if it has it, and its vote.
func (ms *Members) withdraw(ctx context.Context, x *domain.Node) error {
	el := ms.cl.Elections
	if e := el.Election(); e != nil && e.State().Master == x.ID {
		if err := el.onMaster(ctx, Call{Method: callTransfer, Node: ms.cl.id()}, func() error { return nil }); err != nil {
			return err
		}
		if !el.waitMaster(ctx, func(m mesh.NodeID) bool { return m != 0 && m != x.ID }) {
			return apitypes.Errorf(apitypes.Unavailable, "mesh.no-master", "The transfer of the master role timed out.")
		}
	}
	return el.onMaster(ctx, Call{Method: callWithdraw, Node: x.ID}, func() error { return el.Election().Withdraw(ctx, x.ID) })
}

// CheckCanAdminister returns nil on a node from which the company can be changed, and
// else the error that names such nodes.
func (cl *Cluster) CheckCanAdminister() error {
	x, known := cl.state.Node(cl.id())
	if !known || !x.Member() || x.Candidate() {
		return nil
	}
	return cl.Members.branchOnlyError()
}

func (ms *Members) branchOnlyError() error {
	var names []string
	for _, x := range ms.cl.state.Members() {
		if x.Candidate() {
			names = append(names, x.Name)
		}
	}
	return &apitypes.Error{Kind: apitypes.Denied, Code: "node.plain",
		Text: fmt.Sprintf("%s is a branch-only office: company-wide changes cannot be made here.", ms.cl.Config.Name),
		NextStep: fmt.Sprintf("Make the change at %s: open %s, or run the same command there.", strings.Join(names, " or "),
			strings.Join(ms.consoleURLs(), " or "))}
}

// consoleURLs are the addresses of the pages where administrators log in.
func (ms *Members) consoleURLs() (urls []string) {
	for _, x := range ms.cl.state.Members() {
		if at := ms.ConsoleURL(x); at != "" && x.Candidate() {
			urls = append(urls, at)
		}
	}
	return urls
}

// CandidateURL implements ui.Deps.CandidateURL: the master's pages, if there are any.
func (ms *Members) CandidateURL() (at string) {
	for _, x := range ms.cl.state.Members() {
		if p := ms.ConsoleURL(x); x.Candidate() && ms.cl.Peers.IsOnline(x.ID) && (at == "" || x.ID == ms.cl.Peers.View.Load().Master) {
			at = p
		}
	}
	return at
}

// BranchURL implements ui.Deps.BranchURL.
func (ms *Members) BranchURL(name string) string {
	for _, x := range ms.cl.state.Members() {
		if x.Name == name && !x.Candidate() {
			return ms.ConsoleURL(x)
		}
	}
	return ""
}

// BranchOnlyName implements ui.Deps.BranchOnlyName.
func (ms *Members) BranchOnlyName(id mesh.NodeID) string {
	if x, ok := ms.cl.state.Node(id); ok && !x.Candidate() {
		return x.Name
	}
	return ""
}

// ConsoleURL is the address of an office's pages, or "".
func (ms *Members) ConsoleURL(x *domain.Node) string {
	cl, port := ms.cl, ""
	if x.Host == "" {
		return ""
	}
	if _, p, ok := strings.Cut(cl.Config.Listen.HTTPS, ":"); ok && cl.Config.Listen.HTTPS != config.Off {
		if i := strings.LastIndexByte(p, ':'); i >= 0 { // an IPv6 address
			p = p[i+1:]
		}
		if p != "443" {
			port = ":" + p // offices of one company mostly use the same
		}
	}
	return "https://" + x.Host + port + "/"
}
