package apitypes

import (
	"slices"
	"time"
)

// LossCause is what happened to an office: "line" (its connection is cut), "dead" (its machine or disk is
// destroyed) or "stolen".
type LossCause string

// The causes of a loss.
const (
	LineCut       LossCause = "line"
	MachineDead   LossCause = "dead"
	MachineStolen LossCause = "stolen"
)

// RecoveryRequest describes a lost office and how it is to continue.
type RecoveryRequest struct {
	Office string    `json:"office"` // name of the lost office
	Cause  LossCause `json:"cause"`  // what happened to it
	// NewMachine is the name under which a new machine joins to continue the office, usually the same as Office.
	// If it is omitted, the users continue at other offices.
	NewMachine string `json:"new_machine,omitempty"`
	// To is the master candidate that hosts the mailboxes without a replica if there is no new machine. The default
	// is the office that handles the request.
	To string `json:"to,omitempty"`
	// Key is the backup key. Without it, the recovery stops before it restores a backup.
	Key string `json:"key,omitempty"`
	// From is a folder with the lost office's backup, for a disk that is not mounted at the company's backup path. It is read
	// at the office that receives the mailboxes or, if that is branch-only, at the office that handles the request.
	From string `json:"from,omitempty"`
	// Promote allows the office that handles the request to make itself master if no master can be elected. Set it if the
	// plan reports "needs_promotion".
	Promote bool `json:"promote,omitempty"`
	// Bucket holds the access key and the secret key of the company's bucket, if the plan reports "needs_bucket_access".
	Bucket *BucketAccess `json:"bucket,omitempty"`
	// NewKeys replaces the company's keys that only the lost machine had, instead of taking them from its backup.
	NewKeys bool `json:"new_keys,omitempty"`
	// AsOf restores the newest restore point on or before a day, such as 2026-12-18, instead of the latest backup. Mailboxes
	// that continue from a replica also get back the mail that was deleted since then.
	AsOf string `json:"as_of,omitempty"`
	// Before is like AsOf, but reads a versioned bucket as it was before this time.
	Before time.Time `json:"before,omitzero"`
}

// IsEarlier reports whether the request can select another backup than the latest one.
func (r RecoveryRequest) IsEarlier() bool { return r.AsOf != "" || !r.Before.IsZero() }

// Recovery is the plan, the progress or the result of recovering an office. All texts are in English.
type Recovery struct {
	Progress
	// Office is the name of the lost office. It is empty if no recovery has run.
	Office string `json:"office"`
	// IsRehearsal is true for a plan that assumes the loss of an office that is running.
	IsRehearsal bool `json:"rehearsal,omitempty"`
	// IsBack is true if the office is running again, after a cut line or a restore, and only needs its users or the newer mail
	// in its replicas or its backup back. The cause in the request then makes no difference, unless it is a theft.
	IsBack bool `json:"back,omitempty"`
	// Mailboxes lists the office's users, shared mailboxes and rooms, sorted by address.
	Mailboxes []MailboxRecovery `json:"mailboxes"`
	// Steps lists the work that was left when the plan was made, in order.
	Steps []string `json:"steps"`
	// StepsDone is the number of those steps that are complete.
	StepsDone int `json:"steps_done"`
	// Warnings says what will be missing, and what else to consider before the recovery.
	Warnings []string `json:"warnings,omitempty"`
	// NeedsKey is true if a step restores a backup.
	NeedsKey bool `json:"needs_key,omitempty"`
	// NeedsPromotion is true if the responding office must become master first.
	NeedsPromotion bool `json:"needs_promotion,omitempty"`
	// IsTakeover is true at a branch-only office. The plan then only makes it the master; repeat the request for the rest.
	IsTakeover bool `json:"takeover,omitempty"`
	// NeedsBucketAccess is true if the backup is in a bucket whose credentials only the lost machine had.
	NeedsBucketAccess bool `json:"needs_bucket_access,omitempty"`
	// JoinCommand is the command to run on the new machine. It is set while the recovery waits for that machine.
	JoinCommand string `json:"join_command,omitempty"`
	// NextSteps tells the administrator what to do after the recovery, such as the changes to the DNS.
	NextSteps []string `json:"next_steps,omitempty"`
	// Checks holds the final checks of sign-in, signing, certificates and backups, after a machine was lost.
	Checks []Finding `json:"checks,omitempty"`
	// Records lists the DNS records of new DKIM keys that are not in use yet.
	Records []DNSRecord `json:"records,omitempty"`
}

