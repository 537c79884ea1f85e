package access

import (
	"cmp"
	"context"
	"fmt"
	"hash/fnv"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/mailstore"
	"posthouse/mesh"
)

// SharedPrefix is the path under which shared mailboxes appear in all clients.
const SharedPrefix = "Shared/"

// locateElsewhereTimeout limits how long a link to a deleted message waits for a mailbox that is
// unlikely to have it.
const locateElsewhereTimeout = 2 * time.Second

// MountedMailbox is a shared mailbox that Join presents as folders next to the user's own.
type MountedMailbox struct {
	// Name is the path at which the mailbox's INBOX appears, such as Shared/info. The mailbox's
	// other folders appear below that path.
	Name string
	// Number identifies the mailbox in message IDs. It is nonzero and must not change.
	Number uint32
	// Folders returns the mailbox's folders, or the last known list if the mailbox is unreachable.
	Folders func(context.Context) []Folder
	// Open opens the mailbox at whichever office hosts it.
	Open func(context.Context) (Mail, error)
	// IsPartial is set if only some of the mailbox's folders are shared. The mailbox then exposes no
	// special-use folders, so a message that is moved to `\Trash`, for example, goes to the user's own
	// Trash.
	IsPartial bool
	// Mailbox is the shared mailbox's ID.
	Mailbox mesh.MailboxID
	// Mover moves the user's messages into and out of the shared mailbox.
	Mover Mover

	prefetched *prefetched // set by Cache.Mount
}

// AllFolders returns the folder name with which a joined Mail searches all folders of the mailbox, as "" does for the user's own.
func (m MountedMailbox) AllFolders() string { return m.Name + "/" }

// Join combines a user's own mailbox and shared mailboxes into one Mail, in which the shared
// mailboxes appear as folders. A search of all folders covers only the user's own mailbox; see
// MountedMailbox.AllFolders for a shared one.
//
// A special-use name such as `\Trash` means that folder in the mailbox that holds the affected
// messages. If the operation involves no messages, it means the user's own folder.
func Join(own Mail, mounts []MountedMailbox) Mail {
	if len(mounts) == 0 {
		return own
	}
	return &joined{own: own, mounts: mounts, states: make([]uint64, len(mounts)+1)}
}

type joined struct {
	own    Mail
	mounts []MountedMailbox

	mu     sync.Mutex
	states []uint64 // as of the last Wait; the user's own mailbox is first
}

// member is one of the joined mailboxes, and optionally one of its folders.
type member struct {
	Mail
	mount  *MountedMailbox // nil for the user's own mailbox
	folder string
}

// mountOf returns the shared mailbox that has a folder, or nil, and the folder's name there.
func (j *joined) mountOf(folder string) (mount *MountedMailbox, name string) {
	for i := range j.mounts {
		if folder == j.mounts[i].Name {
			mount, name = &j.mounts[i], inbox
		} else if inner, ok := strings.CutPrefix(folder, j.mounts[i].Name+"/"); ok {
			mount, name = &j.mounts[i], inner
		}
	}
	return mount, name
}

func (j *joined) byFolder(ctx context.Context, folder string) (box member, err error) {
	box.mount, box.folder = j.mountOf(folder)
	if box.mount == nil {
		return member{Mail: j.own, folder: folder}, nil
	}
	box.Mail, err = box.mount.Open(ctx)
	return box, err
}

// byNumber returns the mailbox with the given ID.SharedNumber.
func (j *joined) byNumber(ctx context.Context, number uint32) (box member, err error) {
	if number == 0 {
		return member{Mail: j.own}, nil
	}
	i := slices.IndexFunc(j.mounts, func(mount MountedMailbox) bool { return mount.Number == number })
	if i < 0 {
		return box, ErrForbidden
	}
	box.mount = &j.mounts[i]
	box.Mail, err = box.mount.Open(ctx)
	return box, err
}

// exportName returns the name of one of the mailbox's folders in the joined view.
func (box *member) exportName(folder string) string {
	switch {
	case box.mount == nil:
		return folder
	case folder == inbox:
		return box.mount.Name
	}
	return box.mount.Name + "/" + folder
}

func (box *member) endpoint() Endpoint {
	if box.mount == nil {
		return Endpoint{Mail: box.Mail}
	}
	return Endpoint{box.Mail, box.mount.Mailbox}
}

func (box *member) number() uint32 {
	if box.mount == nil {
		return 0
	}
	return box.mount.Number
}

// exportIDs converts IDs of the mailbox to those of the joined view, in place.
func (box *member) exportIDs(ids []ID) []ID {
	for i := range ids {
		ids[i].SharedNumber = box.number()
	}
	return ids
}

