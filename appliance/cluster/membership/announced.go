package membership

import (
	"context"
	"encoding/hex"
	"fmt"

	"posthouse/appliance/cluster/join"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Announcements matches join requests against the offices that administrators have announced. expected.Service implements it
// and documents the methods.
type Announcements interface {
	CheckJoin(c join.Caller, bringsUsers bool) *join.Verdict
	Names(join.Caller) (host, displayName string)
	Match(context.Context, join.Caller) (token mesh.ID, actor string, ok bool)
	Explain(*domain.Pending) string
	Code(mesh.NodeID) string
	SaveCode(ctx context.Context, id mesh.NodeID, code string) error
}

// admitCaller is admit with the effects of announcements. It puts the announced names into the request.
func (ms *Members) admitCaller(ctx context.Context, c join.Caller) join.Verdict {
	cl, q := ms.cl, c.Request
	if merging, _ := cl.d.Merges.Admission(c.Key, q, nil); merging == nil {
		if refusal := cl.d.Announcements.CheckJoin(c, false); refusal != nil {
			return *refusal
		}
		q.Host, q.DisplayName = cl.d.Announcements.Names(c)
	}
	v := ms.admit(ctx, c.Key, q, c.From, c.Token, c.Admin)
	if !cl.state.IsUnverified(v.Node) {
		return v
	}
	// The code depends on the office that answers, so a retry stores it again. The node retries until the code is stored.
	if err := cl.d.Announcements.SaveCode(ctx, v.Node, ms.codes.Get(c.Key, cl.Key.Hash())); err != nil {
		return verdict(domain.Result{}, err)
	}
	return v
}

// admitAnnounced admits a node without credentials if an announcement matches it.
func (ms *Members) admitAnnounced(ctx context.Context, c join.Caller, admission domain.AdmitNode) (_ join.Verdict, isDecided bool) {
	cl := ms.cl
	token, actor, ok := cl.d.Announcements.Match(ctx, c)
	if !ok {
		return join.Verdict{}, false
	}
	admission.Token = token
	v := verdict(cl.ProposeAs(ctx, actor, &admission))
	if v.Code == "join.token" { // the master found it used, withdrawn or expired
		return join.Verdict{}, false
	}
	if v.Node != 0 {
		err := cl.Company.RecordAuditAs(ctx, actor, fmt.Sprintf("The announced office %s joined from %s", admission.Name, c.From.Addr()))
		if err != nil {
			cl.logger("join").Error("could not write to the audit log", "err", err)
		}
	}
	return v, true
}

// ComparisonCode returns the code of an unverified office, or "". This node derives its own from the key that it saw when it
// last joined, because its domain state could come from a man in the middle.
func (ms *Members) ComparisonCode(id mesh.NodeID) string {
	cl := ms.cl
	if !cl.state.IsUnverified(id) {
		return ""
	}
	if id != cl.id() {
		return cl.d.Announcements.Code(id)
	}
	key, err := hex.DecodeString(cl.Record.Get().AdmittingKey)
	if err != nil || len(key) != len(mesh.KeyHash{}) {
		return ""
	}
	return ms.codes.Get(cl.Key.Hash(), mesh.KeyHash(key))
}
