package queue

import (
	"errors"
	"slices"

	"posthouse/transport"
)

// ReasonUnverified is the stored reason for quarantining mail with transport.Envelope.Unverified. It has the form of a company
// rule's reason, so that only administrators can release the mail, even after a rollback. Never change it.
const ReasonUnverified = "CLAM_VIRUS_FAIL: not scanned for viruses, mail rule: the office may not use this sender"

// TextAwaitsRelease is a gateway's reply to an origin that asks about a quarantined recipient.
const TextAwaitsRelease = "held for review by an administrator"

func (x *rcpt) isHeldAsUnverified() bool {
	return x.State == Quarantined && x.Last.Text == ReasonUnverified
}

// holdIfUnverified quarantines a recipient at the moment at which it could first leave for the Internet. No earlier release
// counts, because that was a decision on something else, and may have been the order of a branch-only office.
func (r *row) holdIfUnverified(dest transport.Destination, x *rcpt) {
	if r.Unverified.IsZero() || x.WasHeldAsUnverified {
		return
	}
	if x.State == Waiting && dest.Scope == transport.ScopeOutside {
		x.State = Quarantined
		x.Last = transport.Result{Text: ReasonUnverified}
	}
	x.WasHeldAsUnverified = x.isHeldAsUnverified()
}

// QuarantinedExternal returns the quarantined legs with external recipients. It does not read the other mail.
func (q *Queue) QuarantinedExternal() (legs []LegRow, _ error) {
	var external []legID
	err := q.lock()
	for seq, dests := range q.quarantined {
		for _, dest := range slices.DeleteFunc(slices.Clone(dests), inMesh) {
			external = append(external, legID{dest, seq})
		}
	}
	q.mu.Unlock()

	for _, n := range external {
		leg, readErr := q.Leg(n.dest, ID(n.seq))
		err = errors.Join(err, readErr)
		if leg != nil {
			legs = append(legs, *leg)
		}
	}
	return legs, err
}
