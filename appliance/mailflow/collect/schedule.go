package collect

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/laststatus"
	"posthouse/appliance/core/task"
	"posthouse/mailstore/imapfetch"
	"posthouse/mesh/panics"
)

const (
	// confirmDelay is the time until the run that confirms, and deletes, what was just fetched.
	confirmDelay = 10 * time.Second
	// retryDelay is the time after the first failure. Later ones wait for the account's interval.
	retryDelay       = time.Minute
	failuresForAlert = 3
	// maxPostponed is how many runs in a row a provider may postpone before they count as failed.
	maxPostponed = 30
)

// job is what the master remembers about an account. Losing it only brings the next run forward.
type job struct {
	account         account
	passwordVersion uint64
	due             time.Time // zero: now
	nextSignIn      time.Time // the earliest that the provider allows
	postponedRuns   int
	refusal         string // the provider's reply, if it has postponed the last run
	isRunning       bool
	status          runStatus
	memory          *memory // only the running worker uses its fields
}

// runStatus is the part of a job that outlasts a restart.
type runStatus struct {
	Last         *apitypes.CollectRun `json:"last,omitempty"`
	FailedRuns   int                  `json:"failed_runs,omitempty"`
	FailingSince time.Time            `json:"failing_since,omitzero"`
	Unverified   int                  `json:"unverified,omitempty"` // of the last run
}

// statusKey is indexed by the account's ID.
const statusKey laststatus.Key[map[string]runStatus] = "collect"

// saveStatus stores the status of all jobs. The caller holds s.mu.
func (s *Service) saveStatus() {
	all := map[string]runStatus{}
	for id, j := range s.jobs {
		all[id] = j.status
	}
	if len(all) == 0 {
		all = nil
	}
	statusKey.Set(s.h.LastStatus, all)
}

// start returns when the next run may start.
func (j *job) start() time.Time {
	if j.nextSignIn.After(j.due) {
		return j.nextSignIn
	}
	return j.due
}

// requestRun makes an account due.
func (s *Service) requestRun(a account) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if j := s.jobs[a.id()]; j != nil {
		j.due = time.Time{}
		j.refusal = ""
	}
	s.wakeWorkers()
}

func (s *Service) wakeWorkers() {
	for i := range s.wake {
		s.wake[i].Notify()
	}
}

// claim returns the run that has been due longest, or else the time until one is due.
func (s *Service) claim() (*job, *run, time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var next *job
	isEnabled := map[string]bool{}
	for _, a := range accountsKey.Get(s.state) {
		if a.Disabled {
			continue
		}
		id := a.id()
		isEnabled[id] = true
		if s.jobs[id] == nil {
			s.jobs[id] = &job{status: statusKey.Get(s.h.LastStatus)[id]}
		}
		j := s.jobs[id]
		if j.memory == nil || j.account.To != a.To {
			j.memory = newMemory()
		}
		if version := passwords.For(id).Version(s.state); j.account != a || j.passwordVersion != version {
			j.account = a
			j.passwordVersion = version
			j.due = time.Time{}
		}
		if t := s.trials[id]; t != nil && t.nextSignIn.After(j.nextSignIn) {
			j.nextSignIn = t.nextSignIn
		}
		if !j.isRunning && (next == nil || j.start().Before(next.start())) {
			next = j
		}
	}
	maps.DeleteFunc(s.jobs, func(id string, j *job) bool { return !isEnabled[id] && !j.isRunning })
	s.saveStatus() // a claim follows each run, except one that a stop has interrupted
	if next == nil {
		return nil, nil, task.UntilWoken
	}
	if wait := time.Until(next.start()); wait > 0 {
		return nil, nil, wait
	}
	next.isRunning = true
	next.due = time.Now()
	return next, &run{Service: s, account: next.account, memory: next.memory}, 0
}

