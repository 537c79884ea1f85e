package domain

import (
	"strings"

	"posthouse/mesh"
)

// Resolved classifies the result of resolving an address.
type Resolved uint8

// The kinds of Resolution.
const (
	Unknown Resolved = iota // in a local domain, but without any recipient
	Inside                  // resolves to one or more recipients
	Outside                 // not in a local domain
	TooMany                 // expands deeper than 10 or to more than 10,000
)

// Recipient is one final recipient of an address.
type Recipient struct {
	User        mesh.ID        // zero for an external recipient
	Mailbox     mesh.MailboxID // zero for an external recipient
	Home        mesh.NodeID
	HomeVersion uint64
	Address     string // forward-path: the user's primary address, or the external address
	// Bounces is the owner of the innermost group on the path that has one, or "".
	Bounces string
	// MembersOnly means that the path leads through a group that rejects external senders.
	MembersOnly bool
}

// Resolution describes where mail for an address goes.
type Resolution struct {
	Kind Resolved
	// Recipients lists each mailbox and each external address once. It is not empty if Kind is Inside.
	Recipients []Recipient
	// Detail is the "+tag" that was cut to find the address, without the plus.
	Detail string
	// Expanded is true for a group, or an alias with more than one recipient. RFC 3461 section 5.2.7 has separate rules
	// for those.
	Expanded bool
	// Owner is the owner of the addressed group, or "". Nested groups may have other owners; see Recipient.Bounces.
	Owner string
	// MembersOnly is true if no recipient accepts mail from an external sender, who must be rejected with 550 5.7.1.
	MembersOnly bool
}

// MaxDepth limits the nesting of aliases and groups. MaxMembers also limits the recipients of an expansion.
const MaxDepth = 10

// Resolve determines where mail for an address goes. An address without recipients, such as an empty group or an alias
// whose target was deleted, is Unknown.
//
// The lookup order is: user, alias or group (one lookup, because addresses are unique across them); the same without
// the tag; postmaster and abuse. Catch-all addresses are left to the caller. The bare <Postmaster> (empty Domain)
// resolves too (RFC 5321 section 4.5.1). An address in no local domain is Outside.
func (m *Machine) Resolve(a mesh.Address) Resolution {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.s.resolve(a)
}

func (s *state) resolve(a mesh.Address) Resolution {
	if a.Domain == "" {
		if strings.EqualFold(a.Local, "postmaster") {
			return s.postmaster(nil)
		}
		return Resolution{Kind: Unknown}
	}
	key := a.Key()
	at := strings.LastIndexByte(key, '@')
	d := s.domainNames[key[at+1:]]
	if d == nil {
		return Resolution{Kind: Outside}
	}
	key = s.canonicalKey(key)
	if r, ok := s.names[key]; ok {
		return s.expand(r)
	}
	if base, tagged := a.BaseKey(); tagged {
		if r, ok := s.names[s.canonicalKey(base)]; ok {
			res := s.expand(r)
			res.Detail = a.Local[strings.IndexByte(a.Local, '+')+1:]
			return res
		}
		key = s.canonicalKey(base)
	}
	switch key[:strings.LastIndexByte(key, '@')] {
	case "postmaster", "abuse": // RFC 5321 section 4.5.1, RFC 2142 section 2
		return s.postmaster(d)
	}
	return Resolution{Kind: Unknown}
}

// postmaster resolves to the domain's postmaster, the mesh's, or else the oldest user. A founded mesh has one of them.
func (s *state) postmaster(d *Domain) Resolution {
	ids := []mesh.ID{s.settings.Postmaster}
	if d != nil {
		ids = []mesh.ID{d.Postmaster, s.settings.Postmaster}
	}
	for _, id := range ids {
		if s.user(id) != nil {
			return s.expand(ref{refUser, id})
		}
		if s.groups[id] != nil {
			// The group's restrictions do not apply, because anyone may write to the postmaster.
			r := s.expand(ref{refGroup, id})
			r.MembersOnly = false
			for i := range r.Recipients {
				r.Recipients[i].MembersOnly = false
			}
			if r.Kind == Inside {
				return r
			}
		}
	}
	var oldest *User
	for _, u := range s.users {
		if u.Deleted == 0 && (oldest == nil || u.Created < oldest.Created || u.Created == oldest.Created && compareID(u.ID, oldest.ID) < 0) {
			oldest = u
		}
	}
	if oldest == nil {
		return Resolution{Kind: Unknown}
	}
	return s.expand(ref{refUser, oldest.ID})
}

