package updates

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
)

const (
	// rolloutWindow is how long after its start a rollout may begin with another office.
	rolloutWindow = 4 * time.Hour
	outOfTime     = "The time limit of 4 hours ended before this office's turn."
	// recoveryLimit is how long a rollout waits for all offices to become healthy.
	recoveryLimit = 10 * time.Minute
	// alertDuration is how long a stopped rollout raises an alert.
	alertDuration = 7 * 24 * time.Hour
	// maxFailureBytes limits each text of a stored failure.
	maxFailureBytes = 1000
	// The delays between two steps while a rollout has work, and otherwise.
	busyInterval = 5 * time.Second
	idleInterval = time.Minute
)

// rolloutKeys are the values in which one kind of rollout stores its nightly hour, its last manual start and its last failure.
type rolloutKeys struct{ hour, since, stopped setting.Key[string] }

var (
	updateKeys  = rolloutKeys{hourKey, sinceKey, stoppedKey}
	restartKeys = rolloutKeys{restartHourKey, restartSinceKey, restartStoppedKey}
)

// A rollout updates or restarts all offices that need it, one at a time. The master runs it and comes last. The progress
// follows from the status that the offices report, so another master can continue it.
type rollout struct {
	rolloutKeys
	actor  string // its name in the audit log
	resume string // the next step after it has stopped
	// survey asks all offices for their status.
	survey func(context.Context) (survey, error)
	// begin starts the work at one office.
	begin func(ctx context.Context, office string) error
	// isDone reports whether a rollout that has no work left may end. If not, a manual start stays open for rolloutWindow.
	isDone func(all survey, start time.Time) bool

	// started identifies the rollout that this office is running, and lastProgress is when it last advanced.
	started, lastProgress time.Time
	// unfinished is the start of a rollout that this master has not seen finish. Only such a rollout is examined after its window.
	unfinished time.Time
}

// survey is the status of all offices.
type survey struct {
	offices     []progress // in rollout order
	unreachable []string
}

func (s survey) hasWork() bool {
	return slices.ContainsFunc(s.offices, func(o progress) bool { return o.isRunning || o.isDue })
}

// isUpdatedSince reports whether an update has brought all offices to one version. Until then, an office that is not due may
// still find that version in the repository. Afterward, an open rollout would undo an administrator's rollback.
func (s survey) isUpdatedSince(start time.Time) bool {
	versions := map[string]bool{}
	hasInstalled := false
	for _, o := range s.offices {
		if o.version != "" {
			versions[o.version] = true
		}
		hasInstalled = hasInstalled || o.installedAt.After(start)
	}
	return hasInstalled && len(versions) == 1
}

// progress is the status of one office.
type progress struct {
	office           string
	isDue, isRunning bool
	isWaiting        bool                     // the office is due, but its update file has not arrived
	isUnknown        bool                     // the office responds, but cannot tell whether it is due
	failure          *apitypes.RolloutFailure // of the last attempt, or nil
	problem          string                   // see rolloutProblem
	version          string                   // empty if the office cannot be updated
	installedAt      time.Time                // when its last installation ended
}

// nightlyHour returns nil if there is no schedule.
func (k rolloutKeys) nightlyHour(state setting.State) *int {
	hour, err := strconv.Atoi(k.hour.Get(state))
	if err != nil {
		return nil
	}
	return &hour
}

// formatHour returns the stored form of a nightly hour, or of -1 for none.
func formatHour(hour int) (string, error) {
	switch {
	case hour == -1:
		return "", nil
	case hour < 0 || hour > 23:
		return "", apitypes.Errorf(apitypes.Usage, "update.hour", "%d is not a valid hour. Enter a number from 0 to 23.", hour)
	}
	return strconv.Itoa(hour), nil
}

func (k rolloutKeys) lastFailure(state setting.State) *apitypes.RolloutFailure {
	var s apitypes.RolloutFailure
	if json.Unmarshal([]byte(k.stopped.Get(state)), &s) != nil {
		return nil // absent, or written by a later version
	}
	return &s
}

