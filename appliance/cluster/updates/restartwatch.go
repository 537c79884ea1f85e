package updates

import (
	"context"
	"errors"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/appliance/core/setting"
)

const (
	// restartLimit is how long an office may take to return, including 5 minutes in which the restart service waits for apt.
	restartLimit = 15 * time.Minute
	// abandonedAfter is the age at which a pending restart has evidently no master that follows it.
	abandonedAfter = 2 * restartLimit
	// resendAfter leaves time for the office that stored a pending restart to send the request.
	resendAfter = 30 * time.Second
	// resendUntil leaves time for the restart itself.
	resendUntil = 5 * time.Minute
)

// pendingRestart is a restart from which the office has not returned yet. It is replicated, because the master that began
// it may be the server that restarts.
type pendingRestart struct {
	Office string    `json:"office"`
	BootID string    `json:"boot_id"` // before the restart
	At     time.Time `json:"at"`
	By     string    `json:"by,omitempty"` // the administrator; "" in a rollout
}

func (p pendingRestart) equal(q pendingRestart) bool {
	return p.Office == q.Office && p.BootID == q.BootID && p.At.Equal(q.At)
}

func (p pendingRestart) isAbandoned(now time.Time) bool { return now.Sub(p.At).Abs() > abandonedAfter }

// checkNotRestarting returns an error if p holds back updates and other restarts.
func (u *Manager) checkNotRestarting(p pendingRestart) error {
	if p.Office == "" || p.isAbandoned(u.h.Now()) {
		return nil
	}
	return apitypes.Errorf(apitypes.Conflict, "restart.running", "The server at the office %s is restarting.", p.Office).
		WithNext("Try again in a few minutes.")
}

// watchRestart follows the pending restart until the office is healthy with a new boot ID, or until restartLimit. It
// reports whether there was one.
func (u *Manager) watchRestart(ctx context.Context) bool {
	p := pendingRestartKey.Get(u.h.Company.State())
	if p.Office == "" || u.h.Offices.Master() != u.h.Offices.Self() {
		u.watched = pendingRestart{}
		return false
	}
	if !p.equal(u.watched) {
		u.watched, u.watchedSince = p, time.Now()
	}
	var is apitypes.OfficeRestart
	here, err := u.callOffice(ctx, p.Office, func(ctx context.Context, c *api.Client) (err error) {
		is, err = api.OfficeRestart.Call(ctx, c)
		return err
	})
	if here {
		is, err = u.officeRestart(ctx)
	}
	failure := returnFailure(p, is, err)
	waited := time.Since(u.watchedSince)
	isRequestLost := err == nil && is.Machine.BootID == p.BootID && !is.IsRestarting && !p.isAbandoned(u.h.Now())
	switch {
	case failure == nil:
		if u.endRestart(ctx, p, nil) == nil {
			u.record(ctx, "The office "+p.Office+" has returned from its restart")
		}
	case waited >= restartLimit:
		u.reportStop(ctx, u.restarts, *failure, u.endRestart(ctx, p, failure))
	case isRequestLost && waited >= resendAfter && waited < resendUntil:
		if err := u.sendRestart(ctx, p); err != nil {
			u.h.Log.Debug("could not repeat a restart request", "office", p.Office, "err", err)
		}
	}
	return true
}

// returnFailure returns why an office has not returned from p, or nil if it has. is and err are its response.
func returnFailure(p pendingRestart, is apitypes.OfficeRestart, err error) *apitypes.RolloutFailure {
	f := &apitypes.RolloutFailure{Office: p.Office, NextStep: resumeRestarts}
	switch {
	case err != nil:
		f.Text = "The office has not returned from its restart. Check the server's screen."
	case is.Machine.BootID == p.BootID:
		f.Text, f.NextStep = "The server did not restart.", "Run as root at that office: journalctl -u posthouse-restart"
	case is.Machine.BootID == "":
		f.Text = "This server does not report on its operating system."
	case is.Problem != "":
		f.Text = is.Problem
	default:
		return nil
	}
	return f
}

var errAlreadyEnded = errors.New("another office has ended the restart")

// endRestart removes the pending restart p. A failure is stored in the same change, so that no master can continue the rollout.
func (u *Manager) endRestart(ctx context.Context, p pendingRestart, failure *apitypes.RolloutFailure) error {
	return setting.Edit(ctx, u.h.Company, func(changes map[string]string) error {
		if !pendingRestartKey.Get(u.h.Company.State()).equal(p) {
			return errAlreadyEnded
		}
		pendingRestartKey.Remove(changes)
		if failure == nil {
			return nil
		}
		return u.restarts.putFailure(changes, *failure, u.h.Now())
	})
}

// addRestartAlert reports a failed restart. If that has left the company without a master, nobody could store the failure.
func (u *Manager) addRestartAlert(now time.Time, add func(alerts.Condition)) {
	state := setting.Snapshot(u.h.Company.State())
	s := restartKeys.lastFailure(state)
	if p := pendingRestartKey.Get(state); p.Office != "" && p.isAbandoned(now) && u.h.Offices.Master() == 0 {
		s = returnFailure(p, apitypes.OfficeRestart{}, errNotResponding(p.Office))
		s.At = p.At.Add(abandonedAfter)
	}
	if s != nil && now.Sub(s.At) < alertDuration {
		add(alerts.Warningf(alerts.RestartsStopped, s.Office, "The restart stopped at the office %s. %v", s.Office, phrase.For(s.Text)).
			WithNext("%v", phrase.For(s.NextStep)).WithSince(s.At))
	}
}
