package reconcile

import (
	"context"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/task"
	"posthouse/mesh/domain"
)

// Part returns the operations, the background work and the alerts of the Reconciler at the named office.
func (p *Reconciler) Part(office string) part.Part {
	return part.Part{
		Name: "reunion",
		RegisterData: func() {
			if err := p.Open(); err != nil {
				p.h.Log.Error("users created before another office was promoted may have to be created again", "err", err)
			}
		},
		Ops: []api.Route{
			api.BranchReports.Handle(p.listReports),
			api.KeepUsers.HandleWithConfirmation(p.confirmKeeping, api.NoResult(p.keepUsers)),
		},
		Calls: []peer.Endpoint{reportCall.Handle(p.h.Offices, p.serveReport)},
		Tasks: []task.Task{
			{Name: "collection of discarded changes", Wake: &p.mayAsk, Step: p.collectReports},
			{Name: "review of discarded revocations", Wake: &p.mayClose, Step: p.closeChanged},
		},
		OnChange: func(c domain.Change) {
			p.changed.Notify()
			p.mayClose.Notify()
			if c.Parts&(domain.Nodes|domain.Lineages) != 0 {
				p.mayAsk.Notify()
			}
		},
		Conditions: func(now time.Time, add func(alerts.Condition)) { p.conditions(office, now, add) },
		Run:        []func(context.Context) error{p.Run},
	}
}

// conditions reports the users who cannot be recreated yet, and the addresses that recreated users have lost.
func (p *Reconciler) conditions(office string, now time.Time, add func(alerts.Condition)) {
	if all := p.StrandedAddresses(); len(all) > 0 {
		add(alerts.Warningf(alerts.UsersMissing, office,
			"Users missing since another office was promoted manually: %s. Their mail is still stored at %s.", apitypes.FormatList(all), office).
			WithNext("To restore them, run at a master candidate: posthouse mesh keep-users %s.", office).WithSince(now))
	}
	p.reportConditions(add)
	for _, t := range p.Conflicts() {
		u, ok := p.state.UserByMailbox(t.Mailbox)
		if !ok {
			continue
		}
		add(alerts.Warningf(alerts.AddressTaken, t.Address, "%s was assigned to another user while the offices were disconnected. "+
			"The user who had this address at the office %s now has the address %s. No mail was lost.", t.Address, p.state.NodeName(u.Home),
			u.Address).
			WithNext("Notify the user. To choose a different address, run: posthouse user rename %s NEW. "+
				"When you are done, run: posthouse mesh discarded --dismiss.", u.Address).WithSince(now))
	}
}

// reportConditions adds, at a master candidate, what the branch-only offices have reported and which have not.
func (p *Reconciler) reportConditions(add func(alerts.Condition)) {
	var awaited, blocked []string
	for _, r := range p.branchReports() {
		if r.IsAwaited {
			awaited = append(awaited, r.Office)
		}
		blocked = append(blocked, r.Blocked...)
		if len(r.NewUsers) > 0 {
			add(alerts.Warningf(alerts.UsersMissing, r.Office, "The promotion has discarded these new users of %s, and their mail is deferred: %s.",
				r.Office, apitypes.FormatList(r.NewUsers)).WithNext("To restore them with their mail, run: posthouse mesh keep-users %s.", r.Office))
		}
	}

	for _, name := range p.revokedMembers() {
		add(alerts.Criticalf(alerts.ChangesDiscarded, name, "The promotion has discarded the revocation of %s, which has access again.", name).
			WithNext("If you have revoked that office, do so again: posthouse office revoke %s.", name))
	}
	if n := len(p.RevivedAccess()); n > 0 {
		add(alerts.Criticalf(alerts.ChangesDiscarded, "revoked access",
			"The promotion has made revoked access valid again (credentials and rights: %d).", n).
			WithNext("List it with posthouse mesh discarded, and revoke or change it again. If it should stay, run: posthouse mesh " +
				"discarded --dismiss."))
	}
	if len(blocked) > 0 {
		slices.Sort(blocked)
		add(alerts.Warningf(alerts.ChangesDiscarded, "blocked users", "These users are blocked for review, because the promotion has "+
			"discarded a change of their access: %s.", apitypes.FormatList(slices.Compact(blocked))).
			WithNext("List the discarded changes with posthouse mesh discarded, redo the ones that you still need, then run: posthouse mesh " +
				"discarded --dismiss. To end a block, run: posthouse user enable USER."))
	}
	if len(awaited) > 0 {
		add(alerts.Warningf(alerts.ReportAwaited, "", "These offices have not reported the changes that the promotion has discarded: %s. "+
			"Until then, mail for unknown addresses is deferred. Passwords and rights that those changes revoked may be valid.",
			apitypes.FormatList(awaited)).
			WithNext("Reconnect them. To stop waiting, run: posthouse mesh discarded --dismiss."))
	}
	if len(p.ReportedChanges()) > 0 {
		add(alerts.Warningf(alerts.ChangesDiscarded, p.h.Offices.Name(), "Branch-only offices report changes that the promotion has discarded.").
			WithNext("List the discarded changes with posthouse mesh discarded, redo the ones that you still need, then run: posthouse mesh " +
				"discarded --dismiss."))
	}
}

// revokedMembers returns the names of the members whose revocation is among the reported changes.
func (p *Reconciler) revokedMembers() (names []string) {
	for _, c := range p.ReportedChanges() {
		rest, isRevocation := strings.CutPrefix(c.Description, "revoked ")
		name, _, _ := strings.Cut(rest, ":")
		x, isMember := p.state.NodeByName(name)
		if isRevocation && isMember && x.ID != p.h.Offices.Self() && x.Admitted.Std().Before(c.Time) {
			names = append(names, x.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
