// Package importreport classifies, totals and exports the results of a migration from another server, so that the admin console
// and the command line report the same. The imports themselves are in data/migration.
package importreport

import (
	"time"

	"posthouse/appliance/core/apitypes"
)

// Status is the outcome of a user's current or most recent import run.
type Status string

// The states of a user's import. The values appear in the exported CSV report.
const (
	// Running means that the import is queued or in progress.
	Running Status = "running"
	// Waiting means that the import is in progress, but is being throttled or is reconnecting.
	Waiting Status = "waiting"
	// Complete means that the import found data and ended without an error.
	Complete Status = "complete"
	// Empty means that the import found nothing. The user name may be wrong, because some servers
	// open an empty mailbox for any name.
	Empty Status = "empty"
	// Incomplete means that the import ended with an error.
	Incomplete Status = "incomplete"
	// Deletions means that unusually many imported items were deleted on the old server. An
	// administrator must decide whether to delete them in Posthouse too.
	Deletions Status = "deletions"
	// Stopped means that the import was canceled.
	Stopped Status = "stopped"
)

// StatusOf returns the Status that summarizes the state of a user's import.
func StatusOf(s apitypes.ImportState) Status {
	switch {
	case s.Running && s.IsWaiting:
		return Waiting
	case s.Running:
		return Running
	case s.Reason == apitypes.ImportCanceled:
		return Stopped
	case s.Reason == apitypes.ImportDeletions, s.PendingDeletions > 0 && s.Error == "":
		return Deletions
	case s.Error != "":
		return Incomplete
	case s.Messages+s.Existing+s.Moved+s.Deleted+s.Events+s.Tasks+s.Contacts+s.LeftOut+len(s.Skipped) == 0:
		return Empty
	}
	return Complete
}

// NeedsAttention reports whether an administrator should review an import with this status.
func (s Status) NeedsAttention() bool { return s == Empty || s == Incomplete || s == Deletions }

// Summary holds the totals of several users' most recent import runs.
type Summary struct {
	// Users is the number of users whose imports were added to the summary.
	Users int
	// Running is the number of users whose import is queued, in progress or waiting.
	Running int
	// Waiting is the number of users whose import is being throttled or is reconnecting. These users
	// are also counted in Running.
	Waiting int
	// Complete is the number of users whose import has the status Complete.
	Complete int
	// NeedAttention is the number of users whose import an administrator should review.
	NeedAttention int
	// Messages is the number of messages that the most recent runs added.
	Messages int
	// Existing is the number of messages that the most recent runs skipped because they were already
	// in the mailbox.
	Existing int
	// NextRun is the time of the earliest scheduled import, or zero if there is none.
	NextRun time.Time
	// HasNightly is true if at least one import repeats every night.
	HasNightly bool
}

// Add adds one user's import to the totals.
func (t *Summary) Add(s apitypes.ImportState) {
	t.Users++
	t.Messages += s.Messages
	t.Existing += s.Existing
	t.HasNightly = t.HasNightly || s.IsNightly
	if !s.NextRun.IsZero() && (t.NextRun.IsZero() || s.NextRun.Before(t.NextRun)) {
		t.NextRun = s.NextRun
	}
	switch status := StatusOf(s); {
	case status == Waiting:
		t.Waiting++
		t.Running++
	case status == Running:
		t.Running++
	case status == Complete:
		t.Complete++
	case status.NeedsAttention():
		t.NeedAttention++
	}
}

// Ended returns the number of users whose import has ended, with any outcome.
func (t Summary) Ended() int { return t.Users - t.Running }
