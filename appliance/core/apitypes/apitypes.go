// Package apitypes defines the requests and responses of the operations shared by the admin
// console, the command line and the HTTP API. It also provides helpers that format them as English
// text. Package api declares the operations, and other packages implement them.
//
// The types define the JSON format of the public API and of the --json flag, and are exchanged
// between offices that may run different versions. JSON keys and enumerated values may be added but
// are never renamed.
package apitypes

import (
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/alerts"
)

// Status is the state of the responding office and its view of the other offices. It is the output
// of `posthouse status --json`.
type Status struct {
	// Node is the name of the responding office.
	Node string `json:"node"`
	// Host is the host name of the responding office.
	Host string `json:"host"`
	// Code is this office's verification code, which identifies its key. When a new office joins with a
	// password, the administrator compares this code with the one that the new office shows, to check that
	// it has reached the right office.
	Code string `json:"code"`
	// Domain is the company's primary mail domain.
	Domain string `json:"domain"`
	// State is "fresh" (not set up), "joining" (joining the company), "serving" (running normally),
	// "draining" (finishing its work before it stops) or "left" (stopped).
	State string `json:"state"`
	// Version is the Posthouse version that this office runs.
	Version string `json:"version"`
	Master  string `json:"master"` // name of the master; empty if there is none
	// Term is the number of the current election term, which increases with each election of a
	// master.
	Term uint64 `json:"term"`
	// Generation is a counter that increases each time an office is manually promoted to master.
	Generation uint64 `json:"generation"`
	// Health summarizes the entries in Conditions.
	Health Health `json:"health"`
	// Conditions lists the current problems, warnings and notices, most severe first.
	Conditions     []alerts.Condition `json:"conditions"`
	QueuedExternal int                `json:"queue_outside"` // number of external recipients queued at this office
	// QueuedOnHold is the number of queued recipients whose mail waits for an administrator's decision
	// because it is on hold, undeliverable, or queued for a removed office.
	QueuedOnHold int `json:"queue_held"`
	// OutboundMessages is the number of messages queued for external delivery at all offices.
	OutboundMessages int `json:"waiting_to_leave"`
	// QueuedMessages is the number of messages in the queues of all reachable offices, counted once per destination. The other
	// offices' numbers may be a minute old. It is omitted for an office administrator.
	QueuedMessages int `json:"queued_messages,omitempty"`
	// QuarantinedMessages is the number of messages in quarantine, collected like QueuedMessages.
	QuarantinedMessages int `json:"quarantined_messages,omitempty"`
	// Members lists the offices, including the responding one.
	Members []Member `json:"members"`
	// AppliedIndex is the index of the last change to the replicated company configuration that
	// this office has applied.
	AppliedIndex uint64 `json:"applied_index"`
	StateHash    string `json:"state_hash"` // hash of the replicated company configuration; equal at offices with the same applied_index
	// JoinProgress describes the steps taken so far while this office is joining.
	JoinProgress []string `json:"join_progress,omitempty"`
	// JoiningCompany is the main domain of the other company that this office is joining with its
	// existing users. It is set only while that join is in progress.
	JoiningCompany string `json:"joining_company,omitempty"`
	// AsOf is the time at which the status was collected.
	AsOf time.Time `json:"as_of"`
	// UptimeSeconds is the time since Posthouse started at this office, in seconds.
	UptimeSeconds int64 `json:"uptime_s"`
	// StoreBytes is the disk space that the office's mail storage (the message log) used at the
	// last housekeeping run, in bytes.
	StoreBytes int64 `json:"store_bytes"`
	// StoreLiveBytes estimates how many bytes of the office's mail storage hold data that is still in use.
	// The rest of StoreBytes is obsolete data.
	StoreLiveBytes int64 `json:"store_live_bytes"`
}

// Health summarizes the state of the system in one sentence.
type Health struct {
	OK    bool   `json:"ok"`    // false if a problem is affecting users right now
	Level string `json:"level"` // "ok", "warning" or "problem"
	// Summary describes the overall state in English.
	Summary string `json:"sentence"`
	// Outage combines the conditions about offices that are unreachable or shut down, with their users and the mail that
	// is queued for them at all offices. Its subject is absent if there are several. It is omitted if no office is down.
	Outage *alerts.Condition `json:"outage,omitempty"`
	// OutboundSummary describes the mail that is queued for external servers, and is empty if there
	// is none. It is not a warning, because some queued mail is normal.
	OutboundSummary string `json:"outside,omitempty"`
}

// Alerts returns the office's current warnings and problems, most severe first, or nil if the health
// level is "ok". It omits informational messages; see Notices.
func (s *Status) Alerts() (out []alerts.Condition) {
	if s.Health.Level == "ok" {
		return nil
	}
	for _, c := range s.Conditions {
		if c.SeverityName != alerts.SeverityNotice.String() {
			out = append(out, c)
		}
	}
	// A node that is starting has only a summary.
	if len(out) == 0 || s.Health.Outage == nil && !strings.HasPrefix(s.Health.Summary, out[0].Text) {
		out = append([]alerts.Condition{{SeverityName: s.Health.Level, Text: s.Health.Summary}}, out...)
	}
	return out
}

// IsOutage reports whether c is one of the conditions that Health.Outage combines.
func IsOutage(c alerts.Condition) bool {
	return (c.Name == alerts.OfficeUnreachable || c.Name == alerts.OfficeShutDown) && c.Office == "" &&
		c.SeverityName != alerts.SeverityNotice.String()
}

// Problems is like Alerts, but has Health.Outage, as the first warning, instead of the conditions that it combines.
func (s *Status) Problems() []alerts.Condition {
	all := s.Alerts()
	if s.Health.Outage == nil {
		return all
	}
	all = slices.DeleteFunc(all, IsOutage)
	at := 0
	for at < len(all) && all[at].SeverityName == alerts.SeverityCritical.String() {
		at++
	}
	return slices.Insert(all, at, *s.Health.Outage)
}