func (box *member) exportMessages(messages []Message) []Message {
	for i := range messages {
		messages[i].ID.SharedNumber, messages[i].Folder = box.number(), box.exportName(messages[i].Folder)
	}
	return messages
}

func (box *member) exportEntries(entries []Entry) []Entry {
	for i := range entries {
		entries[i].ID.SharedNumber, entries[i].Folder = box.number(), box.exportName(entries[i].Folder)
	}
	return entries
}

func localID(id ID) ID { id.SharedNumber = 0; return id }

// eachMailbox calls do with the messages of each mailbox.
func (j *joined) eachMailbox(ctx context.Context, ids []ID, do func(box member, ids []ID) error) error {
	var order []uint32
	byNumber := map[uint32][]ID{}
	for _, id := range ids {
		if byNumber[id.SharedNumber] == nil {
			order = append(order, id.SharedNumber)
		}
		byNumber[id.SharedNumber] = append(byNumber[id.SharedNumber], localID(id))
	}
	for _, n := range order {
		box, err := j.byNumber(ctx, n)
		if err != nil {
			return err
		}
		if err := do(box, byNumber[n]); err != nil {
			return err
		}
	}
	return nil
}

// Folders lists the user's own folders and those of the shared mailboxes. See Mail.Folders.
func (j *joined) Folders(ctx context.Context) ([]Folder, error) {
	sharedFolders := make([][]Folder, len(j.mounts))
	var wg sync.WaitGroup
	for i, mount := range j.mounts {
		wg.Go(func() { sharedFolders[i] = mount.Folders(ctx) })
	}
	all, err := j.own.Folders(ctx)
	wg.Wait()
	for i := range j.mounts {
		box := member{mount: &j.mounts[i]}
		for _, f := range sharedFolders[i] {
			f.Name, f.Shared = box.exportName(f.Name), box.mount.Name
			all = append(all, f)
		}
	}
	return all, err
}

// CreateFolder creates a folder and any missing parents. See Mail.CreateFolder.
func (j *joined) CreateFolder(ctx context.Context, name string) error {
	box, err := j.byFolder(ctx, name)
	if err != nil {
		return err
	}
	return box.CreateFolder(ctx, box.folder)
}

// RenameFolder renames a folder, but cannot move it to another mailbox. See Mail.RenameFolder.
func (j *joined) RenameFolder(ctx context.Context, from, to string) error {
	a, err := j.byFolder(ctx, from)
	if err != nil {
		return err
	}
	b, err := j.byFolder(ctx, to)
	if err != nil {
		return err
	}
	if a.mount != b.mount {
		return mailstore.ErrName
	}
	return a.RenameFolder(ctx, a.folder, b.folder)
}

// DeleteFolder deletes a folder and its messages. See Mail.DeleteFolder.
func (j *joined) DeleteFolder(ctx context.Context, name string) error {
	box, err := j.byFolder(ctx, name)
	if err != nil {
		return err
	}
	return box.DeleteFolder(ctx, box.folder)
}

// Search returns the messages that match q, in q.Order. See Mail.Search.
func (j *joined) Search(ctx context.Context, folder string, q Query, skip, limit int) (Page, error) {
	box, err := j.byFolder(ctx, folder)
	if err != nil {
		return Page{}, err
	}
	p, err := box.Search(ctx, box.folder, q, skip, limit)
	p.Messages = box.exportMessages(p.Messages)
	return p, err
}

// SearchIDs returns the IDs, folders and flags of the messages that match q, newest first. See
// Mail.SearchIDs.
func (j *joined) SearchIDs(ctx context.Context, folder string, q Query, limit int) ([]Entry, error) {
	box, err := j.byFolder(ctx, folder)
	if err != nil {
		return nil, err
	}
	entries, err := box.SearchIDs(ctx, box.folder, q, limit)
	return box.exportEntries(entries), err
}

// Locate looks for each message in the mailbox that its Ref names and, if it is not there, in the
// other mailboxes that respond. See Mail.Locate.
func (j *joined) Locate(ctx context.Context, refs []Ref) ([][]Entry, error) {
	found := make([][]Entry, len(refs))
	numbers := []uint32{0}
	for _, mount := range j.mounts {
		numbers = append(numbers, mount.Number)
	}
	for _, ref := range refs {
		if !slices.Contains(numbers, ref.ID.SharedNumber) {
			return nil, ErrForbidden
		}
	}
	for _, number := range numbers {
		err := j.locateIn(ctx, number, found, func(i int) (Ref, bool) {
			return Ref{localID(refs[i].ID), refs[i].StableID}, refs[i].ID.SharedNumber == number
		})
		if err != nil {
			return nil, err
		}
	}
	for _, number := range numbers {
		limited, cancel := context.WithTimeout(ctx, locateElsewhereTimeout)
		// An unreachable mailbox that the Ref does not name must not fail the request.
		_ = j.locateIn(limited, number, found, func(i int) (Ref, bool) {
			return Ref{StableID: refs[i].StableID}, len(found[i]) == 0 && !refs[i].StableID.IsZero() && refs[i].ID.SharedNumber != number
		})
		cancel()
	}
	return found, context.Cause(ctx)
}

