package updates

import (
	"context"
	"errors"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/officelevel"
	"posthouse/appliance/core/task"
	"posthouse/mesh/domain"
)

// finalization returns when the company's limits were raised, or nil if they were not.
func (u *Manager) finalization() *apitypes.Finalization {
	f, ok := u.h.Company.State().Finalization()
	if !ok {
		return nil
	}
	limits := domain.FinalLimits()
	return &apitypes.Finalization{At: f.At.Std(), MaxValues: limits.Values, MaxAttributes: limits.Attributes}
}

// finalizeWhenDue runs at the master. It waits for any member whose last reported version would stop on the command.
func (u *Manager) finalizeWhenDue(ctx context.Context) (time.Duration, error) {
	state := u.h.Company.State()
	if state.IsFinalized() || state.MayPropose(domain.KindFinalize) != nil {
		return task.UntilWoken, nil
	}
	_, err := u.h.Company.ProposeAs(ctx, domain.SystemActor(u.h.Offices.Name()), &domain.Finalize{})
	return task.UntilWoken, err
}

// finalize implements api.FinalizeUpdate. It has work to do only before finalizeWhenDue has run, as under a master of 1.6.
func (u *Manager) finalize(ctx context.Context, _ api.None) (apitypes.Finalization, error) {
	if state := u.h.Company.State(); !state.IsFinalized() {
		if err := officelevel.Require(state.Members(), domain.MinLevel, "update.older"); err != nil {
			return apitypes.Finalization{}, err
		}
		if _, err := u.h.Company.Propose(ctx, &domain.Finalize{}); err != nil {
			return apitypes.Finalization{}, err
		}
	}
	if f := u.finalization(); f != nil {
		return *f, nil
	}
	return apitypes.Finalization{}, errors.New("finalize the update: a manual promotion has discarded the change")
}
