package snooze

import (
	"context"
	"maps"
	"slices"
	"strings"

	"posthouse/appliance/core/part"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// mailbox is a locked mailbox, with its folders and entries at the time it was locked.
type mailbox struct {
	id      mesh.MailboxID
	mail    access.Mail
	rows    *rows.Store
	folders []access.Folder
	entries entries
}

// withMailbox calls f while the Service makes no other change to the mailbox.
func (s *Service) withMailbox(ctx context.Context, m mesh.MailboxID, f func(*mailbox) error) (err error) {
	s.mu.Lock()
	if s.locks[m] == nil {
		s.locks[m] = make(chan struct{}, 1)
	}
	lock := s.locks[m]
	s.mu.Unlock()
	select {
	case lock <- struct{}{}:
		defer func() { <-lock }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	b := &mailbox{id: m, rows: s.h.Store.Rows()}
	if b.mail, err = s.open(ctx, m); err != nil {
		return err
	}
	if b.folders, err = b.mail.Folders(ctx); err != nil {
		return err
	}
	if b.entries, err = s.load(m); err != nil {
		return err
	}
	return f(b)
}

func (b *mailbox) update(ctx context.Context, f func(*rows.Tx) error) error {
	return b.rows.Update(ctx, part.SettingsRows(b.id), f)
}

// finish stores the entries of messages that have been moved back. It works on a full disk.
func (b *mailbox) finish(ctx context.Context, changed entries) error {
	if len(changed) == 0 {
		return nil
	}
	return b.update(ctx, func(t *rows.Tx) error {
		t.Removal()
		return write(t, b.id, changed)
	})
}

// named returns the folder with the given name, or the zero value.
func (b *mailbox) named(name string) access.Folder {
	if i := slices.IndexFunc(b.folders, func(f access.Folder) bool { return f.Name == name }); i >= 0 {
		return b.folders[i]
	}
	return access.Folder{}
}

// isDiscarded reports whether a folder is Junk or Trash, or below one of them.
func isDiscarded(folders []access.Folder, name string) bool {
	return slices.ContainsFunc(folders, func(f access.Folder) bool {
		return (f.Use == mailstore.Junk || f.Use == mailstore.Trash) && (name == f.Name || strings.HasPrefix(name, f.Name+"/"))
	})
}

// isWaiting reports whether a message is in Folder, or in the folder that had that name when the
// message was snoozed.
func (b *mailbox) isWaiting(x *access.Entry) bool {
	e := b.entries[x.StableID]
	return x.Folder == Folder ||
		e != nil && e.Returned == 0 && e.FolderNumber == mailstore.FolderNumber(x.ID.Folder) && !isDiscarded(b.folders, x.Folder)
}

// destination returns the folder to which the message of an entry returns. The entry may be nil.
func (b *mailbox) destination(e *entry) string {
	if e == nil {
		return inbox
	}
	if CanSnooze(b.folders, e.Origin) {
		return e.Origin
	}
	for _, f := range b.folders {
		if e.Origin != "" && mailstore.FolderNumber(f.UIDValidity) == e.OriginNumber && f.Name != Folder && CanSnooze(b.folders, f.Name) {
			return f.Name
		}
	}
	return inbox
}

// current returns the messages that are still where refs say. It skips those of shared mailboxes,
// and unreadable ones, which have no stable ID.
func (b *mailbox) current(ctx context.Context, refs []access.Ref) (messages []access.Entry, err error) {
	refs = slices.DeleteFunc(slices.Clone(refs), func(r access.Ref) bool { return r.ID.SharedNumber != 0 })
	found, err := b.mail.Locate(ctx, refs)
	if err != nil {
		return nil, err
	}
	for i, copies := range found {
		if len(copies) > 0 && copies[0].ID == refs[i].ID && !copies[0].StableID.IsZero() {
			messages = append(messages, copies[0])
		}
	}
	return messages, nil
}

// copies returns all copies of messages, except those that a mail client has flagged as deleted.
func (b *mailbox) copies(ctx context.Context, ids []access.StableID) ([]access.Entry, error) {
	refs := make([]access.Ref, len(ids))
	for i, id := range ids {
		refs[i].StableID = id
	}
	found, err := b.mail.Locate(ctx, refs)
	return slices.DeleteFunc(slices.Concat(found...), func(x access.Entry) bool { return x.HasFlag(mailstore.Deleted) }), err
}

// moveBack moves waiting messages to their destinations.
func (b *mailbox) moveBack(ctx context.Context, messages []access.Entry) error {
	byFolder := map[string][]access.ID{}
	for _, x := range messages {
		to := b.destination(b.entries[x.StableID])
		byFolder[to] = append(byFolder[to], x.ID)
	}
	for _, to := range slices.Sorted(maps.Keys(byFolder)) {
		if _, err := b.mail.Move(ctx, byFolder[to], to); err != nil {
			return err
		}
	}
	return nil
}
