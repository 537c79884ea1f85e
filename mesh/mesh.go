// Package mesh defines the basic types shared across the mesh: node identities, what a node knows
// about its peers, and the identifiers that other packages refer to.
//
// It contains no logic beyond parsing, formatting and Sleep. It imports no other package of this project,
// so any package may import it.
package mesh

import (
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"time"
)

// NodeID permanently identifies a node. It is 64 random bits and is never reused, whereas a node's name and key may
// change. The zero NodeID means "no node".
type NodeID uint64

// String returns 16 lower-case hexadecimal digits.
func (n NodeID) String() string { return fmt.Sprintf("%016x", uint64(n)) }

// ParseNodeID parses the format that NodeID.String returns.
func ParseNodeID(s string) (NodeID, error) {
	v, err := strconv.ParseUint(s, 16, 64)
	if err != nil || len(s) != 16 {
		return 0, fmt.Errorf("node id %q: want 16 hexadecimal digits", s)
	}
	return NodeID(v), nil
}

// MarshalText implements encoding.TextMarshaler.
func (n NodeID) MarshalText() ([]byte, error) { return []byte(n.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (n *NodeID) UnmarshalText(b []byte) (err error) { *n, err = ParseNodeID(string(b)); return err }

// ID is a random 128-bit identifier of a user, group, alias, domain, lineage or command. Nothing on disk or on the wire
// is keyed by an address or a name.
type ID [16]byte

var errID = errors.New("want 32 hexadecimal digits")

// String returns 32 lower-case hexadecimal digits.
func (i ID) String() string { return hex.EncodeToString(i[:]) }

// IsZero reports whether i is unset.
func (i ID) IsZero() bool { return i == ID{} }

// ParseID parses the format that ID.String returns.
func ParseID(s string) (i ID, err error) {
	if len(s) == 2*len(i) { // hex.Decode panics when the destination is too short
		if _, err := hex.Decode(i[:], []byte(s)); err == nil {
			return i, nil
		}
	}
	return ID{}, fmt.Errorf("id %q: %w", s, errID)
}

// MarshalText implements encoding.TextMarshaler.
func (i ID) MarshalText() ([]byte, error) { return []byte(i.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (i *ID) UnmarshalText(b []byte) (err error) { *i, err = ParseID(string(b)); return err }

// MailboxID identifies the mailbox of a user or room, with all its folders. It is stable across renames and moves
// between nodes.
type MailboxID ID

// String returns 32 lower-case hexadecimal digits.
func (m MailboxID) String() string { return ID(m).String() }

// IsZero reports whether m is unset.
func (m MailboxID) IsZero() bool { return m == MailboxID{} }

// MarshalText implements encoding.TextMarshaler.
func (m MailboxID) MarshalText() ([]byte, error) { return ID(m).MarshalText() }

// UnmarshalText implements encoding.TextUnmarshaler.
func (m *MailboxID) UnmarshalText(b []byte) error { return (*ID)(m).UnmarshalText(b) }

// KeyHash is the SHA-256 of a node's public key in PKIX (SubjectPublicKeyInfo) form. A peer is admitted if and only if
// the applied domain state lists its KeyHash as admitted.
type KeyHash [32]byte

// String returns 64 lower-case hexadecimal digits.
func (k KeyHash) String() string { return hex.EncodeToString(k[:]) }

// IsZero reports whether k is unset.
func (k KeyHash) IsZero() bool { return k == KeyHash{} }

// SealKey is the X25519 public key to which secrets are sealed for one node or for all candidates. It plays no part in
// admission.
type SealKey [32]byte

// IsZero reports whether k is unset.
func (k SealKey) IsZero() bool { return k == SealKey{} }

// Authority identifies the election that chose the master.
type Authority struct {
	Lineage    ID     // random; generated when the mesh is created and by `posthouse mesh promote`
	Generation uint64 // 1 for a new mesh; each promotion adds one
	Term       uint64 // the election within the lineage; never decreases
}

// State is a node's lifecycle state, as other nodes see it.
type State string

// The states of a node. A node never sees itself as Unreachable.
const (
	Fresh       State = "fresh"
	Joining     State = "joining"
	Serving     State = "serving"
	Draining    State = "draining"
	Left        State = "left"
	Unreachable State = "unreachable"
)

// Role is a node's role in the election.
type Role string

// The roles. Plain members hold a full copy of the domain state without a vote.
const (
	RoleMaster Role = "master"
	RoleVoter  Role = "voter"
	RoleMember Role = "member"
)

// Outbound is the route by which mail from a node's users reaches the Internet.
type Outbound string

// The outbound routes.
const (
	OutboundMaster Outbound = "master" // through the master or another gateway
	OutboundDirect Outbound = "direct" // from the node itself, if it is a gateway
	OutboundNone   Outbound = "none"   // no outbound mail; the node is not a gateway for others either
)

// Member describes one node of the mesh, possibly this one.
type Member struct {
	ID      NodeID
	Name    string // label, such as "plzen"
	Host    string // host name, such as "plzen.company.com"
	State   State
	Role    Role
	Gateway bool // a candidate that may send mail to the Internet, also for other nodes
	// Outbound is never "".
	Outbound Outbound
	// Offline means that the node reports that it cannot reach any mail server on the Internet.
	Offline bool
	// Maintenance reports that an administrator has drained the node. It is independent of State. Such a node
	// is a Gateway only while no other node can send.
	Maintenance bool
	// Standby reports that the node would be a Gateway, but leaves external mail to a relay server.
	Standby bool
	Version string        // software version; "" if unknown
	RTT     time.Duration // 0 when not measured
	Since   time.Time     // when State was last seen to change, by this node's clock
}

// IsRelieved reports whether the node is in maintenance or on standby, and leaves external mail to other nodes.
func (m Member) IsRelieved() bool { return (m.Maintenance || m.Standby) && !m.Gateway }

// View is an immutable snapshot of the mesh as one node sees it. A published View is replaced, never modified.
type View struct {
	Self      NodeID
	Members   []Member // every node of the domain state, ordered by name
	Master    NodeID   // 0 if no master is currently known
	Authority Authority
	// Starting means that this node has just started and has not reached the master yet.
	Starting bool
}

// Member returns the member with the given ID.
func (v *View) Member(id NodeID) (Member, bool) {
	for _, m := range v.Members {
		if m.ID == id {
			return m, true
		}
	}
	return Member{}, false
}