// Notices returns the office's informational messages: the entries in s.Conditions that are neither
// warnings nor problems.
func (s *Status) Notices() (out []alerts.Condition) {
	for _, c := range s.Conditions {
		if c.SeverityName == alerts.SeverityNotice.String() {
			out = append(out, c)
		}
	}
	return out
}

// DescribeNodeState returns the label that users see for a value of Status.State or Member.State,
// such as "not set up" for "fresh".
func DescribeNodeState(state string) string {
	switch state {
	case "fresh":
		return "not set up"
	case "left":
		return "stopped"
	}
	return state
}

// Member describes one of the company's offices (a member of the mesh) as seen by the responding
// office.
type Member struct {
	// Name is the office name used in commands and requests, such as "plzen".
	Name string `json:"name"`
	// DisplayName is the name that users see, such as "Plzeň". If it is empty, users see Name.
	DisplayName string `json:"shown,omitempty"`
	// ID is the unique ID of the office's node.
	ID string `json:"id"`
	// Host is the host name of the office.
	Host string `json:"host"`
	// State is "fresh" (not set up), "joining" (joining the company), "serving" (running normally),
	// "draining" (finishing its work before it stops), "left" (stopped) or "unreachable".
	State string `json:"state"`
	Role  string `json:"role"` // role in elections: "master", "voter" or "member" (does not vote)
	// IsInMaintenance is true while the office is in maintenance mode, regardless of State. The command
	// "posthouse office drain" starts that mode, and "posthouse office resume" ends it.
	IsInMaintenance bool `json:"maintenance,omitempty"`
	// Candidate is true if the office is a master candidate: it can become master and stores all password
	// hashes. Otherwise the office is branch-only, a role with fewer privileges for sites where the
	// machine might be stolen.
	Candidate bool `json:"candidate"`
	// Relay is true for a relay server: a master candidate that stores no mailboxes, replicas, archive copies or backups.
	Relay bool `json:"relay,omitempty"`
	// MX is true if the office has an MX record and accepts mail from the Internet.
	MX bool `json:"mx"`
	// Outbound is the route for external mail sent by the office's users: "master" (through the
	// master), "direct" (from the office itself) or "none" (external mail is not sent).
	Outbound string `json:"outbound"`
	// Version is the Posthouse version that the office runs.
	Version string `json:"version"`
	// RTTMillis is the round-trip time to the office in milliseconds, or 0 if it has not been
	// measured.
	RTTMillis        float64 `json:"rtt_ms"`
	Path             string  `json:"path"`  // route to the office: "self", "direct", "via NAME" or "none"
	QueuedRecipients int     `json:"queue"` // number of recipients whose mail is queued at the responding office for delivery to this office
	// OldestSeconds is the age of the oldest message queued for this office, in seconds.
	OldestSeconds int64 `json:"oldest_s"`
	// Since is when the responding office last saw State change.
	Since time.Time `json:"since"`
	// Priority is the office's rank when a master is elected and when a gateway (an office that sends mail
	// to the Internet) is chosen. Higher values are preferred.
	Priority int `json:"priority"`
	// ClientName is the host name that the office's users enter in mail clients. If it is empty,
	// they use the host name that all offices share.
	ClientName string `json:"client_name,omitempty"`
	// Twins lists the addresses of the machines that run as this office, if the responding office sees more than one.
	Twins []string `json:"twins,omitempty"`
	// UnrecoveredTwins lists the addresses of the machines that were not chosen, until their mail is recovered or declined.
	UnrecoveredTwins []string `json:"unrecovered_twins,omitempty"`
	// Reachability is the result of a test, run by another office, of whether this office can be
	// reached from the Internet. It is omitted if no test has run.
	Reachability *Reachability `json:"reach,omitempty"`
	// ReplicasAt is the name of the office that stores the replicas of this office's mailboxes. It
	// is omitted if there is none.
	ReplicasAt string `json:"replicas_at,omitempty"`
	// CopyLimit limits the office's replicas, backups and other copies. It is omitted if there is no limit.
	CopyLimit *CopyLimit `json:"copy_limit,omitempty"`
	// MeshPort is the UDP port on which other offices connect to this office. It is omitted for the
	// default port.
	MeshPort string `json:"mesh_port,omitempty"`
	// TunnelReason is set if the direct connection to the office uses HTTPS instead of UDP. It is "udp-blocked" (the office
	// does not respond over UDP) or "udp-mtu" (full-size UDP packets are lost).
	TunnelReason string `json:"tunnel,omitempty"`
}

// Reachability is the result of testing whether an office can be reached from the Internet.
type Reachability struct {
	// At is the time of the test.
	At       time.Time `json:"at"`
	TestedBy string    `json:"by"` // name of the office that ran the test
	// Join reports whether a new office could join through this one from the Internet, which requires a
	// reachable mesh UDP port: "yes", "no" or "" (unknown).
	Join string `json:"join"`
	Mail string `json:"mail"` // Mail reports whether other mail servers can reach TCP port 25: "yes", "no" or "" (unknown).
}

// RoleLabel returns the office's role as users see it: "master", "master candidate", "relay server", "master, relay server" or
// "branch-only". A branch-only office never becomes master and stores only its own users' secrets.
func (m Member) RoleLabel() string {
	switch {
	case m.Relay && m.Role == "master":
		return "master, relay server"
	case m.Relay:
		return "relay server"
	case m.Role == "master":
		return m.Role
	case m.Candidate:
		return "master candidate"
	}
	return "branch-only"
}

