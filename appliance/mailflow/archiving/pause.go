package archiving

import (
	"context"
	"fmt"
	"slices"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport/archive"
)

// This file has what a legal hold needs from the archive. While a hold exists, the stored settings say that all mail is kept
// forever.

// pausedExpiry exists while a legal hold does. It holds the retention period that applies afterward, as JSON.
var pausedExpiry = setting.Key[*pause]{Name: "archive.later", Codec: setting.JSON[*pause](),
	Label: setting.Label{Name: "archive retention period", IsSecondary: true, IsPrivate: true, IsConfidential: true}}

type pause struct {
	Days int `json:"days"`
}

func (a *Archives) isPaused() bool { return pausedExpiry.IsStored(a.state) }

// RetentionDays returns the retention period that applies without a legal hold, or 0 for forever.
func (a *Archives) RetentionDays() int {
	state := setting.Snapshot(a.state)
	if p := pausedExpiry.Get(state); p != nil && !archiveDays.IsStored(state) { // see enforcePause
		return p.Days
	}
	return archiveDays.Get(state)
}

// HasAllMail reports whether the archive is on and includes internal mail.
func (a *Archives) HasAllMail() bool {
	s := a.settings()
	return s.On && !s.OutsideOnly
}

// PauseExpiry adds to the changes of a setting.Edit that all mail is archived, and that nothing expires until ResumeExpiry.
func (a *Archives) PauseExpiry(changes map[string]string) error {
	archiveOn.MustPut(changes, true)
	archiveOutside.Remove(changes)
	archiveDays.Remove(changes)
	return pausedExpiry.Put(changes, &pause{Days: a.RetentionDays()})
}

// ResumeExpiry adds to the changes of a setting.Edit that the retention period applies again.
func (a *Archives) ResumeExpiry(changes map[string]string) {
	archiveDays.MustPut(changes, a.RetentionDays())
	pausedExpiry.Remove(changes)
}

// enforcePause repairs the settings of a company in which release 1.5, which knows no holds, has changed them.
func (a *Archives) enforcePause(ctx context.Context) error {
	isChanged := !archiveOn.Get(a.state) || archiveOutside.Get(a.state) || archiveDays.IsStored(a.state)
	if !a.isPaused() || !isChanged {
		return nil
	}

	ctx = apitypes.WithActor(ctx, apitypes.Actor{Name: domain.SystemActor(a.Offices.Name()), Role: apitypes.CompanyAdmin})
	return setting.Edit(ctx, a.Company, func(changes map[string]string) error {
		if !a.isPaused() {
			return nil
		}
		return a.PauseExpiry(changes)
	})
}

func checkPausedChange(r apitypes.ArchiveChange) error {
	if r.On && !r.ExternalOnly {
		return nil
	}
	return apitypes.Errorf(apitypes.Conflict, "archive.held", "All mail must be archived while a legal hold exists.").
		WithNext("End the legal holds first.")
}

// store changes the settings. During a legal hold, it only notes the retention period for later.
func (a *Archives) store(ctx context.Context, r apitypes.ArchiveChange) error {
	days := max(r.Days, 0)
	var isDeferred bool
	err := setting.Edit(ctx, a.Company, func(changes map[string]string) error {
		if isDeferred = a.isPaused(); isDeferred {
			pausedExpiry.MustPut(changes, &pause{Days: days})
			return checkPausedChange(r)
		}

		pausedExpiry.Keep(a.state, changes)
		archiveOn.MustPut(changes, r.On)
		archiveDays.MustPut(changes, days)
		archiveOutside.MustPut(changes, r.ExternalOnly)
		return nil
	})
	if err != nil || !isDeferred {
		return err
	}

	if days == 0 {
		return a.d.RecordAudit(ctx, "Removed the retention period that applies to the archive after the last legal hold")
	}
	period := apitypes.FormatRetention(days)
	return a.d.RecordAudit(ctx, fmt.Sprintf("Set the archive retention period after the last legal hold to %v", period))
}

type confirmChange = func(context.Context, apitypes.ArchiveChange) (apitypes.Confirmation, error)

// confirmUnlessPaused asks nothing during a legal hold, because ending the last one previews what expires.
func (a *Archives) confirmUnlessPaused(confirm confirmChange) confirmChange {
	return func(ctx context.Context, r apitypes.ArchiveChange) (apitypes.Confirmation, error) {
		if a.isPaused() {
			return apitypes.Confirmation{}, checkPausedChange(r)
		}
		return confirm(ctx, r)
	}
}

// PreviewExpiry returns what the retention period would remove now, and the offices that the sum lacks.
func (a *Archives) PreviewExpiry(ctx context.Context) (sum apitypes.ArchiveExpiry, missing []string, _ error) {
	days := a.RetentionDays()
	missing, err := api.CallAll(ctx, a.Offices, api.OfficeTimeout,
		func(ctx context.Context, c *api.Client) (apitypes.ArchiveExpiry, error) {
			return api.OfficeArchiveExpiry.Call(ctx, c, days)
		},
		func(ctx context.Context) (apitypes.ArchiveExpiry, error) { return a.expiryHere(ctx, days) },
		func(_ string, e apitypes.ArchiveExpiry) {
			sum.Records += e.Records
			sum.Bytes += e.Bytes
		})
	return sum, missing, err
}

// expiryHere implements api.OfficeArchiveExpiry. Each former office's archive counts at its first keeper.
func (a *Archives) expiryHere(ctx context.Context, days int) (sum apitypes.ArchiveExpiry, _ error) {
	if err := a.Lifecycle.CheckStarted(); err != nil || days <= 0 {
		return sum, err
	}

	dirs := []string{a.dir()}
	for _, of := range a.storedCopies() {
		x, isKnown := a.state.Node(of)
		keepers := a.keepers(of)
		if isFirst := len(keepers) > 0 && keepers[0].ID == a.Offices.Self(); isFirst && !(isKnown && x.Member()) {
			dirs = append(dirs, a.copyDir(of))
		}
	}
	for _, dir := range dirs {
		records, bytes, err := archive.Expiring(ctx, a.Env.Disk, dir, a.TrustedNow().AddDate(0, 0, -days))
		if err != nil {
			return sum, err
		}
		sum.Records += records
		sum.Bytes += bytes
	}
	return sum, nil
}

// AddHeld stores items of a held mailbox in this office's archive, and returns once they are on disk.
func (a *Archives) AddHeld(records []*archive.Record) error { return a.own.Add(records...) }

// EachHeld calls visit for the held items that were archived since a time, in this office's archive and in its copies of the
// given offices' archives.
func (a *Archives) EachHeld(ctx context.Context, since time.Time, others []mesh.NodeID, visit func(mesh.NodeID, *archive.Record)) error {
	if _, err := a.own.Progress(); err != nil { // removes a torn write
		return err
	}

	dirs := map[mesh.NodeID]string{a.Offices.Self(): a.dir()}
	for _, of := range a.storedCopies() {
		if slices.Contains(others, of) && of != a.Offices.Self() {
			dirs[of] = a.copyDir(of)
		}
	}
	for of, dir := range dirs {
		if err := archive.EachHeld(ctx, a.Env.Disk, dir, since, func(x *archive.Record) { visit(of, x) }); err != nil {
			return err
		}
	}
	return nil
}
