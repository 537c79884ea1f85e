package access

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"reflect"
	"slices"
	"time"

	"posthouse/mailstore"
)

const (
	// countFor is how long a search continues after its page is full, to count the matches.
	countFor = 20 * time.Millisecond
	// A folder is listed in chunks that double from firstChunk to maxChunk messages.
	firstChunk, maxChunk = 64, 4096
)

// located is a message and its folder.
type located struct {
	folder *folder
	info   *mailstore.Info
}

func (x located) id() ID { return x.folder.id(x.info.UID) }

// compareByDate orders messages by internal date and then by UID, oldest first.
func compareByDate(a, b *mailstore.Info) int {
	return cmp.Or(a.Received.Compare(b.Received), cmp.Compare(a.UID, b.UID))
}

// cursor reads a folder from the newest message to the oldest.
type cursor struct {
	folder *folder
	unread []mailstore.Info // the rest of the current chunk
	chunk  int              // the size of the current chunk
}

// fill reads the chunk after a position. A folder that was deleted meanwhile has no messages.
func (c *cursor) fill(received time.Time, uid mailstore.UID) (err error) {
	c.chunk = min(max(2*c.chunk, firstChunk), maxChunk)
	if c.unread, err = c.folder.ListBefore(received, uid, c.chunk); errors.Is(err, mailstore.ErrNoFolder) {
		return nil
	}
	return err
}

// compareCursors orders cursors by their next message, oldest first.
func compareCursors(a, b *cursor) int { return compareByDate(&a.unread[0], &b.unread[0]) }

// newestFirst yields the messages of some folders that were received at or after since and before
// before; a zero time is no limit. Its cost depends on the number of messages consumed, not on the
// size of the folders. An error ends the sequence.
func newestFirst(folders []*folder, since, before time.Time) iter.Seq2[located, error] {
	start := time.Unix(1<<60, 0)
	if !before.IsZero() {
		start = before.Add(time.Second - 1) // internal dates are whole seconds
	}
	return func(yield func(located, error) bool) {
		var cursors []*cursor // sorted by compareCursors
		insert := func(c *cursor) {
			if len(c.unread) > 0 && (since.IsZero() || !c.unread[0].Received.Before(since)) {
				i, _ := slices.BinarySearchFunc(cursors, c, compareCursors)
				cursors = slices.Insert(cursors, i, c)
			}
		}
		for _, f := range folders {
			c := &cursor{folder: f}
			if err := c.fill(start, 0); err != nil {
				yield(located{}, err)
				return
			}
			insert(c)
		}
		for len(cursors) > 0 {
			c := cursors[len(cursors)-1]
			info := &c.unread[0]
			cursors, c.unread = cursors[:len(cursors)-1], c.unread[1:]
			if !yield(located{c.folder, info}, nil) {
				return
			}
			if len(c.unread) == 0 {
				if err := c.fill(info.Received, info.UID); err != nil {
					yield(located{}, err)
					return
				}
			}
			insert(c)
		}
	}
}

// Search returns the messages that match q, in q.Order. See Mail.Search.
func (m *Mailbox) Search(ctx context.Context, name string, q Query, skip, limit int) (Page, error) {
	folders, err := m.searchedFolders(name)
	if err != nil {
		return Page{}, err
	}
	return m.search(ctx, folders, q, skip, limit)
}

