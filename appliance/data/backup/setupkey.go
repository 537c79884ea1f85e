package backup

import (
	"cmp"
	"context"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/mesh/domain"
)

// setupKey holds the public backup key that was created with the company. It is copied to backup.key when backups start, so
// release 1.6 sees no key until then.
var setupKey = setting.Key[string]{Name: "backup.setup-key", Codec: setting.Text,
	Label: setting.Label{Name: "backup key", IsSecondary: true}}

// CreateSetupKey adds a backup key to the first settings of a company, and returns its secret half.
func CreateSetupKey(values map[string]string) (secret string, err error) {
	secret, public, err := NewKey()
	if err != nil {
		return "", err
	}
	setupKey.MustPut(values, public)
	return secret, nil
}

// currentKey returns the public key that new backups use, or would use. It is empty if the company has none.
func currentKey(state setting.State) string {
	return cmp.Or(settingKey.Get(state), setupKey.Get(state))
}

// IsWaiting reports whether backups are to start by themselves: the company has a key, and has neither had nor declined backups.
func IsWaiting(state setting.State) bool {
	return setupKey.Get(state) != "" && settingKey.Get(state) == "" && part.DeclineMark(apitypes.ProtectBackups).Get(state) == ""
}

// IsSetupKeyUnconfirmed reports whether the current key was created with the company, and no administrator has confirmed it.
func IsSetupKeyUnconfirmed(state setting.State) bool {
	key := currentKey(state)
	return key != "" && key == setupKey.Get(state) && !isKeyStored(state)
}

// IsAsStarted reports whether backups are on in the way in which they start by themselves: at an office, with the setup's key.
func IsAsStarted(state *domain.Machine) bool {
	office, _ := Receiver(state)
	return office != 0 && BucketURL(state) == "" && settingKey.Get(state) == setupKey.Get(state)
}

// StartWaiting turns on backups to an office with the key that was created with the company. It does nothing unless IsWaiting.
func (b *Backups) StartWaiting(ctx context.Context, office string) error {
	_, err := b.Company.Update(ctx, func() (domain.Body, error) {
		if !IsWaiting(b.state) {
			return nil, nil
		}
		values := map[string]string{}
		settingKey.MustPut(values, setupKey.Get(b.state))
		return &domain.SetSettings{Values: values}, b.planChange(apitypes.BackupChange{To: office}, values)
	})
	return err
}
