package apitypes

import (
	"fmt"
	"strings"
	"time"
)

// MoveRequest moves a user's mailbox to another office.
type MoveRequest struct {
	// User is the user's email address.
	User string `json:"user"`
	// To is the name of the destination office.
	To string `json:"to"`
}

// Move is the current or most recent move of a mailbox to another office.
type Move struct {
	// User is the user's email address.
	User string `json:"user"`
	// From is the name of the source office.
	From string `json:"from"`
	// To is the name of the destination office.
	To string `json:"to"`
	// State is "waits" (queued), "copying", "switching" (changing the home office), "done",
	// "cancelled" or "failed".
	State            MoveState     `json:"state"`
	Messages         int           `json:"messages"`         // number of messages copied
	Bytes            int64         `json:"bytes"`            // number of bytes copied
	TotalBytes       int64         `json:"of_bytes"`         // total number of bytes to copy
	StartedAt        time.Time     `json:"began"`            // when the move started
	Duration         time.Duration `json:"took,omitempty"`   // duration of a finished move, in nanoseconds
	ReadOnlyDuration time.Duration `json:"locked,omitempty"` // how long the mailbox was read-only, in nanoseconds
	Error            string        `json:"error,omitempty"`  // why the move failed or is being retried
	// IsOldMail is true if the move only fetches mail that was left behind at a former home office,
	// which has since rejoined the company. The user is already hosted at the destination.
	IsOldMail bool `json:"old,omitempty"`
	// IsAfterFailover is true if the move completes a mailbox after a failover. It transfers only
	// the mail that had not reached the replica by then, and puts it in its original folders.
	IsAfterFailover bool `json:"after_failover,omitempty"`
	// Filing says whether such a move has kept the flag changes, moves and deletions that users made at the
	// source: "kept", or else the reason: "older-version", "restored", "revoked" or "superseded".
	Filing FilingOutcome `json:"filing,omitempty"`
	// Refiled counts the messages that got other flags or folders at the destination as a result.
	Refiled int `json:"refiled,omitempty"`
	// Trashed counts the messages that were moved to Trash there as a result.
	Trashed int `json:"trashed,omitempty"`
	// OmittedDeleted counts the deleted messages that the user could still have recovered, but that
	// the move left behind because the destination runs an older version.
	OmittedDeleted int `json:"omitted_deleted,omitempty"`
}

// FilingOutcome says what became of the flag changes, moves and deletions at an office that was failed over:
// "kept", "older-version", "restored", "revoked" or "superseded".
type FilingOutcome string

// The outcomes. All but FilingKept are reasons for discarding the changes.
const (
	FilingKept         FilingOutcome = "kept"
	FilingOlderVersion FilingOutcome = "older-version" // the destination runs a release before 1.6
	FilingRestored     FilingOutcome = "restored"      // the source was restored or reverted
	FilingRevoked      FilingOutcome = "revoked"       // the source was revoked, and has rejoined
	FilingSuperseded   FilingOutcome = "superseded"    // the failover was undone, or another has followed
)

// MoveState is the state of a mailbox move: "waits" (queued), "copying", "switching" (changing the
// home office), "done", "cancelled" or "failed".
type MoveState string

// The states of a mailbox move.
const (
	MoveQueued    MoveState = "waits"     // copying has not started yet
	MoveCopying   MoveState = "copying"   // mail is being copied to the destination office
	MoveSwitching MoveState = "switching" // the user's home office is being changed
	MoveDone      MoveState = "done"      // the mailbox is hosted at the destination office
	MoveCanceled  MoveState = "cancelled" // an administrator canceled the move
	MoveFailed    MoveState = "failed"    // the move ended with an error; see Move.Error
)

// IsFinished reports whether the move has completed, failed or been canceled.
func (m *Move) IsFinished() bool {
	return m.State == MoveDone || m.State == MoveCanceled || m.State == MoveFailed
}

