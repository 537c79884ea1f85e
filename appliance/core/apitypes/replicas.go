package apitypes

import (
	"fmt"
	"time"

	"posthouse/mesh"
)

// Replicas reports whether mailboxes are replicated to other offices, and the state of each
// office's replicas.
type Replicas struct {
	// On is true if replicas are turned on.
	On bool `json:"on"`
	// Offices has an entry for each office, and for each revoked office that still hosts mailboxes,
	// sorted by name. A branch-only office, which is not allowed to query the others, lists only itself.
	Offices []ReplicaStatus `json:"offices"`
}

// RiskAcceptance records that an administrator accepts that an office's mail has no copy on another machine.
type RiskAcceptance struct {
	// Office is the name of the office.
	Office string `json:"office"`
	// Undo withdraws the acceptance, so that the office is reported again.
	Undo bool `json:"undo,omitempty"`
}

// ReplicaState summarizes the replicas of an office's mailboxes. Normally it is "off", "copying"
// (an initial copy is not complete) or "replicating". The storing office can cause "interrupted"
// (it is unreachable), "no-room" (it lacks disk space) or "unplaced" (there is none).
// The hosting office can cause "home-down" (it is unreachable or revoked) or "unknown" (it does not
// report its replicas). "diverged" means that a replica has changes that its mailbox lacks, as
// after a restore.
type ReplicaState string

// The states of an office's replicas.
const (
	// ReplicasOff means that replication is turned off.
	ReplicasOff ReplicaState = "off"
	// ReplicasUnplaced means that no other office can store the replicas.
	ReplicasUnplaced ReplicaState = "unplaced"
	// ReplicasCopying means that the initial copy of a mailbox is not complete yet.
	ReplicasCopying ReplicaState = "copying"
	// ReplicasReplicating means that the replicas are complete and receive new changes.
	ReplicasReplicating ReplicaState = "replicating"
	// ReplicasInterrupted means that the office that stores the replicas is unreachable.
	ReplicasInterrupted ReplicaState = "interrupted"
	// ReplicasNoRoom means that the office that stores the replicas lacks disk space.
	ReplicasNoRoom ReplicaState = "no-room"
	// ReplicasDiverged means that a replica may have changes that its mailbox lacks, for example
	// after a restore. Replication of that mailbox has stopped.
	ReplicasDiverged ReplicaState = "diverged"
	// ReplicasHomeDown means that the office that hosts the mailboxes is unreachable or revoked.
	ReplicasHomeDown ReplicaState = "home-down"
	// ReplicasUnknown means that the office that hosts the mailboxes does not report the state of
	// its replicas.
	ReplicasUnknown ReplicaState = "unknown"
)

