package apitypes

import (
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/i18n/phrase"
)

// Status is the state of the responding office and its view of the other offices. It is the output
// of `posthouse status --json`.
type Status struct {
	// Node is the name of the responding office.
	Node string `json:"node"`
	// Host is the host name of the responding office.
	Host string `json:"host"`
	// Code is this office's verification code, which identifies its key. When a new office joins with a
	// password, the administrator compares this code with the one that the new office shows, to check that
	// it has reached the right office.
	Code string `json:"code"`
	// Domain is the company's primary mail domain.
	Domain string `json:"domain"`
	// State is "fresh" (not set up), "joining" (joining the company), "serving" (running normally),
	// "draining" (finishing its work before it stops) or "left" (stopped).
	State string `json:"state"`
	// Version is the Posthouse version that this office runs.
	Version string `json:"version"`
	Master  string `json:"master"` // name of the master; empty if there is none
	// Term is the number of the current election term, which increases with each election of a
	// master.
	Term uint64 `json:"term"`
	// Generation is a counter that increases each time an office is manually promoted to master.
	Generation uint64 `json:"generation"`
	// Health summarizes the entries in Conditions.
	Health Health `json:"health"`
	// Conditions lists the current problems, warnings and notices, most severe first.
	Conditions     []alerts.Condition `json:"conditions"`
	QueuedExternal int                `json:"queue_outside"` // number of external recipients queued at this office
	// QueuedOnHold is the number of queued recipients whose mail waits for an administrator's decision
	// because it is on hold, undeliverable, or queued for a removed office.
	QueuedOnHold int `json:"queue_held"`
	// OutboundMessages is the number of messages queued for external delivery at all offices.
	OutboundMessages int `json:"waiting_to_leave"`
	// QueuedMessages is the number of messages in the queues of all reachable offices, counted once per destination. The other
	// offices' numbers may be a minute old. It is omitted for an office administrator.
	QueuedMessages int `json:"queued_messages,omitempty"`
	// QuarantinedMessages is the number of messages in quarantine, collected like QueuedMessages.
	QuarantinedMessages int `json:"quarantined_messages,omitempty"`
	// Members lists the offices, including the responding one.
	Members []Member `json:"members"`
	// AppliedIndex is the index of the last change to the replicated company configuration that
	// this office has applied.
	AppliedIndex uint64 `json:"applied_index"`
	StateHash    string `json:"state_hash"` // hash of the replicated company configuration; equal at offices with the same applied_index
	// JoinProgress describes the steps taken so far while this office is joining.
	JoinProgress []string `json:"join_progress,omitempty"`
	// JoinAnswer is the company's latest answer while this office is joining.
	JoinAnswer *JoinAnswer `json:"join_answer,omitempty"`
	// SetupURL is the address of the setup page, until this office belongs to a company.
	SetupURL string `json:"setup_url,omitempty"`
	// SetupCode grants access to the setup page.
	SetupCode string `json:"setup_code,omitempty"`
	// JoiningCompany is the main domain of the other company that this office is joining with its
	// existing users. It is set only while that join is in progress.
	JoiningCompany string `json:"joining_company,omitempty"`
	// AsOf is the time at which the status was collected.
	AsOf time.Time `json:"as_of"`
	// UptimeSeconds is the time since Posthouse started at this office, in seconds.
	UptimeSeconds int64 `json:"uptime_s"`
	// StoreBytes is the disk space that the office's mail storage (the message log) used at the
	// last housekeeping run, in bytes.
	StoreBytes int64 `json:"store_bytes"`
	// StoreLiveBytes estimates how many bytes of the office's mail storage hold data that is still in use.
	// The rest of StoreBytes is obsolete data.
	StoreLiveBytes int64 `json:"store_live_bytes"`
}

