package accounts

import (
	"context"
	"fmt"
	"slices"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/users/references/binding"
	"posthouse/appliance/users/references/effects"
	"posthouse/mesh/domain"
)

// The questions before harm: each fails as its operation would.

func (acc *Accounts) deletingUser(ctx context.Context, address string) (apitypes.Confirmation, error) {
	u, err := acc.user(ctx, address)
	if err == nil {
		err = acc.mayDelete(u)
	}
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	q := apitypes.Confirmf("Mail to %s will be rejected, and the user will no longer be able to sign in. "+
		"The mailbox can be restored for 30 days.", u.Address).WithAction("Delete %s", u.Address).
		WithSuccess("%s was deleted. You can restore the user and the mailbox until %s.", u.Address,
			acc.h.Company.Now().AddDate(0, 0, 30).Format("2 January"))
	q.Lines = acc.refersTo(u)
	if n := len(credentials.AppPasswordsOf(u)); n > 0 {
		q.Lines = append(q.Lines, describeRevocation(n))
	}
	mayKnowOfHolds := api.IsAllowed(apitypes.ActorFromContext(ctx).Role, api.Holds)
	if mayKnowOfHolds && acc.d.IsHeld != nil && acc.d.IsHeld(u.Mailbox) {
		q = q.WithLine("The mailbox is on legal hold, so its contents stay in the archive at least until the hold ends.")
	}
	return q, acc.addDeparture(ctx, &q, u, true)
}

// addDeparture adds to a confirmation what points at a user who is offboarded or deleted, and offers
// to hand the user's responsibilities over.
func (acc *Accounts) addDeparture(ctx context.Context, q *apitypes.Confirmation, u *domain.User, isDeleted bool) error {
	list, err := acc.d.ListReferences(ctx, apitypes.ReferenceQuery{User: u.Address})
	lines, canHandOver := effects.DescribeDeparture(list, u, isDeleted)
	if q.Lines = append(q.Lines, lines...); canHandOver {
		q.HandoverFrom = u.Address
	}
	return err
}

// addRemoval adds to a confirmation what points at an address that is removed.
func (acc *Accounts) addRemoval(ctx context.Context, q *apitypes.Confirmation, address string, ownerStays bool) error {
	list, err := acc.d.ListReferences(ctx, apitypes.ReferenceQuery{Address: address})
	q.Lines = append(q.Lines, effects.DescribeRemoval(list, ownerStays)...)
	return err
}

// changingUser builds the confirmation for api.ChangeUser. A rename needs one only if settings use
// the old address, and a new password only if the user loses credentials or keeps something that an intruder could use.
func (acc *Accounts) changingUser(ctx context.Context, r apitypes.UserChange) (apitypes.Confirmation, error) {
	q, err := acc.settingHome(ctx, r)
	if err != nil || q.Text != "" {
		return q, err
	}
	if r.NewAddress == nil && r.Disabled == nil && r.Password == nil {
		return q, nil
	}
	u, err := acc.user(ctx, r.Address)
	if err == nil {
		err = acc.mayChange(u, &r)
	}
	isEnabling := r.Disabled != nil && !*r.Disabled
	if err == nil && r.Password != nil {
		q, err = acc.confirmReset(ctx, u)
	}
	if err == nil && q.Text == "" && isEnabling && !gone(u) {
		q = acc.confirmReopening(u)
	}
	switch {
	case err != nil || q.Text != "":
		return q, err
	case isEnabling && gone(u):
		return apitypes.Confirmf("%s has left the company. Enabling sign-in undoes the offboarding.", DisplayName(u)).
			WithAction("Undo offboarding"), nil
	case r.NewAddress == nil || acc.same(u.Address, *r.NewAddress):
		return q, nil
	}
	list, err := acc.d.ListReferences(ctx, apitypes.ReferenceQuery{Address: u.Address})
	if lines := effects.DescribeRename(list); lines != nil {
		q = apitypes.Confirmation{Lines: lines}.WithAction("Rename %s to %s", u.Address, *r.NewAddress).
			WithText("%s will be renamed to %s. The old address will continue to work.", u.Address, *r.NewAddress)
	}
	return q, err
}

// refersTo describes the groups and aliases that lose a user.
func (acc *Accounts) refersTo(u *domain.User) (lines []string) {
	if a, ok := acc.LinkedAdmin(u.ID); ok && acc.notLast(a) == nil {
		lines = append(lines, fmt.Sprintf("The administrator account %s will also be deleted and will not be restored with the mailbox.", a.Name))
	} else if ok {
		lines = append(lines, fmt.Sprintf("The administrator account %s will be kept because it is the only company administrator.", a.Name))
	}
	for _, g := range acc.state.Groups() {
		if !slices.Contains(g.Members, domain.Target{ID: u.ID}) {
			continue
		}
		left := "the group will be empty, and mail to it will be rejected"
		if n := len(acc.apiGroup(g).Members) - 1; n > 0 {
			left = apitypes.Pluralize(n, "member remains", "members remain")
		}
		lines = append(lines, fmt.Sprintf("The user will be removed from group %s; %s.", g.Address, left))
	}
	for _, a := range append(acc.state.AliasesOf(u.ID), u.Aliases...) {
		lines = append(lines, fmt.Sprintf("Alias %s will have no recipient, and mail to it will be rejected.", a))
	}
	return lines
}

