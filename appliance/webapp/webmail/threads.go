package webmail

import (
	"cmp"
	"slices"
	"strconv"

	"posthouse/appliance/webapp/outbox"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
)

// groupThreads groups the messages of a page by Message-ID and In-Reply-To (RFC 5322 section 3.6.4),
// never by subject or across mailboxes. It preserves the order of the messages and of each group's first message.
func groupThreads(messages []access.Message) (groups [][]access.Message) {
	parent := map[string]string{} // a disjoint-set forest of message IDs
	root := func(id string) string {
		for parent[id] != "" {
			id = parent[id]
		}
		return id
	}
	inMailbox := func(m *access.Message, id string) string { return strconv.Itoa(int(m.ID.SharedNumber)) + " " + id }
	key := func(m *access.Message) string {
		return inMailbox(m, cmp.Or(m.Envelope.MessageID, "\x00"+m.ID.String()))
	}
	for i := range messages {
		for _, id := range messages[i].Envelope.InReplyTo {
			if a, b := root(key(&messages[i])), root(inMailbox(&messages[i], id)); a != b {
				parent[a] = b
			}
		}
	}
	indexes := map[string]int{}
	for i := range messages {
		id := root(key(&messages[i]))
		n, ok := indexes[id]
		if !ok {
			n, groups = len(groups), append(groups, nil)
			indexes[id] = n
		}
		groups[n] = append(groups[n], messages[i])
	}
	return groups
}

// thread is a conversation in a list. Its Refs include all of its messages on the page.
type thread struct {
	shown []access.Message // the messages on the page, newest first
	access.ConversationSummary
}

func newThread(shown []access.Message, summary access.ConversationSummary) thread {
	t, drafts := thread{shown, summary}, 0
	for _, m := range shown {
		if !slices.ContainsFunc(t.Refs, func(ref access.Ref) bool { return ref.ID == m.ID }) {
			t.Refs = append(slices.Clip(t.Refs), m.Ref())
		}
		if m.HasFlag(mailstore.Draft) {
			t.HasDraft = true
			drafts++
		}
	}
	t.Messages = max(t.Messages, len(shown)-drafts, 1)
	return t
}

// listThreads returns a thread for each row of the page, in the order of the list.
func listThreads(v *request, p *readPage) (list []thread, err error) {
	if !p.IsThreaded || p.Folder == outbox.ScheduledFolder { // each scheduled message has its own time
		for i := range p.found {
			list = append(list, newThread(p.found[i:i+1], access.ConversationSummary{}))
		}
		return list, nil
	}
	if p.order != access.OldestFirst {
		return summarizeThreads(v, p, groupThreads(p.found))
	}
	newestFirst := slices.Clone(p.found)
	slices.Reverse(newestFirst)
	list, err = summarizeThreads(v, p, groupThreads(newestFirst))
	slices.Reverse(list)
	return list, err
}

// summarizeThreads summarizes the conversations of a page. In a folder, each conversation is listed
// once, at its newest message. Search results consist only of the messages that match.
func summarizeThreads(v *request, p *readPage, groups [][]access.Message) ([]thread, error) {
	ids, summaries := make([]access.ID, len(groups)), make([]access.ConversationSummary, len(groups))
	for i, group := range groups {
		ids[i] = group[0].ID
	}
	if p.Search == "" {
		found, err := v.Mail.ConversationSummaries(v.Context(), ids)
		if err != nil {
			return nil, err
		}
		copy(summaries, found)
	}
	var all, listed []thread
	hasNewest := p.Offset == 0 && p.order == access.NewestFirst
	for i, s := range summaries {
		all = append(all, newThread(groups[i], s))
		if len(s.InFolder) == 0 || s.InFolder[0] == ids[i] || hasNewest && !slices.Contains(ids, s.InFolder[0]) {
			listed = append(listed, all[i])
		}
	}
	if len(listed) == 0 { // the page holds only older messages of conversations on other pages
		return all, nil
	}
	return listed, nil
}