// User is an account with a mailbox.
type User struct {
	// Address is the user's primary email address.
	Address string `json:"address"`
	// Name is the user's full name.
	Name string `json:"name"`
	Home string `json:"home"` // name of the office that hosts the mailbox
	// Server is the host name for the user's mail clients. It is omitted if the user connects to
	// the host name that all offices share.
	Server string `json:"server,omitempty"`
	// Aliases lists all other addresses that deliver to the user, including former addresses.
	Aliases []string `json:"aliases,omitempty"`
	// ID is the user's unique ID, which does not change when the user is renamed.
	ID string `json:"id"`
	// Mailbox is the unique ID of the user's mailbox.
	Mailbox string `json:"mailbox"`
	// Directory is the name of the LDAP directory that manages the user's name, addresses and
	// password. It is omitted for users managed in Posthouse.
	Directory string `json:"directory,omitempty"`
	// Disabled is true if the user cannot sign in. Incoming mail is still accepted and stored.
	Disabled bool `json:"disabled,omitempty"`
	// NoPassword is true if the user cannot sign in until a password is set.
	NoPassword bool `json:"no_password,omitempty"`
	// Shared is true if the account is a shared mailbox. See SharedMailbox.
	Shared bool `json:"shared,omitempty"`
	// InvitedUntil is when the user's invitation, a link for choosing a password, expires.
	InvitedUntil time.Time `json:"invited_until,omitzero"`
	// DeletedAt is when the user was deleted. It is set only for deleted users.
	DeletedAt time.Time `json:"deleted,omitzero"`
	// RestorableUntil is the deadline for restoring a deleted user.
	RestorableUntil time.Time `json:"until,omitzero"`
	// OffboardedAt is when the user left the company. Offboarding can be undone.
	OffboardedAt time.Time `json:"left,omitzero"`
	// PendingOffboarding holds the options of an offboarding that is scheduled for a later date, or
	// that the user's home office has not yet applied.
	PendingOffboarding *Offboarding `json:"leaving,omitempty"`
	// DeleteOn is the date on which an offboarded user's account will be deleted, as YYYY-MM-DD.
	DeleteOn string `json:"delete_on,omitempty"`
	// SharedWith lists the addresses of the users and groups that have access to the mailbox. It is set
	// only for an offboarded user.
	SharedWith []string `json:"open_to,omitempty"`
	// LostAliases lists the former aliases of a restored user that could not be restored because
	// they had been reassigned.
	LostAliases []string `json:"taken,omitempty"`
	// MailboxWarning is set if a user was restored but the mailbox was not, or could not be checked.
	// It explains how to recover the mail.
	MailboxWarning string `json:"mailbox_warning,omitempty"`
	// MailboxFull is true if the home office reports that the mailbox is over its quota. Mail for
	// the user stays queued.
	MailboxFull bool `json:"full,omitempty"`
	// Unreachable is true if the responding office currently cannot reach the user's home office.
	Unreachable bool `json:"unreachable,omitempty"`
	// Hidden is true if the user is hidden from the company address book.
	Hidden bool `json:"hidden,omitempty"`
	// ShowsEventTitles is true if colleagues see event titles in the user's free/busy information.
	ShowsEventTitles bool `json:"titles,omitempty"`
	// Quota is the mailbox quota in bytes. If it is 0 or omitted, the company's default applies.
	Quota int64 `json:"quota,omitempty"`
	// OutgoingLimit is the user's own size limit for external mail, in bytes, or -1 for none. If it is 0
	// or omitted, the domain's limit applies.
	OutgoingLimit int64 `json:"outgoing_limit,omitempty"`
	// EffectiveOutgoingLimit is the size limit for external mail from the user's primary address, in
	// bytes. It is omitted if there is none.
	EffectiveOutgoingLimit int64 `json:"effective_outgoing_limit,omitempty"`
	// UsedBytes is the size of the mailbox in bytes. It appears only in the list of users and in
	// UserDetails, and only if the user's home office responds.
	UsedBytes *int64 `json:"used,omitempty"`
	// SendAs lists the addresses of other accounts that the user may send from.
	SendAs []string `json:"send_as,omitempty"`
	// Title is the job title shown in the company address book.
	Title string `json:"title,omitempty"`
	// Phone is the phone number shown in the company address book.
	Phone string `json:"phone,omitempty"`
	// Mobile is the mobile number shown in the company address book.
	Mobile string `json:"mobile,omitempty"`
	// Location is where the user works within the office, such as a room number. It is shown in the
	// company address book.
	Location string `json:"place,omitempty"`
}

// UserChange creates or updates a user. Omitted (nil) fields are left unchanged.
type UserChange struct {
	// Address is the email address of the user to create or update.
	Address string `json:"address"`
	// Name is the user's full name.
	Name *string `json:"name,omitempty"`
	// Home is the name of the office that hosts the mailbox. It defaults to the office that
	// receives the request. For an existing user, it can be changed only if the previous home
	// office no longer belongs to the company.
	Home *string `json:"home,omitempty"`
	// Password is the new password in plain text.
	Password *string `json:"password,omitempty"`
	// Disabled blocks sign-in. Incoming mail is still accepted and stored.
	Disabled *bool `json:"disabled,omitempty"`
	// Hidden hides the user from the company address book.
	Hidden *bool `json:"hidden,omitempty"`
	// ShowsEventTitles lets colleagues see event titles in the user's free/busy information.
	ShowsEventTitles *bool `json:"titles,omitempty"`
	// NewAddress is the new primary address. The previous address becomes an alias.
	NewAddress *string `json:"rename,omitempty"`
	// Quota is the mailbox quota in bytes, or 0 for the company's default.
	Quota *int64 `json:"quota,omitempty"`
	// OutgoingLimit is the size limit for external mail in bytes, at least 1 MiB. It overrides the
	// domain's limit. -1 means no limit, and 0 that the domain's limit applies.
	OutgoingLimit *int64 `json:"outgoing_limit,omitempty"`
	// SendAs lists the addresses of other accounts that the user may send from. It replaces the current
	// list.
	SendAs *[]string `json:"send_as,omitempty"`
	// AddSendAs lists addresses to add to those that the user may send from. Unlike SendAs, it preserves
	// concurrent changes to the list.
	AddSendAs *[]string `json:"add_send_as,omitempty"`
	// Title is the job title. An empty string removes it.
	Title *string `json:"title,omitempty"`
	// Phone is the phone number. An empty string removes it.
	Phone *string `json:"phone,omitempty"`
	// Mobile is the mobile number. An empty string removes it.
	Mobile *string `json:"mobile,omitempty"`
	// Location is where the user works within the office, such as a room number. An empty string
	// removes it.
	Location *string `json:"place,omitempty"`
	// New forces the creation of a new user even if the address belongs to a deleted user who could
	// still be restored.
	New bool `json:"new,omitempty"`
}

