// Package domain implements the domain state, the replicated data on which all nodes of a mesh must
// agree: domains, nodes and their keys, users and their home offices, groups, aliases, device
// rules, settings, join tokens and join requests. It also defines the commands that change this
// data and the queries that read it.
//
// The state is a deterministic state machine: the same commands at the same indexes produce a
// bit-identical state on every node. The package does not depend on Raft, read the clock, open
// files or start goroutines. Package mesh/election drives it through Apply, Snapshot and Restore;
// all other packages only query it.
//
// A rejected command (a name in use, an expired token) is an ordinary result and is the same on
// every node. Only input that this version cannot interpret is an error. The caller must then stop
// applying commands, and the last state remains readable.
//
// Resolve reserves a position in its lookup order for bookable resources.
package domain

import (
	"fmt"
	"slices"
	"sync"

	"posthouse/mesh"
)

// Part is a bit set of sections of the state.
type Part uint16

// The sections of the state.
const (
	Lineages Part = 1 << iota
	Domains
	Nodes
	Users
	Homes // a user's home; Users is set too
	Groups
	Aliases
	Devices
	Values // settings
	Tokens
	JoinRequests
	Admins
	Secrets       // the candidates' key, or the CA for mail clients
	Moves         // a user was moved, restored or purged; Homes is set too, and also for a deletion
	AllParts Part = 1<<iota - 1
)

// Change describes what a command or a restored snapshot has changed.
type Change struct {
	Index uint64
	Parts Part
	// Command is the command's ID, and Details lists its changes. Both are empty for a snapshot.
	Command mesh.ID
	Details []string
}

// Machine holds the domain state. All methods are safe for concurrent use, but only one goroutine may call Apply and
// Restore.
type Machine struct {
	mu         sync.RWMutex // guards history, s and what it points to, except the immutable records
	s          *state
	history    history
	keyring    Keyring               // if nil, no secret can be opened
	isReserved func(key string) bool // see Reserve

	hashMu      sync.Mutex // guards the cached Hash and the state that it belongs to
	hashedState *state
	hashedIndex uint64
	hashed      [32]byte

	selections sync.Map // *Selector → *selection

	watchMu  sync.Mutex
	watchers map[int]func(Change)
	nextID   int
}

// NewMachine returns a machine with the empty state, at index 0.
func NewMachine() *Machine {
	m := &Machine{s: newState(), watchers: map[int]func(Change){}}
	m.history.reset()
	return m
}

// Watch calls f after every change, in order, from the goroutine that applied
// it, until cancel is called. f must not block and may read the machine.
func (m *Machine) Watch(f func(Change)) (cancel func()) {
	m.watchMu.Lock()
	defer m.watchMu.Unlock()
	id := m.nextID
	m.nextID++
	m.watchers[id] = f
	return func() {
		m.watchMu.Lock()
		defer m.watchMu.Unlock()
		delete(m.watchers, id)
	}
}

