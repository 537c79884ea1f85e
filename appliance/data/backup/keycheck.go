package backup

import (
	"context"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/mesh/domain"
)

// keyConfirmation holds the public backup key that an administrator has confirmed or created after a theft. Only its version
// is read: unlike the content of a value, a thief cannot choose that.
var keyConfirmation = setting.Secret{Name: "backup.key-confirmed",
	Label:      setting.Label{Name: "backup key confirmation", Unless: "backup.key"},
	AfterTheft: setting.Advice{NoAction: "It is public, and every theft report makes it obsolete."}}

// IsKeyUnconfirmed reports whether the thief of a master candidate may have set the backup key. A stolen master can falsify
// the origin of a change, so that is assumed until an administrator enters the printed key or creates a new one.
func (b *Backups) IsKeyUnconfirmed() bool {
	return settingKey.Get(b.state) != "" && b.lacksConfirmation()
}

func (b *Backups) lacksConfirmation() bool {
	if b.LastCandidateTheft == nil {
		return false
	}
	theft := b.LastCandidateTheft(b.state)
	return theft != 0 && keyConfirmation.Version(b.state) <= theft
}

// planConfirmation adds to a command that a key is the company's own, if a theft has put that in doubt.
func (b *Backups) planConfirmation(command *domain.SetSettings, public string) error {
	if !b.lacksConfirmation() {
		return nil
	}
	return keyConfirmation.SealInto(command, b.state, []byte(public))
}

// isKeyStored reports whether an administrator has confirmed the current key.
func isKeyStored(state setting.State) bool {
	return part.StepMark(apitypes.StepBackupKey).Get(state) == currentKey(state)
}

// confirmKey implements api.ConfirmBackupKey. It compares public keys, and stores nothing secret.
func (b *Backups) confirmKey(ctx context.Context, r apitypes.BackupKeyConfirmation) error {
	if err := b.Company.CheckCanAdminister(); err != nil {
		return err
	}

	_, err := b.Company.Update(ctx, func() (domain.Body, error) {
		public := currentKey(b.state)
		if err := compareKeys(r.Key, public); err != nil {
			return nil, err
		}
		if isKeyStored(b.state) && !b.lacksConfirmation() {
			return nil, nil
		}
		command := part.StepMark(apitypes.StepBackupKey).Command(public)
		return command, b.planConfirmation(command, public)
	})
	return err
}

// compareKeys returns a user-facing error unless secret is the private half of public.
func compareKeys(secret, public string) error {
	if public == "" {
		return apitypes.Errorf(apitypes.Conflict, "backup.off", "Backups are off.")
	}

	key, err := parseKey(secret)
	if err != nil {
		return ExplainWrongKey(secret)
	}
	if key.Recipient().String() != public {
		return apitypes.Errorf(apitypes.Conflict, "backup.other-key", "New backups are encrypted for another key than this one.").
			WithNext("If this is your latest key, someone else has replaced it. Keep it for older backups, " +
				"and create a new one now: posthouse backup on DESTINATION --new-key")
	}
	return nil
}

// keyConditions reports at a master candidate that backups are made, or will be made, with a key that nobody has confirmed.
func (b *Backups) keyConditions(add func(alerts.Condition)) {
	isOn := b.PublicKey() != ""
	if !b.Offices.IsCandidate(b.Offices.Self()) || !isOn && !IsWaiting(b.state) {
		return
	}

	switch {
	case b.IsKeyUnconfirmed():
		add(alerts.Warningf(alerts.BackupKeyUnconfirmed, "", apitypes.UnconfirmedBackupKeyText).WithNext(apitypes.UnconfirmedBackupKeyAdvice))
	case !isKeyStored(b.state) && !b.isRelay():
		c := alerts.Noticef(alerts.BackupKeyUnstored, "",
			"Nobody has confirmed that the backup key is stored. Nothing can be restored without it.").
			WithNext("Enter the key from its sheet: posthouse backup confirm-key. To replace a lost key, run posthouse backup on with --new-key.")
		if setupKey.IsStored(b.state) { // elsewhere, scripts for release 1.6 expect status --check to pass
			c.Severity = alerts.SeverityWarning
		}
		add(c)
	}
}

// noteKey raises an alert at the master if key replaces the one that this office has used so far.
func (b *Backups) noteKey(key string) {
	b.mu.Lock()
	former := b.key
	b.mu.Unlock()
	if former == "" || former == key || b.Offices.Master() != b.Offices.Self() {
		return
	}

	b.Alerts.Set(alerts.Warningf(alerts.BackupKeyReplaced, "", "The backup key was replaced, so the previous key does not open new backups.").
		WithNext("Check in the audit log who replaced it. If you have the new key, acknowledge this alert. Otherwise, replace the key again."))
}
