package apitypes

import (
	"time"

	"posthouse/appliance/core/i18n/phrase"
)

// Filter holds the settings of the spam and virus filter and its status at the responding office.
type Filter struct {
	Rspamd string `json:"rspamd"` // address of rspamd at the responding office
	// State is "off" (mail is not filtered), "works" (the filter is running) or an error message.
	State string `json:"state"`
	// Settings lists all filter settings with their current values.
	Settings []FilterSetting `json:"settings"`
	// Scanners is the status of rspamd and ClamAV. It is reported even if filtering is off.
	Scanners *ScannerStatus `json:"programs,omitempty"`
}

// The values of ScannerStatus.State.
const (
	// ScannersWorking means that mail is checked for spam and viruses.
	ScannersWorking = "work"
	// ScannersSpamOnly means that mail is checked for spam but not for viruses.
	ScannersSpamOnly = "blind"
	// ScannersLoading means that ClamAV is still starting, so messages with attachments must wait.
	ScannersLoading = "loading"
	// ScannersUnavailable means that the filter is not installed or not responding, so incoming
	// mail would be deferred.
	ScannersUnavailable = "away"
	// ScannersUnused means that the office accepts mail unfiltered, because "check" is "auto" and it has no rspamd that is set up.
	ScannersUnused = "off"
)

// ScannerStatus is the status of rspamd and ClamAV at one office.
type ScannerStatus struct {
	// State is "work" (working), "blind" (mail is checked for spam but not for viruses), "loading"
	// (messages with attachments must wait for ClamAV), "away" (not installed or not responding) or
	// "off" (mail is accepted unfiltered, because rspamd is optional and not set up).
	State string `json:"state"`
	Text  string `json:"text"` // description in English, without a final period
	// NextStep suggests how to get the scanners working: a command to run on the office's machine, or what
	// to wait for.
	NextStep string `json:"next,omitempty"`
	// SignaturesDate is the day on which ClamAV's virus signatures were published, as YYYY-MM-DD. It is omitted if that is unknown.
	SignaturesDate string `json:"signatures_date,omitempty"`
}

// Unscanned describes the mail that the office accepts without a full scan, or returns nil if there is none.
func (s ScannerStatus) Unscanned() *phrase.Message {
	switch s.State {
	case ScannersSpamOnly:
		return phrase.New("Mail that enters at this office, including mail between its users, is not scanned for viruses.")
	case ScannersUnused:
		return phrase.New("Mail that enters at this office is not checked for spam or viruses.")
	}
	return nil
}

// OfficeFilter is the status of rspamd and ClamAV at the named office.
type OfficeFilter struct {
	// Office is the name of the office.
	Office string `json:"office"`
	ScannerStatus
}

// CompanyFilter holds the spam and virus filter's settings and its status at all offices. The status
// fields that it shares with Filter describe only the responding office.
type CompanyFilter struct {
	Filter
	// Offices holds the status of each office that responded.
	Offices     []OfficeFilter `json:"offices"`
	Unreachable []string       `json:"silent,omitempty"` // names of the offices that did not respond
}

// FilterSetting is a filter setting, which applies at all offices.
type FilterSetting struct {
	// Name identifies the setting. The general settings are "check" (whether mail is filtered),
	// "when-down" (action while the filter is not responding), "hourly" (external recipients per user
	// per hour) and "branch-hourly" (the same per branch-only office).
	// The spam settings are "spam" (action for definite spam), "junk-score" (threshold for
	// Junk), "spam-score" (threshold for definite spam), "allow" (exempt networks) and "block" (rejected
	// networks). The attachment settings are "attachments" (blocked file extensions), "inspect-zip"
	// (whether they are also blocked inside zip files) and "encrypted-archives" (action for encrypted
	// archives).
	Name string `json:"name"`
	// Value is the current value.
	Value string `json:"value"`
	// Usage describes the setting and its allowed values in English.
	Usage string `json:"usage"`
}

// FilterChange updates filter settings.
type FilterChange struct {
	// Settings maps the names of the settings to their new values. An empty value restores the default.
	// "check" turns filtering on ("yes"), on at the offices that have rspamd ("auto"), or off ("no").
	// "when-down" is what to do while the filter is not responding: "defer" mail or "pass" it unchecked.
	// "spam" is what to do with definite spam: "refuse" or "quarantine".
	// "junk-score" and "spam-score" are the thresholds for Junk and for definite spam, from 1 to 100.
	// "allow" and "block" are comma-separated networks to exempt and to reject.
	// "attachments" is a comma-separated list of file extensions to block.
	// "inspect-zip" is whether to look for those extensions inside zip files: "yes" or "no".
	// "encrypted-archives" is what to do with encrypted archives: "deliver" or "quarantine".
	// "hourly" limits the external recipients per user per hour; 0 means unlimited.
	// "branch-hourly" does the same per branch-only office; a gateway defers the mail above it.
	Settings map[string]string `json:"settings"`
	// BaseLists holds the entries of "allow", "block" or "attachments" as you last read them. Concurrent additions to and
	// removals from those lists are preserved.
	BaseLists map[string][]string `json:"seen,omitempty"`
	// Force turns filtering on even if rspamd is not responding at an office that accepts mail from
	// the Internet.
	Force bool `json:"force,omitempty"`
}

