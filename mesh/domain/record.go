package domain

import (
	"slices"
	"time"

	"posthouse/mesh"
)

// Time is a moment in milliseconds since 1970, UTC. Zero means "never" or "not yet". Every Time in the state came from
// a command, so it was read once from the master's clock and is the same on all nodes.
type Time int64

// TimeOf converts a time.Time, truncating it to milliseconds.
func TimeOf(t time.Time) Time { return Time(t.UnixMilli()) }

// Std converts t to a time.Time. Zero becomes the zero time.Time.
func (t Time) Std() time.Time {
	if t == 0 {
		return time.Time{}
	}
	return time.UnixMilli(int64(t)).UTC()
}

// Records are immutable once they are in the state: a command replaces a record and never modifies it. A caller may
// keep a pointer from a query but must not write through it. The numbers in the tags are the CBOR keys of snapshots;
// never reuse one.

// Lineage is one unbroken history of the domain state. Founding starts the first, and each `posthouse mesh promote`
// another.
type Lineage struct {
	ID         mesh.ID `cbor:"1,keyasint"`
	Generation uint64  `cbor:"2,keyasint"`
	// Fork is the last index that this lineage shares with the previous one, or 0 for the first.
	Fork  uint64 `cbor:"3,keyasint,omitempty"`
	Since Time   `cbor:"4,keyasint,omitempty"`
}

// Domain is a mail domain with its aliases.
type Domain struct {
	ID   mesh.ID `cbor:"1,keyasint"`
	Name string  `cbor:"2,keyasint"` // as given; the name that new addresses get
	// Aliases are further names that share the same local parts, including former names after a rename.
	Aliases []string `cbor:"3,keyasint,omitempty"`
	// Postmaster is the user or group that receives mail for postmaster@ and abuse@ if no such address exists. If it is
	// zero, Settings.Postmaster applies, and then the oldest user.
	Postmaster mesh.ID `cbor:"4,keyasint"`
	// Made is the index of the command that created the domain, or 0 for the mesh's first domain. The oldest is the
	// company's main domain.
	Made uint64 `cbor:"5,keyasint,omitempty"`
}

// Names returns all names of the domain, starting with the current one.
func (d *Domain) Names() []string { return append([]string{d.Name}, d.Aliases...) }

// Node is a current or former member of the mesh.
type Node struct {
	ID   mesh.NodeID  `cbor:"1,keyasint"`
	Name string       `cbor:"2,keyasint"`
	Host string       `cbor:"3,keyasint,omitempty"`
	Key  mesh.KeyHash `cbor:"4,keyasint"`
	// Addresses are the host:port addresses at which other nodes dial it.
	Addresses []string `cbor:"5,keyasint,omitempty"`
	// Voter marks a candidate, which may become the master and can open all secrets. MX means that the node has an MX
	// record and accepts external mail.
	Voter bool `cbor:"6,keyasint"`
	MX    bool `cbor:"7,keyasint"`
	// Priority orders voters and gateways: higher is preferred.
	Priority int `cbor:"8,keyasint,omitempty"`
	// ClientName is the host name that this office's mail clients are configured with; "" means Settings.ClientName.
	ClientName string `cbor:"9,keyasint,omitempty"`
	Admitted   Time   `cbor:"10,keyasint"`
	AdmittedBy string `cbor:"11,keyasint,omitempty"`
	// Removed is set when the node left or was revoked. Revoked means that its key is never accepted again.
	Removed Time `cbor:"12,keyasint,omitempty"`
	Revoked bool `cbor:"13,keyasint,omitempty"`
	// Version is the software version that the node last reported, and Level its feature level.
	Version string `cbor:"14,keyasint,omitempty"`
	Level   uint32 `cbor:"15,keyasint"`
	// ReplacedBy is the node that took over the homes, or 0.
	ReplacedBy mesh.NodeID `cbor:"16,keyasint,omitempty"`
	// RevokedKeys are the node's earlier keys, which were revoked before it rejoined with a new one.
	RevokedKeys []mesh.KeyHash `cbor:"19,keyasint,omitempty"`
	// Incarnation increases when the node has recovered from an older image of its disk. Whatever peers knew of an
	// earlier incarnation is obsolete.
	Incarnation uint64 `cbor:"17,keyasint,omitempty"`
	// Seal is the key to which secrets for the node are sealed; it never changes.
	Seal mesh.SealKey `cbor:"18,keyasint"`
}

// Member reports whether the node is admitted now.
func (n *Node) Member() bool { return n.Removed == 0 }

