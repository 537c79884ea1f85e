package access

import (
	"context"
	"errors"
	"iter"
	"slices"

	"posthouse/mailstore"
)

// A batch of messages that go from one mailbox to another ends at either limit. At most one batch is in
// both mailboxes while a move is interrupted, and a retry must compare it within attemptTimeout.
const (
	batchSize      = 500
	batchSizeBytes = 16 << 20
)

// rawMessage is a message on its way to another mailbox. Its Content is valid until the next one is yielded.
type rawMessage struct {
	ID ID // at the source
	NewMessage
}

// rawMessages yields messages, and ends after the first error.
type rawMessages = iter.Seq2[rawMessage, error]

// CopyBetween copies messages, with their flags, to a folder in another mailbox, which may be
// hosted at another office, and returns the IDs of the copies. If it fails, it deletes the copies
// that it has already made.
func CopyBetween(ctx context.Context, from, to Mail, ids []ID, folder string) (copies []ID, err error) {
	for len(ids) > 0 && err == nil {
		var b copiedBatch
		b, err = copyBatch(ctx, from, to, ids, folder, nil)
		copies, ids = append(copies, b.copies...), b.rest
	}
	if err != nil && len(copies) > 0 {
		return nil, errors.Join(err, to.Delete(context.WithoutCancel(ctx), copies))
	}
	return copies, err
}

type copiedBatch struct {
	originals, copies []ID // of equal length, also after an error
	rest              []ID // for the next batches
}

// copyBatch copies the first batch of ids. If begin is not nil, it is called after the source has
// responded and before the destination gets a message.
func copyBatch(ctx context.Context, from, to Mail, ids []ID, folder string, begin func() error) (b copiedBatch, err error) {
	batch := ids[:min(len(ids), batchSize)]
	b.copies, err = addAll(ctx, to, folder, func(yield func(rawMessage, error) bool) {
		b.rest = ids[len(batch):]
		var size int64
		for m, err := range readAll(ctx, from, batch) {
			if err == nil && begin != nil {
				err = begin()
			}
			b.originals = append(b.originals, m.ID)
			m.Flags = filterFlags(m.Flags, func(f mailstore.Flag) bool { return !isOriginMark(f) }) // it names a folder of the source
			if !yield(m, err) || err != nil {
				return
			}
			if size += m.Size; size >= batchSizeBytes {
				b.rest = ids[slices.Index(batch, m.ID)+1:]
				return
			}
		}
	})
	b.originals = b.originals[:len(b.copies)]
	return b, err
}

// readAll yields those of the messages that still exist, in order.
func readAll(ctx context.Context, mail Mail, ids []ID) rawMessages {
	if r, ok := mail.(interface {
		readAll(context.Context, []ID) rawMessages
	}); ok {
		return r.readAll(ctx, ids)
	}
	return readEach(ctx, mail, ids)
}

func readEach(ctx context.Context, mail Mail, ids []ID) rawMessages {
	return func(yield func(rawMessage, error) bool) {
		messages, err := mail.Messages(ctx, ids)
		if err != nil {
			yield(rawMessage{}, err)
			return
		}
		for _, m := range messages {
			text, err := mail.Open(ctx, m.ID, "")
			if errors.Is(err, mailstore.ErrExpunged) {
				continue // deleted meanwhile
			} else if err != nil {
				yield(rawMessage{}, err)
				return
			}
			wantsMore := yield(rawMessage{m.ID, NewMessage{Content: text, Size: m.Size, Flags: m.Flags, Received: m.Received}}, nil)
			if text.Close(); !wantsMore {
				return
			}
		}
	}
}

// addAll adds messages to a folder. It returns the IDs of those that it is known to have added, also with an error.
func addAll(ctx context.Context, mail Mail, folder string, messages rawMessages) ([]ID, error) {
	if a, ok := mail.(interface {
		addAll(context.Context, string, rawMessages) ([]ID, error)
	}); ok {
		return a.addAll(ctx, folder, messages)
	}
	return addEach(ctx, mail, folder, messages)
}

func addEach(ctx context.Context, mail Mail, folder string, messages rawMessages) (ids []ID, err error) {
	for m, err := range messages {
		if err != nil {
			return ids, err
		}
		id, err := mail.Add(ctx, folder, m.NewMessage)
		if err != nil {
			return ids, err
		}
		ids = append(ids, id)
	}
	return ids, nil
}

// addAll adds all messages or none. Deleting them after a failure would not do: the retry of a move may
// have found them by then, and deleted their originals.
func (m *Mailbox) addAll(ctx context.Context, name string, messages rawMessages) (ids []ID, err error) {
	f, err := m.openOrCreate(ctx, name)
	if err != nil {
		return nil, err
	}
	b := m.NewBatch(f.Folder)
	b.divertsMarks = true
	defer b.Discard()
	for x, err := range messages {
		if err == nil {
			err = b.Add(ctx, x.NewMessage)
		}
		if err != nil {
			return nil, err
		}
	}
	if b.Len() == 0 {
		return nil, nil
	}
	validity, uids, err := b.Commit(ctx)
	for _, uid := range uids {
		ids = append(ids, ID{Folder: validity, UID: uid})
	}
	return ids, err
}

func (g *GrantedMailbox) addAll(ctx context.Context, name string, messages rawMessages) ([]ID, error) {
	name, err := g.writable(name)
	if err != nil {
		return nil, err
	}
	return g.m.addAll(ctx, name, messages)
}
