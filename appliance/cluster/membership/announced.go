package membership

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"

	"posthouse/appliance/cluster/join"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// Announcements matches join requests against the offices that administrators have announced. expected.Service implements it
// and documents the methods.
type Announcements interface {
	CheckJoin(c join.Caller, bringsUsers bool) *join.Verdict
	Names(join.Caller) (host, displayName string)
	Match(context.Context, join.Caller) (token mesh.ID, actor string, ok bool)
	Explain(*domain.Pending) string
	Finish(ctx context.Context, name string)
	Code(mesh.NodeID) string
	NeedsEncryption(name string) bool
	NoteCannotEncrypt(context.Context, join.Caller)
}

// admitCaller is admit with the effects of announcements. It puts the announced names into the request.
func (ms *Members) admitCaller(ctx context.Context, c join.Caller) join.Verdict {
	cl, q := ms.cl, c.Request
	if merging, _ := cl.d.Merges.Admission(c.Key, q, nil); merging == nil {
		if refusal := cl.d.Announcements.CheckJoin(c, false); refusal != nil {
			return *refusal
		}
		if refusal := ms.checkEncryption(ctx, c); refusal != nil {
			return *refusal
		}
		q.Host, q.DisplayName = cl.d.Announcements.Names(c)
	}
	return ms.admit(ctx, c.Key, q, c.From, c.Token, c.Admin)
}

// admitWithoutCredentials admits a node if an announcement allows that, and otherwise lets its request wait.
func (ms *Members) admitWithoutCredentials(ctx context.Context, c join.Caller, admission domain.AdmitNode) join.Verdict {
	cl := ms.cl
	token, actor, isAnnounced := cl.d.Announcements.Match(ctx, c)
	if actor == "" {
		return ms.requestApproval(ctx, c, admission.Addresses, isAnnounced)
	}

	admission.Token = token
	v := verdict(cl.ProposeAs(ctx, actor, &admission))
	if v.Code == "join.token" { // the master found it used, withdrawn or expired
		return ms.requestApproval(ctx, c, admission.Addresses, false)
	}
	if v.Node != 0 {
		err := cl.Company.RecordAuditAs(ctx, actor, fmt.Sprintf("The announced office %s joined from %s", admission.Name, c.From.Addr()))
		if err != nil {
			cl.logger("join").Error("could not write to the audit log", "err", err)
		}
	}
	return v
}

// HasCode reports whether the machine with a key shows a code after it has called a master candidate. Any candidate counts,
// because the machine may have turned to another since its code was read.
func (ms *Members) HasCode(key mesh.KeyHash, code string) bool {
	return slices.ContainsFunc(ms.cl.candidates(), func(x *domain.Node) bool { return identity.SameCode(code, ms.codes.Get(key, x.Key)) })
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
