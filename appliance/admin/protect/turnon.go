package protect

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"strconv"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// Options holds the choices that protections need.
type Options struct {
	// BackupTo is the office or folder for backups. If it is empty, backups that are on stay where they are.
	BackupTo string
	// ArchiveDays is the archive's retention period, or 0 for none.
	ArchiveDays int
	// NeedsKey replaces an unconfirmed key from the company's setup, because the caller expects to receive one.
	NeedsKey bool
}

// TurnOn turns on a protection through its own operation. It leaves one that is already on alone, so that the feature's other
// settings stay. Backups start by themselves, so o applies to them even if they are on.
//
// The result has a Key if backups got a new one. It is returned only this once, so the caller must show the key sheet.
func TurnOn(ctx context.Context, node *api.Client, name string, o Options) (sheet apitypes.Backup, err error) {
	if err := CheckName(name); err != nil {
		return sheet, err
	}
	choices, err := api.ProtectionChoices.Call(ctx, node)
	if err != nil {
		return sheet, err
	}
	choice := choices.Of(name)
	change := apitypes.BackupChange{To: o.BackupTo, NewKey: o.NeedsKey && choice.IsSetupKeyUnconfirmed}
	if choice.State == apitypes.ProtectionOn {
		if name != apitypes.ProtectBackups || change.To == "" && !change.NewKey {
			return sheet, nil
		}
		return adjustBackups(ctx, node, change)
	}

	switch name {
	case apitypes.ProtectFilter:
		return sheet, api.ChangeFilter.Do(ctx, node, apitypes.FilterChange{Settings: map[string]string{"check": "yes"}})
	case apitypes.ProtectReplicas:
		return sheet, api.ChangeReplicas.Do(ctx, node, apitypes.ReplicasChange{On: true})
	case apitypes.ProtectArchive:
		return sheet, api.ChangeArchive.Do(ctx, node, apitypes.ArchiveChange{On: true, Days: o.ArchiveDays})
	}
	if o.BackupTo == "" { // the operation would take that for "off"
		return sheet, Refusal(noBackupLocation())
	}
	return api.ChangeBackup.Call(ctx, node, change)
}

// adjustBackups applies a change to backups that are on. It does not give up a folder or a bucket, which an administrator has chosen.
func adjustBackups(ctx context.Context, node *api.Client, change apitypes.BackupChange) (sheet apitypes.Backup, err error) {
	now, err := api.Backup.Call(ctx, node)
	if err != nil {
		return sheet, err
	}
	change.To = cmp.Or(change.To, now.To)

	isMove := filepath.Clean(change.To) != filepath.Clean(now.To)
	switch {
	case isMove && (filepath.IsAbs(now.To) || apitypes.IsBucketURL(now.To)):
		return sheet, apitypes.Errorf(apitypes.Conflict, "protect.location", "The backups are already stored in %s.", now.To).
			WithNext("To change the location, run posthouse backup on.")
	case isMove || change.NewKey:
		return api.ChangeBackup.Call(ctx, node, change)
	}
	return sheet, nil
}

// Decline declines a protection. If it has started by itself, Decline turns it off through its own operation and confirmation.
func Decline(ctx context.Context, node *api.Client, name string) error {
	err := api.DeclineProtection.Do(ctx, node, apitypes.ProtectionRefusal{Name: name})
	if e, ok := errors.AsType[*apitypes.Error](err); !ok || e.Code != codeOnByDefault {
		return err
	}
	if name == apitypes.ProtectReplicas {
		return api.ChangeReplicas.Do(ctx, node, apitypes.ReplicasChange{})
	}
	return api.ChangeBackup.Do(ctx, node, apitypes.BackupChange{})
}

// ParseArchivePeriod returns the days in a period such as "10y" or "90d", or 0 for "forever".
func ParseArchivePeriod(text string) (days int, ok bool) {
	if text == "forever" {
		return 0, true
	}
	number := strings.TrimRight(text, "dy")
	count, err := strconv.ParseUint(number, 10, 16)
	days = int(count) * map[string]int{"d": 1, "y": 366}[text[len(number):]]
	return days, err == nil && days > 0
}

// Find returns the protection with the given name, or the zero value.
func Find(plan apitypes.ProtectionPlan, name string) apitypes.PlannedProtection {
	for _, p := range plan.Protections {
		if p.Name == name {
			return p
		}
	}
	return apitypes.PlannedProtection{}
}

// Refusal returns the error for a protection that stays off because of a failed finding.
func Refusal(obstacle apitypes.Finding) error {
	return apitypes.Errorf(apitypes.Conflict, "protect.obstacle", "%v", obstacle.TextPhrase()).WithNext("%v", obstacle.NextPhrase())
}
