package move

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"posthouse/mailstore"
	"posthouse/mailstore/log"
)

func deletedKeys(deleted []mailstore.DeletedMessage) (keys [][]byte) {
	for i := range deleted {
		keys = append(keys, []byte(deleted[i].Key))
	}
	return keys
}

func deletedBytes(deleted []mailstore.DeletedMessage) (total int64) {
	for i := range deleted {
		total += deleted[i].Info.Size
	}
	return total
}

// requestedDeleted returns the deleted messages that the destination requested by index.
func requestedDeleted(deleted []mailstore.DeletedMessage, indexes []int) (out []mailstore.DeletedMessage, err error) {
	for _, i := range indexes {
		if i < 0 || i >= len(deleted) {
			return nil, errors.New("the destination requested an unknown deleted message")
		}
		out = append(out, deleted[i])
	}
	return out, nil
}

// sendDeleted sends a deleted message. It skips a message that compaction has removed or that is damaged,
// because that message cannot be restored at the source either.
func sendDeleted(c *Conn, d *mailstore.DeletedMessage) error {
	m, err := d.Message()
	if err == nil {
		_, err = mailstore.Sum(m.Body) // a large body is checked only as it is read
	}
	if err != nil {
		return nil
	}
	body, err := m.Body.Open()
	if err != nil {
		return nil
	}
	defer body.Close()
	return sendBody(c, &item{Deleted: []byte(d.Key), Flags: d.SystemFlags(), Received: d.Info.Received.Unix(), Size: m.Body.Size()}, body)
}

// RestoreDeleted adds the recoverable deleted messages of a backup that a local mailbox lacks.
func RestoreDeleted(ctx context.Context, d Deps, backup, to *mailstore.Mailbox) error {
	deleted, err := backup.Deleted()
	if err != nil {
		return err
	}
	const messagesPerWrite = 32
	for batch := range slices.Chunk(deleted, messagesPerWrite) {
		if err := d.restoreDeleted(ctx, batch, to); err != nil {
			return fmt.Errorf("restore deleted messages: %w", err)
		}
	}
	return nil
}

func (d *Deps) restoreDeleted(ctx context.Context, batch []mailstore.DeletedMessage, to *mailstore.Mailbox) error {
	var copies []mailstore.CopiedDeleted
	defer func() {
		for _, c := range copies {
			c.Draft.Discard()
		}
	}()
	for _, x := range batch {
		if has, err := to.HasDeleted(&x); err != nil {
			return err
		} else if has {
			continue
		}
		m, err := x.Message()
		if err != nil {
			continue // compaction has removed it; see sendDeleted
		}
		body, err := m.Body.Open()
		if err != nil {
			continue
		}
		copied, err := d.message(ctx, body, &item{Received: x.Info.Received.Unix(), Size: m.Body.Size()})
		body.Close()
		if errors.Is(err, log.ErrDamaged) { // the restore names the damaged file
			continue
		} else if err != nil {
			return err
		}
		copies = append(copies, mailstore.CopiedDeleted{Key: []byte(x.Key), Flags: x.SystemFlags(), Received: copied.Received,
			Draft: copied.Draft, Structure: copied.Structure})
	}
	if len(copies) == 0 {
		return nil
	}
	return to.AdoptDeleted(ctx, copies)
}
