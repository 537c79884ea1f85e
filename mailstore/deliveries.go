package mailstore

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"posthouse/mailstore/log"
	"posthouse/mesh"
	"posthouse/transport"
)

// A message that is sent again has other trace fields, so only the ID of its delivery shows that a mailbox has or had it.

// DeliveriesSince returns the delivery history of each mailbox from a day on, in the format of State.Delivered.
func (s *Store) DeliveriesSince(t time.Time) (map[mesh.MailboxID][]byte, error) {
	all := map[mesh.MailboxID][]byte{}
	firstDay := uint32(max(t.Unix(), 0) / secondsPerDay)
	var bad error
	err := s.j.View().Scan(dayPrefix, dayKey(firstDay, claimKey{})[:6], func(k, _ []byte) bool {
		day, c, err := parseDayKey(k)
		if bad = err; err == nil {
			all[c.mailbox] = append(binary.BigEndian.AppendUint32(all[c.mailbox], day), c.id[:]...)
		}
		return err == nil
	})
	return all, cmp.Or(err, bad)
}

// RememberDeliveries makes Store.Delivered true for a history in the format of State.Delivered. It adds no message.
func (mb *Mailbox) RememberDeliveries(ctx context.Context, history []byte) error {
	if len(history)%deliveredSize != 0 {
		return errState
	}
	s := mb.s
	for part := range slices.Chunk(history, perRecord*deliveredSize) {
		var entries []log.Entry
		for d := range slices.Chunk(part, deliveredSize) {
			id := transport.MessageID(d[4:])
			if was, err := s.wasDelivered(claimKey{id, mb.id}); err != nil {
				return err
			} else if was || id.IsZero() {
				continue
			}
			// A date in the future would make the store forget other mailboxes' deliveries early.
			at := min(int64(binary.BigEndian.Uint32(d))*secondsPerDay, s.opt.Now().Unix())
			r := deliverRecord{Version: recordVersion, ID: id, Time: at, Copies: []placed{{Mailbox: mb.id}}}
			entries = append(entries, log.Entry{Kind: log.KindDeliver, Meta: encode(&r)})
		}
		if len(entries) == 0 {
			continue
		}
		if err := s.j.Admit(ctx, int64(len(entries))*128); err != nil {
			return err
		}
		if err := s.j.Append(entries...).Applied(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Deliveries finds the messages in a mailbox's folders by their Origin.ID. It reads them on demand, newest first. It is not
// safe for concurrent use.
type Deliveries struct {
	mb       *Mailbox
	isListed bool
	unread   []listedMessage // in ascending order of date
	copies   map[transport.MessageID][]listedMessage
}

type listedMessage struct {
	folder   *Folder
	uid      UID
	received int64
}

// Deliveries returns the messages that the mailbox has when the result is first used.
func (mb *Mailbox) Deliveries() *Deliveries {
	return &Deliveries{mb: mb, copies: map[transport.MessageID][]listedMessage{}}
}

// Take reports whether a folder has the message that another copy of the mailbox received under an ID at the given time.
// Each message matches only once. One with the same date and Sum does not, because Copies counts those.
func (d *Deliveries) Take(id transport.MessageID, received time.Time, sum [32]byte) (bool, error) {
	if isKnown, err := d.mb.s.Delivered(id, d.mb.id); err != nil || !isKnown {
		return false, err
	}
	if err := d.list(); err != nil {
		return false, err
	}
	earliest := received.Unix() - secondsPerDay // allows for the clock of another home
	for len(d.copies[id]) == 0 && len(d.unread) > 0 {
		m := d.unread[len(d.unread)-1]
		if m.received < earliest {
			break
		}
		d.unread = d.unread[:len(d.unread)-1]
		if origin, err := m.folder.Origin(m.uid); err == nil {
			d.copies[origin.ID] = append(d.copies[origin.ID], m)
		}
	}
	if len(d.copies[id]) == 0 {
		return false, nil
	}
	found := d.copies[id][0]
	d.copies[id] = d.copies[id][1:]
	foundSum, err := found.sum()
	isIntact := err == nil // an expunged or damaged message is worth adding again
	return isIntact && (found.received != received.Unix() || foundSum != sum), nil
}

func (m listedMessage) sum() ([32]byte, error) {
	message, err := m.folder.Message(m.uid)
	if err != nil {
		return [32]byte{}, err
	}
	return Sum(message.Body)
}

func (d *Deliveries) list() error {
	if d.isListed {
		return nil
	}
	d.isListed = true
	d.mb.mu.Lock()
	folders := d.mb.sortedFolders()
	d.mb.mu.Unlock()
	for _, f := range folders {
		_, infos, err := f.List()
		if err != nil && !errors.Is(err, ErrNoFolder) {
			return err
		}
		for _, info := range infos {
			d.unread = append(d.unread, listedMessage{f, info.UID, info.Received.Unix()})
		}
	}
	slices.SortFunc(d.unread, func(a, b listedMessage) int { return cmp.Compare(a.received, b.received) })
	return nil
}
