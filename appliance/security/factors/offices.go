package factors

import (
	"time"

	"posthouse/appliance/core/peer"
	"posthouse/mesh"
)

const (
	maxBodyBytes = 128 << 10
	// issueTimeout covers the commit of the company's first key.
	issueTimeout = 15 * time.Second
	// askTimeout is how long a sign-in waits for another office before it continues without it.
	askTimeout = 4 * time.Second
)

// The handlers of issueCall and seedsCall check each account with mayCheck. All released callers treat any status but 200 alike.
var (
	issueCall = peer.Call[seedRef, issuedSeed]{Path: "/office/factors/issue", From: peer.AnyOffice, MaxBytes: maxBodyBytes,
		Timeout: issueTimeout}
	seedsCall = peer.Call[[]seedRef, map[seedID]seed]{Path: "/office/factors/seeds", From: peer.AnyOffice, MaxBytes: maxBodyBytes,
		Timeout: askTimeout}
	spendCall = peer.Call[use, spendResponse]{Path: "/office/factors/spend", From: peer.Candidates, MaxBytes: maxBodyBytes,
		Timeout: askTimeout}
	guessCall = peer.Call[guess, verdict]{Path: "/office/factors/guess", From: peer.Candidates, MaxBytes: maxBodyBytes, Timeout: askTimeout}
)

// otherCandidates returns the reachable candidates besides this office.
func (s *Service) otherCandidates() (ids []mesh.NodeID) {
	for _, x := range s.state().Members() {
		if x.Candidate() && x.ID != s.h.Offices.Self() && s.h.Offices.IsReachable(x.ID) {
			ids = append(ids, x.ID)
		}
	}
	return ids
}