// DescribeProgress returns the state of the move and, while it is copying, the transfer rate and
// the remaining time.
func (m *Move) DescribeProgress() string {
	if m.IsFinished() {
		return strings.TrimSpace(string(m.State) + " " + m.Error)
	}
	s := string(m.State)
	if m.TotalBytes > 0 {
		s += fmt.Sprintf(" %d of %d MB", m.Bytes>>20, m.TotalBytes>>20)
	}
	if took := time.Since(m.StartedAt); took > time.Second && m.Bytes > 0 && m.State == MoveCopying {
		rate := float64(m.Bytes) / took.Seconds()
		s += fmt.Sprintf(", %s/s, %s left", FormatSize(int64(rate)),
			time.Duration(float64(m.TotalBytes-m.Bytes)/rate*float64(time.Second)).Round(time.Second))
	}
	if m.Error != "" {
		s += "; retrying: " + m.Error
	}
	return s
}

// OldMailFolder returns the name of the folder for mail that a user left behind at a former home
// office, such as "From plzen". That mail is fetched when the office rejoins the company.
func OldMailFolder(office string) string { return "From " + office }

// describeFiling returns the sentences about Filing, each after a space.
func (m *Move) describeFiling() string {
	var reason string
	switch m.Filing {
	case FilingKept:
		return " " + fmt.Sprintf("Flag changes, moves and deletions were applied to the messages that had not changed at the office %s "+
			"(updated: %d, moved to Trash: %d).", m.To, m.Refiled, m.Trashed)
	case FilingOlderVersion:
		reason = fmt.Sprintf("%s runs an older version of Posthouse.", m.To)
	case FilingRestored:
		reason = fmt.Sprintf("The office %s was restored or reverted.", m.From)
	case FilingRevoked:
		reason = fmt.Sprintf("The office %s had been revoked.", m.From)
	case FilingSuperseded:
		reason = "The failover was undone, or another one has followed."
	default:
		return ""
	}
	return " " + fmt.Sprintf("Flag changes, moves and deletions made at the office %s were discarded.", m.From) + " " + reason
}

// DescribeResult returns a summary of a finished move.
func (m *Move) DescribeResult() string {
	copied := fmt.Sprintf("%s, %s in %s", Pluralize(m.Messages, "message", "messages"), FormatSize(m.Bytes),
		max(m.Duration.Round(100*time.Millisecond), 100*time.Millisecond))
	switch {
	case m.IsAfterFailover && m.State == MoveDone:
		return fmt.Sprintf("The mailbox of %s at the office %s now has everything that was left at the office %s after the failover (copied %s).",
			m.User, m.To, m.From, copied) + m.describeFiling()
	case m.IsOldMail && m.State == MoveDone:
		return fmt.Sprintf("The old mail of %s was moved to %s and is in the folder %q (%s).", m.User, m.To, OldMailFolder(m.From), copied)
	case m.IsOldMail:
		return fmt.Sprintf("The old mail of %s is still at %s. %s", m.User, m.From, m.Error)
	}
	switch m.State {
	case MoveDone:
		result := fmt.Sprintf("%s is now hosted at %s (copied %s). The mailbox was read-only for %s.", m.User, m.To, copied,
			m.ReadOnlyDuration.Round(10*time.Millisecond))
		if m.OmittedDeleted > 0 {
			result += fmt.Sprintf(" %s can no longer be recovered, because %s runs an older version of Posthouse.",
				Pluralize(m.OmittedDeleted, "deleted message", "deleted messages"), m.To)
		}
		return result
	case MoveCanceled:
		return fmt.Sprintf("%s is still hosted at %s: the move to %s was canceled after copying %s.", m.User, m.From, m.To, copied)
	}
	return fmt.Sprintf("%s is still hosted at %s: the move to %s failed after copying %s. %s", m.User, m.From, m.To, copied, m.Error)
}
