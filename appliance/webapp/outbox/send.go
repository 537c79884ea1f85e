package outbox

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"posthouse/appliance/users/portal"
	"posthouse/appliance/users/sharing"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/transport"
)

const (
	// submitTimeout leaves time for a virus scan of the largest message.
	submitTimeout = 2 * time.Minute
	// taskTimeout leaves time to write the largest message to a mailbox at another office.
	taskTimeout = 2 * time.Minute
	// removeTimeout bounds how long Send waits for a shared mailbox at an unreachable office.
	removeTimeout = 3 * time.Second
	// retryPeriod is how long temporary failures of the queue are retried before the author is told.
	retryPeriod = 10 * time.Minute
	// maxDelay is how late a message may be sent, such as after the office was switched off. It is also
	// how long the tasks that lose no mail are retried.
	maxDelay = 7 * 24 * time.Hour
	// retention is how long a finished entry is kept. It exceeds maxDelay, so that a waiting entry from
	// a backup either meets its finished one or is too old to be sent.
	retention = maxDelay + 24*time.Hour
)

var (
	errRestored = transport.Faultf(554, "5.3.0",
		"Your mailbox was restored from a backup, so this message may already have been sent. Send it again only if no one received it.")
	errTooLate = transport.Faultf(554, "5.4.7", "The message could not be sent within 7 days.")
)

// followUp is a set of steps that follow a change of an entry's state. Each is idempotent, and none waits
// for another to succeed. The values are stored.
type followUp uint8

// The tasks.
const (
	notifyAuthor followUp = 1 << iota
	saveCopy
	restoreDraft
	removeDraft
	markAnswered
	markForwarded
	removeScheduled // delete the copy in ScheduledFolder
	writeScheduled  // add or replace that copy
)

// reconcile ends the wait of an entry that has already been submitted, or that this office must not
// submit. The caller holds the entry's lock, as for all methods in this file.
func (o *Outbox) reconcile(ctx context.Context, who portal.User, e *entry) error {
	if e.State != Waiting {
		return nil
	}
	isOwn, err := o.isOwn(e)
	if err != nil {
		return err
	}
	switch isAccepted, err := o.d.Queue.HasAccepted(ctx, e.Origin.QueueID); {
	case err != nil:
		return err
	case isAccepted:
		return o.setSent(ctx, who, e)
	case !isOwn:
		e.MayHaveLeft = true
		return o.setFailed(ctx, e, errRestored)
	}
	return nil
}

// submit passes a waiting message to the queue. If it returns nil, the entry is no longer Waiting. A
// temporary failure is final if isLastAttempt is set.
func (o *Outbox) submit(ctx context.Context, who portal.User, e *entry, isLastAttempt bool) error {
	if err := o.reconcile(ctx, who, e); err != nil || e.State != Waiting {
		return err
	}
	if _, isHosted := o.d.User(e.id.mailbox); !isHosted { // failed over while the worker waited for its turn
		return mailstore.ErrNotHome
	}
	if o.h.Now().Sub(e.due()) > maxDelay {
		return o.setFailed(ctx, e, errTooLate)
	}
	if e.wasScheduled() {
		if err := o.prepare(ctx, e); err != nil || e.State != Waiting {
			return err
		}
	}
	limited, cancel := context.WithTimeout(ctx, submitTimeout)
	defer cancel()
	content, failure := o.outgoing(e)
	if failure == nil {
		failure = o.d.Queue.Submit(limited, e.Origin.QueueID, who, e.sender(), e.recipients(), content)
	}
	if failure == nil {
		return o.setSent(ctx, who, e)
	}
	// An error does not prove that the queue lacks the message.
	if err := o.reconcile(ctx, who, e); err != nil || e.State != Waiting {
		return err
	}
	fault := transport.AsFault(failure)
	isOverHourlyLimit := fault.Code == 450 // the author should not learn of that minutes later
	if ctx.Err() != nil || fault.Temporary() && !isOverHourlyLimit && !isLastAttempt {
		return fmt.Errorf("submit message: %w", failure)
	}
	return o.setFailed(ctx, e, fault)
}