// settingHome builds the confirmation for api.ChangeUser when a user of a revoked office gets a new home.
func (acc *Accounts) settingHome(ctx context.Context, r apitypes.UserChange) (apitypes.Confirmation, error) {
	if r.Home == nil {
		return apitypes.Confirmation{}, nil
	}
	u, err := acc.user(ctx, r.Address)
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	home, err := placement.ByName(acc.h.Company, *r.Home)
	if err == nil && acc.joinsHost(u, home.ID) {
		return apitypes.Confirmf("%s will get the automatic groups and access rules of the office %s.", u.Address, home.Name).
			WithAction("Change the office").
			WithSuccess("%s now has a mailbox at %s.", u.Address, home.Name), nil
	}
	if was, ok := acc.state.Node(u.Home); err != nil || home.ID == u.Home || ok && was.Member() { // the last is refused
		return apitypes.Confirmation{}, err
	}
	if uses, err := acc.usesReplica(ctx, u, home.ID); err != nil || uses {
		return apitypes.Confirmf("%s will be recovered from the replica at the office %s.", u.Address, home.Name).
			WithAction("Use the replica").
			WithSuccess("%s now has a mailbox at %s.", u.Address, home.Name), err
	}
	return apitypes.Confirmf("%s will get a new, empty mailbox at the office %s. The old mail can be restored from a "+
		"backup, or will be recovered if the office %s rejoins.", u.Address, home.Name, acc.state.NodeName(u.Home)).
		WithAction("Create empty mailbox").
		WithSuccess("%s now has a mailbox at %s.", u.Address, home.Name), nil
}

func (acc *Accounts) deletingRoom(_ context.Context, address string) (apitypes.Confirmation, error) {
	u, _, err := acc.room(address)
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	return apitypes.Confirmf("%s will no longer be bookable, and invitations to it will be rejected. "+
		"Existing bookings remain in users' calendars. You can undo this within 30 days.", u.Address).
		WithAction("Delete %s", u.Address).
		WithSuccess("%s was deleted.", u.Address), nil
}

func (acc *Accounts) deletingGroup(ctx context.Context, address string) (apitypes.Confirmation, error) {
	g := acc.groupByAddress(address)
	if g == nil {
		return apitypes.Confirmation{}, errUnknownGroup(address)
	}
	if err := acc.mayChangeGroup(g); err != nil {
		return apitypes.Confirmation{}, err
	}
	q := apitypes.Confirmf("Mail to the group %s (%s) will be rejected. This cannot be undone.", g.Address,
		apitypes.Pluralize(len(acc.apiGroup(g).Members), "member", "members")).
		WithAction("Delete %s", g.Address).
		WithSuccess("%s was deleted.", g.Address)
	return q, acc.addRemoval(ctx, &q, g.Address, false)
}

func (acc *Accounts) deletingAlias(ctx context.Context, address string) (apitypes.Confirmation, error) {
	_, ownerStays := acc.further(address)
	if !ownerStays {
		a, err := acc.alias(address)
		if err != nil {
			return apitypes.Confirmation{}, err
		}
		ownerStays = len(a.Targets) == 1 && binding.PrimaryAddress(acc.state, a.Targets[0].ID) != ""
	}
	q := apitypes.Confirmf("Mail to %s will be rejected. This cannot be undone.", address).
		WithAction("Delete %s", address).
		WithSuccess("%s was deleted.", address)
	return q, acc.addRemoval(ctx, &q, address, ownerStays)
}

func (acc *Accounts) deletingDevice(_ context.Context, name string) (apitypes.Confirmation, error) {
	r := acc.device(name)
	if r == nil {
		return apitypes.Confirmation{}, apitypes.Errorf(apitypes.NotFound, "device.unknown", "Device %s does not exist.", name)
	}
	return apitypes.Confirmf("Device %s (%s) will no longer be able to send mail.", r.Name, r.CIDR).
		WithAction("Delete %s", r.Name).
		WithSuccess("%s was deleted.", r.Name), nil
}

func (acc *Accounts) deletingAdministrator(_ context.Context, name string) (apitypes.Confirmation, error) {
	if err := acc.h.Company.CheckCanAdminister(); err != nil {
		return apitypes.Confirmation{}, err
	}
	a, err := acc.administrator(name)
	if err == nil {
		err = acc.notLast(a)
	}
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	return apitypes.Confirmf("%s will be signed out immediately and will no longer be able to sign in. %s.", a.Name,
		apitypes.Pluralize(len(acc.state.Admins())-1, "administrator remains", "administrators remain")).
		WithAction("Delete administrator %s", a.Name).
		WithSuccess("%s is no longer an administrator.", a.Name), nil
}
