package access

import (
	"errors"
	"slices"

	"posthouse/mailstore"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/words"
)

// A message's StableID and thread links are derived from its content. They are looked up in memory,
// then in the thread index, and are computed only for messages that are in neither.

const (
	// maxReferences is how many message IDs of one header field count: the newest.
	maxReferences = 50
	// maxLinks is how many message IDs of one message count, if it repeats those fields.
	maxLinks = 2*maxReferences + 1
)

// stableID returns a message's StableID, or zero if the message cannot be read. Opening such a
// message reports the error; it must not make a whole list fail.
func (m *Mailbox) stableID(f *folder, info *mailstore.Info) StableID {
	if id, ok := m.s.stableIDs.Get(info.Record); ok {
		return id
	}
	if e, ok := m.threadEntry(info.Record); ok && StableID(e.StableID).matches(info) {
		m.s.stableIDs.Put(info.Record, e.StableID)
		return e.StableID
	}
	msg, err := f.Message(info.UID)
	if err != nil {
		return StableID{}
	}
	id, err := computeStableID(info.Received, msg.Body)
	if err != nil {
		return StableID{}
	}
	m.s.stableIDs.Put(info.Record, id)
	return id
}

// hasAttachments caches the function of that name, which may have to read the message's HTML.
func (m *Mailbox) hasAttachments(msg *mailstore.Message) bool {
	has, ok := m.s.attachments.Get(msg.Info.Record)
	if !ok {
		has = hasAttachments(msg)
		m.s.attachments.Put(msg.Info.Record, has)
	}
	return has
}

// links returns the message IDs in the header of the message in a record. A message that has been
// deleted has none.
func (m *Mailbox) links(reader *candidate, record uint64, at folderUID) (words.Links, error) {
	if links, ok := m.s.links.Get(record); ok {
		return links, nil
	}
	if e, ok := m.threadEntry(record); ok {
		m.s.links.Put(record, e.Links)
		return e.Links, nil
	}
	reader.begin(at.folder.Folder, &mailstore.Info{UID: at.uid})
	defer reader.end()
	links, err := reader.links()
	if errors.Is(err, mailstore.ErrExpunged) {
		return words.Links{}, nil
	}
	if err == nil {
		m.s.links.Put(record, links)
	}
	return links, err
}

// links reads the message IDs in a message's header (RFC 5322 section 3.6.4).
func (c *candidate) links() (links words.Links, err error) {
	if err := c.readHeader(); err != nil {
		return links, err
	}
	for f := range mime.Fields(c.header) {
		switch {
		case f.Is("message-id"):
			if ids := mime.MessageIDs(f.Value, 1); len(ids) > 0 && links.Own == 0 {
				links.Own = words.HashID(ids[0])
				links.All = append(links.All, links.Own)
			}
		case f.Is("in-reply-to"), f.Is("references"):
			ids := mime.MessageIDs(f.Value, mime.MaxHeaderSize)
			for _, id := range ids[max(0, len(ids)-maxReferences):] {
				if hash := words.HashID(id); len(links.All) < maxLinks && !slices.Contains(links.All, hash) {
					links.All = append(links.All, hash)
				}
			}
		}
	}
	return links, nil
}

// threadEntry returns what the thread index has for a message. Errors of the index are ignored here
// and below, because the index logs them and the messages can still be read.
func (m *Mailbox) threadEntry(record uint64) (e words.ThreadEntry, ok bool) {
	if index := m.s.d.Index; index != nil {
		e, ok, _ = index.ThreadEntry(m.Box.ID(), record)
	}
	return e, ok
}

// firstUnindexed returns the first record that the thread index may lack.
func (m *Mailbox) firstUnindexed() (record uint64) {
	if index := m.s.d.Index; index != nil {
		record, _ = index.ThreadPosition()
	}
	return record
}

// mentions returns the records of the indexed messages that mention any of the message IDs.
func (m *Mailbox) mentions(ids []words.IDHash) (records []uint64) {
	if m.s.d.Index == nil {
		return nil
	}
	for _, id := range ids {
		found, _ := m.s.d.Index.Mentions(m.Box.ID(), id)
		records = append(records, found...)
	}
	slices.Sort(records)
	return slices.Compact(records)
}
