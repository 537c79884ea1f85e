package repair

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"slices"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/move"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/transport/link"
)

const (
	// maxMessageBytes is above any message that a mailbox can hold.
	maxMessageBytes = 4 << 30
	// stableIDSumBytes is the length of the SHA-256 prefix that ends a stable ID; see "IDs" in mailstore/access/DESIGN.md.
	stableIDSumBytes = 11
)

// source is what a copy has offered. Nothing in it is trusted, because its office may have been stolen.
type source struct {
	reply
	isLocal bool
	read    func(index int, w io.Writer) error
}

// ask sends a request to an office, and passes its offers to use, in one or more calls.
func (s *Service) ask(ctx context.Context, office mesh.NodeID, mb *mailstore.Mailbox, q *request, use func(*source) error) error {
	limited, cancel := context.WithTimeout(ctx, 30*time.Second) // the office is asked again
	defer cancel()
	stream, err := s.Offices.Dial(limited, office, service, link.Bulk|link.Compressed)
	if err != nil {
		return err
	}
	c, closeStream := open(ctx, stream)
	defer closeStream()
	q.Mailbox, q.Epoch, q.AcceptsMore = mb.ID(), mb.Epoch(), true
	if err := c.Write(q); err != nil {
		return err
	}

	sendsRows, err := receiveOffers(c, func(from *source) error {
		// Any office can claim to have a former replica, so its messages must match a checksum.
		u, ok := s.Company.State().UserByMailbox(mb.ID())
		from.SharesUIDs = from.SharesUIDs && (s.Offices.IsCandidate(office) || ok && slices.Contains(u.Before, office))
		return use(from)
	})
	if err != nil || !q.WantsLost || !sendsRows {
		return err
	}
	// Rules and other settings are not taken, because a stolen office could use them to forward mail.
	return move.Merge(ctx, s.moveDeps(), c, mb, "", func(old rows.Reader) error {
		if u, ok := s.Company.State().UserByMailbox(mb.ID()); !ok || u.Deleted != 0 {
			return nil
		}
		_, err := s.Store.Calendars().Restore(ctx, mb.ID(), old, mb.ID())
		return err
	})
}

// receiveOffers passes each reply of sendOffers to use.
func receiveOffers(c *move.Conn, use func(*source) error) (sendsRows bool, err error) {
	from := &source{}
	from.read = func(index int, w io.Writer) error {
		err := c.Write(index)
		for left := from.Offers[index].Stamp.Size; left > 0 && err == nil; {
			var piece []byte
			if err = c.Read(&piece); err != nil {
				break
			}
			if left -= int64(len(piece)); left < 0 || len(piece) == 0 {
				return errors.New("a message does not have the size that was offered")
			}
			_, err = w.Write(piece)
		}
		return err
	}

	for {
		from.reply = reply{}
		if err := c.Read(&from.reply); err != nil {
			return false, err
		}
		if err := use(from); err != nil {
			return false, err
		}
		if err := c.Write(endOfMessages); err != nil || !from.HasMore {
			return from.SendsRows, err
		}
	}
}

// fetch reads an offered message and passes it to use, with the SHA-256 that this office has computed.
func (s *Service) fetch(ctx context.Context, from *source, index int, use func(mailstore.AppendMessage, io.ReaderAt, []byte) error) error {
	x, hash := &from.Offers[index], sha256.New()
	if x.Stamp.Size < 0 || x.Stamp.Size > maxMessageBytes {
		return errors.New("an offered message is too large")
	}
	if err := s.Store.Journal().Admit(ctx, x.Stamp.Size); err != nil {
		return err
	}
	draft := s.Store.Journal().NewDraft()
	defer draft.Discard()
	if err := from.read(index, io.MultiWriter(draft, hash)); err != nil {
		return err
	}
	if err := draft.Seal(ctx); err != nil {
		return err
	}
	text, err := draft.Open()
	if err != nil {
		return err
	}
	defer text.Close()
	structure, err := mime.Parse(text, draft.Size())
	if err != nil {
		return err
	}
	return use(mailstore.AppendMessage{Draft: draft, Structure: structure, Received: time.Unix(x.Stamp.Received, 0)}, text, hash.Sum(nil))
}

