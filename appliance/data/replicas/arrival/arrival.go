// Package arrival defines the record of a mailbox's copy at an office that does not host it yet: the
// destination of a move, or a replica. Package mailboxmove stores the records, and package replicator
// updates those of replicas.
package arrival

import (
	"errors"
	"strings"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/setting"
	"posthouse/mailstore/replica"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// RowPrefix, followed by a mailbox ID, is the key of a Record.
const RowPrefix = "move/in/"

// incomingRows are the incoming mailbox moves. Fields 5 to 8 describe a replica.
var incomingRows = setting.Row{Name: RowPrefix}

// Declared lists what the package stores.
var Declared = setting.Declare(incomingRows)

// Record describes this office's copy of a mailbox that comes from another office. The copy is either
// the destination of a move or a replica for failover.
type Record struct {
	// Version is the domain.User.HomeVersion that the mailbox will have once this office hosts it.
	Version uint64 `cbor:"1,keyasint"`
	// Ready reports that the copy is complete. For a move, it also means that the old home office no
	// longer changes the mailbox.
	Ready  bool `cbor:"2,keyasint,omitempty"`
	Served bool `cbor:"3,keyasint,omitempty"` // the copy has become the live mailbox
	// Deleted is when the mailbox's user was deleted, or zero for a current user. A deleted user's
	// mailbox is copied in two cases: to keep a replica, and when its office is being removed.
	Deleted domain.Time `cbor:"4,keyasint,omitempty"`
	// Replica is the replication progress, or nil if the copy is not a replica. Unlike the copy made
	// for a move, a replica keeps receiving changes after Ready is set.
	Replica *replica.Checkpoint `cbor:"5,keyasint,omitempty"`
	// IsFinal reports that the replica has received the mailbox's last changes, because the mailbox is
	// being moved to this office. The old home office no longer changes the mailbox.
	IsFinal bool `cbor:"6,keyasint,omitempty"`
	// From is the office that hosts the mailbox and keeps the replica up to date.
	From mesh.NodeID `cbor:"7,keyasint,omitempty"`
	// TakingOver is zero until this office begins to turn the replica into the live mailbox. From then
	// on, it holds the domain.User.HomeVersion that the failover gave the mailbox.
	TakingOver uint64 `cbor:"8,keyasint,omitempty"`
}

// Load reads all records from an office's store or backup.
func Load(r rows.Reader) (map[mesh.MailboxID]Record, error) {
	records := map[mesh.MailboxID]Record{}
	var decodeErr error
	err := r.Scan(RowPrefix, func(key string, value []byte) bool {
		var m mesh.MailboxID
		var record Record
		decodeErr = errors.Join(m.UnmarshalText([]byte(strings.TrimPrefix(key, RowPrefix))), cbor.Unmarshal(value, &record))
		records[m] = record
		return decodeErr == nil
	})
	return records, errors.Join(err, decodeErr)
}

// Untrusted returns the office whose removals a replica must safeguard, or 0. That is the first branch-only one among the
// homes since the replica last had every change, because a home can empty a mailbox and then move it. current is the present home.
func (a Record) Untrusted(current mesh.NodeID, isCandidate func(mesh.NodeID) bool) mesh.NodeID {
	switch {
	case a.Replica != nil && a.Replica.Untrusted != 0:
		return a.Replica.Untrusted
	case a.From != 0 && !isCandidate(a.From):
		return a.From
	case !isCandidate(current):
		return current
	}
	return 0
}

// WithHome returns a copy of the record in which the replica follows the office home, that is,
// receives its updates from that office. If that changes From, the position and the mark in the previous
// office's log are reset.
func (a Record) WithHome(home mesh.NodeID) Record {
	if a.Replica != nil && a.From != home {
		a.Replica = new(*a.Replica)
		a.Replica.Position.Record = 0 // it numbers the previous home's log
		a.Replica.Mark = replica.Mark{}
		a.Replica.Incarnation = nil
	}
	a.From = home
	return a
}
