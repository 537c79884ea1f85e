package access

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"posthouse/mailstore"
	"posthouse/mailstore/labels"
	"posthouse/mailstore/words"
)

// threadLimits bounds the number of messages, and of message IDs in their headers, that a request
// follows.
type threadLimits struct{ messages, ids int }

const (
	// The limits of one conversation, and of all conversations on a page together.
	maxConversation, maxConversationIDs = 500, 2000
	maxSummarized, maxSummarizedIDs     = 2000, 8000
	// maxUnindexed is how many of the newest messages that are not indexed yet are examined.
	maxUnindexed = 500
)

// Conversation returns a message's thread, oldest first. See Mail.Conversation.
func (m *Mailbox) Conversation(ctx context.Context, id ID) ([]Message, error) {
	folders, err := m.searchedFolders("")
	if err != nil {
		return nil, err
	}
	return m.conversation(ctx, id, folders)
}

// conversation implements Conversation for the given folders and the message's own.
func (m *Mailbox) conversation(ctx context.Context, id ID, folders []*folder) ([]Message, error) {
	members, err := m.findThreads(ctx, []ID{id}, folders, threadLimits{maxConversation, maxConversationIDs})
	if err != nil {
		return nil, err
	}
	var all []Message
	byMessageID := map[string]int{} // a message can arrive twice, for example through a mailing list
	for _, member := range members {
		x := member.copies[max(0, slices.IndexFunc(member.copies, func(x located) bool { return x.id() == id }))]
		msg, err := x.folder.summary(x.info)
		if errors.Is(err, mailstore.ErrExpunged) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if own := msg.Envelope.MessageID; own != "" {
			if i, ok := byMessageID[own]; ok {
				if all[i].ID != id && (msg.ID == id || msg.ID.Folder == id.Folder && all[i].ID.Folder != id.Folder) {
					all[i] = msg
				}
				continue
			}
			byMessageID[own] = len(all)
		}
		all = append(all, msg)
	}
	if len(all) == 0 {
		return nil, mailstore.ErrExpunged
	}
	slices.SortStableFunc(all, func(a, b Message) int { return a.Received.Compare(b.Received) })
	return all, nil
}

// Thread returns every copy of the messages that are connected to a message ID, also in Junk and Trash. No message needs to have that
// ID as its own. The entries have no StableID.
func (m *Mailbox) Thread(ctx context.Context, id words.IDHash) (entries []Entry, err error) {
	folders, err := m.allFolders()
	if err != nil {
		return nil, err
	}

	t := m.newThreadFinder(folders, threadLimits{maxConversation, maxConversationIDs})
	t.ids[id] = true
	t.newIDs = []words.IDHash{id}
	members, err := t.follow(ctx)

	for _, member := range members {
		for _, x := range member.copies {
			entries = append(entries, x.folder.entry(x.info, StableID{}))
		}
	}
	return entries, err
}

// ConversationSummaries summarizes each message's thread. See Mail.ConversationSummaries.
func (m *Mailbox) ConversationSummaries(ctx context.Context, ids []ID) ([]ConversationSummary, error) {
	folders, err := m.searchedFolders("")
	if err != nil {
		return nil, err
	}
	return m.conversationSummaries(ctx, ids, folders)
}

// conversationSummaries implements ConversationSummaries for the given folders and that of the
// messages.
func (m *Mailbox) conversationSummaries(ctx context.Context, ids []ID, folders []*folder) ([]ConversationSummary, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	members, err := m.findThreads(ctx, ids, folders, threadLimits{maxSummarized, maxSummarizedIDs})
	if err != nil {
		return nil, err
	}
	byID := map[ID]*ConversationSummary{}
	for _, thread := range splitThreads(members) {
		summary := m.summarize(thread, ids[0].Folder)
		for _, id := range summary.InFolder {
			byID[id] = &summary
		}
	}
	summaries := make([]ConversationSummary, len(ids))
	for i, id := range ids {
		if summary := byID[id]; summary != nil {
			summaries[i] = *summary
		}
	}
	return summaries, nil
}

