package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"posthouse/mailstore"
)

// Grant gives a user access to one folder of another user's mailbox, including its subfolders.
type Grant struct {
	// Folder is the folder's UIDVALIDITY, which does not change when the folder is renamed or
	// moved.
	Folder uint32
	// Name is the folder's name when it was shared. It is used to find the folder after a restore from a
	// backup has changed the UIDVALIDITY. Folder then confirms that it is the same folder.
	Name     string
	CanWrite bool // otherwise access is read-only
}

// Resolve returns the current status of the granted folder. discarded is true if the folder is in
// Trash or Junk, where it is not shared with anyone. The error is mailstore.ErrNoFolder if the folder
// was deleted.
func (g Grant) Resolve(box *mailstore.Mailbox) (st mailstore.Status, discarded bool, err error) {
	f, err := box.FolderOf(g.Folder)
	if errors.Is(err, mailstore.ErrNoFolder) {
		f, err = box.Folder(g.Name)
	}
	if err == nil {
		st, err = f.Status()
	}
	if err == nil && !mailstore.SameFolder(st.UIDValidity, g.Folder) {
		err = mailstore.ErrNoFolder
	}
	return st, err == nil && hasUse(box, st.Name, "", discardedUses), err
}

// CanGrant reports whether a folder with the given special use can be shared. Drafts, Junk and
// Trash cannot.
func CanGrant(use mailstore.SpecialUse) bool {
	return use != mailstore.Drafts && !slices.Contains(discardedUses, use)
}

// GrantedMailbox is a view of a mailbox that contains only the folders shared with a user. Each
// granted folder appears at the top level, under the last element of its path. A grant of the inbox
// excludes its subfolders; a grant of any other folder includes them, except for Drafts, Sent, Junk
// and Trash. A folder that is moved to Trash is no longer shared.
//
// GrantedMailbox deliberately does not embed Mail, so that each new method of Mail has to be
// implemented here with its own access check.
type GrantedMailbox struct {
	m      *Mailbox
	grants func() []Grant
}

var _ Mail = (*GrantedMailbox)(nil)

// WithGrants returns a view of the mailbox that is limited to the granted folders. The grants
// function is called for every operation, so changes take effect while the view is in use.
func (m *Mailbox) WithGrants(grants func() []Grant) *GrantedMailbox {
	return &GrantedMailbox{m, grants}
}

// grantedFolder is a folder that the user can access.
type grantedFolder struct {
	name, visibleName string // in the mailbox, and as the user sees it
	canWrite          bool
	isRoot            bool // granted directly, not through a parent
}

var (
	discardedUses = []mailstore.SpecialUse{mailstore.Trash, mailstore.Junk}
	privateUses   = append([]mailstore.SpecialUse{mailstore.Drafts, mailstore.Sent}, discardedUses...)
)

// hasUse reports whether a folder, or one of its ancestors below parent, has one of the special
// uses.
func hasUse(box *mailstore.Mailbox, name, parent string, uses []mailstore.SpecialUse) bool {
	for name != "" && name != parent {
		if f, err := box.Folder(name); err == nil && slices.Contains(uses, f.Use()) {
			return true
		}
		name = name[:max(0, strings.LastIndexByte(name, '/'))]
	}
	return false
}

// roots returns the directly granted folders under their current names.
func (g *GrantedMailbox) roots() (all []grantedFolder, err error) {
	grants := slices.Clone(g.grants())
	slices.SortStableFunc(grants, func(a, b Grant) int { return cmp.Compare(a.Folder, b.Folder) })
	for _, x := range grants {
		st, discarded, err := x.Resolve(g.m.Box)
		if discarded || errors.Is(err, mailstore.ErrNoFolder) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if i := slices.IndexFunc(all, func(f grantedFolder) bool { return f.name == st.Name }); i >= 0 {
			all[i].canWrite = all[i].canWrite || x.CanWrite
		} else {
			all = append(all, grantedFolder{name: st.Name, canWrite: x.CanWrite, isRoot: true})
		}
	}
	taken := map[string]bool{inbox: true}
	for i := range all {
		f := &all[i]
		f.isRoot = !slices.ContainsFunc(all, func(parent grantedFolder) bool { return g.m.GrantCovers(parent.name, f.name) })
		if !f.isRoot {
			continue
		}
		last := f.name[strings.LastIndexByte(f.name, '/')+1:]
		f.visibleName = last
		for n := 2; f.name != inbox && taken[strings.ToUpper(f.visibleName)]; n++ {
			f.visibleName = fmt.Sprint(last, " ", n)
		}
		taken[strings.ToUpper(f.visibleName)] = true
	}
	return all, nil
}

