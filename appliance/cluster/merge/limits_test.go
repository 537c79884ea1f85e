package merge

import (
	"fmt"
	"strings"
	"testing"

	"posthouse/mesh/domain"
)

func (c *testCompany) finalize() {
	c.do(&domain.ReportVersion{Node: c.id, Level: domain.Level})
	c.do(&domain.Finalize{})
}

func TestServerThatIsTooOldCannotCommit(t *testing.T) {
	s := newScenario(t, sharedDomain)
	s.offer(false, Pending)
	s.approve()
	s.caller.Request.CommandLevel = domain.MinLevel - 1
	if got := s.offer(true, Conflicting).Conflicts; len(got) != 1 || !strings.Contains(got[0], "plzen must run Posthouse 1.6") {
		t.Errorf("conflicts %q", got)
	}
	s.caller.Request.CommandLevel = domain.MinLevel
	s.offer(true, Committed)
}

func TestRoomDependsOnTheAcceptingCompany(t *testing.T) {
	s := newScenario(t, sharedDomain)
	m := &Manifest{Users: []User{{Attributes: map[string]string{}}}}
	for i := range domain.MaxValues {
		m.Groups = append(m.Groups, Group{IsDynamic: true})
		m.Users[0].Attributes[fmt.Sprint(i)] = "x"
	}
	if got := roomConflicts(s.hq.state, m); len(got) != 2 {
		t.Errorf("before finalizing: %q", got)
	}
	s.hq.finalize()
	if got := roomConflicts(s.hq.state, m); len(got) != 0 {
		t.Errorf("after finalizing: %q", got)
	}
}
