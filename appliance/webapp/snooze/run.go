package snooze

import (
	"context"
	"errors"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

const (
	// checkInterval is the precision of the times that users choose. Checks run on the full minute.
	checkInterval = time.Minute
	// checkTimeout keeps a mailbox that is held for a move from delaying the others for long.
	checkTimeout = 20 * time.Second
	// returnedPeriod is how long a returned message that has been read stays at the top of its folder.
	returnedPeriod = 24 * time.Hour
	// defaultHour is when, on the next day, a message returns that arrived in Folder without a time.
	defaultHour = 8
)

// folderState changes whenever the contents of a folder do.
type folderState struct {
	validity uint32
	modSeq   mailstore.ModSeq
}

// checkAll checks the mailboxes of this office's enabled users; in others, messages stay snoozed. A failed check is
// repeated a minute later.
func (s *Service) checkAll(ctx context.Context) (time.Duration, error) {
	if err := s.h.Company.WaitUntilReady(ctx); err != nil { // a user may have been disabled while this office was down
		return 0, err
	}
	previous, start := s.checked, s.h.Now()
	s.checked = map[mesh.MailboxID]folderState{}
	for _, u := range s.h.Company.State().Users() {
		if u.Home != s.h.Offices.Self() || u.Disabled {
			continue
		}
		state, err := s.check(ctx, u.Mailbox, previous[u.Mailbox])
		if err == nil {
			s.checked[u.Mailbox] = state
		} else if ctx.Err() == nil && !errors.Is(err, rows.ErrHeld) && !errors.Is(err, mailstore.ErrNotHome) {
			s.h.Log.Warn("cannot return snoozed messages; will retry", "mailbox", u.Mailbox.String(), "err", err)
		}
	}
	return min(checkInterval, start.Truncate(checkInterval).Add(checkInterval).Sub(s.h.Now())), nil
}

// Check looks for a mailbox's snoozed messages that are due, and moves them back to their original folders. It
// also assigns a due time to messages that a mail client or a rule put into the Snoozed folder.
func (s *Service) Check(ctx context.Context, m mesh.MailboxID) error {
	_, err := s.check(ctx, m, folderState{})
	return err
}

// check is like Check, but does not list Folder if it is unchanged since the previous check.
func (s *Service) check(ctx context.Context, m mesh.MailboxID, previous folderState) (state folderState, err error) {
	if used, err := s.h.Store.Rows().Get(usedKey(m)); used == nil {
		return state, err
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	err = s.withMailbox(ctx, m, func(b *mailbox) error {
		now, f := s.h.UserNow(m), b.named(Folder)
		if err := b.returnDue(ctx, now); err != nil {
			return err
		}
		if state = (folderState{f.UIDValidity, f.ModSeq}); state == previous || f.Messages == 0 {
			return nil
		}
		return b.adopt(ctx, time.Date(now.Year(), now.Month(), now.Day()+1, defaultHour, 0, 0, 0, now.Location()))
	})
	return state, err
}

// returnDue returns the messages whose time has come, and deletes the entries that have no further use.
func (b *mailbox) returnDue(ctx context.Context, now time.Time) error {
	changed := entries{}
	var ids []access.StableID
	for id, e := range b.entries {
		if e.Returned == 0 && e.Until <= now.Unix() || e.Returned != 0 && now.Sub(time.Unix(e.Returned, 0)) >= returnedPeriod {
			changed[id], ids = nil, append(ids, id)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	copies, err := b.copies(ctx, ids)
	if err != nil {
		return err
	}
	var due []access.Entry
	var dueIDs []access.ID
	for _, x := range copies {
		e := *b.entries[x.StableID]
		isUnreadAtDestination := x.Folder == b.destination(&e) && !x.HasFlag(mailstore.Seen)
		switch {
		case e.Returned != 0:
			if isUnreadAtDestination {
				delete(changed, x.StableID)
			}
			continue
		case b.isWaiting(&x):
			due, dueIDs = append(due, x), append(dueIDs, x.ID)
		case !isUnreadAtDestination: // if it is, a crash may have come between the move and the entry
			continue
		}
		e.Returned = now.Unix()
		changed[x.StableID] = &e
	}
	if err := b.mail.SetFlags(ctx, dueIDs, mailstore.FlagsRemove, mailstore.Seen); err != nil {
		return err
	}
	if err := b.moveBack(ctx, due); err != nil {
		return err
	}
	return b.finish(ctx, changed)
}

// adopt gives a time to the messages that a mail client or a rule has put into Folder. Beyond
// MaxMessages, they get one when others have left.
func (b *mailbox) adopt(ctx context.Context, until time.Time) error {
	listed, err := b.mail.SearchIDs(ctx, Folder, access.Query{WithoutFlags: []mailstore.Flag{mailstore.Deleted}}, MaxMessages)
	if err != nil {
		return err
	}
	refs := make([]access.Ref, len(listed))
	for i := range listed {
		refs[i] = listed[i].Ref()
	}
	messages, err := b.current(ctx, refs)
	if err != nil {
		return err
	}
	changed := entries{}
	for _, x := range messages {
		if e := b.entries[x.StableID]; e == nil || e.Returned != 0 {
			changed[x.StableID] = &entry{Until: until.Unix()}
		}
	}
	return b.park(ctx, changed, nil)
}
