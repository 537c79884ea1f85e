package membership

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/cluster/record"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/hostname"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// This file handles the names of a node that is joining, at that node and at the office that admits it. See "Names and
// host names" in DESIGN.md.

// ErrNamesFixed returns the error for a member that asks to join under other names. The caller adds the next step.
func ErrNamesFixed() *apitypes.Error {
	return apitypes.Errorf(apitypes.Conflict, "join.names", "An office that belongs to a company cannot choose its names when it joins.")
}

// errUnusableHost returns the error for this machine's own host name. The caller adds the next step.
func errUnusableHost(host string) *apitypes.Error {
	return apitypes.Errorf(apitypes.Usage, join.CodeInvalidHost, "This server's host name, %q, cannot be published in the DNS.", host)
}

// chooseNames returns the names under which a node joins, given its present ones. A name that is the first label of the
// host name stays so, unless the request sets both.
func chooseNames(r apitypes.JoinRequest, oldName, oldHost string) (name, host string, err error) {
	newName := strings.ToLower(strings.TrimSpace(r.Name))
	newHost := mesh.DomainKey(strings.TrimSpace(r.Host))
	if r.Name != "" && !hostname.IsLabel(newName) {
		return "", "", apitypes.Errorf(apitypes.Usage, "join.name",
			"%q is not a valid office name. Use up to 63 letters, digits and hyphens, such as brno.", r.Name)
	}
	if err := hostname.Check(newHost); r.Host != "" && err != nil {
		return "", "", err
	}
	label, _, _ := strings.Cut(oldHost, ".")
	if strings.EqualFold(label, oldName) {
		switch {
		case newName == "":
			newName, _, _ = strings.Cut(newHost, ".")
		case newHost == "" && hostname.IsValid(oldHost):
			newHost = newName + oldHost[len(label):]
		case newHost == "":
			newHost = newName
		}
	}
	name, host = cmp.Or(newName, oldName), cmp.Or(newHost, oldHost)
	if hostname.Check(host) != nil {
		return "", "", errUnusableHost(host).WithNext("Repeat the command with --host HOST.")
	}
	return name, host, nil
}

// SaveNames stores the names for the next start of a node that is not a member.
func (ms *Members) SaveNames(name, host string) error {
	return ms.cl.Record.Update(func(r *record.Record) { r.SetNames(ms.cl.Config, name, host) })
}

// saveJoinNames checks the names under which r joins, and stores them if r has chosen any.
func (ms *Members) saveJoinNames(r apitypes.JoinRequest) error {
	name, host := ms.cl.Record.Get().JoinNames(ms.cl.Config)
	name, host, err := chooseNames(r, name, host)
	if err != nil || r.Name == "" && r.Host == "" {
		return err
	}
	ms.stopJoin() // an admission under the former names must not overwrite the new ones
	if ms.cl.Record.Get().Member && !ms.cl.Peers.IsRevoked() {
		return ErrNamesFixed()
	}
	return ms.SaveNames(name, host)
}

// HasNewNames reports whether the node will run under other names after a restart.
func (ms *Members) HasNewNames() bool {
	cfg := ms.cl.Config
	next := ms.cl.Record.Get().Apply(cfg)
	return next.Name != cfg.Name || next.Host != cfg.Host
}

// restartToRename restarts the node, which then continues the latest join under its new names.
func (ms *Members) restartToRename() {
	cl := ms.cl
	ms.clearJoinAlerts("")
	ms.ReportProgress("this office restarts as " + cl.Record.Get().Apply(cl.Config).Host)
	cl.Lifecycle.Running.Go("rename", func(ctx context.Context) error {
		if mesh.Sleep(ctx, renameDelay) {
			cl.d.Restart(ms.lastIntent())
		}
		return nil
	})
}

// adviseOnNames adapts the next step of a refused name to a machine that holds a company's data.
func (ms *Members) adviseOnNames(f *join.Failure) {
	isTaken := f.Code == join.CodeNameTaken
	switch {
	case ms.cl.d.Switchover.IsArriving() && (isTaken || f.Code == join.CodeInvalidHost):
		f.NextStep = "Set name and host in the configuration file, and restart Posthouse."
	case isTaken && ms.cl.Record.Get().Domain != "": // that office may be its replacement
		f.NextStep = "If that office has replaced this machine, leave it running. " +
			"Choose another name here: posthouse join --name NAME. This machine then hands over its mail."
	}
}

// completeHost implements join.Server.CompleteHost.
func (ms *Members) completeHost(key mesh.KeyHash, q *join.Request) (string, *join.Verdict) {
	host, err := hostname.Complete(q.Host, ms.cl.firstDomain())
	if err == nil {
		return host, nil
	}
	if _, isMember := ms.cl.state.NodeByKey(key); isMember { // it only asks for the list of offices
		return q.Host, nil
	}
	return "", &join.Verdict{Code: join.CodeInvalidHost, Text: errUnusableHost(q.Host).Text}
}

// findNamesake returns the member that has the name or the host name of a join request.
func (ms *Members) findNamesake(name, host string) (*domain.Node, bool) {
	for _, x := range ms.cl.state.Members() {
		if strings.EqualFold(x.Name, name) || mesh.DomainKey(x.Host) == mesh.DomainKey(host) {
			return x, true
		}
	}
	return nil, false
}

// hasNames reports whether a stored request has the names of q.
func (ms *Members) hasNames(p *domain.Pending, q *join.Request) bool {
	return strings.EqualFold(p.Name, q.Name) && strings.EqualFold(p.Host, q.Host)
}

// A replaced request stays in the domain state for weeks, and anyone can cause one. These limits keep such requests from
// filling the room for new ones.
const (
	maxRefusedPerNetwork = 5
	maxRefused           = 2 * domain.MaxPending
)

// withdrawRequest closes an open request whose node now has other names, because a stored request cannot change. Beyond
// the limits it refuses the key instead, so that the node starts over with a new one.
func (ms *Members) withdrawRequest(ctx context.Context, old *domain.Pending) *join.Verdict {
	cl := ms.cl
	refused := slices.DeleteFunc(cl.state.JoinRequests(), func(p *domain.Pending) bool { return p.State != domain.PendingRefused })
	isFull := len(refused) >= maxRefused
	near := slices.DeleteFunc(refused, func(p *domain.Pending) bool { return p.From != old.From })
	if isFull || len(near) >= maxRefusedPerNetwork {
		return &join.Verdict{Code: join.CodeKeyTaken, Text: "This server has changed its name too often. Join with a token instead."}
	}
	if r, err := cl.ProposeAs(ctx, cl.actor(), &domain.RefusePending{ID: old.ID}); err != nil {
		return new(verdict(r, err))
	}
	return nil
}
