package factors

import (
	"cmp"
	"context"
	"crypto/subtle"
	"encoding/base32"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/pquerna/otp/hotp"
	"github.com/pquerna/otp/totp"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
)

// The parameters that all authenticator apps support: HMAC-SHA-1, six digits and 30 seconds.
const (
	codeDigits  = 6
	stepSeconds = 30
	secretBytes = 20 // RFC 4226 section 4, R6
	driftSteps  = 1  // RFC 6238 section 5.2
)

// Enrollment is what an authenticator app needs to generate an account's codes.
type Enrollment struct {
	// Nonce identifies the enrollment. It is not a secret.
	Nonce []byte
	// Secret is the key in base32, for typing into the app.
	Secret string
	// URL is the otpauth:// address for a QR code. It contains the secret.
	URL string
}

func (x seed) secret() string { return base32.StdEncoding.EncodeToString(x[:secretBytes]) }

// matchStep returns the time step whose code was typed, or 0 if it is none of the steps around now.
func (x seed) matchStep(code string, now time.Time) (match int64) {
	current := now.Unix() / stepSeconds
	for step := current - driftSteps; step <= current+driftSteps; step++ {
		if ok, _ := hotp.ValidateCustom(code, uint64(step), x.secret(), hotp.ValidateOpts{Digits: codeDigits}); ok {
			match = step
		}
	}
	return match
}

// compact removes the spaces and dashes with which codes are displayed.
func compact(typed string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsSpace(r) || unicode.Is(unicode.Dash, r) {
			return -1
		}
		return unicode.ToLower(r)
	}, typed)
}

// BeginAuthenticator creates the secret for a new authenticator app. It needs a reachable master
// office, and does not change the account.
func (s *Service) BeginAuthenticator(ctx context.Context, account credentials.Account) (Enrollment, error) {
	x, err := s.issue(ctx, account, forAuthenticator)
	if err != nil {
		return Enrollment{}, err
	}
	return s.enrollment(x.seedRef, x.Seed)
}

func (s *Service) enrollment(ref seedRef, x seed) (Enrollment, error) {
	key, err := totp.Generate(totp.GenerateOpts{Issuer: s.issuer(), AccountName: s.label(ref.Account), Secret: x[:secretBytes]})
	if err != nil {
		return Enrollment{}, fmt.Errorf("describe authenticator: %w", err)
	}
	return Enrollment{Nonce: ref.Nonce, Secret: x.secret(), URL: key.URL()}, nil
}

func (s *Service) issuer() string { return cmp.Or(s.h.Company.Name(), "Posthouse") }

// label returns the account's name in apps and passkey managers, where an administrator's entry must differ from the mailbox's.
func (s *Service) label(account credentials.Account) string {
	name, _ := account.Name(s.state())
	if account.IsAdmin {
		return name + " (admin)"
	}
	return name
}

// PendingAuthenticator returns the unfinished enrollment of an authenticator app, identified by its
// nonce. It returns false unless this office began the enrollment within the last hour and it has
// not been saved to the account yet.
func (s *Service) PendingAuthenticator(account credentials.Account, nonce []byte) (Enrollment, bool) {
	ref := seedRef{account, forAuthenticator, nonce}
	x := s.pendingSeed(ref)
	if x == nil || s.isEnrolled(ref) { // a stored nonce is public, and must not reveal the secret
		return Enrollment{}, false
	}
	e, err := s.enrollment(ref, x)
	return e, err == nil
}

// ConfirmAuthenticator checks the first code from a newly enrolled authenticator app. It returns the
// authenticator, which the caller saves with Change.SetAuthenticator. The code cannot be used to
// sign in afterward.
func (s *Service) ConfirmAuthenticator(ctx context.Context, account credentials.Account, nonce []byte, code string) (
	*credentials.Authenticator, error) {
	ref := seedRef{account, forAuthenticator, nonce}
	x := s.pendingSeed(ref)
	if x == nil || s.isEnrolled(ref) {
		return nil, apitypes.Errorf(apitypes.Conflict, "factors.expired", "This setup has expired. Start again and scan the new QR code.")
	}
	step := x.matchStep(compact(code), s.h.Now())
	if step == 0 {
		return nil, errWrongCode()
	}
	if err := s.update(ctx, account, func(u *usage) { u.Step = max(u.Step, step) }); err != nil {
		return nil, err
	}
	return &credentials.Authenticator{Nonce: nonce, Created: s.h.Now().Unix()}, nil
}

