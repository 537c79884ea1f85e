package status

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"posthouse/appliance/core/alerts"
)

// Report is the status that an office publishes to all other offices. It is stored and sent as
// JSON; fields added by later versions are ignored.
type Report struct {
	Version int `json:"v"` // format version, currently 1
	// Conditions holds the office's warnings and critical alerts, as worded by that office.
	Conditions      []alerts.Condition `json:"conditions,omitempty"`
	ExternalBacklog Backlog            `json:"outside,omitzero"` // mail queued at the office for external mail servers
	// GatewayBacklog is the Internet-bound mail that is waiting to be relayed through a gateway office.
	GatewayBacklog Backlog `json:"gateway,omitzero"`
	// OutageBacklog is the number of messages that are queued for each office that is down or late, by its name.
	OutageBacklog map[string]int `json:"outage,omitempty"`
	Queue         Backlog        `json:"queue,omitzero"`        // all mail queued at the office, including mail on hold
	Quarantined   int            `json:"quarantined,omitempty"` // number of messages in the office's quarantine
	// HeldFor is the number of recipients on hold whose mail the office has taken as a gateway, by their origin's name.
	HeldFor map[string]int `json:"held_for,omitempty"`
}

// Backlog holds a count of queued messages and the time at which the oldest was queued. The zero
// value means that none are queued.
type Backlog struct {
	// Messages is the number of queued messages.
	Messages int `json:"messages"`
	// Since is when the oldest message was queued, in UTC.
	Since time.Time `json:"since"`
}

// Add returns the sum of two backlogs, with their total number of messages and the earlier Since.
func (w Backlog) Add(x Backlog) Backlog {
	if w.Messages == 0 || x.Messages > 0 && x.Since.Before(w.Since) {
		w.Since = x.Since
	}
	w.Messages += x.Messages
	return w
}

const (
	version = 1
	// Limits of what one office can add to the other offices' status.
	maxConditions = 20
	maxText       = 1000 // bytes of a text, and of a next step
	maxBacklog    = 1e6  // messages for one office
)

// Encode returns the report as JSON, ready to publish. It sets Version and limits the number of alerts.
func (r Report) Encode() ([]byte, error) {
	r.Version = version
	r.Conditions = r.Conditions[:min(len(r.Conditions), maxConditions)]
	b, err := json.Marshal(r)
	if err != nil {
		return nil, fmt.Errorf("encode report: %w", err)
	}
	return b, nil
}

// isReportable reports whether other offices show an alert. Most notices stay at their office.
func isReportable(name string, severity alerts.Severity) bool {
	isSharedNotice := name == alerts.OfficeRestored || name == alerts.FilterPartial
	return severity >= alerts.SeverityWarning || severity == alerts.SeverityNotice && isSharedNotice
}

// Decode parses a report that an office has published. It keeps only the alerts that other offices
// display: warnings, critical alerts and the notices that an office was restored or does not scan all mail.
func Decode(b []byte) (r Report, err error) {
	if err := json.Unmarshal(b, &r); err != nil {
		return Report{}, fmt.Errorf("decode report: %w", err)
	}
	if r.Version < 1 || r.ExternalBacklog.Messages < 0 || r.GatewayBacklog.Messages < 0 {
		return Report{}, errors.New("decode report: missing version or negative count")
	}
	r.Queue.Messages, r.Quarantined = min(max(r.Queue.Messages, 0), maxBacklog), min(max(r.Quarantined, 0), maxBacklog)
	forOffices := 0
	for name, count := range r.OutageBacklog {
		r.OutageBacklog[name] = min(max(count, 0), maxBacklog)
		forOffices += r.OutageBacklog[name]
	}
	r.Queue.Messages = max(r.Queue.Messages, min(forOffices, maxBacklog)) // Queue is empty for the first ReportDelay
	r.Conditions = slices.DeleteFunc(r.Conditions,
		func(c alerts.Condition) bool { return !isReportable(c.Name, alerts.ParseSeverity(c.SeverityName)) })
	r.Conditions = r.Conditions[:min(len(r.Conditions), maxConditions)]
	for i := range r.Conditions {
		c := &r.Conditions[i]
		c.Severity, c.Office, c.Text, c.NextStep = alerts.ParseSeverity(c.SeverityName), "", cut(c.Text), cut(c.NextStep)
	}
	return r, nil
}

func cut(s string) string {
	if len(s) <= maxText {
		return s
	}
	s = s[:maxText]
	for !utf8.ValidString(s) && len(s) > maxText-utf8.UTFMax {
		s = s[:len(s)-1]
	}
	return s + "…"
}
