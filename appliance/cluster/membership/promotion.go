package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"posthouse/appliance/cluster/maintenance"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/appliance/mailflow/tracking"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/election"
)

// Transfer implements api.TransferMaster. It transfers the master role to the named office, which
// must be reachable and eligible to become the master.
func (el *Elections) Transfer(ctx context.Context, name string) error {
	if err := el.cl.CheckCanAdminister(); err != nil {
		return err
	}
	x, err := el.cl.Company.NodeByName(name)
	if err != nil {
		return err
	}
	if e := el.Election(); e != nil && e.State().Master == x.ID {
		return apitypes.Errorf(apitypes.Conflict, "mesh.leads", "%s is already the master office.", name)
	}
	if !x.Candidate() {
		return apitypes.Errorf(apitypes.Conflict, "mesh.plain", "%s is a branch-only office and cannot become the master office.", x.Name).
			WithNext("To make it a master candidate, run: posthouse office set %s --candidate", x.Name)
	}
	if maintenance.IsOn(el.cl.state, x.ID) {
		return apitypes.Errorf(apitypes.Conflict, "node.maintenance", "%s is in maintenance and cannot become the master office.", x.Name).
			WithNext("When the work is finished, run: posthouse office resume %s.", x.Name)
	}
	away := apitypes.Errorf(apitypes.Unavailable, "node.away",
		"%s cannot become the master office now because it is unreachable or not up to date.", x.Name).
		WithNext("Try again when posthouse office list shows the office as serving.")
	if !el.cl.Peers.IsReachable(x.ID) {
		return away
	}
	err = el.onMaster(ctx, Call{Method: callTransfer, Node: x.ID}, func() error { return el.Election().TransferTo(ctx, x.ID) })
	if e, ok := errors.AsType[*apitypes.Error](err); ok && e.Code == masterFailed {
		el.cl.Log.Info("could not transfer the master role", "to", x.Name, "err", err)
		return away
	}
	return err
}

// Follow implements api.Follow. It makes this node accept the named office as the master, although
// that office is branch-only (normally not allowed to become the master) and was promoted manually.
// The choice is not saved across restarts.
func (el *Elections) Follow(_ context.Context, name string) error {
	cl := el.cl
	x, err := cl.Company.NodeByName(name)
	if err != nil {
		return err
	}
	if x.ID == cl.id() {
		return apitypes.Errorf(apitypes.Usage, "mesh.self", "%s is this office. Specify a different office.", name)
	}
	el.mu.Lock()
	defer el.mu.Unlock()
	if el.followed == nil {
		el.followed = map[mesh.NodeID]bool{}
	}
	el.followed[x.ID] = true
	cl.Alerts.Clear(alerts.MasterRejected, x.Name)
	return nil
}

