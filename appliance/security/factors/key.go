package factors

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/security/credentials"
	"posthouse/mesh/domain"
)

// companyKey holds 32 random bytes from which all authenticator and recovery codes are derived.
var companyKey = setting.Secret{Name: "two-factor.key", IsRecreated: true,
	Label:      setting.Label{Name: "key for second factors", IsSecondary: true},
	AfterTheft: setting.Advice{NoAction: "It is replaced when the theft is reported."}}

// Declared lists what the package stores.
var Declared = setting.Declare(companyKey, userUsageRow, officeUsageRows, unreportedRows)

const (
	keyBytes = 32
	// A nonce is the version of the key (8 bytes, big-endian) and 16 random bytes. Every office can
	// therefore tell that a key has been replaced, even one that cannot open it.
	nonceVersionBytes = 8
	nonceRandomBytes  = 16

	// pendingLifetime is the time for installing an authenticator app and entering its first code.
	pendingLifetime      = time.Hour
	maxPendingPerAccount = 8
)

// purpose separates the two kinds of seed. The values are part of the derivation and are stored.
type purpose string

const (
	forAuthenticator purpose = "authenticator"
	forRecovery      purpose = "recovery"
)

// seed is the secret of one enrollment, from which its codes are computed.
type seed []byte

// seedRef names a seed.
type seedRef struct {
	Account credentials.Account `json:"account"`
	Purpose purpose             `json:"purpose"`
	Nonce   []byte              `json:"nonce,omitempty"`
}

// seedID is a seedRef as text. It is the input of the derivation.
type seedID string

func (r seedRef) id() seedID {
	return seedID(fmt.Sprintf("%s/%s/%x", r.Purpose, accountKey(r.Account), r.Nonce))
}

func mac(key []byte, text string) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(text))
	return h.Sum(nil)
}

// refsOf returns the seeds that an account has enrolled.
func refsOf(account credentials.Account, f credentials.Factors) (refs []seedRef) {
	if f.Authenticator != nil {
		refs = append(refs, seedRef{account, forAuthenticator, f.Authenticator.Nonce})
	}
	if f.Recovery != nil {
		refs = append(refs, seedRef{account, forRecovery, f.Recovery.Nonce})
	}
	return refs
}

func (s *Service) isEnrolled(ref seedRef) bool {
	return slices.ContainsFunc(refsOf(ref.Account, ref.Account.Factors(s.state())), func(r seedRef) bool { return r.id() == ref.id() })
}

// isCurrent reports whether a nonce was issued under the company's present key.
func isCurrent(state *domain.Machine, nonce []byte) bool {
	version := companyKey.Version(state)
	return version != 0 && len(nonce) > nonceVersionBytes && binary.BigEndian.Uint64(nonce) == version
}

// IsOutdated reports whether an account's authenticator or recovery codes no longer work because the
// company's key has been replaced; see ReplaceKey.
func IsOutdated(state *domain.Machine, account credentials.Account) bool {
	return slices.ContainsFunc(refsOf(account, account.Factors(state)), func(r seedRef) bool { return !isCurrent(state, r.Nonce) })
}

// derive computes a seed at a candidate.
func (s *Service) derive(ref seedRef) (seed, error) {
	key, err := companyKey.Open(s.state())
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", companyKey.Name, err)
	}
	if len(key) != keyBytes || !isCurrent(s.state(), ref.Nonce) {
		return nil, errors.New("the key of this enrollment does not exist")
	}
	return mac(key, string(ref.id())), nil
}

// ReplaceKey replaces the company's secret key for two-factor codes. This invalidates every
// authenticator app and recovery code; passkeys keep working. Use it after the theft of an office
// that can become the master. Revoke the stolen office first, so that the thief cannot decrypt the
// new key. Then call ReplaceKey at another office that can become the master.
func (s *Service) ReplaceKey(ctx context.Context) error { return s.storeKey(ctx, true) }

// storeKey replaces an existing key, or else creates a missing one. Only the master may create it.
func (s *Service) storeKey(ctx context.Context, isReplacement bool) error {
	select {
	case s.keyLock <- struct{}{}:
		defer func() { <-s.keyLock }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := s.h.Company.WaitUntilCaughtUp(ctx); err != nil { // the key must be sealed for the current candidates
		return err
	}
	key, err := s.random(keyBytes)
	if err != nil {
		return err
	}
	// The proposal outlives a canceled request, so that the lock is held until its outcome is known.
	ctx = apitypes.WithActor(context.WithoutCancel(ctx), apitypes.Actor{Name: domain.SystemActor(s.h.Offices.Name())})
	ctx, cancel := context.WithTimeout(ctx, issueTimeout)
	defer cancel()
	_, err = s.h.Company.Update(ctx, func() (domain.Body, error) {
		if companyKey.IsStored(s.state()) != isReplacement {
			return nil, nil
		}
		sealed, err := companyKey.Seal(s.state(), key)
		if err != nil {
			return nil, fmt.Errorf("seal %s: %w", companyKey.Name, err)
		}
		return companyKey.Command(sealed), nil
	})
	return err
}

// issuedSeed is a seed for a new enrollment.
type issuedSeed struct {
	seedRef
	Seed   seed `json:"seed"`
	issued time.Time
}

// issue returns a new seed from the master, and keeps it in memory until the enrollment is stored.
func (s *Service) issue(ctx context.Context, account credentials.Account, p purpose) (x issuedSeed, err error) {
	master := s.h.Offices.Master()
	if master == 0 {
		return x, errCannotEnroll()
	}
	x, err = issueCall.Local(s.serveIssue).Do(ctx, s.h.Offices, master, seedRef{Account: account, Purpose: p})
	if err != nil {
		s.h.Log.Warn("could not get a secret for a new second factor", "err", err)
		return x, errCannotEnroll()
	}
	x.issued = time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	for other, list := range s.pending {
		if time.Since(list[len(list)-1].issued) > pendingLifetime {
			delete(s.pending, other)
		}
	}
	list := append(s.pending[account], x)
	s.pending[account] = list[max(0, len(list)-maxPendingPerAccount):]
	return x, nil
}

// serveIssue chooses the nonce itself, so that no office can obtain the seed of someone else's future enrollment.
func (s *Service) serveIssue(ctx context.Context, from peer.Caller, ref seedRef) (issuedSeed, error) {
	switch {
	case s.h.Offices.Master() != s.h.Offices.Self():
		return issuedSeed{}, errors.New("this office is not the master")
	case !s.mayCheck(from.Office, ref.Account) || ref.Purpose != forAuthenticator && ref.Purpose != forRecovery:
		return issuedSeed{}, errors.New("the office may not enroll this account")
	}
	if !companyKey.IsStored(s.state()) {
		if err := s.storeKey(ctx, false); err != nil {
			return issuedSeed{}, err
		}
	}
	random, err := s.random(nonceRandomBytes)
	if err != nil {
		return issuedSeed{}, err
	}
	ref.Nonce = append(binary.BigEndian.AppendUint64(nil, companyKey.Version(s.state())), random...)
	derived, err := s.derive(ref)
	return issuedSeed{seedRef: ref, Seed: derived}, err
}

// pendingSeed returns a seed that this office has recently issued, or nil.
func (s *Service) pendingSeed(ref seedRef) seed {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range s.pending[ref.Account] {
		if x.Purpose == ref.Purpose && bytes.Equal(x.Nonce, ref.Nonce) && time.Since(x.issued) <= pendingLifetime {
			return x.Seed
		}
	}
	return nil
}