// start returns when the current rollout began. ok is false if there is none.
func (k rolloutKeys) start(state setting.State, now time.Time) (at time.Time, ok bool) {
	if since, err := time.Parse(time.RFC3339, k.since.Get(state)); err == nil {
		at = since
	}
	if hour := k.nightlyHour(state); hour != nil {
		tonight := time.Date(now.Year(), now.Month(), now.Day(), *hour, 0, 0, 0, now.Location())
		if tonight.After(now) {
			tonight = tonight.AddDate(0, 0, -1)
		}
		if tonight.After(at) {
			at = tonight
		}
	}
	return at, !k.hasStopped(state, at) && !at.After(now) && now.Sub(at) < rolloutWindow
}

// hasStopped reports whether a failure has ended the rollout that began at start.
func (k rolloutKeys) hasStopped(state setting.State, start time.Time) bool {
	s := k.lastFailure(state)
	return s != nil && !s.At.Before(start)
}

// rolloutOrder returns a comparison of office names: branch-only offices, then candidates, then the master.
func (u *Manager) rolloutOrder() func(a, b string) int {
	rank := map[string]int{}
	master := u.h.Offices.View().Master
	for _, x := range u.h.Company.State().Members() {
		if x.ID == master {
			rank[x.Name] = 2
		} else if x.Candidate() {
			rank[x.Name] = 1
		}
	}
	return func(a, b string) int { return cmp.Or(rank[a]-rank[b], cmp.Compare(a, b)) }
}

// nextStep returns the office to begin with now, or the reason to stop the rollout. It returns neither if the rollout must
// wait or is finished.
func (r *rollout) nextStep(all survey, now time.Time) (office string, stop *apitypes.RolloutFailure) {
	left := ""
	isWaiting := false
	for _, o := range all.offices {
		switch {
		case o.isRunning:
			return "", nil
		case o.failure != nil && o.failure.At.After(r.started): // both have whole seconds, and a retry can follow at once
			return "", o.failure
		case left == "" && o.isDue:
			left = o.office
			isWaiting = o.isWaiting
		}
	}
	if left == "" {
		return "", nil
	}
	if now.Sub(r.started) >= rolloutWindow {
		return "", &apitypes.RolloutFailure{Office: left, Text: outOfTime, NextStep: r.resume}
	}
	if isWaiting {
		r.lastProgress = now
		return "", nil
	}
	// Continue only while all offices are healthy, especially the previous one.
	for _, o := range all.offices {
		if o.problem != "" {
			stop = &apitypes.RolloutFailure{Office: o.office, Text: o.problem}
		}
	}
	if len(all.unreachable) > 0 {
		stop = &apitypes.RolloutFailure{Office: all.unreachable[0], Text: "The office is not responding."}
	}
	if stop == nil {
		return left, nil
	}
	if now.Sub(r.lastProgress) < recoveryLimit {
		return "", nil
	}
	stop.NextStep = r.resume
	return "", stop
}

// rollOut advances one kind of work by one step, so that updates and restarts never overlap: a pending restart, or else the
// updates, or else the restarts.
func (u *Manager) rollOut(ctx context.Context) (time.Duration, error) {
	state := setting.Snapshot(u.h.Company.State())
	for _, r := range []*rollout{u.updates, u.restarts} { // here, because one may spend its whole window waiting for other work
		if start, ok := r.start(state, u.h.Company.Now()); ok {
			r.unfinished = start
		}
	}
	watcher := apitypes.Actor{Name: "restart monitor", Role: apitypes.CompanyAdmin} // the restart may not belong to a rollout
	if u.watchRestart(apitypes.WithActor(ctx, watcher)) {
		u.updates.started, u.restarts.started = time.Time{}, time.Time{} // the wait does not count toward recoveryLimit
		return busyInterval, nil
	}
	if u.advance(ctx, u.updates) {
		u.restarts.started = time.Time{}
		return busyInterval, nil
	}
	if u.advance(ctx, u.restarts) {
		return busyInterval, nil
	}
	return idleInterval, nil
}

// acting returns a context in which the rollout is the caller.
func (r *rollout) acting(ctx context.Context) context.Context {
	return apitypes.WithActor(ctx, apitypes.Actor{Name: r.actor, Role: apitypes.CompanyAdmin})
}

