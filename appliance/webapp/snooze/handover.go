package snooze

import (
	"context"
	"encoding/json"

	"posthouse/appliance/core/part"
	"posthouse/mailstore/access"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// acceptEntry takes the time of a message that was snoozed at a former home, unless the user has changed it here too.
func acceptEntry(t *rows.Tx, c part.RowChange) error {
	var theirs, ours entry
	id, err := access.ParseStableID(c.Key[len(entriesPrefix(c.Mailbox)):])
	if err != nil || json.Unmarshal(c.Theirs, &theirs) != nil || theirs.Returned != 0 {
		return nil
	}
	// A check may have given the message the default time since it was handed over.
	isAdopted := json.Unmarshal(c.Ours, &ours) == nil && ours.Origin == "" && ours.Returned == 0
	if c.IsConflict && !isAdopted {
		return nil
	}
	t.Put(usedKey(c.Mailbox), []byte("1"))
	return write(t, c.Mailbox, entries{id: &theirs})
}

// parkHandedOver moves the messages of accepted entries to Folder if they are still in their origin and not due. The handover
// of the mail leaves them there if they have changed here, or if it discards the former home's moves.
func (s *Service) parkHandedOver(ctx context.Context, m mesh.MailboxID, keys []string) error {
	return s.withMailbox(ctx, m, func(b *mailbox) error {
		var ids []access.StableID
		for _, key := range keys {
			id, err := access.ParseStableID(key[len(entriesPrefix(m)):])
			if e := b.entries[id]; err == nil && e != nil && e.Until > s.h.Now().Unix() && len(ids) < MaxMessages {
				ids = append(ids, id)
			}
		}
		return b.parkAgain(ctx, ids, b.entries)
	})
}