// lookup returns the user's view of a folder, given its name in the mailbox. The folder need not
// exist.
func (g *GrantedMailbox) lookup(roots []grantedFolder, name string) (f grantedFolder, ok bool) {
	for _, x := range roots {
		if x.name != name && !g.m.GrantCovers(x.name, name) {
			continue
		}
		f.name, f.canWrite, ok = name, f.canWrite || x.canWrite, true
		if x.isRoot {
			f.visibleName, f.isRoot = x.visibleName+name[len(x.name):], x.name == name
		}
	}
	return f, ok
}

// resolveName is like lookup but takes the name that the user sees.
func (g *GrantedMailbox) resolveName(visibleName string) (grantedFolder, error) {
	visibleName, err := mailstore.FolderName(visibleName)
	if err != nil {
		return grantedFolder{}, mailstore.ErrNoFolder
	}
	roots, err := g.roots()
	if err != nil {
		return grantedFolder{}, err
	}
	for _, x := range roots {
		if x.isRoot && (visibleName == x.visibleName || isBelow(visibleName, x.visibleName)) {
			if f, ok := g.lookup(roots, x.name+visibleName[len(x.visibleName):]); ok {
				return f, nil
			}
		}
	}
	return grantedFolder{}, mailstore.ErrNoFolder
}

// open opens a folder by the name that the user sees.
func (g *GrantedMailbox) open(visibleName string) (grantedFolder, *folder, error) {
	granted, err := g.resolveName(visibleName)
	if err != nil {
		return granted, nil, err
	}
	f, err := g.m.opened(g.m.Box.Folder(granted.name))
	return granted, f, err
}

// Folder opens a folder for callers that work with UIDs. If canWrite is false, the user has
// read-only access to the folder.
func (g *GrantedMailbox) Folder(name string) (f *mailstore.Folder, canWrite bool, err error) {
	granted, open, err := g.open(name)
	if err != nil {
		return nil, false, err
	}
	return open.Folder, granted.canWrite, nil
}

// Permissions returns the user's current permissions for an open folder.
func (g *GrantedMailbox) Permissions(f *mailstore.Folder) (canRead, canWrite bool) {
	st, err := f.Status()
	if err != nil {
		return false, false
	}
	roots, err := g.roots()
	if err != nil {
		return false, false
	}
	granted, ok := g.lookup(roots, st.Name)
	return ok, granted.canWrite
}

// writable returns a folder's name in the mailbox if the user can change its messages.
func (g *GrantedMailbox) writable(visibleName string) (string, error) {
	f, err := g.resolveName(visibleName)
	if err == nil && !f.canWrite {
		err = ErrForbidden
	}
	return f.name, err
}

// writableSubfolder is like writable, for a folder that is created, renamed or deleted. Only the
// owner can do that to a directly granted folder.
func (g *GrantedMailbox) writableSubfolder(visibleName string) (string, error) {
	f, err := g.resolveName(visibleName)
	if errors.Is(err, mailstore.ErrNoFolder) || err == nil && (!f.canWrite || f.isRoot) {
		err = ErrForbidden
	}
	return f.name, err
}

