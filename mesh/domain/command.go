package domain

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mesh"
)

// Kind is the permanent number of a command type.
type Kind uint16

// The command kinds. Never renumber one. Each also needs an entry in kinds.
const (
	KindFound         Kind = 1
	KindPromote       Kind = 2
	KindFinalize      Kind = 3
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

type kindInfo struct {
	name string
	min  uint32
	// plain selects the commands of this kind that a plain member may propose.
	plain plainRule
	new   func() Body
}

// plainRule reports whether the plain member from may propose b. A plain member could be stolen, so it may change only
// its own record and the passwords of the users that it hosts.
type plainRule func(s *state, b Body, from mesh.NodeID) bool

// candidatesOnly is the rule for commands that a plain member may never propose.
func candidatesOnly(*state, Body, mesh.NodeID) bool { return false }

// kinds lists the commands that this build can apply.
var kinds = map[Kind]kindInfo{
	KindFound:         {"found", 1, candidatesOnly, func() Body { return new(Found) }},
	KindPromote:       {"promote", 1, candidatesOnly, func() Body { return new(Promote) }},
	KindFinalize:      {"finalize", finalLevel, candidatesOnly, func() Body { return new(Finalize) }},
	KindAdmitNode:     {"admit node", 1, candidatesOnly, func() Body { return new(AdmitNode) }},
	KindRevokeNode:    {"revoke node", 1, candidatesOnly, func() Body { return new(RevokeNode) }},
	KindUpdateNode:    {"update node", 1, ownAddresses, func() Body { return new(UpdateNode) }},
	KindReplaceNode:   {"replace node", 1, candidatesOnly, func() Body { return new(ReplaceNode) }},
	KindReportVersion: {"report version", 1, ownVersion, func() Body { return new(ReportVersion) }},
	KindRenewNode:     {"renew node", 1, ownRenewal, func() Body { return new(RenewNode) }},
	KindCreateUser:    {"create user", 1, candidatesOnly, func() Body { return new(CreateUser) }},
	KindUpdateUser:    {"update user", 1, candidatesOnly, func() Body { return new(UpdateUser) }},
	KindDeleteUser:    {"delete user", 1, candidatesOnly, func() Body { return new(DeleteUser) }},
	KindSetPassword:   {"set password", 1, ownUsers, func() Body { return new(SetPassword) }},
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

// MinVersion returns the level from which nodes know a kind. ok is false if this build does not know it.
func MinVersion(k Kind) (level uint32, ok bool) { i, ok := kinds[k]; return i.min, ok }

// Body is the part of a command that depends on its kind.
type Body interface {
	kind() Kind
	// check rejects a command that is invalid in any state.
	check() Result
	// apply changes s and returns the journal text. It changes nothing unless the result is OK.
	apply(s *state, c *Command) (Result, string)
}

// Command is one change of the domain state.
type Command struct {
	ID    mesh.ID     // random; a repeated ID gets the first result and is not applied again
	Actor string      // who requested it, such as "alice@company.com" or "posthouse on plzen"
	Via   mesh.NodeID // the proposing node; set by Prepare
	At    Time        // the master's clock; set by Prepare
	Body  Body
	// Seal holds the secrets that the command reseals. Only the master attaches it, in Prepare. It applies only if the
	// command succeeds.
	Seal *Reseal
	// IfUnchanged makes the command conditional. It is a result of Machine.Fingerprint, and Prepare refuses the command
	// as Stale if the master's fingerprint differs. It never reaches the log.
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
	// MaxCommand limits an encoded command, in bytes. A group of 10,000 members fits.
	MaxCommand = 1 << 20
	maxActor   = 400
)

// Errors that are not command results. If Apply returns one, the caller stops Raft.
var (
	// ErrUnknownCommand means that a newer version created the command. Skipping it would make this node's state
	// diverge.
	ErrUnknownCommand = errors.New("the domain state holds a command that this version does not know")
	// ErrIndex means that the command's index is not above the applied one.
	ErrIndex = errors.New("command index is not above the applied index")
	// ErrVersion means that some admitted node does not know the kind yet.
	ErrVersion = errors.New("not every node knows this kind of command yet")
	// ErrMalformed means that the bytes are not a valid command.
	ErrMalformed = errors.New("malformed command")
)

// Encode returns the bytes to propose. A command with a zero ID or a nil Body
// is a bug and panics.
func (c *Command) Encode() []byte {
	if c.ID.IsZero() || c.Body == nil {
		panic("domain: command without id or body")
	}
	w := wireCommand{commandVersion, c.Body.kind(), c.ID, c.Actor, c.Via, c.At, mustEncode(withEmptyLists(c.Body)), nil, c.IfUnchanged}
	if c.Seal != nil {
		w.Seal = mustEncode(c.Seal)
	}
	return mustEncode(w)
}

// withEmptyLists returns b, or a copy in which pointers to nil slices point to empty ones. CBOR encodes a nil slice as
// null, which every release decodes as a nil pointer, and so as "no change" instead of "none".
func withEmptyLists(b Body) Body {
	nonNil := func(list *[]string) *[]string {
		if list != nil && *list == nil {
			return &[]string{}
		}
		return list
	}
	switch b := b.(type) {
	case *UpdateUser:
		c := *b
		c.Aliases = nonNil(b.Aliases)
		c.SendAs = nonNil(b.SendAs)
		return &c
	case *UpdateNode:
		c := *b
		c.Addresses = nonNil(b.Addresses)
		return &c
	}
	return b
}

// Decode strictly parses the result of Encode. It returns ErrUnknownCommand for a kind or field that this build does
// not know, and ErrMalformed for any other fault.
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

// Prepare readies a command for proposal. The master calls it with its own clock and the authenticated sender. It
// rejects a command that is malformed, unknown to some admitted node, forbidden to the sender or stale, or that fails
// CheckReserve. If the command changes a home or the candidates, Prepare attaches the resealed secrets that this node
// can open. It changes no state, and is the only step that uses randomness (the Keyring's).
func (m *Machine) Prepare(command []byte, from mesh.NodeID, now time.Time) ([]byte, error) {
	c, err := Decode(command)
	if err != nil {
		return nil, err
	}
	if r := first(c.Body.check(), checkNewCommand(c.Body)); r.Code != OK {
		return nil, r.Err()
	}
	if err := m.MayPropose(c.Body.kind()); err != nil {
		return nil, err
	}
	if r := m.allow(c, from); r.Code != OK {
		return nil, r.Err()
	}
	if err := cmp.Or(m.checkUnchanged(c), m.checkReserve(c), m.checkRelays(c.Body), m.checkUnverified(c.Body)); err != nil {
		return nil, err
	}
	c.Via, c.At, c.Seal, c.IfUnchanged = from, TimeOf(now), nil, nil
	if err := m.attach(c); err != nil {
		return nil, fmt.Errorf("seal the secrets anew: %w", err)
	}
	return c.Encode(), nil
}

// checkNewCommand applies the rules that hold only for new commands, and clears read-only fields. check cannot enforce
// them, because earlier versions accepted such commands, and their logs must replay as they did then.
func checkNewCommand(b Body) Result {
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

// allow checks whether the master accepts a command from a node. It accepts all from itself and other candidates. A
// plain member's commands are subject to their kind's rule, and the journal names that node as their actor.
func (m *Machine) allow(c *Command, from mesh.NodeID) Result {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if len(m.s.lineages) == 0 || m.keyring != nil && from == m.keyring.Self() {
		return Result{}
	}
	r := m.s.allows(c.Body, from)
	if n := m.s.nodes[from]; r.Code == OK && !n.Candidate() {
		c.Actor = SystemActor(n.Name)
	}
	return r
}

// Allows checks, against this copy of the state, whether the master would accept b from a node.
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

// MayPropose checks that every admitted node knows a kind. The error names one that does not, and wraps ErrVersion.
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

// Encoding is deterministic, and decoding is bounded.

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
		MaxArrayElements: maxElements, MaxMapPairs: 2 * FinalLimits().Values, MaxNestedLevels: maxNesting, ExtraReturnErrors: extra,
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
