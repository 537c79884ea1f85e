package i18n

import (
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
)

func TestPausedRulesAreTranslated(t *testing.T) {
	for _, s := range []apitypes.RuleSummary{{Count: 1}, {Count: 2, ForwardsTo: []string{"a@example.org", "b@example.org"}},
		{Office: "praha", Unreachable: true}} {
		if len(s.DescribePause()) == 0 {
			t.Errorf("%+v is not described", s)
		}
		for _, line := range s.DescribePause() {
			for _, l := range All[1:] {
				if left := untranslated(l, line); left != "" {
					t.Errorf("%s: %q has no translation, in %q", l.Name, left, line)
				}
			}
		}
	}
}

func TestDisablingIsTranslated(t *testing.T) {
	for _, s := range []apitypes.RuleSummary{{Count: 1, CanPauseForwarding: true, PausesForwardingTo: "a@example.org"},
		{Office: "praha"}, {Office: "praha", Unreachable: true}} {
		text := strings.Join(s.DescribeDisabling(), " ") // as the console shows it
		if !strings.Contains(strings.ToLower(text), "forwarding") {
			t.Errorf("%+v is described as %q", s, text)
		}
		for _, l := range All[1:] {
			if left := untranslated(l, text); left != "" {
				t.Errorf("%s: %q has no translation, in %q", l.Name, left, text)
			}
		}
	}
}
