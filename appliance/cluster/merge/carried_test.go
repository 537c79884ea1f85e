package merge

import (
	"strings"
	"testing"

	"posthouse/appliance/core/setting"
	"posthouse/mesh"
)

// A feature that this package does not know.
var (
	slogan = setting.Key[string]{Name: "shop.slogan.", Codec: setting.Text, Owner: setting.Domain, Merge: setting.Carry,
		Label: setting.Label{Name: "slogan"}}
	seats = setting.Key[int]{Name: "shop.seats.", Codec: setting.Int(), Owner: setting.Domain, Merge: setting.Carry,
		Label: setting.Label{Name: "seats"}}
	gateway = setting.Key[string]{Name: "shop.gateway.", Codec: setting.Text, Owner: setting.Domain, Label: setting.Label{Name: "gateway"}}
	badge   = setting.Attribute{Name: "shop.badge", Merge: setting.Carry, Level: 99, Label: setting.Label{Name: "badge"}}
)

// shopScenario returns a scenario whose server uses that feature, and the ID of its domain.
func shopScenario(t *testing.T, name string) (*scenario, mesh.ID) {
	s := newScenario(t, name)
	id := s.plzen.state.LocalDomains()[0].ID
	s.plzen.do(slogan.For(id.String()).Command("Fresh"))
	s.plzen.do(gateway.For(id.String()).Command("pay.test"))
	s.plzen.do(badge.Command(s.plzen.user("karel").ID, "gold"))
	s.build()
	return s, id
}

// previewAndFinish completes a merge and returns what its preview has said.
func (s *scenario) previewAndFinish() string {
	s.offer(false, Pending)
	preview := s.approve()
	s.offer(true, Committed)
	s.hq.do(s.admission())
	s.finish()
	return strings.Join(append(preview.NotCarriedOver, preview.Notes...), "\n")
}

func TestDeclarationsDecideWhatIsCarried(t *testing.T) {
	s, id := shopScenario(t, separateDomain)
	text := s.previewAndFinish()
	if slogan.For(id.String()).Get(s.hq.state) != "Fresh" || badge.Of(s.hq.user("karel")) != "gold" || strings.Contains(text, "slogan") {
		t.Errorf("the slogan or the badge was not carried:\n%s", text)
	}
	if gateway.For(id.String()).IsStored(s.hq.state) || !strings.Contains(text, "shop.gateway") {
		t.Errorf("the gateway was carried, or is not named:\n%s", text)
	}
	if !strings.Contains(text, "the office hq will ignore this setting: badge") {
		t.Errorf("the older office is not named:\n%s", text)
	}
}

func TestCarriedValueThatIsLeftOutIsNamed(t *testing.T) {
	for name, c := range map[string]struct {
		domain  string
		prepare func(*scenario)
		want    string
	}{
		"a shared domain": {sharedDomain, func(*scenario) {}, "will not be carried over: slogan"},
		"an ID of the company": {separateDomain, func(s *scenario) { s.manifest.Values[0].Text = s.hq.user("anna").ID.String() },
			"will not be carried over: slogan"},
		"a company without the feature": {separateDomain, func(s *scenario) { s.hq.target.h.Declared = declared[:len(declared)-4] },
			"shop.slogan"},
	} {
		t.Run(name, func(t *testing.T) {
			s, _ := shopScenario(t, c.domain)
			s.plzen.do(badge.Command(s.plzen.user("karel").ID, ""))
			s.build()
			c.prepare(s)
			if text := s.previewAndFinish(); !strings.Contains(text, c.want) {
				t.Errorf("%q is not in:\n%s", c.want, text)
			}
			for owner, text := range slogan.All(s.hq.state) {
				t.Errorf("%s has the slogan %q", owner, text)
			}
		})
	}
}

func TestServerCannotBringOtherValues(t *testing.T) {
	s, id := shopScenario(t, separateDomain)
	companyDomain := s.hq.state.LocalDomains()[0].ID
	s.manifest.Values = []Value{{id, gateway.Name, "forged"}, {companyDomain, slogan.Name, "forged"}, {id, "admin.role.", "forged"},
		{id, "domain.catch-all.", "forged"}, {id, slogan.Name + companyDomain.String() + ".", "forged"}, {id, "unknown.", "forged"}}
	s.previewAndFinish()
	for key, text := range setting.EveryValue(s.hq.state) {
		if text == "forged" {
			t.Errorf("%s was stored", key)
		}
	}
	for _, v := range []Value{{id, seats.Name, "many"}, {id, slogan.Name, strings.Repeat("x", 5000)}} {
		s.manifest.Values = []Value{v}
		if _, err := Decode(s.manifest.Encode(), declared); err == nil {
			t.Errorf("%s: %.10q was accepted", v.Name, v.Text)
		}
	}
}
