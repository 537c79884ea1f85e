package domain

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mesh"
)

// Kind numbers a kind of command for ever.
type Kind uint16

// The kinds. Never renumber one; a new one gets a line in kinds too.
const (
	KindFound         Kind = 1
	KindPromote       Kind = 2
	KindAdmitNode     Kind = 10
	KindRevokeNode    Kind = 11
	KindUpdateNode    Kind = 12
	KindReplaceNode   Kind = 13
	KindReportVersion Kind = 14
	KindRenewNode     Kind = 15
	KindCreateUser    Kind = 20
	KindUpdateUser    Kind = 21
	KindDeleteUser    Kind = 22
	KindSetPassword   Kind = 23
	KindSetHome       Kind = 24
	KindRestoreUser   Kind = 25
	KindCreateAdmin   Kind = 26
	KindAdminPassword Kind = 27
	KindDeleteAdmin   Kind = 28
	KindPutGroup      Kind = 30
	KindDeleteGroup   Kind = 31
	KindPutAlias      Kind = 32
	KindDeleteAlias   Kind = 33
	KindPutDomain     Kind = 34
	KindDeleteDomain  Kind = 35
	KindChangeMembers Kind = 36
	KindCreateToken   Kind = 40
	KindRevokeToken   Kind = 41
	KindAskAdmission  Kind = 42
	KindRefusePending Kind = 43
	KindSetSettings   Kind = 50
	KindPutDevice     Kind = 51
	KindDeleteDevice  Kind = 52
	KindReseal        Kind = 60
)

// Level is what this build obeys, and each node reports it. It is raised with a setting
// that older offices would not obey: such a setting is refused until every office has
// that level. It is not raised for a new kind, field or record, since none is added: a
// node that does not know one stops. Nor is one removed: it is read, and never written.
// DESIGN.md says where new things go.
//
// Level 2 adds replicas, failover and maintenance. Level 3 adds app passwords, two-factor
// authentication, single sign-on and access rules. Level 4 adds the company's sender lists,
// footers, retention and mailing lists.
const Level uint32 = 4

type kindInfo struct {
	name string
	min  uint32
	// plain says what of this kind a plain member may ask the master for.
	plain plainRule
	new   func() Body
}

// plainRule reports whether the plain member from may have the command b. A
// plain member is a machine that may be stolen: it changes what concerns itself
// and the passwords of the people who live there, and nothing else.
type plainRule func(s *state, b Body, from mesh.NodeID) bool

// candidatesOnly is the rule of what a plain member may never do.
func candidatesOnly(*state, Body, mesh.NodeID) bool { return false }

