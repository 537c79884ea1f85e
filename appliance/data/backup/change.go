package backup

import (
	"context"
	"path/filepath"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/placement"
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
		if err := b.planBucket(r, change); err != nil {
			return nil, err
		}
		if err := b.planChange(r, change.Values); err != nil {
			return nil, err
		}
		secret, err = b.planKey(r, change)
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

// planChange adds the place and the restore points that r asks for to v. To turn backups off is to decline them.
func (b *Backups) planChange(r apitypes.BackupChange, v map[string]string) error {
	if filepath.IsAbs(r.To) {
		if err := checkFolder(r.To, b.Config.DataDir); err != nil && !b.isRelay() { // each office reports a missing disk
			return &apitypes.Error{Kind: apitypes.Usage, Code: "backup.folder", Text: apitypes.FormatSentence(err.Error()),
				NextStep: "At each office, mount a disk or network share at that path and make it writable by the posthouse user."}
		}
		putPlace(v, filepath.Clean(r.To))
		settingFolder.MustPut(v, filepath.Clean(r.To))
	} else if r.To != "" && !apitypes.IsBucketURL(r.To) {
		x, ok := b.state.NodeByName(r.To)
		if !ok || !x.Member() {
			return apitypes.Errorf(apitypes.NotFound, "node.unknown", "There is no office named %s.", r.To)
		}
		if err := placement.Check(b.state, x.ID); err != nil {
			return err
		}
		if len(placement.Offices(b.state)) < 2 {
			return &apitypes.Error{Kind: apitypes.Conflict, Code: "backup.alone",
				Text:     "There is no other office to store a backup yet.",
				NextStep: "Add a second office first: posthouse office expect NAME --from ADDRESS."}
		}
		putPlace(v, x.ID.String())
	}

	declined := part.DeclineMark(apitypes.ProtectBackups)
	if r.To == "" {
		declined.MustPut(v, part.Declined)
	} else {
		declined.Remove(v)
	}

	hasChosen := settingKeep.IsStored(b.state) || settingKey.IsStored(b.state) // release 1.6 stores nothing for no restore points
	if r.Keep == nil && r.To != "" && !hasChosen {
		r.Keep = new(apitypes.ProposedRetention())
	}
	if r.Keep == nil {
		return nil
	}
	settingKeep.MustPut(v, r.Keep.String())
	return r.Keep.Check()
}

// planKey adds the key for the backups that r turns on to a command, and returns its secret half if the key is new.
func (b *Backups) planKey(r apitypes.BackupChange, command *domain.SetSettings) (secret string, err error) {
	if r.To == "" {
		return "", nil
	}
	public := currentKey(b.state)
	if public != "" && !r.NewKey {
		if !settingKey.IsStored(b.state) {
			settingKey.MustPut(command.Values, public)
		}
		return "", nil
	}

	if secret, public, err = NewKey(); err != nil {
		return "", err
	}
	settingKey.MustPut(command.Values, public)
	return secret, b.planConfirmation(command, public)
}
