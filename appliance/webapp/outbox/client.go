package outbox

import (
	"cmp"
	"context"
	"io"
	"strings"
	"time"

	"posthouse/appliance/users/portal"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/transport"
)

// ClientOptions are a mail client's choices for SendForClient.
type ClientOptions struct {
	// Draft is the message to remove from Drafts, or zero.
	Draft access.Ref
	// OmitsCopy is set if no copy is to be saved in Sent.
	OmitsCopy bool
}

// noDraft refers to no message, so that one that cannot be sent is always saved in Drafts.
var noDraft = access.Ref{StableID: access.StableID{1}}

// SendForClient is like Add for a message that a mail client has composed. There is no undo period. m.MessageID is required.
func (o *Outbox) SendForClient(ctx context.Context, who portal.User, m Message, content io.Reader, options ClientOptions) error {
	_, err := o.add(ctx, who, m, content, func(e *entry) error {
		e.DueMs = e.AddedMs
		e.OmitsCopy = options.OmitsCopy
		e.LegacyDraft = cmp.Or(options.Draft, noDraft).String()
		if options.Draft == (access.Ref{}) {
			e.Tasks &^= removeDraft
		}
		return nil
	})
	return err
}

// ExplainRefusal mails the author why a message was refused, for a client that cannot show the reason. It does so once.
func (o *Outbox) ExplainRefusal(ctx context.Context, who portal.User, m Message, refusal *Refusal) error {
	l := o.h.Notify.Language(who.Mailbox)
	id := newEntryID(who.Mailbox, m.DraftID).queueID(m.Revision)
	intro := l.T("The following message could not be sent and is still on your device:")
	text := strings.Join([]string{intro, m.Subject, l.Translate(refusal.Text)}, "\n\n") + "\n"
	return o.d.Queue.Notify(ctx, transport.ReportID(id, "", "refused"), who, l.T("Message not sent"), text)
}

// legacyDraft implements Drafts for a draft that is only a message, as with SendForClient and Adopt. It is the text of an access.Ref.
type legacyDraft string

func (d legacyDraft) resolve(ctx context.Context, mail access.Mail) (access.ID, error) {
	ref, err := access.ParseRef(string(d))
	if err != nil {
		return access.ID{}, err
	}
	return access.Resolve(ctx, mail, ref)
}

// Remove implements Drafts: it deletes the draft message that d refers to, if it still exists.
func (d legacyDraft) Remove(ctx context.Context, _ portal.User, mail access.Mail, _ *Message) error {
	id, err := d.resolve(ctx, mail)
	if isGone(err) {
		return nil
	} else if err != nil {
		return err
	}
	// The copy in Sent has the same bytes, but is no draft.
	found, err := mail.Messages(ctx, []access.ID{id})
	if err != nil || len(found) == 0 || !found[0].HasFlag(mailstore.Draft) {
		return err
	}
	return mail.Delete(ctx, []access.ID{id})
}

// Restore implements Drafts: it saves the unsent message to the Drafts folder. It does
// nothing if the original draft still exists.
func (d legacyDraft) Restore(ctx context.Context, _ portal.User, mail access.Mail, m *Message, open func() io.Reader) error {
	if _, err := d.resolve(ctx, mail); err == nil {
		return nil
	}
	if exists, err := contains(ctx, mail, mailstore.Drafts, m.MessageID, time.Time{}); err != nil || exists {
		return err
	}
	_, err := mail.SaveDraft(ctx, access.NewMessage{Content: open()}, access.ID{})
	return err
}
