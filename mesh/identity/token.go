package identity

import (
	"crypto/ed25519"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base32"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"

	"posthouse/mesh"
)

// Token is a join token: one line that an administrator copies from the admin console to a new node. It establishes
// mutual trust: the node accepts only keys that the token pins, and proves with the token's seed that it was invited.
// The mesh stores only the seed's public key, so reading the domain state does not allow joining.
//
// Version 1 is "PH1-" followed by these fields in Crockford's base 32 (no I, L, O or U; case, hyphens and white space
// are ignored):
//
//	seed      32 bytes   Ed25519 seed
//	pins      10 bytes   each: the first bytes of a candidate's key hash; one to three
//	checksum   4 bytes   first bytes of SHA-256("posthouse join token 1" + all before)
//
// Ten bytes suffice: an impostor must find a key that matches one of at most three 80-bit values before the token
// expires.
type Token struct {
	Seed [ed25519.SeedSize]byte
	Pins []Pin // one to MaxPins
}

// Pin is a prefix of a candidate's key hash.
type Pin [10]byte

// MaxPins is how many candidates a token may name.
const MaxPins = 3

const (
	tokenPrefix   = "PH1-"
	tokenLabel    = "posthouse join token 1"
	checksumSize  = 4
	tokenMaxInput = 1024 // longest input that is parsed; a valid token has at most 110 characters
)

var crockford = base32.NewEncoding("0123456789ABCDEFGHJKMNPQRSTVWXYZ").WithPadding(base32.NoPadding)

// NewToken generates a token that pins the first MaxPins candidates, which are the nodes that may be dialed to join. At
// least one candidate is required.
func NewToken(random io.Reader, candidates []mesh.KeyHash) (Token, error) {
	if len(candidates) == 0 {
		return Token{}, errors.New("create join token: no master candidate is available")
	}
	var t Token
	if _, err := io.ReadFull(random, t.Seed[:]); err != nil {
		return Token{}, fmt.Errorf("create join token: %w", err)
	}
	for _, c := range candidates[:min(len(candidates), MaxPins)] {
		t.Pins = append(t.Pins, Pin(c[:len(Pin{})]))
	}
	return t, nil
}

// Encode returns the token as text. The result is a secret.
func (t Token) Encode() string {
	b := slices.Clone(t.Seed[:])
	for _, p := range t.Pins {
		b = append(b, p[:]...)
	}
	return tokenPrefix + crockford.EncodeToString(append(b, checksum(b)...))
}

// String hides the secret.
func (t Token) String() string { return tokenPrefix + "(hidden)" }

// GoString hides the secret.
func (t Token) GoString() string { return t.String() }

// LogValue implements slog.LogValuer; it hides the secret.
func (t Token) LogValue() slog.Value { return slog.StringValue(t.String()) }

func checksum(b []byte) []byte {
	h := sha256.New()
	io.WriteString(h, tokenLabel)
	h.Write(b)
	return h.Sum(nil)[:checksumSize]
}

// ParseToken parses a token as pasted by a user. The error is a sentence for that user.
func ParseToken(s string) (Token, error) {
	s = strings.TrimSpace(s)
	if s == "" {
		return Token{}, errors.New("the join token is empty: copy the whole line that begins with PH1-")
	}
	if len(s) > tokenMaxInput {
		return Token{}, errors.New("the text is too long to be a join token: copy only the line that begins with PH1-")
	}
	s = strings.ToUpper(s)
	rest, ok := strings.CutPrefix(s, tokenPrefix)
	if !ok {
		if len(s) > 4 && s[:2] == "PH" && s[2] >= '2' && s[2] <= '9' && s[3] == '-' {
			return Token{}, fmt.Errorf("the join token was created by a newer version of Posthouse (%s): update this office, then join", s[:4])
		}
		return Token{}, errors.New("this is not a join token: it must begin with PH1-")
	}
	text, err := normalizeBase32(rest)
	if err != nil {
		return Token{}, fmt.Errorf("the join token %w: copy it again", err)
	}
	b := make([]byte, crockford.DecodedLen(len(text)))
	n, err := crockford.Decode(b, text)
	b = b[:max(n, 0)]
	short := len(b) < ed25519.SeedSize+len(Pin{})+checksumSize
	if err == nil && !short {
		body, sum := b[:len(b)-checksumSize], b[len(b)-checksumSize:]
		pins := body[ed25519.SeedSize:]
		if len(pins)%len(Pin{}) == 0 && len(pins) <= MaxPins*len(Pin{}) && subtle.ConstantTimeCompare(sum, checksum(body)) == 1 {
			t := Token{Seed: [ed25519.SeedSize]byte(body)}
			for p := range slices.Chunk(pins, len(Pin{})) {
				t.Pins = append(t.Pins, Pin(p))
			}
			// Accept only the canonical encoding, in which the unused bits of the last character are zero.
			if t.Encode() == tokenPrefix+string(text) {
				return t, nil
			}
		}
	}
	if short {
		return Token{}, errors.New("the join token is incomplete: copy the whole line")
	}
	return Token{}, errors.New("the join token is mistyped or incomplete: copy the whole line again")
}

