package outbox

import (
	"context"
	"errors"
	"io"
	"math"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/access"
)

// ScheduledFolder is the name of the ordinary folder that holds a copy of each scheduled message.
// Removing the copy from that folder cancels the message.
const ScheduledFolder = "Scheduled"

// scheduledCopies lists the messages in ScheduledFolder by Message-ID, except those flagged as
// deleted. If messageID is not "", it may omit all others.
func scheduledCopies(ctx context.Context, mail access.Mail, messageID string) (map[string][]access.ID, error) {
	query := access.Query{WithoutFlags: []mailstore.Flag{mailstore.Deleted}}
	if messageID != "" {
		query.Fields = []access.Field{{Name: "Message-ID", Value: "<" + messageID + ">"}}
	}
	page, err := mail.Search(ctx, ScheduledFolder, query, 0, math.MaxInt32)
	if isGone(err) {
		return nil, nil
	}
	copies := map[string][]access.ID{}
	for _, m := range page.Messages {
		copies[m.Envelope.MessageID] = append(copies[m.Envelope.MessageID], m.ID)
	}
	return copies, err
}

// updateFolder performs writeScheduled or removeScheduled.
func (o *Outbox) updateFolder(ctx context.Context, e *entry, t followUp) error {
	mail, err := o.d.OpenOwn(ctx, e.id.mailbox)
	if err != nil {
		return err
	}
	copies, err := scheduledCopies(ctx, mail, e.Message.MessageID)
	if err != nil {
		return err
	}
	old := copies[e.Message.MessageID]
	if t == writeScheduled { // the new copy comes first, so that a crash does not look like a cancellation
		if err := o.addCopy(ctx, mail, e); errors.Is(err, mailstore.ErrQuota) && e.HasCopy {
			return nil // the old copy shows the previous time
		} else if err != nil {
			return err
		}
		e.HasCopy = true
	} else if len(old) > 0 && e.Tasks&restoreDraft != 0 {
		if _, err := io.Copy(io.Discard, o.content(e)); errors.Is(err, errContentMissing) { // the copy is all that is left
			if _, err := mail.Move(ctx, old, string(mailstore.Drafts)); err != nil {
				return err
			}
			e.Tasks &^= restoreDraft
			return nil
		} else if err != nil {
			return err
		}
	}
	return mail.Delete(ctx, old)
}

func (o *Outbox) addCopy(ctx context.Context, mail access.Mail, e *entry) error {
	if err := mail.CreateFolder(ctx, ScheduledFolder); err != nil && !errors.Is(err, mailstore.ErrExists) {
		return err
	}
	content, err := o.outgoing(e)
	if err != nil {
		return err
	}
	_, err = mail.Add(ctx, ScheduledFolder, access.NewMessage{Content: content, Flags: []mailstore.Flag{mailstore.Seen},
		Received: e.due().Truncate(time.Second)})
	return err
}
