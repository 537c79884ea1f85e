package activesync

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"slices"
	"strings"

	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/words"
)

// conversationIDBytes is the length of Exchange's conversation IDs.
const conversationIDBytes = 16

// threadRoot returns the oldest message ID that a message's header names (RFC 5322 section 3.6.4), or "".
func threadRoot(m *access.Message) string {
	for _, f := range m.Header {
		if !strings.EqualFold(f.Name, "References") {
			continue
		}
		if ids := mime.MessageIDs([]byte(f.Value), 1); len(ids) > 0 {
			return ids[0]
		}
	}

	if len(m.Envelope.InReplyTo) > 0 {
		return m.Envelope.InReplyTo[0]
	}
	return m.Envelope.MessageID
}

// conversationID returns the bytes of a message's ConversationId. They start with the key of the thread's root in the thread index.
// A message that names no message ID is a conversation of its own, under its stable ID.
func conversationID(m *access.Message) string {
	root := threadRoot(m)
	if root == "" {
		return string(m.StableID[:])
	}

	id := binary.BigEndian.AppendUint64(nil, uint64(words.HashID(root)))
	sum := sha256.Sum256([]byte(root))
	return string(append(id, sum[:]...)[:conversationIDBytes])
}

// renderConversation returns a message's ConversationId and ConversationIndex. A header lacks the times of the earlier messages, so
// the index has only the message's own: five bytes of a Windows FILETIME (MS-ASCON section 2.2.2.4.1).
func renderConversation(m *access.Message) []*wbxml.Node {
	const secondsFrom1601To1970, ticksPerSecond = 11_644_473_600, 10_000_000
	ticks := uint64(m.Received.Unix()+secondsFrom1601To1970) * ticksPerSecond
	index := binary.BigEndian.AppendUint64(nil, ticks)[1:6]

	return []*wbxml.Node{
		wbxml.Opaque("Email2:ConversationId", conversationID(m)),
		wbxml.Opaque("Email2:ConversationIndex", string(index)),
	}
}

// findConversation returns the messages with a ConversationId in all folders, newest first. An unknown ID has none.
func (r *request) findConversation(id string) (found []access.Message, err error) {
	candidates, err := r.conversationCandidates([]byte(id))
	if err != nil {
		return nil, err
	}

	for _, e := range candidates {
		m, err := r.mail.Message(r.ctx, e.ID)
		if errors.Is(err, mailstore.ErrExpunged) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if conversationID(m) == id && !m.HasFlag(mailstore.Deleted) {
			found = append(found, *m)
		}
	}

	slices.SortStableFunc(found, func(a, b access.Message) int { return b.Received.Compare(a.Received) })
	return found, nil
}

func (r *request) conversationCandidates(id []byte) ([]access.Entry, error) {
	switch len(id) {
	case conversationIDBytes:
		return r.mail.Thread(r.ctx, words.IDHash(binary.BigEndian.Uint64(id)))
	case len(access.StableID{}):
		copies, err := r.mail.Locate(r.ctx, []access.Ref{{StableID: access.StableID(id)}})
		return slices.Concat(copies...), err
	}
	return nil, nil
}

// moveConversation moves a conversation's messages, except sent ones and drafts (MS-ASCON section 3.2.5.3). The device must ask for
// future messages too, but those stay where they arrive: users could neither see nor remove such a rule.
func (r *request) moveConversation(all folders, move *wbxml.Node) error {
	to := all.byID(move.Text("DstFldId"))
	switch {
	case !move.Has("Options", "MoveAlways"):
		return missingMoveAlways
	case to == nil:
		return fetchNotFound
	case to.class != mailClass || to.kind == draftsType:
		return actionNotSupported
	}

	found, err := r.findConversation(move.Text("ConversationId"))
	if err != nil {
		return err
	}
	if len(found) == 0 {
		return fetchNotFound
	}

	var ids []access.ID
	for _, m := range found {
		from := all.byID(mailFolderID(m.ID.Folder))
		staysPut := from == nil || from == to || from.kind == sentType || from.kind == draftsType
		if !staysPut {
			ids = append(ids, m.ID)
		}
	}
	_, err = r.mail.Move(r.ctx, ids, to.name)
	return err
}

// withConversations adds the folder's older messages of the same threads (MS-ASCMD section 2.2.3.36.2).
func (s *mailSource) withConversations(recent []access.Entry) ([]access.Entry, error) {
	const messagesPerLookup = 100 // package access limits the threads of one call
	isWanted := map[access.ID]bool{}
	for batch := range slices.Chunk(recent, messagesPerLookup) {
		var ids []access.ID
		for _, e := range batch {
			ids = append(ids, e.ID)
		}

		threads, err := s.mail.ConversationSummaries(s.ctx, ids)
		if err != nil {
			return nil, err
		}
		for _, thread := range threads {
			ids = append(ids, thread.InFolder...)
		}
		for _, id := range ids {
			isWanted[id] = true
		}
	}

	all, err := s.mail.SearchIDs(s.ctx, s.folder.name, undeleted(), maxMessages)
	return slices.DeleteFunc(all, func(e access.Entry) bool { return !isWanted[e.ID] }), err
}