// summarize describes a thread for the list of the folder with the given UIDVALIDITY.
func (m *Mailbox) summarize(thread []*threadMember, validity uint32) (s ConversationSummary) {
	var inFolder []located
	counted := map[words.IDHash]bool{}
	for _, member := range thread {
		if flags, own := member.copies[0].info.Flags, member.links.Own; slices.Contains(flags, mailstore.Draft) {
			s.HasDraft = s.HasDraft || !slices.Contains(flags, mailstore.Deleted)
		} else if own == 0 || !counted[own] {
			counted[own] = true
			s.Messages++
		}
		for _, x := range member.copies {
			if x.folder.validity == validity {
				inFolder = append(inFolder, x)
			}
		}
	}
	slices.SortFunc(inFolder, func(a, b located) int { return compareByDate(b.info, a.info) })
	for _, x := range inFolder {
		s.InFolder, s.Refs = append(s.InFolder, x.id()), append(s.Refs, Ref{x.id(), m.stableID(x.folder, x.info)})
		s.Unread = s.Unread || !slices.Contains(x.info.Flags, mailstore.Seen)
		s.Flagged = s.Flagged || slices.Contains(x.info.Flags, mailstore.Flagged)
		for _, flag := range x.info.Flags {
			if !slices.Contains(s.Keywords, flag) && labels.IsUsable(flag) {
				s.Keywords = append(s.Keywords, flag)
			}
		}
	}
	return s
}

// splitThreads groups messages that are connected by the message IDs in their headers.
func splitThreads(members []*threadMember) (threads [][]*threadMember) {
	parent := map[words.IDHash]words.IDHash{} // a disjoint-set forest
	root := func(id words.IDHash) words.IDHash {
		for parent[id] != 0 {
			parent[id] = cmp.Or(parent[parent[id]], parent[id])
			id = parent[id]
		}
		return id
	}
	for _, member := range members {
		for _, id := range member.links.All {
			if a, b := root(member.links.All[0]), root(id); a != b {
				parent[b] = a
			}
		}
	}
	byRoot := map[words.IDHash][]*threadMember{}
	for _, member := range members {
		if len(member.links.All) == 0 {
			threads = append(threads, []*threadMember{member})
			continue
		}
		id := root(member.links.All[0])
		byRoot[id] = append(byRoot[id], member)
	}
	return slices.AppendSeq(threads, maps.Values(byRoot))
}

// threadMember is a message of a thread.
type threadMember struct {
	links  words.Links
	copies []located // not empty; those in the folder of the requested messages come first
}

// threadFinder collects the messages that are connected to some initial ones. It looks up message
// IDs in the thread index and lists no folder.
type threadFinder struct {
	mailbox *Mailbox
	folders []*folder // the folder of the initial messages first
	limits  threadLimits
	reader  candidate

	members    map[uint64]words.Links // by record
	candidates map[uint64]folderUID   // by record: visible messages that may belong
	ids        map[words.IDHash]bool  // the message IDs of the members
	newIDs     []words.IDHash         // those that have not been looked up
}

type folderUID struct {
	folder *folder
	uid    mailstore.UID
}

// findThreads returns the threads of some messages of one folder, in the order of their records.
func (m *Mailbox) findThreads(ctx context.Context, ids []ID, folders []*folder, limits threadLimits) ([]*threadMember, error) {
	own, err := m.folderOf(ids[0])
	var infos []mailstore.Info
	if err == nil {
		infos, err = own.Infos(uidsIn(own, ids))
	}
	if errors.Is(err, mailstore.ErrNoFolder) {
		err = mailstore.ErrExpunged
	}
	if err != nil || len(infos) == 0 {
		return nil, err
	}
	others := slices.DeleteFunc(folders, func(f *folder) bool { return f.validity == own.validity })
	t := m.newThreadFinder(append([]*folder{own}, others...), limits)
	for _, info := range infos {
		links, err := m.links(&t.reader, info.Record, folderUID{own, info.UID})
		if err != nil {
			return nil, err
		}
		t.join(info.Record, links)
	}
	return t.follow(ctx)
}

func (m *Mailbox) newThreadFinder(folders []*folder, limits threadLimits) *threadFinder {
	return &threadFinder{
		mailbox:    m,
		folders:    folders,
		limits:     limits,
		members:    map[uint64]words.Links{},
		candidates: map[uint64]folderUID{},
		ids:        map[words.IDHash]bool{},
	}
}

