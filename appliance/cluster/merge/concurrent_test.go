package merge

import (
	"slices"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh/domain"
)

func TestMainAddressesKeepAConcurrentlyAddedAlias(t *testing.T) {
	s := newScenario(t, separateDomain)
	s.join()
	s.finish()
	eva, added := s.hq.user("eva@"+separateDomain), "novak@company.test"
	s.hq.race(&domain.UpdateUser{User: eva.ID, Aliases: new(append(slices.Clone(eva.Aliases), added))})
	must(s.hq.target.AddMainAddresses(t.Context(), apitypes.MainAddressRequest{Domain: separateDomain}))
	if u := s.hq.user("eva@company.test"); u.ID != eva.ID || !slices.Contains(u.Aliases, added) {
		t.Errorf("the user has the addresses %s and %q", u.Address, u.Aliases)
	}
}

func TestCommitDoesNotUndoAConcurrentRejection(t *testing.T) {
	s := newScenario(t, separateDomain)
	s.offer(false, Pending)
	s.approve()
	s.hq.race(&domain.SetSettings{Values: map[string]string{recordKey.Name + s.plzen.id.String(): ""}})
	if answer, refusal := s.tryOffer(true); refusal == nil || s.admission() != nil {
		t.Errorf("the offer was answered with %+v, and the records are %+v", answer, records(s.hq.state))
	}
}
