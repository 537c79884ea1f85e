package migration

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// A cutover is a value in the domain state. Each home reacts to it with a final run for its users. The candidate that started it
// waits for those runs and stores the result, also after a restart.

const (
	// finalRunWait is how long an office holds a request for the result of its final run.
	finalRunWait = 20 * time.Second
	// officeGrace is how long a cutover waits for an office that does not respond, which is enough for a restart.
	officeGrace = 5 * time.Minute
	// retryPause is the time between attempts to reach an office or the master.
	retryPause = 15 * time.Second
)

// checkCutover returns an error if a cutover cannot start.
func (o *Importer) checkCutover(s settings, r apitypes.CutoverRequest) error {
	if s.cutover.State == apitypes.CutoverDone {
		return apitypes.Errorf(apitypes.Conflict, "cutover.done", "The cutover has already been completed.")
	}
	if err := o.checkNightly(s); err != nil || r.Force {
		return err
	}
	if len(s.nightlyUsers(o.d.Company.State(), 0)) == 0 {
		return &apitypes.Error{Kind: apitypes.Conflict, Code: "cutover.empty", Text: "No user has a nightly import.",
			NextStep: "Start the import before the cutover."}
	}
	// Another candidate can take over from one that has failed.
	if office, _ := mesh.ParseNodeID(s.cutover.Office); s.cutover.State == apitypes.CutoverRunning &&
		isCandidate(o.d.Company.State(), office) && o.d.Offices.IsReachable(office) {
		return apitypes.Errorf(apitypes.Conflict, "cutover.running", "The cutover is already in progress.")
	}
	return nil
}

// confirmCutover returns the confirmation for api.StartCutover.
func (o *Importer) confirmCutover(ctx context.Context, r apitypes.CutoverRequest) (c apitypes.Confirmation, err error) {
	s := o.d.settings()
	if err := o.checkCutover(s, r); err != nil {
		return c, err
	}
	state := o.d.Company.State()
	nightly := len(s.nightlyUsers(state, 0))
	c = apitypes.Confirmation{ActionLabel: "Start the cutover",
		Text: "A final import will run now. " +
			"When it is complete, the nightly imports will end and the credentials for the old server will be deleted."}
	if r.Force {
		c = apitypes.Confirmation{ActionLabel: "Force the cutover",
			Text: "The nightly imports will end and the credentials for the old server will be deleted, even if some data has not been imported."}
	}
	c = c.WithLine("Users with a nightly import: %d.", nightly)
	if n := len(usersAt(state, 0)) - nightly; n > 0 {
		c = c.WithLine("Users who will get no final import because they have no nightly import: %d.", n)
	}
	c.Lines = append(c.Lines, "Mail that reaches the old server afterward is not imported.")
	items, err := o.checklist(ctx)
	for _, item := range items {
		if item.State == apitypes.StepOpen {
			c = c.WithLine("Not done yet: %v", item.Text)
		}
	}
	return c, err
}

// startCutover implements api.StartCutover.
func (o *Importer) startCutover(ctx context.Context, r apitypes.CutoverRequest) (apitypes.Cutover, error) {
	s := o.d.settings()
	if err := o.checkCutover(s, r); err != nil {
		return apitypes.Cutover{}, err
	}
	if c := s.cutover.Cutover; r.Force && c.State != "" {
		if c.State == apitypes.CutoverRunning {
			c = o.tally(ctx, s, apitypes.FinalRunRequest{Started: c.Started}).Cutover
		}
		c.IsForced = true
		return o.endCutover(ctx, c)
	}
	c := storedCutover{Migration: s.id, Office: o.d.Offices.Self().String(),
		Cutover: apitypes.Cutover{State: apitypes.CutoverRunning, Started: o.d.Now(), IsForced: r.Force}}
	_, err := o.d.Company.Propose(ctx, part.CutoverSetting.Command(encode(c)))
	return c.Cutover, err
}

// endCutover stores the result of the cutover that started at c.Started. If it is complete or forced, the same command deletes the
// credentials and ends all enrollments. The server stays, so that users can still import if it accepts their own passwords.
func (o *Importer) endCutover(ctx context.Context, c apitypes.Cutover) (apitypes.Cutover, error) {
	if err := o.d.Company.WaitUntilCaughtUp(ctx); err != nil {
		return c, err
	}
	var result apitypes.Cutover
	_, err := o.d.Company.Update(ctx, func() (command domain.Body, _ error) {
		result, command = o.planEnd(c)
		return command, nil
	})
	return result, err
}

// planEnd returns the result of the cutover c and the command that stores it, if one is needed.
func (o *Importer) planEnd(c apitypes.Cutover) (apitypes.Cutover, domain.Body) {
	s := o.d.settings()
	if !s.cutover.Started.Equal(c.Started) || s.cutover.State == apitypes.CutoverDone {
		return s.cutover.Cutover, nil // it was canceled, restarted or forced meanwhile
	}
	command, id := &domain.SetSettings{Values: map[string]string{}}, s.id
	c.State, c.Ended = apitypes.CutoverIncomplete, o.d.Now()
	if c.IsForced || c.IncompleteUsers == 0 {
		c.State, id = apitypes.CutoverDone, identity.NewID().String()
		s.MasterAccount, s.Provider, s.Application = "", "", ""
		command = saveCommand(s.OldServer, id, s.needsApplication)
		pausedKey.Remove(command.Values)
	}
	stored := storedCutover{Cutover: c, Migration: id, Office: o.d.Offices.Self().String()}
	part.CutoverSetting.MustPut(command.Values, encode(stored))
	return c, command
}

