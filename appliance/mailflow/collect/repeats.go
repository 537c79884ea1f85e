package collect

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"posthouse/appliance/core/setting"
	"posthouse/mesh"
	"posthouse/transport"
)

// A revert or a restore takes the receipts with the mail, so the mail is collected again. It also takes the records of what was
// forwarded and answered. Any message in the first listing afterward may therefore have been acted on.

// repeatRows are the IDs that were at the provider after the mailbox's last revert or restore.
var repeatRows = setting.MailboxRow{Name: "collected/repeats/"}

// possibleRepeats is an account's row: the mailbox's epoch at the last listing, in big-endian order, and then the keys.
type possibleRepeats struct {
	epoch uint32
	keys  map[transport.MessageID]bool
	// isUnlisted is set if the epoch has changed since the last listing.
	isUnlisted bool
	row        []byte
}

func (p possibleRepeats) has(key transport.MessageID) bool { return p.isUnlisted || p.keys[key] }

// readPossibleRepeats detects a loss by the mailbox's UIDVALIDITY epoch, which a move and a failover keep.
func (s *Service) readPossibleRepeats(m mesh.MailboxID, accountID string) (p possibleRepeats, _ error) {
	mailbox, err := s.h.Store.Mail().Mailbox(m)
	if err != nil {
		return p, err
	}
	p.epoch = mailbox.Epoch()
	p.row, err = s.h.Store.Rows().Get(repeatRows.Key(m) + accountID)
	if err != nil || len(p.row) < 4 {
		return p, err
	}

	p.isUnlisted = binary.BigEndian.Uint32(p.row) != p.epoch
	p.keys = map[transport.MessageID]bool{}
	for stored := range slices.Chunk(p.row[4:], len(transport.MessageID{})) {
		var key transport.MessageID
		copy(key[:], stored)
		p.keys[key] = true
	}
	return p, nil
}

// updatePossibleRepeats adds the row for a listing to changes. A key stays in it until it is delivered or no longer listed.
func (s *Service) updatePossibleRepeats(q matchQuery, result matchResult, changes map[string][]byte) error {
	repeats, err := s.readPossibleRepeats(q.Mailbox, q.Account)
	if err != nil {
		return err
	}

	row := binary.BigEndian.AppendUint32(nil, repeats.epoch)
	for i, key := range q.Keys {
		isOld := result.Ages != nil && result.Ages[i] != newMail
		if isOld || !repeats.has(key) {
			continue
		}
		receipt, err := s.h.Store.Rows().Get(accountRows(q.Mailbox, q.Account) + cmp.Or(result.IDs[i], key).String())
		if err != nil {
			return err
		}
		isDelivered := result.Matches[i] != maybeReused && len(receipt) > 0 && receipt[0] == delivered
		if !isDelivered {
			row = append(row, key[:]...)
		}
	}

	if !bytes.Equal(row, repeats.row) {
		changes[repeatRows.Key(q.Mailbox)+q.Account] = row
	}
	return nil
}

// markPossibleRepeat sets MayBeRepeat for a collected message that arrives in a mailbox.
func (s *Service) markPossibleRepeat(env *transport.Envelope, m mesh.MailboxID) error {
	repeats, err := s.readPossibleRepeats(m, env.Collected)
	if err != nil {
		return err
	}
	env.MayBeRepeat = env.MayBeRepeat || repeats.has(env.ID)
	if env.MayBeRepeat || len(repeats.keys) == 0 {
		return nil
	}

	sameContent, err := s.readDigests(digestRows(m, env.Collected) + env.Digest + "/") // the ID differs from a key that was used before
	for name, row := range sameContent {
		var key transport.MessageID
		if row.ID == env.ID && key.UnmarshalText([]byte(name)) == nil && repeats.has(key) {
			env.MayBeRepeat = true
		}
	}
	return err
}
