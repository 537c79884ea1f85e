package domain

import (
	"strings"

	"posthouse/mesh"
)

// UserSince is a user who was created or deleted after an index.
type UserSince struct {
	User *User // the current record; Deleted tells which happened
	// Commands holds the IDs of the later journal entries that concern only this user.
	Commands []mesh.ID
}

// userKinds are the commands that concern a single user. Their journal text has the address as a separate word.
var userKinds = map[Kind]bool{
	KindCreateUser: true, KindUpdateUser: true, KindDeleteUser: true, KindRestoreUser: true, KindSetPassword: true, KindSetHome: true,
}

// UsersSince returns the users created or deleted after index, as far back as the journal reaches, sorted by address.
func (m *Machine) UsersSince(index uint64) (out []UserSince) {
	entries, _ := m.CommandsSince(index)
	made, deleted, about := map[Time]bool{}, map[Time]bool{}, map[string][]mesh.ID{}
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
		for _, word := range strings.Fields(e.Text) {
			if strings.Contains(word, "@") {
				about[word] = append(about[word], e.ID)
			}
		}
	}
	for _, u := range m.allUsers() {
		if u.Deleted == 0 && !made[u.Created] || u.Deleted != 0 && !deleted[u.Deleted] {
			continue
		}
		p := UserSince{User: u}
		for _, a := range append([]string{u.Address}, u.Aliases...) {
			p.Commands = append(p.Commands, about[a]...)
		}
		out = append(out, p)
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
