// Package retention deletes messages that have been in Trash or Junk for longer than a rule of the company,
// a domain or a user allows. The rules are domain state, and each office applies them to its own mailboxes
// every night. Every doubt resolves toward keeping mail; see DESIGN.md.
package retention

import (
	"context"
	"fmt"
	"sync"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/takeover"
	"posthouse/appliance/core/task"
	"posthouse/mailstore/access"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// ledgerRows are the dates since which messages have been in Trash and Junk, by UID. A backup's UIDs mean other messages.
var ledgerRows = setting.MailboxRow{Name: "retention/", IsNotRestored: true}

// Deps holds the dependencies of a Service.
type Deps struct {
	// Open opens a mailbox hosted at this office, after completing any pending move or failover.
	Open func(context.Context, mesh.MailboxID) (*access.Mailbox, error)
	// IsDiskFull reports whether the disk is so full that deleted messages would be erased at once
	// instead of staying recoverable.
	IsDiskFull func() bool
	// HasNightlyImport reports whether a user's mail is still imported from the old mail server every
	// night.
	HasNightlyImport func(*domain.User) bool
}

// Service administers the retention rules and applies them. It is safe for concurrent use.
type Service struct {
	h       part.Host
	d       Deps
	started time.Time   // the origin of uptime
	changed task.Signal // wakes run, which then looks at all mailboxes

	seen         domain.Revision // of the last successful followRules
	usersChanged task.Signal     // wakes run, which then looks only at the changed users

	mu sync.Mutex
	// saved has the ledgers that this process has saved, so that their age is known without the wall clock.
	saved map[mesh.MailboxID]saving
	// tracked has the policy for which each local mailbox's ledger is up to date.
	tracked map[mesh.MailboxID]policy
}

// New returns a Service. It starts no background work.
func New(h part.Host, d Deps) *Service {
	return &Service{h: h, d: d, started: time.Now(), saved: map[mesh.MailboxID]saving{}, tracked: map[mesh.MailboxID]policy{}}
}

// RowPrefix returns the key prefix of a mailbox's retention records, which track how long its messages
// have been in Trash and Junk.
func RowPrefix(m mesh.MailboxID) string { return ledgerRows.Key(m) }

// Part returns the operations, hooks and nightly work to register with the node.
func (s *Service) Part() part.Part {
	return part.Part{
		Name:     "retention",
		Securing: part.NothingToSecure("only administrators change it"),
		Ops: []api.Route{
			api.Retention.Handle(s.list), api.OfficeRetentionRun.Handle(s.lastRun),
			api.PreviewRetention.Handle(s.preview), api.OfficeRetentionEstimate.Handle(s.estimate),
			api.ChangeRetention.HandleWithConfirmation(s.confirm, s.change),
		},
		MailboxRows: func(m mesh.MailboxID) []string { return []string{RowPrefix(m)} },
		// A replica's ledger may be ahead of its mail, so the messages' ages start again.
		OnTakeover: func(ctx context.Context, m mesh.MailboxID, _ *takeover.Record) error { return s.deleteLedger(ctx, m) },
		OnChange: func(c domain.Change) {
			if c.Parts&(domain.Values|domain.Domains) != 0 {
				s.changed.Notify()
			} else if c.Parts&domain.Users != 0 {
				s.usersChanged.Notify()
			}
		},
		Run: []func(context.Context) error{s.run},
	}
}

// OnFolderRenamed notifies the service that a folder in the mailbox was renamed. If the folder was
// moved out of Trash, the time that it spent there no longer counts toward deletion. Call it after
// every rename whose destination is outside Trash. It does not block.
func (s *Service) OnFolderRenamed(m mesh.MailboxID) {
	s.mu.Lock()
	delete(s.tracked, m)
	s.mu.Unlock()
	s.changed.Notify()
}

// Days returns the number of days after which messages in a user's Trash and Junk are deleted. A
// result of 0 means that they are kept.
func (s *Service) Days(u *domain.User) (trashDays, junkDays int) {
	p := s.policyOf(readRules(s.h.Company.State()), u)
	return p.terms[trash].days, p.terms[junk].days
}

// localUsers returns the users whom the domain state assigns to this office. The store also has replicas.
func (s *Service) localUsers() (users []*domain.User) {
	for _, u := range s.h.Company.State().Users() {
		if u.Home == s.h.Offices.Self() && u.Deleted == 0 {
			users = append(users, u)
		}
	}
	return users
}

// open opens a mailbox and lists its folders.
func (s *Service) open(ctx context.Context, m mesh.MailboxID) (*access.Mailbox, []access.Folder, error) {
	mail, err := s.d.Open(ctx, m)
	if err != nil {
		return nil, nil, fmt.Errorf("open mailbox: %w", err)
	}
	folders, err := mail.Folders(ctx)
	return mail, folders, err
}
