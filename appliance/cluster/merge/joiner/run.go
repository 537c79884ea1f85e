package joiner

import (
	"context"
	"errors"
	"fmt"
	"time"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

const alertSubject = "switchover"

const (
	// retryPause is the pause after the other company's reply, such as "not approved yet".
	retryPause = 3 * time.Second
	// backupPause is the pause after a failed backup, which may have written a lot.
	backupPause = time.Minute
)

var errBackup = errors.New("the backup failed")

// Run prepares this office to join another company, each time Start is called. It obtains that
// company's approval, backs up the office, stores the final list of users and restarts the node. It
// returns after requesting the restart, or when ctx is canceled.
func (s *Switchover) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		s.mu.Lock()
		j := s.job
		s.mu.Unlock()
		if j == nil {
			select {
			case <-s.started.C():
			case <-ctx.Done():
			}
			continue
		}
		var cause error
		if s.Plan().Stage == Waiting {
			if cause = s.depart(ctx, j); cause == nil {
				j.cancelErr = errTooLate
				close(j.ended)
				s.office.Restart()
				return nil
			}
		}
		s.abandon(ctx, j, cause)
	}
	return nil
}

// depart repeats attempt until it passes the point of no return, fails permanently or is canceled.
func (s *Switchover) depart(ctx context.Context, j *job) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(j.canceled, cancel)()
	for {
		err := s.attempt(ctx)
		if f, ok := errors.AsType[*join.Failure](err); err == nil || ctx.Err() != nil || ok && f.Permanent {
			return err
		}
		if !s.pause(ctx, err) {
			return context.Cause(ctx)
		}
	}
}

// attempt returns nil once it has stored the final manifest. The domain state then stays frozen.
func (s *Switchover) attempt(ctx context.Context) error {
	p, office := s.Plan(), s.office
	if _, err := office.Offer(ctx, p, false); err != nil {
		return err
	}
	s.h.Alerts.Clear(alerts.JoinWaiting, alertSubject)
	s.report("the users are approved; backing up this office to " + p.BackupFolder)
	if err := office.BackUp(ctx, p); err != nil {
		return fmt.Errorf("%w: %w", errBackup, err)
	}
	thaw, err := office.Freeze(ctx)
	defer func() {
		if s.Plan().Stage != Leaving { // also after a panic, which the node survives
			thaw()
		}
	}()
	if err != nil {
		return err
	}
	// The first backup may have taken hours. This one adds the latest mail and the final users.
	if err := office.BackUp(ctx, p); err != nil {
		return fmt.Errorf("%w: %w", errBackup, err)
	}
	s.report("the backup is complete; sending the final list of users")
	if p.Manifest, err = office.Offer(ctx, p, true); err != nil {
		return err
	}
	s.report(p.Company + " expects this office")
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	p.Stage = Leaving
	if err := s.store(p); err != nil {
		// The new file may be in place although its sync failed. Changes must not resume until it is gone.
		for ctx.Err() == nil && s.store(s.Plan()) != nil {
			s.pause(ctx, err)
		}
		return err
	}
	s.report("restarting as an office of " + p.Company)
	return nil
}

// pause reports why the switchover cannot continue yet and waits. It returns false if ctx has ended.
func (s *Switchover) pause(ctx context.Context, cause error) bool {
	reason, next := describe(cause)
	c := alerts.Warningf(alerts.JoinWaiting, alertSubject, "This office has not finished joining %s: %s", s.Plan().Company, reason).
		WithNext("%s", next)
	if f, ok := errors.AsType[*join.Failure](cause); ok && f.Code == "join.pending" {
		c.Severity = alerts.SeverityNotice
	}
	s.h.Alerts.Set(c)
	s.report(reason + " " + next)
	wait := retryPause
	if errors.Is(cause, errBackup) {
		wait = backupPause
	}
	return mesh.Sleep(ctx, wait)
}

// describe returns an error's problem and next step as sentences.
func describe(err error) (text, next string) {
	if f, ok := errors.AsType[*join.Failure](err); ok {
		return f.Text, f.NextStep
	}
	if e, ok := errors.AsType[*apitypes.Error](err); ok && e.NextStep != "" {
		return e.Text, e.NextStep
	}
	return apitypes.FormatSentence(err.Error()), "This office keeps retrying automatically."
}

// abandon undoes the preparations, unless the node is stopping. The other company is asked only once, because it may
// be gone.
func (s *Switchover) abandon(ctx context.Context, j *job, cause error) {
	p := s.Plan()
	p.Stage = Canceling
	for {
		if ctx.Err() != nil {
			return
		}
		err := s.store(p)
		if err == nil {
			j.cancelErr = s.withdraw(ctx, p)
			err = errors.Join(ctx.Err(), s.office.Discard(p))
		}
		if err == nil {
			err = s.h.Env.Files.Remove(s.path())
		}
		if err == nil {
			break
		}
		s.pause(ctx, err)
	}
	if cause != nil && j.canceled.Err() == nil {
		reason, next := describe(cause)
		s.h.Alerts.Set(alerts.Warningf(alerts.JoinFailed, alertSubject, "This office did not join %s and is unchanged: %s", p.Company, reason).
			WithNext("%s", next))
	}
	s.set(Plan{})
	s.h.Alerts.Clear(alerts.JoinWaiting, alertSubject)
	s.report("the join has ended; this office is unchanged")
	close(j.ended)
}

func (s *Switchover) withdraw(ctx context.Context, p Plan) error {
	err := s.office.Withdraw(ctx, p)
	if err == nil {
		return nil
	}
	s.h.Log.Warn("could not withdraw the request to join another company", "company", p.Company, "err", err)
	return apitypes.Errorf(apitypes.Unavailable, "join.not-withdrawn", "The request to join was canceled, but %s could not be notified.",
		p.Company).
		WithNext("Ask that company's administrator to reject the request.")
}

// Arrive performs the last step of joining another company: it asks that company to create this
// office's users. Call it in the Arriving stage. It retries until the users exist, and returns an
// error only if ctx ends.
func (s *Switchover) Arrive(ctx context.Context) error {
	for p := s.Plan(); ; {
		err := s.office.Complete(ctx, p)
		if err == nil {
			err = s.h.Env.Files.Remove(s.path())
		}
		if err == nil {
			s.report("the users have joined " + p.Company)
			return nil
		}
		if ctx.Err() != nil || !s.pause(ctx, err) {
			return context.Cause(ctx)
		}
	}
}
