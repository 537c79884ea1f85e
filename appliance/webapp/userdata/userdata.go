// Package userdata makes users' own data and settings available at whichever office they connect
// to: calendars, contacts and rooms (calendars.go), free/busy information (busytimes.go), meetings
// (meetings.go), mail rules (mail.go) and web sign-in (portal.go).
//
// The pages themselves are in packages scheduling, calendar and preferences; the mail pages are in
// package webmail.
package userdata

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/autoconfig"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/calendar"
	"posthouse/appliance/webapp/calendarfiles"
	"posthouse/appliance/webapp/contacts/groups"
	"posthouse/appliance/webapp/preferences"
	"posthouse/appliance/webapp/rulejob"
	"posthouse/appliance/webapp/scheduling"
	"posthouse/appliance/webapp/signatures"
	"posthouse/mailstore/access"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/davd"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/rows"
	"posthouse/mailstore/rules"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

// Accounts reads and changes user accounts.
type Accounts interface {
	// ChangeUser applies a change to a user's account.
	ChangeUser(context.Context, apitypes.UserChange) (apitypes.User, error)
	// RecordMailSettings copies an offboarded user's changed forwarding and automatic reply settings to
	// the company configuration, so that they survive a restore. It does nothing for other users.
	RecordMailSettings(context.Context, apitypes.MailRules) error
	// DirectoryName returns the name of the LDAP directory that manages a user, or "" for a user created
	// in Posthouse.
	DirectoryName(user mesh.ID) string
	// ResolveTarget looks up a user or group of the company by address.
	ResolveTarget(address string) domain.Target
	// TargetAddress returns the address of a user or group, or "" if it was deleted.
	TargetAddress(domain.Target) string
	// NotifyOfAccess tells a user that the calling administrator gave someone access to the user's data.
	NotifyOfAccess(ctx context.Context, address, subject, sentence string)
}

// AddressTracker updates the email addresses stored in a mailbox's rules and calendars when users are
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
	// Current returns the up-to-date form of an address stored in mailbox m. The result differs from
	// address if, for example, its owner has been renamed since it was stored.
	Current(m mesh.MailboxID, address string) string
}

// Deps holds what Service needs from other features.
type Deps struct {
	Accounts Accounts
	// AwaitTakeover blocks until a mailbox is ready for use after a failover to this office. The mailbox
	// is ready once the read-only replica stored here has become the live mailbox.
	AwaitTakeover func(context.Context, mesh.MailboxID) error
	// AwaitsRestore reports whether a local user's mailbox may be empty only because its backup has not been restored yet.
	AwaitsRestore func(context.Context, mesh.MailboxID) bool
	// Addresses keeps stored addresses up to date after renames. It must be notified of every
	// company address that rules and calendars store.
	Addresses AddressTracker
	// Authenticate verifies a password; see portal.Deps.Authenticate.
	Authenticate func(context.Context, signin.Request) (portal.User, error)
	// Gate decides whether a browser session may start and continue.
	Gate portal.Gate
	// IsInternal reports whether a client may read free/busy times without signing in.
	IsInternal func(netip.Addr) bool
	// FindUser looks up a user by sign-in name: an email address or an LDAP account name.
	FindUser func(name string) (*domain.User, bool)
	// Sign signs data with this office's key, for verification by identity.VerifySignature.
	Sign func(purpose string, data []byte) []byte
	// OnAuthenticated is called for each authenticated request.
	OnAuthenticated func(*http.Request)
	// SubmitMessage accepts a message generated at this office for delivery. It returns a *transport.Fault
	// if the recipient is rejected.
	SubmitMessage func(ctx context.Context, env *transport.Envelope, to transport.Recipient, text []byte) error
	// ForwardMessage sends a message to an address that a user's mail rules or settings specify;
	// see rules.Deps.Send.
	ForwardMessage func(ctx context.Context, env *transport.Envelope, to transport.Recipient, text io.Reader) error
	// OnForwarded is called for each message that is forwarded for user to the address in to. copyKept is
	// true if the user's mailbox also keeps the message.
	OnForwarded func(env *transport.Envelope, st *mime.Structure, user rules.Person, to string, copyKept bool)
	// IsForwardingBlocked reports whether the company forbids forwarding to an address.
	IsForwardingBlocked func(address string) bool
	// OnForwardingBlocked is called for each message that is not forwarded because the company
	// forbids forwarding to the address.
	OnForwardingBlocked func(env *transport.Envelope, st *mime.Structure, user rules.Person, to string)
	// OpenMail opens the mailbox of a signed-in user.
	OpenMail func(context.Context, portal.User) (access.Mail, error)
	// ListQuarantined returns the user's messages that were quarantined as spam, and the names of
	// the offices that did not respond.
	ListQuarantined func(context.Context, portal.User) ([]apitypes.QuarantinedMessage, []string, error)
	// ReleaseQuarantined delivers the message with the given ID, which is quarantined at the given office, to
	// the user. The Settings page calls it.
	ReleaseQuarantined func(ctx context.Context, user portal.User, office, id string) error
	// Servers returns the server settings for a user's mail clients.
	Servers func(address string) autoconfig.Servers
	// IsCompanyHost reports whether a host name belongs to an office or is in one of the company's
	// domains.
	IsCompanyHost func(name string) bool
	// LogoURL returns the address of the company logo, or "" if there is none.
	LogoURL func() string
	// NewLogger returns a logger for the named component of the node.
	NewLogger func(name string) *slog.Logger
}

