package domain

import (
	"fmt"

	"posthouse/mesh"
)

// Code is the outcome of a command. It is part of the state, and so the same on every node.
type Code uint16

// The codes. Never renumber one.
const (
	OK           Code = 0
	Invalid      Code = 1  // malformed or against a rule; Text has the details
	NotFound     Code = 2  // the object does not exist
	NameTaken    Code = 3  // a name or address is already in use
	Conflict     Code = 4  // the object does not have the expected version
	InUse        Code = 5  // other objects still need it
	TokenUnknown Code = 6  // no such join token
	TokenExpired Code = 7  // the join token has expired
	TokenUsed    Code = 8  // single-use, and another node used it
	TokenRevoked Code = 9  // the join token was revoked
	TokenName    Code = 18 // the join token is for another node name
	KeyRevoked   Code = 10 // that node key was revoked
	NotPending   Code = 11 // the join request was rejected or has expired
	NotFounded   Code = 12 // the mesh has to be founded first
	Founded      Code = 13 // it was founded before
	WrongLineage Code = 14 // not a successor of the current lineage
	Limit        Code = 15 // a limit on the number of objects was reached
	Resealed     Code = 16 // sealed to an outdated set of nodes: seal it again and retry
	Forbidden    Code = 17 // the proposing node may not make this change
	Stale        Code = 19 // the values behind Command.IfUnchanged have changed; only Prepare returns it
)

var codeNames = map[Code]string{
	OK: "ok", Invalid: "invalid", NotFound: "not found", NameTaken: "name taken", Conflict: "conflict", InUse: "in use",
	TokenUnknown: "token unknown", TokenExpired: "token expired", TokenUsed: "token used", TokenRevoked: "token revoked",
	TokenName:  "token for another node",
	KeyRevoked: "key revoked", NotPending: "not pending", NotFounded: "not founded", Founded: "already founded",
	WrongLineage: "wrong lineage", Limit: "limit", Resealed: "resealed", Forbidden: "forbidden", Stale: "stale",
}

func (c Code) String() string {
	if s, ok := codeNames[c]; ok {
		return s
	}
	return fmt.Sprintf("code(%d)", uint16(c))
}

// Result is the result of a command.
type Result struct {
	Code  Code        `cbor:"1,keyasint"`
	Text  string      `cbor:"2,keyasint,omitempty"` // a sentence for users; "" with OK
	Index uint64      `cbor:"3,keyasint"`           // the index at which the command was first applied
	Node  mesh.NodeID `cbor:"4,keyasint,omitempty"` // the admitted node, also for a repeated admission
}

// Err returns nil for OK, and otherwise a *Refusal.
func (r Result) Err() error {
	if r.Code == OK {
		return nil
	}
	return &Refusal{r}
}

// Refusal is a result other than OK, as an error.
type Refusal struct{ Result Result }

func (r *Refusal) Error() string { return r.Result.Text }

// Answer returns the encoded result; see election.Machine.
func (r *Refusal) Answer() []byte { return EncodeResult(r.Result) }

func no(c Code, format string, args ...any) Result {
	return Result{Code: c, Text: fmt.Sprintf(format, args...)}
}

// EncodeResult encodes a result for the master to send to the proposing node.
func EncodeResult(r Result) []byte { return mustEncode(r) }

// DecodeResult parses the output of EncodeResult.
func DecodeResult(b []byte) (r Result, err error) {
	if err := decLax.Unmarshal(b, &r); err != nil {
		return Result{}, fmt.Errorf("read the result of a command: %w", err)
	}
	return r, nil
}