// FilterTest is a request to check a message as if it had just arrived from the Internet. The
// message is not delivered.
type FilterTest struct {
	// Text is the raw message, including its header. It is base64-encoded in JSON.
	Text []byte `json:"text"`
	// From is the envelope sender.
	From string `json:"from,omitempty"`
	// Recipients lists the envelope recipients.
	Recipients []string `json:"recipients,omitempty"`
	Client     string   `json:"client,omitempty"` // IP address of the sending server
	// Helo is the name that the sending server gives in HELO or EHLO.
	Helo string `json:"helo,omitempty"`
}

// FilterVerdict is the result of checking a message with rspamd.
type FilterVerdict struct {
	Outcome string `json:"outcome"` // what would happen to the message, in English
	Action  string `json:"action"`  // action recommended by rspamd, such as "no action" or "reject"; empty if rspamd did not respond
	// Score is the total spam score.
	Score           float64 `json:"score"`
	RejectThreshold float64 `json:"required"` // score at which a message is rejected
	// AuthResults holds the sender authentication results, as in an Authentication-Results header.
	AuthResults string `json:"results,omitempty"`
	// Rules lists the rspamd rules that matched.
	Rules []FilterRule `json:"rules"`
}

// FilterRule is an rspamd rule that matched a message.
type FilterRule struct {
	// Name is the name of the rspamd symbol.
	Name string `json:"name"`
	// Score is the rule's contribution to the total score.
	Score float64 `json:"score"`
	// Details lists what rspamd reported about the match, separated by commas.
	Details string `json:"found,omitempty"`
}

// QuarantinedMessage is a message that is not delivered until an administrator releases it.
type QuarantinedMessage struct {
	Office string `json:"at"` // name of the office that received the message
	// ID identifies the entry in that office's quarantine.
	ID        string `json:"id"`
	MessageID string `json:"message"` // ID that identifies the message at all offices, as shown in a trace
	// OriginalID is set for a forwarded or list copy. It is the ID of the message whose trace includes the copy.
	OriginalID string `json:"original,omitempty"`
	// From is the envelope sender.
	From string `json:"from"`
	// Author is the address in the From header.
	Author string `json:"author,omitempty"`
	// Recipients lists the envelope recipients.
	Recipients []string `json:"recipients"`
	// Subject is the message's Subject header.
	Subject string `json:"subject"`
	// Size is the size of the message in bytes.
	Size int64 `json:"size"`
	// Accepted is when the message was accepted.
	Accepted time.Time `json:"accepted"`
	// Reason explains why the message was quarantined. It is shown only to administrators.
	Reason string `json:"reason"`
	// MayBeHarmful is true if the message contains a virus or could not be checked completely.
	// Only an administrator can release such a message; recipients can release other ones themselves.
	MayBeHarmful bool `json:"may_be_harmful,omitempty"`
	// UnverifiedSender is set if the message is held because the office SentBy may not use this sender.
	UnverifiedSender string `json:"unverified_sender,omitempty"`
	SentBy           string `json:"sent_by,omitempty"` // name of that office
}

// OfficeSender is an address that a branch-only office may use besides those of its users.
type OfficeSender struct {
	Office string `json:"office"`           // name of the office
	Sender string `json:"sender"`           // email address
	Remove bool   `json:"remove,omitempty"` // in a request, stops allowing the sender
}

// SharedQuarantineSeparator joins a quarantine entry's ID and a shared mailbox's ID. A user's own
// quarantine list uses such combined IDs for messages that are addressed to a shared mailbox.
const SharedQuarantineSeparator = "/"

// CompanyQuarantine is the combined quarantine of all offices.
type CompanyQuarantine struct {
	// Entries lists the quarantined messages.
	Entries     []QuarantinedMessage `json:"entries"`
	Unreachable []string             `json:"silent,omitempty"` // names of the offices that did not respond
	// LocalOnly is true if only the responding office's quarantine is listed. This happens at a
	// branch-only office, which has restricted privileges and is not allowed to query the other offices.
	LocalOnly bool `json:"only_here,omitempty"`
}