// runCutover is the task that calls conductCutover. Its errors mean that there is no master, which raises no alert.
func (o *Importer) runCutover(ctx context.Context) (time.Duration, error) {
	if err := o.conductCutover(ctx); err != nil && ctx.Err() == nil {
		o.d.Log.Warn("could not save the result of the cutover", "err", err)
		return retryPause, nil
	}
	return task.UntilWoken, nil
}

// conductCutover waits for the final runs of a cutover that this office has started, if there is one, and stores the result.
func (o *Importer) conductCutover(ctx context.Context) error {
	lastFullRound := time.Now()
	for ctx.Err() == nil {
		s := o.d.settings()
		if s.cutover.State != apitypes.CutoverRunning || s.cutover.Office != o.d.Offices.Self().String() {
			return nil
		}
		if !s.OpensAllMailboxes() { // the credentials were removed, so there can be no final run
			_, err := o.d.Company.Propose(ctx, part.CutoverSetting.Command(""))
			return err
		}
		pause := time.After(retryPause)
		t := o.tally(ctx, s, apitypes.FinalRunRequest{Started: s.cutover.Started, Wait: true})
		if len(t.Unreachable) == 0 {
			lastFullRound = time.Now()
		}
		if ctx.Err() == nil && !t.isRunning && (len(t.Unreachable) == 0 || time.Since(lastFullRound) >= officeGrace) {
			_, err := o.endCutover(ctx, t.Cutover)
			return err
		}
		select {
		case <-pause:
		case <-ctx.Done():
		}
	}
	return nil
}

// tally is the progress of a cutover at all offices.
type tally struct {
	apitypes.Cutover
	isRunning bool
}

// tally asks the homes of the users who have a nightly import for the result of their final run.
func (o *Importer) tally(ctx context.Context, s settings, q apitypes.FinalRunRequest) tally {
	ctx, cancel := context.WithTimeout(ctx, finalRunWait+api.OfficeTimeout)
	defer cancel()
	if !q.Wait {
		ctx, cancel = context.WithTimeout(ctx, api.OfficeTimeout)
		defer cancel()
	}
	ctx = apitypes.WithActor(ctx, apitypes.Actor{Name: domain.SystemActor(o.d.Offices.Name()), Role: apitypes.CompanyAdmin})
	state := o.d.Company.State()
	homes := homesOf(s.nightlyUsers(state, 0))
	results, errs := make([]apitypes.FinalRun, len(homes)), make([]error, len(homes))
	var calls sync.WaitGroup
	for i, home := range homes {
		calls.Go(func() {
			if n, ok := state.Node(home); !ok {
				errs[i] = errors.New("unknown office")
			} else if home == o.d.Offices.Self() {
				results[i], errs[i] = o.runner.finalRun(ctx, q)
			} else {
				results[i], errs[i] = api.OfficeFinalImports.Call(ctx, o.d.Offices.APIClient(ctx, n), q)
			}
		})
	}
	calls.Wait()
	t := tally{Cutover: apitypes.Cutover{State: s.cutover.State, Started: q.Started, IsForced: s.cutover.IsForced}}
	for i, home := range homes {
		if errs[i] != nil {
			t.Unreachable = append(t.Unreachable, state.NodeName(home))
		}
	}
	// The users are listed again, because one may have moved or been enrolled meanwhile. Only a user's home is trusted about that user.
	for _, u := range s.nightlyUsers(state, 0) {
		var isComplete, hasEnded, isUnreachable bool
		if i := slices.Index(homes, u.Home); i >= 0 {
			isComplete, hasEnded = results[i].Complete[u.Mailbox.String()]
			isUnreachable = errs[i] != nil
		}
		if !isComplete {
			t.IncompleteUsers++
		}
		t.isRunning = t.isRunning || !hasEnded && !isUnreachable
	}
	return t
}

// finalRun implements api.OfficeFinalImports.
func (r *runner) finalRun(ctx context.Context, q apitypes.FinalRunRequest) (apitypes.FinalRun, error) {
	timeout := time.After(finalRunWait)
	for {
		var plans map[mesh.MailboxID]plan
		var replanned chan struct{}
		out := apitypes.FinalRun{Complete: map[string]bool{}}
		r.update(func() {
			plans, replanned = r.plans, r.planned
			for m, p := range plans {
				// A later run, such as one with a corrected user name, replaces the result.
				isRepeated := r.stale[m] || r.jobs[m] != nil && r.jobs[m].isNightly()
				if h := p.record.History; h.Cutover.Equal(q.Started) && !isRepeated {
					out.Complete[m.String()] = h.Failures == 0 && h.Deletions == 0
				}
			}
		})
		if !q.Wait || len(plans) > 0 && len(out.Complete) == len(plans) {
			return out, nil
		}
		select {
		case <-replanned:
		case <-timeout:
			return out, nil
		case <-ctx.Done():
			return out, ctx.Err()
		}
	}
}