// Device is a printer, scanner or similar device that may send mail without signing in.
type Device struct {
	// Name identifies the device.
	Name    string `json:"name"`
	Network string `json:"from"` // IP address or network that the device connects from, such as 10.1.0.0/24
	Sender  string `json:"as"`   // the only sender address that the device may use
	// AllowsRSAKeyExchange is true if connections from the device's network may use RSA key exchange, which lacks forward
	// secrecy. A request that omits it leaves it unchanged.
	AllowsRSAKeyExchange *bool `json:"rsa_key_exchange,omitempty"`
}

// Overview holds statistics and events of the last 24 hours, as recorded by the responding office.
type Overview struct {
	Delivered []int `json:"delivered"` // number of recipients that received mail in each of the last 24 hours, current hour last
	// Refused is the number of recipients rejected in each of the last 24 hours, current hour last.
	Refused []int `json:"refused"`
	// PeakQueueLength holds the highest number of queued recipients in each 15-minute interval of the last
	// 24 hours, oldest first.
	PeakQueueLength []int `json:"waiting"`
	// RTTMillis holds the median round-trip time to the other offices, in milliseconds. It has one value
	// for each 15-minute interval of the last 24 hours: the last sample in that interval.
	RTTMillis []float64 `json:"rtt_ms"`
	// Offices holds the recent availability of each office.
	Offices []OfficeAvailability `json:"offices"`
	Events  []Event              `json:"events"` // recent activity, newest first
}

// OfficeAvailability is the availability of an office during the last hour.
type OfficeAvailability struct {
	// Name is the name of the office.
	Name string `json:"name"`
	// Users is the number of users hosted at the office.
	Users int `json:"people"`
	// Online has one value for each minute of the last hour, oldest first. A value is true if the
	// responding office could reach the office in that minute.
	Online []bool `json:"online"`
}

// Event is an entry in the activity log, such as a configuration change.
type Event struct {
	// At is the time of the event.
	At time.Time `json:"at"`
	// Text describes the event in English.
	Text string `json:"text"`
	// By is the administrator or component that caused the event.
	By string `json:"by,omitempty"`
	// Details lists the old and new values, such as "quota: none → 5.0 GB".
	Details []string `json:"details,omitempty"`
}

// Administrator is an account for managing Posthouse. It has a role and its own password, and may
// be linked to a user.
type Administrator struct {
	// Name is the name that the administrator signs in with.
	Name string `json:"name"`
	// Created is when the account was created.
	Created time.Time `json:"created"`
	// Role is "mesh" (company administrator), "domain" (domain administrator), "office" (office
	// administrator) or "auditor".
	Role   Role   `json:"role"`
	Office string `json:"office,omitempty"` // name of the office that an office administrator manages
	// User is the email address of the linked user. It is omitted if the account is not linked.
	User string `json:"person,omitempty"`
	// UserName is the full name of the linked user.
	UserName string `json:"person_name,omitempty"`
}

// AdministratorChange creates an administrator, or updates the fields that are set.
type AdministratorChange struct {
	// Name is the name that the administrator signs in with.
	Name string `json:"name"`
	// Password is the new password in plain text. In an update, an empty string keeps the current
	// password.
	Password string `json:"password"`
	// Role is "mesh" (company administrator), "domain" (domain administrator), "office" (office
	// administrator) or "auditor". For a new administrator, it defaults to "office" if Office is set and
	// to "mesh" otherwise.
	Role Role `json:"role,omitempty"`
	// Office is the name of the office that an office administrator manages.
	Office string `json:"office,omitempty"`
	// User is the name or email address of the user to link the account to. An empty string removes
	// the link, and omitting the field leaves it unchanged. A new account without a name is named
	// after the user's mailbox.
	User *string `json:"person,omitempty"`
	// MustChangePassword makes the administrator choose a new password before doing anything else. It
	// applies only to an account that is linked to a user.
	MustChangePassword bool `json:"first,omitempty"`
}

// OwnPasswordChange changes the password of the administrator who sends the request.
type OwnPasswordChange struct {
	// Old is the current password.
	Old string `json:"old"`
	// New is the new password, which must differ from the current one.
	New string `json:"new"`
}

// Group is an email address that delivers to several members.
type Group struct {
	// Address is the group's email address.
	Address string `json:"address"`
	// Name is the group's display name.
	Name    string   `json:"name"`
	Members []string `json:"members"` // email addresses of the members
	// Owner is the address that receives bounces for mail sent to the group. If it is empty,
	// bounces go to the sender.
	Owner          string `json:"owner,omitempty"`
	AllowsExternal bool   `json:"outside"` // whether external senders may send mail to the group
	// DynamicScope defines the members of a dynamic group: "everybody" for all users in the
	// company, or an office name for all users at that office. It is omitted if the members are
	// managed manually.
	DynamicScope string `json:"everybody,omitempty"`
}

// AllUsers is the Group.DynamicScope of a group that contains all users in the company.
const AllUsers = "everybody"

// GroupChange creates a group or replaces its definition.
type GroupChange struct {
	Group
	// NewDynamicScope makes the group dynamic: "everybody" for all users in the company, or an
	// office name for all users at that office. A dynamic group needs no member list. An empty
	// string switches to manual membership, and omitting the field keeps the current setting.
	NewDynamicScope *string `json:"fill_with,omitempty"`
	// New makes the request fail if the group already exists.
	New bool `json:"new,omitempty"`
	// BaseMembers protects against overwriting concurrent edits. Set it to the member list as you last
	// read it. Any additions and removals that others have made since then are preserved.
	BaseMembers        []string `json:"seen,omitzero"`
	KeepName           bool     `json:"keep_name,omitempty"`    // whether to ignore Name and keep the current value
	KeepOwner          bool     `json:"keep_owner,omitempty"`   // whether to ignore Owner and keep the current value
	KeepAllowsExternal bool     `json:"keep_outside,omitempty"` // whether to ignore AllowsExternal and keep the current value
}

