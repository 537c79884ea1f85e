package access

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"io"

	"posthouse/mailstore"
	"posthouse/mailstore/labels"
	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
)

// Mailbox implements Mail for a mailbox hosted at this office.
type Mailbox struct {
	// Box is the underlying mailbox, for callers such as the IMAP server that work with UIDs and
	// mod-sequences.
	Box *mailstore.Mailbox
	s   *Store
}

// folder is a folder that is open for one request. It is not safe for concurrent use.
type folder struct {
	*mailstore.Folder
	mailbox  *Mailbox
	name     string
	validity uint32
	markRows map[string]markRow // the rows that were read, by markKey.row
}

// opened wraps the result of opening a folder of m.Box.
func (m *Mailbox) opened(f *mailstore.Folder, err error) (*folder, error) {
	if err != nil {
		return nil, err
	}
	st, err := f.Status()
	return &folder{Folder: f, mailbox: m, name: st.Name, validity: st.UIDValidity}, err
}

// folderOf opens the folder that contains a message.
func (m *Mailbox) folderOf(id ID) (*folder, error) {
	if id.SharedNumber != 0 { // the same numbers may name another message here
		return nil, mailstore.ErrNoFolder
	}
	return m.opened(m.Box.FolderOf(id.Folder))
}

func (f *folder) id(uid mailstore.UID) ID { return ID{Folder: f.validity, UID: uid} }

// open opens a folder by its name or special use.
func (m *Mailbox) open(name string) (*folder, error) {
	f, err := m.Box.Folder(name)
	if errors.Is(err, mailstore.ErrNoFolder) {
		for _, x := range m.Box.Folders() {
			if x.Use != "" && string(x.Use) == name {
				return m.opened(m.Box.Folder(x.Name))
			}
		}
	}
	return m.opened(f, err)
}

// openOrCreate is like open but creates a missing special-use folder.
func (m *Mailbox) openOrCreate(ctx context.Context, name string) (*folder, error) {
	f, err := m.open(name)
	use := mailstore.SpecialUse(name)
	if defaultName := use.Folder(); errors.Is(err, mailstore.ErrNoFolder) && defaultName != "" {
		return m.opened(m.Box.EnsureFolder(ctx, defaultName, use))
	}
	return f, err
}

// Folders lists the folders. See Mail.Folders.
func (m *Mailbox) Folders(ctx context.Context) ([]Folder, error) {
	all, err := m.listFolders(ctx)
	if err != nil {
		return nil, err
	}
	return all, m.attachLabels(all, true)
}

// listFolders is Folders without the labels.
func (m *Mailbox) listFolders(context.Context) ([]Folder, error) {
	var all []Folder
	for _, x := range m.Box.Folders() {
		f, ok, err := m.describeFolder(&x)
		if err != nil {
			return nil, err
		}
		if ok {
			all = append(all, f)
		}
	}
	return all, nil
}

// describeFolder returns a folder's entry in a folder list, or false if it is not listed.
func (m *Mailbox) describeFolder(x *mailstore.FolderInfo) (Folder, bool, error) {
	if x.NoSelect {
		return Folder{Name: x.Name, NoSelect: true}, x.Children, nil
	}
	f, err := m.Box.Folder(x.Name)
	var st mailstore.Status
	if err == nil {
		st, err = f.Status()
	}
	if errors.Is(err, mailstore.ErrNoFolder) {
		return Folder{}, false, nil
	}
	return Folder{
		Name: x.Name, Use: x.Use, Messages: int(st.Messages), Unread: int(st.Unseen), Size: st.Size, ModSeq: st.HighestModSeq,
		UIDValidity: st.UIDValidity, UIDNext: st.UIDNext, Deleted: int(st.Deleted), HasCondstore: true,
	}, err == nil, err
}

// CreateFolder creates a folder and subscribes to it, because some mail clients show only
// subscribed folders. See Mail.CreateFolder.
func (m *Mailbox) CreateFolder(ctx context.Context, name string) error {
	if err := m.Box.CreateFolder(ctx, name, ""); err != nil {
		return err
	}
	return m.Box.Subscribe(ctx, name, true)
}

