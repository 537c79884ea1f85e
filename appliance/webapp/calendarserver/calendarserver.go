// Package calendarserver makes users' calendars and address books available at whichever office they connect to. It connects the
// calendar store and its CalDAV and CardDAV server to the node, sends and receives invitations, and publishes free/busy
// information and shares to the other offices.
//
// The pages that it serves are in packages calendar, calendarfiles and scheduling.
package calendarserver

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
	"posthouse/appliance/mailflow/routing"
	"posthouse/appliance/users/autoconfig"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/calendar"
	"posthouse/appliance/webapp/calendarfiles"
	"posthouse/appliance/webapp/contacts/groups"
	"posthouse/appliance/webapp/outage"
	"posthouse/appliance/webapp/roombookings"
	"posthouse/appliance/webapp/scheduling"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/davd"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/rows"
	"posthouse/mailstore/rules"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

// Accounts notifies users.
type Accounts interface {
	// NotifyOfAccess tells a user that the calling administrator gave someone access to the user's data.
	NotifyOfAccess(ctx context.Context, address, subject, sentence string)
}

// Mailboxes reports the state of this office's mailboxes.
type Mailboxes interface {
	// AwaitTakeover blocks until the replica of a mailbox that has failed over to this office has become the live mailbox.
	AwaitTakeover(context.Context, mesh.MailboxID) error
	// AwaitsRestore reports whether a local mailbox may be empty only because its backup has not been restored yet.
	AwaitsRestore(context.Context, mesh.MailboxID) bool
}

// AddressTracker updates the email addresses stored in a mailbox's calendars when users are
// renamed, so that each address still reaches the same user; see references.Tracker.
type AddressTracker interface {
	// Note records the current owner of each address that is being stored in mailbox m, so that the
	// address can be updated if its owner is renamed. It does not block.
	Note(m mesh.MailboxID, addresses []string)
	// ChangesSince reports which addresses in an older copy of a mailbox's data, such as a backup, have
	// since been renamed or removed. The rows.Reader reads that copy.
	ChangesSince(rows.Reader, mesh.MailboxID) (part.AddressChanges, error)
	// Update replaces the outdated addresses stored in a mailbox with their owners' current ones.
	Update(context.Context, mesh.MailboxID) error
}

// Mailer sends the messages that this office generates.
type Mailer interface {
	// Submit accepts a message for delivery. It returns a *transport.Fault if the recipient is rejected.
	Submit(ctx context.Context, env *transport.Envelope, to transport.Recipient, text []byte) error
}

// Settings holds the local users' preferences for invitations.
type Settings interface {
	// Rules returns their store, which is nil until the node has opened its storage.
	Rules() *rules.Store
}

// Networks classifies clients by their addresses.
type Networks interface {
	// IsNamedInternal reports whether a client may read free/busy times without a sign-in or a secret.
	IsNamedInternal(netip.Addr) bool
}

// Autoconfig describes the servers.
type Autoconfig interface {
	// OwnServers returns the server settings for a user's clients.
	OwnServers(address string) autoconfig.Servers
}

// Deps holds what a Service needs from other features.
type Deps struct {
	Accounts   Accounts
	Mailboxes  Mailboxes
	Addresses  AddressTracker
	Mailer     Mailer
	Settings   Settings
	Networks   Networks
	Autoconfig Autoconfig
	Portal     *portal.Portal
	Rooms      *roombookings.Service
	Outage     *outage.Service
	// RemovedEvents returns a test for the events whose invitation an administrator has removed; see removal.Service.
	RemovedEvents func(mesh.MailboxID) (func(data []byte) bool, error)
	// ConvertWinmail is as in calendars.Deps.
	ConvertWinmail func([]byte, *mime.Envelope) (*ical.Component, error)
	// MessagePath returns the URL path that opens a message received at the given time.
	MessagePath func(*mime.Envelope, time.Time) string
	// Transfers is as in calendars.Deps, but transferring a meeting requires it.
	Transfers calendars.Transfers
	// IsHeld is as in calendars.Deps.
	IsHeld func(mesh.MailboxID) bool
	// CalendarLog and PlannerLog are the loggers of the calendar pages and the scheduling pages.
	CalendarLog, PlannerLog *slog.Logger
}

// Service manages the calendars and address books of this office's users. It is safe for concurrent use.
type Service struct {
	h             part.Host
	d             Deps
	state         *domain.Machine
	pages         *scheduling.Planner
	files         *calendarfiles.Service
	calendarPages *calendar.Pages // the calendar in a browser
	contactGroups *groups.Service

	// These are set once the Part is registered.
	calendars *calendars.Store
	dav       *davd.Server

	writing chan struct{} // holds a token for each calendar that is being rendered for a public link
	members *members

	republish task.Signal                  // wakes publish
	resumed   map[mesh.MailboxID]bool      // local mailboxes whose pending replies publish has applied
	departed  map[mesh.MailboxID]time.Time // when publish first saw a published mailbox at another home
	published domain.Revision              // of the last run of publish
	mu        sync.Mutex                   // also serializes the changes of refusedClients
	changed   map[mesh.MailboxID]bool      // mailboxes whose published free/busy information is outdated
}

// New returns a Service. It fails only if a template is invalid.
func New(h part.Host, d Deps) (*Service, error) {
	p := &Service{h: h, d: d, state: h.Company.State(), writing: make(chan struct{}, maxLinkRenders),
		changed: map[mesh.MailboxID]bool{}, resumed: map[mesh.MailboxID]bool{}, departed: map[mesh.MailboxID]time.Time{}}
	p.members = &members{Service: p}
	var err error
	p.pages, err = scheduling.New(scheduling.Deps{
		TimeZone: h.Company.TimeZone, Now: h.Now, Log: d.PlannerLog, Invitees: p.invitable,
		Availability: p.Availability,
		UnreachableHome: func(who portal.User) string { // a user of another office is served here only then
			if who.Home == p.h.Offices.Self() {
				return ""
			}
			return p.state.OfficeName(who.Home)
		},
	})
	if err != nil {
		return nil, err
	}
	h.Log = d.CalendarLog
	p.files, err = calendarfiles.New(h, calendarfiles.Deps{Calendars: p.readableCalendars, TaskLists: p.taskLists,
		NoteLists: p.noteLists, ServeDAV: p.serveDAV})
	if err != nil {
		return nil, err
	}
	p.contactGroups = p.newContactGroups()
	p.calendarPages, err = p.newCalendarPages()
	return p, err
}

// Calendars returns the calendar store for local users. It is nil until the node has opened its storage.
func (p *Service) Calendars() *calendars.Store { return p.calendars }

func (p *Service) isCompanyHost(name string) bool { return routing.IsCompanyHost(p.state, name) }