func (u *User) recipient() Recipient {
	return Recipient{User: u.ID, Mailbox: u.Mailbox, Home: u.Home, HomeVersion: u.HomeVersion, Address: u.Address}
}

func (s *state) expand(r ref) Resolution {
	if r.what == refUser {
		return Resolution{Kind: Inside, Recipients: []Recipient{s.users[r.id].recipient()}}
	}
	x := expansion{s: s, seen: map[visit]bool{}, places: map[string]int{}}
	x.follow(r, 0, pathState{})
	switch {
	case x.over:
		return Resolution{Kind: TooMany, Expanded: true}
	case len(x.out) == 0:
		return Resolution{Kind: Unknown}
	}
	res := Resolution{Kind: Inside, Recipients: x.out, Expanded: r.what == refGroup || len(x.out) != 1}
	if r.what == refGroup {
		res.Owner = s.groups[r.id].Owner
	}
	for i := range x.out {
		if res.MembersOnly = x.out[i].MembersOnly; !res.MembersOnly {
			break
		}
	}
	return res
}

// pathState is what a path through aliases and groups passes on to its recipients.
type pathState struct {
	bounces string
	// decided means that the first group on the path has determined closed. Nested groups do not change it, because
	// they receive the mail from that group rather than from the sender.
	decided, closed bool
}

// visit is a group or alias together with the state of the path that reached it.
type visit struct {
	ref             ref
	decided, closed bool
}

type expansion struct {
	s      *state
	seen   map[visit]bool
	places map[string]int // recipient key → index in out
	out    []Recipient
	over   bool
}

func (x *expansion) follow(r ref, depth int, w pathState) {
	if x.over {
		return
	}
	if r.what == refUser {
		x.add(x.s.users[r.id].recipient(), x.s.users[r.id].Mailbox.String(), w)
		return
	}
	if v := (visit{r, w.decided, w.closed}); x.seen[v] {
		return // a loop, or a second path to the same members
	} else {
		x.seen[v] = true
	}
	if depth >= MaxDepth {
		x.over = true
		return
	}
	var targets []Target
	if r.what == refGroup {
		g := x.s.groups[r.id]
		targets = g.Members
		if g.Owner != "" {
			w.bounces = g.Owner
		}
		if !w.decided {
			w.decided, w.closed = true, !g.Outside
		}
	} else {
		targets = x.s.aliases[r.id].Targets
	}
	for _, t := range targets {
		switch {
		case t.Address != "":
			x.address(t.Address, depth+1, w)
		case x.s.user(t.ID) != nil:
			x.follow(ref{refUser, t.ID}, depth+1, w)
		case x.s.groups[t.ID] != nil:
			x.follow(ref{refGroup, t.ID}, depth+1, w)
		}
	}
}

// address follows a target that is given as a local or external address. A local one that is no longer assigned is
// skipped.
func (x *expansion) address(address string, depth int, w pathState) {
	a, err := mesh.ParseAddress(address)
	if err != nil {
		return
	}
	key := a.Key()
	if x.s.domainNames[a.DomainKey()] == nil {
		x.add(Recipient{Address: address}, key, w)
		return
	}
	if r, ok := x.s.names[x.s.canonicalKey(key)]; ok {
		x.follow(r, depth, w)
		return
	}
	if base, tagged := a.BaseKey(); tagged {
		if r, ok := x.s.names[x.s.canonicalKey(base)]; ok {
			x.follow(r, depth, w)
		}
	}
}

func (x *expansion) add(r Recipient, key string, w pathState) {
	r.Bounces, r.MembersOnly = w.bounces, w.closed
	if i, ok := x.places[key]; ok {
		if !r.MembersOnly { // an unrestricted path reaches it too
			x.out[i].MembersOnly = false
		}
		return
	}
	if len(x.out) >= MaxMembers {
		x.over = true
		return
	}
	x.places[key] = len(x.out)
	x.out = append(x.out, r)
}

// MaySend reports whether a user may use address as envelope sender or in From
// and Sender: a primary address, an alias, a sub-address of these, an address
// under another name of the domain, or a send-as right.
func (m *Machine) MaySend(user mesh.ID, a mesh.Address) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	u := m.s.user(user)
	if u == nil || u.Disabled || a.Domain == "" {
		return false
	}
	if m.s.maySend(u, m.s.canonicalKey(a.Key())) {
		return true
	}
	base, tagged := a.BaseKey()
	return tagged && m.s.maySend(u, m.s.canonicalKey(base))
}

