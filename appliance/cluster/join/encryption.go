package join

import (
	"slices"
	"strings"
)

// encryptedVersion is the version of a request from a machine that is encrypted or must become so. A server that would ignore
// that refuses the version.
const encryptedVersion = 4

// Encryption is the choice that the joining machine's administrator has made about its disk.
type Encryption string

// Without a choice, a machine is encrypted if its announcement says so, or if it takes the name of an encrypted one.
const (
	EncryptionOn  Encryption = "on"
	EncryptionOff Encryption = "off" // an announcement prevails
)

// The Failure codes about encryption.
const (
	// CodeEncrypt tells the machine to encrypt its data directory and to ask again with a new key.
	CodeEncrypt = "join.encrypt"
	// CodeCannotEncrypt refuses a machine that must be encrypted and lacks Request.CanEncrypt.
	CodeCannotEncrypt = "join.cannot-encrypt"
	// CodeEncryptionRefused means that the company or the role does not allow encryption. The text includes the next step.
	CodeEncryptionRefused = "join.encryption-refused"
)

// IsEncrypted reports whether the sender runs in an encrypted directory.
func (q *Request) IsEncrypted() bool { return len(q.Enrollment) > 0 }

// WantsEncryption reports whether the sender refuses to join unencrypted.
func (q *Request) WantsEncryption() bool { return q.IsEncrypted() || q.Encryption == EncryptionOn }

// HasEncryptFlag reports whether a pasted join command has the flag --encrypt.
func HasEncryptFlag(command string) bool {
	return slices.Contains(strings.Fields(command), "--encrypt")
}
