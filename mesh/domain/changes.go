package domain

import (
	"cmp"
	"slices"
	"sync"

	"posthouse/mesh"
)

// This file lets readers do work in proportion to what has changed instead of to the number of users. Nothing in it is
// replicated or stored.

// Revision counts the changes of one Machine, including restored snapshots. Zero is older than any state.
type Revision uint64

// keptUserChanges is how far a reader may fall behind before it must look at all users again.
const keptUserChanges = 2048

// history records what has changed at each revision. Machine.mu guards it.
type history struct {
	now   Revision
	parts [16]Revision // the last change of each Part, by bit
	users []userChange // oldest first
	// usersFrom is the oldest revision after which users has every change.
	usersFrom Revision
}

// userChange replaces one record with another. before is nil for a new user, and after for a purged one.
type userChange struct {
	at            Revision
	before, after *User
}

func (h *history) add(parts Part, users []userChange) {
	h.now++
	for bit := range h.parts {
		if parts&(1<<bit) != 0 {
			h.parts[bit] = h.now
		}
	}
	for _, c := range users {
		h.users = append(h.users, userChange{h.now, c.before, c.after})
	}
	if excess := len(h.users) - keptUserChanges; excess > keptUserChanges {
		h.usersFrom, h.users = h.users[excess-1].at, slices.Clone(h.users[excess:])
	}
}

// reset records that the whole state was replaced.
func (h *history) reset() {
	h.add(AllParts, nil)
	h.users, h.usersFrom = nil, h.now
}

func (h *history) lastChange(parts Part) (last Revision) {
	for bit, at := range h.parts {
		if parts&(1<<bit) != 0 {
			last = max(last, at)
		}
	}
	return last
}

// usersSince returns the changes after a revision, or false if some are no longer known. Its elements never change.
func (h *history) usersSince(seen Revision) ([]userChange, bool) {
	i, _ := slices.BinarySearchFunc(h.users, seen+1, func(c userChange, at Revision) int { return cmp.Compare(c.at, at) })
	return h.users[i:], seen >= h.usersFrom
}

// LastChange returns the revision at which any of the parts last changed.
func (m *Machine) LastChange(parts Part) Revision {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.history.lastChange(parts)
}

// UserChanges lists the users that a reader must look at. The lists are sorted by address and belong to the caller.
type UserChanges struct {
	// Users are the changed users who are not deleted.
	Users []*User
	// Deleted are the changed users who are deleted. Unless IsAll is set, they include the last records of purged users.
	Deleted []*User
	// IsAll means that the lists have all users, changed or not. The reader must forget any others.
	IsAll bool
	// Revision is the argument for the next call.
	Revision Revision
}

// UserChanges returns the users who have changed after the revision seen. It returns all users if seen is zero or too old,
// after a snapshot was restored, and if the lineages, domains, nodes or one of the parts in dependsOn have changed.
//
// A reader stores the new Revision only once its work has succeeded. After an error or a panic it then gets the same users again.
func (m *Machine) UserChanges(seen Revision, dependsOn Part) UserChanges {
	m.mu.RLock()
	changes, isKnown := m.history.usersSince(seen)
	c := UserChanges{Revision: m.history.now, IsAll: !isKnown || m.history.lastChange(dependsOn|Lineages|Domains|Nodes) > seen}
	m.mu.RUnlock()
	if c.IsAll { // the lists may be newer than c.Revision, and the next call then repeats some users
		all := m.allUsers()
		for _, u := range all {
			if u.Deleted != 0 {
				c.Deleted = append(c.Deleted, u)
			}
		}
		c.Users = slices.DeleteFunc(all, isDeleted)
		return c
	}
	isListed := map[mesh.ID]bool{}
	for _, x := range slices.Backward(changes) {
		switch u := cmp.Or(x.after, x.before); {
		case isListed[u.ID]:
		case u.Deleted == 0:
			isListed[u.ID], c.Users = true, append(c.Users, u)
		default:
			isListed[u.ID], c.Deleted = true, append(c.Deleted, u)
		}
	}
	slices.SortFunc(c.Users, compareUsers)
	slices.SortFunc(c.Deleted, compareUsers)
	return c
}

func isDeleted(u *User) bool { return u.Deleted != 0 }

// Selector defines a subset of the users, such as the rooms. It is immutable.
type Selector struct{ match func(*User) bool }

// Select returns a Selector of the users who are not deleted and match. The result of match must depend only on the record.
// Store the Selector in a package variable, because a Machine keeps a list for each one that it has been given.
func Select(match func(*User) bool) *Selector {
	return &Selector{func(u *User) bool { return u.Deleted == 0 && match(u) }}
}

// selection is the list of one Selector at a revision.
type selection struct {
	mu    sync.Mutex
	seen  Revision
	users []*User // sorted by compareUsers
}

// Selected returns the users of a Selector, sorted by address. It tests only those who have changed since the last call.
func (m *Machine) Selected(s *Selector) []*User {
	stored, ok := m.selections.Load(s)
	if !ok {
		stored, _ = m.selections.LoadOrStore(s, new(selection))
	}
	x := stored.(*selection)
	x.mu.Lock()
	defer x.mu.Unlock()
	m.mu.RLock()
	now := m.history.now
	changes, isKnown := m.history.usersSince(x.seen)
	if !isKnown {
		changes, x.users = nil, values(m.s.users)
	}
	m.mu.RUnlock()
	x.seen = 0 // if match panics, the next call starts over
	if !isKnown {
		x.users = slices.Clone(slices.DeleteFunc(x.users, func(u *User) bool { return !s.match(u) })) // the clone frees the unused capacity
		slices.SortFunc(x.users, compareUsers)
	}
	for _, c := range changes {
		if c.before != nil {
			if i, ok := slices.BinarySearchFunc(x.users, c.before, compareUsers); ok {
				x.users = slices.Delete(x.users, i, i+1)
			}
		}
		if c.after != nil && s.match(c.after) {
			i, _ := slices.BinarySearchFunc(x.users, c.after, compareUsers)
			x.users = slices.Insert(x.users, i, c.after)
		}
	}
	x.seen = now
	return append([]*User{}, x.users...)
}

// putUser adds or replaces a user's record. Commands change state.users only through it and replaceUser.
func (s *state) putUser(u *User) { s.replaceUser(s.users[u.ID], u) }

func (s *state) replaceUser(before, after *User) {
	if before != nil {
		s.countUser(before, -1)
	}
	if after != nil {
		s.users[after.ID] = after
		s.countUser(after, 1)
	} else {
		delete(s.users, before.ID)
	}
	if before != nil && (after == nil || after.HomeVersion != before.HomeVersion || before.Deleted != 0 && after.Deleted == 0) {
		s.changed |= Moves
	}
	s.changedUsers = append(s.changedUsers, userChange{before: before, after: after})
}

// countUser adds a record to the indexes of users (n is 1), or removes it (n is -1).
func (s *state) countUser(u *User, n int) {
	switch {
	case u.Deleted == 0:
		if s.hosted[u.Home] += n; s.hosted[u.Home] == 0 {
			delete(s.hosted, u.Home)
		}
	case n > 0:
		s.deleted[u.ID] = u
	default:
		delete(s.deleted, u.ID)
	}
	if u.Verifier != nil && u.Verifier.To != u.Home {
		s.missealed += n
	}
}