// Health summarizes the state of the system in one sentence.
type Health struct {
	OK    bool   `json:"ok"`    // false if a problem is affecting users right now
	Level string `json:"level"` // "ok", "warning" or "problem"
	// Summary describes the overall state in English.
	Summary string `json:"sentence"`
	// Outage combines the conditions about offices that are unreachable or shut down, with their users and the mail that
	// is queued for them at all offices. Its subject is absent if there are several. It is omitted if no office is down.
	Outage *alerts.Condition `json:"outage,omitempty"`
	// Impact describes what the outage means for the whole company. It is omitted while no office and no Internet
	// connection is known to have failed. It has no effect on OK and Level.
	Impact *Impact `json:"impact,omitempty"`
	// OutboundSummary describes the mail that is queued for external servers, and is empty if there
	// is none. It is not a warning, because some queued mail is normal.
	OutboundSummary string `json:"outside,omitempty"`
	// Internet tells which Internet mail remains to be set up. It is omitted once both directions have worked, or if the company
	// wants no more. It has no effect on OK and Level.
	Internet InternetState `json:"internet,omitempty"`
}

// Impact tells whether Internet mail still flows and whether a master can be elected, as far as the responding office can see.
type Impact struct {
	// IsMajor is true if Internet mail waits, or if too few voters are reachable for a master.
	IsMajor bool   `json:"major"`
	Text    string `json:"text"` // up to four English sentences
	// Message is the format and arguments of Text. It is omitted if there are no arguments.
	Message *phrase.Message `json:"message,omitempty"`
}

// Phrase returns Text as a message to render.
func (i *Impact) Phrase() *phrase.Message { return phrase.For(i.Text, i.Message) }

// IsMajorOutage reports whether an outage affects the whole company.
func (h Health) IsMajorOutage() bool { return h.Impact != nil && h.Impact.IsMajor }

// HasImpact reports whether c is one of the conditions whose effects Health.Impact describes.
func HasImpact(c alerts.Condition) bool {
	return IsOutage(c) || c.Name == alerts.OfficeIsolated || c.Name == alerts.InternetUnreachable
}

// Alerts returns the office's current warnings and problems, most severe first, or nil if the health
// level is "ok". It omits informational messages; see Notices.
func (s *Status) Alerts() (out []alerts.Condition) {
	if s.Health.Level == "ok" {
		return nil
	}
	for _, c := range s.Conditions {
		if c.SeverityName != alerts.SeverityNotice.String() {
			out = append(out, c)
		}
	}
	// A node that is starting has only a summary.
	if len(out) == 0 || s.Health.Outage == nil && !strings.HasPrefix(s.Health.Summary, out[0].Text) {
		out = append([]alerts.Condition{{SeverityName: s.Health.Level, Text: s.Health.Summary}}, out...)
	}
	return out
}

// SetupURLAt returns SetupURL with an IP address instead of the host name, which the node uses without an IPv4 gateway and
// which no DNS server may know yet. If ip is "", the host name stays.
func (s *Status) SetupURLAt(ip string) string {
	if ip == "" {
		return s.SetupURL
	}
	if strings.Contains(ip, ":") {
		ip = "[" + ip + "]"
	}
	return strings.Replace(s.SetupURL, "//"+s.Host, "//"+ip, 1)
}

// IsOutage reports whether c is one of the conditions that Health.Outage combines.
func IsOutage(c alerts.Condition) bool {
	return (c.Name == alerts.OfficeUnreachable || c.Name == alerts.OfficeShutDown) && c.Office == "" &&
		c.SeverityName != alerts.SeverityNotice.String()
}

// Problems is like Alerts, but has Health.Outage, as the first warning, instead of the conditions that it combines.
func (s *Status) Problems() []alerts.Condition {
	all := foldIntoIsolation(s.Alerts(), s.Health.IsMajorOutage())
	if s.Health.Outage == nil {
		return all
	}
	all = slices.DeleteFunc(all, IsOutage)
	at := 0
	for at < len(all) && all[at].SeverityName == alerts.SeverityCritical.String() {
		at++
	}
	return slices.Insert(all, at, *s.Health.Outage)
}

// Group combines the alerts in cs, which are from this status, that differ only in their office.
func (s *Status) Group(cs []alerts.Condition) []alerts.Group {
	var offices []string
	for _, m := range s.Members {
		offices = append(offices, m.Name)
	}
	return alerts.GroupByOffice(cs, s.Node, offices)
}

