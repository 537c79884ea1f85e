package localstore

import (
	"context"
	"errors"
	"syscall"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/journal"
	"posthouse/mailstore/kv"
	"posthouse/transport"
)

// Retry waits spacePoll on a full disk. On a failing disk, it waits failedPoll and doubles that up to failedPollMax.
const (
	spacePoll     = time.Second
	failedPoll    = time.Second
	failedPollMax = time.Minute
)

func isDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || errors.Is(err, kv.ErrNoSpace) ||
		errors.Is(err, transport.ErrNoSpace)
}

// Retry performs a step of the node's startup, and repeats it while the disk is full or failing. Meanwhile, an alert and
// the node's stage give the reason. The first step that lacks space releases the ballast, because most steps need only a
// few blocks. The Store need not be open.
func (s *Store) Retry(ctx context.Context, step func() error) error {
	h := s.h
	stage := h.Lifecycle.Stage()
	full := alerts.Condition{Name: journal.CondNoSpace, Subject: "start", Severity: alerts.SeverityCritical,
		Text:     "Posthouse cannot start at this office because the disk is full.",
		NextStep: "Free up disk space. Posthouse will then start automatically."}
	fails := alerts.Condition{Name: alerts.DiskFailing, Subject: "start", Severity: alerts.SeverityCritical,
		NextStep: "Repair or replace the disk. Posthouse retries automatically at least once a minute."}
	pause := failedPoll / 2
	for {
		err := step()
		var wait time.Duration
		switch {
		case isDiskFull(err):
			if freed, releaseErr := kv.GiveUpBallast(viewDir(h.Config.DataDir)); releaseErr != nil {
				h.Log.Error("could not release the reserved disk space", "err", releaseErr)
			} else if freed {
				h.Log.Warn("the disk is full; released the reserved disk space to start", "err", err)
				continue
			}
			h.Lifecycle.SetStage("the disk is full: " + err.Error())
			h.Alerts.Set(full)
			h.Alerts.Clear(fails.Name, fails.Subject)
			wait = spacePoll
		case errors.Is(err, syscall.EIO), errors.Is(err, syscall.EROFS): // may pass, or be repaired
			h.Log.Error("disk error; retrying startup", "err", err)
			h.Lifecycle.SetStage("the disk is failing: " + err.Error())
			fails.Text = apitypes.FormatSentence("Posthouse cannot start at this office because of a disk error: " + err.Error())
			h.Alerts.Set(fails)
			h.Alerts.Clear(full.Name, full.Subject)
			pause = min(2*pause, failedPollMax)
			wait = pause
		default:
			h.Alerts.Clear(full.Name, full.Subject)
			h.Alerts.Clear(fails.Name, fails.Subject)
			h.Lifecycle.SetStage(stage)
			return err
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