// visible returns the messages that the user can see, and their folders. If isChange is set and one
// of them is read-only, it returns ErrForbidden.
func (g *GrantedMailbox) visible(ids []ID, isChange bool) (seen []ID, folders map[uint32]grantedFolder, err error) {
	roots, err := g.roots()
	folders = map[uint32]grantedFolder{}
	known := map[uint32]bool{}
	for _, id := range ids {
		if !known[id.Folder] && err == nil {
			known[id.Folder] = true
			f, openErr := g.m.opened(g.m.Box.FolderOf(id.Folder))
			if openErr != nil {
				continue
			}
			granted, ok := g.lookup(roots, f.name)
			if !ok {
				continue
			}
			if folders[id.Folder] = granted; isChange && !granted.canWrite {
				return nil, nil, ErrForbidden
			}
		}
		if _, ok := folders[id.Folder]; ok {
			seen = append(seen, id)
		}
	}
	return seen, folders, err
}

// folderOf returns the folder of a message that the user can see.
func (g *GrantedMailbox) folderOf(id ID) (grantedFolder, error) {
	_, folders, err := g.visible([]ID{id}, false)
	f, ok := folders[id.Folder]
	if err == nil && !ok {
		err = mailstore.ErrExpunged
	}
	return f, err
}

// exportMessages is like exportEntries, for the results of a call that may have failed.
func (g *GrantedMailbox) exportMessages(messages []Message, err error) ([]Message, error) {
	if err != nil {
		return nil, err
	}
	roots, err := g.roots()
	var out []Message
	for _, m := range messages {
		if f, ok := g.lookup(roots, m.Folder); ok {
			m.Folder = f.visibleName
			out = append(out, m)
		}
	}
	return out, err
}

// openAll opens all granted folders.
func (g *GrantedMailbox) openAll(ctx context.Context) (open []*folder, err error) {
	folders, err := g.listFolders(ctx)
	for _, x := range folders {
		if x.NoSelect {
			continue
		}
		f, err := g.m.opened(g.m.Box.FolderOf(x.UIDValidity))
		if err != nil && !errors.Is(err, mailstore.ErrNoFolder) {
			return nil, err
		}
		if err == nil {
			open = append(open, f)
		}
	}
	return open, err
}

// Folders lists the granted folders. It clears their special uses, so that the user's mail client
// does not automatically store drafts in them.
func (g *GrantedMailbox) Folders(ctx context.Context) ([]Folder, error) {
	all, err := g.listFolders(ctx)
	if err != nil {
		return nil, err
	}
	return all, g.m.attachLabels(all, false)
}

// listFolders is Folders without the labels.
func (g *GrantedMailbox) listFolders(context.Context) ([]Folder, error) {
	roots, err := g.roots()
	if err != nil || len(roots) == 0 {
		return nil, err
	}
	var all []Folder
	for _, x := range g.m.Box.Folders() {
		granted, ok := g.lookup(roots, x.Name)
		if !ok {
			continue
		}
		f, ok, err := g.m.describeFolder(&x)
		if err != nil {
			return nil, err
		}
		if ok {
			f.Name, f.Use, f.ReadOnly = granted.visibleName, "", !granted.canWrite
			all = append(all, f)
		}
	}
	slices.SortFunc(all, func(a, b Folder) int {
		switch inbox {
		case a.Name:
			return -1
		case b.Name:
			return 1
		}
		return strings.Compare(a.Name, b.Name)
	})
	return all, nil
}

// CreateFolder creates a subfolder of a granted folder. See Mail.CreateFolder.
func (g *GrantedMailbox) CreateFolder(ctx context.Context, name string) error {
	name, err := g.writableSubfolder(name)
	if err != nil {
		return err
	}
	return g.m.CreateFolder(ctx, name)
}

// RenameFolder renames a folder if the grants allow it. See Mail.RenameFolder.
func (g *GrantedMailbox) RenameFolder(ctx context.Context, from, to string) error {
	from, err := g.writableSubfolder(from)
	if err != nil {
		return err
	}
	if to, err = g.writableSubfolder(to); err != nil {
		return err
	}
	return g.m.RenameFolder(ctx, from, to)
}

