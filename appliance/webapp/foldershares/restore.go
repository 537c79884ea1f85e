package foldershares

import (
	"context"
	"errors"

	"posthouse/appliance/users/sharing"
	"posthouse/mailstore"
	"posthouse/mesh"
)

// ReattachFolderShares repairs a local user's folder shares after a restore. A share identifies its
// folder by UIDVALIDITY, and a folder that the restore recreated has a new one. names maps each old
// UIDVALIDITY to the folder's name in the backup. Shares whose folder still exists are left alone.
func (p *Service) ReattachFolderShares(ctx context.Context, user mesh.ID, names map[uint32]string) error {
	if !p.h.Offices.IsCandidate(p.h.Offices.Self()) && p.h.Company.WaitUntilCaughtUp(ctx) != nil { // see editFolders
		return errNoCandidate
	}
	owner, ok := p.state.User(user)
	if !ok {
		return nil
	}
	box, err := p.h.Store.Mail().Mailbox(owner.Mailbox)
	if err != nil {
		return err
	}
	restored := map[uint32]sharing.Folder{} // by old UIDVALIDITY
	for _, f := range sharing.FoldersOf(owner) {
		name, ok := names[f.UIDValidity]
		if _, _, err := f.Grant(false).Resolve(box); !ok || !errors.Is(err, mailstore.ErrNoFolder) {
			continue
		}
		folder, err := box.Folder(name)
		if errors.Is(err, mailstore.ErrNoFolder) { // a restore creates only folders that have messages
			if err = box.CreateFolder(ctx, name, ""); err == nil {
				folder, err = box.Folder(name)
			}
		}
		if err != nil {
			return err
		}
		status, err := folder.Status()
		if err != nil {
			return err
		}
		restored[f.UIDValidity] = sharing.Folder{UIDValidity: status.UIDValidity, Name: name}
	}
	if len(restored) == 0 {
		return nil
	}
	return p.editFolders(ctx, owner, func(all []sharing.Folder) ([]sharing.Folder, error) {
		for i, f := range all {
			if now, ok := restored[f.UIDValidity]; ok {
				all[i].UIDValidity, all[i].Name = now.UIDValidity, now.Name
			}
		}
		return all, nil
	})
}
