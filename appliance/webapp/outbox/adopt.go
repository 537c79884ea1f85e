package outbox

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/transport"
)

// QueuedDraft is a draft that its author has sent, and that waits outside the outbox.
type QueuedDraft struct {
	// ID becomes the entry's Message.DraftID.
	ID      string
	Mailbox mesh.MailboxID
	// Draft is the message to send, and Answers the one that it replies to, if any.
	Draft, Answers access.ID
	// Due is the end of the undo period.
	Due time.Time
	// MayHaveLeft means that a missing draft has been sent.
	MayHaveLeft bool
}

// Adopt stores an entry for a draft or, if that will never succeed, notifies the author. dequeue deletes the caller's record
// of the draft, in the transaction that stores the entry. After an error, the caller tries again later.
func (o *Outbox) Adopt(ctx context.Context, d QueuedDraft, dequeue func(*rows.Tx) error) error {
	ctx, cancel := context.WithTimeout(ctx, taskTimeout)
	defer cancel()
	who, _ := o.d.User(d.Mailbox)
	err := o.storeDraft(ctx, d, dequeue)
	if err == nil {
		return nil
	}
	isHopeless := isGone(err) || errors.Is(err, access.ErrForbidden) || errors.Is(err, mailstore.ErrNotHome) ||
		o.h.Now().Sub(d.Due) > maxDelay
	if !isHopeless {
		return err
	}
	if wasSent := d.MayHaveLeft && isGone(err); !wasSent && who.Address != "" {
		l := o.h.Notify.Language(who.Mailbox)
		text := l.T("A message that you sent just before this office was updated could not be sent, because its draft is not available.")
		if err := o.d.Queue.Notify(ctx, newEntryID(d.Mailbox, d.ID).queueID(0), who, l.T("Message not sent"), text+"\n"); err != nil {
			return err
		}
	}
	// Not under the mailbox's lock, which a move may hold.
	return o.h.Store.Rows().Update(ctx, d.ID, dequeue)
}

func (o *Outbox) storeDraft(ctx context.Context, d QueuedDraft, dequeue func(*rows.Tx) error) error {
	who, isHosted := o.d.User(d.Mailbox)
	if !isHosted {
		return mailstore.ErrNotHome
	}
	id := newEntryID(d.Mailbox, d.ID)
	unlock, err := o.lock(ctx, id)
	if err != nil {
		return err
	}
	defer unlock()
	mail, err := o.open(ctx, who)
	if err != nil {
		return err
	}
	draft, err := mail.Message(ctx, d.Draft)
	if err != nil {
		return err
	} else if draft.ID != d.Draft { // the user no longer has any shared mailbox
		return access.ErrForbidden
	}
	content, err := mail.Open(ctx, d.Draft, "")
	if err != nil {
		return err
	}
	defer content.Close()
	// The stored envelope does not have all the recipients of a long list.
	head, err := io.ReadAll(io.LimitReader(content, maxDraftHeaderBytes))
	if err != nil {
		return err
	}
	m := Message{DraftID: d.ID, Revision: 1, MessageID: draft.Envelope.MessageID, Subject: draft.Envelope.Subject, From: who.Address,
		Answers: access.Ref{ID: d.Answers}}
	if from := draft.Envelope.From; len(from) > 0 {
		m.From = from[0].Mailbox + "@" + from[0].Host
	}
	m.To = recipients(head)
	e, err := o.newEntry(who, m, time.UnixMilli(min(d.Due.UnixMilli(), o.h.Now().Add(UndoPeriod).UnixMilli())))
	if err != nil {
		return err
	}
	e.LegacyDraft = draft.Ref().String()
	var fault *transport.Fault
	switch {
	case int64(e.Origin.Epoch) >= d.Due.Add(-UndoPeriod).Unix(): // an epoch is the time of the last restore
		fault, e.MayHaveLeft = errRestored, true
	case len(m.To) > MaxRecipients || len(head) == maxDraftHeaderBytes && !bytes.Contains(head, []byte("\r\n\r\n")):
		fault = errTooManyRecipients
	}
	if fault != nil {
		e.State, e.Tasks, e.Reason = Failed, notifyAuthor, fault.Text
	}
	if err := o.store(ctx, e, io.MultiReader(bytes.NewReader(head), content), dequeue); err != nil {
		return err
	}
	o.wake(id)
	return nil
}

// maxDraftHeaderBytes is the limit of release 1.1, which only a list of recipients can reach.
const maxDraftHeaderBytes = 4_000_000

// recipients returns the distinct addresses in the To, Cc and Bcc fields at the start of a message.
func recipients(head []byte) (to []string) {
	const maxAddresses = 50_000 // of one field; release 1.1 refused more
	header, _, _ := bytes.Cut(head, []byte("\r\n\r\n"))
	for f := range mime.Fields(header) {
		if !f.Is("To") && !f.Is("Cc") && !f.Is("Bcc") {
			continue
		}
		list, _ := mime.ParseAddresses(f.Value, maxAddresses)
		for _, a := range list {
			if a.Mailbox != "" && a.Host != "" {
				to = append(to, a.Mailbox+"@"+a.Host)
			}
		}
	}
	slices.Sort(to)
	return slices.Compact(to)
}
