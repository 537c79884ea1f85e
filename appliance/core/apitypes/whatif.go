package apitypes

import (
	"slices"
	"time"

	"posthouse/appliance/core/i18n/phrase"
)

// WhatIfRequest asks what the loss of an office would cause.
type WhatIfRequest struct {
	// Office is the name of one office. Omit it for all offices.
	Office string `json:"office,omitempty"`
	// IsCached makes the request cheap enough to poll. It then uses the last lookup of the MX records, and omits the topic "queued".
	IsCached bool `json:"cached,omitempty"`
}

// WhatIf describes what the loss of each office would cause. Offices that are down now are assumed to stay down.
type WhatIf struct {
	// Summary is one English sentence about the listed offices. It ignores accepted risks.
	Summary string `json:"summary"`
	// SummaryMessage is the format and arguments of Summary. It is omitted if there are no arguments.
	SummaryMessage *phrase.Message `json:"summary_message,omitempty"`
	// Level is the worst level among the answers whose risk is not accepted. It ignores the topic "queued".
	Level AnswerLevel `json:"level"`
	// Offices has the master first, and then the other offices by name.
	Offices []OfficeWhatIf `json:"offices"`
	// DNSCheckedAt is when the MX records were looked up. It is omitted if no lookup has succeeded.
	DNSCheckedAt time.Time `json:"dns_checked_at,omitzero"`
}

// SummaryPhrase returns Summary as a message to render.
func (w WhatIf) SummaryPhrase() *phrase.Message { return phrase.For(w.Summary, w.SummaryMessage) }

// OfficeWhatIf holds the answers for one office.
type OfficeWhatIf struct {
	Office string `json:"office"` // name of the office
	// Role is "master", "master candidate", "relay server", "master, relay server", "branch-only" or "branch-only, encrypted".
	Role      string   `json:"role"`
	Cut       []Answer `json:"cut"`       // what happens while its line to the Internet and to the other offices is cut
	Destroyed []Answer `json:"destroyed"` // what happens if its machine and disks are destroyed
}

// Answers returns the answers for both faults.
func (o OfficeWhatIf) Answers() []Answer { return slices.Concat(o.Cut, o.Destroyed) }

// Answer is one effect of a fault.
type Answer struct {
	// Topic is "users" (the office's own), "others" (the other offices and their users), "incoming" or "outgoing" (Internet mail),
	// "administration", "stored" (its mailboxes), "backup" or "queued" (its queue and quarantine).
	Topic string `json:"topic"`
	// Code is a stable identifier that begins with the topic, such as "incoming.waits". Later versions may add codes.
	Code  string      `json:"code"`
	Level AnswerLevel `json:"level"` // how bad the effect is
	Text  string      `json:"text"`  // the effect in English
	// Message is the format and arguments of Text. It is omitted if there are no arguments.
	Message *phrase.Message `json:"message,omitempty"`
	// AgeSeconds is the age of the replica or backup that the answer is about.
	AgeSeconds int64 `json:"age_s,omitempty"`
	// Remedy is set for each warning and problem, and for an unknown effect that an administrator can find out.
	Remedy *Remedy `json:"remedy,omitempty"`
	// IsAccepted is true if an administrator has accepted this risk.
	IsAccepted bool `json:"accepted,omitempty"`
}

// Phrase returns Text as a message to render.
func (a Answer) Phrase() *phrase.Message { return phrase.For(a.Text, a.Message) }

// IsRisk reports whether the answer is a lasting warning or problem, which an administrator can accept. A queue changes too often.
func (a Answer) IsRisk() bool {
	return a.Level.Rank() >= AnswerWarning.Rank() && a.Topic != TopicQueued
}

// AnswerLevel is "note" (neither good nor bad), "ok", "unknown", "warning" or "problem".
type AnswerLevel string