func (s *state) maySend(u *User, key string) bool {
	mine := ref{refUser, u.ID}
	switch r := s.names[key]; {
	case r == mine:
		return true
	case r.what == refAlias:
		// An alias whose only target is this user counts as the user's own address. One with other targets needs a
		// send-as right.
		if t := s.aliases[r.id].Targets; len(t) == 1 && (t[0].ID == u.ID || t[0].Address != "" && s.names[s.canonical(t[0].Address)] == mine) {
			return true
		}
	}
	who, known := s.names[key]
	for _, a := range u.SendAs { // a right to one address covers all addresses of its owner, also after a rename
		a = s.canonical(a)
		if r, ok := s.names[a]; a == key || ok && known && r == who {
			return true
		}
	}
	return false
}

// Home returns the office that hosts a mailbox and the version of that assignment. It also answers
// for a deleted user who can still be restored.
func (m *Machine) Home(id mesh.MailboxID) (home mesh.NodeID, version uint64, ok bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	u := m.s.users[m.s.mailboxes[id]]
	if u == nil {
		return 0, 0, false
	}
	return u.Home, u.HomeVersion, true
}

// IsLocalDomain reports whether name is a local domain or one of its aliases.
func (m *Machine) IsLocalDomain(name string) bool {
	_, ok := m.LocalDomain(name)
	return ok
}

// AddressKey returns the comparison key of an address, which is the same under all names of a local domain. It returns
// "" for an invalid address.
func (m *Machine) AddressKey(address string) string {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.s.canonical(address)
}

// Login finds the user for a login name: any of the user's addresses, or a bare local part. A local part is looked up
// in the oldest domain that has such a user, so adding a domain never changes an existing login.
func (m *Machine) Login(name string) (*User, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := m.s
	if strings.IndexByte(name, '@') >= 0 {
		return s.userAt(s.canonical(name))
	}
	var found *User
	var in *Domain
	for _, d := range s.domains {
		if u, ok := s.userAt(s.canonical(name + "@" + d.Name)); ok && (in == nil || d.Made < in.Made) {
			found, in = u, d
		}
	}
	return found, found != nil
}

// GroupAt returns the group that has an address, under any name of its domain.
func (m *Machine) GroupAt(address string) (*Group, bool) {
	return get(m, func(s *state) *Group {
		if r, ok := s.names[s.canonical(address)]; ok && r.what == refGroup {
			return s.groups[r.id]
		}
		return nil
	})
}

func (s *state) userAt(key string) (*User, bool) {
	r, ok := s.names[key]
	if !ok || r.what != refUser {
		return nil, false
	}
	return s.users[r.id], true
}

// AddressOwner returns the user, group or alias that has an address, under any name of its domain,
// or zero if there is none. tag is the "+tag" that was cut to find it, without the plus.
func (m *Machine) AddressOwner(address string) (id mesh.ID, tag string) {
	a, err := mesh.ParseAddress(address)
	if err != nil {
		return id, ""
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	if r, ok := m.s.names[m.s.canonicalKey(a.Key())]; ok {
		return r.id, ""
	}
	if base, tagged := a.BaseKey(); tagged {
		if r, ok := m.s.names[m.s.canonicalKey(base)]; ok {
			_, tag, _ = strings.Cut(a.Local, "+")
			return r.id, tag
		}
	}
	return id, ""
}

// AllMembers returns id and everyone that it leads to through groups and aliases. Unlike mail routing, it has no limit on
// depth or size, beyond which a member would escape a rule.
func (m *Machine) AllMembers(id mesh.ID) map[mesh.ID]bool {
	members := map[mesh.ID]bool{}
	m.addMembers(id, members)
	return members
}

func (m *Machine) addMembers(id mesh.ID, members map[mesh.ID]bool) {
	if id.IsZero() || members[id] {
		return
	}
	members[id] = true
	var targets []Target
	if g, ok := m.Group(id); ok {
		targets = g.Members
	} else if a, ok := m.Alias(id); ok {
		targets = a.Targets
	}
	for _, t := range targets {
		if t.Address != "" {
			t.ID, _ = m.AddressOwner(t.Address)
		}
		m.addMembers(t.ID, members)
	}
}

// UserOrDeleted is like User, but also returns a deleted user who has not been purged yet.
func (m *Machine) UserOrDeleted(id mesh.ID) (*User, bool) {
	return get(m, func(s *state) *User { return s.users[id] })
}
