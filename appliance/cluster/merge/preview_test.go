package merge

import (
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/mailflow/routing"
	"posthouse/appliance/security/credentials"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

func TestApprovalCoversTheRole(t *testing.T) {
	s := newScenario(t, separateDomain)
	s.addToken(false)
	s.caller.Request.BranchOnly = true
	s.offer(false, Pending)
	reviewed := must(s.hq.target.Preview(t.Context(), "plzen"))
	s.send(offerMessage{Withdraw: true})
	s.caller.Request.BranchOnly = false
	s.offer(false, Pending)
	if reviewed.IsCandidate || s.hq.target.Approve(t.Context(), apitypes.MergeApproval{ID: "plzen", Digest: reviewed.Digest}) == nil {
		t.Error("the approval of a branch-only office made a master candidate")
	}
}

func TestPreviewNamesTheUsersWhosePasswordBecomesEnough(t *testing.T) {
	s := newScenario(t, separateDomain)
	const signedOutOnly = "ogEBAqEEAQ" // {1: 1, 2: {4: 1}}
	s.plzen.addUser("enrolled@"+separateDomain, map[string]string{credentials.FactorsAttribute.Name: "ogEBAqEBoA"})
	s.plzen.addUser("other@"+separateDomain, map[string]string{credentials.FactorsAttribute.Name: signedOutOnly})
	s.build()
	s.offer(false, Pending)
	text := strings.Join(s.approve().NotCarriedOver, "\n")
	if !strings.Contains(text, "password alone") || !strings.Contains(text, "enrolled@") || strings.Contains(text, "other@") {
		t.Error(text)
	}
}

func TestPreviewNamesWhatStopsOrIsDeleted(t *testing.T) {
	s := newScenario(t, sharedDomain)
	relayOf := func(c *testCompany) string { return routing.UnknownTo.Name + c.state.LocalDomains()[0].ID.String() }
	s.plzen.do(&domain.SetSettings{Values: map[string]string{relayOf(s.plzen): "old.example.test"}})
	s.hq.do(&domain.SetSettings{Values: map[string]string{relayOf(s.hq): "plzen.company.test", "archive.on": "yes", "archive.days": "90"}})
	s.build()
	s.offer(false, Pending)
	text := strings.Join(s.approve().Notes, "\n")
	for _, want := range []string{"no longer go to old.example.test", "no longer go to plzen.company.test", "older than 90 days"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing in:\n%s", want, text)
		}
	}
}

// The company's clients will use the old server's name after the cutover. Until then, it receives the mail for unknown addresses.
func TestMergeKeepsTheCompanysRelayToItsOldServer(t *testing.T) {
	s := newScenario(t, separateDomain)
	old, key := "mail.company.test", routing.UnknownTo.Name+s.hq.state.LocalDomains()[0].ID.String()
	s.hq.do(&domain.SetSettings{ClientName: &old, Values: map[string]string{key: old}})
	s.join()
	s.finish()
	if got := s.hq.state.Settings().Values[key]; got != old {
		t.Errorf("mail for unknown addresses goes to %q", got)
	}
}

func TestDeviceNamesMustDiffer(t *testing.T) {
	s := newScenario(t, separateDomain)
	s.hq.do(&domain.PutDevice{Device: domain.Device{ID: identity.NewID(), Name: "Copier", CIDR: "10.1.0.0/24"}})
	s.manifest.Devices[0].Name = "copier"
	if got := s.offer(false, Conflicting).Conflicts; len(got) != 1 || !strings.Contains(got[0], "device named copier") {
		t.Errorf("conflicts %q", got)
	}
}