// endWait gives a waiting entry its final state and its tasks. It does not save the entry.
func (o *Outbox) endWait(e *entry, state State, tasks followUp) {
	tasks |= e.Tasks & removeScheduled
	if e.IsScheduled {
		tasks |= removeScheduled
		e.IsScheduled, e.DueMs = false, min(e.DueMs, o.h.Now().UnixMilli())
	}
	e.State, e.Tasks = state, tasks
}

func (o *Outbox) setSent(ctx context.Context, who portal.User, e *entry) error {
	o.endWait(e, Sent, e.Tasks&removeDraft)
	e.SentMs, e.isCopyMissing = o.h.Now().UnixMilli(), true
	if !e.OmitsCopy && !o.d.Queue.SavesSentCopy(who, e.sender()) {
		e.Tasks |= saveCopy
	}
	if e.Answers != "" {
		e.Tasks |= markAnswered
	}
	if len(e.Forwards) > 0 {
		e.Tasks |= markForwarded
	}
	return o.save(ctx, e)
}

func (o *Outbox) setFailed(ctx context.Context, e *entry, fault *transport.Fault) error {
	o.h.Log.Warn("message from outbox was not sent", "mailbox", e.id.mailbox.String(), "msg_id", e.Origin.QueueID.String(), "err", fault)
	o.endWait(e, Failed, notifyAuthor|restoreDraft)
	e.Reason = fault.Text
	return o.save(ctx, e)
}

// performAll tries each of the entry's remaining tasks once. Those that may need another office come last.
func (o *Outbox) performAll(ctx context.Context, who portal.User, e *entry) (err error) {
	if o.d.Account(e.id.mailbox) == Deleted {
		return nil // until the user is restored; the address may be another user's by now
	}
	for _, t := range []followUp{removeScheduled, notifyAuthor, saveCopy, restoreDraft, removeDraft, markAnswered, markForwarded} {
		err = errors.Join(err, o.perform(ctx, who, e, t))
	}
	return err
}

// perform does one task if the entry still needs it, and records that.
func (o *Outbox) perform(ctx context.Context, who portal.User, e *entry, t followUp) error {
	if e.Tasks&t == 0 {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, taskTimeout)
	defer cancel()
	if err := o.attempt(limited, who, e, t); err != nil {
		// The outbox has the only copy of the message until it is in Sent or Drafts.
		holdsOnlyCopy := (t == saveCopy || t == restoreDraft) && !errors.Is(err, errContentMissing)
		isHopeless := errors.Is(err, access.ErrForbidden) || o.h.Now().Sub(e.due()) > maxDelay
		if holdsOnlyCopy || !isHopeless || ctx.Err() != nil {
			return err
		}
		o.h.Log.Warn("giving up on outbox task", "mailbox", e.id.mailbox.String(), "msg_id", e.Origin.QueueID.String(), "task", int(t),
			"err", err)
	}
	e.Tasks &^= t
	return o.save(ctx, e)
}

func (o *Outbox) attempt(ctx context.Context, who portal.User, e *entry, t followUp) error {
	switch t {
	case notifyAuthor:
		return o.notify(ctx, who, e)
	case writeScheduled, removeScheduled:
		return o.updateFolder(ctx, e, t)
	}
	mail, err := o.open(ctx, who)
	if err != nil {
		return err
	}
	m, err := o.message(e)
	if err != nil {
		return err
	}
	drafts := o.drafts
	if e.LegacyDraft != "" {
		drafts = legacyDraft(e.LegacyDraft)
	}
	switch t {
	case saveCopy:
		return o.saveCopy(ctx, mail, e)
	case restoreDraft:
		return drafts.Restore(ctx, who, mail, m, func() io.Reader { return o.content(e) })
	case removeDraft:
		return drafts.Remove(ctx, who, mail, m)
	case markForwarded:
		return flagAsForwarded(ctx, mail, m.Forwards)
	}
	original, err := access.Resolve(ctx, mail, m.Answers)
	if err == nil {
		err = flagAsAnswered(ctx, who, mail, original)
	}
	if isGone(err) {
		return nil
	}
	return err
}

