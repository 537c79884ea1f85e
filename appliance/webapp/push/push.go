// Package push notifies users' phones and computers of new mail and upcoming meetings, even when no
// page is open. It implements Web Push (RFC 8030) with message encryption (RFC 8291) and VAPID
// signatures made with the company's key (RFC 8292).
//
// The user's home office detects new mail and upcoming meetings (mail.go, reminders.go) and queues
// notifications in memory until they are sent. Sent reminders are recorded in the mailbox (sent.go),
// so a restart neither repeats nor loses one. The key is stored as a secret setting, which only master
// candidates can read, so they send all notifications (sender.go), including those of other offices
// (offices.go). Delivery is best effort; mail delivery never depends on it.
//
// Devices and preferences are stored as user attributes (devices.go), so they still apply after a
// mailbox moves.
package push

import (
	"context"
	"net/http"
	"sync"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/task"
	"posthouse/appliance/core/webproxy"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
	"posthouse/freebusy"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Calendars reads the calendars of local users; see calendars.Store.
type Calendars interface {
	// Revision returns a value that changes whenever a mailbox's calendars do.
	Revision(mesh.MailboxID) (string, error)
	// Reminders calls the function for each reminder in a mailbox's own calendars that is due in the interval.
	Reminders(mesh.MailboxID, freebusy.Interval, func(calendars.Reminder)) error
}

// Deps holds what Push needs from other features.
type Deps struct {
	// Portal serves the pages to signed-in users at their home office.
	Portal *portal.Portal
	// Calendars returns the calendars of this office's users. It is not called before the node has started.
	Calendars func() Calendars
	// Language returns the code of a local user's chosen language, or "" if the device's language applies.
	Language func(mesh.MailboxID) (string, error)
	// Display, if not nil, returns a local user's formats.
	Display func(mesh.MailboxID) (formats i18n.Formats, theme string)
	// MessagePath returns the URL path that opens a message received at the given time.
	MessagePath func(*mime.Envelope, time.Time) string
	// MeetingPath returns the URL path that shows a meeting starting at the given time.
	MeetingPath func(start time.Time) string
	// TaskPath returns the URL path that opens an object of a task list.
	TaskPath func(list, name string) string
}

// Push sends notifications to the users of an office. It is safe for concurrent use.
type Push struct {
	h         part.Host
	d         Deps
	transport http.RoundTripper // for push services, whose URLs come from browsers; see package safehttp
	state     *domain.Machine
	pages     layout.Templates
	limiter   changeLimiter
	tokens    tokenCache
	sending   sync.Map // the row keys of the reminders that are being sent

	queued       task.Signal              // signals that a notification is queued
	usersChanged task.Signal              // signals that users or their devices have changed
	plans        map[mesh.MailboxID]*plan // used only by remind

	mu        sync.Mutex
	waiting   map[string]*notification // by device and topic
	lastSent  map[string]time.Time     // when the last one was sent, by device and topic
	summaries map[mesh.ID]mailSummary  // recent mail, by user
}

// New creates the push notification service. It starts no background work; see Part.
func New(h part.Host, d Deps) (*Push, error) {
	ps, err := layout.New(pages, nil)
	return &Push{h: h, d: d, transport: webproxy.PublicTransport(h), state: h.Company.State(), pages: ps,
		waiting: map[string]*notification{}, lastSent: map[string]time.Time{}, summaries: map[mesh.ID]mailSummary{}}, err
}

// Part returns the push notification pages and hooks, for registration with the node. Register it
// after the users' mail rules. The rules then run first, and a message that they move, forward or
// mark as spam causes no notification.
func (p *Push) Part() part.Part {
	handlers := p.d.Portal.RequireSessions(map[string]portal.Page{
		"GET " + Path: p.show, "POST " + Path + "/on": p.switchOn, "POST " + Path + "/remove": p.remove,
		"POST " + Path + "/choose": p.choose, "POST " + Path + "/test": p.test,
	})
	handlers["GET /push/"] = files()
	return part.Part{
		Name:           "push",
		Securing:       part.NothingToSecure("accounts.LockOut removes the devices"),
		PublicHandlers: handlers,
		Calls: []peer.Endpoint{changeCall.Handle(p.h.Offices, p.serveChange),
			peer.Guard(p.h.Offices, "POST "+sendPath, peer.ForUser, http.HandlerFunc(p.serveSend))},
		MailboxRows: func(m mesh.MailboxID) []string { return []string{sentPrefix(m)} },
		References:  p.references(),
		OnArrival:   p.arrived,
		OnChange: func(c domain.Change) {
			if c.Parts&(domain.Users|domain.Homes) != 0 {
				p.usersChanged.Notify()
			}
		},
		Run:   []func(context.Context) error{p.sendQueued},
		Tasks: []task.Task{{Name: "reminder notifications", Wake: &p.usersChanged, Step: p.remind}},
	}
}
