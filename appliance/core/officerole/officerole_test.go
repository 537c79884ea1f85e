package officerole

import (
	"fmt"
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
)

func TestAdviceFollowsTheNumberOfCandidates(t *testing.T) {
	s := apitypes.Status{Members: []apitypes.Member{{Name: "shop"}}}
	for i, want := range []struct {
		isNeeded         bool
		advice, election string
	}{
		{true, "electing a new master takes three", "needs three"},
		{true, "With this third master candidate", "needs a third"},
		{false, "Recommended: no", "has 3 master candidates, so a new master is elected"},
	} {
		s.Members = append(s.Members, apitypes.Member{Candidate: true})
		c, election := ChoiceFor(s), DescribeElection(s).String()
		if c.IsCandidateNeeded != want.isNeeded || !strings.Contains(fmt.Sprint(c.Advice), want.advice) {
			t.Errorf("%d candidates: %+v", i+1, c)
		}
		if !strings.Contains(election, want.election) {
			t.Errorf("%d candidates: %s", i+1, election)
		}
	}
}

func TestConsoleHostIsACandidatesAlsoWithoutAMaster(t *testing.T) {
	members := []apitypes.Member{{Name: "a", Host: "a.test"}, {Name: "b", Host: "b.test", Candidate: true},
		{Name: "c", Host: "c.test", Candidate: true}}
	for master, want := range map[string]string{"c": "c.test", "": "b.test"} {
		if got := ConsoleHost(apitypes.Status{Master: master, Members: members}); got != want {
			t.Errorf("master %q: got %s, want %s", master, got, want)
		}
	}
}

func TestConsoleHostPrefersANameThatResolves(t *testing.T) {
	for isUnresolved, want := range map[bool]string{false: "b.test", true: "a.test"} {
		s := apitypes.Status{Master: "a", Members: []apitypes.Member{
			{Name: "a", Host: "a.test", Candidate: true, IsHostUnresolved: true},
			{Name: "b", Host: "b.test", Candidate: true, IsHostUnresolved: isUnresolved},
		}}
		if got := ConsoleHost(s); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
