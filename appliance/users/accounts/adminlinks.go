package accounts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// An administrator may be linked to a user. The user signs in with the mailbox password and opens the admin console with the
// administrator's password; the first alone grants no rights. So the link is not secret, and only a caller who may change the
// company can create one.

// AdministratorAttribute links a user to an administrator account. It holds "1 ID VERSION", where 1 is the format and ID identifies
// the account. VERSION is the Admin.CredVersion of a temporary password, or 0 if none was assigned. A temporary password is one that
// another administrator assigned; it must be changed before use.
var AdministratorAttribute = setting.Attribute{Name: "administrator",
	Label: setting.Label{Name: "administrator account", IsSecondary: true, Sentences: map[string]string{
		"set": "%s is now an administrator", "none": "%s is no longer an administrator"}}}

// LinkedAdminID returns the ID of the administrator account linked to u, or zero if there is none.
// If another administrator gave that account a temporary password, tempPasswordVersion is that
// password's Admin.CredVersion; otherwise it is 0.
func LinkedAdminID(u *domain.User) (account mesh.ID, tempPasswordVersion uint64) {
	var version int
	var id string
	if n, _ := fmt.Sscanf(AdministratorAttribute.Of(u), "%d %s %d", &version, &id, &tempPasswordVersion); n != 3 || version != 1 {
		return mesh.ID{}, 0
	}
	account, err := mesh.ParseID(id)
	if err != nil {
		return mesh.ID{}, 0
	}
	return account, tempPasswordVersion
}

// AdminLinkAttributes returns the user attributes that link a user to an administrator account. The
// tempPasswordVersion argument is the Admin.CredVersion of the account's temporary password, or 0 if
// it has none.
func AdminLinkAttributes(account mesh.ID, tempPasswordVersion uint64) map[string]string {
	return map[string]string{AdministratorAttribute.Name: fmt.Sprintf("1 %s %d", account, tempPasswordVersion)}
}

var linkedUsers = domain.Select(func(u *domain.User) bool { return AdministratorAttribute.Of(u) != "" })

// LinkedUser returns the user linked to an administrator account, or nil.
func (acc *Accounts) LinkedUser(account mesh.ID) *domain.User {
	for _, u := range acc.state.Selected(linkedUsers) {
		if id, _ := LinkedAdminID(u); id == account {
			return u
		}
	}
	return nil
}

// LinkedAdmin returns the administrator account linked to a user.
func (acc *Accounts) LinkedAdmin(userID mesh.ID) (*domain.Admin, bool) {
	u, ok := acc.state.User(userID)
	if !ok {
		return nil, false
	}
	id, _ := LinkedAdminID(u)
	for _, a := range acc.state.Admins() {
		if a.ID == id {
			return a, true
		}
	}
	return nil, false
}

// toAdminister returns the user whom a change links to the account. A new account without a name gets the mailbox's.
func (acc *Accounts) toAdminister(r *apitypes.AdministratorChange, account mesh.ID) (*domain.User, error) {
	if r.User == nil || *r.User == "" {
		return nil, nil
	}
	named, err := acc.whom([]string{*r.User})
	if err != nil {
		return nil, err
	}
	u, ok := acc.state.Login(named[0])
	switch {
	case !ok || !IsPerson(u):
		return nil, apitypes.Errorf(apitypes.NotFound, "admin.person", "%s is not a user in this company.", named[0])
	case u.Disabled:
		return nil, apitypes.Errorf(apitypes.Conflict, "admin.person", "%s is disabled. Enable the user first.", u.Address)
	}
	if a, ok := acc.LinkedAdmin(u.ID); ok && a.ID != account {
		return nil, apitypes.Errorf(apitypes.Conflict, "admin.person", "%s is already an administrator under the name %s.",
			DisplayName(u), a.Name)
	}
	if r.Name == "" {
		name, _, _ := strings.Cut(u.Address, "@")
		r.Name = name
		for i := 2; ; i++ {
			if _, taken := acc.state.Admin(r.Name); !taken {
				break
			}
			r.Name = fmt.Sprintf("%s-%d", name, i)
		}
	}
	return u, nil
}

// link links an administrator account to a user. If first is true, the account's password must be changed first.
func (acc *Accounts) link(ctx context.Context, u *domain.User, account mesh.ID, first bool) error {
	version := uint64(0)
	if first {
		for _, a := range acc.state.Admins() {
			if a.ID == account {
				version = a.CredVersion
			}
		}
	}
	_, err := acc.h.Company.Propose(ctx, &domain.UpdateUser{User: u.ID, Attributes: AdminLinkAttributes(account, version)})
	return err
}