// MembersChange adds members to a group and removes members from it.
type MembersChange struct {
	// Group is the group's email address.
	Group string   `json:"group"`
	Add   []string `json:"add,omitempty"` // addresses of the members to add
	// Remove lists the addresses of the members to remove.
	Remove []string `json:"remove,omitempty"`
}

// UserDefaults holds the settings that new users at an office receive, regardless of how they are
// created.
type UserDefaults struct {
	// Office is the name of the office.
	Office string   `json:"office"`
	Quota  int64    `json:"quota"`  // mailbox quota in bytes; 0 for the company's default
	Groups []string `json:"groups"` // addresses of the groups that new users are added to
}

// UserDefaultsChange updates the settings for new users at an office. Omitted (nil) fields are left
// unchanged.
type UserDefaultsChange struct {
	// Office is the name of the office.
	Office string `json:"office"`
	// Quota is the mailbox quota in bytes, or 0 for the company's default.
	Quota  *int64    `json:"quota,omitempty"`
	Groups *[]string `json:"groups,omitempty"` // addresses of the groups that new users are added to; replaces the list
	// BaseGroups is Groups as you last read it. If it is set, concurrent additions and removals are preserved.
	BaseGroups []string `json:"seen_groups,omitzero"`
}

// NameMatch is a user or group that matches a search by name.
type NameMatch struct {
	// Name is the display name of the user or group.
	Name string `json:"name"`
	// Address is the email address of the user or group.
	Address string `json:"address"`
	// About holds the job title and office, to help distinguish users with the same name.
	About string `json:"about,omitempty"`
}

// Alias is an additional email address of a user or group.
type Alias struct {
	// Address is the additional address.
	Address string `json:"address"`
	// Target is the address of the user or group that receives the mail.
	Target string `json:"target"`
}

// InitRequest sets up a new company, with the receiving node as its first office.
type InitRequest struct {
	// Domain is the company's mail domain, such as "company.com".
	Domain    string `json:"domain"`
	AdminName string `json:"admin_name"` // name of the first administrator and of the first mailbox; default "admin"
	// AdminPassword is the password of the first administrator.
	AdminPassword string `json:"admin_password"`
	// MailPassword is the password of the first mailbox. It never gives access to the admin
	// console. If it is omitted, the mailbox cannot be opened until a password is set.
	MailPassword string `json:"mail_password,omitempty"`
	Postmaster   string `json:"postmaster,omitempty"` // recipient of mail to postmaster@ and abuse@; default: the first mailbox
	// ClientName is the host name that mail clients use at all offices. It defaults to "mail."
	// followed by the domain.
	ClientName string `json:"client_name,omitempty"`
	// TimeZone is the company's time zone, such as "Europe/Prague". By default, each office uses
	// the time zone of its machine.
	TimeZone string `json:"time_zone,omitempty"`
	// Language is the language of alerts and other system messages: "en" (the default), "cs" or
	// "de".
	Language string `json:"language,omitempty"`
	// AdminsFrom lists the IP addresses and networks from which administrators may open the admin
	// console, in addition to the offices' local networks. It is a comma-separated list, or
	// "anywhere".
	AdminsFrom string `json:"admins_from,omitempty"`
	// DisplayName is the name of this office that users see, such as "Plzeň".
	DisplayName string `json:"shown,omitempty"`
	// Networks lists the networks, such as "10.0.0.0/8", whose IP addresses may appear in the
	// certificates served to clients. The default is none. This field is used by the demo.
	Networks []string `json:"networks,omitempty"`
}

// InitResult describes a newly set up company.
type InitResult struct {
	// Node is the name of the first office.
	Node string `json:"node"`
	// Host is the host name of the first office.
	Host string `json:"host"`
	// Domain is the company's mail domain.
	Domain string `json:"domain"`
	Admin  string `json:"admin"` // name of the first administrator
	User   string `json:"user"`  // address of the first mailbox, which receives mail to postmaster@
	// ClientName is the host name to enter in mail clients. All offices share it.
	ClientName string `json:"client_name"`
	CA         string `json:"ca"` // certificate of the company's CA, in PEM format, which clients need to trust
}

// JoinRequest tells the receiving node to join a company. A node that has already joined does not join
// again, but fetches the current list of offices from Target.
type JoinRequest struct {
	Target string `json:"target"`          // DNS name or host:port of an existing office, or a join token ("PH1-…")
	At     string `json:"at,omitempty"`    // address to connect to when joining with a token, if DNS does not provide an address
	Admin  string `json:"admin,omitempty"` // administrator's name, for joining with a password instead of a token
	// Password is the password of the administrator named in Admin.
	Password string `json:"password,omitempty"`
	// Code is the verification code shown in the status of the office being contacted. It prevents an
	// impostor from receiving the proof that the caller knows the administrator's password. It is required
	// if Admin is set.
	Code string `json:"code,omitempty"`
	// BranchOnly makes the new office branch-only: it never becomes master and stores only its own
	// users' password hashes.
	BranchOnly  bool   `json:"member,omitempty"`
	DisplayName string `json:"shown,omitempty"` // display name of this office; ignored if the office already has one
}

// JoinEndpoint is an existing office, discovered on the network, that a new office can contact to
// join the company.
type JoinEndpoint struct {
	Address string `json:"address"` // network address, as address:port
	// Code is the verification code that the endpoint presented. Compare it with the code in that office's
	// status: if they differ, the connection is being intercepted.
	Code string `json:"code"`
}

// JoinApproval approves a new office's request to join the company.
type JoinApproval struct {
	ID string `json:"id"` // ID prefix, name or verification code of the requesting office
	// Candidate makes the new office a master candidate, which can become master. This overrides both the
	// usual limit of three candidates and the office's own request to be branch-only.
	Candidate bool `json:"candidate,omitempty"`
}