// RenameFolder renames a folder and its subfolders, preserving their subscriptions. See
// Mail.RenameFolder.
func (m *Mailbox) RenameFolder(ctx context.Context, from, to string) error {
	from, err := mailstore.FolderName(from)
	if err != nil {
		return mailstore.ErrNoFolder
	}
	if to, err = mailstore.FolderName(to); err != nil {
		return err
	}
	before := m.Box.Folders()
	if err := m.Box.RenameFolder(ctx, from, to); err != nil {
		return err
	}
	for _, x := range before {
		if x.Subscribed && from != inbox && (x.Name == from || isBelow(x.Name, from)) {
			if err := m.Box.Subscribe(ctx, to+x.Name[len(from):], true); err != nil {
				return err
			}
			if err := m.Box.Subscribe(ctx, x.Name, false); err != nil {
				return err
			}
		}
	}
	if from == inbox { // renaming INBOX moves its messages to a new folder
		return m.Box.Subscribe(ctx, to, true)
	}
	return nil
}

const inbox = "INBOX"

func isBelow(name, parent string) bool {
	return len(name) > len(parent) && name[:len(parent)] == parent && name[len(parent)] == '/'
}

// DeleteFolder deletes a folder and its messages. See Mail.DeleteFolder.
func (m *Mailbox) DeleteFolder(ctx context.Context, name string) error {
	if err := m.Box.DeleteFolder(ctx, name); err != nil {
		return err
	}
	return m.Box.Subscribe(ctx, name, false)
}

