package mailstore

import (
	"cmp"
	"context"
	"encoding/binary"
	"slices"

	"posthouse/transport"
)

// Finish applies the rest of the delta and returns once everything is on disk. Rather than remove a message that the source
// is known not to have expunged, it returns ErrDiverged.
func (u *Update) Finish(ctx context.Context) error {
	if err := u.copyUpTo(ctx, len(u.d.Messages)); err != nil {
		return err
	}
	if err := u.updatePresent(); err != nil {
		return err
	}
	if !u.d.IsPartial {
		for i := range u.d.Folders {
			if err := u.updateFolder(&u.d.Folders[i]); err != nil {
				return err
			}
		}
		if err := u.removeFolders(); err != nil {
			return err
		}
		for x := range slices.Chunk(u.d.Delivered, deliveredSize) {
			if err := u.remember(transport.MessageID(x[4:]), int64(binary.BigEndian.Uint32(x))*secondsPerDay); err != nil {
				return err
			}
			if len(u.entries) >= perRecord {
				if err := u.write(ctx); err != nil {
					return err
				}
			}
		}
	}
	return u.write(ctx)
}

// updatePresent handles the delta's messages that the replica had already: it deletes the deleted ones,
// and sets the flags of those from an interrupted update.
func (u *Update) updatePresent() error {
	type deletion struct{ folder, day uint32 }
	var order []deletion
	deleted := map[deletion][]UID{}
	for i := range u.d.Messages {
		m := &u.d.Messages[i]
		if _, ok := u.present[i]; !ok || u.d.IsCheck {
			continue
		}
		if key := (deletion{m.Folder, m.DeletedOn}); m.DeletedOn != 0 {
			if deleted[key] == nil {
				order = append(order, key)
			}
			deleted[key] = append(deleted[key], m.UID)
		} else if have, _, err := u.lookUp(m.Folder, m.UID); err != nil {
			return err
		} else if have.mod != m.ModSeq {
			u.setFlags(m.Folder, []UID{m.UID}, m.ModSeq, bits(m.System), m.allKeywords())
		}
	}
	for _, key := range order {
		u.expunge(key.folder, deleted[key], u.deletionModSeq(key.folder), key.day)
	}
	return nil
}

// deletionModSeq returns the mod-sequence for a recoverable deletion, which the delta does not name.
func (u *Update) deletionModSeq(folder uint32) ModSeq { return max(u.since.Folder(folder).ModSeq, 1) }

// updateFolder applies the flag changes and expunges of one folder.
func (u *Update) updateFolder(x *FolderDelta) error {
	f, err := u.mb.Numbered(x.ID)
	if err != nil || len(x.Changed) == 0 && len(x.Expunged) == 0 && !x.ListsAll {
		return err
	}
	changed, err := unpackMessages(x.Changed, x.Excess, x.UIDNext)
	if err != nil {
		return err
	}
	if err := f.lockLoaded(); err != nil {
		return err
	}
	defer u.mb.mu.Unlock()
	from := u.since.Folder(x.ID)
	if err := u.updateFlags(f, x, changed, from.ModSeq); err != nil {
		return err
	}
	isListed := make([]bool, len(f.msgs))
	list := func(uid UID) {
		if i, ok := f.find(uid); ok {
			isListed[i] = true
		}
	}
	for i := range changed {
		list(changed[i].uid)
	}
	for i := range u.d.Messages {
		if m := &u.d.Messages[i]; m.Folder == x.ID && m.DeletedOn == 0 {
			list(m.UID)
		}
	}
	ranges := slices.SortedFunc(slices.Values(x.Expunged), func(a, b [2]UID) int { return cmp.Compare(a[0], b[0]) })
	var gone []UID
	for i := range f.msgs {
		uid := f.msgs[i].uid
		for len(ranges) > 0 && ranges[0][1] < uid {
			ranges = ranges[1:]
		}
		if isExpunged := len(ranges) > 0 && ranges[0][0] <= uid; isExpunged || x.ListsAll && !isListed[i] {
			if !isExpunged && x.HasAllExpunges {
				return ErrDiverged
			}
			gone = append(gone, uid)
			if !isExpunged {
				u.Repaired++
			}
		}
	}
	u.expunge(x.ID, gone, x.ModSeq, 0)
	return nil
}

// updateFlags writes one record for each combination of flags and mod-sequence that differs. mb.mu is held.
func (u *Update) updateFlags(f *Folder, x *FolderDelta, changed []msg, since ModSeq) error {
	var order []msg
	groups := map[msg][]UID{}
	for _, m := range changed {
		if m.mod > x.ModSeq {
			return errState
		}
		i, ok := f.find(m.uid)
		if !ok {
			continue // it was unreadable at the source
		}
		words := keywordTable(x.Keywords).keywordsOf(&m)
		if have := &f.msgs[i]; have.mod == m.mod && f.hasFlags(have, m.flags, words) {
			continue
		}
		key := msg{mod: m.mod, flags: m.flags, excess: m.excess}
		if groups[key] == nil {
			order = append(order, key)
		}
		groups[key] = append(groups[key], m.uid)
		if m.mod <= since {
			u.Repaired++
		}
	}
	for _, key := range order {
		u.setFlags(x.ID, groups[key], key.mod, key.flags, keywordTable(x.Keywords).keywordsOf(&key))
	}
	return nil
}

// removeFolders removes the folders that addFolders kept.
func (u *Update) removeFolders() error {
	if u.d.Shape == nil {
		return nil
	}
	ids, isNeeded := u.d.Shape.ids(), false
	u.mb.mu.Lock()
	folders := u.mb.sortedFolders()
	u.mb.mu.Unlock()
	for _, f := range folders {
		if ids[f.id] {
			continue
		}
		if err := f.lockLoaded(); err != nil {
			return err
		}
		u.expunge(f.id, f.uids(), f.mod, 0) // in records of bounded size
		u.mb.mu.Unlock()
		isNeeded = true
	}
	if isNeeded {
		u.entries = append(u.entries, u.shapeEntry(u.d.Shape))
	}
	return nil
}
