package apitypes

import (
	"slices"
	"time"
)

// HistoryRequest selects a period of the stored history.
type HistoryRequest struct {
	// Since is the start of the period, which ends now. The zero value means 24 hours ago.
	Since time.Time `json:"since,omitzero"`
	// Office is the name of one office, or "" for all.
	Office string `json:"office,omitempty"`
}

// Timeline is what happened to the offices in a period.
type Timeline struct {
	Since time.Time `json:"since"` // start of the period
	Until time.Time `json:"until"` // end of the period
	// Incidents are those that overlap the period: the ongoing ones first, then the newest first.
	Incidents []Incident `json:"incidents"`
	// Omitted is the number of older incidents that are left out, because the list is limited to 1,000.
	Omitted int `json:"omitted,omitempty"`
	// Offices holds the availability of each office, ordered by name.
	Offices []OfficeTimeline `json:"offices"`
	// SampleUntil is set only in a demo. The history before that time is invented.
	SampleUntil time.Time `json:"sample_until,omitzero"`
}

// DropFolded removes the elections that the text of an outage or of a maintenance covers.
func (t *Timeline) DropFolded() {
	t.Incidents = slices.DeleteFunc(slices.Clone(t.Incidents), func(x Incident) bool { return x.FoldedInto != "" })
}

// OfficeTimeline is the availability of one office.
type OfficeTimeline struct {
	Name string `json:"name"` // name of the office
	// Spans cover the whole period without gaps, oldest first.
	Spans []Span `json:"spans"`
}

// Span is a period in which an office's availability did not change.
type Span struct {
	Start time.Time    `json:"start"` // start of the span
	End   time.Time    `json:"end"`   // end of the span
	State Availability `json:"state"` // "online", "relayed", "down", "maintenance" or "unknown"
}

// Availability is the state of an office in a Span.
type Availability string

// The values of Availability.
const (
	AvailabilityOnline      Availability = "online"
	AvailabilityRelayed     Availability = "relayed" // it reached some offices only through another one
	AvailabilityDown        Availability = "down"
	AvailabilityMaintenance Availability = "maintenance"
	AvailabilityUnknown     Availability = "unknown" // no office observed it, or it had not joined yet
)

// IncidentKind classifies an Incident.
type IncidentKind string

// The values of IncidentKind.
const (
	IncidentOutage      IncidentKind = "outage"      // an office was off or cut off
	IncidentRestart     IncidentKind = "restart"     // an office was off for a restart that Posthouse had started
	IncidentRelayed     IncidentKind = "relayed"     // two offices had no direct connection
	IncidentMaintenance IncidentKind = "maintenance" // an office was drained
	IncidentMaster      IncidentKind = "master"      // another office became the master
	IncidentUpdate      IncidentKind = "update"      // an office started with another version
	IncidentFailover    IncidentKind = "failover"    // another office took over an office's mailboxes
	IncidentRevoked     IncidentKind = "revoked"     // an office's machine lost its access
	IncidentRemoved     IncidentKind = "removed"     // an office was decommissioned
)

// OutageCause is the reason for an outage, as the office itself reports it after its return.
type OutageCause string

// The values of OutageCause.
const (
	CauseUnknown  OutageCause = "unknown"  // the office is not back yet
	CausePower    OutageCause = "power"    // it stopped without a clean shutdown, as after a power failure or a crash
	CauseShutdown OutageCause = "shutdown" // it was shut down or restarted
	CauseLine     OutageCause = "line"     // it kept running, but could not reach the other offices
)