// search implements Search for the given folders.
func (m *Mailbox) search(ctx context.Context, folders []*folder, q Query, skip, limit int) (Page, error) {
	q.Order = q.Order.supported()
	compiled, cand, err := m.prepareSearch(&q)
	if err != nil {
		return Page{}, err
	}
	page := Page{Order: q.Order}
	var fullSince time.Time
	found, examined := 0, 0
	for x, err := range m.inOrder(ctx, folders, compiled, cand) {
		if err != nil {
			return Page{}, err
		}
		if examined++; page.HasMore && examined%64 == 0 && time.Since(fullSince) > countFor {
			found = 0 // unknown
			break
		}
		ok, err := cand.match(ctx, compiled, x.folder.Folder, x.info)
		if err != nil {
			return Page{}, err
		}
		if !ok {
			continue
		}
		if found++; found <= skip || page.HasMore {
			continue
		}
		if len(page.Messages) >= limit {
			page.HasMore, fullSince = true, time.Now()
			if total, ok := countFromStatus(folders, q); ok {
				found = total
				break
			}
			continue
		}
		msg, err := x.folder.summary(x.info)
		if errors.Is(err, mailstore.ErrExpunged) {
			found--
			continue
		}
		if err != nil {
			return Page{}, err
		}
		msg.FoundIn = cand.documents.explain(compiled)
		page.Messages = append(page.Messages, msg)
	}
	if page.HasMore {
		page.Total = found
	}
	page.DocumentGap = cand.documents.foundGap()
	return page, nil
}

// countFromStatus returns the number of matches if q lists whole folders, whose counters have it.
func countFromStatus(folders []*folder, q Query) (total int, ok bool) {
	q.Order = NewestFirst
	hidesDeleted := slices.Equal(q.WithoutFlags, []mailstore.Flag{mailstore.Deleted})
	if hidesDeleted {
		q.WithoutFlags = nil
	}
	if !reflect.ValueOf(q).IsZero() {
		return 0, false
	}
	for _, f := range folders {
		st, err := f.Status()
		if err != nil {
			continue // deleted meanwhile
		}
		if total += int(st.Messages); hidesDeleted {
			total -= int(st.Deleted)
		}
	}
	return total, true
}

// SearchIDs returns the IDs, folders and flags of the messages that match q, newest first. See
// Mail.SearchIDs.
func (m *Mailbox) SearchIDs(ctx context.Context, name string, q Query, limit int) ([]Entry, error) {
	folders, err := m.searchedFolders(name)
	if err != nil {
		return nil, err
	}
	return m.searchIDs(ctx, folders, q, limit)
}

// searchIDs implements SearchIDs for the given folders.
func (m *Mailbox) searchIDs(ctx context.Context, folders []*folder, q Query, limit int) (entries []Entry, err error) {
	compiled, cand, err := m.prepareSearch(&q)
	if err != nil {
		return nil, err
	}
	for x, err := range newestFirst(folders, q.Since, q.Before) {
		if err != nil || len(entries) >= limit {
			return entries, err
		}
		ok, err := cand.match(ctx, compiled, x.folder.Folder, x.info)
		if err != nil {
			return nil, err
		}
		if ok {
			entries = append(entries, x.folder.entry(x.info, StableID{}))
		}
	}
	return entries, nil
}

// searchedFolders opens the named folder or, if name is "", all folders except Junk and Trash.
func (m *Mailbox) searchedFolders(name string) ([]*folder, error) {
	if name != "" {
		f, err := m.open(name)
		return []*folder{f}, err
	}
	regular, _, err := m.openFolders()
	return regular, err
}

// allFolders opens all folders, with Junk and Trash last.
func (m *Mailbox) allFolders() ([]*folder, error) {
	regular, discarded, err := m.openFolders()
	return append(regular, discarded...), err
}

// openFolders opens all folders. Junk, Trash and their subfolders are returned as discarded.
func (m *Mailbox) openFolders() (regular, discarded []*folder, err error) {
	var roots []string // the names of Junk and Trash, which are listed before their subfolders
	for _, x := range m.Box.Folders() {
		if slices.Contains(discardedUses, x.Use) {
			roots = append(roots, x.Name)
		}
		if x.NoSelect {
			continue
		}
		f, err := m.opened(m.Box.Folder(x.Name))
		switch {
		case errors.Is(err, mailstore.ErrNoFolder): // deleted meanwhile
		case err != nil:
			return nil, nil, err
		case slices.ContainsFunc(roots, func(root string) bool { return x.Name == root || isBelow(x.Name, root) }):
			discarded = append(discarded, f)
		default:
			regular = append(regular, f)
		}
	}
	return regular, discarded, nil
}
