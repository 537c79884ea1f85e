package imapd

import (
	"context"
	"io"
	"slices"
	"strings"

	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mesh"
)

// Shared is a mailbox that a user shares with others, or in which the user was granted some folders. Its INBOX appears
// as "Shared/" + Name, with its other folders below that.
type Shared struct {
	Name string
	// Folders returns the mailbox's folders, or the last known ones if it is unreachable.
	Folders func(context.Context) []access.Folder
	// Mail opens the mailbox, at any office.
	Mail func(context.Context) (access.Mail, error)
	// Dial opens an IMAP session for the user at the mailbox's home, where Resume serves it as a Client with SharedTag.
	// The client is told the text of an error that is a *transport.Fault.
	Dial func(context.Context) (io.ReadWriteCloser, error)
	// Mailbox is the mailbox's ID, and Mover moves the user's messages into and out of the mailbox.
	Mailbox mesh.MailboxID
	Mover   access.Mover
	// IsPartial is set if the user has only some folders; Folder.ReadOnly then applies to each of them.
	// Otherwise ReadOnly applies to all.
	IsPartial, ReadOnly bool
}

// SharedTag is the Client.Tag of a session that Shared.Dial opens.
const SharedTag = "shared"

const (
	sharedPrefix = access.SharedPrefix
	sharedRoot   = "Shared" // sharedPrefix without the delimiter
)

func (s *session) sharedMailboxes() []Shared {
	if s.srv.deps.Shared == nil {
		return nil
	}
	// The user's own folder of the same name takes precedence.
	return slices.DeleteFunc(s.srv.deps.Shared(s.user), func(x Shared) bool {
		_, err := s.mb.Box.Folder(sharedPrefix + x.Name)
		return err == nil
	})
}

// sharedAt returns the shared mailbox that has a folder, and the folder's name there. It returns nil for the user's own
// folders.
func (s *session) sharedAt(name string) (*Shared, string) {
	rest, ok := strings.CutPrefix(folderName(name), sharedPrefix)
	if !ok {
		return nil, ""
	}
	for _, x := range s.sharedMailboxes() {
		if rest == x.Name {
			return &x, inbox
		}
		if inner, ok := strings.CutPrefix(rest, x.Name+"/"); ok {
			return &x, folderName(inner)
		}
	}
	return nil, ""
}

// mayBeShared reports whether a pattern can match a folder below "Shared/".
func (p pattern) mayBeShared() bool {
	fixed := string(p)
	if i := strings.IndexAny(fixed, "*%"); i >= 0 {
		fixed = fixed[:i]
	}
	n := min(len(fixed), len(sharedPrefix))
	return fixed[:n] == sharedPrefix[:n]
}

// isSharedRoot reports whether name is the parent of the user's shared mailboxes, rather than a folder
// of the user's own.
func (s *session) isSharedRoot(name string) bool {
	if name != sharedRoot {
		return false
	}
	_, err := s.mb.Box.Folder(name)
	return err != nil && len(s.sharedMailboxes()) > 0
}

// nameOf returns the name under which the user sees a folder of the mailbox.
func (x *Shared) nameOf(f *access.Folder) string {
	if f.Name == inbox {
		return sharedPrefix + x.Name
	}
	return sharedPrefix + x.Name + "/" + f.Name
}

// withInbox adds an inbox that cannot be selected if the real one is not shared, because the other
// folders are listed below it.
func withInbox(folders []access.Folder) []access.Folder {
	if slices.ContainsFunc(folders, func(f access.Folder) bool { return f.Name == inbox }) {
		return folders
	}
	return append([]access.Folder{{Name: inbox, NoSelect: true}}, folders...)
}

// currentFolders lists the folders of a shared mailbox. It fails if the home cannot be reached.
func (s *session) currentFolders(x *Shared) ([]access.Folder, error) {
	mail, err := x.Mail(s.ctx)
	if err != nil {
		return nil, err
	}
	folders, err := mail.Folders(s.ctx)
	return withInbox(folders), err
}

// findShared returns a folder that LIST shows, and the list that it points into. Only the home can
// confirm that a folder does not exist.
func (s *session) findShared(x *Shared, inner string) (f *access.Folder, folders []access.Folder, err error) {
	isWanted := func(f access.Folder) bool { return f.Name == inner }
	if folders = withInbox(x.Folders(s.ctx)); !slices.ContainsFunc(folders, isWanted) {
		if folders, err = s.currentFolders(x); err != nil {
			return nil, nil, err
		}
	}
	if i := slices.IndexFunc(folders, isWanted); i >= 0 {
		return &folders[i], folders, nil
	}
	return nil, nil, mailstore.ErrNoFolder
}

// sharedListing is a folder of a shared mailbox in a list. Both fields are nil for sharedRoot.
type sharedListing struct {
	mailbox *Shared
	folder  *access.Folder
}

// withShared adds the folders of shared mailboxes to the user's own, and also returns them by name.
// They have no special use here, so that no client stores its drafts in them.
func (s *session) withShared(own []mailstore.FolderInfo) ([]mailstore.FolderInfo, map[string]sharedListing) {
	mailboxes := s.sharedMailboxes()
	if len(mailboxes) == 0 {
		return own, nil
	}
	shared, listings := []mailstore.FolderInfo{{Name: sharedRoot, NoSelect: true}}, map[string]sharedListing{sharedRoot: {}}
	subscriptions, choices := s.loadSubscriptions(), map[string]bool{}
	if i := slices.IndexFunc(subscriptions, Subscription.isRoot); i >= 0 {
		choices[sharedRoot] = subscriptions[i].IsSubscribed
	}
	for _, x := range mailboxes {
		folders := withInbox(x.Folders(s.ctx))
		for i := range folders {
			name := x.nameOf(&folders[i])
			shared = append(shared, mailstore.FolderInfo{Name: name, NoSelect: folders[i].NoSelect})
			listings[name] = sharedListing{&x, &folders[i]}
		}
		index := indexFolders(&x, folders)
		for _, sub := range subscriptions {
			if f := index.find(sub); f != nil {
				choices[x.nameOf(f)] = sub.IsSubscribed
			}
		}
	}
	markHierarchy(shared, choices)
	if i := slices.IndexFunc(own, func(f mailstore.FolderInfo) bool { return f.Name == sharedRoot && !f.NoSelect }); i >= 0 {
		own[i].Children, shared = true, shared[1:]
		delete(listings, sharedRoot)
	}
	// The user's mailbox lists a name if it has folders below it or an old subscription to it.
	own = slices.DeleteFunc(own, func(f mailstore.FolderInfo) bool { _, isShared := listings[f.Name]; return isShared })
	return append(own, shared...), listings
}

// inShared calls do if the folder is in a shared mailbox.
func (s *session) inShared(name string, do func(m access.Mail, ctx context.Context, inner string) error) (done bool, err error) {
	x, inner := s.sharedAt(name)
	if x == nil {
		return false, nil
	}
	mail, err := x.Mail(s.ctx)
	if err == nil {
		err = do(mail, s.ctx, inner)
	}
	return true, err
}
