// Package factors verifies the second factors of users and administrators: authenticator codes (RFC 6238),
// recovery codes and passkeys (WebAuthn). It also creates new ones, which the caller stores with a
// credentials.Change. It renders no pages and does not decide who needs a factor.
//
// Errors are for the user. Their kind is apitypes.Denied if the factor was refused, and apitypes.Unavailable
// if it could not be checked.
package factors

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/task"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// retryInterval is the pause before background work that needs another office is repeated.
const retryInterval = 30 * time.Second

// Deps holds the dependencies of a Service.
type Deps struct {
	// Edit changes an account's credentials, such as its app passwords and second factors. The
	// master office applies the change.
	Edit func(context.Context, credentials.Account, credentials.Change) error
	// Record adds a failed attempt to the sign-in history.
	Record func(signin.Attempt, error)
	// Notify sends the account's owner a message. The subject and text are in English.
	Notify func(ctx context.Context, account credentials.Account, subject, text string) error
	// HasTrustedCertificate reports whether browsers trust the certificate for a host name of the company.
	HasTrustedCertificate func(host string) bool
}

// Service verifies second factors. It is safe for concurrent use.
type Service struct {
	h               part.Host
	d               Deps
	started         time.Time     // for the monotonic ages of challenges
	keyLock         chan struct{} // held while the company's key is created or replaced
	seedsChanged    task.Signal   // wakes keepSeeds
	codeSpent       task.Signal   // wakes reportRecoveryCodes
	accountsChanged task.Signal   // wakes forgetDeletedAccounts

	mu             sync.Mutex
	isLoaded       bool            // seeds includes the file's content
	seeds          map[seedID]seed // at a branch-only office, those of its users
	pending        map[credentials.Account][]issuedSeed
	challengeKey   []byte
	usedChallenges map[string]time.Time // with the time of use
}

// New returns the Service that verifies second factors at this office.
func New(h part.Host, d Deps) *Service {
	return &Service{h: h, d: d, started: time.Now(), keyLock: make(chan struct{}, 1), seeds: map[seedID]seed{},
		pending: map[credentials.Account][]issuedSeed{}, usedChallenges: map[string]time.Time{}}
}

// Part returns the background tasks and the handlers for other offices to register with the node.
func (s *Service) Part() part.Part {
	return part.Part{
		Name: "factors",
		Calls: []peer.Endpoint{issueCall.Handle(s.h.Offices, s.serveIssue), seedsCall.Handle(s.h.Offices, s.serveSeeds),
			spendCall.Handle(s.h.Offices, s.serveSpend), guessCall.Handle(s.h.Offices, s.serveGuess)},
		OnChange: func(c domain.Change) {
			if c.Parts&(domain.Users|domain.Nodes|domain.Values) != 0 {
				s.seedsChanged.Notify()
			}
			if c.Parts&(domain.Homes|domain.Admins) != 0 { // an account may have been deleted
				s.accountsChanged.Notify()
			}
		},
		OnPeerUp: func(mesh.NodeID) { s.seedsChanged.Notify(); s.codeSpent.Notify() },
		Tasks: []task.Task{
			{Name: "code secret storage", Wake: &s.seedsChanged, Step: untilDone(s.keepSeeds)},
			{Name: "recovery code reports", Wake: &s.codeSpent, Step: untilDone(s.reportRecoveryCodes)},
			{Name: "used code cleanup", Wake: &s.accountsChanged, Step: untilDone(s.forgetDeletedAccounts)},
		},
	}
}

// untilDone returns a step that repeats unfinished work. That is no error, because other offices are often unreachable.
func untilDone(work func(context.Context) (isDone bool)) task.Step {
	return func(ctx context.Context) (time.Duration, error) {
		if work(ctx) {
			return task.UntilWoken, nil
		}
		return retryInterval, nil
	}
}

func (s *Service) state() *domain.Machine { return s.h.Company.State() }

// mayCheck reports whether an office is trusted with an account's codes.
func (s *Service) mayCheck(office mesh.NodeID, account credentials.Account) bool {
	if s.h.Offices.IsCandidate(office) {
		return true
	}
	x, isKnown := s.state().Node(office)
	u, ok := s.user(account)
	return isKnown && x.Member() && ok && u.Home == office
}

// user returns false for an administrator.
func (s *Service) user(account credentials.Account) (*domain.User, bool) {
	if account.IsAdmin {
		return nil, false
	}
	return s.state().User(account.ID)
}

// accountKey identifies an account in derivations and in stored data.
func accountKey(account credentials.Account) string {
	if account.IsAdmin {
		return "admin/" + account.ID.String()
	}
	return "user/" + account.ID.String()
}

func (s *Service) random(n int) ([]byte, error) {
	b := make([]byte, n)
	if _, err := io.ReadFull(s.h.Env.Random, b); err != nil {
		return nil, fmt.Errorf("read random bytes: %w", err)
	}
	return b, nil
}

func errCannotCheck() error {
	return apitypes.Errorf(apitypes.Unavailable, "factors.unavailable",
		"Codes cannot be checked at this office at the moment. Use a passkey, or try again later.")
}

func errCannotEnroll() error {
	return apitypes.Errorf(apitypes.Unavailable, "factors.unavailable",
		"Sign-in settings cannot be changed at the moment because the master office is not responding. Try again later.")
}
