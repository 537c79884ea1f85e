package setting

import (
	"bytes"
	"cmp"
	"context"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh/domain"
)

// maxAttempts bounds Updater.Update. An attempt fails only because another command was applied, and the next one starts
// after that command. So this many concurrent writers all succeed, however slow their lines are, and no pause is needed.
const maxAttempts = 100

// Updater implements Company.Update.
type Updater struct {
	State *domain.Machine
	// CatchUp returns when State holds every change that was confirmed before the call.
	CatchUp func(context.Context) error
	// Propose submits a command with the given domain.Command.IfUnchanged, and returns when it has been applied to State.
	// If the master refuses it, Propose returns both the result and an error.
	Propose func(ctx context.Context, body domain.Body, ifUnchanged []byte) (domain.Result, error)
}

// Update proposes the command that build derives from the state, on the condition that the data that the command
// overwrites (see domain.Machine.Fingerprint) is still what build saw. Otherwise it calls build again, so build must
// have no other effects.
//
// build returns a nil Body if there is nothing to change. That answer, or an error, is final only once this office has
// caught up with the master. Check input that does not depend on the state before calling Update, which saves that wait.
func (u Updater) Update(ctx context.Context, build func() (domain.Body, error)) (domain.Result, error) {
	isCaughtUp := false
	var fingerprint []byte
	for range maxAttempts {
		index, _ := u.State.Applied()
		body, refusal := build()
		if body == nil || refusal != nil {
			if !isCaughtUp {
				if err := u.CatchUp(ctx); err != nil {
					return domain.Result{}, cmp.Or(refusal, err)
				}
				if isCaughtUp = true; u.hasChangedSince(index) {
					continue
				}
			}
			return domain.Result{}, refusal
		}
		// After a change during build, the fingerprint may describe data that build did not see, unless it was the same
		// before build. That exception keeps a stream of unrelated commands from starving a slow build.
		before := fingerprint
		if fingerprint = u.State.Fingerprint(body); fingerprint != nil && u.hasChangedSince(index) && !bytes.Equal(fingerprint, before) {
			continue
		}
		if result, err := u.Propose(ctx, body, fingerprint); result.Code != domain.Stale {
			return result, err
		}
		if err := u.CatchUp(ctx); err != nil {
			return domain.Result{}, err
		}
		isCaughtUp = true
	}
	return domain.Result{}, apitypes.Errorf(apitypes.Conflict, "domain.stale", "The same data was changed by another request. Try again.")
}

func (u Updater) hasChangedSince(index uint64) bool {
	applied, _ := u.State.Applied()
	return applied != index
}
