package factors

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"posthouse/appliance/core/peer"
	"posthouse/appliance/security/credentials"
	"posthouse/mesh/domain"
)

// A branch-only office cannot open the company's key. It fetches the seeds of the users that it hosts
// and keeps them in a file, so that it can check codes while it is cut off.

const (
	seedFileVersion    = 1
	maxSeedsPerRequest = 200
)

type seedFile struct {
	Version int             `json:"version"`
	Seeds   map[seedID]seed `json:"seeds"`
}

func (s *Service) seedFilePath() string { return filepath.Join(s.h.Config.DataDir, "factors.json") }

// CanCheckCodes reports whether this office can verify an account's authenticator and recovery
// codes. Only the user's home office and the offices that can become the master can do that.
func (s *Service) CanCheckCodes(account credentials.Account) bool {
	return s.mayCheck(s.h.Offices.Self(), account)
}

// seedOf returns the seed of an enrolled factor.
func (s *Service) seedOf(ctx context.Context, ref seedRef) (seed, error) {
	switch {
	case !isCurrent(s.state(), ref.Nonce):
		return nil, errOutdated()
	case !s.CanCheckCodes(ref.Account):
		return nil, errCannotCheck()
	}
	if s.h.Offices.IsCandidate(s.h.Offices.Self()) {
		if x, err := s.derive(ref); err == nil { // a new candidate may not have the key yet
			return x, nil
		}
	}
	if x := s.knownSeed(ref); x != nil {
		return x, nil
	}
	if x := s.fetch(ctx, []seedRef{ref})[ref.id()]; x != nil {
		s.seedsChanged.Notify()
		return x, nil
	}
	return nil, errCannotCheck()
}

// knownSeed returns a seed that this office has fetched or issued, or nil.
func (s *Service) knownSeed(ref seedRef) seed {
	if x := s.storedSeeds()[ref.id()]; x != nil {
		return x
	}
	return s.pendingSeed(ref)
}

// storedSeeds returns the content of the file. The caller must not change it.
func (s *Service) storedSeeds() map[seedID]seed {
	s.mu.Lock()
	seeds, isLoaded := s.seeds, s.isLoaded
	s.mu.Unlock()
	if isLoaded {
		return seeds
	}
	var file seedFile
	b, err := s.h.Env.Files.Read(s.seedFilePath())
	if err == nil {
		err = json.Unmarshal(b, &file)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.h.Log.Warn("could not read the users' code secrets; fetching them again", "err", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.isLoaded && err == nil && file.Version == seedFileVersion {
		s.seeds = file.Seeds
	}
	s.isLoaded = true
	return s.seeds
}

// keepSeeds makes the file hold exactly the seeds that this office needs. A candidate needs none.
func (s *Service) keepSeeds(ctx context.Context) (isDone bool) {
	stored, wanted := s.storedSeeds(), map[seedID]seed{}
	var missing []seedRef
	for _, ref := range s.hostedRefs() {
		if x := s.knownSeed(ref); x != nil {
			wanted[ref.id()] = x
		} else {
			missing = append(missing, ref)
		}
	}
	fetched := s.fetch(ctx, missing)
	maps.Copy(wanted, fetched)
	if !maps.EqualFunc(stored, wanted, slices.Equal) {
		b, err := json.Marshal(seedFile{seedFileVersion, wanted})
		if err == nil {
			err = s.h.Env.Files.Write(s.seedFilePath(), b, 0o600)
		}
		if err != nil {
			s.h.Log.Warn("could not save the users' code secrets", "err", err)
			return false
		}
		s.mu.Lock()
		s.seeds = wanted
		s.mu.Unlock()
	}
	return len(fetched) == len(missing)
}

var usersWithFactors = domain.Select(func(u *domain.User) bool { return credentials.FactorsAttribute.Of(u) != "" })

// hostedRefs returns the valid enrollments of this office's users, if it is branch-only.
func (s *Service) hostedRefs() (refs []seedRef) {
	self := s.h.Offices.Self()
	if !companyKey.IsStored(s.state()) || s.h.Offices.IsCandidate(self) {
		return nil
	}
	for _, u := range s.state().Selected(usersWithFactors) {
		if u.Home == self {
			refs = append(refs, refsOf(credentials.Account{ID: u.ID}, credentials.FactorsOf(u))...)
		}
	}
	return slices.DeleteFunc(refs, func(r seedRef) bool { return !isCurrent(s.state(), r.Nonce) })
}

// fetch asks the reachable candidates for seeds, and returns those that it got.
func (s *Service) fetch(ctx context.Context, refs []seedRef) map[seedID]seed {
	found := map[seedID]seed{}
	for _, candidate := range s.otherCandidates() {
		refs = slices.DeleteFunc(slices.Clone(refs), func(r seedRef) bool { return found[r.id()] != nil })
		for batch := range slices.Chunk(refs, maxSeedsPerRequest) {
			seeds, err := seedsCall.Do(ctx, s.h.Offices, candidate, batch)
			if err != nil {
				s.h.Log.Info("could not fetch the users' code secrets", "peer", candidate, "err", err)
				break
			}
			for _, ref := range batch {
				if x := seeds[ref.id()]; len(x) == sha256.Size {
					found[ref.id()] = x
				}
			}
		}
	}
	return found
}

// serveSeeds returns those of the requested seeds that are enrolled now, for users whom the caller hosts now.
func (s *Service) serveSeeds(ctx context.Context, from peer.Caller, refs []seedRef) (map[seedID]seed, error) {
	if len(refs) > maxSeedsPerRequest {
		return nil, errors.New("too many seeds requested")
	}
	isRefused := func(ref seedRef) bool { return !s.mayCheck(from.Office, ref.Account) || !s.isEnrolled(ref) }
	if slices.ContainsFunc(refs, isRefused) { // the peer may have seen a move or an enrollment first
		limited, cancel := context.WithTimeout(ctx, askTimeout/2)
		_ = s.h.Company.WaitUntilCaughtUp(limited) // without a master, the present state decides
		cancel()
	}
	seeds := map[seedID]seed{}
	for _, ref := range slices.DeleteFunc(refs, isRefused) {
		if x, err := s.derive(ref); err == nil {
			seeds[ref.id()] = x
		}
	}
	return seeds, nil
}
