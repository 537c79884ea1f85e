package move

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"posthouse/mailstore"
	"posthouse/mailstore/log"
	"posthouse/transport"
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

// SendDeleted sends messages to ReceiveDeleted, and returns once they are on its disk.
func SendDeleted(c *Conn, messages []mailstore.DeletedMessage) error {
	for i := range messages {
		if err := sendDeleted(c, &messages[i]); err != nil {
			return err
		}
	}
	return errors.Join(c.Write(&item{}), c.readAnswer())
}

// ReceiveDeleted adds the messages that are in no folder of a live mailbox to its recoverable ones. It uses only d.Journal.
func ReceiveDeleted(ctx context.Context, d Deps, c *Conn, mb *mailstore.Mailbox) error {
	var known mailstore.Copies
	err := known.AddAll(mb)
	for isLast := false; err == nil && !isLast; {
		isLast, err = d.adoptDeleted(ctx, c, mb, &known)
	}
	return c.conclude(err)
}

func (d *Deps) adoptDeleted(ctx context.Context, c *Conn, mb *mailstore.Mailbox, known *mailstore.Copies) (isLast bool, _ error) {
	var x item
	if err := c.Read(&x); err != nil || x.Deleted == nil {
		return true, err
	}
	m, err := d.message(ctx, c.r, &x)
	if err != nil {
		return false, err
	}
	defer m.Draft.Discard()

	sum, err := mailstore.Sum(m.Draft)
	if err != nil || known.TakeSum(m.Received, x.Size, sum) {
		return false, err
	}
	message := mailstore.AppendMessage{Draft: m.Draft, Structure: m.Structure, Flags: x.Flags, Received: m.Received}
	return false, mb.Adopt(ctx, []mailstore.Adoption{{AppendMessage: message, ID: transport.MessageID(sum[:16])}})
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
