package migration

import (
	"context"
	"slices"
	"sync"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// stop implements api.StopImports.
func (o *Importer) stop(ctx context.Context, r apitypes.StopImportsRequest) (out apitypes.StopImportsResult, err error) {
	state, s := o.d.Company.State(), o.d.settings()
	homes, isChosen := map[string]bool{}, map[mesh.ID]bool{}
	var nightly []*domain.User
	for _, address := range r.Users {
		u, err := o.d.findUser(address)
		if err != nil {
			return out, err
		}
		if homes[state.NodeName(u.Home)], isChosen[u.ID] = true, true; s.isNightly(u) {
			nightly = append(nightly, u)
		}
	}
	if len(r.Users) == 0 {
		nightly = s.nightlyUsers(state, 0)
	}
	// The runs are canceled first: ending an enrollment cancels them too, but without counting them.
	if out.Users, err = o.stopHere(ctx, r.Users); err != nil {
		return out, err
	}
	var mu sync.Mutex
	unreachable := o.d.Offices.CallOthers(ctx, api.OfficeTimeout, func(ctx context.Context, office string, c *api.Client) error {
		if len(homes) > 0 && !homes[office] {
			return nil
		}
		n, err := api.StopOfficeImports.Call(ctx, c, r.Users)
		mu.Lock()
		defer mu.Unlock()
		out.Users += n
		return err
	})
	// This comes after the homes have stopped, because they would otherwise report an interruption.
	o.relay.removeGrants(func(g *grant) bool { return len(r.Users) == 0 || isChosen[g.user] })
	o.relay.endUnauthorized()
	for _, office := range unreachable {
		if len(homes) == 0 || homes[office] {
			out.Failed = append(out.Failed, office+" is not responding, so any imports running there could not be stopped.")
		}
	}
	slices.Sort(out.Failed)
	if len(nightly) == 0 {
		return out, nil
	}
	if err := o.endNightlyImports(ctx, s, nightly, len(r.Users) == 0); err != nil {
		o.d.Log.Info("could not end nightly imports", "err", err)
		out.Failed = append(out.Failed, "The nightly imports could not be turned off. Try again at a master candidate.")
	} else {
		out.Users = max(out.Users, len(nightly))
	}
	return out, nil
}

func (o *Importer) endNightlyImports(ctx context.Context, s settings, users []*domain.User, isEveryone bool) error {
	if err := o.d.Company.CheckCanAdminister(); err != nil {
		return err
	}
	if isEveryone && s.cutover.State != "" {
		if _, err := o.d.Company.Propose(ctx, part.CutoverSetting.Command("")); err != nil {
			return err
		}
	}
	return o.enroll(ctx, s, users, false)
}

// stopHere implements api.StopOfficeImports. What was imported stays.
func (o *Importer) stopHere(ctx context.Context, addresses []string) (int, error) {
	if err := o.d.Lifecycle.CheckStarted(); err != nil {
		return 0, err
	}
	if len(addresses) == 0 {
		o.dryRuns.stop()
	}
	chosen := map[mesh.MailboxID]bool{}
	for _, address := range addresses {
		if u, ok := o.d.Company.State().Login(address); ok {
			chosen[u.Mailbox] = true
		}
	}
	return o.runner.cancel(ctx, func(j *job) bool { return len(addresses) == 0 || chosen[j.mailbox] }), nil
}

// cancel cancels the matching jobs and returns their number. It waits until they have ended or ctx is done.
func (r *runner) cancel(ctx context.Context, matches func(*job) bool) int {
	canceled := r.startCanceling(ctx, matches)
	for _, j := range canceled {
		select {
		case <-j.ended:
		case <-ctx.Done():
		}
	}
	return len(canceled)
}

// startCanceling ends the matching jobs that are queued, and tells those that run to end.
func (r *runner) startCanceling(ctx context.Context, matches func(*job) bool) (canceled []*job) {
	var queued []*job
	r.update(func() {
		for _, j := range r.jobs {
			if j.canceled.Err() == nil && matches(j) {
				j.cancel()
				canceled = append(canceled, j)
			}
		}
		r.queue = slices.DeleteFunc(r.queue, func(j *job) bool {
			if j.canceled.Err() != nil {
				queued = append(queued, j)
			}
			return j.canceled.Err() != nil
		})
	})
	for _, j := range queued {
		r.finish(context.WithoutCancel(ctx), j, &outcome{started: r.d.Now(), mailErr: context.Canceled})
	}
	return canceled
}

// cancelObsolete cancels the runs of users who were deleted or moved, and those whose nightly import or credentials are gone.
func (r *runner) cancelObsolete(ctx context.Context) {
	state, self := r.d.Company.State(), r.d.Offices.Self()
	settings := sync.OnceValue(r.d.settings) // read under the lock, so that no job is newer than the settings
	r.startCanceling(ctx, func(j *job) bool {
		u, ok := state.User(j.user)
		if !ok || u.Deleted != 0 || u.Home != self {
			return true
		}
		s := settings()
		return j.isNightly() && (j.migration != s.id || !s.isNightly(u)) || j.usesVault && !s.OpensAllMailboxes()
	})
}