// TokenRequest creates a join token, with which a new office can join the company.
type TokenRequest struct {
	// Reusable allows more than one office to join with the token.
	Reusable bool   `json:"reusable,omitempty"`
	Hours    int    `json:"hours,omitempty"` // validity in hours, from 1 to 720; default 24
	Name     string `json:"name,omitempty"`  // if set, only an office with this name may use the token
	// ConnectTo is the host name or IP address of the new server, for a company whose offices have no open port. This
	// office then dials that server until it has joined, the token expires or this office restarts.
	ConnectTo string `json:"connect_to,omitempty"`
	// Candidate makes the joining office a master candidate, which can become master and read all password
	// hashes. If neither Candidate nor BranchOnly is set, the office becomes a candidate only if the
	// company has fewer than three.
	Candidate bool `json:"candidate,omitempty"`
	// BranchOnly restricts the joining office: it never becomes master and can read only its own users'
	// password hashes. It cannot be combined with Candidate.
	BranchOnly bool `json:"member,omitempty"`
	// Relay makes the joining machine a relay server: a master candidate that is normally the master, MX and gateway, and
	// stores no mailboxes, replicas, archive copies or backups. It cannot be combined with BranchOnly or Reusable.
	Relay bool `json:"relay,omitempty"`
}

// Token describes a join token: a secret with which a new office joins the company without an
// administrator's password.
type Token struct {
	// ID identifies the token, for example to revoke it.
	ID string `json:"id"`
	// Secret is the token itself ("PH1-…"). It is returned only when the token is created.
	Secret string `json:"secret,omitempty"`
	// At is the join address to use with Secret, as "host" or "host:port". If the host name is not
	// in DNS yet, it is followed by a comma and an IP address.
	At string `json:"at,omitempty"`
	// Reusable is true if more than one office can join with the token.
	Reusable bool   `json:"reusable"`
	Name     string `json:"name,omitempty"` // if set, the name of the only office that may use the token
	// Candidate is true if an office that joins with the token becomes a master candidate, and
	// false if that office can never become master (branch-only).
	Candidate bool `json:"candidate"`
	// Relay is true if the machine that joins with the token becomes a relay server.
	Relay bool `json:"relay,omitempty"`
	// Expires is when the token stops being valid.
	Expires time.Time `json:"expires"`
	// UsedBy lists the offices that joined with the token, separated by commas.
	UsedBy string `json:"used_by,omitempty"`
	State  string `json:"state"` // "open" (usable), "used", "expired" or "revoked"
}

// PendingJoin is a new office's request to join the company that is waiting for an administrator's
// approval.
type PendingJoin struct {
	// ID identifies the join request.
	ID string `json:"id"`
	// Name is the name of the requesting office.
	Name string `json:"name"`
	// Host is the host name of the requesting office.
	Host string `json:"host"`
	From string `json:"from"` // network address that the request came from
	Code string `json:"code"` // verification code; compare it with the code that the requesting office shows
	// Since is when the request was made.
	Since        time.Time `json:"since"`
	State        string    `json:"state"`           // always "pending"; approved, rejected and expired requests are not listed
	NameConflict string    `json:"clash,omitempty"` // warning in English if an office with the same name exists
}

// NodeChange updates the settings of an office. Omitted (nil) fields are left unchanged.
type NodeChange struct {
	// Name is the name of the office to update.
	Name string `json:"name"`
	// DisplayName is the name that users see, such as "Plzeň".
	DisplayName *string `json:"shown,omitempty"`
	// Candidate sets whether the office is a master candidate, which can become master and read all
	// password hashes. If it is false, the office can do neither and is called branch-only.
	Candidate *bool `json:"candidate,omitempty"`
	// MX sets whether the office has an MX record and accepts mail from the Internet. If MX is
	// omitted and Candidate is set, MX takes the value of Candidate.
	MX *bool `json:"mx,omitempty"`
	// Outbound is the route for external mail sent by the office's users: "master" (through the
	// master), "direct" (from the office itself) or "none" (external mail is not sent).
	Outbound *string `json:"outbound,omitempty"`
	// Priority is the office's rank when a master is elected and when a gateway (an office that sends mail
	// to the Internet) is chosen. Higher values are preferred.
	Priority *int `json:"priority,omitempty"`
	// ClientName is the host name that the office's users enter in mail clients. An empty string
	// selects the host name that all offices share.
	ClientName *string `json:"client_name,omitempty"`
	// CopyLimit is the highest rate of the office's replicas, backups and other copies, such as "1Mbit",
	// "500 kbit/s" or "200kB/s". It must be at least 100 kbit/s. "none" or an empty string removes the
	// limit and its hours.
	CopyLimit *string `json:"copy_limit,omitempty"`
	// CopyLimitHours is the part of each day in which the copy limit applies, such as "7-18" or
	// "22:30-6:00". It is in the company's time zone unless another follows, as in "7-18 Europe/London".
	// With "always" or an empty string, the limit always applies.
	CopyLimitHours *string `json:"copy_limit_hours,omitempty"`
	// Replaces names a revoked office that the office being updated replaces. It takes over the revoked
	// office's users, who start with empty mailboxes, and receives the mail that is queued for them. The
	// two offices may have the same name. If they do, or if the replacement has no users of its own, it also
	// inherits the users who were failed over, and the office's automatic groups, access rules and settings.
	// The request can be repeated.
	Replaces string `json:"replaces,omitempty"`
}

