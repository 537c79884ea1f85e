// Package roombookings keeps the bookings of this office's rooms and equipment consistent with their organizers' calendars. It
// compares the two after a restore, failover or move, releases the bookings of deleted organizers, and books rooms for
// imported meetings. Package mailstore/calendars handles ordinary bookings, which arrive as invitations.
package roombookings

import (
	"context"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/task"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/references/binding"
	"posthouse/mailstore/calendars"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Mailboxes reports the state of this office's mailboxes.
type Mailboxes interface {
	// AwaitsRestore reports whether a local mailbox may be empty only because its backup has not been restored yet.
	AwaitsRestore(context.Context, mesh.MailboxID) bool
}

// Service maintains the bookings. It is safe for concurrent use.
type Service struct {
	h         part.Host
	mailboxes Mailboxes
	state     *domain.Machine
	comparer  *bookingComparer
}

// New returns a Service.
func New(h part.Host, mailboxes Mailboxes) *Service {
	p := &Service{h: h, mailboxes: mailboxes, state: h.Company.State()}
	p.comparer = &bookingComparer{Service: p, progress: map[mesh.MailboxID]*comparisonProgress{}}
	return p
}

// Part returns the calls and the background work. Its name puts its log entries with those of the calendars.
func (p *Service) Part() part.Part {
	return part.Part{
		Name: "calendars",
		Calls: []peer.Endpoint{
			migratedBookingCall.Handle(p.h.Offices, p.serveMigratedBooking),
			differencesCall.Handle(p.h.Offices, p.comparer.serveDifferences),
			comparisonCall.Handle(p.h.Offices, p.comparer.serveComparison),
		},
		Conditions: p.comparer.conditions,
		OnPeerUp:   func(mesh.NodeID) { p.comparer.notify() },
		OnChange: func(c domain.Change) {
			if c.Parts&(domain.Moves|domain.Nodes) != 0 {
				p.comparer.notify()
			} else if c.Parts&domain.Users != 0 {
				p.comparer.wake.Notify()
			}
		},
		Tasks: []task.Task{
			{Name: "comparison of room bookings", Wake: &p.comparer.wake, Step: p.comparer.step},
			{Name: "release of room bookings", Delay: releaseInterval, Step: task.Every(releaseInterval, p.releaseAbandonedBookings)},
		},
	}
}

// CompareSoon starts the comparisons that are due. It does not block.
func (p *Service) CompareSoon() { p.comparer.notify() }

func (p *Service) calendars() *calendars.Store { return p.h.Store.Calendars() }

// IsResource reports whether u is a room or equipment.
func IsResource(u *domain.User) bool {
	_, ok := accounts.RoomOf(u)
	return ok
}

// FindResource returns the room or equipment that an address stands for.
func FindResource(state *domain.Machine, address string) (*domain.User, bool) {
	u, ok := binding.FindOwner(state, address)
	return u, ok && IsResource(u)
}