// ReplicaStatus describes the replicas of the mailboxes that one office hosts.
type ReplicaStatus struct {
	// Office is the name of the office that hosts the mailboxes.
	Office string `json:"office"`
	// At is the name of the office that stores the replicas. It is omitted if there is none.
	At string `json:"at,omitempty"`
	// IsChosen is true if an administrator chose the office that stores the replicas, and false if
	// Posthouse chose it.
	IsChosen bool `json:"chosen,omitempty"`
	// State is the most severe state among the replicas of the office's mailboxes.
	State ReplicaState `json:"state"`
	// Mailboxes is the number of users, shared mailboxes and rooms that the office hosts.
	Mailboxes int `json:"mailboxes"`
	// AutoFailoverSeconds is how long the office must be unreachable before it is failed over automatically. It is
	// omitted if that is off.
	AutoFailoverSeconds int64 `json:"auto_failover_s,omitempty"`
	// Waiting counts the office's queued and quarantined mail that has no second copy. It is omitted if it is unknown.
	Waiting *WaitingMail `json:"waiting,omitempty"`
	// HasNoCopy is true if the office has mail, and neither replicas nor a backup on another machine are set up for it.
	HasNoCopy bool `json:"no_copy,omitempty"`
	// IsRiskAccepted is true if an administrator has accepted that the office's mail has no copy.
	IsRiskAccepted bool `json:"risk_accepted,omitempty"`
	// Incomplete lists the addresses of the mailboxes that have no complete replica.
	Incomplete []string `json:"incomplete,omitempty"`
	// Diverged lists the addresses of the mailboxes whose replicas may have changes that the
	// mailbox itself lacks, for example after a restore. Replication of these mailboxes has
	// stopped.
	Diverged []string `json:"diverged,omitempty"`
	// LagSeconds is how far the least current replica is behind its mailbox. Only complete replicas
	// count. While the hosting office is down, it is the time since that replica was last up to
	// date.
	LagSeconds int64 `json:"lag_s"`
	// CopiedBytes is the progress of the initial copies: how much of TotalBytes has been sent.
	CopiedBytes int64 `json:"copied_bytes,omitempty"`
	// TotalBytes is the total size of the mailboxes whose initial copy is in progress.
	TotalBytes int64 `json:"total_bytes,omitempty"`
	// FirstCopy is the progress toward complete replicas of all of the office's mailboxes. It is
	// omitted unless State is "copying".
	FirstCopy *CopyProgress `json:"first_copy,omitempty"`
	// StoredBytes is the size of the replicas at the offices that responded.
	StoredBytes int64 `json:"stored_bytes"`
	// Error is the reason why replication last failed, in English.
	Error string `json:"error,omitempty"`
	// CanFailOver is true if the replicas can be made the live mailboxes now, because the office is
	// down or some replicas have diverged from their mailboxes.
	CanFailOver bool `json:"can_fail_over,omitempty"`
	// FailedOver lists the addresses of the office's former users whose mailboxes a failover has
	// moved to another office.
	FailedOver []string `json:"failed_over,omitempty"`
	// Drill is the result of the office's last drill, which verifies replicas and stored backups.
	// It is omitted if none has run.
	Drill *Drill `json:"drill,omitempty"`
	// DrillProgress is the progress of the drill that is verifying the office's replicas and stored
	// backups. It is omitted if none is running.
	DrillProgress *DrillProgress `json:"drill_progress,omitempty"`
	// Summary says in English what would happen if the office were lost now, and when that was last verified.
	Summary string `json:"summary"`
}

// Drill is the result of a recovery drill at one office. A drill compares the office's mailboxes
// with their replicas, and checks the backup files that the office stores against their checksums.
type Drill struct {
	// At is when the drill ended.
	At time.Time `json:"at"`
	// VerifiedAt is when the last drill without problems ended. It is omitted if there was none.
	VerifiedAt time.Time `json:"verified_at,omitzero"`
	// Mailboxes is the number of mailboxes that were compared.
	Mailboxes int `json:"mailboxes"`
	// Messages is the number of messages that were compared.
	Messages int `json:"messages"`
	// Repaired is the number of messages and other items that the drill replaced in the replicas
	// because they did not match the mailbox.
	Repaired int `json:"repaired"`
	// Restored names the damaged messages, with their users, that were fetched back from the replicas since the last drill.
	Restored string `json:"restored,omitempty"`
	// BackupFiles is the number of backup files that were checked.
	BackupFiles int `json:"backup_files"`
	// Bucket says what was read back from the backup bucket. Its Health is omitted; see Problems.
	Bucket *BucketVerification `json:"bucket,omitempty"`
	// DamagedBackups is the number of damaged backups. Each has an entry at the end of Problems.
	DamagedBackups int `json:"damaged_backups,omitempty"`
	// Problems describes in English what could not be verified or repaired. It is omitted if the drill passed.
	Problems []string `json:"problems,omitempty"`
}