// HasFailedChecks reports whether one of Checks has failed.
func (r Recovery) HasFailedChecks() bool {
	return slices.ContainsFunc(r.Checks, func(f Finding) bool { return !f.OK })
}

// MailSource is the copy from which a mailbox continues: "replica", "backup", "replica+backup" (the backup is the newer of
// the two), "none" (no copy was found), "original" (it stays at an office whose line is cut) or "live" (it already works
// at a running office).
type MailSource string

// The sources of a mailbox.
const (
	FromReplica  MailSource = "replica"
	FromBackup   MailSource = "backup"
	FromBoth     MailSource = "replica+backup"
	FromNothing  MailSource = "none"
	FromOriginal MailSource = "original"
	FromLive     MailSource = "live"
)

// MailboxRecovery says how one mailbox is recovered.
type MailboxRecovery struct {
	Address string     `json:"address"` // address of the user, shared mailbox or room
	To      string     `json:"to"`      // name of the office where it continues
	Source  MailSource `json:"source"`  // the copy from which it continues
	// AsOf is the time up to which that copy has every change. It is omitted if it is unknown or there is no copy.
	AsOf time.Time `json:"as_of,omitzero"`
	// Messages is the number of messages in the mailbox after the recovery. It is omitted from a plan, and if the
	// mailbox's office does not respond.
	Messages *int64 `json:"messages,omitempty"`
}

// PromoteRequest forces the receiving office to become master. It is for emergencies in which no
// master can be elected because a majority of the voting offices will never be available again.
type PromoteRequest struct {
	// Confirm must be true for the promotion to take place. Otherwise the response only describes
	// what may be lost.
	Confirm bool `json:"confirm"`
	// Revoke names the offices that lose their access to the company as part of the promotion, for example
	// because their machines were stolen.
	Revoke []string `json:"revoke,omitempty"`
	// Forget names the offices to remove from the company because they will never return, for example
	// because their machines were destroyed. If an office's key may be compromised, use Revoke instead.
	Forget []string `json:"forget,omitempty"`
	// DiscardsNewer allows the promotion of a restored or reverted office although another master candidate, or its
	// backup, has newer users and settings. Set it if those are unusable or may be forged.
	DiscardsNewer bool `json:"discard_newer,omitempty"`
}

// PromoteResult describes a manual promotion that was carried out or previewed.
type PromoteResult struct {
	// Done is true if the office was promoted, and false for a preview.
	Done bool `json:"done"`
	// Generation is the company's generation number after this promotion. Each manual promotion increases
	// it.
	Generation uint64 `json:"generation"`
	// Term is the number of the master's election term after the promotion. It increases with each
	// election of a master, and is 0 for a preview.
	Term           uint64   `json:"term"`
	PossibleLosses []string `json:"may_lose"` // descriptions in English of what may be lost
}

// DiscardedChange is a saved change to the company configuration, such as an added user, that was
// later lost. This can happen when an office that never received the change is manually promoted to
// master.
type DiscardedChange struct {
	// Index is the position that the change had in the log of configuration changes.
	Index uint64 `json:"index"`
	// Time is when the change was made.
	Time time.Time `json:"time"`
	// Actor is the administrator or component that made the change.
	Actor string `json:"actor"`
	// Description describes the change in English.
	Description string `json:"what"`
	// Lines describes the change in English without internal names.
	Lines []string `json:"lines,omitempty"`
	// ReportedBy names the branch-only office that claims the change. It is empty if the responding office has discarded it.
	ReportedBy string `json:"reported_by,omitempty"`
}

// BranchReport is what a branch-only office had that a manually promoted master lacked, besides its DiscardedChanges.
// The promoted office also has one for each master candidate that knew of discarded revocations.
type BranchReport struct {
	// Office is the name of the reporting office.
	Office string `json:"office"`
	// IsAwaited is true if the office has not reported yet. Until it has, mail for unknown addresses is deferred.
	IsAwaited bool `json:"awaited,omitempty"`
	// NewUsers holds the addresses of the office's users who do not exist until an administrator keeps them.
	NewUsers []string `json:"new_users,omitempty"`
	// Blocked holds the addresses of the users who were disabled because the office reports that their access was withdrawn.
	Blocked []string `json:"blocked,omitempty"`
	// Revived describes in English the credentials and rights that discarded changes had revoked, and that are valid again.
	Revived []string `json:"revived,omitempty"`
}

// Describe returns sentences for display that say what the discarded change did.
func (c DiscardedChange) Describe() []string {
	if len(c.Lines) > 0 {
		return c.Lines
	}
	return []string{c.Description}
}
