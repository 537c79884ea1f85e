package foldershares

import (
	"context"
	"fmt"
	"slices"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/sharing"
	"posthouse/mailstore"
)

// shareFolderAsAdmin handles api.ShareFolder at the owner's home, and notifies the owner of new access.
func (p *Service) shareFolderAsAdmin(ctx context.Context, r apitypes.FolderShare) (apitypes.SharedFolder, error) {
	isGranted := r.Access != apitypes.AccessNone && !p.isFolderShared(ctx, r)
	folder, err := p.ShareFolder(ctx, r)
	if err == nil && isGranted {
		p.d.Accounts.NotifyOfAccess(ctx, r.Owner, "One of your folders was shared",
			fmt.Sprintf("Your folder “%s” is now shared with %s.", r.Folder, r.With))
	}
	return folder, err
}

// isFolderShared reports whether a share with at least the requested access is known to exist.
func (p *Service) isFolderShared(ctx context.Context, r apitypes.FolderShare) bool {
	owner, err := p.d.Owners.FindUser(r.Owner)
	if err != nil {
		return false
	}
	with, err := p.findGrantee(owner, r.With)
	if err != nil {
		return false
	}
	grant, err := p.folder(ctx, owner, r.Folder)
	return err == nil && slices.ContainsFunc(sharing.FoldersOf(owner), func(f sharing.Folder) bool {
		return mailstore.SameFolder(f.UIDValidity, grant.Folder) &&
			(slices.Contains(f.Members, with) || r.Access == apitypes.AccessRead && slices.Contains(f.Readers, with))
	})
}
