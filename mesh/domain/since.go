package domain

import (
	"strings"

	"posthouse/mesh"
)

// UserSince is a user who was created, deleted or disabled after an index.
type UserSince struct {
	User *User // the current record; unless IsOnlyDisabled is set, Deleted tells which happened
	// IsOnlyDisabled means that the user existed before, and can no longer sign in.
	IsOnlyDisabled bool
	// Commands holds the IDs of the later journal entries that concern only this user.
	Commands []mesh.ID
}

// userKinds are the commands that concern a single user. Their journal text has the address as a separate word.
var userKinds = map[Kind]bool{
	KindCreateUser: true, KindUpdateUser: true, KindDeleteUser: true, KindRestoreUser: true, KindSetPassword: true, KindSetHome: true,
}

// UsersSince returns the users created, deleted or disabled after index, as far back as the journal reaches, sorted by address.
func (m *Machine) UsersSince(index uint64) (out []UserSince) {
	entries, _ := m.CommandsSince(index)
	made, deleted, about := map[Time]bool{}, map[Time]bool{}, map[string][]mesh.ID{}
	disabled := map[string]bool{}
	for _, e := range entries {
		if e.Res.Code != OK || !userKinds[e.Kind] {
			continue
		}
		switch e.Kind {
		case KindCreateUser:
			made[e.At] = true
		case KindDeleteUser:
			deleted[max(e.At, 1)] = true
		}
		if address := e.DisabledUser(); address != "" {
			disabled[address] = true
		}
		for _, word := range strings.Fields(e.Text) {
			if strings.Contains(word, "@") {
				about[word] = append(about[word], e.ID)
			}
		}
	}
	for _, u := range m.allUsers() {
		p := UserSince{User: u}
		wasDisabled := false
		for _, a := range append([]string{u.Address}, u.Aliases...) {
			p.Commands = append(p.Commands, about[a]...)
			wasDisabled = wasDisabled || disabled[a]
		}
		switch {
		case u.Deleted == 0 && made[u.Created], u.Deleted != 0 && deleted[u.Deleted]:
			out = append(out, p)
		case u.Deleted == 0 && u.Disabled && wasDisabled:
			p.IsOnlyDisabled = true
			out = append(out, p)
		}
	}
	return out
}

// Free reports whether an address is local and unassigned.
func (m *Machine) Free(address string) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	_, taken := m.s.names[m.s.canonical(address)]
	return m.s.local(address) && !taken
}

// CheckNewUser returns an error if CreateUser would refuse a record in every state.
func CheckNewUser(u *User) error { return checkUser(u).Err() }
