// Package removal removes a message, such as phishing, from all mailboxes at an administrator's order, and keeps it from
// returning. It also stores the users' reports of phishing. Removed messages stay among the store's recoverable ones; the
// packages that show those or a replica to users ask Service what to hide. See DESIGN.md.
package removal

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
	"posthouse/appliance/mailflow/tracking"
	"posthouse/mailstore"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

const day = 24 * time.Hour

// Declared lists what the package stores.
var Declared = setting.Declare(orderKey, revisionKey, sharedKey, receiptRows, progressPieces, reportPieces)

// Deps holds what a Service needs from other features.
type Deps struct {
	// PrepareMailbox makes a mailbox ready for use at this office. It returns false if this office does not host it.
	PrepareMailbox func(context.Context, mesh.MailboxID) (bool, error)
	History        *tracking.History
}

// Service orders removals and carries them out at this office. It is safe for concurrent use.
type Service struct {
	h part.Host
	d Deps

	wake, wakeExaminer task.Signal
	hasOrders          atomic.Bool
	queueCheckedFor    atomic.Pointer[decodedOrders] // nil if the queue must be read again
	decoded            atomic.Pointer[decodedOrders]
	hasRun             bool           // only applyOrders uses it
	held               map[string]int // queued messages by order ID; only applyOrders uses it

	withheld    sync.Map // the time of each withheldLeg's last deferral
	wakeRetrier task.Signal

	mu sync.Mutex
	// applied is true for the orders, by order.key, that a hosted mailbox needs no more work for.
	applied    map[mesh.MailboxID]map[string]bool
	unexamined []mailstore.Stored
	replicas   map[mesh.MailboxID]hiddenInReplica
}

// New returns a Service. It does not use the store yet.
func New(h part.Host, d Deps) *Service {
	return &Service{h: h, d: d, applied: map[mesh.MailboxID]map[string]bool{}, replicas: map[mesh.MailboxID]hiddenInReplica{}}
}

// Part returns the operations, hooks and tasks. Its delivery hook must precede all that act on a message.
func (s *Service) Part() part.Part {
	return part.Part{
		Name: "removal",
		Ops: []api.Route{
			api.PreviewRemoval.Handle(s.preview),
			api.RemoveMessages.HandleWithConfirmation(s.confirmRemoval, s.remove),
			api.MessageRemovals.Handle(s.list),
			api.UndoRemoval.HandleWithConfirmation(s.confirmUndo, s.undo),
		},
		Calls:         []peer.Endpoint{searchCall.Handle(s.h.Offices, s.serveSearch)},
		RegisterData:  func() { s.h.Store.Mail().OnStored(s.noteStored) },
		OnArrival:     s.intercept,
		SeesOldMail:   true,
		OnTakeover:    s.cleanReplica,
		MailboxRows:   func(m mesh.MailboxID) []string { return []string{receiptRows.Key(m)} },
		HandoverRules: []part.HandoverRule{{Prefix: receiptRows.Key, Apply: acceptReceipt}},
		Securing:      part.NothingToSecure("only administrators order removals, and a report changes no mail"),
		OnChange: func(c domain.Change) {
			if c.Parts&(domain.Values|domain.Users) != 0 {
				s.wake.Notify()
			}
		},
		Tasks: []task.Task{
			{Name: "message removal", Wake: &s.wake, Step: s.applyOrders},
			{Name: "check for removed messages", Wake: &s.wakeExaminer, Step: s.examineStored},
			{Name: "retry of withheld mail", Wake: &s.wakeRetrier, Step: s.retryWithheld},
			{Name: "cleanup of removals", Delay: time.Hour, Step: task.Every(day, s.cleanUp)},
			{Name: "expiry of removals", AtMaster: true, Delay: time.Hour, Step: task.Every(day, s.expireOrders)},
		},
	}
}

// hostedUsers includes shared mailboxes, mailing lists and rooms.
func (s *Service) hostedUsers() (hosted []*domain.User) {
	for _, u := range s.h.Company.State().Users() {
		if u.Home == s.h.Offices.Self() {
			hosted = append(hosted, u)
		}
	}
	return hosted
}

// addressOf returns the current address of a mailbox, or its ID if the user is unknown.
func (s *Service) addressOf(m mesh.MailboxID) string {
	if u, ok := s.h.Company.State().UserByMailbox(m); ok {
		return u.Address
	}
	return m.String()
}
