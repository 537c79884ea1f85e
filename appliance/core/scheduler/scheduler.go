// Package scheduler makes changes to the company that become due without a request, such as a planned offboarding. The master
// makes them at once. Another master candidate steps in if the master does not see the work: its clock is behind, or only that
// candidate knows of a theft. Work that only the master may do is a task.Task with AtMaster instead.
package scheduler

import (
	"context"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
)

const (
	// StepIn is how long an office waits for the master, and for each candidate before it.
	StepIn = 5 * time.Second
	// RestAfter is the pause after a round, in which further changes accumulate.
	RestAfter = time.Second
	// retryAfter is the pause after a failure.
	retryAfter = 30 * time.Second
	// lookAgain limits the wait for a date, because the clock may be set in the meantime.
	lookAgain = time.Hour
)

// Due returns the work that is due now, and the time at which more will be due, or zero if that is unknown. Work that fails
// is retried as long as Due returns it.
type Due func() (todo []func(context.Context) error, next time.Time)

type scheduler struct {
	h   part.Host
	due Due
	// dueSince is when work became due, or zero. No work is done before restUntil.
	dueSince, restUntil time.Time
}

// Step returns the step of a task that does the due work. The task must be woken whenever the result of due may have changed.
func Step(h part.Host, due Due) task.Step { return (&scheduler{h: h, due: due}).step }

func (s *scheduler) step(ctx context.Context) (time.Duration, error) {
	now := time.Now()
	todo, next := s.due()
	if len(todo) == 0 {
		s.dueSince = time.Time{}
		if next.IsZero() {
			return task.UntilWoken, nil
		}
		return min(max(next.Sub(s.h.Company.Now()), time.Second), lookAgain), nil
	}
	if s.dueSince.IsZero() {
		s.dueSince = now
	}
	if wait := max(s.patience()-now.Sub(s.dueSince), s.restUntil.Sub(now)); wait > 0 {
		return wait, nil
	}
	if s.h.Offices.Master() == 0 {
		return StepIn, nil
	}
	rest := RestAfter
	for _, do := range todo {
		if err := do(ctx); err != nil && ctx.Err() == nil {
			s.h.Log.Warn("scheduled change failed", "err", err)
			rest = retryAfter
		}
	}
	s.dueSince = time.Time{}
	s.restUntil = time.Now().Add(rest)
	return rest, nil
}

// patience is how long this office waits for others to do the due work.
func (s *scheduler) patience() time.Duration {
	master := s.h.Offices.Master()
	if master == s.h.Offices.Self() {
		return 0
	}
	before := 1
	for _, x := range s.h.Company.State().Members() {
		if x.Candidate() && x.ID < s.h.Offices.Self() && x.ID != master {
			before++
		}
	}
	return time.Duration(before) * StepIn
}
