// Package references knows what points at a user, an address or an office: forwarding, rules,
// send-as rights, shares, meetings and the like. Each part declares its own references (see
// part.References); this package asks the parts at all offices and combines their answers
// (query.go), removes and transfers references (change.go), and keeps stored addresses pointing at
// the same user after a rename or deletion (tracker.go).
package references

import (
	"context"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/part"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Accounts finds users. Package accounts implements it.
type Accounts interface {
	// ResolveName returns the address of the user or group with the given address or unique name.
	ResolveName(name string) (string, error)
	// CanTakeOver reports whether a user can take over a departing colleague's responsibilities.
	// That requires a person who can sign in.
	CanTakeOver(*domain.User) bool
}

// Deps holds the dependencies of a Service.
type Deps struct {
	Accounts Accounts
	// Parts returns all features that are registered with the node. Each can report and rewrite the
	// addresses that it stores.
	Parts func() []part.Part
	// IsForwardingBlocked reports whether the company forbids forwarding to an address.
	IsForwardingBlocked func(address string) bool
	// SignTransfer returns this office's order to transfer a meeting, given the IDs of its reference and of the two users.
	SignTransfer func(meeting, from, to string) (string, error)
	// NeedsOrders reports whether offices require such orders.
	NeedsOrders func() bool
}

// Service lists and changes the settings that point at a user, address or office, such as
// forwarding, rules and shares. It is safe for concurrent use.
type Service struct {
	h       part.Host
	d       Deps
	tracker *Tracker
	index   index
}

// New returns the Service of a node. It starts no background work.
func New(h part.Host, d Deps) *Service {
	return &Service{h: h, d: d, tracker: &Tracker{h: h, d: d, log: h.Log, boxes: map[mesh.MailboxID]*tracked{}}}
}

// Tracker returns the Tracker that keeps the addresses stored in this office's mailboxes up to date.
func (s *Service) Tracker() *Tracker { return s.tracker }

// Invalidate discards the cached references of mailbox m, that is, its settings that point at users
// (see part.References.InMailbox). Call it after changing such a setting that is not kept in the
// key-value store. It does not block.
func (s *Service) Invalidate(m mesh.MailboxID) { s.index.invalidate(m) }

// Part returns the operations and hooks to register with the node. One hook updates a mailbox's stored addresses
// when mail arrives, so register this Part before any that use them during delivery.
func (s *Service) Part() part.Part {
	return part.Part{
		Name:     "references",
		Securing: part.NothingToSecure("it only follows the addresses that other parts store"),
		Ops: []api.Route{
			api.References.Handle(s.List), api.OfficeReferences.Handle(s.listLocal),
			api.RemoveReference.HandleWithConfirmation(s.confirmRemove, api.NoResult(s.remove)),
			api.TransferReference.Handle(api.NoResult(s.transfer)), api.HandOver.Handle(s.handOver),
		},
		MailboxRows: func(m mesh.MailboxID) []string { return []string{rowPrefix(m)} },
		RegisterData: func() {
			for _, prefix := range []string{"rules/", "cal/"} {
				s.h.Store.Rows().Watch(prefix, func(key string, _ []byte) {
					id, _, _ := strings.Cut(key[len(prefix):], "/")
					if m, err := mesh.ParseID(id); err == nil {
						s.index.invalidate(mesh.MailboxID(m))
						if strings.HasSuffix(key, "/addresses") && key == rowKey(mesh.MailboxID(m)) {
							s.tracker.markBound(mesh.MailboxID(m))
						}
					}
				})
			}
		},
		OnArrival: func(ctx context.Context, a *part.Arrival) error { return s.tracker.Update(ctx, a.Recipient.Mailbox) },
		OnChange: func(c domain.Change) {
			if c.Parts&(domain.Users|domain.Groups|domain.Aliases|domain.Domains) != 0 {
				s.tracker.wake.Notify()
			}
		},
		Run: []func(context.Context) error{s.tracker.run},
	}
}