// Outages returns the conditions that Health.Outage combines, if there are several.
func (s *Status) Outages() []alerts.Condition {
	if s.Health.Outage == nil || s.Health.Outage.Subject != "" {
		return nil
	}
	return slices.DeleteFunc(s.Alerts(), func(c alerts.Condition) bool { return !IsOutage(c) })
}

// foldIntoIsolation makes one problem of an office's isolation and of what follows from it. If isDescribed, Health.Impact
// names the effects, so the text repeats only one that the advice refers to.
func foldIntoIsolation(all []alerts.Condition, isDescribed bool) []alerts.Condition {
	i := slices.IndexFunc(all, func(c alerts.Condition) bool { return c.Name == alerts.OfficeIsolated })
	if i < 0 {
		return all
	}
	if slices.ContainsFunc(all, func(c alerts.Condition) bool { return c.Name == alerts.StolenKeyTrusted }) { // it has the remedy
		return slices.Delete(all, i, i+1)
	}
	isEffect := func(c alerts.Condition) bool {
		return c.Name == alerts.NoMaster || c.Name == alerts.OutgoingMailDelayed
	}
	for _, c := range all[i:] { // the first alert must stay first; see Alerts
		hasAdvice := c.Name == alerts.NoMaster && strings.Contains(c.NextStep, "posthouse ") // only a command adds to the advice
		if hasAdvice || isEffect(c) && !isDescribed {
			all[i] = all[i].WithText("%v %v", all[i].TextPhrase(), c.TextPhrase())
		}
		if hasAdvice {
			all[i] = all[i].WithNext("%v %v", all[i].NextPhrase(), c.NextPhrase())
		}
	}
	return append(all[:i], slices.DeleteFunc(all[i:], isEffect)...)
}

// Notices returns the office's informational messages: the entries in s.Conditions that are neither
// warnings nor problems.
func (s *Status) Notices() (out []alerts.Condition) {
	for _, c := range s.Conditions {
		if c.SeverityName == alerts.SeverityNotice.String() {
			out = append(out, c)
		}
	}
	return out
}

// DescribeNodeState returns the label that users see for a value of Status.State or Member.State,
// such as "not set up" for "fresh".
func DescribeNodeState(state string) string {
	switch state {
	case "fresh":
		return "not set up"
	case "left":
		return "stopped"
	}
	return state
}

// Overview holds statistics and events of the last 24 hours, as recorded by the responding office.
type Overview struct {
	Delivered []int `json:"delivered"` // number of recipients that received mail in each of the last 24 hours, current hour last
	// Refused is the number of recipients rejected in each of the last 24 hours, current hour last.
	Refused []int `json:"refused"`
	// PeakQueueLength holds the highest number of queued recipients in each 15-minute interval of the last
	// 24 hours, oldest first.
	PeakQueueLength []int `json:"waiting"`
	// RTTMillis holds the median round-trip time to the other offices, in milliseconds. It has one value
	// for each 15-minute interval of the last 24 hours: the last sample in that interval.
	RTTMillis []float64 `json:"rtt_ms"`
	// Offices holds the recent availability of each office.
	Offices []OfficeAvailability `json:"offices"`
	Events  []Event              `json:"events"` // recent activity, newest first
}

// OfficeAvailability is the availability of an office during the last hour.
type OfficeAvailability struct {
	// Name is the name of the office.
	Name string `json:"name"`
	// Users is the number of users hosted at the office.
	Users int `json:"people"`
	// Online has one value for each minute of the last hour, oldest first. A value is true if the
	// responding office could reach the office in that minute.
	Online []bool `json:"online"`
}

// Event is an entry in the activity log, such as a configuration change.
type Event struct {
	// At is the time of the event.
	At time.Time `json:"at"`
	// Text describes the event in English.
	Text string `json:"text"`
	// By is the administrator or component that caused the event.
	By string `json:"by,omitempty"`
	// Details lists the old and new values, such as "quota: none → 5.0 GB".
	Details []string `json:"details,omitempty"`
}