// Incident is an event in the mesh, such as an outage.
type Incident struct {
	// Kind is "outage", "restart", "relayed", "maintenance", "master", "update", "failover", "revoked" or "removed".
	Kind IncidentKind `json:"kind"`
	// Office is the name of the affected office, or of the new master.
	Office string `json:"office"`
	// Peer is the other end of a relayed connection, the previous master, or the office that took over mailboxes.
	Peer  string    `json:"peer,omitempty"`
	Start time.Time `json:"start"` // when the incident began
	// End is absent while the incident lasts, and equals Start if it has no duration.
	End time.Time `json:"end,omitzero"`
	// Cause is "unknown", "power", "shutdown" or "line". Only an outage has one.
	Cause OutageCause `json:"cause,omitempty"`
	// Restart describes an incident of the kind "restart". A restart that became overdue is an outage.
	Restart *PlannedRestart `json:"restart,omitempty"`
	// Users is the number of users that the office hosted at the start of an outage.
	Users int `json:"users,omitempty"`
	// DelayedMessages is the number of messages to and from the office that waited in a queue during an outage.
	DelayedMessages int `json:"delayed_messages,omitempty"`
	// Version is the version with which the office started after an update.
	Version string `json:"version,omitempty"`
	// ActingMaster is the office that replaced this one as the master during its outage or maintenance.
	ActingMaster string `json:"acting_master,omitempty"`
	// FoldedInto is set for an election, and names the office whose outage or maintenance caused it.
	FoldedInto string `json:"folded_into,omitempty"`
	// IsSample is true for an invented incident in a demo.
	IsSample bool `json:"sample,omitempty"`
	// Text describes the incident in English, without its times.
	Text string `json:"text"`
}

// MailCounts counts mail and sign-ins. Each item is counted at one office only, so the counts of offices add up.
type MailCounts struct {
	Internal int64 `json:"internal"` // accepted messages from the company that have only internal recipients
	Inbound  int64 `json:"inbound"`  // accepted messages from the Internet, except those counted as Spam, Viruses or Attachments
	Outbound int64 `json:"outbound"` // accepted messages from the company that have an external recipient
	// Spam, Viruses and Attachments count the messages that the filter rejected, quarantined or marked.
	Spam        int64 `json:"spam"`
	Viruses     int64 `json:"viruses"`     // see Spam
	Attachments int64 `json:"attachments"` // messages with a blocked type of attachment; see Spam
	Delivered   int64 `json:"delivered"`   // recipients whose mailbox or external server has received a message
	Rejected    int64 `json:"rejected"`    // recipients rejected over SMTP
	Bounced     int64 `json:"bounced"`     // recipients whose delivery failed permanently
	// DeliveryMillis is the total time from acceptance to delivery of the Delivered recipients.
	DeliveryMillis int64 `json:"delivery_ms"`
	SignIns        int64 `json:"sign_ins"`        // successful sign-ins
	FailedSignIns  int64 `json:"failed_sign_ins"` // failed sign-ins
}

// Statistics holds the figures of a period in equal intervals.
type Statistics struct {
	// StepSeconds is the length of an interval. It depends on the period: a minute up to 2 hours, an hour up to 2 days,
	// 6 hours up to 8 days, a day up to 62 days, and otherwise a week. Days begin at midnight in the company's time zone.
	StepSeconds int64 `json:"step_seconds"`
	// Intervals cover the period without gaps, oldest first. The last one is not complete yet.
	Intervals []Interval `json:"intervals"`
	// Incomplete lists the offices whose latest figures are missing, because they are unreachable.
	Incomplete []IncompleteOffice `json:"incomplete,omitempty"`
	// SampleUntil is set only in a demo. The figures before that time are invented.
	SampleUntil time.Time `json:"sample_until,omitzero"`
}

// Interval holds the figures of one interval of Statistics.
type Interval struct {
	Start time.Time `json:"start"` // start of the interval
	// IsObserved is false if no office recorded anything in the interval, so that its figures are unknown.
	IsObserved bool `json:"observed"`
	MailCounts
	// Queued is the sum of the offices' peak numbers of queued messages.
	Queued int64 `json:"queued"`
	// RTTMillis is the average round-trip time to the other offices, or 0 if none was connected.
	RTTMillis float64 `json:"rtt_ms"`
	// FreeDiskBytes is the least free disk space of any selected office, or 0 if it is unknown.
	FreeDiskBytes int64 `json:"free_disk_bytes"`
}

// IncompleteOffice names an office whose figures end early.
type IncompleteOffice struct {
	Name string `json:"name"` // name of the office
	// Until is the end of its figures. It is absent if there are none.
	Until time.Time `json:"until,omitzero"`
}
