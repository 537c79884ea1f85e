package foldershares

import (
	"context"
	"slices"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/sharing"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// UnshareDiscarded revokes a colleague's access to a local user's folders that are in Trash or Junk. SharedFolders omits such
// shares, but they take effect again when the folder is moved back.
func (p *Service) UnshareDiscarded(ctx context.Context, owner *domain.User, with mesh.ID) error {
	box, err := p.h.Store.Mail().Mailbox(owner.Mailbox)
	if err != nil {
		return err
	}

	for _, f := range sharing.FoldersOf(owner) {
		status, isDiscarded, _ := f.Grant(false).Resolve(box)
		if !isDiscarded || !slices.Contains(slices.Concat(f.Members, f.Readers), with) {
			continue
		}

		address := p.d.Accounts.TargetAddress(domain.Target{ID: with})
		change := apitypes.FolderShare{Owner: owner.Address, Folder: status.Name, With: address, Access: apitypes.AccessNone}
		if _, err := p.ShareFolder(ctx, change); err != nil {
			return err
		}
	}
	return nil
}
