package updates

import (
	"context"
	"errors"
	"slices"

	"posthouse/appliance/cluster/merge"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/officelevel"
	"posthouse/mesh/domain"
)

// finalization returns when the update was finalized, or nil if it was not.
func (u *Manager) finalization() *apitypes.Finalization {
	f, ok := u.h.Company.State().Finalization()
	if !ok {
		return nil
	}
	limits := domain.FinalLimits()
	return &apitypes.Finalization{At: f.At.Std(), MaxValues: limits.Values, MaxAttributes: limits.Attributes}
}

// checkCanFinalize returns an error if an office runs an older version or may soon do so. unreachable names the
// offices that are judged only by the version that they last reported.
func (u *Manager) checkCanFinalize(ctx context.Context) (unreachable []string, err error) {
	if err := u.h.Company.CheckCanAdminister(); err != nil {
		return nil, err
	}
	if err := officelevel.Require(u.h.Company.State().Members(), domain.FinalLevel, "update.older"); err != nil {
		return nil, err
	}
	merges, err := u.d.Merges(ctx)
	if err != nil {
		return nil, err
	}
	for _, m := range merges {
		if m.Stage == string(merge.Committed) { // it cannot go back, and its version is unknown until it is a member
			return nil, apitypes.Errorf(apitypes.Conflict, "update.merging", "%s is joining the company with its users.", m.Name).
				WithNext("Finalize the update when that has finished.")
		}
	}
	all, err := u.list(ctx)
	if err != nil {
		return nil, err
	}
	for _, o := range all.Offices {
		if o.State == apitypes.UpdateRunning { // the previous version is reinstalled if the new one does not keep running
			return nil, apitypes.Errorf(apitypes.Conflict, "update.running", "The office %s is being updated.", o.Office).
				WithNext("Finalize the update when that has finished.")
		}
	}
	return all.Unreachable, nil
}

func (u *Manager) confirmFinalize(ctx context.Context, _ api.None) (apitypes.Confirmation, error) {
	if u.finalization() != nil {
		return apitypes.Confirmation{}, nil
	}
	unreachable, err := u.checkCanFinalize(ctx)
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	before := domain.InitialLimits()
	after := domain.FinalLimits()
	c := apitypes.Confirmf("After you finalize the update, no office can be rolled back to Posthouse 1.3 or earlier, "+
		"and servers with those versions cannot join. This cannot be undone.").
		WithLine("The limit for the company's settings rises from %d to %d values (in use: %d).",
			before.Values, after.Values, u.h.Company.State().ValueCount()).
		WithLine("The limit for each account rises from %d to %d attributes. Nothing else changes.", before.Attributes, after.Attributes).
		WithAction("Finalize the update").
		WithSuccess("The update is finalized.")
	if len(unreachable) > 0 {
		c = c.WithLine("These offices are not responding, so make sure that they have not been rolled back: %s.",
			apitypes.FormatList(unreachable))
	}
	return c, nil
}

// finalize implements api.FinalizeUpdate.
func (u *Manager) finalize(ctx context.Context, _ api.None) (apitypes.Finalization, error) {
	if f := u.finalization(); f != nil {
		return *f, nil
	}
	if _, err := u.checkCanFinalize(ctx); err != nil {
		return apitypes.Finalization{}, err
	}
	if _, err := u.h.Company.Propose(ctx, &domain.Finalize{}); err != nil {
		return apitypes.Finalization{}, err
	}
	if f := u.finalization(); f != nil {
		return *f, nil
	}
	return apitypes.Finalization{}, errors.New("finalize the update: a manual promotion has discarded the change")
}

// listDowngraded gives each downgraded office an entry that says how to update it. Such an office cannot answer for itself,
// because it does not know the other offices' roles.
func (u *Manager) listDowngraded(all *apitypes.Updates) {
	for _, m := range u.h.Offices.View().Members {
		if !u.d.IsDowngraded(m.ID) {
			continue
		}
		all.Unreachable = slices.DeleteFunc(all.Unreachable, func(name string) bool { return name == m.Name })
		all.Offices = slices.DeleteFunc(all.Offices, func(o apitypes.OfficeUpdate) bool { return o.Office == m.Name })
		text := "The installed version cannot read the company's data since the update was finalized."
		all.Offices = append(all.Offices, apitypes.OfficeUpdate{Office: m.Name, State: apitypes.UpdateManual, Text: text, NextStep: manualUpdate})
	}
}