func (m *Machine) notify(c Change) {
	m.watchMu.Lock()
	ids := make([]int, 0, len(m.watchers))
	for id := range m.watchers {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	fs := make([]func(Change), len(ids))
	for i, id := range ids {
		fs[i] = m.watchers[id]
	}
	m.watchMu.Unlock()
	for _, f := range fs {
		f(c)
	}
}

// Apply applies the command at index and returns its encoded Result (see DecodeResult). An error, ErrUnknownCommand or
// ErrIndex, means that this build cannot continue: nothing was changed, and no later command may be applied.
func (m *Machine) Apply(index, term uint64, command []byte) ([]byte, error) {
	r, err := m.ApplyResult(index, term, command)
	if err != nil {
		return nil, err
	}
	return EncodeResult(r), nil
}

// ApplyResult is Apply with the result decoded.
func (m *Machine) ApplyResult(index, term uint64, command []byte) (Result, error) {
	c, err := Decode(command)
	m.mu.Lock()
	s := m.s
	if index <= s.index {
		m.mu.Unlock()
		return Result{}, fmt.Errorf("%w: %d, applied %d", ErrIndex, index, s.index)
	}
	if err != nil && !isMalformed(err) {
		m.mu.Unlock()
		return Result{}, err
	}
	s.index, s.term, s.changed, s.details = index, term, 0, nil
	r := s.run(c, err)
	change := Change{Index: index, Parts: s.changed, Details: s.details}
	m.history.add(s.changed, s.changedUsers)
	s.changedUsers = nil
	m.mu.Unlock()
	if change.Parts != 0 {
		change.Command = c.ID
		m.notify(change)
	}
	return r, nil
}

// Applied returns the index and term of the last applied command, or of the
// last snapshot.
func (m *Machine) Applied() (index, term uint64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.s.index, m.s.term
}

// ref identifies the user, group or alias that has an address.
type ref struct {
	what refKind
	id   mesh.ID
}

type refKind uint8

const (
	refUser refKind = iota + 1
	refGroup
	refAlias
)

// state holds the records and their indexes. The maps are keyed by ID, and the records in them are immutable.
type state struct {
	index, term uint64
	lineages    []Lineage // the current one is last
	settings    Settings
	domains     map[mesh.ID]*Domain
	nodes       map[mesh.NodeID]*Node
	users       map[mesh.ID]*User // including deleted ones, until they are purged
	admins      map[mesh.ID]*Admin
	groups      map[mesh.ID]*Group
	aliases     map[mesh.ID]*Alias
	devices     map[mesh.ID]*Device
	tokens      map[mesh.ID]*Token
	pending     map[mesh.ID]*Pending
	journal     []Entry // a ring buffer once it is full
	oldest      int     // position of the oldest journal entry
	// candidateKeys ends with the current key. It is empty until the mesh is founded.
	candidateKeys []*CandidateKey
	authority     *Authority
	finalization  *Finalization // nil until the company is finalized

	// Indexes, derived from the fields above.
	domainNames  map[string]*Domain             // domain key → domain, aliases too
	names        map[string]ref                 // canonical address key → user, group, alias
	mailboxes    map[mesh.MailboxID]mesh.ID     // → user
	keys         map[mesh.KeyHash][]mesh.NodeID // → nodes that have the key, or had it when they were revoked
	nodeNames    map[string]mesh.NodeID         // folded name → admitted node
	results      map[mesh.ID]int                // command ID → position in journal
	deleted      map[mesh.ID]*User              // the deleted users
	hosted       map[mesh.NodeID]int            // → number of users who are not deleted
	missealed    int                            // number of users whose verifier is not sealed to their home
	changedUsers []userChange                   // by the current command
	changed      Part                           // by the current command
	details      []string                       // of the current command; see details.go
}

func newState() *state {
	s := &state{
		domains: map[mesh.ID]*Domain{}, nodes: map[mesh.NodeID]*Node{}, users: map[mesh.ID]*User{}, admins: map[mesh.ID]*Admin{},
		groups:  map[mesh.ID]*Group{},
		aliases: map[mesh.ID]*Alias{}, devices: map[mesh.ID]*Device{}, tokens: map[mesh.ID]*Token{}, pending: map[mesh.ID]*Pending{},
	}
	s.rebuild()
	return s
}

// rebuild recomputes all indexes from the records.
func (s *state) rebuild() {
	s.domainNames = map[string]*Domain{}
	for _, d := range s.domains {
		s.domainNames[mesh.DomainKey(d.Name)] = d
		for _, a := range d.Aliases {
			s.domainNames[mesh.DomainKey(a)] = d
		}
	}
	s.names = make(map[string]ref, len(s.users)+len(s.groups)+len(s.aliases))
	s.mailboxes = make(map[mesh.MailboxID]mesh.ID, len(s.users))
	s.deleted, s.hosted, s.missealed = map[mesh.ID]*User{}, map[mesh.NodeID]int{}, 0
	for _, u := range s.users {
		s.countUser(u, 1)
		s.mailboxes[u.Mailbox] = u.ID
		if u.Deleted == 0 {
			s.indexAddresses(ref{refUser, u.ID}, u.Address, u.Aliases)
		}
	}
	for _, g := range s.groups {
		s.indexAddresses(ref{refGroup, g.ID}, g.Address, g.Aliases)
	}
	for _, a := range s.aliases {
		s.indexAddresses(ref{refAlias, a.ID}, a.Address, nil)
	}
	s.nodeNames = make(map[string]mesh.NodeID, len(s.nodes))
	for _, n := range s.nodes {
		if n.Member() {
			s.nodeNames[foldName(n.Name)] = n.ID
		}
	}
	s.indexKeys()
	s.results = make(map[mesh.ID]int, len(s.journal))
	for i := range s.journal {
		s.results[s.journal[i].ID] = i
	}
}

func (s *state) indexKeys() {
	s.keys = make(map[mesh.KeyHash][]mesh.NodeID, len(s.nodes))
	for _, n := range s.nodes {
		for _, k := range append([]mesh.KeyHash{n.Key}, n.RevokedKeys...) {
			s.keys[k] = append(s.keys[k], n.ID)
		}
	}
	for _, ids := range s.keys {
		slices.Sort(ids)
	}
}

func (s *state) indexAddresses(r ref, address string, more []string) {
	s.names[s.canonical(address)] = r
	for _, a := range more {
		s.names[s.canonical(a)] = r
	}
}

func (s *state) unindexAddresses(address string, more []string) {
	delete(s.names, s.canonical(address))
	for _, a := range more {
		delete(s.names, s.canonical(a))
	}
}