// kinds is the table of what this build can apply.
var kinds = map[Kind]kindInfo{
	KindFound:         {"found", 1, candidatesOnly, func() Body { return new(Found) }},
	KindPromote:       {"promote", 1, candidatesOnly, func() Body { return new(Promote) }},
	KindAdmitNode:     {"admit node", 1, candidatesOnly, func() Body { return new(AdmitNode) }},
	KindRevokeNode:    {"revoke node", 1, candidatesOnly, func() Body { return new(RevokeNode) }},
	KindUpdateNode:    {"update node", 1, ownAddresses, func() Body { return new(UpdateNode) }},
	KindReplaceNode:   {"replace node", 1, candidatesOnly, func() Body { return new(ReplaceNode) }},
	KindReportVersion: {"report version", 1, ownVersion, func() Body { return new(ReportVersion) }},
	KindRenewNode:     {"renew node", 1, ownRenewal, func() Body { return new(RenewNode) }},
	KindCreateUser:    {"create user", 1, candidatesOnly, func() Body { return new(CreateUser) }},
	KindUpdateUser:    {"update user", 1, candidatesOnly, func() Body { return new(UpdateUser) }},
	KindDeleteUser:    {"delete user", 1, candidatesOnly, func() Body { return new(DeleteUser) }},
	KindSetPassword:   {"set password", 1, ownPeople, func() Body { return new(SetPassword) }},
	KindSetHome:       {"set home", 1, candidatesOnly, func() Body { return new(SetHome) }},
	KindRestoreUser:   {"restore user", 1, candidatesOnly, func() Body { return new(RestoreUser) }},
	KindCreateAdmin:   {"create admin", 1, candidatesOnly, func() Body { return new(CreateAdmin) }},
	KindAdminPassword: {"set admin password", 1, candidatesOnly, func() Body { return new(SetAdminPassword) }},
	KindDeleteAdmin:   {"delete admin", 1, candidatesOnly, func() Body { return new(DeleteAdmin) }},
	KindPutGroup:      {"put group", 1, candidatesOnly, func() Body { return new(PutGroup) }},
	KindDeleteGroup:   {"delete group", 1, candidatesOnly, func() Body { return new(DeleteGroup) }},
	KindPutAlias:      {"put alias", 1, candidatesOnly, func() Body { return new(PutAlias) }},
	KindDeleteAlias:   {"delete alias", 1, candidatesOnly, func() Body { return new(DeleteAlias) }},
	KindPutDomain:     {"put domain", 1, candidatesOnly, func() Body { return new(PutDomain) }},
	KindDeleteDomain:  {"delete domain", 1, candidatesOnly, func() Body { return new(DeleteDomain) }},
	KindChangeMembers: {"change members", 1, candidatesOnly, func() Body { return new(ChangeMembers) }},
	KindCreateToken:   {"create token", 1, candidatesOnly, func() Body { return new(CreateToken) }},
	KindRevokeToken:   {"revoke token", 1, candidatesOnly, func() Body { return new(RevokeToken) }},
	KindAskAdmission:  {"ask admission", 1, candidatesOnly, func() Body { return new(AskAdmission) }},
	KindRefusePending: {"refuse pending", 1, candidatesOnly, func() Body { return new(RefusePending) }},
	KindSetSettings:   {"set settings", 1, candidatesOnly, func() Body { return new(SetSettings) }},
	KindPutDevice:     {"put device rule", 1, candidatesOnly, func() Body { return new(PutDevice) }},
	KindDeleteDevice:  {"delete device rule", 1, candidatesOnly, func() Body { return new(DeleteDevice) }},
	KindReseal:        {"reseal", 1, ownSecrets, func() Body { return new(Reseal) }},
}

func (k Kind) String() string {
	if i, ok := kinds[k]; ok {
		return i.name
	}
	return fmt.Sprintf("kind(%d)", uint16(k))
}

// MinVersion returns the command level from which nodes know kind; ok is false
// for a kind that this build does not know itself.
func MinVersion(k Kind) (level uint32, ok bool) { i, ok := kinds[k]; return i.min, ok }

// Body is the part of a command that depends on its kind.
type Body interface {
	kind() Kind
	// check refuses what no state could accept.
	check() Result
	// apply changes s and returns the line for the journal. It changes nothing
	// unless the result is OK.
	apply(s *state, c *Command) (Result, string)
}

// Command is one change of the domain state.
type Command struct {
	ID    mesh.ID     // random; a repeated one is answered, not applied again
	Actor string      // who asked for it: "alice@company.com", "posthouse on plzen"
	Via   mesh.NodeID // the node where it was made; Prepare sets it
	At    Time        // the master's clock; Prepare sets it
	Body  Body
	// Seal is what the command changes in how secrets are sealed; the master
	// alone attaches it (Prepare). It holds if the command does.
	Seal *Reseal
	// IfUnchanged makes the command conditional. It is a result of Machine.Fingerprint, and Prepare refuses the command
	// as Stale if the master's fingerprint differs. It never reaches the log, and older masters ignore it.
	IfUnchanged []byte
}

type wireCommand struct {
	Version uint8           `cbor:"1,keyasint"`
	Kind    Kind            `cbor:"2,keyasint"`
	ID      mesh.ID         `cbor:"3,keyasint"`
	Actor   string          `cbor:"4,keyasint,omitempty"`
	Via     mesh.NodeID     `cbor:"5,keyasint,omitempty"`
	At      Time            `cbor:"6,keyasint,omitempty"`
	Body    cbor.RawMessage `cbor:"7,keyasint"`
	Seal    cbor.RawMessage `cbor:"8,keyasint,omitempty"`

	IfUnchanged []byte `cbor:"9,keyasint,omitempty"`
}

