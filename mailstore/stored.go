package mailstore

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"posthouse/mailstore/log"
	"posthouse/mesh"
)

// Stored identifies a message by its mailbox and log record, so copies in other folders are the same message. It is for
// callers that process each message once, such as the word index.
type Stored struct {
	Mailbox  mesh.MailboxID
	Record   log.Ref
	Received time.Time // internal date
	Size     int64     // bytes as served
}

func (m *msg) stored(mailbox mesh.MailboxID) Stored {
	return Stored{mailbox, m.ref(), time.Unix(m.received, 0).UTC(), m.size}
}

// messageRowPrefixes are the rows to scan for all messages. Those of deleted messages are scanned
// twice, because a message may be deleted or recovered between two scans.
var messageRowPrefixes = [...]string{"mG", "mM", "mG"}

// OnStored sets the function that is called with each new message, in record order and possibly more than once. f must
// not block. OnStored must be called before the journal is started.
func (s *Store) OnStored(f func(Stored)) { s.stored = f }

// StoredAfter returns the messages after a record, in record order. It returns at most most, plus any others in the
// last record. It scans the rows of all messages, including recoverable deleted ones.
func (s *Store) StoredAfter(record uint64, most int) ([]Stored, error) {
	var all []Stored
	last := uint64(0) // once there are enough, later records are skipped
	tidy := func() {
		slices.SortFunc(all, func(a, b Stored) int {
			return cmp.Or(cmp.Compare(a.Record.Seq, b.Record.Seq), slices.Compare(a.Mailbox[:], b.Mailbox[:]))
		})
		all = slices.Compact(all)
		if len(all) >= most {
			last = all[most-1].Record.Seq
			n := most
			for n < len(all) && all[n].Record.Seq == last {
				n++
			}
			all = all[:n]
		}
	}
	var bad error
	visit := func(k, v []byte) bool {
		var m msg
		if bad = m.parse(UID(binary.BigEndian.Uint32(k[len(k)-4:])), v); bad != nil {
			return false
		}
		if m.seq > record && (last == 0 || m.seq <= last) {
			if all = append(all, m.stored(mesh.MailboxID(k[2:18]))); len(all) >= 2*most {
				tidy()
			}
		}
		return true
	}
	for _, prefix := range messageRowPrefixes {
		if err := s.j.View().Scan([]byte(prefix), nil, visit); err != nil || bad != nil {
			return nil, errors.Join(err, bad)
		}
	}
	tidy()
	return all, nil
}

// Content reads a message. Info is not filled in.
func (s *Store) Content(x Stored) (*Message, error) { return s.content(x.Record) }

// Records returns the ascending sequences of the records that hold a mailbox's messages, including recoverable deleted
// ones.
func (s *Store) Records(id mesh.MailboxID) ([]uint64, error) {
	var all []uint64
	var bad error
	for _, rows := range messageRowPrefixes {
		err := s.j.View().Scan(append([]byte(rows), id[:]...), nil, func(_, v []byte) bool {
			var m msg
			if bad = m.parse(0, v); bad == nil {
				all = append(all, m.seq)
			}
			return bad == nil
		})
		if err = errors.Join(err, bad); err != nil {
			return nil, err
		}
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}
