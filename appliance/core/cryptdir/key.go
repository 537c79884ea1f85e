package cryptdir

import (
	"bytes"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/subtle"
	"encoding/base32"
	"slices"
	"strings"
	"unicode"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/fscrypt"
)

// Key is an office's recovery key, from which the kernel's key is derived. It is never written outside the encrypted directory.
type Key [16]byte

// Half is one of the two values that together give a Key. Either of them alone is random.
type Half [16]byte

const (
	// alphabet is Crockford's, which lacks I, L, O and U.
	alphabet = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"
	// checksumBytes fills the text of a key to 32 characters.
	checksumBytes = 4
	// MaxKeyTextBytes is the most input that a caller needs to read for ParseKey.
	MaxKeyTextBytes = 1 << 10
)

// Combine returns the key that has these two halves.
func Combine(a, b Half) (k Key) {
	subtle.XORBytes(k[:], a[:], b[:])
	return k
}

// OtherHalf returns the half that gives k together with h.
func (k Key) OtherHalf(h Half) Half { return Half(Combine(Half(k), h)) }

// Format returns the key and its checksum as eight groups of four characters.
func (k Key) Format() string {
	text := base32.NewEncoding(alphabet).AppendEncode(nil, k.withChecksum())
	return string(bytes.Join(slices.Collect(slices.Chunk(text, 4)), []byte("-")))
}

// ParseKey reverses Format. It ignores case, spaces, dashes and a byte order mark, and reads O as 0, and I and L as 1.
func ParseKey(text string) (Key, error) {
	raw, err := base32.NewEncoding(alphabet).DecodeString(strings.Map(normalize, text))
	if err != nil || len(raw) != len(Key{})+checksumBytes {
		return Key{}, apitypes.Errorf(apitypes.Usage, "unlock.malformed", "A recovery key has 8 groups of 4 letters and digits.").
			WithNext("Enter the whole key.")
	}

	key := Key(raw)
	if !bytes.Equal(raw, key.withChecksum()) {
		return Key{}, apitypes.Errorf(apitypes.Usage, "unlock.mistyped", "The recovery key has a typing error.").
			WithNext("Check each group and enter the key again.")
	}
	return key, nil
}

func normalize(r rune) rune {
	r = unicode.ToUpper(r)
	switch {
	case unicode.In(r, unicode.White_Space, unicode.Dash, unicode.Cf):
		return -1
	case r == 'O':
		return '0'
	case r == 'I', r == 'L':
		return '1'
	}
	return r
}

func (k Key) withChecksum() []byte {
	sum := sha256.Sum256(k[:])
	return slices.Concat(k[:], sum[:checksumBytes])
}

// kernelKey must never change, because existing directories are encrypted with its result.
func (k Key) kernelKey() fscrypt.Key {
	key, _ := hkdf.Key(sha512.New, k[:], nil, "posthouse/data-directory", len(fscrypt.Key{})) // the sizes are valid
	return fscrypt.Key(key)
}