// normalizeBase32 normalizes typed Crockford base 32: it converts to uppercase, drops hyphens and white space, and maps
// O to 0, and I and L to 1.
func normalizeBase32(s string) ([]byte, error) {
	text := make([]byte, 0, len(s))
	for _, r := range strings.ToUpper(s) {
		switch {
		case r == '-' || r == ' ' || r == '\t' || r == '\r' || r == '\n' || r == '\u00a0':
		case r == 'O':
			text = append(text, '0')
		case r == 'I' || r == 'L':
			text = append(text, '1')
		case r >= '0' && r <= '9' || r >= 'A' && r <= 'Z' && r != 'U':
			text = append(text, byte(r))
		default:
			return nil, fmt.Errorf("cannot contain %q", r)
		}
	}
	return text, nil
}

// PublicKey returns the 32 bytes that the domain state stores for a token.
func (t Token) PublicKey() ed25519.PublicKey {
	return ed25519.NewKeyFromSeed(t.Seed[:]).Public().(ed25519.PublicKey)
}

// Expect checks, on the joining node, that the token pins the key of the dialed node.
func (t Token) Expect(peer mesh.KeyHash) error {
	for _, p := range t.Pins {
		if subtle.ConstantTimeCompare(p[:], peer[:len(p)]) == 1 {
			return nil
		}
	}
	return errors.New("the office that responded does not match this join token: check the address, or ask for a new token if the " +
		"company's offices were replaced")
}

// Prove returns the token holder's signed request to admit the key joiner. It is valid only in the TLS session that
// exporter comes from (RFC 8446 section 7.5).
func (t Token) Prove(exporter []byte, joiner mesh.KeyHash) []byte {
	return ed25519.Sign(ed25519.NewKeyFromSeed(t.Seed[:]), proof(exporter, joiner))
}

// VerifyProof checks the result of Prove on the admitting node. public comes from the domain state, and exporter and
// joiner from this end of the TLS session.
func VerifyProof(public ed25519.PublicKey, exporter []byte, joiner mesh.KeyHash, signature []byte) error {
	if len(public) != ed25519.PublicKeySize || !ed25519.Verify(public, proof(exporter, joiner), signature) {
		return errors.New("the join token was rejected: it is incorrect, already used or expired")
	}
	return nil
}

func proof(exporter []byte, joiner mesh.KeyHash) []byte {
	// The length prefix makes the encoding unambiguous.
	b := append([]byte("posthouse join 1\x00"), byte(len(exporter)>>8), byte(len(exporter)))
	b = append(b, exporter...)
	return append(b, joiner[:]...)
}

// comparisonRounds makes each guess at a comparison code cost about as much as two
// hundred thousand hashes.
const comparisonRounds = 200_000

// ComparisonCode returns the code that two administrators compare when a node joins without a token. Each side derives
// it from the two key hashes that it sees, in either order. Equal codes rule out a man in the middle.
//
// An attacker can try keys on both sides until two codes match, which takes 2^30 attempts per side for 60 bits. PBKDF2
// slows each attempt to tens of milliseconds, so attacking one join takes decades of CPU time.
func ComparisonCode(a, b mesh.KeyHash) string {
	if slices.Compare(a[:], b[:]) > 0 {
		a, b = b, a
	}
	secret := string(a[:]) + string(b[:])
	raw, err := pbkdf2.Key(sha256.New, secret, []byte("posthouse comparison code 1"), comparisonRounds, 8)
	if err != nil {
		panic(err) // possible only for invalid lengths, and these are constants
	}
	return grouped(crockford.EncodeToString(raw)[:12])
}

// KeyCode returns the code that an administrator compares with a node's status page before typing a password to join:
// the first 80 bits of that node's key hash, as many as a token pins.
func KeyCode(k mesh.KeyHash) string {
	return grouped(crockford.EncodeToString(k[:len(Pin{})]))
}

// SameCode reports whether a typed code matches the one shown, ignoring case, hyphens and white space.
func SameCode(typed, shown string) bool {
	a, err := normalizeBase32(typed)
	b, _ := normalizeBase32(shown)
	return err == nil && len(a) > 0 && string(a) == string(b)
}

func grouped(code string) string {
	var parts []string
	for i := 0; i < len(code); i += 4 {
		parts = append(parts, code[i:min(i+4, len(code))])
	}
	return strings.Join(parts, "-")
}
