package collect

import (
	"encoding/binary"
	"fmt"
	"strings"

	"posthouse/appliance/core/setting"
	"posthouse/mesh"
	"posthouse/transport"
)

// quarantineRows are the machines whose quarantines have collected messages.
var quarantineRows = setting.MailboxRow{Name: "collected/notes/"}

// note is what the home knows about a quarantined message, which another master may fetch again. Its
// fields are stored in big-endian order.
type note struct {
	// Holder is the machine whose quarantine has the message, or 0. A restore or a revert changes its Incarnation.
	Holder      mesh.NodeID
	Incarnation uint64
}

func noteRows(m mesh.MailboxID, accountID string) string {
	return quarantineRows.Key(m) + accountID + "/"
}

// readNotes returns the notes of an account.
func (s *Service) readNotes(m mesh.MailboxID, accountID string) (map[transport.MessageID]note, error) {
	prefix := noteRows(m, accountID)
	found := map[transport.MessageID]note{}
	var decodeErr error
	err := s.h.Store.Rows().Scan(prefix, func(name string, value []byte) bool {
		var id transport.MessageID
		var n note
		decodeErr = id.UnmarshalText([]byte(strings.TrimPrefix(name, prefix)))
		if decodeErr == nil {
			_, decodeErr = binary.Decode(value, binary.BigEndian, &n)
		}
		found[id] = n
		return decodeErr == nil
	})
	if decodeErr != nil {
		return nil, fmt.Errorf("read the notes on collected mail: %w", decodeErr)
	}
	return found, err
}

// hasHolderEnded reports whether the quarantine that had a message no longer exists.
func (s *Service) hasHolderEnded(n note) bool {
	x, isKnown := s.state.Node(n.Holder)
	return n.Holder != 0 && (!isKnown || !x.Member() || x.Incarnation > n.Incarnation)
}

// nextNote returns the note of a message with the given state, after a query from a collector. A receipt of release 1.4
// names no holder, and is attributed to that collector.
func (s *Service) nextNote(n note, id transport.MessageID, state byte, q receiptQuery, collector mesh.NodeID) note {
	switch x, isKnown := s.state.Node(collector); {
	case state != quarantined:
		return note{}
	case isKnown && (q.Quarantined[id] || n.Holder == 0):
		n.Holder = collector
		n.Incarnation = x.Incarnation
	}
	return n
}

// encode returns nil, which deletes the row, for an empty note.
func (n note) encode() []byte {
	if n == (note{}) {
		return nil
	}
	value, _ := binary.Append(nil, binary.BigEndian, n) // all fields have a fixed size
	return value
}