// Describe returns what the drill checked and found, as sentences for display.
func (d *Drill) Describe() []string {
	lines := []string{fmt.Sprintf("Compared %s with %s.", Pluralize(d.Mailboxes, "mailbox", "mailboxes"),
		Pluralize(d.Messages, "message", "messages"))}
	if d.Repaired > 0 {
		lines = append(lines, fmt.Sprintf("Repaired %s in the replicas.", Pluralize(d.Repaired, "difference", "differences")))
	}
	if d.Restored != "" {
		lines = append(lines, fmt.Sprintf("Damaged messages were restored: %s.", d.Restored))
	}
	if d.BackupFiles > 0 {
		lines = append(lines, fmt.Sprintf("Checked %s.", Pluralize(d.BackupFiles, "backup file", "backup files")))
	}
	if d.Bucket != nil {
		lines = append(lines, d.Bucket.Describe()...)
	}
	if len(d.Problems) == 0 {
		return append(lines, "The replica drill passed.")
	}
	return append(lines, d.Problems...)
}

// DrillProgress is the progress of a running drill, which verifies an office's replicas and stored
// backups.
type DrillProgress struct {
	// Step is what the drill is verifying now: "replicas" or "backups".
	Step string `json:"step"`
	// Percent is the completed part of the step, from 0 to 100.
	Percent int `json:"percent"`
}

// DrillStart is the response to a request to start a drill, which verifies replicas and stored
// backups.
type DrillStart struct {
	// Started lists the names of the offices at which a drill has started and is now running.
	Started []string `json:"started"`
	// Unreachable lists the names of the offices that did not respond.
	Unreachable []string `json:"unreachable,omitempty"`
}

// ReplicasChange turns replicas on or off.
type ReplicasChange struct {
	// On is true to turn replicas on, and false to turn them off and delete them.
	On bool `json:"on"`
}

// ReplicaPlacement chooses where the replicas of an office's mailboxes are stored.
type ReplicaPlacement struct {
	// Office is the name of the office that hosts the mailboxes.
	Office string `json:"office"`
	// At is the name of the office that will store the replicas, or an empty string to let
	// Posthouse choose. It must be a different office that is a master candidate.
	At string `json:"at"`
}

// CodeFailoverNeedsPromotion is the error code for a failover that is refused because there is no
// master. The office that handles the request would have to become master, but
// FailoverRequest.Promote is false.
const CodeFailoverNeedsPromotion = "failover.no-master"

// FailoverRequest makes the replicas of an office's mailboxes the live mailboxes.
type FailoverRequest struct {
	// Office is the name of the office that was lost.
	Office string `json:"office"`
	// Promote allows the office that handles the request to make itself master if no master can be
	// elected. Set it if the operation failover/plan reports "needs_promotion".
	Promote bool `json:"promote,omitempty"`
}

// Failover describes a planned or completed failover, which makes the replicas of a lost office's
// mailboxes the live mailboxes.
type Failover struct {
	// Office is the name of the office that was lost.
	Office string `json:"office"`
	// Moved lists the mailboxes whose replicas at other offices become the live mailboxes.
	Moved []FailoverMove `json:"moved"`
	// Staying lists the addresses of the mailboxes that have no usable replica. They remain assigned to Office.
	Staying []string `json:"staying,omitempty"`
	// Rooms lists the addresses of the bookable rooms that are not failed over. They remain
	// assigned to the lost office until it is revoked.
	Rooms []string `json:"rooms,omitempty"`
	// Failed describes in English each mailbox that could not be failed over. Repeat the request to try again.
	Failed []string `json:"failed,omitempty"`
	// AgeSeconds is the time since the least current replica in Moved was last known to be up to date.
	AgeSeconds int64 `json:"age_s"`
	// LowOnSpace lists the offices that take over mailboxes although their disks are full or almost full.
	LowOnSpace []string `json:"low_on_space,omitempty"`
	// NeedsPromotion is true if the responding office must become master before the failover can
	// run. It is set only when the failover is being planned.
	NeedsPromotion bool `json:"needs_promotion,omitempty"`
	// Promoted is true if the responding office was promoted to master.
	Promoted bool `json:"promoted,omitempty"`
	// Summary describes the outcome in English. It is omitted if the failover is only being planned.
	Summary string `json:"summary,omitempty"`
	// NextSteps tells the administrator in English what to do now, starting with the DNS entry to
	// change. It is omitted from a plan.
	NextSteps []string `json:"next_steps,omitempty"`
}

