package simtest

import "posthouse/simtest/record"

// Invariant is the number of a property that must always hold.
type Invariant int

// The invariants. Each is checked from outside of the nodes.
const (
	OneOutcome             Invariant = 1 + iota // accepted mail is delivered once or bounced once
	RefusedIsNowhere                            // rejected mail is never delivered
	OrderIsKept                                 // from one sender to one recipient, unless the home deferred mail
	OneMaster                                   // one master per term; writes need a majority; replicas match
	LocalMailFlows                              // within a second, regardless of partitions
	HealsInTime                                 // members agree, queues drain
	UIDsStand                                   // a UID is never reused or withdrawn
	NothingIsLeft                               // no leaked goroutines or ports; nodes stop in time
	RevokedIsOut                                // a revoked node gets no mail, membership or state
	MeshRules                                   // detours, and lineages after a promotion
	ReplicasMatch                               // every mailbox has a replica that needs no repair
	MaintenanceLasts                            // a drained office defers external mail until it resumes
	RoomsAreExclusive                           // overlapping meetings never both get a room
	FreeBusyAnswers                             // from the office's own copy, regardless of partitions
	ArchiveIsComplete                           // it has every accepted message, and its copies match
	TrafficIsProportionate                      // a body crosses a line once for each office that needs it
	GreenIsTrue                                 // an office that reports good health has no missing or stuck mail
	HonestMailIsTrusted                         // no office holds or marks it for its sender
	invariants             = 18
)

// invariantTexts holds a one-line description of each invariant.
var invariantTexts = [1 + invariants]string{
	OneOutcome:             "accepted mail is delivered exactly once or bounced exactly once",
	RefusedIsNowhere:       "rejected mail is never delivered, and no unsent message appears",
	OrderIsKept:            "mail from a sender to a recipient stays in order unless deferred",
	OneMaster:              "one master per term, changes need a majority, and replicas match",
	LocalMailFlows:         "mail within an office arrives in 1 s, even during a partition",
	HealsInTime:            "after the faults end, members agree within 60 s and queues drain",
	UIDsStand:              "an IMAP UID is never reused for a different message",
	NothingIsLeft:          "nodes stop within 30 s and leak no resources",
	RevokedIsOut:           "a revoked node receives no mail, membership data or changes",
	MeshRules:              "mail bypasses a failed connection; a promotion leaves one history",
	ReplicasMatch:          "with replicas on, every mailbox ends with an identical replica",
	MaintenanceLasts:       "a drained office defers external mail until it is resumed",
	RoomsAreExclusive:      "no room is booked twice, and every request gets a response",
	FreeBusyAnswers:        "free/busy is answered in 1 s, even during a partition",
	ArchiveIsComplete:      "the archive has every accepted message, and complete copies",
	TrafficIsProportionate: "the bytes on the lines stay proportionate to the mail",
	GreenIsTrue:            "an office that reports good health has no missing or stuck mail",
	HonestMailIsTrusted:    "a branch's honest mail is neither held nor marked as forged",
}

// checked counts n checks of an invariant, regardless of their result.
func (w *World) checked(i Invariant, n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.checks[i] += n
}

// Verdicts returns the results of the checks so far.
func (w *World) Verdicts() (out []record.Verdict) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := Invariant(1); i <= invariants; i++ {
		out = append(out, record.Verdict{Number: int(i), Text: invariantTexts[i], Checked: w.checks[i], Broken: w.broken[i]})
	}
	return out
}
