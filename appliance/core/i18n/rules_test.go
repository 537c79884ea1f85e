package i18n

import (
	"testing"

	"posthouse/appliance/core/apitypes"
)

func TestPausedRulesAreTranslated(t *testing.T) {
	for _, s := range []apitypes.RuleSummary{{Count: 1}, {Count: 2, ForwardsTo: []string{"a@example.org", "b@example.org"}},
		{Office: "praha", Outdated: true}, {Office: "praha", Unreachable: true}} {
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
