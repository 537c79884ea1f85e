package merge

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

func TestMailingListsAreCarriedOver(t *testing.T) {
	s := newScenario(t, separateDomain)
	list := s.plzen.addUser("club@"+separateDomain, map[string]string{"shared": "yes", "shared.readers": s.plzen.user("eva").ID.String(),
		"mailinglist": "club.test", "mailinglist.policy": "members", "mailinglist.subscription": "closed", "mailinglist.prefix": "[club]"})
	s.build()
	s.join()
	s.finish()
	if got := s.hq.user(list.Address).Attributes; !maps.Equal(got, list.Attributes) {
		t.Errorf("attributes %v", got)
	}
	if !slices.ContainsFunc(s.manifest.items(), func(item apitypes.MergeItem) bool { return item.Kind == "mailing list" }) {
		t.Error("the preview has no mailing list")
	}
}

func TestPreviewNamesEverythingThatIsDropped(t *testing.T) {
	s := newScenario(t, separateDomain)
	p, at := s.plzen, "@"+separateDomain
	p.addUser("ida"+at, map[string]string{"future.attribute": "hidden"})
	p.do(&domain.SetSettings{Smarthost: new("relay.example.test"), MaxMessage: new(int64(5 << 20)),
		Values:  map[string]string{"future.value." + identity.NewID().String(): "hidden"},
		Secrets: map[string]*domain.Sealed{"future.secret": must(p.state.SealSecret("future.secret", []byte("hidden")))}})
	p.do(&domain.PutDevice{Device: domain.Device{ID: identity.NewID(), Name: "Plotter", CIDR: "10.2.0.0/24"}})
	p.do(&domain.PutGroup{Group: domain.Group{ID: identity.NewID(), Address: "team" + at, Owner: "anna@company.test",
		Members: []domain.Target{{Address: "nobody@company.test"}, {Address: "eva+team" + at}}}})
	s.build()
	s.offer(false, Pending)
	preview := s.approve()
	text := strings.Join(append(preview.NotCarriedOver, preview.Notes...), "\n")
	for _, want := range []string{"future.attribute", "ida@", "future.value", "future.secret", "smarthost", "max-message", ": admin.",
		"Plotter", "anna@company.test will no longer own team@", "no longer go to nobody@company.test", "audit log"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is not named", want)
		}
	}
	for _, unwanted := range []string{"hidden", "list.title", "group.everybody", "eva+team", "friend@", "10.0.0.0", "older version"} {
		if strings.Contains(text, unwanted) {
			t.Errorf("%q is named", unwanted)
		}
	}
}
