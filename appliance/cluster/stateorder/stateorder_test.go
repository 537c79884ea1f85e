package stateorder

import "testing"

func TestRank(t *testing.T) {
	branch := func(name string, generation, index uint64) Claim {
		return Claim{Position: Position{generation, index}, Office: name}
	}
	candidate := func(name string, generation, index uint64) Claim {
		c := branch(name, generation, index)
		c.IsCandidate = true
		return c
	}
	superseded := func(c Claim) Claim {
		c.IsSuperseded = true
		return c
	}
	for _, tt := range []struct {
		name               string
		claims             []Claim
		first, newerBranch string
	}{
		{"the higher index", []Claim{candidate("hq", 1, 5), candidate("plzen", 1, 6)}, "plzen", ""},
		{"the first of equals", []Claim{candidate("hq", 1, 5), candidate("plzen", 1, 5), branch("praha", 1, 5)}, "hq", ""},
		{"the higher generation", []Claim{candidate("hq", 1, 9), superseded(candidate("plzen", 2, 6))}, "plzen", ""},
		{"changes made alone after a revert", []Claim{superseded(candidate("hq", 1, 9)), candidate("plzen", 1, 6)}, "plzen", ""},
		{"a newer branch-only office", []Claim{branch("praha", 7, 1), candidate("hq", 1, 5)}, "hq", "praha"},
		{"no candidate", []Claim{branch("praha", 1, 5)}, "", ""},
		{"no candidate, and a newer branch-only office", []Claim{branch("praha", 1, 5), branch("brno", 1, 6)}, "", "brno"},
	} {
		if first, newerBranch := Rank(tt.claims); first.Office != tt.first || newerBranch != tt.newerBranch {
			t.Errorf("%s: got %q and %q, want %q and %q", tt.name, first.Office, newerBranch, tt.first, tt.newerBranch)
		}
	}
}
