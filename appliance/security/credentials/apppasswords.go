package credentials

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"fmt"
	"io"
	"math/big"
	"strings"
	"time"

	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Limits of app passwords and passkeys.
const (
	// MaxAppPasswords is the maximum number of app passwords per user.
	MaxAppPasswords = 20
	// MaxNameBytes is the maximum length of the name of an app password or a passkey.
	MaxNameBytes = 80
)

// An app password is 20 random letters (90 bits) and 4 check letters, shown in groups of four. The
// check letters identify a revoked one, which must not reach a directory and lock the account there.
const (
	alphabet      = "abcdefghjkmnpqrstuvwxyz" // without i, l and o
	randomLetters = 20
	checkLetters  = 4
)

// AppPassword is the stored form of a password for one mail or calendar client.
type AppPassword struct {
	// ID is eight hex digits and is unique among the user's app passwords.
	ID string `cbor:"1,keyasint" json:"id"`
	// Hash is the SHA-256 hash of the user's ID and the password's letters. The password itself is not stored.
	Hash []byte `cbor:"2,keyasint" json:"hash"`
	// Name is the name that the user gave the device, such as "Eva's iPhone".
	Name string `cbor:"3,keyasint" json:"name"`
	// Created is when the password was created, in Unix seconds.
	Created int64 `cbor:"4,keyasint" json:"created"`
}

// NewAppPassword generates an app password. It returns the stored form and the password, which cannot
// be recovered later.
func NewAppPassword(random io.Reader, user mesh.ID, name string, now time.Time) (AppPassword, string, error) {
	var b [4 + 32]byte
	if _, err := io.ReadFull(random, b[:]); err != nil {
		return AppPassword{}, "", fmt.Errorf("generate app password: %w", err)
	}
	letters := toLetters(b[4:], randomLetters)
	letters += checksum(letters)
	var groups []string
	for i := 0; i < len(letters); i += 4 {
		groups = append(groups, letters[i:i+4])
	}
	return AppPassword{ID: hex.EncodeToString(b[:4]), Hash: hash(user, letters), Name: name, Created: now.Unix()},
		strings.Join(groups, "-"), nil
}

// toLetters returns the n lowest digits of the number b in the base of the alphabet.
func toLetters(b []byte, n int) string {
	number, base, digit := new(big.Int).SetBytes(b), big.NewInt(int64(len(alphabet))), new(big.Int)
	letters := make([]byte, n)
	for i := range letters {
		number.DivMod(number, base, digit)
		letters[i] = alphabet[digit.Int64()]
	}
	return string(letters)
}

func checksum(letters string) string {
	sum := sha256.Sum256([]byte(letters))
	return toLetters(sum[:8], checkLetters)
}

func hash(user mesh.ID, letters string) []byte {
	sum := sha256.Sum256([]byte(user.String() + " " + letters))
	return sum[:]
}

// normalize returns the letters of an app password as typed, with or without separators and in any case.
func normalize(password string) (letters string, ok bool) {
	const length = randomLetters + checkLetters
	if len(password) < length || len(password) > 2*length {
		return "", false
	}
	letters = strings.ToLower(strings.ReplaceAll(strings.ReplaceAll(password, "-", ""), " ", ""))
	return letters, len(letters) == length && letters[randomLetters:] == checksum(letters[:randomLetters])
}

// LooksLikeAppPassword reports whether password has the form of an app password, valid or not.
func LooksLikeAppPassword(password string) bool {
	_, ok := normalize(password)
	return ok
}

// AppPasswordsOf returns a user's app passwords, oldest first. An unreadable list counts as empty.
func AppPasswordsOf(u *domain.User) []AppPassword {
	list, _ := decode[[]AppPassword](AppPasswordsAttribute.Of(u))
	return list
}

// MatchAppPassword returns the ID of the user's app password that equals password, or "".
func MatchAppPassword(u *domain.User, password string) (id string) {
	letters, ok := normalize(password)
	if !ok {
		return ""
	}
	sum := hash(u.ID, letters)
	for _, p := range AppPasswordsOf(u) {
		if subtle.ConstantTimeCompare(p.Hash, sum) == 1 {
			return p.ID
		}
	}
	return ""
}
