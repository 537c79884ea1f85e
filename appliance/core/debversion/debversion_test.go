package debversion

import "testing"

func TestVersionsAreOrderedAsDebianDoes(t *testing.T) {
	ordered := []string{"0~9.gffff", "0~10.g0000", "0", "0.1~rc1", "0.1", "0.1+2.gabc", "0.1+10.gabc", "0.2", "0.10", "1.0",
		"1.3", "1.3+2.gabc", "1.4~0.gffff", "1.4~2656.gffff", "1.4~2656.gffff+dirty", "1.4~2657.g0000", "1.4~10000.g0000", "1.4",
		"5.14.0-9.x86_64", "5.14.0-18.x86_64", "6.1.0-9-amd64", "6.1.0-18-amd64", "6.12.38+deb13-amd64", "6.12.38+deb13+1-amd64"}
	for i, a := range ordered {
		for j, b := range ordered {
			if c := Compare(a, b); c < 0 != (i < j) || c > 0 != (i > j) {
				t.Errorf("%s and %s: %d", a, b, c)
			}
		}
	}
}