// Promote implements api.Promote. It manually promotes this node to master. Unless r.Confirm is
// set, it only reports what may be lost.
func (el *Elections) Promote(ctx context.Context, r apitypes.PromoteRequest) (apitypes.PromoteResult, error) {
	cl := el.cl
	e := el.Election()
	if e == nil {
		return apitypes.PromoteResult{}, apitypes.Errorf(apitypes.Unavailable, "mesh.fresh", "This office does not belong to a company yet.")
	}
	s := e.State()
	ids := func(names []string) (out []mesh.NodeID, err error) {
		for _, name := range names {
			x, err := cl.Company.NodeByName(name)
			if err != nil {
				return nil, err
			}
			if x.ID == cl.id() {
				return nil, apitypes.Errorf(apitypes.Usage, "mesh.self", "%s is the office being promoted.", name)
			}
			out = append(out, x.ID)
		}
		return out, nil
	}
	revoke, err := ids(r.Revoke)
	if err != nil {
		return apitypes.PromoteResult{}, err
	}
	forget, err := ids(r.Forget)
	if err != nil {
		return apitypes.PromoteResult{}, err
	}
	// If the only voter was rolled back, it follows this node only after a promotion.
	if s.Master != 0 && !s.Apart && !(s.Master == cl.id() && cl.Recovery.AnyRolledBack()) {
		return apitypes.PromoteResult{}, apitypes.Errorf(apitypes.Conflict, "mesh.has-master",
			"%s is the master and is reachable, so manual promotion is not needed.", cl.state.NodeName(s.Master)).
			WithNext("To transfer the master role, run: posthouse mesh transfer.")
	}
	order := el.compare(el.fetchReports(ctx))
	if err := cmp.Or(cl.d.Restores.CheckPromotion(), order.checkPromotion()); err != nil && !r.DiscardsNewer {
		return apitypes.PromoteResult{}, err
	}
	known, others := "has them now, with no contact with other offices since it started", "the other offices"
	if now := cl.Company.Now(); !s.Contact.IsZero() {
		known = "had them at " + apitypes.FormatTime(s.Contact, now)
	}
	if away := el.UnreachableVoters(); len(away) > 0 {
		var names []string
		for _, m := range away {
			names = append(names, m.Name)
		}
		others = apitypes.FormatList(names)
	}
	mail := "Mail is not affected: messages queued at the other offices are delivered when they reconnect."
	if len(order.forked) > 0 {
		mail = phrase.New("Mail that is queued between the offices is delivered after the promotion.").String()
	}
	res := apitypes.PromoteResult{Generation: s.Authority.Generation + 1, PossibleLosses: []string{
		fmt.Sprintf("Users, groups and settings are kept as %s %s (change %d).", cl.Config.Name, known, s.Applied),
		fmt.Sprintf("Later changes made at %s are discarded. When those offices reconnect, posthouse mesh discarded lists the discarded changes.",
			others),
		phrase.New("Users who were deleted or disabled there stay locked out. Users whose password was changed there are blocked " +
			"until they get a new one. Users added there are restored with their mail, " +
			"which you must confirm for a branch-only office.").String(),
		fmt.Sprintf("%s Currently reachable: %d of %d voting offices.", mail, s.Reached, len(s.Voters)),
	}}
	if advice := order.advise(); advice != nil {
		res.PossibleLosses = append(res.PossibleLosses, advice.String())
	} else if other := el.ReachableCandidate(); s.Waits && other != "" {
		res.PossibleLosses = append(res.PossibleLosses,
			fmt.Sprintf("This office was restored from a backup. Unless %s was also restored, it has newer data, so run this command there instead.",
				other))
	}
	res.PossibleLosses = append(res.PossibleLosses, el.sealedLosses()...)
	if !r.Confirm {
		return res, nil
	}
	cl.Recovery.keepsState.Store(s.Stopped != "" && cl.Recovery.awaitsReadmission())
	p, err := cl.Recovery.beginLineage(ctx, e)
	if err != nil {
		cl.Recovery.keepsState.Store(false)
		return res, apitypes.Errorf(apitypes.Conflict, "mesh.promote", "%s", apitypes.FormatSentence(err.Error()))
	}
	for _, c := range p.Uncommitted {
		res.PossibleLosses = append(res.PossibleLosses, "This change may not have been committed before and is now in effect: "+c.Text)
	}
	if _, err := cl.Propose(ctx, &domain.Promote{Lineage: p.Lineage.ID, Generation: p.Lineage.Generation, Fork: p.Lineage.Fork, Revoke: revoke,
		Forget: forget}); err != nil {
		return res, err
	}
	res.Done, res.Generation, res.Term = true, p.Lineage.Generation, e.State().Authority.Term
	return res, nil
}

// beginLineage promotes this node in the election. The caller proposes the domain.Promote.
func (r *Recovery) beginLineage(ctx context.Context, e *election.Election) (election.Promotion, error) {
	r.promoting.Lock()
	defer r.promoting.Unlock()
	reconciler := r.cl.d.Reconciler
	if err := reconciler.SaveBaseline(); err != nil {
		return election.Promotion{}, err
	}
	p, err := e.Promote(ctx)
	if err != nil {
		return p, err
	}

	if err := reconciler.NotePromotion(p.Lineage.Generation); err != nil { // the promotion cannot be undone
		r.cl.logger("mesh").Error("could not record the promotion; check the discarded changes for revocations", "err", err)
	}
	return p, nil
}

