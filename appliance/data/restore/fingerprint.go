package restore

import (
	"bytes"
	"crypto/sha256"
	"fmt"

	"posthouse/appliance/certs/companyca"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/backup"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// fingerprintLength is the number of characters in a fingerprint, without its hyphens.
const fingerprintLength = 16

// Fingerprint returns the code on the key sheet that identifies the key of the company's CA, or "" if there is no CA.
func Fingerprint(state *domain.Machine) string {
	certificate := companyca.Certificate(state)
	if certificate == nil {
		return ""
	}
	return identity.KeyCode(sha256.Sum256(certificate.RawSubjectPublicKeyInfo))
}

// CheckFingerprint returns nil if the backup of the given node holds the private key that a key sheet's fingerprint names.
// Every office can encrypt a backup, but only a master candidate has that key. The check covers the office's key, users and
// settings, and not its mail.
//
// An *apitypes.Error with the code apitypes.CodeNoFingerprint or apitypes.CodeBackupUnverified stops the restore until an
// administrator accepts it. Any other error is a failure.
func CheckFingerprint(o *backup.Office, of mesh.NodeID, fingerprint string) error {
	typed := backup.CompactCode(fingerprint)
	if typed == "" {
		return withHarmlessCauses(apitypes.Errorf(apitypes.Conflict, apitypes.CodeNoFingerprint,
			"Without the fingerprint from the key sheet, Posthouse cannot check that this backup is genuine."))
	}
	if len(typed) != fingerprintLength {
		return apitypes.Errorf(apitypes.Usage, "backup.fingerprint", "The fingerprint must have four groups of four characters.")
	}

	key, err := identity.ParseKey(o.NodeKey)
	if err != nil {
		return fmt.Errorf("read the office's key in the backup: %w", err)
	}
	state := domain.NewMachine()
	if err := state.Restore(bytes.NewReader(o.State)); err != nil {
		return fmt.Errorf("read the company state in the backup: %w", err)
	}
	state.SetKeyring(identity.Keyring{Key: key, Node: of})

	if !identity.SameCode(typed, Fingerprint(state)) {
		return withHarmlessCauses(apitypes.Errorf(apitypes.Conflict, apitypes.CodeBackupUnverified,
			"The fingerprint does not match this backup, which may be forged. Check it for typing errors."))
	}
	if _, err := companyca.Open(state); err != nil { // it succeeds only with the certificate's private key
		return withHarmlessCauses(apitypes.Errorf(apitypes.Conflict, apitypes.CodeBackupUnverified,
			"This backup lacks the private key that the fingerprint names, so it may be forged."))
	}
	return nil
}

// withHarmlessCauses adds what an administrator needs to decide about a backup that could not be verified.
func withHarmlessCauses(doubt *apitypes.Error) error {
	return doubt.WithNext("Even a genuine backup cannot be verified if the key sheet is an older one without a fingerprint, " +
		"if the office was branch-only, or if the company's CA was replaced between the sheet and the backup. " +
		"Continue only if one of these applies, and you trust everyone who could write to the backup's location.")
}
