package mailstore

import (
	"context"
	"strings"

	"posthouse/mailstore/log"
)

// FolderNames returns the names of all folders by FolderState.ID.
func (mb *Mailbox) FolderNames() map[uint32]string {
	mb.mu.Lock()
	defer mb.mu.Unlock()
	names := make(map[uint32]string, len(mb.folders))
	for id, f := range mb.folders {
		names[id] = f.name
	}
	return names
}

// DeleteIfEmpty removes the folder and reports true, unless it is the inbox, has a subfolder, or has or is about to get a message.
func (f *Folder) DeleteIfEmpty(ctx context.Context) (isDeleted bool, err error) {
	mb := f.mb
	if err := mb.mayChange(ctx); err != nil {
		return false, err
	}
	err = mb.changeFolders(ctx, func() ([]log.Entry, []*recordEffect, error) {
		hasMail := f.messages > 0 || f.nextUID > f.uidNext
		if hasMail || f.removed || f.name == inbox {
			return nil, nil, nil
		}
		for name := range mb.names {
			if strings.HasPrefix(name, f.name+"/") {
				return nil, nil, nil
			}
		}
		f.removing = true
		isDeleted = true
		return []log.Entry{mb.folderEntry(folderRecord{Op: opDelete, Folder: f.id})}, []*recordEffect{{}}, nil
	})

	if isDeleted {
		mb.mu.Lock()
		f.removing = false
		mb.mu.Unlock()
	}
	return isDeleted && err == nil, err
}
