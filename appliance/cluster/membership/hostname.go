package membership

import (
	"context"
	"strings"
	"time"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/cluster/record"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/clientnames"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/hostname"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// This file changes a member's host name, and makes the member follow. See "Names and host names" in DESIGN.md.

const (
	// renameDelay lets the request that caused a restart finish, and a browser load the next page.
	renameDelay = 2 * time.Second
	// adoptionRetry is the pause while no master confirms a new host name.
	adoptionRetry = 5 * time.Second
)

// firstDomain returns the domain that completes short host names. The company must be founded.
func (cl *Cluster) firstDomain() string { return cl.state.LocalDomains()[0].Name }

// CheckNewHost returns the complete form of a host name that the office x may take.
func (ms *Members) CheckNewHost(x *domain.Node, host string) (string, error) {
	state := ms.cl.state
	host, err := hostname.Complete(strings.TrimSpace(host), ms.cl.firstDomain())
	if err != nil {
		return "", err
	}
	host = mesh.DomainKey(host)
	if host == mesh.DomainKey(x.Host) {
		return x.Host, nil
	}
	members := state.Members()
	for _, o := range members {
		if o.ID != x.ID && (host == mesh.DomainKey(o.Host) || host == mesh.DomainKey(o.ClientName)) {
			return "", apitypes.Errorf(apitypes.Conflict, "node.host", "%s is already a host name of the office %s.", host, o.Name)
		}
	}
	if err := clientnames.CheckUnused(state, host, "node.host"); err != nil {
		return "", err
	}
	if len(members) > 1 && host == mesh.DomainKey(state.Settings().ClientName) {
		return "", apitypes.Errorf(apitypes.Conflict, "node.host", "%s is the shared host name. Choose another host name for the office.", host)
	}
	return host, nil
}

// followedNames returns rec with the names that a member must save, given the company's record of it.
func followedNames(rec record.Record, cfg *config.Config, self *domain.Node) record.Record {
	configured := cfg.Original()
	switch {
	case rec.Names.Name != "":
	case rec.Host == self.Host && hostname.IsValid(self.Host): // adopted before a rollback to a version that drops the names
		rec.SetNames(cfg, self.Name, self.Host)
	default: // the first start with this version
		rec.SetNames(cfg, self.Name, cfg.Host)
		if hostname.IsValid(cfg.Host) {
			rec.Names.CompanyHost = self.Host // a differing name may have the DNS records and a public certificate, so it stays
		}
	}
	if rec.Names.CompanyHost != self.Host || rec.IsRenamed(cfg) { // either decision ends such a difference
		rec.Host = self.Host
	}
	rec.Names.Name = self.Name
	rec.Names.CompanyHost = self.Host
	isConfirmed := mesh.DomainKey(configured.Host) == mesh.DomainKey(self.Host) && rec.Names.ConfiguredHost != configured.Host
	if isConfirmed || rec.Names.ConfiguredHost == "" { // a backup has no configuration
		rec.SetNames(cfg, self.Name, self.Host)
	}
	return rec
}

// hostFollower saves the names that the company has for this office, and restarts the node under new ones.
type hostFollower struct {
	cl   *Cluster
	wake task.Signal
	// saved is the record as of the last successful write, or nil before the first step as a member.
	saved *record.Record
}

func (f *hostFollower) step(ctx context.Context) (time.Duration, error) {
	cl := f.cl
	if !cl.Elections.WaitUntilFounded(ctx) {
		return 0, ctx.Err()
	}
	if !cl.Record.Get().Member { // Init has not finished
		return time.Second, nil
	}
	if f.saved == nil {
		f.saved = new(cl.Record.Get())
	}
	next := f.next()
	if !f.runsAs(next) {
		// A log that is being replayed passes through former names.
		if cl.Elections.WaitUntilCaughtUp(ctx) != nil {
			return adoptionRetry, nil
		}
		next = f.next()
	}
	if next.Host == f.saved.Host && next.Names == f.saved.Names {
		return task.UntilWoken, nil // only a change of node.json restarts the node, so there can be no loop
	}
	if err := cl.Record.Update(func(r *record.Record) { r.Host, r.Names = next.Host, next.Names }); err != nil {
		return 0, err
	}
	f.saved = &next
	cl.Lifecycle.Changes.Send()
	if !f.runsAs(next) {
		cl.Log.Info("restarting under the names that the company has for this office", "name", next.Names.Name, "host", next.Host)
		cl.d.AnnounceRestart(ctx)
		if mesh.Sleep(ctx, renameDelay) {
			cl.d.Restart(join.Intent{})
		}
	}
	return task.UntilWoken, nil
}

// runsAs reports whether the node is running under the names in rec.
func (f *hostFollower) runsAs(rec record.Record) bool {
	return rec.Host == f.cl.Config.Host && rec.Names.Name == f.cl.Config.Name
}

// next returns the record to save.
func (f *hostFollower) next() record.Record {
	self, ok := f.cl.state.Node(f.cl.id())
	if !ok || !self.Member() || self.Host == "" {
		return *f.saved
	}
	return followedNames(*f.saved, f.cl.Config, self)
}

// hostConditions reports stored host names that are not valid or are shared, and a machine that was renamed on its own.
func (ms *Members) hostConditions(add func(alerts.Condition)) {
	cl := ms.cl
	for _, x := range cl.state.Members() {
		if !hostname.IsValid(x.Host) {
			add(alerts.Warningf(alerts.HostNameInvalid, x.Name,
				"The host name %s of the office %s is not fully qualified, so the office has no certificate for it "+
					"and is left out of the DNS records.", x.Host, x.Name).WithNext("%v", hostname.Remedy(x.Name)))
		}
		if mesh.DomainKey(x.Host) == mesh.DomainKey(cl.state.Settings().ClientName) && len(cl.candidates()) > 1 {
			add(alerts.Noticef(alerts.HostNameShared, x.Name,
				"%s is both the shared host name and the host name of the office %s, so mail clients cannot fall back to another office.",
				x.Host, x.Name).WithNext("Give the office its own host name: posthouse office set %s --host HOST.", x.Name))
		}
	}
	self, ok := cl.state.Node(cl.id())
	if !ok || !self.Member() {
		return
	}
	rec := followedNames(cl.Record.Get(), cl.Config, self)
	wanted := rec.Host
	if rec.IsRenamed(cl.Config) {
		wanted = cl.Config.Original().Host
	}
	host, err := ms.CheckNewHost(self, wanted)
	if host == self.Host || wanted == self.Host {
		return
	}
	c := alerts.Warningf(alerts.HostNameDiffers, "", "This machine was renamed to %s, but the company knows the office as %s.", wanted,
		self.Host)
	if host == "" {
		add(c.WithNext("Undo the change and restart Posthouse. %v", err.Error()))
		return
	}
	add(c.WithNext("To use the new host name, run at a master candidate: posthouse office set %s --host %s. "+
		"Otherwise, undo the change and restart Posthouse.", self.Name, host))
}