// DeleteFolder deletes a folder if the grants allow it. See Mail.DeleteFolder.
func (g *GrantedMailbox) DeleteFolder(ctx context.Context, name string) error {
	name, err := g.writableSubfolder(name)
	if err != nil {
		return err
	}
	return g.m.DeleteFolder(ctx, name)
}

// searchedFolders opens the named folder or, if name is "", all granted folders.
func (g *GrantedMailbox) searchedFolders(ctx context.Context, name string) ([]*folder, error) {
	if name == "" {
		return g.openAll(ctx)
	}
	_, f, err := g.open(name)
	return []*folder{f}, err
}

// Search returns the matching messages in the granted folders. See Mail.Search.
func (g *GrantedMailbox) Search(ctx context.Context, name string, q Query, skip, limit int) (Page, error) {
	folders, err := g.searchedFolders(ctx, name)
	if err != nil {
		return Page{}, err
	}
	page, err := g.m.search(ctx, folders, q, skip, limit)
	if err == nil {
		page.Messages, err = g.exportMessages(page.Messages, nil)
	}
	return page, err
}

// SearchIDs returns the IDs, folders and flags of the matching messages in the granted folders. See
// Mail.SearchIDs.
func (g *GrantedMailbox) SearchIDs(ctx context.Context, name string, q Query, limit int) ([]Entry, error) {
	folders, err := g.searchedFolders(ctx, name)
	if err != nil {
		return nil, err
	}
	entries, err := g.m.searchIDs(ctx, folders, q, limit)
	if err != nil {
		return nil, err
	}
	roots, err := g.roots()
	return g.exportEntries(roots, entries), err
}

// Locate finds messages in the granted folders. See Mail.Locate.
func (g *GrantedMailbox) Locate(ctx context.Context, refs []Ref) ([][]Entry, error) {
	folders, err := g.openAll(ctx)
	if err != nil {
		return nil, err
	}
	found, err := g.m.locate(ctx, refs, folders)
	if err != nil {
		return nil, err
	}
	roots, err := g.roots()
	for i := range found {
		found[i] = g.exportEntries(roots, found[i])
	}
	return found, err
}

// exportEntries gives entries the folder names that the user sees, and omits those in folders that
// are no longer granted.
func (g *GrantedMailbox) exportEntries(roots []grantedFolder, entries []Entry) (visible []Entry) {
	for _, e := range entries {
		if f, ok := g.lookup(roots, e.Folder); ok {
			e.Folder = f.visibleName
			visible = append(visible, e)
		}
	}
	return visible
}

// Conversation returns a message's thread, limited to the granted folders. See Mail.Conversation.
func (g *GrantedMailbox) Conversation(ctx context.Context, id ID) ([]Message, error) {
	if _, err := g.folderOf(id); err != nil {
		return nil, err
	}
	folders, err := g.openAll(ctx)
	if err != nil {
		return nil, err
	}
	return g.exportMessages(g.m.conversation(ctx, id, folders))
}

// ConversationSummaries summarizes each message's thread, limited to the granted folders. See
// Mail.ConversationSummaries.
func (g *GrantedMailbox) ConversationSummaries(ctx context.Context, ids []ID) ([]ConversationSummary, error) {
	seen, _, err := g.visible(ids[:min(1, len(ids))], false) // all are in the same folder
	if err != nil || len(seen) == 0 {
		return make([]ConversationSummary, len(ids)), err
	}
	folders, err := g.openAll(ctx)
	if err != nil {
		return nil, err
	}
	return g.m.conversationSummaries(ctx, ids, folders)
}

// Messages returns the given messages from the granted folders. See Mail.Messages.
func (g *GrantedMailbox) Messages(ctx context.Context, ids []ID) ([]Message, error) {
	ids, _, err := g.visible(ids, false)
	if err != nil {
		return nil, err
	}
	return g.exportMessages(g.m.Messages(ctx, ids))
}

