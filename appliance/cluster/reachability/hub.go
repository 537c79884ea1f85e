package reachability

import (
	"slices"
	"time"

	"posthouse/mesh"
)

// Office is the input to FindHub for one office: its role and its latest probe result.
type Office struct {
	// ID is the office's node ID.
	ID mesh.NodeID
	// IsCandidate is true if the office can become the master.
	IsCandidate bool
	// Result is the outcome of the last test of the office's reachability, or the zero value if it
	// has not been tested.
	Result Result
}

// maxResultAge is the age up to which a result supports a company-wide conclusion. An office may be disconnected for a
// day of the weekend.
const maxResultAge = 48 * time.Hour

// FindHub finds a hub, an office that is a single point of failure. A hub is the only office
// reachable from the Internet. The other offices that can become the master reach each other only
// through the hub, so they cannot form a majority if it fails. FindHub returns the hub and those
// offices. ok is false if there is no hub or the probe results are inconclusive.
func FindHub(offices []Office, now time.Time) (hub mesh.NodeID, others []Office, ok bool) {
	for _, x := range offices {
		switch {
		case now.Sub(x.Result.ProbedAt) > maxResultAge || x.Result.Join == Unknown:
			return 0, nil, false
		case x.Result.Join == Reachable && hub != 0:
			return 0, nil, false
		case x.Result.Join == Reachable:
			hub = x.ID
		case x.IsCandidate:
			others = append(others, x)
		}
	}
	if hub == 0 || len(others) < 2 {
		return 0, nil, false
	}
	for _, a := range others {
		for _, b := range others {
			if a.ID != b.ID && !slices.Contains(a.Result.IndirectPeers, b.ID) {
				return 0, nil, false
			}
		}
	}
	return hub, others, true
}
