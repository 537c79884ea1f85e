package move

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"posthouse/mailstore"
)

// This file has the part of the filing that renames and removes folders. A folder follows the former home only if it has not
// been renamed or moved here since the takeover.

// folderTree has the folders of one copy of a mailbox.
type folderTree struct {
	names map[uint32]string
	ids   map[string]uint32
}

func newFolderTree(names map[uint32]string) folderTree {
	t := folderTree{names: names, ids: map[string]uint32{}}
	for id, name := range names {
		t.ids[name] = id
	}
	return t
}

// parentsOf returns the names above a name, the nearest first.
func parentsOf(name string) (parents []string) {
	for i := strings.LastIndexByte(name, '/'); i > 0; i = strings.LastIndexByte(name[:i], '/') {
		parents = append(parents, name[:i])
	}
	return parents
}

func isWithin(name, folder string) bool { return name == folder || strings.HasPrefix(name, folder+"/") }

// locate returns the ID of the nearest folder above a folder, or 0, and the rest of its name.
func (t folderTree) locate(id uint32) (parentID uint32, rest string) {
	name := t.names[id]
	for _, parent := range parentsOf(name) {
		if parentID, ok := t.ids[parent]; ok {
			return parentID, name[len(parent):]
		}
	}
	return 0, name
}

// hasMoved reports whether a folder itself was renamed, moved or created since base. A change of its parent does not count.
func (t folderTree) hasMoved(id uint32, base folderTree) bool {
	parentID, rest := t.locate(id)
	baseParentID, baseRest := base.locate(id)
	return t.names[id] != base.names[id] && (parentID != baseParentID || rest != baseRest)
}

// startFolderChanges renames folders before any is created, because a new one may have taken the old name of another.
func (r *handoverReceiver) startFolderChanges(ctx context.Context) error {
	if !r.plan.HasFiling || r.FolderNames == nil {
		return nil
	}
	names := map[uint32]string{}
	for _, f := range r.plan.Folders {
		name, err := mailstore.FolderName(f.Name)
		if err != nil {
			return errHandover
		}
		names[f.ID] = name
	}
	r.base = newFolderTree(r.FolderNames)
	r.theirs = newFolderTree(names)

	if r.progress.IsFiled {
		return nil
	}
	return r.renameFolders(ctx)
}

// finishFolderChanges removes the folders that the former home has removed and the filing has emptied. That may free a name.
func (r *handoverReceiver) finishFolderChanges(ctx context.Context) error {
	here := newFolderTree(r.box.FolderNames())
	isCreatedAgain := map[string]bool{}
	for id, name := range r.theirs.names {
		if id > r.Position.Counter {
			isCreatedAgain[r.localName(name)] = true
		}
	}

	for _, name := range slices.Backward(slices.Sorted(maps.Keys(here.ids))) { // subfolders first
		id := here.ids[name]
		isRemoved := r.base.names[id] != "" && r.theirs.names[id] == ""
		f, err := r.box.Numbered(id)
		if err != nil || !isRemoved || here.hasMoved(id, r.base) || isCreatedAgain[name] {
			continue
		}
		isDeleted, err := f.DeleteIfEmpty(ctx)
		if isDeleted {
			err = r.box.Subscribe(ctx, name, false)
		}
		if err != nil {
			return err
		}
	}
	return r.renameFolders(ctx)
}

// localName returns the name that one of the former home's folders should have here, where its parent may have another name.
// It does not follow a parent into Trash.
func (r *handoverReceiver) localName(name string) string {
	for _, parent := range parentsOf(name) {
		id := r.theirs.ids[parent]
		f, err := r.box.Numbered(id)
		if err != nil || id > r.Position.Counter {
			continue
		}
		status, err := f.Status()
		if err != nil {
			continue
		}
		if local, err := mailstore.FolderName(status.Name + name[len(parent):]); err == nil && !r.isInTrash(local) {
			return local
		}
		break
	}
	return name
}

func (r *handoverReceiver) isInTrash(name string) bool {
	return slices.ContainsFunc(parentsOf(name), func(parent string) bool {
		f, err := r.box.Folder(parent)
		return err == nil && f.Use() == mailstore.Trash
	})
}

// renameFolders repeats the former home's renames until no more are possible, because one may free the name for another.
func (r *handoverReceiver) renameFolders(ctx context.Context) error {
	var pending []uint32
	for _, name := range slices.Sorted(maps.Keys(r.theirs.ids)) { // parents first
		if id := r.theirs.ids[name]; r.base.names[id] != "" && r.theirs.hasMoved(id, r.base) {
			pending = append(pending, id)
		}
	}

	here := newFolderTree(r.box.FolderNames())
	for len(pending) > 0 {
		var blocked []uint32
		for _, id := range pending {
			from := here.names[id]
			to := r.localName(r.theirs.names[id])
			if from == "" || from == "INBOX" || here.hasMoved(id, r.base) {
				continue
			}
			if r.isInTrash(to) && !r.isInTrash(from) && r.hasChangedHere(here, from) {
				continue // Trash would be emptied of mail that the user has not deleted
			}

			switch err := r.renameFolder(ctx, here, from, to); {
			case err == nil:
				here = newFolderTree(r.box.FolderNames())
			case errors.Is(err, mailstore.ErrExists), errors.Is(err, mailstore.ErrName), errors.Is(err, mailstore.ErrTooMany):
				blocked = append(blocked, id)
			case !errors.Is(err, mailstore.ErrNoFolder):
				return err
			}
		}
		if len(blocked) == len(pending) {
			break
		}
		pending = blocked
	}
	return nil
}

// hasChangedHere reports whether anything in or below a folder has been added or changed since the takeover, or cannot be read.
func (r *handoverReceiver) hasChangedHere(here folderTree, folder string) bool {
	for id, f := range r.box.NumberedFolders() {
		status, err := f.Status()
		if err != nil || !isWithin(status.Name, folder) {
			continue
		}
		_, infos, err := f.List()
		isTouched := func(info mailstore.Info) bool { return !r.Position.IsUntouched(id, &info) }
		if err != nil || here.hasMoved(id, r.base) || slices.ContainsFunc(infos, isTouched) {
			return true
		}
	}
	return false
}

// renameFolder also moves the subscriptions and subscribes to new parents, because some mail clients show no other folders.
func (r *handoverReceiver) renameFolder(ctx context.Context, here folderTree, from, to string) error {
	if err := r.box.RenameFolder(ctx, from, to); err != nil {
		return err
	}

	var failure error
	for _, f := range r.box.Folders() {
		if f.Subscribed && isWithin(f.Name, from) {
			failure = errors.Join(failure, r.box.Subscribe(ctx, f.Name, false), r.box.Subscribe(ctx, to+f.Name[len(from):], true))
		}
	}
	for _, parent := range parentsOf(to) {
		if _, existed := here.ids[parent]; !existed {
			failure = errors.Join(failure, r.box.Subscribe(ctx, parent, true))
		}
	}
	return failure
}