// repairMailbox replaces damaged messages with copies from the mailbox itself, which a restore adds, or from other offices.
func (s *Service) repairMailbox(ctx context.Context, m mesh.MailboxID, damaged []mailstore.DamagedMessage, offices []mesh.NodeID) {
	mb, err := s.Store.Mail().Mailbox(m)
	if err != nil {
		return // it has just been removed
	}
	q := &request{}
	for i := range damaged {
		q.Stamps = append(q.Stamps, stampOf(&damaged[i].Info))
	}
	damaged = slices.Clone(damaged)
	replaceAll := func(from *source) (err error) {
		damaged = slices.DeleteFunc(damaged, func(x mailstore.DamagedMessage) (isReplaced bool) {
			if err == nil {
				isReplaced, err = s.replace(ctx, &x, from)
			}
			return isReplaced
		})
		return err
	}
	local := &source{isLocal: true}
	local.read = func(index int, w io.Writer) error { return local.Offers[index].writeTo(w) }
	if local.Offers, err = findOffers(ctx, mb, q); err == nil {
		err = replaceAll(local)
	}
	if err != nil {
		s.Log.Warn("cannot repair from the mailbox itself", "mailbox", m.String(), "err", err)
	}
	for _, office := range offices {
		if len(damaged) > 0 {
			s.askOnce(copyAt{m, office}, s.asked, func() error { return s.ask(ctx, office, mb, q, replaceAll) })
		}
	}
}

// replace replaces a damaged message with the first offer that proves to be the same message.
func (s *Service) replace(ctx context.Context, x *mailstore.DamagedMessage, from *source) (isReplaced bool, err error) {
	f, err := s.folderOf(x)
	if err != nil {
		return false, err
	}
	status, err := f.Status()
	indexed := s.indexedSum(x)
	for i := 0; i < len(from.Offers) && err == nil && !isReplaced; i++ {
		o := &from.Offers[i]
		if o.Stamp != stampOf(&x.Info) || !bytes.HasPrefix(o.Sum[:], indexed) {
			continue
		}
		err = s.fetch(ctx, from, i, func(m mailstore.AppendMessage, text io.ReaderAt, sum []byte) (err error) {
			matches, isKnown := bytes.HasPrefix(sum, indexed), indexed != nil
			if !isKnown {
				matches, isKnown = s.Store.Mail().MatchesRecord(x, text)
			}
			switch {
			case isKnown && !matches, !isKnown && !(from.SharesUIDs && o.Folder == x.Folder && o.UID == x.Info.UID):
				return nil
			case from.isLocal && o.Folder == x.Folder:
				_, err = f.Remove(ctx, []mailstore.UID{x.Info.UID})
			default:
				err = f.Reinstate(ctx, m, x.Info.UID)
			}
			isReplaced = err == nil
			return err
		})
	}
	if isReplaced {
		s.noteRestored(x.Mailbox, status.Name, x.Info.Received)
	}
	return isReplaced, err
}

// indexedSum returns the start of the SHA-256 that a message had when it was indexed, or nil.
func (s *Service) indexedSum(x *mailstore.DamagedMessage) []byte {
	if index := s.Index(); index != nil {
		if e, ok, _ := index.ThreadEntry(x.Mailbox, x.Info.Record); ok { // after an error, the record's checksum decides
			return e.StableID[len(e.StableID)-stableIDSumBytes:]
		}
	}
	return nil
}

// hostedMailboxes includes those of deleted users, who can be restored.
func (s *Service) hostedMailboxes() (all []mesh.MailboxID) {
	for _, u := range slices.Concat(s.Company.State().Users(), s.Company.State().DeletedUsers(0)) {
		if u.Home == s.Offices.Self() && (u.Deleted == 0 || s.Store.Mail().Has(u.Mailbox)) {
			all = append(all, u.Mailbox)
		}
	}
	return all
}

// awaitedForLoss returns the names of the offices whose replicas must still be compared. s.mu is held.
func (s *Service) awaitedForLoss() (names []string) {
	if s.state.LossRecord != 0 {
		for _, m := range s.hostedMailboxes() {
			names = append(names, s.awaited(m, s.compared)...)
		}
	}
	return names
}

