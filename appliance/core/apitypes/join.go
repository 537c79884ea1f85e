package apitypes

import "time"

// InitRequest sets up a new company, with the receiving node as its first office.
type InitRequest struct {
	// Domain is the company's mail domain, such as "company.com".
	Domain    string `json:"domain"`
	AdminName string `json:"admin_name"` // name of the first administrator and of the first mailbox; default "admin"
	// AdminFullName is the name that recipients see for the first mailbox, such as "Jana Nováková". It is optional.
	AdminFullName string `json:"admin_full_name,omitempty"`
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
	// Decline lists the protections that stay off without an alert: "filter", "replicas", "backups" or "archive".
	// Replicas are on unless they are listed.
	Decline []string `json:"decline,omitempty"`
	// CreatesBackupKey creates the backup key, unless backups are declined. Backups then start by themselves when a second
	// office can store them. Set it only if the response reaches an administrator and no log.
	CreatesBackupKey bool `json:"create_backup_key,omitempty"`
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
	// LocalURL is the admin console's URL by the machine's IP address. It is omitted if other machines cannot open one.
	LocalURL string `json:"local_url,omitempty"`
	// BackupKey is the only key that can decrypt the backups. It is returned only once, and only if the request asked for it.
	BackupKey string `json:"backup_key,omitempty"`
	// Fingerprint belongs on the key sheet with BackupKey.
	Fingerprint string `json:"fingerprint,omitempty"`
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
	// BranchOnly makes the new office branch-only even if its token is for a master candidate: it never becomes
	// master and stores only its own users' password hashes.
	BranchOnly  bool   `json:"member,omitempty"`
	DisplayName string `json:"shown,omitempty"` // display name of this office; ignored if the office already has one
	// Name is the name under which this office joins, such as "brno". Without Host, it also replaces the former
	// name at the start of the host name. If Name or Host is set, an empty Target continues the last join.
	Name string `json:"name,omitempty"`
	// Host is the host name under which this office joins. The company completes a single label with its first
	// domain. Without Name, a name that was the first label of the host name follows it. The office restarts
	// if either changes.
	Host string `json:"host,omitempty"`
	// Encrypt encrypts the data directory of a new branch-only office. By default, that happens if the office was announced so,
	// which false does not override, or if it takes the name of an encrypted office.
	Encrypt *bool `json:"encrypt,omitempty"`
}

// EncryptionPrice is what an administrator sees before choosing an encrypted disk.
const EncryptionPrice = "After a restart without a reachable master, or at a new public address, somebody must unlock an encrypted office."

// ErrJoinsBranchOnly returns the error for an approval as a master candidate of an office that must be branch-only.
func ErrJoinsBranchOnly(name string) error {
	return Errorf(Conflict, "pending.branch-only", "%s joins as a branch-only or encrypted office.", name).
		WithNext("Admit it as a branch-only office. You can change its role afterward.")
}

// JoinAnswer is what a joining office has learned from the company before it is admitted.
type JoinAnswer struct {
	// Code is the code that an administrator compares before approving the request. It is omitted if no request is waiting.
	Code string `json:"code,omitempty"`
	// IsAnnounced is true if the request waits and the company expects this office, by its name and address.
	IsAnnounced bool `json:"announced,omitempty"`
	// ClockOffsetSeconds is how far this office's clock is ahead of the company's.
	ClockOffsetSeconds int64 `json:"clock_offset_s"`
	// IsClockWrong is true if that difference must be corrected.
	IsClockWrong bool `json:"clock_wrong,omitempty"`
}

// JoinEndpoint is an existing office, discovered on the network, that a new office can contact to
// join the company.
type JoinEndpoint struct {
	Address string `json:"address"` // network address, as address:port
	// Code is the verification code that the endpoint presented. Compare it with the code in that office's
	// status: if they differ, the connection is being intercepted.
	Code string `json:"code"`
}

// JoinSuggestion is an office that the DNS of the local network names. It is not verified, so an administrator must confirm it.
type JoinSuggestion struct {
	Target string `json:"target"` // host name, or host:port; empty if there is no suggestion
	Domain string `json:"domain"` // domain whose _posthouse._udp SRV record names the office
}

// JoinApproval approves a new office's request to join the company.
type JoinApproval struct {
	ID string `json:"id"` // ID prefix, name or verification code of the requesting office
	// Candidate makes the new office a master candidate, which can become master, even if it asked to be branch-only.
	// Otherwise it is branch-only.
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
	// hashes.
	Candidate bool `json:"candidate,omitempty"`
	// BranchOnly restricts the joining office: it never becomes master and can read only its own users'
	// password hashes. This is the default, and cannot be combined with Candidate.
	BranchOnly bool `json:"member,omitempty"`
	// Relay makes the joining machine a relay server: a master candidate that is normally the master, MX and gateway, and
	// stores no mailboxes, replicas, archive copies or backups. It cannot be combined with BranchOnly or Reusable.
	Relay bool `json:"relay,omitempty"`
	// WaitsForSwitch makes a relay server join with the outbound mode "none", so that the offices keep sending until that is changed.
	WaitsForSwitch bool `json:"waits_for_switch,omitempty"`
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
	// AnnouncementNote says in English why an announcement of this name has not admitted the office.
	AnnouncementNote string `json:"announcement_note,omitempty"`
}