const (
	commandVersion = 1
	// MaxCommand bounds a command: a group of 10,000 members fits.
	MaxCommand = 1 << 20
	maxActor   = 400
)

// Errors that are not results: the caller of Apply stops its Raft on them.
var (
	// ErrUnknownCommand means that a newer version made the command: applying
	// the rest without it would make this node's state another one.
	ErrUnknownCommand = errors.New("the domain state holds a command that this version does not know")
	// ErrIndex means that the command's index is not above the applied one.
	ErrIndex = errors.New("command index is not above the applied index")
	// ErrVersion means that some admitted node does not know the kind yet.
	ErrVersion = errors.New("not every node knows this kind of command yet")
	// ErrMalformed means that the bytes are no command.
	ErrMalformed = errors.New("malformed command")
)

// Encode returns the bytes to propose. A command with a zero ID or a nil Body
// is a bug and panics.
func (c *Command) Encode() []byte {
	if c.ID.IsZero() || c.Body == nil {
		panic("domain: command without id or body")
	}
	w := wireCommand{commandVersion, c.Body.kind(), c.ID, c.Actor, c.Via, c.At, mustEncode(c.Body), nil, c.IfUnchanged}
	if c.Seal != nil {
		w.Seal = mustEncode(c.Seal)
	}
	return mustEncode(w)
}

// Decode reads what Encode wrote, strictly: a kind or a field that this build
// does not know is ErrUnknownCommand, anything else that is wrong ErrMalformed.
func Decode(b []byte) (*Command, error) {
	if len(b) > MaxCommand {
		return nil, fmt.Errorf("%w: %d bytes", ErrMalformed, len(b))
	}
	var w wireCommand
	if err := decLax.Unmarshal(b, &w); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	info, ok := kinds[w.Kind]
	if w.Version > commandVersion || w.Version == commandVersion && !ok {
		return nil, fmt.Errorf("%w: kind %d, format %d", ErrUnknownCommand, w.Kind, w.Version)
	}
	if w.Version == 0 || w.ID.IsZero() || len(w.Actor) > maxActor {
		return nil, ErrMalformed
	}
	c := &Command{w.ID, w.Actor, w.Via, w.At, info.new(), nil, w.IfUnchanged}
	if err := decodePart(w.Kind, w.Body, c.Body); err != nil {
		return nil, err
	}
	if len(w.Seal) > 0 {
		c.Seal = new(Reseal)
		if err := decodePart(w.Kind, w.Seal, c.Seal); err != nil {
			return nil, err
		}
	}
	return c, nil
}

func decodePart(kind Kind, b []byte, to any) error {
	err := decStrict.Unmarshal(b, to)
	if err == nil {
		return nil
	}
	if _, unknown := errors.AsType[*cbor.UnknownFieldError](err); unknown {
		return fmt.Errorf("%w: %s with a new field", ErrUnknownCommand, kind)
	}
	return fmt.Errorf("%w: %s: %w", ErrMalformed, kind, err)
}

// Prepare makes command ready to be proposed: the master calls it with its own
// clock and the authenticated node that the command came from. It refuses what
// is malformed, what some admitted node does not know yet, what the node
// that sent it may not ask for, a stale conditional command, and what fails
// CheckReserve. To a command that changes a home or the candidates it
// attaches the secrets, sealed anew, as far as this node can open them. It
// changes no state, and is the only place with randomness in it: the Keyring's.
func (m *Machine) Prepare(command []byte, from mesh.NodeID, now time.Time) ([]byte, error) {
	c, err := Decode(command)
	if err != nil {
		return nil, err
	}
	if r := first(c.Body.check(), today(c.Body)); r.Code != OK {
		return nil, r.Err()
	}
	if err := m.MayPropose(c.Body.kind()); err != nil {
		return nil, err
	}
	if r := m.allow(c, from); r.Code != OK {
		return nil, r.Err()
	}
	if err := cmp.Or(m.checkUnchanged(c), m.CheckReserve(c)); err != nil {
		return nil, err
	}
	c.Via, c.At, c.Seal, c.IfUnchanged = from, TimeOf(now), nil, nil
	if err := m.attach(c); err != nil {
		return nil, fmt.Errorf("seal the secrets anew: %w", err)
	}
	return c.Encode(), nil
}

