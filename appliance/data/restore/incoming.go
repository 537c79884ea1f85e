package restore

import (
	"context"
	"errors"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/backup"
	"posthouse/mesh"
)

// This file lets an empty machine read the backups that another office sends, like those in a folder or a bucket.

// AwaitBackups implements api.AwaitBackups.
func (rs *Restorer) AwaitBackups(_ context.Context, r apitypes.BackupWait) (apitypes.IncomingBackups, error) {
	if r.Stop {
		rs.Incoming.Stop(false)
		return apitypes.IncomingBackups{}, nil
	}
	if err := rs.Lifecycle.CheckStarted(); err != nil {
		return apitypes.IncomingBackups{}, err
	}
	err := rs.Incoming.Start()
	return rs.Incoming.State(), err
}

// IncomingBackups returns the zero value unless this machine waits for another office's backups.
func (rs *Restorer) IncomingBackups() apitypes.IncomingBackups { return rs.Incoming.State() }

// dialFrom returns a Dial that reads the backups in r.From.
func (rs *Restorer) dialFrom(r apitypes.RestoreRequest) backup.Dial {
	if r.From == apitypes.FromOtherOffice {
		return rs.Incoming.Dial
	}
	return backup.DialFrom(rs.Host, r)
}

// findFrom returns the latest backup of r.Office in r.From.
func (rs *Restorer) findFrom(ctx context.Context, r apitypes.RestoreRequest) (mesh.NodeID, backup.Summary, error) {
	if r.From == apitypes.FromOtherOffice {
		return rs.Incoming.Find(r.Office)
	}
	return backup.FindFrom(ctx, rs.Host, r)
}

// fetchThroughInterruptions is fetchMachine, and continues whenever the sending office has reconnected.
func (rs *Restorer) fetchThroughInterruptions(ctx context.Context, dir string, src keptBackup) (damagedFiles []string, err error) {
	for {
		damagedFiles, err = rs.fetchMachine(ctx, dir, src)
		if !errors.Is(err, backup.ErrInterrupted) {
			return damagedFiles, err
		}

		rs.job.step(func(s *apitypes.RestoreState) { s.Step = "waiting for the other office to reconnect" })
		for isAway := true; isAway; {
			if !mesh.Sleep(ctx, time.Second) {
				return nil, ctx.Err()
			}
			state := rs.Incoming.State()
			isAway = state.Code != "" && state.Sender == ""
		}
	}
}
