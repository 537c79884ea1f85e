package userdata

import (
	"context"
	"errors"
	"slices"

	"posthouse/appliance/users/sharing"
	"posthouse/mailstore"
	"posthouse/mesh"
)

// ReattachFolderShares repairs a local user's folder shares after a restore. A share identifies its
// folder by UIDVALIDITY, and a folder that the restore recreated has a new one. names maps each old
// UIDVALIDITY to the folder's name in the backup. Shares whose folder still exists are left alone.
func (p *Service) ReattachFolderShares(ctx context.Context, user mesh.ID, names map[uint32]string) error {
	p.sharing.Lock()
	defer p.sharing.Unlock()
	if !p.Offices.IsCandidate(p.Offices.Self()) && p.Company.WaitUntilCaughtUp(ctx) != nil { // see ShareFolder
		return noLeader
	}
	owner, ok := p.state.User(user)
	if !ok {
		return nil
	}
	box, err := p.Store.Mail().Mailbox(owner.Mailbox)
	if err != nil {
		return err
	}
	all, isChanged := slices.Clone(sharing.FoldersOf(owner)), false
	for i, f := range all {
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
		all[i].UIDValidity, all[i].Name, isChanged = status.UIDValidity, name, true
	}
	if !isChanged {
		return nil
	}
	text, err := sharing.FormatFolders(all)
	if err != nil {
		return err
	}
	return p.noteFolders(ctx, owner, text)
}
