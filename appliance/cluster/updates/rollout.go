package updates

import (
	"context"
	"encoding/json"
	"strconv"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
)

// A rollout updates all offices, one at a time. The master runs it and is updated last, so the next master has nothing
// left to do. The progress is not stored; it follows from the status that the offices report.

const (
	// rolloutWindow is how long after its start a rollout may begin to update another office.
	rolloutWindow = 4 * time.Hour
	// recoveryLimit is how long an office may take to become healthy after its update.
	recoveryLimit = 10 * time.Minute
	// rolloutActor is the name of a rollout in the audit log.
	rolloutActor = "update of all offices"
)

// rolloutStart returns when the current rollout began. ok is false if there is none.
func rolloutStart(state setting.State, now time.Time) (at time.Time, ok bool) {
	if since, err := time.Parse(time.RFC3339, sinceKey.Get(state)); err == nil {
		at = since
	}
	if hour, err := strconv.Atoi(hourKey.Get(state)); err == nil {
		tonight := time.Date(now.Year(), now.Month(), now.Day(), hour, 0, 0, 0, now.Location())
		if tonight.After(now) {
			tonight = tonight.AddDate(0, 0, -1)
		}
		if tonight.After(at) {
			at = tonight
		}
	}
	if s := lastFailure(state); s != nil && !s.At.Before(at) {
		return at, false
	}
	return at, !at.After(now) && now.Sub(at) < rolloutWindow
}

// nextStep returns the office to update now, or the reason to stop the rollout. It returns neither if the rollout must
// wait or is finished. moved is the time of the last progress that this office knows of.
func nextStep(all apitypes.Updates, began, moved, now time.Time) (office string, stop *apitypes.RolloutFailure) {
	left := ""
	for _, o := range all.Offices {
		switch {
		case o.State == apitypes.UpdateRunning:
			return "", nil
		case o.State == apitypes.UpdateFailed && !o.At.Before(began):
			return "", &apitypes.RolloutFailure{Office: o.Office, Text: o.Text, NextStep: o.NextStep}
		case left == "" && o.Newest != "" && o.State != apitypes.UpdateManual:
			left = o.Office
		}
	}
	if left == "" {
		return "", nil
	}
	// Continue only while all offices are healthy, especially the one that was just updated.
	for _, o := range all.Offices {
		if o.Problem != "" {
			stop = &apitypes.RolloutFailure{Office: o.Office, Text: o.Problem}
		}
	}
	if len(all.Unreachable) > 0 {
		stop = &apitypes.RolloutFailure{Office: all.Unreachable[0], Text: "The office is not responding."}
	}
	if stop == nil {
		return left, nil
	}
	if now.Sub(moved) < recoveryLimit {
		return "", nil
	}
	stop.NextStep = "After fixing the problem, update the remaining offices: posthouse update all"
	return "", stop
}

// rollOut advances the current rollout by one step, if this office is the master.
func (u *Manager) rollOut(ctx context.Context) (time.Duration, error) {
	ctx = apitypes.WithActor(ctx, apitypes.Actor{Name: rolloutActor, Role: apitypes.CompanyAdmin})
	now := u.h.Company.Now()
	start, ok := rolloutStart(setting.Snapshot(u.h.Company.State()), now)
	if !ok || u.h.Offices.Master() != u.h.Offices.Self() {
		u.rolloutStart = time.Time{}
		return time.Minute, nil
	}
	if !start.Equal(u.rolloutStart) {
		u.rolloutStart, u.lastProgress = start, now
	}
	all, err := u.list(ctx)
	if err != nil {
		u.h.Log.Info("could not query the offices' update status", "err", err)
		return time.Minute, nil
	}
	office, stop := nextStep(all, start, u.lastProgress, now)
	if office != "" {
		if err := u.start(ctx, office); err != nil {
			stop = &apitypes.RolloutFailure{Office: office, Text: err.Error()}
		}
		u.lastProgress = now
	}
	if stop != nil {
		u.stop(ctx, *stop)
	} else if isUnfinished(all) {
		return 5 * time.Second, nil
	}
	return time.Minute, nil
}

// isUnfinished reports whether an office is being updated or still needs an update.
func isUnfinished(all apitypes.Updates) bool {
	for _, o := range all.Offices {
		if o.State == apitypes.UpdateRunning || o.Newest != "" && o.State != apitypes.UpdateManual {
			return true
		}
	}
	return false
}

// stop ends the rollout and stores the reason for all offices to show.
func (u *Manager) stop(ctx context.Context, s apitypes.RolloutFailure) {
	s.At = u.h.Company.Now().UTC()
	s.Text, s.NextStep = s.Text[:min(len(s.Text), 1000)], s.NextStep[:min(len(s.NextStep), 1000)]
	text, err := json.Marshal(s)
	if err == nil {
		_, err = u.h.Company.ProposeAs(ctx, rolloutActor, stoppedKey.Command(string(text)))
	}
	u.h.Log.Warn("the update of all offices stopped", "office", s.Office, "why", s.Text, "err", err)
}