// changePerson links an administrator account to another user, or to none if that is nil.
func (acc *Accounts) changePerson(ctx context.Context, a *domain.Admin, to *domain.User) error {
	was := acc.LinkedUser(a.ID)
	if was != nil && to != nil && was.ID == to.ID {
		return nil
	}
	if was != nil {
		none := map[string]string{AdministratorAttribute.Name: ""}
		if _, err := acc.h.Company.Propose(ctx, &domain.UpdateUser{User: was.ID, Attributes: none}); err != nil {
			return err
		}
	}
	if to == nil {
		return nil
	}
	return acc.link(ctx, to, a.ID, false)
}

// AdminCredentialID returns a string that identifies an administrator account and its current
// password version, in the form that apitypes.Actor stores.
func AdminCredentialID(a *domain.Admin) string { return fmt.Sprintf("%s/%d", a.ID, a.CredVersion) }

// SessionActor returns the identity with which an administrator's session calls the API. It becomes
// invalid if the account is deleted or its password or role changes. It also becomes invalid if the
// linked user is disabled, unless the account is the only company administrator.
func (acc *Accounts) SessionActor(a *domain.Admin) apitypes.Actor {
	actor := acc.Actor(a)
	actor.Account = AdminCredentialID(a)
	var person mesh.ID
	if u := acc.LinkedUser(a.ID); u != nil {
		person = u.ID
		if _, first := LinkedAdminID(u); first == a.CredVersion {
			actor.PasswordChangeReason = apitypes.PasswordAssigned
		}
	}
	actor.Valid = func() bool {
		now, ok := acc.state.Admin(a.Name)
		if !ok || AdminCredentialID(now) != actor.Account {
			return false
		}
		may := acc.Actor(now)
		return may.Role == actor.Role && may.Office == actor.Office && acc.IsEmployed(now, person)
	}
	return actor
}

// IsEmployed reports whether the user linked to an account may sign in. The last company administrator always may, because no one
// else could restore that access.
func (acc *Accounts) IsEmployed(a *domain.Admin, person mesh.ID) bool {
	u, ok := acc.state.User(person)
	return person.IsZero() || ok && !u.Disabled || acc.notLast(a) != nil
}

// remove deletes a user and the linked administrator account.
func (acc *Accounts) remove(ctx context.Context, u *domain.User) error {
	if err := acc.prepareDeletion(ctx, u); err != nil {
		return err
	}
	a, ok := acc.LinkedAdmin(u.ID)
	if _, err := acc.h.Company.Propose(ctx, &domain.DeleteUser{User: u.ID}); err != nil || !ok || acc.notLast(a) != nil {
		return err
	}
	if err := acc.DeleteAdministrator(ctx, a.Name); err != nil {
		return fmt.Errorf("%s was deleted, but administrator %s could not be deleted: %w", u.Address, a.Name, err)
	}
	return nil
}

// ChangeOwnPassword changes the calling administrator's password. It handles the
// api.ChangeOwnPassword operation.
func (acc *Accounts) ChangeOwnPassword(ctx context.Context, r apitypes.OwnPasswordChange) error {
	who := apitypes.ActorFromContext(ctx)
	a, ok := acc.state.Admin(who.Name)
	if !ok || who.Account == "" {
		return &apitypes.Error{Kind: apitypes.Usage, Code: "admin.own",
			Text:     "You must be signed in as an administrator to change your own password.",
			NextStep: "To set another administrator's password: posthouse admin passwd NAME"}
	}
	if _, err := acc.d.AuthenticateAdmin(ctx, a.Name, r.Old, netip.Addr{}); err != nil {
		if e, wrong := errors.AsType[*apitypes.Error](err); wrong && e.Code == "login" {
			return apitypes.Errorf(apitypes.Usage, "admin.old", "The current password is incorrect.")
		}
		return err
	}
	if r.New == r.Old {
		return apitypes.Errorf(apitypes.Usage, "admin.new", "The new password must be different from your current password.")
	}
	if u := acc.LinkedUser(a.ID); u != nil {
		if same, err := acc.d.IsMailboxPassword(ctx, u, r.New); err != nil || same {
			return cmp.Or(err, error(apitypes.Errorf(apitypes.Usage, "admin.same",
				"This is your mailbox password, which mail clients store. Choose a different password.")))
		}
	}
	return acc.setPassword(ctx, a, r.New)
}