// ForwardedFlag is the keyword by which mail clients recognize a message that was forwarded (RFC 9051 section 2.3.2).
const ForwardedFlag mailstore.Flag = "$Forwarded"

// flagAsForwarded skips the messages that are gone or that the user may only read.
func flagAsForwarded(ctx context.Context, mail access.Mail, originals []access.Ref) error {
	for _, original := range originals {
		id, err := access.Resolve(ctx, mail, original)
		if err == nil {
			err = mail.SetFlags(ctx, []access.ID{id}, mailstore.FlagsAdd, ForwardedFlag)
		}
		if err != nil && !isGone(err) && !errors.Is(err, access.ErrForbidden) {
			return err
		}
	}
	return nil
}

func isGone(err error) bool {
	return errors.Is(err, mailstore.ErrExpunged) || errors.Is(err, mailstore.ErrNoFolder)
}

// saveCopy adds the message to Sent, unless an interrupted attempt has done so.
func (o *Outbox) saveCopy(ctx context.Context, mail access.Mail, e *entry) error {
	sent := time.UnixMilli(e.SentMs).Truncate(time.Second)
	if !e.isCopyMissing {
		if exists, err := contains(ctx, mail, mailstore.Sent, e.Message.MessageID, sent); err != nil || exists {
			return err
		}
	}
	e.isCopyMissing = false
	content, err := o.outgoing(e)
	if err != nil {
		return err
	}
	_, err = mail.Add(ctx, string(mailstore.Sent), access.NewMessage{Content: content, Flags: []mailstore.Flag{mailstore.Seen},
		Received: sent})
	return err
}

// contains reports whether a folder has a message with the Message-ID that was received at or after since.
func contains(ctx context.Context, mail access.Mail, folder mailstore.SpecialUse, messageID string, since time.Time) (bool, error) {
	query := access.Query{Since: since}
	if messageID != "" {
		query.Fields = []access.Field{{Name: "Message-ID", Value: "<" + messageID + ">"}}
	}
	page, err := mail.Search(ctx, string(folder), query, 0, 1)
	if isGone(err) {
		return false, nil
	}
	return len(page.Messages) > 0, err
}

// notify tells the author why a message was not sent.
func (o *Outbox) notify(ctx context.Context, who portal.User, e *entry) error {
	l := o.h.Notify.Language(who.Mailbox)
	subject, intro := l.T("Message not sent"), l.T("The following message could not be sent and is in your Drafts folder:")
	if e.MayHaveLeft {
		subject, intro = l.T("Message may not have been sent"), l.T("The following message is in your Drafts folder:")
	}
	reason := l.Translate(e.Reason)
	if e.IsCopyRemoved {
		subject, intro = l.T("Scheduled message canceled"), l.T("The following message will not be sent:")
		reason = l.T("It was deleted or moved out of the Scheduled folder.")
	}
	text := strings.Join([]string{intro, e.Message.Subject, reason}, "\n\n") + "\n"
	return o.d.Queue.Notify(ctx, transport.ReportID(e.Origin.QueueID, "", "not-sent"), who, subject, text)
}

// flagAsAnswered flags a message as answered. In a shared mailbox, it also records who answered.
func flagAsAnswered(ctx context.Context, who portal.User, mail access.Mail, id access.ID) error {
	flags := []mailstore.Flag{mailstore.Answered}
	if by := sharing.AnsweredBy.Flag(who.Address); id.SharedNumber != 0 && by != "" {
		flags = append(flags, by)
	}
	return mail.SetFlags(ctx, []access.ID{id}, mailstore.FlagsAdd, flags...)
}
