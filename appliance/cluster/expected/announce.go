package expected

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"posthouse/appliance/cluster/diskrules"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

const (
	defaultHours = 14 * 24
	maxHours     = 30 * 24 // of any join token
)

// expect creates the tokens first and then stores all entries in one command. An interruption leaves only tokens whose secrets
// were never shown and that no address matches.
func (s *Service) expect(ctx context.Context, r apitypes.ExpectRequest) ([]apitypes.ExpectedOffice, error) {
	if err := s.catchUp(ctx); err != nil {
		return nil, err
	}
	rows, err := rowsOf(r)
	if err != nil {
		return nil, err
	}
	added, err := s.entriesOf(rows, r.SkipCodeCheck)
	if err != nil {
		return nil, err
	}
	if err := diskrules.CheckCompany(s.state); err != nil && r.Encrypt {
		return nil, err
	}
	before := announcements.Get(s.state)
	if _, err := s.merge(before, added); err != nil {
		return nil, err
	}
	for i := range added {
		request := apitypes.TokenRequest{Name: added[i].Name, BranchOnly: true, Hours: cmp.Or(r.Hours, defaultHours)}
		token, err := s.members.IssueToken(ctx, request)
		if err != nil {
			s.discard(ctx, added[:i])
			return nil, err
		}
		added[i].Token = token.ID
		added[i].IsEncrypted = r.Encrypt
	}
	if err := s.store(ctx, before, added); err != nil {
		return nil, err
	}
	var out []apitypes.ExpectedOffice
	for i, e := range added {
		office := s.describe(e)
		office.Warning = rows[i].warning
		out = append(out, office)
		s.recordAnnouncement(ctx, e)
	}
	return out, nil
}

func (s *Service) recordAnnouncement(ctx context.Context, e entry) {
	company := s.h.Company
	switch {
	case e.From == "":
		s.audit(company.RecordAudit(ctx, fmt.Sprintf("Announced the office %s (%s) without an address", e.Name, e.Host)))
	case e.IsWaived:
		s.audit(company.RecordAudit(ctx, fmt.Sprintf("Waived the code check and announced the office %s (%s) from %s", e.Name, e.Host, e.From)))
	default:
		s.audit(company.RecordAudit(ctx, fmt.Sprintf("Announced the office %s (%s) from %s", e.Name, e.Host, e.From)))
	}
}

// catchUp makes sure that this office may change announcements and knows the current ones.
func (s *Service) catchUp(ctx context.Context) error {
	if err := s.h.Company.CheckCanAdminister(); err != nil {
		return err
	}
	return s.h.Company.WaitUntilCaughtUp(ctx)
}

func sameName(e entry) func(entry) bool {
	return func(other entry) bool { return other.Name == e.Name }
}

// merge returns the stored entries that are still needed, together with the added ones.
func (s *Service) merge(stored, added []entry) ([]entry, error) {
	all := slices.DeleteFunc(slices.Clone(stored), func(e entry) bool {
		state := s.describe(e).State
		return state == "" || state == apitypes.ExpectedJoined || slices.ContainsFunc(added, sameName(e))
	})
	all = append(all, added...)
	slices.SortFunc(all, func(a, b entry) int { return strings.Compare(a.Name, b.Name) })
	if len(all) > maxEntries || announcements.Put(map[string]string{}, all) != nil {
		return nil, apitypes.Errorf(apitypes.Conflict, "expected.full", "There is room for at most %d announcements.", maxEntries).
			WithNext("Withdraw expired announcements, or compare the codes of the offices that have joined.")
	}
	return all, nil
}

// store adds entries whose tokens exist. It first revokes the tokens of the entries in before that they replace, so that no earlier
// setup files outlive their entry. It fails if another request has replaced one of those entries meanwhile.
func (s *Service) store(ctx context.Context, before, added []entry) (err error) {
	defer func() {
		if err != nil {
			s.discard(ctx, added)
		}
	}()
	for _, e := range before {
		if !slices.ContainsFunc(added, sameName(e)) {
			continue
		}
		if err := s.revoke(ctx, e.tokenID()); err != nil {
			return err
		}
	}
	return announcements.Update(ctx, s.h.Company, func(all *[]entry) (err error) {
		for _, e := range *all {
			if slices.ContainsFunc(added, sameName(e)) && !slices.Contains(before, e) {
				return apitypes.Errorf(apitypes.Conflict, "domain.stale", "The same data was changed by another request. Try again.")
			}
		}
		*all, err = s.merge(*all, added)
		return err
	})
}

func (s *Service) revoke(ctx context.Context, id mesh.ID) error {
	if token, ok := s.state.Token(id); !ok || token.Revoked != 0 {
		return nil
	}
	_, err := s.h.Company.Propose(ctx, &domain.RevokeToken{ID: id})
	return err
}

// discard revokes the tokens of entries that were not stored. It stops at a failure, because the tokens admit no one.
func (s *Service) discard(ctx context.Context, entries []entry) {
	for _, e := range entries {
		if err := s.revoke(ctx, e.tokenID()); err != nil {
			s.h.Log.Warn("could not revoke the token of a failed announcement", "name", e.Name, "err", err)
			return
		}
	}
}

// Finish ends the announcement of an office whose request was approved, if there is one: it revokes the unused token, and sets the
// display name. It only logs a failure, because the office has been admitted.
func (s *Service) Finish(ctx context.Context, name string) {
	e, _ := s.find(name)
	token, ok := s.state.Token(e.tokenID())
	if !ok || token.Revoked != 0 || len(token.UsedBy) > 0 {
		return
	}

	err := s.revoke(ctx, token.ID)
	if err == nil && e.DisplayName != "" {
		err = s.members.ChangeNode(ctx, apitypes.NodeChange{Name: name, DisplayName: &e.DisplayName})
	}
	if err != nil {
		s.h.Log.Warn("could not end the announcement of an approved office", "name", name, "err", err)
	}
}

// findUnused returns the announcement of an office that has not joined.
func (s *Service) findUnused(ctx context.Context, name string) (entry, error) {
	if err := s.catchUp(ctx); err != nil {
		return entry{}, err
	}
	e, ok := s.find(name)
	if !ok {
		return e, apitypes.Errorf(apitypes.NotFound, "expected.unknown", "No office named %s has been announced.", name)
	}
	if s.officeNamed(e.Name) != nil {
		return e, apitypes.Errorf(apitypes.Conflict, "expected.used", "%s has already joined, so its announcement has ended.", e.Name)
	}
	return e, nil
}

func (s *Service) withdraw(ctx context.Context, name string) error {
	e, err := s.findUnused(ctx, name)
	if err != nil {
		return err
	}
	if err := s.revoke(ctx, e.tokenID()); err != nil {
		return err
	}
	if _, err := s.findUnused(ctx, name); err != nil { // it may have joined just before the revocation
		return err
	}
	err = announcements.Update(ctx, s.h.Company, func(all *[]entry) error {
		*all = slices.DeleteFunc(*all, func(other entry) bool { return other == e })
		if slices.ContainsFunc(*all, sameName(e)) {
			return apitypes.Errorf(apitypes.Conflict, "domain.stale", "The same data was changed by another request. Try again.")
		}
		if len(*all) == 0 {
			*all = nil // frees the value
		}
		return nil
	})
	if err == nil {
		s.audit(s.h.Company.RecordAudit(ctx, fmt.Sprintf("Withdrew the announcement of the office %s", e.Name)))
	}
	return err
}
