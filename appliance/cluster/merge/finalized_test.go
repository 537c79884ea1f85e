package merge

import (
	"fmt"
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh/domain"
)

func (c *testCompany) finalize() {
	c.do(&domain.ReportVersion{Node: c.id, Level: domain.Level})
	c.do(&domain.Finalize{})
}

func TestOlderServerIsNotApprovedAfterFinalizing(t *testing.T) {
	s := newScenario(t, sharedDomain)
	s.caller.Request.CommandLevel = domain.FinalLevel - 1
	s.offer(false, Pending)
	preview := must(s.hq.target.Preview(t.Context(), "plzen"))
	s.hq.finalize()
	err := s.hq.target.Approve(t.Context(), apitypes.MergeApproval{ID: "plzen", Digest: preview.Digest})
	if !strings.Contains(fmt.Sprint(err), "plzen must run Posthouse 1.4") {
		t.Errorf("got %v", err)
	}
}

func TestOlderServerCannotCommitAfterFinalizing(t *testing.T) {
	s := newScenario(t, sharedDomain)
	s.caller.Request.CommandLevel = domain.FinalLevel - 1
	s.offer(false, Pending)
	s.approve()
	s.hq.finalize()
	if got := s.offer(true, Conflicting).Conflicts; len(got) != 1 || !strings.Contains(got[0], "plzen must run Posthouse 1.4") {
		t.Errorf("conflicts %q", got)
	}
	s.caller.Request.CommandLevel = domain.FinalLevel
	s.offer(true, Committed)
}

func TestRoomDependsOnTheAcceptingCompany(t *testing.T) {
	s := newScenario(t, sharedDomain)
	m := &Manifest{Users: []User{{Attributes: map[string]string{}}}}
	for i := range domain.MaxValues {
		m.Groups = append(m.Groups, Group{IsDynamic: true})
		m.Users[0].Attributes[fmt.Sprint(i)] = "x"
	}
	if got := roomConflicts(s.hq.state, m); len(got) != 2 || strings.Count(fmt.Sprint(got), "posthouse update finalize") != 2 {
		t.Errorf("before finalizing: %q", got)
	}
	s.hq.finalize()
	if got := roomConflicts(s.hq.state, m); len(got) != 0 {
		t.Errorf("after finalizing: %q", got)
	}
}
