package membership

import (
	"context"
	"errors"
	"slices"
	"time"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/monitor/alerts"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// An office that was away may come back to a master that joined meanwhile. Its copy
// of the domain state does not have that node's key, so it refuses the node, and the
// changes that would admit the key come from the master alone. A person decides: the
// condition mesh.behind says what to type, and Join then asks a candidate that this
// office knows for the list of members.

// refusalLifetime is how long a refused key counts for the condition: a master that is
// refused tries again at least every minute.
const refusalLifetime = 3 * time.Minute

// refusal is a key that the link refused, since this node did not know it.
type refusal struct {
	key mesh.KeyHash
	at  time.Time
}

// keyRefused hears from the link that it refused a key which it does not know.
func (ms *Members) keyRefused(key mesh.KeyHash) {
	if !ms.knowsKey(key) {
		ms.lastRefusal.Store(&refusal{key, time.Now()})
	}
}

// knowsKey reports whether a key belongs to a member, or did.
func (ms *Members) knowsKey(key mesh.KeyHash) bool {
	return slices.ContainsFunc(ms.cl.state.Nodes(), func(x *domain.Node) bool {
		return x.Key == key || slices.Contains(x.RevokedKeys, key)
	})
}

// Behind returns the condition of an office that has no master and refuses a node
// that may be it; false when there is no such node, or no candidate to ask.
func (ms *Members) Behind(asOf time.Time) (alerts.Condition, bool) {
	if r := ms.lastRefusal.Load(); r == nil || time.Since(r.at) > refusalLifetime || ms.knowsKey(r.key) {
		return alerts.Condition{}, false // a new office may call before the master's change tells of it
	}
	host, ok := ms.candidateHost()
	if !ok {
		return alerts.Condition{}, false
	}
	return alerts.Condition{Name: alerts.OfficeListOutdated, Severity: alerts.SeverityWarning, Since: asOf,
		Text: "This office cannot find a master and is rejecting connections from an unknown office. " +
			"Offices may have been added or replaced while this office was unreachable. Mail still works, but changes to users and settings " +
			"are not being received.",
		NextStep: "If offices were added or replaced, run this command at this office: posthouse join " + host}, true
}

// candidateHost names the host of a candidate that can be reached and is known here.
func (ms *Members) candidateHost() (string, bool) {
	for _, p := range ms.cl.Link.Peers() {
		if x, ok := ms.cl.state.Node(p.ID); ok && p.Connected && x.Candidate() {
			return x.Host, true
		}
	}
	return "", false
}

// refreshMembers does Join at a member: it learns from a candidate who belongs to the
// mesh now, and returns when this node's copy of the domain state is current. Its
// id, key and store stay.
func (ms *Members) refreshMembers(ctx context.Context, in join.Intent) error {
	cl := ms.cl
	ms.ClearProgress()
	j := ms.NewJoiner(join.Intent{BranchOnly: in.BranchOnly})
	j.OnProgress = ms.ReportProgress
	j.IsKnownKey = func(key mesh.KeyHash) bool {
		x, ok := cl.state.NodeByKey(key)
		return ok && x.Candidate()
	}
	a, err := j.Try(ctx, join.Intent{Target: in.Target, VerificationCode: in.VerificationCode})
	if f := (*join.Failure)(nil); errors.As(err, &f) {
		return &apitypes.Error{Kind: apitypes.Unavailable, Code: f.Code, Text: f.Text, NextStep: f.NextStep}
	}
	if err != nil {
		return err
	}
	ms.fetched.Store(&a.Peers)
	cl.Peers.notifyChanged()
	current := make(chan struct{})
	cl.Lifecycle.Running.Go("join", func(ctx context.Context) error {
		for cl.Elections.WaitUntilCaughtUp(ctx) != nil {
			select {
			case <-time.After(time.Second):
			case <-ctx.Done():
				return nil
			}
		}
		ms.fetched.CompareAndSwap(&a.Peers, nil) // the domain state has them now
		for _, p := range a.Peers {
			cl.Alerts.Clear(alerts.MasterRejected, p.Name)
		}
		cl.Lifecycle.Changes.Send()
		close(current)
		return nil
	})
	select {
	case <-current:
		return nil
	case <-time.After(refreshLimit):
		return &apitypes.Error{Kind: apitypes.Unavailable, Code: "join.no-master",
			Text:     "This office now has the current list of offices and is waiting for the master.",
			NextStep: "No action is needed. This office will catch up as soon as the master is reachable."}
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// refreshLimit is how long a person waits for the master's changes.
const refreshLimit = 30 * time.Second

// fetchedMembers are the members that a candidate has named, until the domain state
// here is current.
func (ms *Members) fetchedMembers() []join.Peer {
	if p := ms.fetched.Load(); p != nil {
		return *p
	}
	return nil
}
