package access

import (
	"context"
	"io"

	"posthouse/mailstore"
)

// Batch collects messages for one folder and then adds all of them or none (RFC 3502 section 6.3.11). Each message has
// the same effects as with Mailbox.AddTo. A Batch is not safe for concurrent use, and must end with Commit or Discard.
type Batch struct {
	mailbox  *Mailbox
	messages *mailstore.AppendBatch
	err      error // of the first Add that failed
	// divertsMarks gives each message the effects of Mailbox.Add instead.
	divertsMarks bool
}

// NewBatch returns an empty batch for an open folder.
func (m *Mailbox) NewBatch(f *mailstore.Folder) *Batch {
	return &Batch{mailbox: m, messages: f.NewAppendBatch()}
}

// Len returns the number of messages in the batch.
func (b *Batch) Len() int { return b.messages.Len() }

// Check tests whether the batch can accept a message of size bytes, and changes nothing. It returns
// nil or the error that Add would return without reading the message, such as ErrEmptyMessage,
// mailstore.ErrQuota, mailstore.ErrBatchTooLarge or mailstore.ErrNoFolder.
func (b *Batch) Check(size int64) error {
	switch {
	case b.err != nil:
		return b.err
	case size <= 0:
		return ErrEmptyMessage
	}
	return b.messages.Check(size)
}

// Add adds a message to the batch, reading exactly n.Size bytes from n.Content. If Add fails, it may
// have read fewer bytes. The batch is then discarded, and all later calls return the same error.
func (b *Batch) Add(ctx context.Context, n NewMessage) error {
	if b.err = b.add(ctx, n); b.err != nil {
		b.Discard()
	}
	return b.err
}

func (b *Batch) add(ctx context.Context, n NewMessage) error {
	if err := b.Check(n.Size); err != nil {
		return err
	}
	if err := b.mailbox.s.d.WaitForSpace(ctx, n.Size); err != nil {
		return err
	}
	n.Content = io.LimitReader(n.Content, n.Size)
	d := b.mailbox.s.d.NewDraft()
	var m mailstore.AppendMessage
	err := b.messages.Prepare(d, n.Size)
	if err == nil {
		m, err = b.mailbox.readMessage(ctx, d, n)
	}
	if err == nil && b.divertsMarks {
		b.mailbox.divertNewMarks(ctx, &m)
	}
	if err == nil {
		m.AllowsExcess = true // a batch is usually a move from another mailbox or account
		err = b.messages.Add(m)
	}
	if err != nil {
		d.Discard()
	}
	return err
}

// Commit adds the messages and returns their consecutive UIDs once they are on disk.
func (b *Batch) Commit(ctx context.Context) (uidValidity uint32, uids []mailstore.UID, err error) {
	if b.err != nil {
		return 0, nil, b.err
	}
	return b.messages.Commit(ctx)
}

// Discard drops the messages. It is harmless after Commit.
func (b *Batch) Discard() { b.messages.Discard() }
