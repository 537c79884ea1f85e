package link

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"slices"
	"time"
)

// A peer that is not trusted may be stolen, so its report of twins counts only while the twins prove each other's
// existence through it. Each gives it a proof: its own challenge, the other's, and a MAC that only their key can make.

const (
	// proofLife is how long a proof counts, and so does a first report without one. It covers four rounds of dialLate.
	proofLife = 3 * time.Minute
	// graceInterval is how long unproven reports are ignored once one has counted for proofLife.
	graceInterval = time.Hour

	challengeBytes = 16
	proofBytes     = 2*challengeBytes + 16
)

type challenge [challengeBytes]byte

// evidence is what a node knows about its own twins from peers that are not trusted. Endpoint.mu guards it.
type evidence struct {
	// own is zero until a report needs it, so that a copy of the memory gets another. former is the one before it.
	own, former challenge
	// other is the latest challenge of another machine.
	other challenge

	provenUntil time.Time
	graceUntil  time.Time
}

// seal returns the proof with two challenges.
func (e *Endpoint) seal(own, other challenge) []byte {
	secret := e.deps.Identity.StatelessResetKey()
	key := sha256.Sum256(append(secret[:], "twin proof"...))
	proof := slices.Concat(own[:], other[:])

	mac := hmac.New(sha256.New, key[:])
	mac.Write(proof)
	return mac.Sum(proof)[:proofBytes]
}

// proofFor returns the value of hello.Proof for a peer. The caller holds e.mu.
func (e *Endpoint) proofFor(p *peer) []byte {
	if w, isWitness := e.witnesses[p]; !isWitness || !w.needsProof {
		return nil
	}
	if e.evidence.own == (challenge{}) {
		rand.Read(e.evidence.own[:])
	}
	return e.seal(e.evidence.own, e.evidence.other)
}

// weighReport records the report of a peer that is not trusted, and reports whether it is proven. proofs begins with the
// latest. The caller holds e.mu.
func (e *Endpoint) weighReport(proofs [][]byte) (isProven bool) {
	v := &e.evidence
	now := time.Now()
	if now.After(v.graceUntil.Add(graceInterval)) {
		v.graceUntil = now.Add(proofLife)
	}

	for _, proof := range slices.Backward(proofs) {
		from := challenge(proof)
		answered := challenge(proof[challengeBytes:])
		isForeign := from != v.own && from != v.former
		if !isForeign || !hmac.Equal(proof, e.seal(from, answered)) {
			continue
		}

		v.other = from
		if answered == v.own && answered != (challenge{}) {
			v.provenUntil = now.Add(proofLife)
			v.graceUntil = v.provenUntil
			v.former = v.own
			v.own = challenge{} // so that the proof cannot be replayed
		}
	}
	return now.Before(v.provenUntil)
}

// forgetIfProven is called when a peer has accepted this node. If the last report was true, the next one counts at once again.
func (v *evidence) forgetIfProven() {
	if time.Now().Before(v.provenUntil) {
		*v = evidence{}
	}
}

// proofs returns the value of hello.YourProofs.
func (p *peer) proofs() (all [][]byte) {
	latestFirst := slices.SortedFunc(slices.Values(p.sightings), func(a, b sighting) int { return b.heard.Compare(a.heard) })
	for _, x := range latestFirst {
		if x.proof != nil && len(all) < maxTwinAddresses {
			all = append(all, x.proof)
		}
	}
	return all
}

func areProofs(list ...[]byte) bool {
	isInvalid := func(proof []byte) bool { return len(proof) != proofBytes }
	return len(list) <= maxTwinAddresses && !slices.ContainsFunc(list, isInvalid)
}
