package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"posthouse/appliance/admin/protect"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

const backupTimeLayout = "2006-01-02 15:04"

// backupState returns the column STATE of "backup status" for an office that has responded.
func backupState(bucket *apitypes.BucketStatus, o apitypes.OfficeBackup) string {
	var parts []string
	hasContinuous := o.Continuous != nil && !o.At.IsZero() // it begins after the first complete backup
	isBehind := hasContinuous && !o.Continuous.BehindSince.IsZero()
	if o.IsMissing {
		parts = append(parts, "missing")
	}
	if nightly := nightlyState(bucket, o); nightly != "ok" || !isBehind {
		parts = append(parts, nightly)
	}

	switch {
	case isBehind:
		parts = append(parts, describeBehind(o.Continuous))
	case o.Error != "":
	case hasContinuous && o.Continuous.To != "" && o.Continuous.To != o.To:
		parts = append(parts, "current, with a continuous backup at "+o.Continuous.To)
	case hasContinuous:
		parts = append(parts, "current, with a continuous backup")
	}
	if o.NextDestination != "" {
		parts = append(parts, "the next backup goes to "+o.NextDestination)
	}
	return strings.Join(parts, "; ")
}

func nightlyState(bucket *apitypes.BucketStatus, o apitypes.OfficeBackup) string {
	switch {
	case o.Progress != nil:
		return "running: " + describeCopyProgress(o.Progress)
	case o.Running:
		return "running"
	case o.Error != "":
		return o.Error
	case o.IsUnknown:
		return "the backup location has not responded yet"
	case o.At.IsZero():
		return "starts in a few minutes"
	case o.NextDestination != "":
		return "ok"
	}
	return bucketState(bucket, o.Office)
}

func describeBehind(c *apitypes.ContinuousBackup) string {
	text := "behind since " + c.BehindSince.Local().Format(backupTimeLayout)
	if c.WaitingBytes > 0 {
		text += fmt.Sprintf(" (%s to send)", apitypes.FormatSize(c.WaitingBytes))
	}
	if c.Error != "" {
		text += ": " + c.Error
	}
	return text
}

// storedState returns the column STATE for an entry of apitypes.Backup.LatestStored.
func storedState(all apitypes.Backup, o apitypes.OfficeBackup) string {
	state := cmp.Or(o.Error, "ok")
	if !o.Expires.IsZero() {
		state += "; kept until " + o.Expires.Local().Format("2006-01-02")
	}
	if until := all.ContinuousUntil(o); !until.IsZero() {
		state += "; with the changes up to " + until.Local().Format(backupTimeLayout)
	}
	return state
}

// printRestoreTime says how long a restore takes if an office stores the backups.
func (a *app) printRestoreTime(ctx context.Context, n *api.Client, backups apitypes.Backup) {
	status, err := api.Status.Call(ctx, n)
	if err != nil {
		return // the change has succeeded, which the exit code must still say
	}
	if t := protect.EstimateRestore(backups, status.Members, backups.To); t.Duration > 0 {
		f := t.Finding()
		a.line(strings.TrimSpace(f.Text + " " + f.NextStep))
	}
}
