package backup

import (
	"context"
	"path/filepath"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/core/setting"
	"posthouse/mesh/domain"
)

// change implements api.ChangeBackup. The write is conditional, so that a concurrent change cannot replace a key that was just shown.
func (b *Backups) change(ctx context.Context, r apitypes.BackupChange) (out apitypes.Backup, err error) {
	keepsDeleted, err := b.checkBucket(ctx, r)
	if err != nil {
		return out, err
	}
	var secret string
	if _, err := b.Company.Update(ctx, func() (_ domain.Body, err error) {
		change := &domain.SetSettings{Values: map[string]string{}}
		putPlace(change.Values, "")
		if err = b.planBucket(r, change); err == nil {
			secret, err = b.planChange(r, change.Values)
		}
		if err == nil {
			err = b.planConfirmation(change, settingKey.Get(setting.Pending(change.Values)))
		}
		return change, err
	}); err != nil {
		return out, err
	}
	out, err = b.status(ctx)
	out.Key = secret
	if keepsDeleted && out.Bucket != nil {
		out.Bucket.Health.KeepsDeleted = true
	}
	return out, err
}

// planChange adds the settings that r changes to v, and returns the secret half of a new key, if there is one.
func (b *Backups) planChange(r apitypes.BackupChange, v map[string]string) (secret string, err error) {
	if filepath.IsAbs(r.To) {
		if err := checkFolder(r.To, b.Config.DataDir); err != nil && !b.isRelay() { // each office reports a missing disk
			return "", &apitypes.Error{Kind: apitypes.Usage, Code: "backup.folder", Text: apitypes.FormatSentence(err.Error()),
				NextStep: "At each office, mount a disk or network share at that path and make it writable by the posthouse user."}
		}
		putPlace(v, filepath.Clean(r.To))
		settingFolder.MustPut(v, filepath.Clean(r.To))
	} else if r.To != "" && !apitypes.IsBucketURL(r.To) {
		x, ok := b.state.NodeByName(r.To)
		if !ok || !x.Member() {
			return "", apitypes.Errorf(apitypes.NotFound, "node.unknown", "There is no office named %s.", r.To)
		}
		if err := placement.Check(b.state, x.ID); err != nil {
			return "", err
		}
		if len(placement.Offices(b.state)) < 2 {
			return "", &apitypes.Error{Kind: apitypes.Conflict, Code: "backup.alone",
				Text:     "There is no other office to store a backup yet.",
				NextStep: "Add a second office first: posthouse office expect NAME --from ADDRESS."}
		}
		putPlace(v, x.ID.String())
	}
	if r.Keep != nil {
		if err := r.Keep.Check(); err != nil {
			return "", err
		}
		if *r.Keep != b.retention() {
			settingKeep.MustPut(v, r.Keep.String())
		}
	}
	if r.To != "" && (r.NewKey || settingKey.Get(b.state) == "") {
		var public string
		if secret, public, err = NewKey(); err != nil {
			return "", err
		}
		settingKey.MustPut(v, public)
	}
	return secret, nil
}