// recoverLost fetches what the replicas have and the index has lost, if it has lost any records.
func (s *Service) recoverLost(ctx context.Context) error {
	s.mu.Lock()
	record := s.state.LossRecord
	s.mu.Unlock()
	if record == 0 {
		return nil
	}
	for _, m := range s.hostedMailboxes() {
		for _, office := range s.candidates() {
			s.askOnce(copyAt{m, office}, s.compared, func() error { return s.compare(ctx, m, office, record) })
		}
	}
	s.mu.Lock()
	isDone := len(s.awaitedForLoss()) == 0 && ctx.Err() == nil
	if isDone {
		s.state.LossRecord = 0
	}
	s.mu.Unlock()
	if !isDone {
		return nil
	}
	return s.save(ctx)
}

// compare adds the messages of an office's replica that the mailbox has neither in a folder nor as recoverable mail.
// UIDs identify only the messages up to lossRecord, because a mailbox that was lost as a whole assigns them again.
func (s *Service) compare(ctx context.Context, m mesh.MailboxID, office mesh.NodeID, lossRecord uint64) error {
	mb, err := s.Store.Mail().Mailbox(m)
	if err != nil {
		return err
	}
	q, have := &request{WantsLost: true}, contents{}
	if q.RowsDigest, err = rowsDigest(s.Moves.Stores(), m); err != nil {
		return err
	}
	err = eachFolder(mb, func(f *mailstore.Folder, id uint32, _ string, infos []mailstore.Info) error {
		var ranges [][2]mailstore.UID
		for _, info := range infos {
			have[info.Size] = append(have[info.Size], func() (*mailstore.Message, error) { return f.Message(info.UID) })
			switch last := len(ranges) - 1; {
			case info.Record > lossRecord:
			case last >= 0 && ranges[last][1] == info.UID-1:
				ranges[last][1] = info.UID
			default:
				ranges = append(ranges, [2]mailstore.UID{info.UID, info.UID})
			}
		}
		q.Known = append(q.Known, knownFolder{ID: id, UIDs: ranges})
		return nil
	})
	deleted, deletedErr := mb.Deleted()
	if err = cmp.Or(err, deletedErr); err != nil {
		return err
	}
	for _, x := range deleted {
		have[x.Info.Size] = append(have[x.Info.Size], x.Message)
	}
	progress := &comparison{unread: have, isPresent: map[[sha256.Size]byte]bool{}, budgetBytes: 2*mb.Quota() + 1<<30} // as for a handover
	return s.ask(ctx, office, mb, q, func(from *source) error { return s.addLost(ctx, mb, from, progress) })
}

// contents has a mailbox's messages by size. The date is left out, because the queue delivers a message again if only the
// record of its delivery was lost.
type contents map[int64][]func() (*mailstore.Message, error)

// comparison is what addLost remembers between the replies of one office.
type comparison struct {
	unread      contents
	isPresent   map[[sha256.Size]byte]bool
	budgetBytes int64
}

// addLost adds the offered messages that the mailbox lacks.
func (s *Service) addLost(ctx context.Context, mb *mailstore.Mailbox, from *source, c *comparison) error {
	for i := range from.Offers {
		o := &from.Offers[i]
		for _, read := range c.unread[o.Stamp.Size] {
			if m, err := read(); err == nil { // an unreadable message is not a copy
				sum, err := mailstore.Sum(m.Body)
				c.isPresent[sum] = err == nil
			}
		}
		if delete(c.unread, o.Stamp.Size); c.isPresent[o.Sum] {
			continue
		}
		if c.budgetBytes -= o.Stamp.Size; c.budgetBytes < 0 && mb.Quota() > 0 {
			return errors.New("the replica offers far more mail than the quota allows")
		}
		f, err := mb.Numbered(o.Folder)
		if err != nil {
			if f, err = mb.EnsureFolder(ctx, o.FolderName, ""); err != nil {
				return err
			}
		}
		if err := s.fetch(ctx, from, i, func(m mailstore.AppendMessage, _ io.ReaderAt, _ []byte) error {
			m.Flags = o.Flags
			return f.Reinstate(ctx, m, 0)
		}); err != nil {
			return err
		}
		s.noteRestored(mb.ID(), o.FolderName, time.Unix(o.Stamp.Received, 0))
	}
	return nil
}
