package domain

import (
	"cmp"
	"slices"
	"strings"

	"posthouse/mesh"
)

// Lineages returns all lineages, oldest first. It is empty until the mesh is founded.
func (m *Machine) Lineages() []Lineage {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return slices.Clone(m.s.lineages)
}

// Founded reports whether the mesh has been created.
func (m *Machine) Founded() bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return len(m.s.lineages) > 0
}

// Settings returns the mesh-wide settings.
func (m *Machine) Settings() Settings {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.s.settings
}

// Node returns a node, even if it was removed.
func (m *Machine) Node(id mesh.NodeID) (*Node, bool) {
	return get(m, func(s *state) *Node { return s.nodes[id] })
}

// NodeName returns a node's name, or its ID if the node is unknown.
func (m *Machine) NodeName(id mesh.NodeID) string {
	if n, ok := m.Node(id); ok {
		return n.Name
	}
	return id.String()
}

// User returns a user who is not deleted.
func (m *Machine) User(id mesh.ID) (*User, bool) {
	return get(m, func(s *state) *User { return s.user(id) })
}

// Admin returns the administrator with that name, ignoring case. A local address stands for its local part.
func (m *Machine) Admin(name string) (*Admin, bool) {
	return get(m, func(s *state) *Admin {
		if at := strings.LastIndexByte(name, '@'); at >= 0 && s.local(name) {
			name = name[:at]
		}
		return s.admin(name)
	})
}

// Admins returns all administrators, by name.
func (m *Machine) Admins() []*Admin {
	return list(m, func(s *state) map[mesh.ID]*Admin { return s.admins }, func(a, b *Admin) int { return strings.Compare(a.Name, b.Name) })
}

// Group returns a group.
func (m *Machine) Group(id mesh.ID) (*Group, bool) {
	return get(m, func(s *state) *Group { return s.groups[id] })
}

// Alias returns an alias.
func (m *Machine) Alias(id mesh.ID) (*Alias, bool) {
	return get(m, func(s *state) *Alias { return s.aliases[id] })
}

// Domain returns a domain.
func (m *Machine) Domain(id mesh.ID) (*Domain, bool) {
	return get(m, func(s *state) *Domain { return s.domains[id] })
}

// Token returns a join token.
func (m *Machine) Token(id mesh.ID) (*Token, bool) {
	return get(m, func(s *state) *Token { return s.tokens[id] })
}

// Pending returns a join request.
func (m *Machine) Pending(id mesh.ID) (*Pending, bool) {
	return get(m, func(s *state) *Pending { return s.pending[id] })
}

func get[T any](m *Machine, find func(*state) *T) (*T, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	v := find(m.s)
	return v, v != nil
}

// list copies the values of a map out of the state and sorts them.
func list[K comparable, T any](m *Machine, of func(*state) map[K]*T, less func(a, b *T) int) []*T {
	m.mu.RLock()
	from := of(m.s)
	out := make([]*T, 0, len(from))
	for _, v := range from {
		out = append(out, v)
	}
	m.mu.RUnlock()
	slices.SortFunc(out, less)
	return out
}

// Nodes returns all nodes, including removed ones, sorted by name and then ID.
func (m *Machine) Nodes() []*Node {
	return list(m, func(s *state) map[mesh.NodeID]*Node { return s.nodes }, func(a, b *Node) int {
		return cmp.Or(strings.Compare(foldName(a.Name), foldName(b.Name)), cmp.Compare(a.ID, b.ID))
	})
}

// Members returns the admitted nodes, by name.
func (m *Machine) Members() []*Node {
	return slices.DeleteFunc(m.Nodes(), func(n *Node) bool { return !n.Member() })
}

// NodeByKey returns the admitted node with that key. It is the sole authority on which nodes may connect.
func (m *Machine) NodeByKey(k mesh.KeyHash) (*Node, bool) {
	return get(m, func(s *state) *Node {
		for _, id := range s.keys[k] {
			if n := s.nodes[id]; n.Member() && n.Key == k {
				return n
			}
		}
		return nil
	})
}

// NodeByName returns the admitted node with that name or office display name, ignoring case.
func (m *Machine) NodeByName(name string) (*Node, bool) {
	return get(m, func(s *state) *Node {
		if n := s.nodes[s.nodeNames[foldName(name)]]; n != nil {
			return n
		}
		return s.nodeByDisplayName(name)
	})
}

var (
	allRecords = &Selector{func(*User) bool { return true }}
	undeleted  = Select(func(*User) bool { return true })
	withSendAs = Select(func(u *User) bool { return len(u.SendAs) > 0 })
)

// Users returns all users who are not deleted, sorted by address. Work that follows each change uses UserChanges or Selected instead.
func (m *Machine) Users() []*User { return m.Selected(undeleted) }

// UsersWithSendAs returns the undeleted users who have send-as rights.
func (m *Machine) UsersWithSendAs() []*User { return m.Selected(withSendAs) }

