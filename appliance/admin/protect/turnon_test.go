package protect

import "testing"

func TestParseArchivePeriod(t *testing.T) {
	for text, want := range map[string]int{"forever": 0, "90d": 90, "10y": 3660} {
		if days, ok := ParseArchivePeriod(text); !ok || days != want {
			t.Errorf("%q is %d days (%v), want %d", text, days, ok, want)
		}
	}
	for _, text := range []string{"", "10", "y", "0d", "-1y", "1yd", "3m", "99999999999y"} {
		if days, ok := ParseArchivePeriod(text); ok {
			t.Errorf("%q was accepted as %d days", text, days)
		}
	}
}
