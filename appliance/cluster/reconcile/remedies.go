package reconcile

import (
	"context"
	"slices"

	"posthouse/appliance/security/credentials"
	"posthouse/appliance/users/sharing"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// A remedy withdraws a grant. The zero value leaves that to an administrator.
type remedy struct {
	blocksHolder bool
	withdraw     func(context.Context) error
}

// block disables a user, and applies a change. It also removes the password and the app passwords, which an intruder may have
// set since the restore, so that enabling the user revives nothing.
func (p *Reconciler) block(u *domain.User, change credentials.Change) remedy {
	change.RevokeAllAppPasswords = true
	return remedy{blocksHolder: true, withdraw: func(ctx context.Context) error {
		if _, err := p.h.Company.Propose(ctx, &domain.UpdateUser{User: u.ID, Disabled: new(true)}); err != nil {
			return err
		}
		if err := p.edit(u, change).withdraw(ctx); err != nil {
			return err
		}
		return p.propose(&domain.SetPassword{User: u.ID}).withdraw(ctx)
	}}
}

func (p *Reconciler) edit(u *domain.User, change credentials.Change) remedy {
	return remedy{withdraw: func(ctx context.Context) error {
		return p.d.EditCredentials(ctx, credentials.Account{ID: u.ID}, change)
	}}
}

func (p *Reconciler) propose(b domain.Body) remedy {
	return remedy{withdraw: func(ctx context.Context) error {
		_, err := p.h.Company.Propose(ctx, b)
		return err
	}}
}

// update proposes what fill derives from the user's current record.
func (p *Reconciler) update(u *domain.User, fill func(current *domain.User, c *domain.UpdateUser) error) remedy {
	return remedy{withdraw: func(ctx context.Context) error {
		_, err := p.h.Company.Update(ctx, func() (domain.Body, error) {
			current, exists := p.state.User(u.ID)
			if !exists {
				return nil, nil
			}
			c := &domain.UpdateUser{User: u.ID, Attributes: map[string]string{}}
			return c, fill(current, c)
		})
		return err
	}}
}

// unshare ends the access of a user or a group to a folder or, if folder is empty, to a shared mailbox.
func (p *Reconciler) unshare(owner *domain.User, folder string, holder mesh.ID) remedy {
	return p.update(owner, func(current *domain.User, c *domain.UpdateUser) (err error) {
		if box, isShared := sharing.MailboxOf(current); isShared && folder == "" {
			box.Members = without(box.Members, holder)
			box.Readers = without(box.Readers, holder)
			c.Attributes = box.Attributes()
			return nil
		}
		folders := sharing.FoldersOf(current)
		for i := range folders {
			if f := &folders[i]; f.Name == folder {
				f.Members = without(f.Members, holder)
				f.Readers = without(f.Readers, holder)
			}
		}
		c.Attributes[sharing.FoldersAttribute.Name], err = sharing.FormatFolders(folders)
		return err
	})
}

func without(ids []mesh.ID, id mesh.ID) []mesh.ID {
	return slices.DeleteFunc(ids, func(x mesh.ID) bool { return x == id })
}