// advance takes the next step of a rollout, if this office is the master, and reports whether work remains.
func (u *Manager) advance(ctx context.Context, r *rollout) (isUnfinished bool) {
	ctx = r.acting(ctx)
	now := u.h.Company.Now()
	state := setting.Snapshot(u.h.Company.State())
	start, ok := r.start(state, now)
	isUnsettled := !start.IsZero() && start.Equal(r.unfinished) && !r.hasStopped(state, start)
	isOverdue := isUnsettled && now.Sub(start) >= rolloutWindow
	if !ok && !isOverdue || u.h.Offices.Master() != u.h.Offices.Self() {
		r.started, r.unfinished = time.Time{}, time.Time{}
		return false
	}
	if !start.Equal(r.started) {
		r.started, r.lastProgress = start, now
	}
	all, err := r.survey(ctx)
	if err != nil {
		u.h.Log.Info("could not query the offices' status", "rollout", r.actor, "err", err)
		return false
	}
	office, stop := r.nextStep(all, now)
	if office != "" {
		err := r.begin(ctx, office)
		refusal, isRefused := errors.AsType[*apitypes.Error](err)
		mustWait := isRefused && refusal.Code == apitypes.CodeUpdateArriving       // a check has begun since the survey
		if err != nil && !mustWait && u.h.Offices.Master() == u.h.Offices.Self() { // else the next master tries
			stop = &apitypes.RolloutFailure{Office: office, Text: err.Error()}
		}
		r.lastProgress = now
	}
	if stop != nil {
		err := setting.Edit(ctx, u.h.Company, func(changes map[string]string) error { return r.putFailure(changes, *stop, now) })
		u.reportStop(ctx, r, *stop, err)
		return false
	}
	if all.hasWork() {
		return true
	}
	r.unfinished = time.Time{}
	if len(all.unreachable) == 0 && r.isDone(all, start) {
		u.end(ctx, r, all)
	}
	return false
}

// putFailure adds the change that ends the rollout and stores the reason for all offices to show.
func (r *rollout) putFailure(changes map[string]string, s apitypes.RolloutFailure, now time.Time) error {
	s.At = now.UTC()
	s.Text, s.NextStep = s.Text[:min(len(s.Text), maxFailureBytes)], s.NextStep[:min(len(s.NextStep), maxFailureBytes)]
	text, err := json.Marshal(s)
	r.stopped.MustPut(changes, string(text))
	return err
}

// reportStop logs a failure. storeErr is the result of storing it; after an error, the next step finds the failure again.
func (u *Manager) reportStop(ctx context.Context, r *rollout, s apitypes.RolloutFailure, storeErr error) {
	u.h.Log.Warn("a rollout stopped", "rollout", r.actor, "office", s.Office, "why", s.Text, "err", storeErr)
	if storeErr == nil {
		u.record(ctx, "Stopped at the office "+s.Office+": "+s.Text[:min(len(s.Text), maxFailureBytes)])
	}
}

// end forgets the manual start of a finished rollout, and the failure of an earlier one unless that office is still unknown.
func (u *Manager) end(ctx context.Context, r *rollout, all survey) {
	err := setting.Edit(ctx, u.h.Company, func(changes map[string]string) error {
		state := setting.Snapshot(u.h.Company.State())
		if start, ok := r.start(state, u.h.Company.Now()); !ok || !start.Equal(r.started) {
			return nil
		}
		r.since.Remove(changes)
		failure := r.lastFailure(state)
		if failure == nil || !slices.ContainsFunc(all.offices, func(o progress) bool { return o.isUnknown && o.office == failure.Office }) {
			r.stopped.Remove(changes)
		}
		return nil
	})
	if err != nil {
		u.h.Log.Info("could not end a rollout", "rollout", r.actor, "err", err)
	}
}

// record adds an event that has already happened to the audit log.
func (u *Manager) record(ctx context.Context, text string) {
	if err := u.h.Company.RecordAudit(ctx, text); err != nil && ctx.Err() == nil {
		u.h.Log.Warn("could not write to the audit log", "err", err)
	}
}