// Verify checks an authenticator code or a recovery code that a user typed, marks it as used, and
// returns which kind it was. The attempt a describes the first step of the sign-in. A refusal is
// recorded in the sign-in history.
func (s *Service) Verify(ctx context.Context, a signin.Attempt, typed string) (signin.Factor, error) {
	var err error
	switch code := compact(typed); {
	case len(code) == codeDigits && strings.Trim(code, "0123456789") == "":
		a.Factor, err = signin.Code, s.verifyCode(ctx, a, code)
	case len(code) == recoveryCodeLength:
		a.Factor, err = signin.RecoveryCode, s.verifyRecoveryCode(ctx, a.Account, code)
	default:
		return "", apitypes.Errorf(apitypes.Denied, "factors.wrong", "Enter the six digits from your authenticator app, or a recovery code.")
	}
	if err == nil {
		return a.Factor, nil
	}
	if e, ok := errors.AsType[*apitypes.Error](err); ok && e.Kind == apitypes.Denied {
		s.d.Record(a, signin.ErrWrongFactor)
	}
	return "", err
}

func (s *Service) verifyCode(ctx context.Context, a signin.Attempt, code string) error {
	authenticator := a.Account.Factors(s.state()).Authenticator
	if authenticator == nil {
		return apitypes.Errorf(apitypes.Denied, "factors.wrong", "This account has no authenticator app. Use a passkey or a recovery code.")
	}
	x, err := s.seedOf(ctx, seedRef{a.Account, forAuthenticator, authenticator.Nonce})
	if err != nil {
		return err
	}
	step := x.matchStep(code, s.h.Now())
	g := guess{Account: a.Account, Nonce: authenticator.Nonce, IsWrong: step == 0}
	// The outcome is revealed only once the guess is on disk, here and at the other offices that check this account.
	v, isFresh := s.countElsewhere(ctx, g), false
	if !v.IsTooEarly {
		err = s.update(ctx, a.Account, func(u *usage) {
			v.merge(u.Guesses.count(g, s.h.Now()))
			isFresh = !v.IsTooEarly && !g.IsWrong && u.spend(use{Step: step})
		})
	}
	if err != nil {
		return err
	}
	if v.ShouldWarn {
		s.warn(ctx, a)
	}
	switch {
	case v.Wait > 0:
		return errWait(v.Wait)
	case g.IsWrong:
		return errWrongCode()
	case !isFresh || !s.spendElsewhere(ctx, use{Account: a.Account, Step: step}):
		return errUsedCode()
	}
	return nil
}

// warn tells the owner of an account that someone is guessing codes.
func (s *Service) warn(ctx context.Context, a signin.Attempt) {
	name, _ := a.Account.Name(s.state())
	text := fmt.Sprintf("Someone entered the correct password for %s, followed by several incorrect codes.", name) + "\n" +
		fmt.Sprintf("The last attempt came from %s.", a.From) + "\n\n" +
		"If this was not you, someone else knows your password. Change it now. Passkeys and recovery codes still work."
	// A guesser must not be able to suppress the message by closing the connection.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), issueTimeout)
	defer cancel()
	if err := s.d.Notify(ctx, a.Account, "Someone may know your password", text); err != nil {
		s.h.Log.Warn("could not warn a user about incorrect codes", "user", name, "err", err)
	}
}

func isEqual(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }

func errWrongCode() error {
	return apitypes.Errorf(apitypes.Denied, "factors.wrong", "The code is incorrect. Check the time on your phone and try again.")
}

func errUsedCode() error {
	return apitypes.Errorf(apitypes.Denied, "factors.used", "This code has already been used. Wait for the next one.")
}

func errOutdated() error {
	return apitypes.Errorf(apitypes.Denied, "factors.outdated",
		"Your codes are no longer valid. Use a passkey, or ask your administrator to reset your two-factor authentication.")
}
