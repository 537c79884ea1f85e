package imapd

import (
	"errors"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/mailstore"
)

// notifier is the state of a session that has used NOTIFY (RFC 5465).
//
// No events are queued. A change only wakes the session, which then compares the store with what it
// last reported. A client that does not read therefore delays no delivery and uses no extra memory, and
// NOTIFICATIONOVERFLOW is never needed.
type notifier struct {
	notifyRequest
	tracker *mailstore.Tracker // nil unless the request watches other folders
	unwatch func()
	// skipped is the last change that got no STATUS because its folder was selected, or nil.
	skipped *mailstore.FolderChange
}

func (n *notifier) close() {
	if n != nil && n.unwatch != nil {
		n.unwatch()
	}
}

// notify implements NOTIFY (RFC 5465 section 3.1).
func (s *session) notify(c *command) error {
	n := &notifier{}
	c.space()
	isSet, wantsStatus := c.acceptWord("SET"), false
	if isSet {
		c.space()
		if wantsStatus = c.acceptWord("STATUS"); wantsStatus {
			c.space()
		}
		n.notifyRequest = c.eventGroups()
	} else if !c.acceptWord("NONE") {
		c.expected("SET or NONE")
	}
	if err := c.end(); err != nil {
		return err
	}
	if s.granted != nil && n.watchesOthers() {
		return no(imap.ResponseCodeNoPerm, "You can watch only the selected folder of this mailbox")
	}
	if err := s.turnOn(extensions{condstore: n.newItems != nil && n.newItems.ModSeq}); err != nil {
		return err
	}
	var initial mailstore.MailboxChanges
	if n.watchesOthers() {
		n.tracker = s.mb.Box.NewTracker()
		var err error
		if initial, err = n.tracker.Changes(); err != nil {
			return err
		}
		// The old request reports what happened before the new one began, so that nothing falls between them.
		if err := s.reportFolderEvents(); err != nil {
			return err
		}
		n.unwatch = s.mb.Box.Watch(s.conn.wake)
	}
	s.notifier.close()
	s.notifier = n
	if !isSet {
		return s.stopNotifyAtHome()
	}
	if wantsStatus {
		s.writeStatusEvents(initial.Folders, true)
	}
	s.writeUnwatchedShared()
	return s.catchUp(messageEvents) // SET implies NOOP
}

// selectedEvents returns the events that the client wants for the selected folder. Without any, its
// view stays as it is, even during NOOP and IDLE (RFC 5465 sections 3.1 and 4).
func (s *session) selectedEvents() events {
	if s.notifier == nil {
		return messageEvents
	}
	return s.notifier.selected
}

// catchUp reports changes of the selected folder whether or not the client has asked for their events.
func (s *session) catchUp(wanted events) error {
	if s.shared != nil {
		return s.startNotifyAtHome()
	}
	return s.reportEvents(wanted, true)
}

// reportAfter writes the updates that precede a command's tagged response. Except for NOOP, events in
// other folders follow that response, so that a client has processed its own CREATE or RENAME by then.
func (s *session) reportAfter(c *command, allowsExpunges bool) error {
	switch c.verb {
	case "NOOP":
		if err := s.reportFolderEvents(); err != nil {
			return err
		}
	case "APPEND", "COPY", "EXPUNGE", "MOVE": // the client must see the effect of its own command
		if s.selectedEvents() == 0 {
			return s.catchUp(countEvents)
		}
	}
	return s.reportUpdates(allowsExpunges)
}

// awaitCommand waits for the next command, and sends the requested notifications meanwhile.
func (s *session) awaitCommand(timeout time.Duration) error {
	s.isRenumbered = false
	if s.notifier == nil {
		return s.conn.await(timeout, nil)
	}
	return s.conn.await(timeout, s.pushEvents)
}

// pushEvents sends notifications while no command is in progress.
func (s *session) pushEvents() error {
	n := s.notifier
	if err := s.reportFolderEvents(); err != nil || n.selected == 0 {
		return err
	}
	if s.shared != nil {
		return s.pushShared()
	}
	if s.view != nil && n.delaysExpunges {
		// Do not repeat HIGHESTMODSEQ for the same delayed expunges.
		if st, err := s.view.folder.Status(); err == nil && st.HighestModSeq == s.view.last {
			return nil
		}
	}
	return s.reportUpdates(!n.delaysExpunges)
}

// errRenumbered refuses to change messages by sequence number directly after an expunge was pushed.
// RFC 5465 section 5.3 forbids sequence numbers with the SELECTED filter, but JavaMail, and therefore
// FairEmail, uses them anyway. If the EXPUNGE crossed the command, the numbers name other messages.
var errRenumbered = no(codeExpungeIssued, "Sequence numbers have just changed; use UIDs or SELECTED-DELAYED")

// checkNumbering makes a command fail with errRenumbered if it could affect the wrong messages.
func (s *session) checkNumbering(c *command) {
	isCheckedAtHome := s.shared != nil && s.shared.isNotifying
	if s.isRenumbered && !c.byUID && (c.verb == "STORE" && !isCheckedAtHome || c.verb == "COPY" || c.verb == "MOVE") {
		c.refuse(errRenumbered)
	}
}

// writeNewMessages sends the requested FETCH items for the last count messages of the view (RFC 5465
// section 5.2).
func (s *session) writeNewMessages(count int) error {
	if count == 0 || s.notifier == nil || s.notifier.newItems == nil {
		return nil
	}
	items := *s.notifier.newItems
	items.ModSeq = items.ModSeq || items.Flags && s.enabled.condstore // RFC 7162 section 3.1
	at := make([]int, count)
	for i := range at {
		at[i] = len(s.view.uids) - count + i
	}
	err := s.failure("fetch", s.writeMessages(at, &items))
	if refusal, ok := errors.AsType[*imap.Error](err); ok {
		return s.conn.status("*", imap.StatusResponseTypeNo, refusal.Code, refusal.Text)
	}
	return err
}
