package updates

import (
	"context"
	"encoding/json"
	"strconv"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh/domain"
)

// In a round all offices are updated, one after the other. The master sees to it and is the last:
// who leads then finds nothing left to do. Nobody remembers how far a round is: it follows from
// what the offices say of themselves.

const (
	// roundLasts is how long after its hour a round may begin one more office.
	roundLasts = 4 * time.Hour
	// recovers is how long an office may take until it is well after its update.
	recovers = 10 * time.Minute
	// who is named in the record of changes.
	who = "update of all offices"
)

// began returns when the present round began; ok is false when there is none.
func began(values map[string]string, now time.Time) (at time.Time, ok bool) {
	if since, err := time.Parse(time.RFC3339, values[sinceKey]); err == nil {
		at = since
	}
	if hour, err := strconv.Atoi(values[hourKey]); err == nil {
		tonight := time.Date(now.Year(), now.Month(), now.Day(), hour, 0, 0, 0, now.Location())
		if tonight.After(now) {
			tonight = tonight.AddDate(0, 0, -1)
		}
		if tonight.After(at) {
			at = tonight
		}
	}
	if s := stopped(values); s != nil && !s.At.Before(at) {
		return at, false
	}
	return at, !at.After(now) && now.Sub(at) < roundLasts
}

// next says what a round does now: update an office, or stop; neither: wait, or all is done.
// moved is when something has changed last, as far as this office knows.
func next(all apitypes.Updates, began, moved, now time.Time) (office string, stop *apitypes.RolloutFailure) {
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
	// The next one only when all are well, above all the last one.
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
	if now.Sub(moved) < recovers {
		return "", nil
	}
	stop.NextStep = "After fixing the problem, update the remaining offices: posthouse update all"
	return "", stop
}

// rollOut advances the current rollout by one step, if this office is the master.
func (u *Manager) rollOut(ctx context.Context) (time.Duration, error) {
	ctx = apitypes.WithActor(ctx, apitypes.Actor{Name: who, Role: apitypes.CompanyAdmin})
	now := u.h.Company.Now()
	start, ok := began(u.h.Company.State().Settings().Values, now)
	if !ok || u.h.Offices.Master() != u.h.Offices.Self() {
		u.rolloutStart = time.Time{}
		return time.Minute, nil
	}
	if !start.Equal(u.rolloutStart) {
		u.rolloutStart, u.lastProgress = start, now
	}
	all, err := u.all(ctx)
	if err != nil {
		u.h.Log.Info("could not query the offices' update status", "err", err)
		return time.Minute, nil
	}
	office, stop := next(all, start, u.lastProgress, now)
	if office != "" {
		if err := u.begin(ctx, office); err != nil {
			stop = &apitypes.RolloutFailure{Office: office, Text: err.Error()}
		}
		u.lastProgress = now
	}
	if stop != nil {
		u.stop(ctx, *stop)
	} else if pending(all) {
		return 5 * time.Second, nil
	}
	return time.Minute, nil
}

// pending reports whether a round has something to do, or to wait for.
func pending(all apitypes.Updates) bool {
	for _, o := range all.Offices {
		if o.State == apitypes.UpdateRunning || o.Newest != "" && o.State != apitypes.UpdateManual {
			return true
		}
	}
	return false
}

// stop ends the round, and says why to all offices.
func (u *Manager) stop(ctx context.Context, s apitypes.RolloutFailure) {
	s.At = u.h.Company.Now().UTC()
	s.Text, s.NextStep = s.Text[:min(len(s.Text), 1000)], s.NextStep[:min(len(s.NextStep), 1000)]
	text, err := json.Marshal(s)
	if err == nil {
		_, err = u.h.Company.ProposeAs(ctx, who, &domain.SetSettings{Values: map[string]string{stoppedKey: string(text)}})
	}
	u.h.Log.Warn("the update of all offices stopped", "office", s.Office, "why", s.Text, "err", err)
}