// The values of AnswerLevel.
const (
	AnswerNote    AnswerLevel = "note"
	AnswerOK      AnswerLevel = "ok"
	AnswerUnknown AnswerLevel = "unknown"
	AnswerWarning AnswerLevel = "warning"
	AnswerProblem AnswerLevel = "problem"
)

// Rank orders the levels. A higher rank is worse.
func (l AnswerLevel) Rank() int {
	return slices.Index([]AnswerLevel{AnswerNote, AnswerOK, AnswerUnknown, AnswerWarning, AnswerProblem}, l)
}

// Symbol returns the sign that shows the level without color.
func (l AnswerLevel) Symbol() string {
	return []string{"–", "✓", "?", "▲", "✕"}[max(l.Rank(), 0)]
}

// The values of Answer.Topic.
const (
	TopicUsers          = "users"
	TopicOthers         = "others"
	TopicIncoming       = "incoming"
	TopicOutgoing       = "outgoing"
	TopicAdministration = "administration"
	TopicStored         = "stored"
	TopicBackup         = "backup"
	TopicQueued         = "queued"
)

// RiskTopics lists the topics whose risks can be accepted.
var RiskTopics = []string{TopicUsers, TopicOthers, TopicIncoming, TopicOutgoing, TopicAdministration, TopicStored, TopicBackup}

// Remedy is the next step toward a better answer.
type Remedy struct {
	// Code is "add-office", "make-candidate", "local-dns", "publish-mx", "check-internet", "test-sending", "inspect-office",
	// "protect", "replicas", "backups", "verify", "queue" or "quarantine".
	Code string `json:"code"`
	// Office is the name of the office at which to act, if there is one.
	Office string `json:"office,omitempty"`
}

// The values of Remedy.Code.
const (
	RemedyAddOffice     = "add-office"     // add an office or a relay server
	RemedyMakeCandidate = "make-candidate" // make the office a master candidate
	RemedyLocalDNS      = "local-dns"      // add the entry to the office's local DNS
	RemedyPublishMX     = "publish-mx"     // publish the office's MX record
	RemedyCheckInternet = "check-internet" // open the office's ports
	RemedyTestSending   = "test-sending"   // connect from the office to an external mail server
	RemedyInspectOffice = "inspect-office" // find out why the office is down, or change its settings
	RemedyProtect       = "protect"        // turn on replicas or backups
	RemedyReplicas      = "replicas"       // look at the state of the replicas
	RemedyBackups       = "backups"        // look at the state of the backups
	RemedyVerify        = "verify"         // verify the backups
	RemedyQueue         = "queue"          // look at the queue
	RemedyQuarantine    = "quarantine"     // look at the quarantine
)

// RemedyCodes lists the values of Remedy.Code.
var RemedyCodes = []string{RemedyAddOffice, RemedyMakeCandidate, RemedyLocalDNS, RemedyPublishMX, RemedyCheckInternet,
	RemedyTestSending, RemedyInspectOffice, RemedyProtect, RemedyReplicas, RemedyBackups, RemedyVerify, RemedyQueue, RemedyQuarantine}

// AnswerAcceptance accepts the present risks of one topic at one office.
type AnswerAcceptance struct {
	Office string `json:"office"` // name of the office
	Topic  string `json:"topic"`  // as in Answer, except "queued"
	// Undo withdraws the acceptance.
	Undo bool `json:"undo,omitempty"`
}

// WaitingMail counts the messages at an office that are in no mailbox, and of which no other office has a copy.
type WaitingMail struct {
	Queued      int `json:"queued"`      // messages in the queue, counted once per destination
	Quarantined int `json:"quarantined"` // messages in quarantine
	// Protected counts the queued and quarantined messages that the other fields omit, because another office has them too.
	Protected int `json:"protected,omitempty"`
}

// Total returns the number of waiting messages that have only one copy.
func (w WaitingMail) Total() int { return max(w.Queued, 0) + max(w.Quarantined, 0) }
