package removal

import (
	"context"
	"errors"
	"slices"
	"time"

	"posthouse/appliance/mailflow/tracking"
	"posthouse/mailstore"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/transport"
)

// This file removes the messages of one mailbox, and puts them back.

const (
	// writeTimeout ends the wait for a mailbox that has been held since the scan, and may have left.
	writeTimeout = time.Minute
	// maxPasses bounds the scans of a mailbox whose folders keep changing.
	maxPasses = 5
)

// errBusy means that a mailbox cannot be changed now, and is tried again soon.
var errBusy = errors.New("the mailbox is busy")

// removeFromFolders removes the messages of orders that are not undone. It ends with a scan during which no message was moved,
// because one may have gone to a folder that was already scanned.
func (s *Service) removeFromFolders(ctx context.Context, box *mailstore.Mailbox, sc *scanner, active orders) error {
	for range maxPasses {
		before := additions(box)
		copies, err := sc.inFolders(box)
		if err != nil {
			return err
		}
		isComplete := additions(box) == before

		for _, o := range active {
			matched := o.copiesIn(copies)
			if len(matched) == 0 {
				continue
			}
			isComplete = false
			if err := s.removeCopies(ctx, box.ID(), &o, matched); err != nil {
				return err
			}
			copies = slices.DeleteFunc(copies, func(c storedCopy) bool { return c.isCoveredBy(o) })
		}
		if isComplete {
			return nil
		}
	}
	return errBusy
}

func (c storedCopy) isCoveredBy(o order) bool { return o.matches(c.message, c.info.Received) }

func (o *order) copiesIn(all []storedCopy) []storedCopy {
	return slices.DeleteFunc(slices.Clone(all), func(c storedCopy) bool { return !c.isCoveredBy(*o) })
}

