// Package legalhold keeps everything in the mailboxes that are on legal hold. Each home copies them into its archive at once and
// then every night, and nothing in the archive expires while a hold exists. Package mailflow/archiving searches and exports
// the copies. Nothing that a user or a lower administrator sees may depend on a hold; see DESIGN.md.
package legalhold

import (
	"context"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport/archive"
)

// maxPieces leaves room for about 500 holds without notes.
const maxPieces = 16

// holdsKey holds the legal holds, as JSON.
var holdsKey = setting.Key[[]hold]{Name: "archive.list.", Codec: setting.JSON[[]hold](), Pieces: setting.Numbered(maxPieces),
	Label: setting.Label{Name: "legal holds", IsSecondary: true, IsConfidential: true}}

// Declared lists what the package stores.
var Declared = setting.Declare(holdsKey, sinceRow)

type hold struct {
	Mailbox mesh.MailboxID `json:"mailbox"`
	Address string         `json:"address"` // the last one known, for when the company has forgotten the user
	Since   int64          `json:"since"`   // Unix seconds
	Note    string         `json:"note,omitempty"`
}

// Archive is the company's archive. archiving.Archives documents the methods.
type Archive interface {
	FindUser(name string) (*domain.User, bool)
	HasAllMail() bool
	RetentionDays() int
	PauseExpiry(changes map[string]string) error
	ResumeExpiry(changes map[string]string)
	PreviewExpiry(context.Context) (apitypes.ArchiveExpiry, []string, error)
	AddHeld([]*archive.Record) error
	EachHeld(ctx context.Context, since time.Time, others []mesh.NodeID, visit func(mesh.NodeID, *archive.Record)) error
}

// Deps holds the dependencies of a Service.
type Deps struct {
	Archive Archive
	// RecordAudit adds an entry to the audit log that lower administrators do not see.
	RecordAudit func(ctx context.Context, text string) error
	// AwaitTakeover is hosted.Mailboxes.AwaitTakeover.
	AwaitTakeover func(context.Context, mesh.MailboxID) error
	// AwaitsRestore creates a local user's mailbox, and reports whether it may be empty only until a backup is restored.
	AwaitsRestore func(context.Context, mesh.MailboxID) bool
}

// Service administers the holds, and copies this office's held mailboxes. It is safe for concurrent use.
type Service struct {
	h     part.Host
	d     Deps
	state *domain.Machine

	wake, usersChanged task.Signal

	mu       sync.Mutex
	revision domain.Revision // of the settings from which holds was decoded
	holds    []hold
	local    map[mesh.MailboxID]*progress
	// requests counts the calls of CopyNow.
	requests int
}

// New returns a Service. It starts no background work.
func New(h part.Host, d Deps) *Service {
	return &Service{h: h, d: d, state: h.Company.State(), local: map[mesh.MailboxID]*progress{}}
}

// Part returns the operations and the tasks. The tasks' names are neutral, because a failing task raises an alert.
func (s *Service) Part() part.Part {
	return part.Part{
		Name: "legal holds",
		Ops: []api.Route{
			api.Holds.Handle(s.List), api.OfficeHolds.Handle(s.listHere),
			api.AddHold.HandleWithConfirmation(s.confirmAdd, api.NoResult(s.add)),
			api.EndHold.HandleWithConfirmation(s.confirmEnd, api.NoResult(s.end)),
		},
		OnChange: func(c domain.Change) {
			if c.Parts&(domain.Values|domain.Users|domain.Homes) != 0 {
				s.wake.Notify()
				s.usersChanged.Notify()
			}
		},
		RemovalBlocker: s.leaving,
		Tasks: []task.Task{
			{Name: "archive upkeep", Wake: &s.wake, Step: s.copyDue},
			{Name: "archive addresses", AtMaster: true, Wake: &s.usersChanged, Step: task.Every(24*time.Hour, s.followRenames)},
		},
	}
}

// all returns the holds. The caller must not modify them.
func (s *Service) all() []hold {
	revision := s.state.LastChange(domain.Values)
	s.mu.Lock()
	defer s.mu.Unlock()
	if revision != s.revision {
		s.holds = holdsKey.Get(s.state)
		s.revision = revision
	}
	return s.holds
}

func (s *Service) holdOf(m mesh.MailboxID) (hold, bool) {
	for _, h := range s.all() {
		if h.Mailbox == m {
			return h, true
		}
	}
	return hold{}, false
}

// IsHeld reports whether a mailbox is on legal hold.
func (s *Service) IsHeld(m mesh.MailboxID) bool {
	_, isHeld := s.holdOf(m)
	return isHeld
}

// Users returns the address of each held mailbox.
func (s *Service) Users() map[mesh.MailboxID]string {
	users := map[mesh.MailboxID]string{}
	for _, h := range s.all() {
		users[h.Mailbox] = s.addressOf(h)
	}
	return users
}

func (s *Service) addressOf(h hold) string {
	if u, ok := s.state.UserByMailbox(h.Mailbox); ok {
		return u.Address
	}
	return h.Address
}

// followRenames stores the users' current addresses, by which their holds are found after they are deleted.
func (s *Service) followRenames(ctx context.Context) error {
	isStale := func(h hold) bool { return h.Address != s.addressOf(h) }
	if !slices.ContainsFunc(s.all(), isStale) {
		return nil
	}

	ctx = apitypes.WithActor(ctx, apitypes.Actor{Name: domain.SystemActor(s.h.Offices.Name()), Role: apitypes.CompanyAdmin})
	return holdsKey.Update(ctx, s.h.Company, func(holds *[]hold) error {
		for i, h := range *holds {
			(*holds)[i].Address = s.addressOf(h)
		}
		return nil
	})
}
