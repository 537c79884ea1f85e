package sharing

import (
	"context"
	"errors"
	"fmt"

	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore"
	"posthouse/mailstore/imapd"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// ACL implements imapd.Sharing, through which mail clients share folders with IMAP ACL commands. It
// uses the same functions as the webmail.
type ACL struct {
	// State is the company's replicated configuration (users, groups, domains, offices).
	State *domain.Machine
	// Resolve finds the user or group that has an address. The result's ID is zero if there is none.
	Resolve func(address string) domain.Target
	// CanReceive reports whether folders can be shared with a user.
	CanReceive func(*domain.User) bool
	// SharedFolders lists the folders that the user with the address owner has shared.
	SharedFolders func(ctx context.Context, owner string) ([]apitypes.SharedFolder, error)
	// ShareFolder grants, changes or revokes access to a folder.
	ShareFolder func(context.Context, apitypes.FolderShare) (apitypes.SharedFolder, error)
}

// Identify implements imapd.Sharing: it finds the user or group that name refers to. The user
// argument is the ID of the signed-in user.
func (a ACL) Identify(user, name string) imapd.Identity {
	id := a.Resolve(name).ID
	if u, ok := a.State.User(id); ok {
		return imapd.Identity{Address: u.Address, IsOwner: u.ID.String() == user, CanReceive: a.CanReceive(u)}
	}
	if g, ok := a.State.Group(id); ok {
		return imapd.Identity{Address: g.Address, CanReceive: true}
	}
	return imapd.Identity{}
}

// Shares implements imapd.Sharing: it lists who has access to which folders of a user hosted at this office.
func (a ACL) Shares(ctx context.Context, user string) (all []imapd.Share, err error) {
	owner, err := a.address(user)
	if err != nil {
		return nil, err
	}
	folders, err := a.SharedFolders(ctx, owner)
	for _, f := range folders {
		for _, with := range f.Writers {
			all = append(all, imapd.Share{Folder: f.Folder, With: with, Level: imapd.CanEdit})
		}
		for _, with := range f.Readers {
			all = append(all, imapd.Share{Folder: f.Folder, With: with, Level: imapd.CanView})
		}
	}
	return all, refusalOf(err)
}

// Share implements imapd.Sharing: it grants, changes or revokes access to a folder of a user hosted
// at this office.
func (a ACL) Share(ctx context.Context, user string, s imapd.Share) (warning string, err error) {
	owner, err := a.address(user)
	if err != nil {
		return "", err
	}
	levels := [...]string{imapd.NoAccess: apitypes.AccessNone, imapd.CanView: apitypes.AccessRead, imapd.CanEdit: apitypes.AccessWrite}
	_, err = a.ShareFolder(ctx, apitypes.FolderShare{Owner: owner, Folder: s.Folder, With: s.With, Access: levels[s.Level]})
	if e, ok := errors.AsType[*apitypes.Error](err); ok && s.Level == imapd.NoAccess && e.Code == "folder.with" {
		return "", nil // there was no such share
	}
	return "", refusalOf(err)
}

func (a ACL) address(user string) (string, error) {
	id, err := mesh.ParseID(user)
	u, ok := a.State.User(id)
	if err != nil || !ok {
		return "", mailstore.ErrNoMailbox
	}
	return u.Address, nil
}

// refusalOf converts an error whose text is meant for users.
func refusalOf(err error) error {
	e, ok := errors.AsType[*apitypes.Error](err)
	if !ok || e.Kind == apitypes.Internal {
		return err
	}
	r := &imapd.SharingError{Text: e.Text, IsTemporary: e.Kind == apitypes.Unavailable, IsLimit: e.Code == "folder.full"}
	if r.IsLimit {
		r.Text = fmt.Sprintf("%s The limit is %d bytes of folder names and recipients. %s", e.Text, MaxAttributeBytes, e.NextStep)
	}
	return r
}