// sealedLosses describes what a promoted branch-only office cannot do without the candidates' secrets. It returns nil
// at a candidate.
func (el *Elections) sealedLosses() []string {
	cl := el.cl
	if cl.state.CanOpenAll() {
		return nil
	}
	all, home := cl.state.UserCount(cl.id())
	return []string{apitypes.Errorf(apitypes.Conflict, "mesh.sealed",
		"This was a branch-only office, so it can verify passwords only for its own users (%d of %d). "+
			"Other users can sign in at their home office, or elsewhere while their home office is reachable. "+
			"The other passwords and the company's keys return with a previous master candidate, or when you recover it from its backup.",
		home, all).Text}
}

// DiscardedChanges implements api.DiscardedChanges. It lists the changes to the company
// configuration that were lost when another office was manually promoted to master.
func (el *Elections) DiscardedChanges(context.Context) ([]apitypes.DiscardedChange, error) {
	return append(el.Discarded(nil), el.cl.d.Reconciler.ReportedChanges()...), nil
}

// Discarded returns the changes that this office has discarded, without those that have one of the given command IDs.
func (el *Elections) Discarded(except []mesh.ID) []apitypes.DiscardedChange {
	out := []apitypes.DiscardedChange{}
	if e := el.Election(); e != nil {
		for _, c := range e.State().Forked {
			if slices.Contains(except, c.ID) || el.IsBookkeeping(c) {
				continue
			}
			text := tracking.DescribeChange(c.Text, "another office")
			lines, _ := el.cl.Declared.Describe(text, nil)
			out = append(out, apitypes.DiscardedChange{Index: c.Index, Time: c.At, Actor: c.Actor, Description: text, Lines: lines})
		}
	}
	return out
}

// IsBookkeeping reports whether a discarded command only accompanied another, so that no administrator could repeat it.
func (el *Elections) IsBookkeeping(c election.Command) bool {
	_, isSecondary := el.cl.Declared.Describe(c.Text, nil)
	return isSecondary && domain.IsSystemActor(c.Actor)
}

// confirmClearing returns the confirmation for api.DismissDiscardedChanges.
func (el *Elections) confirmClearing(ctx context.Context, _ api.None) (apitypes.Confirmation, error) {
	changes, err := el.DiscardedChanges(ctx)
	c := apitypes.Confirmf("The list of discarded changes will be permanently deleted. Redo the ones that you still need first.").
		WithAction("Delete the list")
	for _, change := range changes {
		c.Lines = append(c.Lines, change.Describe()...)
	}
	for _, text := range el.cl.d.Reconciler.RevivedAccess() {
		c = c.WithLine("Stays active: %v", text)
	}
	return c, err
}

// ClearDiscardedChanges implements api.DismissDiscardedChanges. It clears the list of configuration
// changes that were lost in a manual promotion to master. It also clears the list of addresses that
// users did not get back when their lost accounts were recreated.
func (el *Elections) ClearDiscardedChanges(ctx context.Context, _ api.None) error {
	if err := el.cl.d.Reconciler.Dismiss(ctx); err != nil {
		return err
	}
	if e := el.Election(); e != nil {
		return e.ForgetForked(ctx)
	}
	return nil
}

// ForgetReapplied removes commands that have been reapplied from the list of discarded changes.
func (el *Elections) ForgetReapplied(ctx context.Context, commands []mesh.ID) error {
	e := el.Election()
	if e == nil || len(commands) == 0 {
		return nil
	}
	return e.ChangeForked(ctx, func(all []election.Command) []election.Command {
		return slices.DeleteFunc(all, func(c election.Command) bool { return slices.Contains(commands, c.ID) })
	})
}
