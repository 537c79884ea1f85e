package webmail

import (
	"context"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/calendar"
	"posthouse/appliance/webapp/contacts/groups"
	"posthouse/appliance/webapp/mailsettings"
	"posthouse/appliance/webapp/outage"
	"posthouse/appliance/webapp/outbox"
	"posthouse/appliance/webapp/snooze"
	"posthouse/appliance/webapp/unsubscribe"
	"posthouse/freebusy"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/access"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/rules"
	"posthouse/mesh"
)

// Deps holds what the webmail needs from other features.
type Deps struct {
	Mail       Mailboxes
	Directory  Directory
	Settings   Settings
	Signatures Signatures
	Calendars  Calendars
	Folders    FolderShares
	SentCopies SentCopies
	Deliveries Deliveries
	Streams    Streams
	// Recall withdraws sent messages. If it is nil, none can be recalled.
	Recall Recaller
	// Phishing takes the users' reports. Only tests that report nothing may leave it nil.
	Phishing PhishingReports
	// Planner has the users' tasks and agendas. Only tests that use neither may leave it nil.
	Planner Planner
	// Documents extracts the text for previews of Office files. It may be nil.
	Documents Documents
	// Outage serves replicas and reads the queue. Only Part requires it.
	Outage *outage.Service
	// ReferralURL returns the address at which the users of an unreachable home can read their mail, or "". It may be nil.
	ReferralURL func(home mesh.NodeID) string
	// OfficeMayUse reports whether other offices accept a sender from this office. It may be nil.
	OfficeMayUse func(address string) bool
	// AlternativeURLs returns where the users of home can read their mail if a host fails. It may be nil.
	AlternativeURLs func(home mesh.NodeID, failedHost string) []*url.URL
	// Groups holds the users' contact groups. It may be nil.
	Groups *groups.Service
	// Only tests that do not compose, snooze or unsubscribe may leave these nil.
	Outbox      *outbox.Outbox
	Snooze      *snooze.Service
	Unsubscribe *unsubscribe.Service
}

// Mailboxes holds the users' mail; see mailaccess.Service.
type Mailboxes interface {
	// OpenCombined opens a user's mail, with the shared mailboxes. It needs only the user's ID and mailbox.
	OpenCombined(context.Context, portal.User) (access.Mail, error)
	// Usage returns the size of a local user's mailbox and its quota, in bytes; a quota of 0 is none.
	Usage(portal.User) (used, quota int64, err error)
}

// PhishingReports tells the administrators about messages; see removal.Service.
type PhishingReports interface {
	// Report reports a whole message. An *apitypes.Error is a refusal that the user should read.
	Report(ctx context.Context, by mesh.MailboxID, received time.Time, text io.Reader) error
}

// Directory describes the company's users, addresses and offices; see Company.
type Directory interface {
	// Owners lists the users whose mailboxes are hosted at this office.
	Owners() []compose.Owner
	// Domains lists the company's mail domains.
	Domains() []string
	// Aliases lists the user's personal addresses besides the primary one.
	Aliases(portal.User) []string
	// SharedMailboxes lists the mailboxes that a user shares with others.
	SharedMailboxes(portal.User) []SharedMailbox
	// HomeOutage returns the name of a user's unreachable home office, and since when it is unreachable.
	HomeOutage(portal.User) (office string, since time.Time)
	// IsCutOff reports whether the company has other offices and this one reaches none of them.
	IsCutOff() bool
	// HasGateway reports whether this office, or one that it reaches, can send mail to the Internet.
	HasGateway() bool
	// LeavesCompany reports whether an address is external, or that of a group or alias with an external member.
	LeavesCompany(address string) bool
	// OutageFingerprint identifies the set of unreachable offices. It is 0 if there are none.
	OutageFingerprint() uint64
	// UnreachableOffices returns the names of the unreachable offices that host recipients of the addresses.
	UnreachableOffices(addresses []string) []string
	// RetentionDays returns after how many days the messages in a mailbox's Trash and Junk are deleted, or 0 if they are kept.
	RetentionDays(address string) (trashDays, junkDays int)
	// People finds possible recipients by a part of their name or address: up to limit in the
	// company, and as many in the user's contacts.
	People(who portal.User, find string, limit int) []Person
	// Colleagues lists the users and groups with whom a folder can be shared.
	Colleagues(portal.User) []Person
	// Colleague returns the name and office of the user who has an address.
	Colleague(address string) (name, office string, ok bool)
	// HasUserNamed reports whether a user has that name.
	HasUserNamed(name string) bool
	// IsOfficeHost reports whether an office has that host name.
	IsOfficeHost(host string) bool
	// IsOwnAddress reports whether an address is in one of the company's domains.
	IsOwnAddress(address string) bool
}

