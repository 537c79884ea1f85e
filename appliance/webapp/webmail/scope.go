package webmail

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"posthouse/appliance/webapp/outbox"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
)

// extendToConversations applies a move to whole conversations where the listed folder does not set
// its scope: in a search of all folders, and for a sent message that is open outside Sent. It adds
// the received messages of each conversation. If there are any, only Delete takes messages out of Sent.
func (sel *selection) extendToConversations(v *request, back, action string) error {
	if len(sel.named) == 0 || !slices.Contains([]string{"archive", "move", "junk", "delete", "snooze", "unsnooze", muteAction}, action) {
		return nil
	}
	listed := parseLocation(mailPage(back).Query()).Folder
	var others, sent []access.Entry
	isSelected := map[access.ID]bool{}
	for _, m := range sel.messages {
		isSelected[m.ID] = true
		switch use := sel.folders.named(m.Folder).Use; {
		case use == mailstore.Sent && m.Folder != listed:
			sent = append(sent, m)
		case use != mailstore.Drafts && m.Folder != outbox.ScheduledFolder && listed == "":
			others = append(others, m)
		}
	}
	rendered, err := strconv.ParseInt(v.PostForm.Get("rendered"), 10, 64)
	hasArrivedSince := func(m *access.Message) bool { return err == nil && m.Received.Unix() > rendered }
	isReceived := func(m access.Message) bool {
		f := sel.folders.named(m.Folder)
		return f.Use != mailstore.Sent && f.Use != mailstore.Drafts && !f.ReadOnly && !m.HasFlag(mailstore.Draft) &&
			m.Folder != outbox.ScheduledFolder && (isSelected[m.ID] || !hasArrivedSince(&m))
	}

	isVisited, staysInSent := map[access.ID]bool{}, map[access.ID]bool{}
	receivedIDs := map[string]bool{} // a message to oneself is both sent and received
	for _, start := range slices.Concat(others, sent) {
		if isVisited[start.ID] {
			continue
		}
		messages, err := conversationWithCopies(v.Context(), v.Mail, start.ID, isReceived)
		if err != nil {
			return err
		}
		hasReceived := slices.ContainsFunc(messages, func(m access.Message) bool {
			return isReceived(m) || m.Envelope.MessageID != "" && receivedIDs[m.Envelope.MessageID]
		})
		for _, m := range messages {
			isVisited[m.ID] = true
			if !isReceived(m) {
				staysInSent[m.ID] = hasReceived && action != "delete" && sel.folders.named(m.Folder).Use == mailstore.Sent
				continue
			}
			if receivedIDs[m.Envelope.MessageID] = true; !isSelected[m.ID] {
				sel.messages, isSelected[m.ID] = append(sel.messages, m.Entry()), true
			}
		}
	}
	sel.messages = slices.DeleteFunc(sel.messages, func(m access.Entry) bool { return staysInSent[m.ID] })
	return nil
}

// conversationWithCopies returns the conversation of a message, or nothing if the message is gone.
// Mail.Conversation returns one copy of each message, so for a sent message the conversation is read
// again from a received one. That adds the user's replies that came back through a group.
func conversationWithCopies(ctx context.Context, mail access.Mail, id access.ID, isReceived func(access.Message) bool,
) ([]access.Message, error) {
	messages, err := mail.Conversation(ctx, id)
	isStart := func(m access.Message) bool { return m.ID == id && isReceived(m) }
	if i := slices.IndexFunc(messages, isReceived); i >= 0 && !slices.ContainsFunc(messages, isStart) {
		var more []access.Message
		more, err = mail.Conversation(ctx, messages[i].ID)
		messages = append(messages, more...)
	}
	if errors.Is(err, mailstore.ErrExpunged) {
		err = nil
	}
	return messages, err
}

// ConversationRefs returns the messages that the toolbar of the open conversation names. In a search
// of all folders, they include those of its row.
func (p *readPage) ConversationRefs() string {
	if i := slices.IndexFunc(p.Rows, func(r row) bool { return r.IsOpen }); i >= 0 && p.Folder == "" {
		return p.Conversation.Refs + " " + p.Rows[i].Refs
	}
	return p.Conversation.Refs
}