// Admin is an administrator: a separate account without a mailbox. Only candidates can check its password.
type Admin struct {
	ID   mesh.ID `cbor:"1,keyasint"`
	Name string  `cbor:"2,keyasint"` // such as "anna"
	// Verifier is an argon2id PHC string, sealed to the candidates.
	Verifier    Sealed `cbor:"3,keyasint"`
	CredVersion uint64 `cbor:"4,keyasint"` // incremented by each password change
	Created     Time   `cbor:"5,keyasint,omitempty"`
}

// User is a person with a mailbox.
type User struct {
	ID      mesh.ID        `cbor:"1,keyasint"`
	Mailbox mesh.MailboxID `cbor:"2,keyasint"`
	// Address is the primary address as it was entered, and Aliases are additional addresses.
	Address string   `cbor:"3,keyasint"`
	Aliases []string `cbor:"4,keyasint,omitempty"`
	Name    string   `cbor:"5,keyasint,omitempty"` // display name
	// Home is the node that hosts the mailbox. HomeVersion is incremented whenever it changes.
	Home        mesh.NodeID `cbor:"6,keyasint"`
	HomeVersion uint64      `cbor:"7,keyasint"`
	// Before lists the mailbox's former homes.
	Before []mesh.NodeID `cbor:"17,keyasint,omitempty"`
	// Verifier is a sealed argon2id PHC string. If it is nil, the user cannot log in with a password.
	Verifier    *Sealed `cbor:"8,keyasint,omitempty"`
	CredVersion uint64  `cbor:"9,keyasint,omitempty"` // incremented by each password change
	// SendAs are further addresses that the user may send from.
	SendAs   []string `cbor:"11,keyasint,omitempty"`
	Disabled bool     `cbor:"12,keyasint,omitempty"` // cannot log in; mail is still delivered
	Quota    int64    `cbor:"13,keyasint,omitempty"` // bytes; 0 means Settings.Quota
	Created  Time     `cbor:"14,keyasint,omitempty"`
	// Deleted is when the user was deleted, or 0. A deleted user has no address and cannot log in, but can be restored
	// for DeletedLife. Groups and aliases keep their references.
	Deleted Time `cbor:"15,keyasint,omitempty"`
	// Attributes holds the per-user data of features; see values.go.
	Attributes map[string]string `cbor:"16,keyasint,omitempty"`
}

// at returns a copy of the user with another home.
func (u User) at(home mesh.NodeID) *User {
	if !slices.Contains(u.Before, u.Home) {
		u.Before = append(slices.Clone(u.Before), u.Home)
	}
	u.Home, u.HomeVersion = home, u.HomeVersion+1
	return &u
}

// DeletedLife is how long a deleted user can be restored, in milliseconds.
const DeletedLife Time = 30 * 24 * 3600 * 1000

// Restorable reports whether a deleted user can still be restored.
func (u *User) Restorable(now Time) bool { return u.Deleted != 0 && now < u.Deleted+DeletedLife }

// Target is a member of a group or the target of an alias: exactly one field
// is set.
type Target struct {
	ID      mesh.ID `cbor:"1,keyasint"`           // user or group
	Address string  `cbor:"2,keyasint,omitempty"` // any address, including an external one
}

// Group is an address with many members.
type Group struct {
	ID      mesh.ID  `cbor:"1,keyasint"`
	Address string   `cbor:"2,keyasint"`
	Aliases []string `cbor:"3,keyasint,omitempty"`
	Name    string   `cbor:"4,keyasint,omitempty"`
	Members []Target `cbor:"5,keyasint,omitempty"`
	// Owner receives the bounces of mail to the group; "" sends them to the sender.
	Owner string `cbor:"6,keyasint,omitempty"`
	// Outside lets external senders write to the group.
	Outside bool `cbor:"7,keyasint,omitempty"`
}

// Alias is an address that expands to others.
type Alias struct {
	ID      mesh.ID  `cbor:"1,keyasint"`
	Address string   `cbor:"2,keyasint"`
	Targets []Target `cbor:"3,keyasint"`
}

// Device lets a scanner or printer submit without logging in.
type Device struct {
	ID      mesh.ID     `cbor:"1,keyasint"`
	Name    string      `cbor:"2,keyasint,omitempty"`
	Node    mesh.NodeID `cbor:"3,keyasint,omitempty"` // 0: at every node
	CIDR    string      `cbor:"4,keyasint"`
	Senders []string    `cbor:"5,keyasint,omitempty"` // addresses it may send from
}