// DeletedUsers returns the users who can be restored at now, by address.
func (m *Machine) DeletedUsers(now Time) []*User {
	var deleted []*User
	m.mu.RLock()
	for _, u := range m.s.deleted {
		if u.Restorable(now) {
			deleted = append(deleted, u)
		}
	}
	m.mu.RUnlock()
	slices.SortFunc(deleted, compareUsers)
	return deleted
}

func (m *Machine) allUsers() []*User { return m.Selected(allRecords) }

func compareUsers(a, b *User) int {
	if order := strings.Compare(a.Address, b.Address); order != 0 {
		return order
	}
	return cmp.Or(cmp.Compare(b.Deleted, a.Deleted), compareID(a.ID, b.ID))
}

// UserByMailbox returns a mailbox's user, even if deleted.
func (m *Machine) UserByMailbox(id mesh.MailboxID) (*User, bool) {
	return get(m, func(s *state) *User { return s.users[s.mailboxes[id]] })
}

// UserCount returns the number of users, and how many of them node hosts.
func (m *Machine) UserCount(node mesh.NodeID) (all, home int) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return len(m.s.users) - len(m.s.deleted), m.s.hosted[node]
}

// Groups returns all groups, by address.
func (m *Machine) Groups() []*Group {
	return list(m, func(s *state) map[mesh.ID]*Group { return s.groups }, func(a, b *Group) int {
		return cmp.Or(strings.Compare(a.Address, b.Address), compareID(a.ID, b.ID))
	})
}

// Aliases returns all aliases, by address.
func (m *Machine) Aliases() []*Alias {
	return list(m, func(s *state) map[mesh.ID]*Alias { return s.aliases }, func(a, b *Alias) int {
		return cmp.Or(strings.Compare(a.Address, b.Address), compareID(a.ID, b.ID))
	})
}

// AliasesOf returns the sorted addresses of the aliases whose only target is the user.
func (m *Machine) AliasesOf(user mesh.ID) (out []string) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for _, a := range m.s.aliases {
		if len(a.Targets) == 1 && a.Targets[0].ID == user {
			out = append(out, a.Address)
		}
	}
	slices.Sort(out)
	return out
}

// LocalDomains returns all domains, oldest first. The oldest is the company's main domain.
func (m *Machine) LocalDomains() []*Domain {
	return list(m, func(s *state) map[mesh.ID]*Domain { return s.domains }, func(a, b *Domain) int {
		return cmp.Or(cmp.Compare(a.Made, b.Made), compareID(a.ID, b.ID))
	})
}

// LocalDomain returns the domain that has that name, or had it before a rename.
func (m *Machine) LocalDomain(name string) (*Domain, bool) {
	return get(m, func(s *state) *Domain { return s.domainNames[mesh.DomainKey(name)] })
}

// Devices returns the devices that apply at node: its own and those for all nodes.
func (m *Machine) Devices(node mesh.NodeID) []*Device {
	return slices.DeleteFunc(m.AllDevices(), func(r *Device) bool { return r.Node != 0 && r.Node != node })
}

// AllDevices returns the devices of all nodes.
func (m *Machine) AllDevices() []*Device {
	return list(m, func(s *state) map[mesh.ID]*Device { return s.devices }, func(a, b *Device) int { return compareID(a.ID, b.ID) })
}

// Tokens returns all join tokens, the newest first.
func (m *Machine) Tokens() []*Token {
	return list(m, func(s *state) map[mesh.ID]*Token { return s.tokens }, func(a, b *Token) int {
		return cmp.Or(cmp.Compare(b.Created, a.Created), compareID(a.ID, b.ID))
	})
}

// JoinRequests returns all join requests, newest first.
func (m *Machine) JoinRequests() []*Pending {
	return list(m, func(s *state) map[mesh.ID]*Pending { return s.pending }, func(a, b *Pending) int {
		return cmp.Or(cmp.Compare(b.Asked, a.Asked), compareID(a.ID, b.ID))
	})
}

// CommandsSince returns the journal entries after index, in order. complete is false if some of them have already been
// dropped.
func (m *Machine) CommandsSince(index uint64) (entries []Entry, complete bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := m.s
	complete = len(s.journal) < JournalSize
	for i := range s.journal {
		e := s.journal[(s.oldest+i)%len(s.journal)]
		if e.Index > index {
			entries = append(entries, e)
		} else {
			complete = true
		}
	}
	return entries, complete
}

// Command returns the journal entry of a command that was applied before.
func (m *Machine) Command(id mesh.ID) (Entry, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if i, ok := m.s.results[id]; ok {
		return m.s.journal[i], true
	}
	return Entry{}, false
}

// Known returns the result of a command that was applied before.
func (m *Machine) Known(command mesh.ID) (Result, bool) {
	e, ok := m.Command(command)
	return e.Res, ok
}

func compareID(a, b mesh.ID) int { return strings.Compare(string(a[:]), string(b[:])) }