// FailoverMove is a mailbox whose replica at another office becomes the live mailbox in a failover.
type FailoverMove struct {
	// Address is the address of the user, shared mailbox or room.
	Address string `json:"address"`
	// To is the name of the office that has the replica.
	To string `json:"to"`
}

// OfficeReplicas describes one office's part in replication: the replicas of its own mailboxes, and
// the replicas that it stores for other offices.
type OfficeReplicas struct {
	// Outgoing describes the replicas that this office sends to other offices, for the mailboxes
	// that it hosts.
	Outgoing []OutgoingReplica `json:"outgoing"`
	// Stored describes the replicas that the office stores.
	Stored []StoredReplica `json:"stored"`
	// FirstCopy is the progress toward complete replicas of all of the office's mailboxes. It is
	// omitted if no initial copy is in progress.
	FirstCopy *CopyProgress `json:"first_copy,omitempty"`
	// Waiting counts the office's mail that is in no replica.
	Waiting *WaitingMail `json:"waiting,omitempty"`
	// Behind names the offices with automatic failover whose replicas were not current when they last reported to this one.
	Behind []string `json:"behind,omitempty"`
	// MailBytes is the size of the mailboxes that the office hosts.
	MailBytes int64 `json:"mail_bytes"`
	// FreeBytes is the free space on the office's disk.
	FreeBytes int64 `json:"free_bytes"`
	// Drill is the result of the office's last drill, which verifies replicas and stored backups.
	// It is omitted if none has run.
	Drill *Drill `json:"drill,omitempty"`
	// DrillProgress is the progress of the drill that is verifying the office's replicas and stored
	// backups. It is omitted if none is running.
	DrillProgress *DrillProgress `json:"drill_progress,omitempty"`
}

// OutgoingReplica describes a replica as the mailbox's home office sees it.
type OutgoingReplica struct {
	// Mailbox is the ID of the mailbox.
	Mailbox mesh.MailboxID `json:"mailbox"`
	// State is "unplaced" (no office can store the replica), "connecting", "copying" (the initial
	// copy), "replicating", "no-room" (the storing office lacks disk space) or "diverged" (the
	// replica may have changes that the mailbox lacks).
	State string `json:"state"`
	// IsComplete is true if a failover can use the replica.
	IsComplete bool `json:"complete"`
	// IsDamaged is true if the mailbox has damaged messages, which the replica may lack.
	IsDamaged bool `json:"damaged,omitempty"`
	// Lag is how far the replica is behind the mailbox, in nanoseconds. It is measured from the
	// oldest change that may not have reached the replica.
	Lag time.Duration `json:"lag"`
	// SentBytes is the part of TotalBytes that has been sent.
	SentBytes int64 `json:"sent_bytes,omitempty"`
	// TotalBytes is the size of the transfer that is in progress.
	TotalBytes int64 `json:"total_bytes,omitempty"`
	// Error is the reason why the last transfer failed.
	Error string `json:"error,omitempty"`
}

// StoredReplica describes a mailbox's replica from the point of view of the office that stores the
// replica.
type StoredReplica struct {
	// Mailbox is the ID of the mailbox.
	Mailbox mesh.MailboxID `json:"mailbox"`
	// IsComplete is true if a failover can use the replica.
	IsComplete bool `json:"complete"`
	// IsDiverged is true if replication has stopped because the replica may have changes that the
	// mailbox lacks, for example after a restore.
	IsDiverged bool `json:"diverged,omitempty"`
	// Age is the time since the replica was last known to have every change, in nanoseconds.
	Age time.Duration `json:"age"`
	// Bytes is the size of the replica.
	Bytes int64 `json:"bytes"`
}

// ReplicaRef identifies a replica in a request between offices.
type ReplicaRef struct {
	// Mailbox is the ID of the mailbox.
	Mailbox mesh.MailboxID `json:"mailbox"`
	// HomeVersion is a counter that increases each time the mailbox gets a new home office. It lets
	// the recipient of the request detect that the mailbox has moved in the meantime.
	HomeVersion uint64 `json:"home_version"`
}
