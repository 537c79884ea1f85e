// Package stateorder finds the office with the newest domain state. If all offices were restored or reverted, that is
// the one to promote: a change that only another office has, such as an offboarding, is discarded. Package restore
// compares backups, and package membership compares running offices.
package stateorder

import (
	"cmp"

	"posthouse/mesh/domain"
)

// Position is the place of a domain state in the company's history. It has no time, because clocks may differ.
type Position struct {
	Generation uint64 `cbor:"1,keyasint"`
	Index      uint64 `cbor:"2,keyasint"`
}

// PositionOf returns the position of a domain state.
func PositionOf(state *domain.Machine) Position {
	var p Position
	for _, l := range state.Lineages() {
		p.Generation = max(p.Generation, l.Generation)
	}
	p.Index, _ = state.Applied()
	return p
}

// Claim is the state that an office has, by its own account.
type Claim struct {
	Position
	Office      string
	IsCandidate bool
	// IsSuperseded means that an intact candidate has seen a later history of the office. Its index then proves
	// nothing, because it may count changes that the office made alone after its revert.
	IsSuperseded bool
}

// IsNewerThan reports whether promoting other would discard changes that c has.
func (c Claim) IsNewerThan(other Claim) bool {
	if c.Generation == other.Generation && c.IsSuperseded != other.IsSuperseded {
		return other.IsSuperseded
	}
	return cmp.Or(cmp.Compare(c.Generation, other.Generation), cmp.Compare(c.Index, other.Index)) > 0
}

// Rank returns the newest claim of a candidate, or the zero Claim if there is none. Of equal claims, the first wins.
// newerBranch names the newest branch-only office that claims more than it or, without a candidate, than the first
// claim. Such an office is never chosen, because it may be stolen.
func Rank(claims []Claim) (first Claim, newerBranch string) {
	var branch Claim
	for _, c := range claims {
		best := &branch
		if c.IsCandidate {
			best = &first
		}
		if best.Office == "" || c.IsNewerThan(*best) {
			*best = c
		}
	}
	promoted := first
	if first.Office == "" && len(claims) > 0 {
		promoted = claims[0]
	}
	if branch.Office != "" && branch.IsNewerThan(promoted) {
		return first, branch.Office
	}
	return first, ""
}
