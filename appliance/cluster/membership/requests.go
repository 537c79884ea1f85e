package membership

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/cluster/diskrules"
	"posthouse/appliance/cluster/join"
	"posthouse/appliance/cluster/merge"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/passwords"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// rejectionPause is how long a rejected node must wait before its next join request.
const rejectionPause = time.Hour

// requestApproval handles a node without credentials by storing a join request for an administrator to decide.
func (ms *Members) requestApproval(ctx context.Context, c join.Caller, addrs []string, isAnnounced bool) join.Verdict {
	cl, key, q := ms.cl, c.Key, c.Request
	if x, ok := cl.state.NodeByKey(key); ok {
		return join.Verdict{Code: "admitted", Node: x.ID}
	}
	code := ms.codes.Get(key, cl.Key.Hash())
	waits := join.Verdict{Code: "join.pending", Text: "The office is waiting for an administrator's approval.", IsAnnounced: isAnnounced}
	_, waits.IsNameTaken = ms.findNamesake(q.Name, q.Host) // the request is stored anyway, because the node may replace that office
	open, isOpen := cl.state.OpenRequest(key, domain.TimeOf(cl.Now()))
	// A candidate of 1.6 needs the level for an approval once the company is finalized, and a master of 1.6 drops it until then.
	lacksLevel := isOpen && open.Level != q.CommandLevel && cl.state.IsFinalized()
	switch {
	case isOpen && !ms.hasNames(open, q) && !merge.IsMergeRequest(open):
		if refusal := ms.withdrawRequest(ctx, open); refusal != nil {
			return *refusal
		}
	case isOpen && open.Code == code && !lacksLevel:
		return waits
	case !isOpen && ms.isPaused(key, q):
		return join.Verdict{Code: "join.refused",
			Text: "An administrator rejected this office's join request. The office can send a new request after one hour."}
	}
	r, err := cl.ProposeAs(ctx, cl.actor(), &domain.AskAdmission{ID: identity.NewID(), Node: q.Node, Key: key, Name: q.Name,
		Host: q.Host, Addresses: addrs, Code: code, Seal: q.SealKey, Plain: q.BranchOnly, Level: q.CommandLevel,
		From: passwords.ClientNetwork(c.From.Addr()).String()})
	isCrowdedOut := isAnnounced && r.Code == domain.Limit // its code can be confirmed without a stored request
	if err != nil && !isCrowdedOut {
		return verdict(r, err)
	}
	return waits
}

// isPaused reports whether the node's latest request had the names of q and was rejected within rejectionPause.
func (ms *Members) isPaused(key mesh.KeyHash, q *join.Request) bool {
	for _, p := range ms.cl.state.JoinRequests() { // newest first
		if p.Key == key {
			return p.State == domain.PendingRefused && ms.hasNames(p, q) && ms.cl.Now().Sub(p.Decided.Std()) < rejectionPause
		}
	}
	return false
}

// PendingNodes implements api.PendingNodes. It lists the join requests that await approval.
func (ms *Members) PendingNodes(context.Context) ([]apitypes.PendingJoin, error) {
	out := []apitypes.PendingJoin{}
	for _, p := range ms.openRequests() {
		x := apitypes.PendingJoin{ID: p.ID.String(), Name: p.Name, Host: p.Host, From: p.From, Code: p.Code, Since: p.Asked.Std(),
			State: "pending", AnnouncementNote: ms.cl.d.Announcements.Explain(p)}
		if old, ok := ms.findNamesake(p.Name, p.Host); ok {
			x.NameConflict = fmt.Sprintf("The office %s has the same host name. If the new office replaces it, revoke the existing one first.",
				old.Name)
		}
		if old, ok := ms.cl.state.NodeByName(p.Name); ok {
			x.NameConflict = fmt.Sprintf("An office named %s already exists. If the new office replaces it, revoke the existing one first.",
				old.Name)
			if former, ok := ms.cl.state.Node(p.Node); ok && !former.Member() {
				x.NameConflict = fmt.Sprintf("The office %s has replaced this machine. To hand over its mail, it must join under another name.",
					old.Name)
			}
		}
		out = append(out, x)
	}
	return out, nil
}

// joinRequestConditions reports the open join requests.
func (ms *Members) joinRequestConditions(_ time.Time, add func(alerts.Condition)) {
	switch ps := ms.openRequests(); {
	case len(ps) > 3: // anyone can send requests, so limit the notices
		add(alerts.Noticef(alerts.JoinRequested, "", "%d offices have requested to join.", len(ps)).
			WithNext("Review the join requests: posthouse office pending.").WithSince(ps[len(ps)-1].Asked.Std()))
	default:
		for _, p := range ps {
			c := alerts.Noticef(alerts.JoinRequested, p.Name, "%s has requested to join.", p.Name).
				WithNext("Ask the new office for its code, and approve the request with it: posthouse office approve CODE.").
				WithSince(p.Asked.Std())
			if old, ok := ms.findNamesake(p.Name, p.Host); ok {
				c = c.WithNext("Its name or host name is taken. Choose another one at the new office, "+
					"or first revoke the office %s if it is being replaced.", old.Name)
			}
			add(c)
		}
	}
}

func (ms *Members) openRequests() []*domain.Pending {
	now := domain.TimeOf(ms.cl.Now())
	return slices.DeleteFunc(ms.cl.state.JoinRequests(), func(p *domain.Pending) bool {
		_, in := ms.cl.state.NodeByKey(p.Key) // admitted in another way, such as by a token
		return in || merge.IsMergeRequest(p) || p.StateAt(now) != domain.PendingOpen
	})
}

// findRequest returns an open join request, given a prefix of its ID, the node's name or the comparison code.
func (ms *Members) findRequest(word string) (*domain.Pending, error) {
	return findByID(word, "join request", "office pending", ms.openRequests(), func(p *domain.Pending) string { return p.ID.String() },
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
	level := cmp.Or(p.Level, domain.MinLevel) // the node reports its level once it is a member
	if err := domain.CheckJoinLevel(p.Name, level); err != nil {
		return apitypes.Errorf(apitypes.Conflict, "pending.version", "%v", apitypes.FormatSentence(err.Error()))
	}
	if r.Candidate && p.Plain {
		return apitypes.ErrJoinsBranchOnly(p.Name)
	}
	if err := diskrules.CheckCandidate(ms.cl.state, level); err != nil && r.Candidate {
		return err
	}
	admission := &domain.AdmitNode{ID: p.Node, Name: p.Name, Host: p.Host, Key: p.Key, Addresses: p.Addresses, Voter: r.Candidate,
		Level: level, Pending: p.ID, Seal: p.Seal}
	ms.preferRelay(admission)
	if _, err := ms.cl.Propose(ctx, admission); err != nil {
		return err
	}

	ms.cl.d.Announcements.Finish(ctx, p.Name)
	return nil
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

// pointToMerge replaces the error for an unknown join request if word names a server that brings users.
func (cl *Cluster) pointToMerge(ctx context.Context, word string, unknown error) error {
	found, err := cl.d.Merges.Find(ctx, word)
	if err != nil {
		return unknown
	}
	return apitypes.Errorf(apitypes.Conflict, "pending.merge", "%s has requested to join the company and bring its existing users.",
		found.Name).
		WithNext("Review the list of users: posthouse merge show %s.", found.Name)
}