// today makes a new command one that this version may write. It refuses what
// earlier versions took: that stands in their logs and is applied as it was then,
// so check must not refuse it. It empties fields that are only read.
func today(b Body) Result {
	switch b := b.(type) {
	case *Found:
		b.Node.OldMX = false
		return checkClientName(b.Client)
	case *AdmitNode:
		b.OldMX = false
	case *SetSettings:
		if b.ClientName != nil {
			return checkClientName(*b.ClientName)
		}
	}
	return Result{}
}

// allow says whether the master takes a command from a node. The master's own
// commands and those of other candidates are taken, a plain member's by the rule
// of their kind; the journal names the node as their author then.
func (m *Machine) allow(c *Command, from mesh.NodeID) Result {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if len(m.s.lineages) == 0 || m.keyring != nil && from == m.keyring.Self() {
		return Result{}
	}
	r := m.s.allows(c.Body, from)
	if n := m.s.nodes[from]; r.Code == OK && !n.Candidate() {
		c.Actor = "posthouse on " + n.Name
	}
	return r
}

// Allows says whether the master would take a command of that content from a
// node, as this copy of the state has it.
func (m *Machine) Allows(b Body, from mesh.NodeID) error {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if len(m.s.lineages) == 0 {
		return nil
	}
	return m.s.allows(b, from).Err()
}

func (s *state) allows(b Body, from mesh.NodeID) Result {
	n := s.nodes[from]
	switch {
	case n == nil || !n.Member():
		return no(Forbidden, "node %s is not a member of the mesh", from)
	case n.Candidate() || kinds[b.kind()].plain(s, b, from):
		return Result{}
	}
	return no(Forbidden, "%s is a plain member: it cannot change the company", n.Name)
}

// MayPropose reports whether every admitted node knows kind; the error names
// one that does not and wraps ErrVersion.
func (m *Machine) MayPropose(k Kind) error {
	level, ok := MinVersion(k)
	if !ok {
		return fmt.Errorf("%w: kind %d", ErrUnknownCommand, k)
	}
	for _, n := range m.Nodes() {
		if n.Member() && n.Level < level {
			return fmt.Errorf("%w: update node %s first (it runs %s)", ErrVersion, n.Name, n.Version)
		}
	}
	return nil
}

// Coding: deterministic output, bounded input.

const (
	maxElements = 131_072 // of an array; twice the largest list that a command may carry
	maxNesting  = 8
)

var (
	encMode, _ = cbor.EncOptions{
		Sort: cbor.SortCoreDeterministic, ShortestFloat: cbor.ShortestFloat16, NaNConvert: cbor.NaNConvert7e00,
		InfConvert: cbor.InfConvertFloat16, IndefLength: cbor.IndefLengthForbidden, TagsMd: cbor.TagsForbidden,
	}.EncMode()
	decLax, _    = decOptions(cbor.ExtraDecErrorNone).DecMode()
	decStrict, _ = decOptions(cbor.ExtraDecErrorUnknownField).DecMode()
)

func decOptions(extra cbor.ExtraDecErrorCond) cbor.DecOptions {
	return cbor.DecOptions{
		DupMapKey: cbor.DupMapKeyEnforcedAPF, IndefLength: cbor.IndefLengthForbidden, TagsMd: cbor.TagsForbidden,
		MaxArrayElements: maxElements, MaxMapPairs: 2 * MaxValues, MaxNestedLevels: maxNesting, ExtraReturnErrors: extra,
		UTF8: cbor.UTF8RejectInvalid,
	}
}

func mustEncode(v any) []byte {
	b, err := encMode.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("domain: encode %T: %v", v, err))
	}
	return b
}
