package apitypes

import "time"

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
	// IsHostUnresolved is true for a master candidate whose host name is not known to have an address.
	IsHostUnresolved bool `json:"host_unresolved,omitempty"`
	// State is "fresh" (not set up), "joining" (joining the company), "serving" (running normally),
	// "draining" (finishing its work before it stops), "left" (stopped) or "unreachable".
	State string `json:"state"`
	Role  string `json:"role"` // role in elections: "master", "voter" or "member" (does not vote)
	// IsInMaintenance is true while the office is in maintenance mode, regardless of State. The command
	// "posthouse office drain" starts that mode, and "posthouse office resume" ends it.
	IsInMaintenance bool `json:"maintenance,omitempty"`
	// IsReverted is true while the office runs on an older copy of its disk and has not been readmitted. State is "serving",
	// but the responding office exchanges no mail with it.
	IsReverted bool `json:"reverted,omitempty"`
	// IsEncrypted is true if the office's disk is encrypted, and opens only with the master's help or the recovery key.
	IsEncrypted bool `json:"encrypted,omitempty"`
	// IsLocked is true while an encrypted office is known to wait for unlocking. State is "unreachable" or "left".
	IsLocked bool `json:"locked,omitempty"`
	// Restart is set while the office is out of service for a restart that Posthouse has started, until that is overdue.
	Restart *PlannedRestart `json:"restart,omitempty"`
	// Candidate is true if the office is a master candidate: it can become master and stores all password
	// hashes. Otherwise the office is branch-only, a role with fewer privileges for sites where the
	// machine might be stolen.
	Candidate bool `json:"candidate"`
	// Relay is true for a relay server: a master candidate that stores no mailboxes, replicas, archive copies or backups.
	Relay bool `json:"relay,omitempty"`
	// IsUnverified is true for an office that joined by its announced address, until an administrator has compared its code.
	IsUnverified bool `json:"unverified,omitempty"`
	// ComparisonCode is the code to compare while the office is unverified.
	ComparisonCode string `json:"comparison_code,omitempty"`
	// MX is true if the office has an MX record and accepts mail from the Internet.
	MX bool `json:"mx"`
	// QueuedAt is the number of messages that wait for the office, by the name of each reachable office that holds some.
	QueuedAt map[string]int `json:"queued_at,omitempty"`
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
	// BranchName is the name for clients that a branch-only office has if ClientName is empty. In public DNS, it is an alias of
	// the shared host name.
	BranchName string `json:"branch_name,omitempty"`
	// IsBranchNameInUse is true once BranchName resolves and has trusted certificates. Until then, users are given the shared name.
	IsBranchNameInUse bool `json:"branch_name_in_use,omitempty"`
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
	// IsMetered is true if the office's line is marked as metered; see NodeChange.Metered.
	IsMetered bool `json:"metered,omitempty"`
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

// RoleLabel returns the office's role as users see it: "master", "master candidate", "relay server", "master, relay server",
// "branch-only" or "branch-only, encrypted". A branch-only office never becomes master and stores only its own users' secrets.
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
	case m.IsEncrypted:
		return "branch-only, encrypted"
	}
	return "branch-only"
}

// NodeChange updates the settings of an office. Omitted (nil) fields are left unchanged.
type NodeChange struct {
	// Name is the name of the office to update.
	Name string `json:"name"`
	// DisplayName is the name that users see, such as "Plzeň".
	DisplayName *string `json:"shown,omitempty"`
	// Host is the office's host name. A single label is completed with the company's first domain. The
	// office restarts under the new host name, and keeps its name.
	Host *string `json:"host,omitempty"`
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
	// Metered marks the line of a branch-only office as billed by volume. The office then has less idle traffic, but its
	// outages take up to two minutes to be noticed.
	Metered *bool `json:"metered,omitempty"`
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

// IsAbsent reports whether the office is unreachable or stopped.
func (m Member) IsAbsent() bool { return m.State == "unreachable" || m.State == "left" }

// QueuedMessages returns the sum of QueuedAt.
func (m Member) QueuedMessages() (total int) {
	for _, count := range m.QueuedAt {
		total += count
	}
	return total
}
