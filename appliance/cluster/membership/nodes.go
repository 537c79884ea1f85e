package membership

import (
	"context"
	"strings"
	"unicode"
	"unicode/utf8"

	"posthouse/appliance/cluster/diskrules"
	"posthouse/appliance/cluster/twins"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/clientnames"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/data/copyrate"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// officeName holds an office's display name. The suffix is the node's name in lowercase.
var officeName = setting.Key[string]{Name: domain.OfficeNameKey, Codec: setting.Text, Owner: "office with a display name",
	Label: setting.Label{Name: "office name", Sentences: map[string]string{"*": "The display name for %s is now %s"}}}

// ChangeNode changes the settings of an office, or makes it the replacement for a revoked office.
// It implements api.ChangeNode.
func (ms *Members) ChangeNode(ctx context.Context, r apitypes.NodeChange) error {
	if err := ms.configure(ctx, r); err != nil || r.Replaces == "" {
		return err
	}
	if err := ms.replace(ctx, r.Replaces, r.Name); err != nil {
		return err
	}
	// An inherited value must not take the place of a default that the request asks for.
	return ms.configure(ctx, r)
}

// configure applies all of r except Replaces.
func (ms *Members) configure(ctx context.Context, r apitypes.NodeChange) error {
	x, err := ms.cl.Company.NodeByName(r.Name)
	if err != nil {
		return err
	}
	addsRole := r.Candidate != nil && *r.Candidate || r.MX != nil && *r.MX || r.ClientName != nil && *r.ClientName != ""
	if err := placement.CheckVerified(ms.cl.state, x.ID); err != nil && addsRole {
		return err
	}
	if r.Candidate != nil && !*r.Candidate && ms.cl.state.IsRelay(x.ID) {
		return errBranchOnlyRelay().WithNext("To stop using it, run: posthouse office remove %s.", x.Name)
	}
	if r.Candidate != nil {
		if err := diskrules.CheckRole(ms.cl.state, x, *r.Candidate); err != nil {
			return err
		}
	}
	if err := ms.checkMetered(x, r); err != nil {
		return err
	}
	if r.Host != nil {
		host, err := ms.CheckNewHost(x, *r.Host)
		if err != nil {
			return err
		}
		r.Host = &host
	}
	if r.ClientName != nil {
		if err := ms.checkClientName(ctx, x, *r.ClientName); err != nil {
			return err
		}
	}
	if err := copyrate.Change(ctx, ms.cl.Company, x, r.CopyLimit, r.CopyLimitHours); err != nil {
		return err
	}
	if err := ms.setMetered(ctx, x, r.Metered); err != nil {
		return err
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
	if r.Candidate != nil || r.MX != nil || r.Priority != nil || r.ClientName != nil || r.Host != nil {
		c := &domain.UpdateNode{Node: x.ID, Voter: r.Candidate, MX: r.MX, Priority: r.Priority, ClientName: r.ClientName, Host: r.Host}
		if _, err := ms.cl.Propose(ctx, c); err != nil {
			return err
		}
	}
	return nil
}

// setDisplayName sets the name that users see for a node's office. The node need not be a member yet.
func (ms *Members) setDisplayName(ctx context.Context, node, shown string) error {
	shown, err := checkOfficeName(shown)
	if err != nil {
		return err
	}
	if other, ok := ms.cl.state.NodeByName(shown); ok && !strings.EqualFold(other.Name, node) {
		return apitypes.Errorf(apitypes.Conflict, "node.shown", "The office %s already uses this name.", other.Name)
	}
	_, err = ms.cl.Propose(ctx, officeName.For(strings.ToLower(node)).Command(shown))
	return err
}

func checkOfficeName(shown string) (string, error) {
	shown = strings.Join(strings.Fields(shown), " ")
	if utf8.RuneCountInString(shown) > maxDisplayNameRunes || strings.ContainsFunc(shown, unicode.IsControl) {
		return "", apitypes.Errorf(apitypes.Usage, "node.shown", "An office name can have at most %d characters.", maxDisplayNameRunes)
	}
	return shown, nil
}

// maxDisplayNameRunes limits an office's display name, so that it fits into tables.
const maxDisplayNameRunes = 40

// checkClientName accepts a host name that no other office uses and that the certificate of x can include.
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
	if err := clientnames.CheckUnused(state, name, "node.client-name"); err != nil {
		return err
	}
	return ms.cl.d.Certificates.CheckClientName(ctx, name, x)
}

// RevokeNode revokes an office's access: it first removes the node from the voters in master
// elections and then revokes the node's key. It implements api.RevokeNode.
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
	if err := ms.cancelChoice(ctx, twins.Setting(x.ID).Get(cl.state)); err != nil {
		return err
	}
	if err := ms.withdraw(ctx, x); err != nil {
		return err
	}

	ms.recordRole(ctx, x)
	if _, err := cl.Propose(ctx, &domain.RevokeNode{Node: x.ID}); err != nil {
		return err
	}
	cl.d.Failover.OfficeRevoked(ctx, x.ID)
	return nil
}

// withdraw takes the master role from another node, if it has it, and then its vote.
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
