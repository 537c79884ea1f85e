package merge

import (
	"strings"
	"testing"

	"posthouse/appliance/users/sizelimit"
	"posthouse/mesh/domain"
)

func limitJoiningServer(s *scenario) {
	s.plzen.do(&domain.SetSettings{Values: map[string]string{sizelimit.DomainKey(s.plzen.state.LocalDomains()[0].ID).Name: "2097152"}})
	s.plzen.do(&domain.UpdateUser{User: s.plzen.user("karel").ID, Attributes: map[string]string{sizelimit.Attribute.Name: "-1"}})
	s.build()
}

func TestSizeLimitsAreCarriedOver(t *testing.T) {
	s := newScenario(t, separateDomain)
	limitJoiningServer(s)
	s.join()
	s.finish()
	d, _ := s.hq.state.LocalDomain(separateDomain)
	karel, _ := s.hq.state.User(s.plzen.user("karel").ID)
	if ofDomain, own := sizelimit.DomainKey(d.ID).Get(s.hq.state), sizelimit.OfUser(karel); ofDomain != 2<<20 || own != -1 {
		t.Errorf("the domain has the limit %d, and the user %d", ofDomain, own)
	}
}

func TestPreviewNamesTheSizeLimitOfASharedDomain(t *testing.T) {
	s := newScenario(t, sharedDomain)
	limitJoiningServer(s)
	s.offer(false, Pending)
	if text := strings.Join(s.approve().Notes, "\n"); !strings.Contains(text, "size limit for external mail from company.test differs") {
		t.Error(text)
	}
}