// locateIn calls Locate in one mailbox for the indexes of found that ref selects.
func (j *joined) locateIn(ctx context.Context, number uint32, found [][]Entry, ref func(i int) (Ref, bool)) error {
	var refs []Ref
	var indexes []int
	for i := range found {
		if r, ok := ref(i); ok {
			refs, indexes = append(refs, r), append(indexes, i)
		}
	}
	if len(refs) == 0 {
		return nil
	}
	box, err := j.byNumber(ctx, number)
	if err != nil {
		return err
	}
	results, err := box.Locate(ctx, refs)
	if err != nil {
		return err
	}
	for n, i := range indexes {
		found[i] = box.exportEntries(results[n])
	}
	return nil
}

// Conversation returns a message's thread, searching only the mailbox that contains the message.
// See Mail.Conversation.
func (j *joined) Conversation(ctx context.Context, id ID) ([]Message, error) {
	box, err := j.byNumber(ctx, id.SharedNumber)
	if err != nil {
		return nil, err
	}
	messages, err := box.Conversation(ctx, localID(id))
	return box.exportMessages(messages), err
}

// ConversationSummaries summarizes each message's thread. See Mail.ConversationSummaries.
func (j *joined) ConversationSummaries(ctx context.Context, ids []ID) (all []ConversationSummary, err error) {
	err = j.eachMailbox(ctx, ids, func(box member, ids []ID) error {
		all, err = box.ConversationSummaries(ctx, ids)
		for i := range all {
			all[i].InFolder = box.exportIDs(all[i].InFolder)
			for n := range all[i].Refs {
				all[i].Refs[n].ID.SharedNumber = box.number()
			}
		}
		return err
	})
	return all, err
}

// Messages returns the given messages without their Header and Body fields. See Mail.Messages.
func (j *joined) Messages(ctx context.Context, ids []ID) ([]Message, error) {
	found := map[ID]Message{}
	err := j.eachMailbox(ctx, ids, func(box member, ids []ID) error {
		messages, err := box.Messages(ctx, ids)
		for _, m := range box.exportMessages(messages) {
			found[m.ID] = m
		}
		return err
	})
	var all []Message
	for _, id := range ids {
		if m, ok := found[id]; ok {
			all = append(all, m)
		}
	}
	return all, err
}

// Message returns a message with its header and MIME structure. See Mail.Message.
func (j *joined) Message(ctx context.Context, id ID) (*Message, error) {
	box, err := j.byNumber(ctx, id.SharedNumber)
	if err != nil {
		return nil, err
	}
	m, err := box.Message(ctx, localID(id))
	if m != nil {
		m.ID.SharedNumber, m.Folder = box.number(), box.exportName(m.Folder)
	}
	return m, err
}

// Open returns the decoded body of a message part. See Mail.Open.
func (j *joined) Open(ctx context.Context, id ID, number string) (io.ReadSeekCloser, error) {
	box, err := j.byNumber(ctx, id.SharedNumber)
	if err != nil {
		return nil, err
	}
	return box.Mail.Open(ctx, localID(id), number)
}

// Text returns the body of a text part as UTF-8. See Mail.Text.
func (j *joined) Text(ctx context.Context, id ID, number string) (io.ReadCloser, error) {
	box, err := j.byNumber(ctx, id.SharedNumber)
	if err != nil {
		return nil, err
	}
	return box.Text(ctx, localID(id), number)
}

// SetFlags sets, adds or removes flags. See Mail.SetFlags.
func (j *joined) SetFlags(ctx context.Context, ids []ID, op mailstore.FlagOp, flags ...mailstore.Flag) error {
	return j.eachMailbox(ctx, ids, func(box member, ids []ID) error { return box.SetFlags(ctx, ids, op, flags...) })
}

// Move moves messages to a folder and returns their new IDs. See Mail.Move.
func (j *joined) Move(ctx context.Context, ids []ID, to string) ([]ID, error) {
	return j.transfer(ctx, ids, to, Mail.Move, func(from, to member, ids []ID) ([]ID, error) {
		return cmp.Or(from.mount, to.mount).Mover.Move(ctx, from.endpoint(), to.endpoint(), ids, to.folder)
	})
}

