package task

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/mesh/panics"
)

const (
	// The back-off doubles from firstRetry to lastRetry.
	firstRetry = 5 * time.Second
	lastRetry  = 10 * time.Minute
	// alertAfter outlasts an election, and the restart of another office.
	alertAfter = 15 * time.Minute
	// panicAlertLife is long enough for an administrator to see the alert on the next day.
	panicAlertLife = 24 * time.Hour
)

// Runner runs tasks. Every field may be nil: a zero Runner is always ready, is the master, and
// reports nothing.
type Runner struct {
	Log    *slog.Logger
	Alerts *alerts.Registry
	// IsReady reports whether the node has started, so that tasks can use its storage and configuration.
	IsReady func() bool
	// IsMaster reports whether this office is the master.
	IsMaster func() bool
	// Changed returns a channel that is closed at the next change of IsReady or IsMaster. It may also be
	// closed at other times.
	Changed func() <-chan struct{}
}

// Run repeats t.Step until ctx is done. A panic in the step counts as an error. A task that has only
// failed for 15 minutes has an alert until it succeeds or this office stops running it.
func (r Runner) Run(ctx context.Context, t Task) {
	for ctx.Err() == nil {
		if changed := r.changed(); r.mayRun(t) {
			r.repeat(ctx, t)
		} else {
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	}
}

// repeat runs steps for as long as this office may run t.
func (r Runner) repeat(ctx context.Context, t Task) {
	registry := cmp.Or(r.Alerts, alerts.New(nil))
	defer registry.Clear(alerts.TaskFailing, t.Name)
	var backoff time.Duration
	var failingSince time.Time
	for next := t.Delay; r.sleep(ctx, t, next); {
		next = 0 // for a step that panics
		err := panics.Catch(r.log(), t.Name, func() (err error) {
			next, err = t.Step(ctx)
			return err
		})
		if err == nil || ctx.Err() != nil {
			backoff = 0
			registry.Clear(alerts.TaskFailing, t.Name)
			continue
		}
		r.log().Warn("background task failed; will retry", "task", t.Name, "err", err)
		if backoff == 0 {
			failingSince = time.Now()
		} else if time.Since(failingSince) >= alertAfter {
			registry.Set(alerts.Condition{Name: alerts.TaskFailing, Subject: t.Name, Severity: alerts.SeverityWarning,
				Text:     fmt.Sprintf("The background task “%s” keeps failing.", t.Name),
				NextStep: "Posthouse will retry automatically. The log of this office shows the cause."})
		}
		if backoff = increase(backoff); next <= 0 || next > backoff {
			next = backoff
		}
	}
}

// sleep waits for the delay or a notification. It returns false once this office may not run t.
func (r Runner) sleep(ctx context.Context, t Task, delay time.Duration) bool {
	var due <-chan time.Time
	if delay != UntilWoken {
		due = time.After(delay)
	}
	for isDue := false; ; {
		changed := r.changed() // before the check, so that no change is missed
		if ctx.Err() != nil || !r.mayRun(t) {
			return false
		}
		if isDue {
			return true
		}
		select {
		case <-due:
			isDue = true
			select {
			case <-t.Wake.C(): // the coming step covers this notification too
			default:
			}
		case <-t.Wake.C():
			isDue = true
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// Supervise calls run, a long-running loop that does not fit a Task, and returns its result. After a
// panic it calls run again with back-off, or returns nil if ctx is done first. It does not wait for
// readiness.
func (r Runner) Supervise(ctx context.Context, name string, run func(context.Context) error) error {
	var backoff time.Duration
	for {
		started, hasReturned := time.Now(), false
		err := panics.Catch(r.log(), name, func() error {
			err := run(ctx)
			hasReturned = true
			return err
		})
		if hasReturned {
			return err
		}
		if time.Since(started) > lastRetry {
			backoff = 0
		}
		backoff = increase(backoff)
		select {
		case <-time.After(backoff):
		case <-ctx.Done():
			return nil
		}
	}
}

func increase(backoff time.Duration) time.Duration { return min(max(2*backoff, firstRetry), lastRetry) }

func (r Runner) mayRun(t Task) bool {
	return (r.IsReady == nil || r.IsReady()) && (!t.AtMaster || r.IsMaster == nil || r.IsMaster())
}

func (r Runner) changed() <-chan struct{} {
	if r.Changed == nil {
		return nil
	}
	return r.Changed()
}

func (r Runner) log() *slog.Logger { return cmp.Or(r.Log, slog.New(slog.DiscardHandler)) }

// AlertOnPanic returns a notify function for panics.Watch. The function raises one alert for each kind
// of work, which ends a day after the last panic in that work.
func AlertOnPanic(registry *alerts.Registry) func(what string) {
	var mu sync.Mutex
	expiries := map[string]*time.Timer{}
	return func(what string) {
		mu.Lock()
		if old := expiries[what]; old != nil {
			old.Stop()
		}
		expiries[what] = time.AfterFunc(panicAlertLife, func() { registry.Clear(alerts.InternalError, what) })
		mu.Unlock()
		registry.Set(alerts.Condition{Name: alerts.InternalError, Subject: what, Severity: alerts.SeverityWarning,
			Text:     fmt.Sprintf("Posthouse recovered from an internal error in “%s”.", what),
			NextStep: "Update Posthouse. If the error recurs, report it and include the log of this office."})
	}
}
