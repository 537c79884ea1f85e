package accounts

import (
	"cmp"
	"context"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// ListAttribute marks an account as a mailing list and holds its List-Id (RFC 2919). A list is also a shared mailbox, whose readers
// are the moderators; see package mailinglists.
var ListAttribute = setting.Attribute{Name: "mailinglist", Merge: setting.Carry,
	Label: setting.Label{Name: "mailing list ID", IsSecondary: true, Sentences: map[string]string{"set": "%s is now a mailing list"}}}

// IsList reports whether u is a mailing list.
func IsList(u *domain.User) bool { return ListAttribute.Of(u) != "" }

// maxListLocalBytes leaves room in a list's local part for its longest subaddress: a prefix and a member's secret.
const maxListLocalBytes = mesh.MaxLocalLen - len("+b-") - 16

// ParseListAddress parses an address, and returns an error if a mailing list cannot have it.
func ParseListAddress(address string) (mesh.Address, error) {
	a, err := mesh.ParseAddress(address)
	if err != nil || !a.IsASCII() || len(a.Local) > maxListLocalBytes || strings.ContainsAny(a.Local, `+"`) {
		return a, apitypes.Errorf(apitypes.Usage, "list.address",
			"A mailing list needs an address such as news@company.com, without accents or a plus sign, and with at most %d characters before the @.",
			maxListLocalBytes)
	}
	return a, nil
}

// RefuseList returns an error saying that u is a mailing list; it never returns nil. Operations that
// apply only to users or shared mailboxes use it to refuse a list.
func RefuseList(u *domain.User) error {
	return apitypes.Errorf(apitypes.Usage, "user.list", "%s is a mailing list, so this action does not apply to it.", u.Address).
		WithNext("To see its settings: posthouse mailing-list show %s", u.Address)
}

// MergeColleagues applies the changes between base and edited, which name users and groups, to current. With a nil base,
// edited replaces current. It refuses rooms, shared mailboxes and external addresses.
func (acc *Accounts) MergeColleagues(base, edited []string, current []mesh.ID) ([]mesh.ID, error) {
	return acc.insiders(acc.mergeMembers(base, edited, acc.addresses(current)))
}

// ResolveNames replaces each name of a user or group with its address, and returns addresses as they are.
func (acc *Accounts) ResolveNames(names []string) ([]string, error) { return acc.whom(names) }

// CheckNewMailbox returns an error if the caller in ctx may not create a mailbox with this address
// at the given office.
func (acc *Accounts) CheckNewMailbox(ctx context.Context, address string, home mesh.NodeID) error {
	return cmp.Or(acc.CheckOfficeAccess(ctx, home), acc.mayTake(ctx, address))
}