// Message returns a message in a granted folder, with its header and MIME structure. See
// Mail.Message.
func (g *GrantedMailbox) Message(ctx context.Context, id ID) (*Message, error) {
	f, err := g.folderOf(id)
	if err != nil {
		return nil, err
	}
	m, err := g.m.Message(ctx, id)
	if err != nil {
		return nil, err
	}
	m.Folder = f.visibleName
	return m, nil
}

// Open returns the decoded body of a message part in a granted folder. See Mail.Open.
func (g *GrantedMailbox) Open(ctx context.Context, id ID, number string) (io.ReadSeekCloser, error) {
	if _, err := g.folderOf(id); err != nil {
		return nil, err
	}
	return g.m.Open(ctx, id, number)
}

// Text returns a text part of a message in a granted folder as UTF-8. See Mail.Text.
func (g *GrantedMailbox) Text(ctx context.Context, id ID, number string) (io.ReadCloser, error) {
	if _, err := g.folderOf(id); err != nil {
		return nil, err
	}
	return g.m.Text(ctx, id, number)
}

// SetFlags changes the flags of messages if the grants allow it. See Mail.SetFlags.
func (g *GrantedMailbox) SetFlags(ctx context.Context, ids []ID, op mailstore.FlagOp, flags ...mailstore.Flag) error {
	ids, _, err := g.visible(ids, true)
	if err != nil {
		return err
	}
	return g.m.SetFlags(ctx, ids, op, flags...)
}

// Move moves messages to a folder if the grants allow it. See Mail.Move.
func (g *GrantedMailbox) Move(ctx context.Context, ids []ID, to string) ([]ID, error) {
	return g.transfer(ctx, ids, to, true, g.m.Move)
}

// Copy copies messages to a folder if the grants allow it. See Mail.Copy.
func (g *GrantedMailbox) Copy(ctx context.Context, ids []ID, to string) ([]ID, error) {
	return g.transfer(ctx, ids, to, false, g.m.Copy)
}

func (g *GrantedMailbox) transfer(ctx context.Context, ids []ID, to string, isMove bool,
	do func(context.Context, []ID, string) ([]ID, error),
) ([]ID, error) {
	to, err := g.writable(to)
	if err != nil {
		return nil, err
	}
	if ids, _, err = g.visible(ids, isMove); err != nil {
		return nil, err
	}
	return do(ctx, ids, to)
}

// Delete expunges messages if the grants allow it. See Mail.Delete.
func (g *GrantedMailbox) Delete(ctx context.Context, ids []ID) error {
	ids, _, err := g.visible(ids, true)
	if err != nil {
		return err
	}
	return g.m.Delete(ctx, ids)
}

// Add appends a message to a folder if the grants allow it. See Mail.Add.
func (g *GrantedMailbox) Add(ctx context.Context, name string, n NewMessage) (ID, error) {
	name, err := g.writable(name)
	if err != nil {
		return ID{}, err
	}
	return g.m.Add(ctx, name, n)
}

// SaveDraft replaces an existing draft. It does not create new drafts, because they belong in the
// author's own mailbox, not in a granted folder.
func (g *GrantedMailbox) SaveDraft(ctx context.Context, n NewMessage, replaces ID) (ID, error) {
	seen, _, err := g.visible([]ID{replaces}, true)
	if err == nil && len(seen) == 0 {
		err = ErrForbidden
	}
	if err != nil {
		return ID{}, err
	}
	return g.m.SaveDraft(ctx, n, replaces)
}

// Changes returns the changes in a granted folder since a mod-sequence. See Mail.Changes.
func (g *GrantedMailbox) Changes(ctx context.Context, name string, since mailstore.ModSeq) (Changes, error) {
	f, err := g.resolveName(name)
	if err != nil {
		return Changes{}, err
	}
	return g.m.Changes(ctx, f.name, since)
}

// Wait blocks until a granted folder changes, ignoring changes in other folders. See Mail.Wait.
func (g *GrantedMailbox) Wait(ctx context.Context, seen uint64) (uint64, error) {
	return g.m.wait(ctx, seen, g.listFolders)
}
