package removal

import (
	"errors"
	"maps"
	"slices"

	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mesh"
)

// IsRemoved reports whether a recoverable message must be hidden from its user. That includes one that the user had deleted before
// the order, and one that cannot be read.
func (s *Service) IsRemoved(d mailstore.DeletedMessage) bool {
	active := s.orders().active
	if len(active) == 0 {
		return false
	}

	m, err := d.Message()
	if err != nil {
		return true
	}
	matched, _, err := active.matching(m.Structure, m.Body, d.Info.Received)
	return err != nil || len(matched) > 0
}

// RemovedInReplica returns the removed messages that a replica still has, because its home has not carried out the order. The caller
// must not modify the result.
func (s *Service) RemovedInReplica(m mesh.MailboxID) ([]access.Entry, error) {
	hidden, err := s.findHidden(m)
	return hidden.entries, err
}

// RemovedEvents returns a function that reports whether a removed invitation has created an event, so that its user must neither
// recover it nor see it in a replica.
func (s *Service) RemovedEvents(m mesh.MailboxID) (func(data []byte) bool, error) {
	hidden, err := s.findHidden(m)
	if err != nil {
		return nil, err
	}
	removed, err := s.receiptOfAll(m) // deleted events outlast deleted mail
	return func(data []byte) bool {
		id := storedFingerprint(data)
		_, isRemoved := removed.Events[id]
		return isRemoved || slices.Contains(hidden.events, id)
	}, err
}

// hiddenInReplica is a result of findHidden, with what it depends on.
type hiddenInReplica struct {
	orders    string
	additions uint64
	entries   []access.Entry
	events    []string // fingerprints
}

func (s *Service) findHidden(m mesh.MailboxID) (none hiddenInReplica, err error) {
	current := s.orders()
	open := current.active.open()
	if len(open) == 0 {
		return none, nil
	}
	box, err := s.h.Store.Mail().Mailbox(m)
	if errors.Is(err, mailstore.ErrNoMailbox) {
		return none, nil
	} else if err != nil {
		return none, err
	}

	s.mu.Lock()
	known := s.replicas[m]
	s.mu.Unlock()
	result := hiddenInReplica{orders: current.version, additions: additions(box)}
	if known.orders == result.orders && known.additions == result.additions {
		return known, nil
	}

	copies, err := open.scanner().everywhere(box)
	if err != nil {
		return none, err
	}
	copies = slices.DeleteFunc(copies, func(c storedCopy) bool { return !slices.ContainsFunc(open, c.isCoveredBy) })
	for _, c := range copies {
		if c.deleted == nil {
			id := access.ID{Folder: c.validity, UID: c.info.UID}
			result.entries = append(result.entries, access.Entry{ID: id, Folder: c.folderName, Flags: c.info.Flags})
		}
	}
	invitations, err := s.invitationsIn(copies)
	if err != nil {
		return none, err
	}
	result.events = slices.Collect(maps.Keys(invitations))

	s.mu.Lock()
	defer s.mu.Unlock()
	s.replicas[m] = result
	return result, nil
}