// Settings are the mesh-wide settings.
type Settings struct {
	MaxMessage int64   `cbor:"1,keyasint"`           // bytes, default 72 MiB
	Smarthost  string  `cbor:"2,keyasint,omitempty"` // see ParseSmarthost; "" sends directly
	ClientName string  `cbor:"3,keyasint,omitempty"` // the stable host name that mail clients are configured with
	MeshName   string  `cbor:"4,keyasint,omitempty"` // the display name of the mesh
	Postmaster mesh.ID `cbor:"5,keyasint"`           // user or group, see Domain.Postmaster
	Quota      int64   `cbor:"6,keyasint,omitempty"` // bytes per mailbox; 0 means unlimited
	// TakeBack is how long a node of higher priority must be in steady contact before it regains the master role, in
	// milliseconds; 0 means 60 s.
	TakeBack int64 `cbor:"7,keyasint,omitempty"`
	// Values and Secrets hold the data of features; see values.go.
	Values  map[string]string `cbor:"8,keyasint,omitempty"`
	Secrets map[string]Secret `cbor:"9,keyasint,omitempty"`
}

// DefaultMaxMessage is 72 MiB, which allows 50 MB of attachments.
const DefaultMaxMessage = 72 << 20

// Token is a join token: the state holds its public key, never its seed.
type Token struct {
	ID       mesh.ID       `cbor:"1,keyasint"`
	Public   []byte        `cbor:"2,keyasint"` // Ed25519, 32 bytes
	Created  Time          `cbor:"3,keyasint"`
	By       string        `cbor:"4,keyasint,omitempty"`
	Expires  Time          `cbor:"5,keyasint"`
	Reusable bool          `cbor:"6,keyasint,omitempty"`
	UsedBy   []mesh.NodeID `cbor:"7,keyasint,omitempty"`
	UsedAt   Time          `cbor:"8,keyasint,omitempty"`
	Revoked  Time          `cbor:"9,keyasint,omitempty"`
	RevokedB string        `cbor:"10,keyasint,omitempty"`
	Name     string        `cbor:"11,keyasint,omitempty"` // the only node name that may use it; "" for any
	Plain    bool          `cbor:"12,keyasint,omitempty"` // nodes that join with it become plain members
}

// PendingState is the state of a join request.
type PendingState uint8

// The states of a join request.
const (
	PendingOpen PendingState = iota
	PendingApproved
	PendingRefused
	PendingExpired
)

// Pending is a request to join without a token.
type Pending struct {
	ID        mesh.ID      `cbor:"1,keyasint"`
	Key       mesh.KeyHash `cbor:"2,keyasint"`
	Name      string       `cbor:"3,keyasint"`
	Host      string       `cbor:"4,keyasint,omitempty"`
	Addresses []string     `cbor:"5,keyasint,omitempty"`
	Code      string       `cbor:"6,keyasint,omitempty"` // the short code that both sides show
	Asked     Time         `cbor:"7,keyasint"`
	Expires   Time         `cbor:"8,keyasint"`
	State     PendingState `cbor:"9,keyasint,omitempty"`
	Decided   Time         `cbor:"10,keyasint,omitempty"`
	By        string       `cbor:"11,keyasint,omitempty"`
	Node      mesh.NodeID  `cbor:"12,keyasint,omitempty"` // the requested ID; certain only once approved
	Seal      mesh.SealKey `cbor:"13,keyasint"`
	Plain     bool         `cbor:"14,keyasint,omitempty"` // asks to join as a plain member
	From      string       `cbor:"15,keyasint,omitempty"` // the network address that it came from
	Level     uint32       `cbor:"16,keyasint,omitempty"` // the node's feature level; 0 if unknown
}

// StateAt returns State, except that an open request that is past its time counts as expired.
func (p *Pending) StateAt(now Time) PendingState {
	if p.State == PendingOpen && now >= p.Expires {
		return PendingExpired
	}
	return p.State
}

// Entry is one journal entry: a command, its actor and its result. The journal keeps the last JournalSize entries. It
// answers repeated commands, serves as the audit log, and lists what the other side of a fork did.
type Entry struct {
	Index uint64      `cbor:"1,keyasint"`
	Term  uint64      `cbor:"2,keyasint"`
	At    Time        `cbor:"3,keyasint"`
	ID    mesh.ID     `cbor:"4,keyasint"`
	Actor string      `cbor:"5,keyasint,omitempty"`
	Via   mesh.NodeID `cbor:"6,keyasint,omitempty"` // the proposing node
	Kind  Kind        `cbor:"7,keyasint"`
	Text  string      `cbor:"8,keyasint,omitempty"` // a one-line description
	Res   Result      `cbor:"9,keyasint"`
}

// JournalSize is how many commands the state remembers.
const JournalSize = 10_000