// Settings holds the users' mail settings; see mailsettings.Service.
type Settings interface {
	// Senders lists the addresses that a user may send from, the primary one first.
	Senders(portal.User) []string
	// DefaultSignature returns a user's default signature, or "".
	DefaultSignature(portal.User) (string, error)
	// AutoReply returns a user's automatic reply, and SetAutoReply replaces it.
	AutoReply(portal.User) (mailsettings.AutoReply, error)
	SetAutoReply(context.Context, portal.User, mailsettings.AutoReply) error
	// ExternalForwarding returns the external addresses in a user's forwarding and rules, and those that a password reset has paused.
	ExternalForwarding(portal.User) (all, unconfirmed []string)
	// Rules returns the store of the users' blocked and allowed senders.
	Rules() *rules.Store
}

// Signatures holds the signatures of users' addresses; see signatures.Service.
type Signatures interface {
	// Own returns the signatures of the addresses that do not use the default one.
	Own(portal.User) (map[string]compose.Signature, error)
}

// Calendars relates the calendar part of a message to the user's calendar; see calendarserver.Service.
type Calendars interface {
	// Meeting describes the part and its state in the calendar, or returns nil.
	Meeting(who portal.User, part []byte) (*schedule.Meeting, error)
	// Proposal describes a part in which sender proposes a new time, or returns nil.
	Proposal(who portal.User, part []byte, sender string) (*calendars.Proposal, error)
	// ReadWinmail converts the meeting in a winmail.dat to such a part, or returns nil.
	ReadWinmail(r io.Reader, envelope *mime.Envelope) ([]byte, error)
	// Reply answers it with a PARTSTAT and an optional comment, and returns the previous answer.
	Reply(ctx context.Context, who portal.User, part []byte, answer, comment string) (before string, err error)
	// ApplyMessage adds or removes its events, and DeleteMessageEvents deletes them.
	ApplyMessage(ctx context.Context, who portal.User, part []byte) (events int, undo func(context.Context) error, err error)
	DeleteMessageEvents(ctx context.Context, who portal.User, part []byte) (events int, undo func(context.Context) error, err error)
	// Busy returns when a user is busy, with titles except for private events.
	Busy(who portal.User, within freebusy.Interval) ([]freebusy.Busy, error)
	// Act performs an action in the calendar of owner, which may be the user's own.
	Act(ctx context.Context, who portal.User, owner mesh.MailboxID, action calendars.Action) error
	Delegation
}

// Planner reads and adds to the calendar of the user who made a request; see calendar.Pages.
type Planner interface {
	Today(*http.Request, portal.User) (calendar.Agenda, error)
	// AddTask creates a task. undo is nil if it existed already, and calendar.Refusal explains an error.
	AddTask(*http.Request, portal.User, calendar.NewTask) (undo func(context.Context) error, err error)
}

// FolderShares shares folders; see foldershares.Service.
type FolderShares interface {
	// SharedFolders lists the folders that a user has shared.
	SharedFolders(ctx context.Context, address string) ([]apitypes.SharedFolder, error)
	// ShareFolder changes who has access.
	ShareFolder(context.Context, apitypes.FolderShare) (apitypes.SharedFolder, error)
}

// SentCopies files the messages of users whose home is unreachable; see sentcopy.Service.
type SentCopies interface {
	// SaveSentCopy queues a copy of a message for the user's Sent folder.
	SaveSentCopy(ctx context.Context, who portal.User, text io.Reader) error
}

// Deliveries follows sent messages; see tracking.Deliveries.
type Deliveries interface {
	// SentStatus reports their delivery status, as far as it is known when ctx ends.
	SentStatus(context.Context, apitypes.DeliveryReportRequest) (apitypes.DeliveryReport, error)
}

// Streams lists the open connections; see connections.Registry.
type Streams interface {
	// AddWebStream registers an event stream and the function that ends it, until remove is called.
	AddWebStream(user mesh.ID, client netip.Addr, disconnect func()) (remove func())
}
