package protect

import (
	"context"
	"strconv"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// Options holds the choices that protections need.
type Options struct {
	// BackupTo is the office or folder for backups.
	BackupTo string
	// ArchiveDays is the archive's retention period, or 0 for none.
	ArchiveDays int
	// NeedsKey replaces an unconfirmed key from the company's setup even if backups have already started with it.
	NeedsKey bool
}

// TurnOn turns on a protection through its own operation. It leaves one that is already on alone, so that the feature's other
// settings stay.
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
	replacesKey := o.NeedsKey && choice.IsSetupKeyUnconfirmed
	if choice.State == apitypes.ProtectionOn && !replacesKey {
		return sheet, nil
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
	return api.ChangeBackup.Call(ctx, node, apitypes.BackupChange{To: o.BackupTo})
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
