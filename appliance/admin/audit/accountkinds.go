package audit

import (
	"fmt"
	"slices"
	"strings"

	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/sharing"
	"posthouse/mesh/domain"
)

// nameAccountKind replaces the word "user" in a text such as "Created user news@company.com at hq" with the kind of the account.
// The domain state stores rooms, mailing lists and shared mailboxes as users, and its texts cannot change.
func nameAccountKind(state *domain.Machine, e domain.Entry, text string) string {
	verb, rest, ok := strings.Cut(text, " user ")
	if !ok || e.Kind != domain.KindCreateUser && e.Kind != domain.KindDeleteUser && e.Kind != domain.KindRestoreUser {
		return text
	}
	address, office, _ := strings.Cut(rest, " at ")
	candidates := state.DeletedUsers(e.At)
	if u, ok := state.Login(address); ok {
		candidates = slices.Insert(candidates, 0, u)
	}
	// If the command is described late, the address may belong to another account by now.
	i := slices.IndexFunc(candidates, func(u *domain.User) bool {
		return u.Address == address && u.Created <= e.At && (u.Deleted == 0 || u.Deleted >= e.At) &&
			(e.Kind != domain.KindDeleteUser || u.Deleted != 0)
	})
	if i < 0 || kindOf(candidates[i]) == "user" {
		return text
	}
	account := kindOf(candidates[i]) + " " + address
	if e.Kind == domain.KindCreateUser {
		return fmt.Sprintf("Created %s at the office %s", account, office)
	}
	return verb + " " + account
}

func kindOf(u *domain.User) string {
	room, isRoom := accounts.RoomOf(u)
	_, isShared := sharing.MailboxOf(u)
	switch {
	case isRoom && room.Type == "RESOURCE":
		return "equipment"
	case isRoom:
		return "room"
	case accounts.IsList(u):
		return "mailing list"
	case isShared && sharing.OffboardedAttribute.Of(u) == "":
		return "shared mailbox"
	}
	return "user"
}