// Copy copies messages to a folder and returns the IDs of the copies. See Mail.Copy.
func (j *joined) Copy(ctx context.Context, ids []ID, to string) ([]ID, error) {
	return j.transfer(ctx, ids, to, Mail.Copy, func(from, to member, ids []ID) ([]ID, error) {
		return CopyBetween(ctx, from.Mail, to.Mail, ids, to.folder)
	})
}

// transfer calls do for messages that stay in their mailbox, and between for the others.
func (j *joined) transfer(ctx context.Context, ids []ID, to string, do func(Mail, context.Context, []ID, string) ([]ID, error),
	between func(from, to member, ids []ID) ([]ID, error),
) (created []ID, err error) {
	if len(ids) == 0 {
		box, err := j.byFolder(ctx, to)
		if err != nil {
			return nil, err
		}
		return do(box.Mail, ctx, nil, box.folder)
	}
	dest, err := j.byFolder(ctx, to)
	if err != nil {
		return nil, err
	}
	byUse := strings.HasPrefix(to, `\`)
	err = j.eachMailbox(ctx, ids, func(from member, ids []ID) error {
		if byUse && !(from.mount != nil && from.mount.IsPartial) || from.mount == dest.mount {
			got, err := do(from.Mail, ctx, ids, dest.folder)
			created = append(created, from.exportIDs(got)...)
			return err
		}
		got, err := between(from, dest, ids)
		created = append(created, dest.exportIDs(got)...)
		return err
	})
	return created, err
}

// Delete expunges messages. See Mail.Delete.
func (j *joined) Delete(ctx context.Context, ids []ID) error {
	return j.eachMailbox(ctx, ids, func(box member, ids []ID) error { return box.Delete(ctx, ids) })
}

// Add appends a message to a folder. See Mail.Add.
func (j *joined) Add(ctx context.Context, folder string, m NewMessage) (ID, error) {
	box, err := j.byFolder(ctx, folder)
	if err != nil {
		return ID{}, err
	}
	id, err := box.Add(ctx, box.folder, m)
	id.SharedNumber = box.number()
	return id, err
}

// SaveDraft stores a draft in the mailbox that replaces.SharedNumber selects. For a new draft, leave
// the other fields of replaces zero. See Mail.SaveDraft.
func (j *joined) SaveDraft(ctx context.Context, m NewMessage, replaces ID) (ID, error) {
	box, err := j.byNumber(ctx, replaces.SharedNumber)
	if err != nil {
		return ID{}, err
	}
	id, err := box.SaveDraft(ctx, m, localID(replaces))
	id.SharedNumber = box.number()
	return id, err
}

// Changes returns the changes in a folder since a mod-sequence. See Mail.Changes.
func (j *joined) Changes(ctx context.Context, folder string, since mailstore.ModSeq) (Changes, error) {
	box, err := j.byFolder(ctx, folder)
	if err != nil {
		return Changes{}, err
	}
	ch, err := box.Changes(ctx, box.folder, since)
	ch.New, ch.Changed, ch.Expunged = box.exportIDs(ch.New), box.exportIDs(ch.Changed), box.exportIDs(ch.Expunged)
	return ch, err
}

// Wait blocks until one of the mailboxes changes. An unreachable shared mailbox is treated as
// unchanged. See Mail.Wait.
func (j *joined) Wait(ctx context.Context, seen uint64) (uint64, error) {
	j.mu.Lock()
	states := slices.Clone(j.states)
	j.mu.Unlock()
	limited, cancel := context.WithCancel(ctx)
	defer cancel()
	type change struct {
		mailbox int
		state   uint64
		err     error
	}
	changes := make(chan change, len(states))
	for i, previous := range states {
		if seen == 0 {
			previous = 0
		}
		go func() {
			state, err := j.waitFor(limited, i, previous)
			changes <- change{i, state, err}
		}()
	}
	for range states {
		c := <-changes
		if c.err != nil && c.mailbox == 0 {
			return seen, c.err
		}
		if c.err == nil {
			states[c.mailbox] = c.state
		}
		if seen != 0 && c.err == nil {
			break // the next call checks the other mailboxes
		}
	}
	if ctx.Err() != nil {
		return seen, context.Cause(ctx)
	}
	j.mu.Lock()
	j.states = states
	j.mu.Unlock()
	h := fnv.New64a()
	fmt.Fprintln(h, states)
	return max(h.Sum64(), 1), nil
}

// waitFor waits for a change in the mailbox with the given index in states.
func (j *joined) waitFor(ctx context.Context, i int, previous uint64) (uint64, error) {
	if i == 0 {
		return j.own.Wait(ctx, previous)
	}
	mail, err := j.mounts[i-1].Open(ctx)
	if err == nil {
		previous, err = mail.Wait(ctx, previous)
	}
	return previous, err
}
