package identity

import (
	"crypto/ecdh"
	"crypto/hkdf"
	"crypto/hpke"
	"crypto/sha256"
	"fmt"

	"posthouse/mesh"
)

// Secrets in the domain state are sealed with HPKE (RFC 9180) in base mode: DHKEM(X25519, HKDF-SHA256), HKDF-SHA256,
// ChaCha20Poly1305. A box is the encapsulated key (32 bytes) followed by the ciphertext (the secret's length plus 16).
// The purpose of a box is passed as HPKE's info, so that one secret's box cannot be substituted for another's.

const (
	// SealOverhead is the number of bytes that a box adds to its secret.
	SealOverhead = 32 + 16
	sealLabel    = "posthouse sealed 1\x00"
)

func sealKDF() hpke.KDF   { return hpke.HKDFSHA256() }
func sealAEAD() hpke.AEAD { return hpke.ChaCha20Poly1305() }

// opener derives a node's decryption key from its seed, so there is no second file to lose or back up. The public half
// is registered when the node is admitted.
func opener(seed []byte) (hpke.PrivateKey, mesh.SealKey, error) {
	secret, err := hkdf.Key(sha256.New, seed, nil, "posthouse seal key 1", 32)
	if err != nil {
		return nil, mesh.SealKey{}, fmt.Errorf("derive seal key: %w", err)
	}
	return openerOf(secret)
}

func openerOf(secret []byte) (hpke.PrivateKey, mesh.SealKey, error) {
	k, err := hpke.DHKEM(ecdh.X25519()).NewPrivateKey(secret)
	if err != nil {
		return nil, mesh.SealKey{}, fmt.Errorf("seal key: %w", err)
	}
	return k, mesh.SealKey(k.PublicKey().Bytes()), nil
}

// Seal encrypts secret to the public key to. about names the secret's purpose; it is not confidential, and is needed to
// open the box.
func Seal(to mesh.SealKey, about string, secret []byte) ([]byte, error) {
	k, err := hpke.DHKEM(ecdh.X25519()).NewPublicKey(to[:])
	if err != nil {
		return nil, fmt.Errorf("seal key: %w", err)
	}
	box, err := hpke.Seal(k, sealKDF(), sealAEAD(), []byte(sealLabel+about), secret)
	if err != nil {
		return nil, fmt.Errorf("seal the %.30q: %w", about, err)
	}
	return box, nil
}

// SealKey returns the public key to which secrets for this node are sealed.
func (k *Key) SealKey() mesh.SealKey { return k.sealKey }

// Open decrypts a box that was sealed to this node's SealKey with the same about.
func (k *Key) Open(about string, box []byte) ([]byte, error) { return open(k.opener, about, box) }

func open(k hpke.PrivateKey, about string, box []byte) ([]byte, error) {
	secret, err := hpke.Open(k, sealKDF(), sealAEAD(), []byte(sealLabel+about), box)
	if err != nil {
		return nil, fmt.Errorf("open the sealed %.30q: %w", about, err)
	}
	return secret, nil
}

// OpenWith is like Key.Open but uses a private key from NewSealPair.
func OpenWith(private []byte, about string, box []byte) ([]byte, error) {
	k, _, err := openerOf(private)
	if err != nil {
		return nil, err
	}
	return open(k, about, box)
}

// NewSealPair generates a key pair for several nodes to share. The private half must be stored sealed.
func NewSealPair() (private []byte, public mesh.SealKey, err error) {
	k, err := hpke.DHKEM(ecdh.X25519()).GenerateKey()
	if err == nil {
		private, err = k.Bytes()
	}
	if err != nil {
		return nil, public, fmt.Errorf("make seal key: %w", err)
	}
	return private, mesh.SealKey(k.PublicKey().Bytes()), nil
}

// Keyring adapts a node's key to domain.Keyring.
type Keyring struct {
	Key  *Key
	Node mesh.NodeID
}

// Self returns the node that owns the key.
func (k Keyring) Self() mesh.NodeID { return k.Node }

// Open calls Key.Open.
func (k Keyring) Open(about string, box []byte) ([]byte, error) { return k.Key.Open(about, box) }

// OpenWith calls the package-level OpenWith.
func (Keyring) OpenWith(private []byte, about string, box []byte) ([]byte, error) {
	return OpenWith(private, about, box)
}

// Seal calls the package-level Seal.
func (Keyring) Seal(to mesh.SealKey, about string, secret []byte) ([]byte, error) {
	return Seal(to, about, secret)
}

// NewSealPair calls the package-level NewSealPair.
func (Keyring) NewSealPair() ([]byte, mesh.SealKey, error) { return NewSealPair() }
