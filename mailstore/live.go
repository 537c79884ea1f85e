package mailstore

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"

	"posthouse/mailstore/journal"
	"posthouse/mailstore/log"
	"posthouse/mesh"
)

var (
	_ journal.Keeper  = (*Store)(nil)
	_ journal.Checker = (*Store)(nil)
	_ journal.Expirer = (*Store)(nil)
)

// Live implements journal.Keeper. A message needs the records with its structure and its body.
func (s *Store) Live(mark func(seq uint64, size int64)) error {
	s.erased.Lock() // waits for the recoveries that began by an earlier date
	s.erased.isPending.Store(false)
	s.erased.Unlock()

	visit := func(key []byte, m *msg) {
		if key[1] == 'G' {
			s.erased.isPending.Store(true)
		}
		if m.source != 0 {
			mark(m.seq, 0)
		}
		mark(m.bodySeq(), m.size)
	}
	err := s.scanKept(nil, visit)
	for m, since := range s.opt.Held() {
		err = errors.Join(err, s.scanHeld(m, since, visit))
	}
	return err
}

// scanKept calls visit for the rows of the existing and the recoverable messages of a mailbox, or of all mailboxes for nil. It
// scans the latter twice, because a message may be deleted or recovered between two scans.
func (s *Store) scanKept(mailbox []byte, visit func(key []byte, m *msg)) error {
	deleted := append([]byte("mG"), mailbox...)
	if err := s.scanRecoverable(deleted, visit); err != nil {
		return err
	}
	if err := s.scanMessages(append([]byte("mM"), mailbox...), visit); err != nil {
		return err
	}
	return s.scanRecoverable(deleted, visit)
}

// scanRecoverable calls visit for the rows of the recoverable messages, whose keys start with prefix.
func (s *Store) scanRecoverable(prefix []byte, visit func(key []byte, m *msg)) error {
	first := s.oldestKept()
	return s.scanMessages(prefix, func(key []byte, m *msg) {
		if deletedDay(key) >= first {
			visit(key, m)
		}
	})
}

func (s *Store) scanMessages(prefix []byte, visit func(key []byte, m *msg)) error {
	var m msg
	var bad error
	err := s.j.View().Scan(prefix, nil, func(key, row []byte) bool {
		if bad = m.parse(0, row); bad == nil {
			visit(key, &m)
		}
		return bad == nil
	})
	return errors.Join(err, bad)
}

func (m *msg) bodySeq() uint64 { return cmp.Or(m.source, m.seq) }

func mailboxOfRow(key []byte) mesh.MailboxID { return mesh.MailboxID(key[2:18]) }

// HasExpiring implements journal.Expirer.
func (s *Store) HasExpiring() bool { return s.erased.isPending.Load() }

// Lasting implements journal.Keeper. Without these records, messages would have no mailbox or folder.
func (s *Store) Lasting(k log.Kind) bool { return k == log.KindMailbox || k == log.KindFolder }

// Check implements journal.Checker. It compares each folder's counters with its messages in one snapshot, which detects
// lost rows. It needs about 100 bytes of memory per folder.
func (s *Store) Check() error {
	type count struct {
		messages, unseen, deleted uint32
		size                      int64
		next                      UID
		mod                       ModSeq
	}
	const prefix, number = 2, 2 + 16 + 4 // "mF" or "mM", mailbox, folder
	folders := map[string]*count{}
	boxes := map[mesh.MailboxID]bool{}
	var bad error
	wrong := func(format string, args ...any) bool {
		bad = fmt.Errorf(format+": %w", append(args, errRow)...)
		return false
	}
	err := s.j.View().Scan([]byte("m"), nil, func(k, v []byte) bool {
		if len(k) < prefix+16 {
			return true
		}
		box := mesh.MailboxID(k[prefix : prefix+16])
		switch string(k[:prefix]) {
		case "mB": // sorts before the other rows
			boxes[box] = true
		case "mF":
			var f Folder
			if err := f.parse(v); err != nil || !boxes[box] {
				return wrong("folder %x of mailbox %s", k[prefix+16:], box)
			}
			folders[string(k[prefix:number])] = &count{f.messages, f.unseen, f.deleted, f.size, f.uidNext, f.mod}
		case "mM":
			var m msg
			uid := UID(binary.BigEndian.Uint32(k[number:]))
			c := folders[string(k[prefix:number])]
			if err := m.parse(uid, v); err != nil || c == nil || uid >= c.next || m.mod > c.mod {
				return wrong("message %d of mailbox %s", uid, box)
			}
			c.messages--
			c.size -= m.size
			if m.flags&bitSeen == 0 {
				c.unseen--
			}
			if m.flags&bitDeleted != 0 {
				c.deleted--
			}
		}
		return true
	})
	if err != nil || bad != nil {
		return errors.Join(err, bad)
	}
	for k, c := range folders {
		if c.messages != 0 || c.unseen != 0 || c.deleted != 0 || c.size != 0 {
			wrong("counters of folder %x of mailbox %s", k[16:], mesh.MailboxID([]byte(k[:16])))
			return bad
		}
	}
	return nil
}
