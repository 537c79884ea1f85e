// Package takeover stores the record of each time that a replica became the live mailbox, which
// happens at a failover. The records are rows of the mailbox, so they follow it to its later homes.
//
// Package replicator writes them. A returning office reads them to hand over what the replica lacked,
// and relaying offices read them to decide which mail to send again.
package takeover

import (
	"fmt"
	"slices"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/setting"
	"posthouse/mailstore"
	"posthouse/mailstore/replica"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// recordRows are what a replica had each time that it became the live mailbox. A backup may have another history.
var recordRows = setting.MailboxRow{Name: "takeover/", IsNotRestored: true}

// Declared lists what the package stores.
var Declared = setting.Declare(recordRows)

// Record describes one takeover: the moment in a failover at which a replica became the live mailbox.
type Record struct {
	// From is the office that hosted the mailbox before.
	From mesh.NodeID `cbor:"1,keyasint"`
	// Version is the user's domain.User.HomeVersion after the takeover.
	Version uint64 `cbor:"2,keyasint"`
	// At is the time of the takeover in Unix seconds, by the clock of the office that took over.
	At int64 `cbor:"3,keyasint"`
	// AsOf is the time up to which the replica had every change, in Unix seconds by the same clock as At.
	AsOf int64 `cbor:"4,keyasint"`
	// Position lists the replica's folders and their next UIDs just before the takeover. It shows what
	// the replica never received: any folder that is not listed, and any message whose UID is at least
	// its folder's UIDNext. That holds only for a copy of the mailbox with the same Position.Epoch.
	Position mailstore.Position `cbor:"5,keyasint"`
	// Mark is the replica's last mark in the history of From, or zero. Position says nothing about a disk that lacks it.
	Mark replica.Mark `cbor:"6,keyasint,omitzero"`
	// Epoch is zero unless the mailbox at From had left the replica's history. It is then the mailbox's epoch after the takeover,
	// which is above any that clients can have seen at From.
	Epoch uint32 `cbor:"7,keyasint,omitempty"`
	// Behind lists the folders in which the replica had every change only up to a lower mod-sequence than in Position, because
	// a round was interrupted. Releases before 1.6 record neither this nor RevokedKeys.
	Behind []mailstore.FolderPosition `cbor:"8,keyasint,omitempty"`
	// RevokedKeys is the length of the domain.Node.RevokedKeys of From, which grows when a revoked office rejoins.
	RevokedKeys int `cbor:"9,keyasint,omitempty"`
	// FolderNames has the names of the replica's folders by ID. It is nil if 1.6 took over, which records none of the following
	// fields, and no baseline of the settings.
	FolderNames map[uint32]string `cbor:"10,keyasint,omitempty"`
	// CredVersion is the user's domain.User.CredVersion at the takeover.
	CredVersion uint64 `cbor:"11,keyasint,omitempty"`
	// IsUnderReview means that the account had been secured against an intruder, and its review was still open.
	IsUnderReview bool `cbor:"12,keyasint,omitempty"`
}

// RowPrefix returns the key prefix under which a mailbox's takeover records are stored.
func RowPrefix(m mesh.MailboxID) string { return recordRows.Key(m) }

// Put stores a takeover record for a mailbox, replacing any with the same Version.
func Put(t *rows.Tx, m mesh.MailboxID, r *Record) error {
	value, err := cbor.Marshal(r)
	if err != nil {
		return err
	}
	t.Put(fmt.Sprintf("%s%016x", RowPrefix(m), r.Version), value)
	return nil
}

// List returns the takeover records of a mailbox, oldest first. It skips any that it cannot decode,
// so that a compromised home office cannot prevent a takeover by replicating a malformed record.
func List(r rows.Reader, m mesh.MailboxID) (records []Record, err error) {
	err = r.Scan(RowPrefix(m), func(_ string, value []byte) bool {
		if x := (Record{}); cbor.Unmarshal(value, &x) == nil {
			records = append(records, x)
		}
		return true
	})
	if err != nil {
		return nil, fmt.Errorf("read the takeover records of %s: %w", m, err)
	}
	return records, nil
}

// LastFrom returns the record of a mailbox's latest failover away from an office, or nil.
func LastFrom(r rows.Reader, m mesh.MailboxID, office mesh.NodeID) (*Record, error) {
	records, err := List(r, m)
	for _, record := range slices.Backward(records) {
		if record.From == office {
			return &record, nil
		}
	}
	return nil, err
}

// Gap returns the length of the period whose changes the replica may lack: from when it was last up to
// date until the takeover. This includes the time during which the former home office was down.
func (r *Record) Gap() time.Duration { return time.Duration(r.At-r.AsOf) * time.Second }