func (s *Service) removeCopies(ctx context.Context, m mesh.MailboxID, o *order, copies []storedCopy) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()

	entries := make([]removedCopy, len(copies))
	for i, c := range copies {
		origin, _ := c.folder.Origin(c.info.UID) // only the trace needs it
		entries[i] = removedCopy{stamp: c.stamp(), Delivery: origin.ID, Folder: c.folderName, FolderID: c.folderID, Flags: c.info.Flags}
		if !origin.IsDelivery {
			entries[i].Delivery = transport.MessageID{}
		}
	}
	if err := s.editReceipt(ctx, m, o, func(r *receipt) { r.add(entries) }); err != nil {
		return err
	}

	for i, c := range copies {
		removed, err := c.folder.Remove(ctx, []mailstore.UID{c.info.UID})
		if err != nil && !errors.Is(err, mailstore.ErrNoFolder) {
			return err
		}
		if len(removed) > 0 {
			s.trace(tracking.ActionRemoved, entries[i].Delivery, &c.structure.Envelope, m)
			continue
		}

		// The user has moved or deleted it since the scan.
		err = s.editReceipt(ctx, m, o, func(r *receipt) {
			if at := slices.IndexFunc(r.Copies, entries[i].isSameAs); at >= 0 {
				r.Copies = slices.Delete(r.Copies, at, at+1)
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *Service) trace(action string, delivery transport.MessageID, header *mime.Envelope, m mesh.MailboxID) {
	if !delivery.IsZero() {
		s.d.History.Add(tracking.RemovalStep(action, delivery, header, s.addressOf(m)))
	}
}

// putBack undoes an order in one mailbox. A repetition after a crash finds the copies that are already back.
func (s *Service) putBack(ctx context.Context, box *mailstore.Mailbox, sc *scanner, o *order) error {
	r, err := readReceipt(s.h.Store.Rows(), box.ID(), o)
	hasWork := len(r.Events) > 0 || slices.ContainsFunc(r.Copies, func(c removedCopy) bool { return !c.IsRestored })
	if err != nil || !hasWork {
		return err
	}
	found, err := sc.everywhere(box)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	if err := s.restoreEvents(ctx, box.ID(), &r); err != nil {
		return err
	}

	sources := copySources{unused: found}
	for i := range r.Copies {
		c := &r.Copies[i]
		if c.IsRestored {
			continue
		}
		restored, err := sources.restore(ctx, box, c)
		if err != nil {
			return err
		}
		c.IsRestored = restored != nil
		c.IsErased = restored == nil
		if c.IsRestored {
			s.trace(tracking.ActionPutBack, c.Delivery, &restored.structure.Envelope, box.ID())
		}
	}
	return s.editReceipt(ctx, box.ID(), o, func(current *receipt) {
		copy(current.Copies, r.Copies) // a delivery in progress may have added one
		current.Events = nil
	})
}

// copySources holds the messages from which removed copies are put back.
type copySources struct {
	unused   []storedCopy
	restored []storedCopy
}

func (cs *copySources) has(fits func(storedCopy) bool) bool {
	return slices.ContainsFunc(cs.unused, fits) || slices.ContainsFunc(cs.restored, fits)
}

// take returns the first unused message that fits, and marks it as used.
func (cs *copySources) take(fits func(storedCopy) bool) (storedCopy, bool) {
	i := slices.IndexFunc(cs.unused, fits)
	if i < 0 {
		return storedCopy{}, false
	}
	c := cs.unused[i]
	cs.unused = slices.Delete(cs.unused, i, i+1)
	return c, true
}

// restore puts one copy back with its flags. It returns nil if the message has been erased.
func (cs *copySources) restore(ctx context.Context, box *mailstore.Mailbox, want *removedCopy) (*storedCopy, error) {
	isWanted := func(c storedCopy) bool { return c.stamp() == want.stamp || c.isSameDelivery(want) }
	if !cs.has(isWanted) {
		// A handover turns a former home's removal into a move to Trash, and a move of the mailbox forgets that copy's delivery.
		isWanted = func(c storedCopy) bool { return c.isInTrash && c.content == want.Content }
	}
	if !cs.has(isWanted) {
		return nil, nil
	}
	to, err := folderFor(ctx, box, want)
	if err != nil {
		return nil, err
	}

	c, isBack := cs.take(func(c storedCopy) bool { return isWanted(c) && c.folder == to })
	if !isBack {
		c, err = cs.addTo(ctx, to, isWanted)
	}
	if err != nil || c.info.UID == 0 {
		return nil, err
	}

	c.folder = to
	cs.restored = append(cs.restored, c)
	change := mailstore.FlagChange{UIDs: []mailstore.UID{c.info.UID}, Op: mailstore.FlagsSet, Flags: want.Flags, AllowsExcess: true}
	_, err = to.ChangeFlags(ctx, change, 0)
	return &c, err
}

// isSameDelivery reports whether c is in a folder and was delivered again after a failover, which gives it another stamp.
func (c storedCopy) isSameDelivery(removed *removedCopy) bool {
	if c.folder == nil || removed.Delivery.IsZero() || c.content != removed.Content {
		return false
	}
	origin, err := c.folder.Origin(c.info.UID)
	return err == nil && origin.IsDelivery && origin.ID == removed.Delivery
}

// addTo recovers a message into a folder. Copies in several folders share one recoverable message, so the others are copied from
// the first. The result has no UID if the message was erased meanwhile.
func (cs *copySources) addTo(ctx context.Context, to *mailstore.Folder, isWanted func(storedCopy) bool) (storedCopy, error) {
	if c, ok := cs.take(func(c storedCopy) bool { return isWanted(c) && c.deleted != nil }); ok {
		c.info.UID = 0
		if count, err := to.Restore(ctx, []mailstore.DeletedMessage{*c.deleted}); count == 0 || err != nil {
			return c, err
		}
		copies, err := to.FindRecords([]uint64{c.deleted.Record()})
		for _, x := range copies {
			c.info.UID = max(c.info.UID, x.UID)
		}
		return c, err
	}

	live := slices.Concat(cs.restored, cs.unused)
	i := slices.IndexFunc(live, isWanted)
	if i < 0 {
		return storedCopy{}, nil
	}
	status, err := to.Status()
	if err != nil {
		return storedCopy{}, err
	}
	c := live[i]
	result, err := c.folder.Copy(ctx, []mailstore.UID{c.info.UID}, status.Name)
	if err != nil {
		return c, err
	}
	if len(result.Dest) == 0 { // the user has moved it
		return c, errBusy
	}
	c.info.UID = result.Dest[0]
	return c, nil
}

// folderFor returns the folder that a copy was in, also after a rename. It creates one that was deleted.
func folderFor(ctx context.Context, box *mailstore.Mailbox, c *removedCopy) (*mailstore.Folder, error) {
	if f, err := box.Folder(c.Folder); err == nil {
		return f, nil
	}
	if f, err := box.Numbered(c.FolderID); err == nil {
		return f, nil
	}
	f, err := box.EnsureFolder(ctx, c.Folder, "")
	if errors.Is(err, mailstore.ErrName) || errors.Is(err, mailstore.ErrTooMany) {
		return box.Folder(inbox)
	}
	return f, err
}