// follow returns the members, with all messages that are connected to the new message IDs.
func (t *threadFinder) follow(ctx context.Context) ([]*threadMember, error) {
	if err := t.addUnindexed(t.mailbox.firstUnindexed()); err != nil {
		return nil, err
	}
	for len(t.newIDs) > 0 && len(t.members) < t.limits.messages {
		records := slices.DeleteFunc(t.mailbox.mentions(t.newIDs), t.isMember)
		t.newIDs = nil
		if err := t.eachCopy(records, t.addCandidate); err != nil {
			return nil, err
		}
		if err := t.joinCandidates(ctx); err != nil {
			return nil, err
		}
	}
	return t.result()
}

func uidsIn(f *folder, ids []ID) (uids []mailstore.UID) {
	for _, id := range ids {
		if id.Folder == f.validity {
			uids = append(uids, id.UID)
		}
	}
	return uids
}

func (t *threadFinder) isMember(record uint64) bool { _, ok := t.members[record]; return ok }

func (t *threadFinder) join(record uint64, links words.Links) {
	t.members[record] = links
	delete(t.candidates, record)
	for _, id := range links.All {
		if !t.ids[id] && len(t.ids) < t.limits.ids {
			t.ids[id], t.newIDs = true, append(t.newIDs, id)
		}
	}
}

func (t *threadFinder) addCandidate(f *folder, x mailstore.RecordUID) {
	if !t.isMember(x.Record) {
		t.candidates[x.Record] = folderUID{f, x.UID}
	}
}

// addUnindexed makes candidates of the newest messages from the record first on.
func (t *threadFinder) addUnindexed(first uint64) error {
	for _, f := range t.folders {
		found, err := f.LastRecords(first, maxUnindexed)
		if err != nil && !errors.Is(err, mailstore.ErrNoFolder) {
			return err
		}
		for _, x := range found {
			t.addCandidate(f, x)
		}
	}
	records := slices.Sorted(maps.Keys(t.candidates))
	for _, record := range records[:max(0, len(records)-maxUnindexed)] {
		delete(t.candidates, record)
	}
	return nil
}

// joinCandidates adds the candidates that share a message ID with a member, newest first.
func (t *threadFinder) joinCandidates(ctx context.Context) error {
	for _, record := range slices.Backward(slices.Sorted(maps.Keys(t.candidates))) {
		if ctx.Err() != nil || len(t.members) >= t.limits.messages {
			break
		}
		links, err := t.mailbox.links(&t.reader, record, t.candidates[record])
		if err != nil {
			return err
		}
		if slices.ContainsFunc(links.All, func(id words.IDHash) bool { return t.ids[id] }) {
			t.join(record, links)
		}
	}
	return context.Cause(ctx)
}

// eachCopy calls visit for each visible copy of the messages in some records, folder by folder.
func (t *threadFinder) eachCopy(records []uint64, visit func(*folder, mailstore.RecordUID)) error {
	for _, f := range t.folders {
		found, err := f.FindRecords(records)
		if err != nil && !errors.Is(err, mailstore.ErrNoFolder) {
			return err
		}
		for _, x := range found {
			visit(f, x)
		}
	}
	return nil
}

// result returns the members that still exist, in the order of their records.
func (t *threadFinder) result() (members []*threadMember, err error) {
	records := slices.Sorted(maps.Keys(t.members))
	uids := map[*folder][]mailstore.UID{}
	if err := t.eachCopy(records, func(f *folder, x mailstore.RecordUID) { uids[f] = append(uids[f], x.UID) }); err != nil {
		return nil, err
	}
	copies := map[uint64][]located{}
	for _, f := range t.folders {
		infos, err := f.Infos(uids[f])
		if err != nil && !errors.Is(err, mailstore.ErrNoFolder) {
			return nil, err
		}
		for i := range infos {
			copies[infos[i].Record] = append(copies[infos[i].Record], located{f, &infos[i]})
		}
	}
	for _, record := range records {
		if len(copies[record]) > 0 {
			members = append(members, &threadMember{t.members[record], copies[record]})
		}
	}
	return members, nil
}
