package apitypes

import "posthouse/appliance/core/i18n/phrase"

// Maintenance reports whether an office is in maintenance and can be switched off.
type Maintenance struct {
	// Office is the name of the office.
	Office string `json:"office"`
	// IsOn is true while the office is in maintenance: between the commands "posthouse office drain"
	// and "posthouse office resume".
	IsOn bool `json:"maintenance"`
	// IsSafe is true if the office can be switched off now: it is in maintenance and reachable, and
	// Pending and Obstacles are empty.
	IsSafe bool `json:"safe"`
	// Summary states in one or two English sentences whether the office can be switched off.
	Summary string `json:"summary"`
	// Pending describes the work that the office is still handing over to other offices. This work
	// finishes without an administrator's action.
	Pending []string `json:"pending,omitempty"`
	// Obstacles lists the problems that make it unsafe to switch the office off. Unlike Pending
	// work, they do not go away by waiting.
	Obstacles []string `json:"obstacles,omitempty"`
	// Notes describes the side effects of switching the office off: data that waits at the office,
	// and services that stop. None of them causes data loss.
	Notes []string `json:"notes,omitempty"`
}

// OfficeHandover reports the work that remains before an office in maintenance can be switched off.
// Each office sends its own report. The office in maintenance reports its queue and replicas. The
// other offices set only IsKnown and AwaitingOutcome.
type OfficeHandover struct {
	// IsKnown is true once the office that sends this report knows that the maintenance has begun.
	IsKnown bool `json:"known"`
	// AwaitingOutcome counts the outgoing messages that the reporting office has passed to the office in
	// maintenance for external delivery. A message counts until its outcome is reported back.
	AwaitingOutcome int `json:"entrusted"`
	// Moving counts the queued messages that are being delivered or handed over to another office.
	Moving int `json:"moving"`
	// AtGateway counts the outgoing messages that were handed to a gateway and are not yet
	// delivered. A gateway is another office that sends external mail on this office's behalf.
	AtGateway int `json:"at_gateway"`
	// External counts the messages for external recipients that stay in the queue because no other
	// office can send them.
	External int `json:"external"`
	// Internal counts the queued messages for the company's own users that cannot be delivered now.
	// The key is the name of the destination office.
	Internal map[string]int `json:"internal,omitempty"`
	// Held counts the recipients of queued mail whose delivery is on hold until an administrator
	// decides what to do with it.
	Held int `json:"held"`
	// ReplicasBehind counts the mailboxes whose replicas are not current yet but are being updated.
	ReplicasBehind int `json:"replicas_behind"`
	// ReplicasStuck counts the mailboxes whose replicas are not current and cannot be updated.
	ReplicasStuck int `json:"replicas_stuck"`
}

// UnlockAdvice says what an encrypted office needs while it is unreachable.
func UnlockAdvice(office string) *phrase.Message {
	return phrase.New("If its server has restarted, it stays locked until it reaches the master or its recovery key is entered there. "+
		"To show that key: posthouse office recovery-key %s.", office)
}

// StateLabel returns the office's state as lists show it, such as "serving" or "maintenance (stopped)".
func (m Member) StateLabel() string {
	switch {
	case m.IsReverted:
		return "reverted"
	case m.IsLocked:
		return "locked"
	case !m.IsInMaintenance && m.Restart != nil:
		return "restarting"
	case !m.IsInMaintenance:
		return DescribeNodeState(m.State)
	case m.State == "serving":
		return "maintenance"
	}
	return "maintenance (" + DescribeNodeState(m.State) + ")"
}
