package apitypes

import (
	"slices"
	"time"
)

// Machine describes the operating system of an office's server. An omitted fact is unknown.
type Machine struct {
	// Office is the name of the office.
	Office string `json:"office"`
	// AsOf is when the facts were collected. If it is omitted, all of them are unknown.
	AsOf time.Time `json:"as_of,omitzero"`
	// WhyUnknown explains in English why AsOf is omitted.
	WhyUnknown string `json:"why_unknown,omitempty"`
	// System is the name and version of the operating system.
	System string `json:"system,omitempty"`
	// Kernel is the release of the running kernel.
	Kernel string `json:"kernel,omitempty"`
	// IsContainer is true if the server shares the kernel and the clock of a host.
	IsContainer bool `json:"container,omitempty"`
	// MemoryBytes is the size of the memory, or the container's limit if that is lower.
	MemoryBytes int64 `json:"memory_bytes,omitempty"`
	// BootID changes at each boot.
	BootID string `json:"boot_id,omitempty"`
	// BootedAt is when the kernel started.
	BootedAt time.Time `json:"booted_at,omitzero"`
	// Clock is "synchronized" if a time server keeps the clock, or "unsynchronized".
	Clock string `json:"clock,omitempty"`
	// SecurityUpdates is the number of packages with a pending security update. It is 0 only if current
	// package lists confirm that.
	SecurityUpdates *int `json:"security_updates,omitempty"`
	// PackageListsAt is when the distribution published the lists of security updates that the server has.
	PackageListsAt time.Time `json:"package_lists_at,omitzero"`
	// Restart is "not-needed", "needed", or "still-needed" if the last restart did not end the need.
	Restart string `json:"restart,omitempty"`
	// RestartNeededSince is when the need was first noticed since the last boot.
	RestartNeededSince time.Time `json:"restart_needed_since,omitzero"`
	// IsRestartAllowed is true if the server's owner lets Posthouse restart it.
	IsRestartAllowed bool `json:"restart_allowed,omitempty"`
	// LastRestart is when Posthouse last restarted the server. It is omitted if that has never happened.
	LastRestart time.Time `json:"last_restart,omitzero"`
}

// The values of Machine.Clock and Machine.Restart.
const (
	ClockSynchronized   = "synchronized"
	ClockUnsynchronized = "unsynchronized"

	RestartNotNeeded   = "not-needed"
	RestartNeeded      = "needed"
	RestartStillNeeded = "still-needed"
)

// PendingSecurityUpdates returns SecurityUpdates, or 0 if it is unknown.
func (m Machine) PendingSecurityUpdates() int {
	if m.SecurityUpdates == nil {
		return 0
	}
	return *m.SecurityUpdates
}

// Restarts holds the restart schedule, and which offices' servers need a restart.
type Restarts struct {
	// Offices lists the offices in the order in which they are restarted, with the master last.
	Offices []OfficeRestart `json:"offices"`
	// Unreachable names the offices that did not respond.
	Unreachable []string `json:"unreachable,omitempty"`
	// Restarting names the office that has not returned from its restart yet.
	Restarting string `json:"restarting,omitempty"`
	// Expected lists those offices that did not respond because Posthouse is restarting them, as for an update.
	Expected []string `json:"expected,omitempty"`
	// Hour is the hour, from 0 to 23, from which the servers that need it are restarted each night.
	// It is null if automatic restarts are off.
	Hour *int `json:"hour"`
	// Stopped explains why the last restart, of one office or of all, failed.
	Stopped *RolloutFailure `json:"stopped,omitempty"`
}

// IsRestarting reports whether a restart explains why an office did not respond.
func (r Restarts) IsRestarting(office string) bool {
	return office == r.Restarting || slices.Contains(r.Expected, office)
}

// Due returns the names of the offices that a restart of all offices would include.
func (r Restarts) Due() (names []string) {
	for _, o := range r.Offices {
		if o.IsDue() {
			names = append(names, o.Office)
		}
	}
	return names
}

// OfficeRestart is the restart status of one office's server.
type OfficeRestart struct {
	// Office is the name of the office.
	Office string `json:"office"`
	// Machine describes the server.
	Machine Machine `json:"machine"`
	// IsRestarting is true from the request until the office has returned.
	IsRestarting bool `json:"restarting,omitempty"`
	// IsUpdating is true while Posthouse is being updated at the office.
	IsUpdating bool `json:"updating,omitempty"`
	// Obstacle explains in English why the server cannot be restarted now. It is omitted if it can.
	Obstacle string `json:"obstacle,omitempty"`
	// NextStep suggests how to remove the obstacle.
	NextStep string `json:"next,omitempty"`
	// Problem describes a fault at this office that blocks the restart of the remaining offices. It
	// is omitted if the office is healthy.
	Problem string `json:"problem,omitempty"`
}

// IsDue reports whether the server needs a restart and can be restarted.
func (o OfficeRestart) IsDue() bool {
	return o.Machine.Restart == RestartNeeded && o.Obstacle == "" && !o.IsRestarting
}

// RestartRequest selects the server to restart.
type RestartRequest struct {
	// Office is the name of the office.
	Office string `json:"office"`
}

// BootRequest identifies the boot that a restart ends, so that a repeated request cannot end the next one.
type BootRequest struct {
	// BootID is the value of Machine.BootID.
	BootID string `json:"boot_id"`
}

// RestartSchedule sets the hour of nightly restarts.
type RestartSchedule struct {
	// Hour is from 0 to 23; -1 turns automatic restarts off. It is required.
	Hour *int `json:"hour"`
}
