package apitypes

import (
	"time"

	"posthouse/appliance/core/alerts"
)

// Reputation describes how DNS blocklists and mail providers regard the company's gateways.
type Reputation struct {
	On bool `json:"on"` // whether the reputation is monitored
	// Lists names the DNS blocklists, with "*" in place of a key.
	Lists []string `json:"lists"`
	// Gateways has an entry for each office that can send mail to the Internet. It is omitted while monitoring is off.
	Gateways []GatewayReputation `json:"gateways,omitempty"`
}

// GatewayReputation is the reputation of one office.
type GatewayReputation struct {
	Office    string           `json:"office"`              // name of the office
	Note      string           `json:"note,omitempty"`      // why there are no checks
	CheckedAt time.Time        `json:"checked_at,omitzero"` // when the blocklists were last queried
	Checks    []BlocklistCheck `json:"checks,omitempty"`    // one for each address and list
	// Alerts describes listings, failed queries and providers that reject mail, each with the next step.
	Alerts []alerts.Condition `json:"alerts,omitempty"`
}

// BlocklistCheck is the result of looking up one address in one list.
type BlocklistCheck struct {
	Address string         `json:"address"` // a public IP address from which the office sends mail
	List    string         `json:"list"`    // as in Reputation.Lists
	State   BlocklistState `json:"state"`   // "listed", "not-listed", "not-covered", "refused" or "no-answer"
}

// BlocklistState is the outcome of a blocklist query.
type BlocklistState string

// The outcomes of a blocklist query. Only the first two say anything about the address.
const (
	Listed       BlocklistState = "listed"
	NotListed    BlocklistState = "not-listed"
	NotCovered   BlocklistState = "not-covered" // the list has only IPv4 or only IPv6 addresses
	QueryRefused BlocklistState = "refused"     // the list refuses the query, or its test entries are wrong
	NoAnswer     BlocklistState = "no-answer"   // a timeout or a server failure
)

// ReputationChange changes reputation monitoring. Omitted fields are left unchanged.
type ReputationChange struct {
	On *bool `json:"on,omitempty"` // whether to monitor the reputation
	// Lists replaces the DNS blocklists; an empty list restores the defaults. A name from Reputation.Lists keeps its key.
	Lists *[]string `json:"lists,omitempty"`
}

// ReputationCheck selects the gateways that query the blocklists.
type ReputationCheck struct {
	Office string `json:"office,omitempty"` // name of one office; all gateways if omitted
}
