// Package sharing implements shared mailboxes, such as info@, and shared folders, which several
// users access with their own credentials. It determines each user's permissions and connects to
// mailboxes hosted at other offices, for the IMAP server and the webmail. Administrators create
// shared mailboxes through package accounts.
//
// Like a room, a shared mailbox is a user without a password. Routing, quotas, moves, archiving and
// backup treat it like any other mailbox. It is marked by user attributes.
package sharing

import (
	"encoding/binary"
	"slices"
	"strings"

	"posthouse/appliance/core/setting"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// everyone is the text of readersAttribute if all users can read the mailbox.
const everyone = "*"

var (
	// markAttribute is "yes" for a shared mailbox.
	markAttribute = setting.Attribute{Name: "shared", Merge: setting.Carry,
		Label: setting.Label{Name: "mailbox members", IsSecondary: true, Sentences: map[string]string{"set": "%s is now a shared mailbox"}}}
	// membersAttribute lists the IDs of the users and groups that are a shared mailbox's members.
	membersAttribute = setting.Attribute{Name: "shared.members", Merge: setting.Carry,
		Label: setting.Label{Name: "mailbox members", IsSecondary: true, Show: showMembers}}
	// readersAttribute lists the IDs of the users and groups that can only read a shared mailbox, or is "*" for everyone.
	readersAttribute = setting.Attribute{Name: "shared.readers", Merge: setting.Carry,
		Label: setting.Label{Name: "read-only members", IsSecondary: true, Show: showMembers}}
	// OffboardedAttribute marks a user as offboarded. It holds the time of the offboarding and the account's earlier settings, as JSON.
	OffboardedAttribute = setting.Attribute{Name: "left", Merge: setting.Carry,
		Label: setting.Label{Name: "offboarding choices", IsSecondary: true, Sentences: map[string]string{
			"set": "%s has left the company", "none": "%s has returned to the company"}}}
)

// Declared lists what the package stores in the domain state.
var Declared = setting.Declare(markAttribute, membersAttribute, readersAttribute, OffboardedAttribute, FoldersAttribute,
	OnBehalfAttribute, IsOnBehalfOff)

func showMembers(text string) string {
	return strings.NewReplacer(",", ", ", everyone, "everyone").Replace(text)
}

// MaxMembers is the maximum number of members of a shared mailbox, and also the maximum number of
// readers. The limit exists because an attribute holds at most 4 KiB. A group counts as one entry
// regardless of its size.
const MaxMembers = 120

// Mailbox lists the users and groups that have access to a shared mailbox.
type Mailbox struct {
	Members         []mesh.ID // users and groups who can read, write and send as the mailbox
	Readers         []mesh.ID // users and groups with read-only access
	EveryoneCanRead bool      // all users have read access
}

// MailboxOf returns the sharing settings of u. It returns false if u is not a shared mailbox.
func MailboxOf(u *domain.User) (m Mailbox, ok bool) {
	if markAttribute.Of(u) == "" {
		return m, false
	}
	m.Members = idsOf(membersAttribute.Of(u))
	m.EveryoneCanRead = readersAttribute.Of(u) == everyone
	m.Readers = idsOf(readersAttribute.Of(u))
	return m, true
}

func idsOf(text string) (ids []mesh.ID) {
	for x := range strings.SplitSeq(text, ",") {
		if id, err := mesh.ParseID(x); err == nil {
			ids = append(ids, id)
		}
	}
	return ids
}

// Attributes returns the user attributes that mark an account as a shared mailbox and store m's
// members and readers.
func (m Mailbox) Attributes() map[string]string {
	a := map[string]string{markAttribute.Name: "yes", membersAttribute.Name: FormatIDs(m.Members), readersAttribute.Name: FormatIDs(m.Readers)}
	if m.EveryoneCanRead {
		a[readersAttribute.Name] = everyone
	}
	return a
}

// UnsharedAttributes returns the attribute changes that turn a shared mailbox back into a personal
// one.
func UnsharedAttributes() map[string]string {
	return map[string]string{markAttribute.Name: "", membersAttribute.Name: "", readersAttribute.Name: ""}
}

// A Permission is a user's level of access to a mailbox.
type Permission int

// The levels of access to a mailbox, in ascending order.
const (
	// NoAccess means that the user cannot open the mailbox as a whole.
	NoAccess Permission = iota
	// ReadOnly allows reading mail but not changing it.
	ReadOnly
	// ReadWrite allows reading and changing mail, and also sending from the mailbox's address; see
	// CanSendAs.
	ReadWrite
)

// PermissionOf returns a user's level of access to a mailbox. Users have full access to their own
// mailbox, and disabled users have no access to any mailbox.
func PermissionOf(state *domain.Machine, user, box *domain.User) Permission {
	m, ok := MailboxOf(box)
	switch {
	case user.Disabled: // only the user matters; the mailbox itself may be disabled
		return NoAccess
	case user.ID == box.ID:
		return ReadWrite
	case !ok:
		return NoAccess
	case includesUser(state, m.Members, user.ID):
		return ReadWrite
	case m.EveryoneCanRead, includesUser(state, m.Readers, user.ID):
		return ReadOnly
	}
	return NoAccess
}

// includesUser reports whether ids contains the user or one of the user's groups.
func includesUser(state *domain.Machine, ids []mesh.ID, userID mesh.ID) bool {
	is := func(r domain.Recipient) bool { return r.User == userID }
	return slices.Contains(ids, userID) ||
		slices.ContainsFunc(ids, func(id mesh.ID) bool { return slices.ContainsFunc(groupRecipients(state, id), is) })
}

// ExpandUsers returns the user with the given ID, or the members of the group with that ID.
func ExpandUsers(state *domain.Machine, id mesh.ID) (all []*domain.User) {
	if u, ok := state.User(id); ok {
		return []*domain.User{u}
	}
	for _, r := range groupRecipients(state, id) {
		if u, ok := state.User(r.User); ok {
			all = append(all, u)
		}
	}
	return all
}

// groupRecipients returns the members of a group and its subgroups, or nil if id is not a group.
func groupRecipients(state *domain.Machine, id mesh.ID) []domain.Recipient {
	g, ok := state.Group(id)
	if !ok {
		return nil
	}
	a, err := mesh.ParseAddress(g.Address)
	if err != nil {
		return nil
	}
	return state.Resolve(a).Recipients
}

// An AccessibleMailbox is a shared mailbox, or a colleague's mailbox with shared folders, as seen
// by one user.
type AccessibleMailbox struct {
	*domain.User
	// Name is the mailbox's short name, which is unique among the mailboxes that the user can access.
	Name string
	// Permission is the user's access to the whole mailbox. It is NoAccess if only some folders are
	// shared; see GrantsOf.
	Permission Permission
}

// Number returns the number that identifies the mailbox in message IDs when several mailboxes are
// shown together.
func (b AccessibleMailbox) Number() uint32 { return binary.BigEndian.Uint32(b.Mailbox[:4]) | 1 }

// AccessibleMailboxes returns the shared mailboxes that a user can access and the mailboxes of
// colleagues who share folders with the user, sorted by name.
func AccessibleMailboxes(state *domain.Machine, userID mesh.ID) (all []AccessibleMailbox) {
	u, ok := state.User(userID)
	if !ok {
		return nil
	}
	names := map[string]int{}
	for _, x := range state.Users() {
		if x.ID == userID || markAttribute.Of(x) == "" && FoldersAttribute.Of(x) == "" {
			continue
		}
		if r := PermissionOf(state, u, x); r != NoAccess || len(GrantsOf(state, u, x)) > 0 {
			name, _, _ := strings.Cut(strings.ToLower(x.Address), "@")
			names[name]++
			all = append(all, AccessibleMailbox{x, name, r})
		}
	}
	for i := range all {
		if names[all[i].Name] > 1 {
			all[i].Name = strings.ToLower(all[i].Address)
		}
		all[i].Name = strings.Map(func(r rune) rune {
			if strings.ContainsRune("/*%", r) { // special in folder names
				return '-'
			}
			return r
		}, all[i].Name)
	}
	slices.SortFunc(all, func(a, b AccessibleMailbox) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// A Participant is a user with access to a shared mailbox.
type Participant struct {
	*domain.User
	// Permission is the user's level of access to the shared mailbox.
	Permission Permission
}

// Participants returns the users with access to a shared mailbox, with groups expanded, sorted by
// address.
func Participants(state *domain.Machine, box *domain.User) (all []Participant) {
	m, _ := MailboxOf(box)
	permissions := map[mesh.ID]Permission{}
	for _, x := range []struct {
		ids []mesh.ID
		is  Permission
	}{{m.Readers, ReadOnly}, {m.Members, ReadWrite}} {
		for _, id := range x.ids {
			permissions[id] = x.is
			for _, r := range groupRecipients(state, id) {
				permissions[r.User] = x.is
			}
		}
	}
	for _, u := range state.Users() {
		is := permissions[u.ID]
		if _, box := MailboxOf(u); m.EveryoneCanRead && is == NoAccess && !box {
			is = ReadOnly
		}
		if u.ID != box.ID && !u.Disabled && is != NoAccess {
			all = append(all, Participant{u, is})
		}
	}
	return all
}