func (s *Service) step(ctx context.Context) (time.Duration, error) {
	if !s.isCollector() {
		return s.standBy(), nil
	}
	j, r, wait := s.claim()
	if j == nil {
		return wait, nil
	}
	err := panics.Catch(s.h.Log, "mail collection", func() error { return r.collect(ctx) })
	if err != nil && ctx.Err() == nil {
		s.h.Log.Info("cannot collect mail", "mailbox", r.Name, "err", err)
	}
	s.finish(j, r, err)
	s.wakeWorkers() // this one may be busy when the job is due again
	return 0, nil
}

func (s *Service) finish(j *job, r *run, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	j.isRunning = false
	j.nextSignIn = r.nextSignIn
	j.refusal = ""
	if !errors.Is(err, imapfetch.ErrLater) {
		j.postponedRuns = 0
	} else if j.postponedRuns < maxPostponed {
		j.postponedRuns++
		j.refusal = err.Error()
		j.due = time.Now().Add(retryDelay) // an administrator may request an earlier run
		return
	}

	r.result.At = s.h.Now()
	if err == nil {
		j.status = runStatus{}
		if t := s.trials[r.id()]; t != nil && t.listing.Since == r.Since {
			delete(s.trials, r.id())
		}
	} else {
		j.status.FailedRuns++
		j.status.FailingSince = cmp.Or(j.status.FailingSince, r.result.At)
		r.result.Error = err.Error()
	}
	j.status.Last = new(r.result)
	j.status.Unverified = r.unverified
	delay := time.Duration(r.IntervalMinutes) * time.Minute
	switch {
	case j.due.IsZero(): // another run was requested meanwhile
		return
	case j.status.FailedRuns == 1:
		delay = retryDelay
	case r.fetched > 0 && r.hasMore:
		delay = 0
	case r.fetched > 0 || r.hasMore:
		delay = confirmDelay
	}
	j.due = time.Now().Add(delay)
}

// statusOf returns the zero value unless this office collects and has finished a run.
func (s *Service) statusOf(a account) runStatus {
	if a.Disabled || !s.isCollector() {
		return runStatus{}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if j := s.jobs[a.id()]; j != nil {
		return j.status
	}
	return statusKey.Get(s.h.LastStatus)[a.id()]
}

// lastRun returns the last run for administrators, with the reason and the end of a postponement.
func (s *Service) lastRun(a account) *apitypes.CollectRun {
	last := s.statusOf(a).Last
	if a.Disabled || !s.isCollector() {
		return last
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	j := s.jobs[a.id()]
	if j == nil {
		return last
	}
	reason := j.refusal
	isTooEarly := !j.due.After(time.Now()) && j.nextSignIn.After(time.Now())
	if isTooEarly && reason == "" {
		reason = "the provider allows no earlier sign-in"
	}
	if reason == "" {
		return last
	}

	postponed := *cmp.Or(last, new(apitypes.CollectRun))
	postponed.Error = reason
	postponed.PostponedUntil = s.h.Now().Add(max(time.Until(j.start()), 0))
	return &postponed
}

func (s *Service) conditions(_ time.Time, add func(alerts.Condition)) {
	for _, a := range accountsKey.Get(s.state) {
		status := s.statusOf(a)
		last := status.Last
		if last == nil {
			continue
		}

		if status.FailedRuns >= failuresForAlert {
			add(alerts.Warningf(alerts.CollectionFailing, a.Name, "Mail from the mailbox %s cannot be collected: %s", a.Name, last.Error).
				WithNext("The mail stays at the provider. Check the settings on the page Collected mailboxes.").WithSince(status.FailingSince))
		}
		if last.Oversized > 0 {
			add(alerts.Warningf(alerts.CollectionOversized, a.Name,
				"Messages in the mailbox %s are too large to collect and stay at the provider (%d).", a.Name, last.Oversized).
				WithNext("Read and delete them at the provider, or raise the maximum message size."))
		}
		if unverified := status.Unverified; unverified > 0 {
			add(alerts.Warningf(alerts.CollectionUnverified, a.Name,
				"Messages in the mailbox %s cannot be compared with the collected mail and stay at the provider (%d).", a.Name, unverified).
				WithNext("Check that they have arrived, and delete them at the provider."))
		}
	}
}
