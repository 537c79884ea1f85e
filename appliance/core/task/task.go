// Package task runs a node's background work. A feature writes one step and lists it in Part.Tasks.
// The Runner supplies the loop: it waits until the node is ready, retries with back-off, logs errors,
// recovers from panics and raises an alert for a task that keeps failing.
//
//	task.Task{Name: "quarantine cleanup", Wake: &s.changed, Step: func(ctx context.Context) (time.Duration, error) {
//		return time.Hour, s.deleteExpired(ctx)
//	}}
//	task.Task{Name: "license check", AtMaster: true, Step: task.Daily(3, s.companyTime, s.check)}
//
// A test can call Step directly, or run the loop with a zero Runner: go task.Runner{}.Run(ctx, t).
package task

import (
	"context"
	"math"
	"sync"
	"time"
)

// UntilWoken is the delay of a task that has nothing to do until its Wake signal is notified. It is
// the longest duration, so it can be combined with other delays by min.
const UntilWoken time.Duration = math.MaxInt64

// Step does one round of work and returns the delay until the next round. A delay of zero or less
// starts the next round at once.
//
// After an error, the Runner logs it and retries with back-off, but no later than next if next is
// positive. For an expected obstacle that deserves neither a warning nor an alert, return the retry
// delay and a nil error.
type Step func(ctx context.Context) (next time.Duration, err error)

// Task is background work that is repeated until the node stops. Its steps never overlap.
type Task struct {
	// Name is a lowercase noun phrase, such as "quarantine cleanup", that is unique within the node.
	// Administrators see it in logs and alerts.
	Name string
	// AtMaster restricts the task to the master. The task starts over each time that this office
	// becomes the master. A step in progress is not canceled when the office loses that role.
	AtMaster bool
	// Delay is the time from readiness to the first step. It may be UntilWoken.
	Delay time.Duration
	// Wake, if not nil, ends any delay early, including Delay and the back-off. A notification during
	// a step causes one more step.
	Wake *Signal
	// Step is the work.
	Step Step
}

// Signal wakes one goroutine. Notifications that have not been received yet are merged into one. The
// zero value is ready to use and must not be copied after its first use.
type Signal struct {
	once sync.Once
	c    chan struct{}
}

// Notify wakes the receiver. It never blocks.
func (s *Signal) Notify() {
	select {
	case s.channel() <- struct{}{}:
	default:
	}
}

// C returns the channel that delivers the notifications, for loops that are not a Task. The channel
// of a nil Signal is never ready.
func (s *Signal) C() <-chan struct{} {
	if s == nil {
		return nil
	}
	return s.channel()
}

func (s *Signal) channel() chan struct{} {
	s.once.Do(func() { s.c = make(chan struct{}, 1) })
	return s.c
}

// Every returns a Step that calls work, and calls it again interval after it has returned.
func Every(interval time.Duration, work func(context.Context) error) Step {
	return func(ctx context.Context) (time.Duration, error) { return interval, work(ctx) }
}

// Daily returns a Step that calls work once a day at the given hour (0 to 23), and repeats it until
// it succeeds. now returns the time in the company's time zone. A run that was due before the first
// step is not made up for.
func Daily(hour int, now func() time.Time, work func(context.Context) error) Step {
	const longestDay = 25 * time.Hour
	var last time.Time
	return func(ctx context.Context) (time.Duration, error) {
		t := now()
		switch due := NextAt(last.In(t.Location()), hour); {
		case last.IsZero() || due.Sub(t) > longestDay: // the first step, or the clock was set back
			last = t
		case !t.Before(due):
			if err := work(ctx); err != nil {
				return 0, err
			}
			last, t = t, now()
		}
		// Timers do not follow changes of the clock or the time zone, so check at least hourly.
		return min(NextAt(last.In(t.Location()), hour).Sub(t), time.Hour), nil
	}
}

// NextAt returns the first time after t at which a clock in t's location shows the given full hour.
func NextAt(t time.Time, hour int) time.Time {
	for day := t.Day(); ; day++ {
		if at := time.Date(t.Year(), t.Month(), day, hour, 0, 0, 0, t.Location()); at.After(t) {
			return at
		}
	}
}
