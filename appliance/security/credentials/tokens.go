package credentials

import (
	"context"
	"crypto/subtle"
	"io"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/setting"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// MaxTokens is the maximum number of API tokens in a company. That many always fit into tokensKey.
const MaxTokens = 100

// A token is sent as tokenPrefix, its ID, "_" and the letters of an app password. Secret scanners can match the prefix.
const tokenPrefix = "pht_"

// tokensKey holds the API tokens of all administrators, because one value for each would use up the settings.
var tokensKey = setting.Key[[]Token]{Name: "api-tokens.", Codec: setting.Codec[[]Token]{Decode: decode[[]Token], Encode: encodeTokens},
	Pieces: setting.Numbered(8), Label: setting.Label{Name: "API tokens", IsSecondary: true, IsPrivate: true}}

func encodeTokens(all []Token) (string, error) {
	if len(all) == 0 {
		return "", nil
	}
	return encode(all)
}

// Token is the stored form of an administrator's API token. Its ID is unique in the company.
type Token struct {
	AppPassword
	Admin mesh.ID `cbor:"5,keyasint"`
	// Expires is in Unix seconds.
	Expires int64 `cbor:"6,keyasint"`
	// PasswordVersion and NotBefore are those of SignIn. The token is revoked when the account no longer has them.
	PasswordVersion uint64 `cbor:"7,keyasint"`
	NotBefore       int64  `cbor:"8,keyasint"`
}

// NewToken generates a token. It returns the stored form and the text to send, which cannot be recovered later.
func NewToken(random io.Reader, state *domain.Machine, admin *domain.Admin, name string, now, expires time.Time) (Token, string, error) {
	p, password, err := NewAppPassword(random, admin.ID, name, now)
	t := Token{AppPassword: p, Admin: admin.ID, Expires: expires.Unix(), PasswordVersion: admin.CredVersion}
	t.NotBefore = t.Account().Factors(state).NotBefore
	return t, tokenPrefix + p.ID + "_" + strings.ReplaceAll(password, "-", ""), err
}

// Account returns the token's administrator.
func (t Token) Account() Account { return Account{ID: t.Admin, IsAdmin: true} }

// IsExpired reports whether the token has expired at the given time.
func (t Token) IsExpired(now time.Time) bool { return now.Unix() >= t.Expires }

// Matches reports whether letters, as returned by ParseToken, are the token's secret.
func (t Token) Matches(letters string) bool {
	return subtle.ConstantTimeCompare(t.Hash, hash(t.Admin, letters)) == 1
}

// ParseToken splits the text that a client has sent. The ID is no secret. It is "" if text is malformed.
func ParseToken(text string) (id, letters string) {
	rest, ok := strings.CutPrefix(text, tokenPrefix)
	if id, letters, _ = strings.Cut(rest, "_"); !ok || len(id) != 8 {
		return "", ""
	}
	return id, letters
}

func withoutRevoked(state *domain.Machine, all []Token) []Token {
	return slices.DeleteFunc(all, func(t Token) bool { return !SignIn{t.PasswordVersion, t.NotBefore}.isCurrent(state, t.Account()) })
}

// Tokens returns the tokens that are not revoked, including expired ones, oldest first.
func Tokens(state *domain.Machine) []Token { return withoutRevoked(state, tokensKey.Get(state)) }

// TokenByID returns one of Tokens.
func TokenByID(state *domain.Machine, id string) (Token, bool) {
	found := withoutRevoked(state, slices.DeleteFunc(tokensKey.Get(state), func(t Token) bool { return t.ID != id }))
	if len(found) == 0 {
		return Token{}, false
	}
	return found[0], true
}

// EditTokens stores what edit makes of Tokens. edit may be called several times.
func EditTokens(ctx context.Context, c setting.Company, edit func([]Token) ([]Token, error)) error {
	return tokensKey.Update(ctx, c, func(all *[]Token) (err error) {
		*all, err = edit(withoutRevoked(c.State(), *all))
		return err
	})
}

// RevokeTokens removes the tokens that isRevoked selects. It needs no room in the settings.
func RevokeTokens(ctx context.Context, c setting.Company, isRevoked func(Token) bool) error {
	return EditTokens(ctx, c, func(all []Token) ([]Token, error) { return slices.DeleteFunc(all, isRevoked), nil })
}

// keepTokens adds to changes what keeps an administrator's tokens valid under a new Factors.NotBefore.
func keepTokens(state *domain.Machine, admin mesh.ID, notBefore int64, changes map[string]string) error {
	all, isChanged := Tokens(state), false
	for i, t := range all {
		if t.Admin == admin && t.NotBefore != notBefore {
			all[i].NotBefore, isChanged = notBefore, true
		}
	}
	if !isChanged {
		return nil
	}
	return tokensKey.Put(changes, all)
}
