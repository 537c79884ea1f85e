// Package reachability tests whether an office is reachable from the Internet: whether new offices
// can join through it and whether other mail servers can deliver to it. An office behind a
// provider's router may accept neither, even though its outbound connections work.
//
// An office cannot test this itself, so its Monitor asks another office. That office's Prober
// connects only to the address from which the requester is connected. The tested office publishes
// the result. This package does not act on results; see package dnsrecords.
package reachability

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"posthouse/mesh"
)

// Status is the reachability of a port. The zero value is Unknown, which must not be treated as
// either reachable or unreachable.
type Status string

const (
	// Unknown means that the port was not probed or the probe was inconclusive.
	Unknown Status = ""
	// Reachable means that the port responded to a probe from another office.
	Reachable Status = "yes"
	// Unreachable means that the port did not respond to the probe.
	Unreachable Status = "no"
)

func answer(yes bool) Status {
	if yes {
		return Reachable
	}
	return Unreachable
}

// Result is the outcome of probing an office. It is stored and sent as JSON; fields added by later
// versions are ignored.
type Result struct {
	Version  int        `json:"v"`              // format version, currently 1
	ProbedAt time.Time  `json:"at"`             // time of the probe, in UTC
	ProbedBy string     `json:"by"`             // name of the probing office
	Address  netip.Addr `json:"address"`        // the address that was probed
	Join     Status     `json:"join,omitempty"` // reachability of the UDP port used for joining
	Mail     Status     `json:"mail,omitempty"` // reachability of TCP port 25
	// JoinAddress is the address that new offices enter to join, such as "hq.company.com". It is
	// set by the probed office.
	JoinAddress string `json:"door,omitempty"`
	// IndirectPeers lists the offices to which the probed office has had no direct connection for
	// some time, only one through other offices. It includes only those that can become the master.
	// The probed office sets this field.
	IndirectPeers []mesh.NodeID `json:"indirect,omitempty"`
}

const version = 1

// Encode returns the result as JSON, with the current format version.
func (r Result) Encode() ([]byte, error) {
	r.Version = version
	b, err := json.Marshal(r)
	if err != nil {
		return nil, fmt.Errorf("encode result: %w", err)
	}
	return b, nil
}

// Decode parses a result that an office has published.
func Decode(b []byte) (r Result, err error) {
	if err := json.Unmarshal(b, &r); err != nil {
		return Result{}, fmt.Errorf("decode result: %w", err)
	}
	if r.Version < 1 || r.ProbedAt.IsZero() {
		return Result{}, errors.New("decode result: missing version or time")
	}
	return r, nil
}

const (
	// retryInterval is the time between probes of an office with a port that is not known to be reachable, because its
	// router may be reconfigured at any time.
	retryInterval = time.Hour
	nightHour     = 2 // the hour, in the company's time zone, at which all other offices are probed
)

// due reports whether an office needs another probe although its address is unchanged.
func (r Result) due(now time.Time) bool {
	if r.ProbedAt.After(now) { // the clock was set back
		return true
	}
	if r.Join != Reachable || r.Mail != Reachable {
		return now.Sub(r.ProbedAt) >= retryInterval
	}
	night := time.Date(now.Year(), now.Month(), now.Day(), nightHour, 0, 0, 0, now.Location())
	if night.After(now) {
		night = night.AddDate(0, 0, -1)
	}
	return r.ProbedAt.Before(night)
}

// with fills in the unknown ports of r from an older result, or another office's, for the same address.
func (r Result) with(x Result) Result {
	if r.Address != x.Address {
		return r
	}
	if r.Join == Unknown {
		r.Join = x.Join
	}
	if r.Mail == Unknown {
		r.Mail = x.Mail
	}
	return r
}

// Request asks another office to probe the sender.
type Request struct {
	Port uint16 `json:"port"` // the sender's UDP port
	// KnownAddress is the sender's IP address at the time of the previous probe. If the sender is
	// still connected from that address, the probe is skipped.
	KnownAddress netip.Addr `json:"known,omitzero"`
}
