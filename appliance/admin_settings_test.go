package appliance

import "testing"

func TestCheckMessageLimit(t *testing.T) {
	const mib = 1 << 20
	for _, tc := range []struct {
		requested, current int64
		ok                 bool
	}{
		{128 * mib, 72 * mib, true},
		{128*mib + 1, 72 * mib, false},
		{128*mib + 1, 128 * mib, false},
		{1000, 72 * mib, false},
		{500 * mib, 500 * mib, true},   // stored by an earlier version
		{476 * mib, 500_000_000, true}, // the same, as the Domain page submits it
		{600 * mib, 500 * mib, false},
		{100 * mib, 500 * mib, true},
	} {
		if err := checkMessageLimit(&tc.requested, tc.current); (err == nil) != tc.ok {
			t.Errorf("from %d to %d: %v", tc.current, tc.requested, err)
		}
	}
}
