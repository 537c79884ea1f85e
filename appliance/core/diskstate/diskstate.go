// Package diskstate tells every office which offices have an encrypted disk, and which of them wait to be unlocked.
// Package cluster/escrow writes the records and holds the keys.
package diskstate

import (
	"net/netip"
	"slices"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Records holds the Record of each machine with an encrypted disk, as JSON. It outlasts the membership, for a replacement.
var Records = setting.Key[Record]{Name: "disk.encryption.", Codec: setting.JSON[Record](), Owner: setting.Machine, Level: 9,
	IsReserved: true, Label: setting.Label{Name: "disk encryption", IsSecondary: true, IsPrivate: true}}

// Record describes an encrypted disk. It has no secret.
type Record struct {
	// NodeKey and UnlockingKey are the hashes of the keys that the office uses while it runs and while it is locked.
	NodeKey      string `json:"node_key"`
	UnlockingKey string `json:"unlocking_key"`
	// IsKeyOnDisk is true if the office starts without the master, because it has been a candidate.
	IsKeyOnDisk bool `json:"key_on_disk,omitempty"`
	// IsKeyStored is true once an administrator has typed the recovery key back.
	IsKeyStored bool `json:"key_stored,omitempty"`
	// Seen has the network in which each candidate last saw the running office.
	Seen map[mesh.NodeID]netip.Prefix `json:"seen,omitempty"`
	// Request is the locked office's refused request. It ends when the office is unlocked or seen running.
	Request Request `json:"request,omitzero"`
}

// Request is a request for the master's half of the key.
type Request struct {
	At time.Time `json:"at"`
	// From is invalid if an approval cannot help, because the candidates have lost the half.
	From       netip.Addr `json:"from,omitzero"`
	IsApproved bool       `json:"approved,omitempty"`
}

// WaitingAt returns the address for which the locked office needs an approval, or "".
func (r Record) WaitingAt() string {
	if !r.Request.From.IsValid() {
		return ""
	}
	return r.Request.From.String()
}

// Of returns a member's record. It is zero if the disk is plain or the machine is no longer a member.
func Of(state *domain.Machine, id mesh.NodeID) Record {
	if office, ok := state.Node(id); !ok || !office.Member() {
		return Record{}
	}
	return Records.For(id.String()).Get(state)
}

// IsEncrypted reports whether a member has an encrypted disk, even one that holds its whole key.
func IsEncrypted(state *domain.Machine, id mesh.NodeID) bool { return Of(state, id).UnlockingKey != "" }

// IsKeyOnDisk reports whether an encrypted office starts without the master.
func IsKeyOnDisk(state *domain.Machine, id mesh.NodeID) bool { return Of(state, id).IsKeyOnDisk }

// Encrypted returns the members for which IsEncrypted is true.
func Encrypted(state *domain.Machine) []*domain.Node {
	return slices.DeleteFunc(state.Members(), func(office *domain.Node) bool { return !IsEncrypted(state, office.ID) })
}

// IsLocked reports whether an office has asked for its key in vain. One that reaches no candidate is only known to be offline.
func IsLocked(h part.Host, id mesh.NodeID) bool {
	return !Of(h.Company.State(), id).Request.At.IsZero() && !h.Offices.IsReachable(id)
}

// HasAddress reports whether the candidates know an address at which the office would be unlocked without an approval.
func HasAddress(state *domain.Machine, id mesh.NodeID) bool { return len(Of(state, id).Seen) > 0 }