// eachFolder calls do with the messages of each folder. It skips folders that no longer exist, and those of other mailboxes.
func (m *Mailbox) eachFolder(ids []ID, do func(f *folder, uids []mailstore.UID) error) error {
	var order []uint32
	uids := map[uint32][]mailstore.UID{}
	for _, id := range ids {
		if id.SharedNumber != 0 {
			continue
		}
		if uids[id.Folder] == nil {
			order = append(order, id.Folder)
		}
		uids[id.Folder] = append(uids[id.Folder], id.UID)
	}
	for _, v := range order {
		f, err := m.opened(m.Box.FolderOf(v))
		if err == nil {
			err = do(f, uids[v])
		}
		if errors.Is(err, mailstore.ErrNoFolder) {
			if _, sourceErr := m.Box.FolderOf(v); sourceErr != nil {
				continue
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// summary returns a message without its Header and Body fields.
func (f *folder) summary(info *mailstore.Info) (Message, error) {
	msg, err := f.Message(info.UID)
	if err != nil {
		return Message{}, err
	}
	return f.message(msg), nil
}

func (f *folder) message(msg *mailstore.Message) Message {
	i, st := &msg.Info, msg.Structure
	id := f.mailbox.stableID(f, i)
	return Message{
		ID: f.id(i.UID), StableID: id, Folder: f.name, Flags: f.flagsWithMarks(i, id), Size: i.Size, Received: i.Received,
		Envelope: st.Envelope.ForDisplay(), HasAttachments: f.mailbox.hasAttachments(msg),
	}
}

// Messages returns the given messages without their Header and Body fields. See Mail.Messages.
func (m *Mailbox) Messages(ctx context.Context, ids []ID) ([]Message, error) {
	found := map[ID]Message{}
	err := m.eachFolder(ids, func(f *folder, uids []mailstore.UID) error {
		infos, err := f.Infos(uids)
		if err != nil {
			return err
		}
		for i := range infos {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			s, err := f.summary(&infos[i])
			if errors.Is(err, mailstore.ErrExpunged) {
				continue
			}
			if err != nil {
				return err
			}
			found[s.ID] = s
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	var all []Message
	for _, id := range ids {
		if s, ok := found[id]; ok {
			all = append(all, s)
		}
	}
	return all, nil
}

// SetFlags sets, adds or removes flags. See Mail.SetFlags.
func (m *Mailbox) SetFlags(ctx context.Context, ids []ID, op mailstore.FlagOp, flags ...mailstore.Flag) error {
	return m.eachFolder(ids, func(f *folder, uids []mailstore.UID) error {
		keywords, err := m.divertMarks(ctx, f, uids, op, flags)
		if err == nil {
			_, _, err = f.SetFlags(ctx, uids, op, keywords, 0)
		}
		return err
	})
}

// transferFunc moves or copies messages of one folder.
type transferFunc func(ctx context.Context, f *mailstore.Folder, uids []mailstore.UID, to string) (mailstore.CopyResult, error)

// Move moves messages to a folder and returns their new IDs. See Mail.Move.
func (m *Mailbox) Move(ctx context.Context, ids []ID, to string) ([]ID, error) {
	return m.transfer(ctx, ids, to, m.MoveFrom)
}

// Copy copies messages to a folder and returns the IDs of the copies. See Mail.Copy.
func (m *Mailbox) Copy(ctx context.Context, ids []ID, to string) ([]ID, error) {
	do := func(ctx context.Context, f *mailstore.Folder, uids []mailstore.UID, to string) (mailstore.CopyResult, error) {
		return f.Copy(ctx, uids, to)
	}
	return m.transfer(ctx, ids, to, do)
}

func (m *Mailbox) transfer(ctx context.Context, ids []ID, to string, do transferFunc) (created []ID, err error) {
	dest, err := m.openOrCreate(ctx, to)
	if err != nil {
		return nil, err
	}
	err = m.eachFolder(ids, func(f *folder, uids []mailstore.UID) error {
		r, err := do(ctx, f.Folder, uids, dest.name)
		for _, uid := range r.Dest {
			created = append(created, ID{Folder: r.UIDValidity, UID: uid})
		}
		return err
	})
	return created, err
}

// maxJunkReports is the number of messages per move that are passed to Deps.OnJunkMove. A larger
// move is a cleanup and says little about each message.
const maxJunkReports = 50

// MoveFrom moves messages from an open folder, for callers that work with UIDs.
func (m *Mailbox) MoveFrom(ctx context.Context, f *mailstore.Folder, uids []mailstore.UID, to string) (mailstore.CopyResult, error) {
	r, err := f.Move(ctx, uids, to)
	if err != nil || m.s.d.OnJunkMove == nil {
		return r, err
	}
	dest, err := m.Box.Folder(to)
	if err != nil {
		return r, nil // deleted meanwhile
	}
	from, now := f.Use(), dest.Use()
	spam := now == mailstore.Junk
	if (from == mailstore.Junk) == spam || now == mailstore.Trash {
		return r, nil
	}
	for _, uid := range r.Dest[:min(len(r.Dest), maxJunkReports)] {
		if x, err := dest.Message(uid); err == nil {
			m.s.d.OnJunkMove(m.Box.ID(), spam, x.Body)
		}
	}
	return r, nil
}

// Delete expunges messages, which can still be restored for a limited time. See Mail.Delete.
func (m *Mailbox) Delete(ctx context.Context, ids []ID) error {
	return m.eachFolder(ids, func(f *folder, uids []mailstore.UID) error {
		_, err := f.Remove(ctx, uids)
		return err
	})
}

// Add appends a message to a folder. See Mail.Add.
func (m *Mailbox) Add(ctx context.Context, name string, n NewMessage) (ID, error) {
	f, err := m.openOrCreate(ctx, name)
	if err != nil {
		return ID{}, err
	}
	return m.store(ctx, n, func(a mailstore.AppendMessage) (uint32, mailstore.UID, error) {
		m.divertNewMarks(ctx, &a)
		a.AllowsExcess = true
		return appendOne(ctx, f.Folder, a)
	})
}

// AddTo appends a message to an open folder. Unlike Add, it always stores the webmail's internal
// keywords (see MarkDeps) as ordinary IMAP keywords.
func (m *Mailbox) AddTo(ctx context.Context, f *mailstore.Folder, n NewMessage) (ID, error) {
	return m.store(ctx, n, func(a mailstore.AppendMessage) (uint32, mailstore.UID, error) { return appendOne(ctx, f, a) })
}

func appendOne(ctx context.Context, f *mailstore.Folder, a mailstore.AppendMessage) (uint32, mailstore.UID, error) {
	validity, uids, err := f.Append(ctx, []mailstore.AppendMessage{a})
	if err != nil {
		return 0, 0, err
	}
	return validity, uids[0], nil
}

// SaveDraft stores a draft, replacing its previous version. See Mail.SaveDraft.
func (m *Mailbox) SaveDraft(ctx context.Context, n NewMessage, replaces ID) (ID, error) {
	f, err := m.Box.FolderOf(replaces.Folder)
	if errors.Is(err, mailstore.ErrNoFolder) {
		var drafts *folder
		if drafts, err = m.openOrCreate(ctx, string(mailstore.Drafts)); err == nil {
			f, replaces.UID = drafts.Folder, 0
		}
	}
	if err != nil {
		return ID{}, err
	}
	n.Flags = append([]mailstore.Flag{mailstore.Draft, mailstore.Seen}, n.Flags...)
	if previous, err := f.Infos([]mailstore.UID{replaces.UID}); err == nil && len(previous) > 0 {
		n.Flags = append(n.Flags, filterFlags(previous[0].Flags, labels.IsUsable)...)
	}
	return m.store(ctx, n, func(a mailstore.AppendMessage) (uint32, mailstore.UID, error) {
		m.divertNewMarks(ctx, &a)
		return f.Replace(ctx, replaces.UID, a)
	})
}

// store reads a message and passes it to put. If the content ends early, nothing is stored.
func (m *Mailbox) store(ctx context.Context, n NewMessage, put func(mailstore.AppendMessage) (uint32, mailstore.UID, error)) (ID, error) {
	if err := m.s.d.WaitForSpace(ctx, n.Size); err != nil {
		return ID{}, err
	}
	d := m.s.d.NewDraft()
	defer d.Discard()
	a, err := m.readMessage(ctx, d, n)
	if err != nil {
		return ID{}, err
	}
	v, uid, err := put(a)
	return ID{Folder: v, UID: uid}, err
}

// readMessage fills and seals an empty draft, and parses the message.
func (m *Mailbox) readMessage(ctx context.Context, d *log.Draft, n NewMessage) (mailstore.AppendMessage, error) {
	buf, ok := m.s.buffers.Get().(*[textBuffer]byte)
	if !ok {
		buf = new([textBuffer]byte)
	}
	size, err := io.CopyBuffer(d, struct{ io.Reader }{n.Content}, buf[:])
	m.s.buffers.Put(buf)
	if err == nil && n.Size > 0 && size != n.Size {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return mailstore.AppendMessage{}, fmt.Errorf("read message: %w", err)
	}
	if size == 0 {
		return mailstore.AppendMessage{}, ErrEmptyMessage
	}
	if err := d.Seal(ctx); err != nil {
		return mailstore.AppendMessage{}, err
	}
	body, err := d.Open()
	if err != nil {
		return mailstore.AppendMessage{}, err
	}
	st, err := mime.Parse(body, d.Size())
	body.Close()
	if err != nil {
		return mailstore.AppendMessage{}, err
	}
	return mailstore.AppendMessage{Draft: d, Structure: st, Flags: n.Flags, Received: n.Received}, nil
}

// Changes returns the changes in a folder since a mod-sequence. See Mail.Changes.
func (m *Mailbox) Changes(_ context.Context, name string, since mailstore.ModSeq) (Changes, error) {
	f, err := m.open(name)
	if err != nil {
		return Changes{}, err
	}
	ch, err := f.ChangesSince(since)
	if err != nil {
		return Changes{}, err
	}
	out := Changes{ModSeq: ch.Status.HighestModSeq, NeedsResync: ch.Forgotten}
	added := ch.New
	for i := range ch.Changed {
		id := ID{Folder: f.validity, UID: ch.Changed[i].UID}
		if len(added) > 0 && added[0] == id.UID {
			added, out.New = added[1:], append(out.New, id)
		} else {
			out.Changed = append(out.Changed, id)
		}
	}
	for _, uid := range ch.Expunged {
		out.Expunged = append(out.Expunged, ID{Folder: f.validity, UID: uid})
	}
	return out, nil
}

// Wait blocks until the mailbox has changed since the call that returned seen, and returns the
// value to pass to the next call. See Mail.Wait.
func (m *Mailbox) Wait(ctx context.Context, seen uint64) (uint64, error) {
	return m.wait(ctx, seen, m.listFolders)
}

// wait blocks until the result of folders changes.
func (m *Mailbox) wait(ctx context.Context, seen uint64, folders func(context.Context) ([]Folder, error)) (uint64, error) {
	changed := make(chan struct{}, 1)
	stop := m.Box.Watch(func() {
		select {
		case changed <- struct{}{}:
		default: // a notification is already pending
		}
	})
	defer stop()
	for {
		now, err := fingerprint(folders(ctx))
		if err != nil || now != seen {
			return now, err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return seen, context.Cause(ctx)
		}
	}
}

// fingerprint returns a nonzero hash that changes whenever one of the folders does. A Cache compares its own result
// with that of another office, so the computation must not change.
func fingerprint(all []Folder, err error) (uint64, error) {
	h := fnv.New64a()
	for _, f := range all {
		fmt.Fprintln(h, f.Name, f.Use, f.ModSeq)
	}
	return max(h.Sum64(), 1), err
}
