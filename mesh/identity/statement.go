package identity

import (
	"crypto/ed25519"

	"posthouse/mesh"
)

// Sign signs data for other nodes. about names the purpose, so that the signature is not valid for any other. The
// signature begins with the public key, because the domain state stores only its hash.
func (k *Key) Sign(about string, data []byte) []byte {
	public := k.private.Public().(ed25519.PublicKey)
	return append([]byte(public), ed25519.Sign(k.private, statement(about, data))...)
}

// VerifySignature reports whether signature was made by Sign with the key whose hash is by.
func VerifySignature(by mesh.KeyHash, about string, data, signature []byte) bool {
	if len(signature) != ed25519.PublicKeySize+ed25519.SignatureSize {
		return false
	}
	public := ed25519.PublicKey(signature[:ed25519.PublicKeySize])
	hash, err := HashPublicKey(public)
	return err == nil && hash == by && ed25519.Verify(public, statement(about, data), signature[ed25519.PublicKeySize:])
}

func statement(about string, data []byte) []byte {
	return append([]byte("posthouse "+about+"\x00"), data...)
}