// Service manages the data of this office's users. It is safe for concurrent use.
type Service struct {
	part.Host
	Deps
	state         *domain.Machine
	pages         *scheduling.Planner
	settings      *preferences.Preferences
	signatures    *signatures.Service
	ruleJobs      *rulejob.Service
	portal        *portal.Portal
	files         *calendarfiles.Service
	calendarPages *calendar.Pages // the calendar in a browser

	contactGroups *groups.Service
	comparer      *bookingComparer

	// These are set once the parts are registered.
	calendars *calendars.Store
	rules     *rules.Store
	dav       *davd.Server

	writing chan struct{} // holds a token for each calendar that is being rendered for a public link
	members *members
	sharing chan struct{} // holds a token while folder shares are changed; see editFolders

	republish task.Signal                  // wakes publish
	resumed   map[mesh.MailboxID]bool      // local mailboxes whose pending replies publish has applied
	departed  map[mesh.MailboxID]time.Time // when publish first saw a published mailbox at another home
	published domain.Revision              // of the last run of publish
	mu        sync.Mutex
	changed   map[mesh.MailboxID]bool // mailboxes whose published free/busy information is outdated
}

// New creates the service for users' calendars, contacts, mail rules and web sign-in. It starts no
// background work.
func New(h part.Host, d Deps) (*Service, error) {
	p := &Service{Host: h, Deps: d, state: h.Company.State(), writing: make(chan struct{}, maxLinkRenders),
		changed: map[mesh.MailboxID]bool{}, resumed: map[mesh.MailboxID]bool{}, sharing: make(chan struct{}, 1),
		departed: map[mesh.MailboxID]time.Time{}}
	p.members = &members{Service: p}
	p.comparer = &bookingComparer{Service: p, progress: map[mesh.MailboxID]*comparisonProgress{}}
	var err error
	p.pages, err = scheduling.New(scheduling.Deps{
		CompanyName: h.Company.Name, LogoURL: d.LogoURL, ProviderLabel: func() string { return signin.ProviderLabel(p.state) },
		TimeZone: h.Company.TimeZone, Now: h.Now, Log: d.NewLogger("planner"), CreateMeeting: p.createMeeting, Invitees: p.invitable,
		Availability: p.availability,
		UnreachableHome: func(who portal.User) string { // a user of another office is served here only then
			if who.Home == p.Offices.Self() {
				return ""
			}
			return p.state.OfficeName(who.Home)
		},
	})
	if err != nil {
		return nil, err
	}
	p.signatures, err = signatures.New(signatures.Deps{Rows: h.Store.Rows, Senders: p.Senders, Log: d.NewLogger("signatures"),
		Key:     func(address string) string { return signatures.Key(p.state, address) },
		Default: func(who portal.User) (string, error) { return p.rules.Signature(who.Mailbox) }})
	if err != nil {
		return nil, err
	}
	p.ruleJobs = p.newRuleJobs()
	p.settings, err = preferences.New(mailRules{p}.settingsDeps())
	if err != nil {
		return nil, err
	}
	p.portal = p.newPortal()
	h.Log = d.NewLogger("webcalendar")
	p.files, err = calendarfiles.New(h, calendarfiles.Deps{Calendars: p.readableCalendars, TaskLists: p.taskLists, ServeDAV: p.serveDAV})
	if err != nil {
		return nil, err
	}
	p.contactGroups = p.newContactGroups()
	p.calendarPages, err = p.newCalendarPages()
	return p, err
}

// Portal returns the portal that authenticates requests for end-user pages.
func (p *Service) Portal() *portal.Portal { return p.portal }

// Signatures returns the signatures that local users have set for their addresses.
func (p *Service) Signatures() *signatures.Service { return p.signatures }

// Calendars returns the calendar store for local users.
func (p *Service) Calendars() *calendars.Store { return p.calendars }

// Rules returns the mail rule store for local users.
func (p *Service) Rules() *rules.Store { return p.rules }