// Settings holds the company-wide settings.
type Settings struct {
	MaxMessageBytes int64  `json:"max_message"` // maximum message size in bytes
	Quota           int64  `json:"quota"`       // default mailbox quota in bytes; 0 for unlimited
	Smarthost       string `json:"smarthost"`   // host or host:port that relays all external mail; empty for direct delivery
	// MTASTS is the MTA-STS policy mode (RFC 8461), which asks other mail servers to deliver only
	// over verified TLS: "enforce", "testing" or "none".
	MTASTS string `json:"mta_sts"`
	// SmarthostUser is the user name for the smart host. It is omitted if no authentication is
	// used.
	SmarthostUser string `json:"smarthost_user,omitempty"`
	ClientName    string `json:"client_name"` // shared host name for mail clients; if empty, each office's own host name is used
	Postmaster    string `json:"postmaster"`  // user or group that receives mail to postmaster@ and abuse@
	// ACME selects the CA that issues certificates for mail clients and browsers: "letsencrypt",
	// the HTTPS URL of an ACME directory, or an empty string for the company's own CA.
	ACME string `json:"acme"`
	// TimeZone is the company's time zone, such as "Europe/Prague". It applies to generated text,
	// to working hours, and to events that have no time zone of their own. If it is empty, each
	// office uses the time zone of its machine.
	TimeZone string `json:"time_zone"`
	// Language is the language of alerts and other system messages: "en", "cs" or "de". An empty
	// string means English. Users who have chosen a language receive messages in that language.
	Language string `json:"language"`
	// AdminsFrom lists the IP addresses and networks from which administrators may open the admin
	// console, in addition to the offices' local networks. It is a comma-separated list, or
	// "anywhere".
	AdminsFrom string `json:"admins_from"`
	// Recall is true if users can recall a message from colleagues who have not read it, within an
	// hour of sending. It is true by default.
	Recall bool `json:"recall"`
	// LDAPAddressBook is true if every office serves the company address list over LDAP.
	LDAPAddressBook bool `json:"ldap_address_book"`
	// POP3 is true if users can fetch their inbox by POP3. It is false by default.
	POP3 bool `json:"pop3"`
	// ExternalForwarding is "allow" (the default) or "forbid". If it is "forbid", no mailbox
	// automatically forwards mail to an external address, either directly or through an alias or
	// group.
	ExternalForwarding string `json:"external_forwarding"`
	// TwoFactor says when a sign-in needs a second factor: "off" (never), "optional" (if the account has
	// set one up), "external" (also for any sign-in from outside the offices' networks) or "required"
	// (always).
	TwoFactor string `json:"two_factor"`
	// TwoFactorDeadline is the end of the grace period in which accounts must set up a second
	// factor. It is omitted if there is no grace period.
	TwoFactorDeadline time.Time `json:"two_factor_deadline,omitzero"`
	// MailServers holds the server settings to enter in a mail client.
	MailServers MailServers `json:"mail_servers"`
	// LocalDNS is the record to add to the DNS server of the responding office's local network. It
	// is omitted if the office's local address is unknown.
	LocalDNS *LocalDNSRecord `json:"inside,omitempty"`
}

// MailServers holds the server settings for mail clients. All ports use implicit TLS, and the user
// name is the email address.
type MailServers struct {
	// Host is the host name for both IMAP and message submission.
	Host string `json:"host"`
	// IMAPPort is the TCP port for IMAP.
	IMAPPort int `json:"imap_port"`
	// SubmissionPort is the TCP port for sending mail (SMTP submission).
	SubmissionPort int `json:"submission_port"`
	// LDAPPort is the TCP port of the LDAP address book. It is omitted while the LDAP address book
	// is off.
	LDAPPort int `json:"ldap_port,omitempty"`
	// LDAPBase is the search base of the LDAP address book. It is omitted while the LDAP address
	// book is off.
	LDAPBase string `json:"ldap_base,omitempty"`
	// POP3Port is the TCP port for POP3. It is omitted while POP3 is off.
	POP3Port int `json:"pop3_port,omitempty"`
}

// CertificateAuthority is the company's own CA. It issues the certificates served to mail clients
// and browsers unless a public CA is used.
type CertificateAuthority struct {
	Certificate string `json:"certificate"` // CA certificate in PEM format
	Fingerprint string `json:"sha256"`      // SHA-256 fingerprint of the certificate, as AB:CD:…
	// Expires is when the CA certificate expires.
	Expires time.Time `json:"ends"`
	// Needed is true if clients must trust this CA, and false while a public CA issues the
	// certificates.
	Needed bool `json:"needed"`
}

