package apitypes

import (
	"slices"
	"time"
)

// Updates holds the update schedule and the installed and available versions at each office.
type Updates struct {
	// Offices lists the offices in the order in which they are updated, with the master last.
	Offices     []OfficeUpdate `json:"offices"`
	Unreachable []string       `json:"silent,omitempty"` // names of the offices that did not respond
	// Restarting lists those offices that did not respond because Posthouse is restarting them, as for an update.
	Restarting []string `json:"restarting,omitempty"`
	// Hour is the hour, from 0 to 23, at which the offices are updated each night, one at a time.
	// It is null if automatic updates are off.
	Hour *int `json:"hour"`
	// Since is when an administrator last requested an immediate update of all offices. It is
	// omitted if that has never happened, or if that update has ended.
	Since time.Time `json:"since,omitzero"`
	// IsRollingOut reports that an update of all offices has been started, and that offices are left.
	IsRollingOut bool `json:"rolling_out,omitempty"`
	// Stopped explains why the last rollout, an update of all offices in turn, ended early. It is
	// omitted if the rollout was not interrupted.
	Stopped *RolloutFailure `json:"stopped,omitempty"`
	// Finalization is omitted until the master has raised the limits.
	Finalization *Finalization `json:"finalization,omitempty"`
	// File is the uploaded update file. It is omitted if there is none.
	File *UpdateFile `json:"file,omitempty"`
}

// IsRestarting reports whether a restart explains why an office did not respond.
func (u Updates) IsRestarting(office string) bool { return slices.Contains(u.Restarting, office) }

// UpdateFile describes an uploaded update file.
type UpdateFile struct {
	Version string    `json:"version"`     // version of the packages in the file
	Bytes   int64     `json:"size"`        // size of the file in bytes
	SHA256  string    `json:"sha256"`      // checksum of the file in hexadecimal
	At      time.Time `json:"at,omitzero"` // when the file was uploaded
}

// UpdateChunk is the next piece of an update file.
type UpdateChunk struct {
	// Offset is the number of bytes already sent. 0 starts a new upload, which ends any other at this office.
	Offset int64 `json:"offset"`
	// Data is the content of the chunk, normally 1 MiB. It is base64-encoded in JSON.
	Data []byte `json:"data"`
	// FileBytes is the size of the whole file, if it is known, so that an oversized one is refused at once.
	FileBytes int64 `json:"size,omitempty"`
	// IsLast marks the file's last chunk.
	IsLast bool `json:"last,omitempty"`
}

// Finalization describes the raised limits of a company.
type Finalization struct {
	// At is when the limits were raised.
	At time.Time `json:"at"`
	// MaxValues is how many values the company's settings can now contain.
	MaxValues int `json:"max_values"`
	// MaxAttributes is how many attributes each account can now have.
	MaxAttributes int `json:"max_attributes"`
}

// RolloutFailure explains why a rollout, an update or restart of all offices in turn, stopped early.
type RolloutFailure struct {
	// At is when the rollout stopped.
	At     time.Time `json:"at"`
	Office string    `json:"office"` // name of the office at which the rollout stopped
	// Text describes the problem in English.
	Text string `json:"text"`
	// NextStep suggests how to solve the problem.
	NextStep string `json:"next,omitempty"`
}

// OfficeUpdate is the update status of one office.
type OfficeUpdate struct {
	// Office is the name of the office.
	Office  string `json:"office"`
	Version string `json:"version"` // version that the office runs
	// Newest is the version in the package repository or the update file. It is omitted unless that
	// version is newer than Version.
	Newest string `json:"newest,omitempty"`
	// ReleaseNotes lists the changes in the newest version, one per entry.
	ReleaseNotes []string `json:"news,omitempty"`
	// State is "idle", "running", "failed" or "by-hand" (only root on the machine can install
	// updates).
	State string `json:"state"`
	// Text explains State. It gives the current step for "running", the cause for "failed", and the
	// reason why only root can install updates for "by-hand".
	Text string `json:"text,omitempty"`
	// NextStep suggests what to do.
	NextStep string `json:"next,omitempty"`
	// At is when the last attempt to install an update ended.
	At time.Time `json:"at,omitzero"`
	// LastChecked is when the office last checked its package repository.
	LastChecked time.Time `json:"looked,omitzero"`
	// Problem describes a fault at this office that blocks the update of the remaining offices. It
	// is omitted if the office is healthy.
	Problem string `json:"trouble,omitempty"`
	// File is "arriving" while the office copies or verifies the update file, "refused" if it cannot use
	// the file, and otherwise "settled". Text has the details.
	File string `json:"file,omitempty"`
}

// CanStart reports whether an administrator can start the office's update now.
func (o OfficeUpdate) CanStart() bool {
	lacksFile := o.File == UpdateFileArriving || o.File == UpdateFileRefused
	return o.Newest != "" && !lacksFile && (o.State == UpdateIdle || o.State == UpdateFailed)
}

// The values of OfficeUpdate.File.
const (
	UpdateFileSettled  = "settled"  // the office has accepted the file, or is not waiting for one
	UpdateFileArriving = "arriving" // the office is copying or verifying the file
	UpdateFileRefused  = "refused"  // the office cannot get or use the file
)

// CodeUpdateArriving is the code of the error for an update that must wait for the update file.
const CodeUpdateArriving = "update.arriving"

// The values of OfficeUpdate.State.
const (
	UpdateIdle    = "idle"    // no update is in progress
	UpdateRunning = "running" // an update is being installed
	UpdateFailed  = "failed"  // the last attempt failed
	UpdateManual  = "by-hand" // only root on the machine can install updates
)

// UpdatesChange schedules or starts an update of all offices, one at a time.
type UpdatesChange struct {
	Hour *int `json:"hour,omitempty"` // hour of the nightly update, from 0 to 23; -1 turns automatic updates off
	Now  bool `json:"now,omitempty"`  // start updating immediately
}