// SettingsChange updates the company-wide settings. Omitted (nil) fields are left unchanged.
type SettingsChange struct {
	// MaxMessageBytes is the maximum message size in bytes.
	MaxMessageBytes *int64 `json:"max_message,omitempty"`
	// Quota is the default mailbox quota in bytes, or 0 for unlimited.
	Quota *int64 `json:"quota,omitempty"`
	// MTASTS is the MTA-STS policy mode (RFC 8461): "enforce", "testing" or "none".
	MTASTS *string `json:"mta_sts,omitempty"`
	// Smarthost is the host or host:port that relays all external mail, or an empty string for
	// direct delivery. Changing it clears the credentials of the previous smart host.
	Smarthost *string `json:"smarthost,omitempty"`
	// SmarthostUser is the user name for the smart host.
	SmarthostUser *string `json:"smarthost_user,omitempty"`
	// SmarthostPassword is the password for the smart host. It is never returned.
	SmarthostPassword *string `json:"smarthost_password,omitempty"`
	// ClientName is the shared host name for mail clients. With an empty string, each office's own
	// host name is used.
	ClientName *string `json:"client_name,omitempty"`
	// Postmaster is the address of the user or group that receives mail to postmaster@ and abuse@.
	Postmaster *string `json:"postmaster,omitempty"`
	// ACME selects the CA that issues certificates: "letsencrypt", the HTTPS URL of an ACME
	// directory, or an empty string for the company's own CA.
	ACME *string `json:"acme,omitempty"`
	// TimeZone is the company's time zone, such as "Europe/Prague". With an empty string, each
	// office uses the time zone of its machine.
	TimeZone *string `json:"time_zone,omitempty"`
	// Language is the language of alerts and other system messages: "en", "cs" or "de".
	Language *string `json:"language,omitempty"`
	// AdminsFrom lists the IP addresses and networks from which administrators may open the admin
	// console, in addition to the offices' local networks. It is a comma-separated list, or
	// "anywhere".
	AdminsFrom *string `json:"admins_from,omitempty"`
	// BaseAdminsFrom is the list in AdminsFrom as you last read it. If it is set, concurrent additions and removals are preserved.
	BaseAdminsFrom []string `json:"seen_admins_from,omitzero"`
	// Recall turns message recall on or off. Messages that were already recalled stay recalled.
	Recall *bool `json:"recall,omitempty"`
	// LDAPAddressBook turns the LDAP address book on or off. Turning it off ends all LDAP sessions.
	LDAPAddressBook *bool `json:"ldap_address_book,omitempty"`
	// POP3 turns POP3 on or off. Turning it off ends the open sessions.
	POP3 *bool `json:"pop3,omitempty"`
	// ExternalForwarding sets whether mailboxes may automatically forward mail to external
	// addresses: "allow" or "forbid". Only company administrators may change it.
	ExternalForwarding *string `json:"external_forwarding,omitempty"`
	// TwoFactor sets when a sign-in needs a second factor: "off" (never), "optional" (if the account has
	// set one up), "external" (also for any sign-in from outside the offices' networks) or "required"
	// (always). Only company administrators may change it.
	TwoFactor *string `json:"two_factor,omitempty"`
	// TwoFactorGraceDays is the grace period for setting up a second factor, from 0 to 365 days from now.
	// Until it ends, accounts without one can sign in with only a password. If it is omitted and TwoFactor
	// is tightened to "external" or "required", the period is 14 days.
	TwoFactorGraceDays *int `json:"two_factor_grace_days,omitempty"`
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

// QueueEntry is a queued message that is waiting for delivery to one destination, such as an office or
// an external domain. It includes only the recipients at that destination.
type QueueEntry struct {
	Office string `json:"at,omitempty"` // name of the office where the message is queued
	// ID identifies the entry in that office's queue.
	ID        string `json:"id"`
	MessageID string `json:"message"` // ID that identifies the message at all offices, as shown in a trace
	// From is the envelope sender.
	From string `json:"from"`
	// Subject is the message's Subject header. Each office provides it for the 200 oldest messages of a list.
	Subject string `json:"subject,omitempty"`
	// Destination is where the message is going: an office name, an external domain, "local" or "gateway".
	// "local" means the mailboxes at the office that holds the queue. "gateway" means any office that
	// sends mail to the Internet.
	Destination string `json:"destination"`
	// Size is the size of the message in bytes.
	Size int64 `json:"size"`
	// Accepted is when the message was accepted.
	Accepted time.Time `json:"accepted"`
	// Attempts is the highest number of delivery attempts made for any recipient.
	Attempts       int        `json:"attempts"`
	NextAttempt    *time.Time `json:"next,omitempty"` // time of the next delivery attempt; omitted if none is scheduled
	RetryCondition string     `json:"when,omitempty"` // when delivery will continue, in English, such as "when praha is online"
	Reason         string     `json:"reason"`         // why the message is queued, such as the last server reply
	// Held says why delivery is suspended until an administrator releases or deletes the message: "by an
	// admin" (put on hold) or "undeliverable". It is omitted if the message is not held.
	Held string `json:"held,omitempty"`
	// Recipients lists the queued recipients.
	Recipients []QueueRecipient `json:"recipients"`
}

// CompanyQueue is the combined mail queue of all offices.
type CompanyQueue struct {
	// Entries lists the queued messages. Long queues are truncated.
	Entries     []QueueEntry    `json:"entries"`
	More        []QueueOverflow `json:"more,omitempty"`   // number of unlisted messages for each office and destination
	Unreachable []string        `json:"silent,omitempty"` // names of the offices that did not respond
	// LocalOnly is true if only the responding office's queue is listed. This happens at a branch-only
	// office, which has restricted privileges and is not allowed to query the other offices.
	LocalOnly bool `json:"only_here,omitempty"`
}

// QueueOverflow is the number of queued messages for one destination that are omitted from a
// listing.
type QueueOverflow struct {
	// Office is the name of the office where the messages are queued.
	Office string `json:"at"`
	// Destination is where the messages are going: an office name, an external domain, "local" or
	// "gateway". "local" means the mailboxes at the office that holds the queue. "gateway" means any
	// office that sends mail to the Internet.
	Destination string `json:"destination"`
	// Messages is the number of omitted messages.
	Messages int `json:"messages"`
}

// Unlisted returns the total number of queued messages that Entries omits.
func (q *CompanyQueue) Unlisted() (n int) {
	for _, m := range q.More {
		n += m.Messages
	}
	return n
}

// QueueRecipient is a recipient of a queued message.
type QueueRecipient struct {
	// Address is the recipient's email address.
	Address string `json:"address"`
	// State is "waiting" (queued for delivery), "held" (put on hold by an administrator),
	// "undeliverable" (awaiting an administrator's decision), "quarantined" or "done" (no longer
	// queued).
	State     string `json:"state"`
	LastReply string `json:"last_reply,omitempty"` // reply of the server that last declined the message
}

// QueueSelector selects a single queue entry by ID, all entries for a destination, or the entire
// queue.
type QueueSelector struct {
	Office string `json:"at,omitempty"` // office whose queue to use; default: the office that receives the request
	// ID selects a single entry.
	ID string `json:"id,omitempty"`
	// Destination selects all entries for one destination: an office name, an external domain, "local"
	// (mailboxes at the office that holds the queue) or "gateway" (any office that sends mail to the
	// Internet). It is ignored if ID is set.
	Destination string `json:"destination,omitempty"`
	// All selects all entries.
	All bool `json:"all,omitempty"`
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
}

// Describe returns sentences for display that say what the discarded change did.
func (c DiscardedChange) Describe() []string {
	if lines, _ := (Event{Text: c.Description}).Describe(); len(lines) > 0 {
		return lines
	}
	return []string{c.Description}
}
