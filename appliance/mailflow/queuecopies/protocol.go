package queuecopies

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"

	"posthouse/transport"
	"posthouse/transport/link"
	"posthouse/transport/queue"
)

// A round is one stream of move.Conn frames:
//
//	origin                        holder
//	hello                 ──>
//	                      <──     welcome; if the sums differ, pages of listed copies up to an empty one
//	changes, up to opEnd  ──>
//	                      <──     receipt, once all is on disk
const service = "queuecopies/1"

const (
	// maxCopies bounds the copies of one origin at a holder, and so the memory for a list.
	maxCopies = 500_000
	// maxTransferBytes bounds an envelope with its recipients, as the relay does.
	maxTransferBytes = 4 << 20
	// copyOverheadBytes is added to a message's size for its envelope and rows.
	copyOverheadBytes = 2 << 10
	pageCopies        = 1024
)

// key identifies a copy among those of its origin. A revert can repeat Queue, but not for the same message.
type key struct {
	_       struct{} `cbor:",toarray"`
	Queue   queue.ID
	Message transport.MessageID
}

// history is a point in the origin's past at which it had the message on disk.
type history struct {
	_           struct{} `cbor:",toarray"`
	Mark        link.Mark
	Incarnation uint64
}

type hello struct {
	// Sum adds up the digests of the copies that the origin expects at the holder.
	Sum uint64 `cbor:"1,keyasint"`
	// StateIndex is the last change of the domain state that the origin has applied.
	StateIndex uint64 `cbor:"2,keyasint"`
}

type welcome struct {
	Error   string `cbor:"1,keyasint,omitempty"`
	HasList bool   `cbor:"2,keyasint,omitempty"`
	// RoomBytes and RoomCopies limit the new copies of this round.
	RoomBytes  int64 `cbor:"3,keyasint,omitempty"`
	RoomCopies int   `cbor:"4,keyasint,omitempty"`
}

// listed describes a copy at the holder.
type listed struct {
	_       struct{} `cbor:",toarray"`
	Key     key
	Digest  uint64
	History history
	// IsTakenOver is set if the message has moved to the holder's queue.
	IsTakenOver bool
}

// op is the kind of a change or a record. The numbers are stored: never reuse one.
type op uint8

const (
	opEnd       op = iota // ends a round; as a record, it confirms all copies of the origin
	opAdd                 // a new copy; its body follows
	opUpdate              // other recipients or states
	opDrop                // the origin has finished the message, or is responsible for it again
	opForgotten           // the origin was reverted to before the message; never a record
	opTakenOver           // only a record, which follows the message's ACCEPT
)

type change struct {
	Op      op      `cbor:"1,keyasint"`
	Key     key     `cbor:"2,keyasint"`
	Digest  uint64  `cbor:"3,keyasint,omitempty"`
	History history `cbor:"4,keyasint"`
	// Transfer is an encoded queue.Transfer.
	Transfer  []byte `cbor:"5,keyasint,omitempty"`
	SizeBytes int64  `cbor:"6,keyasint,omitempty"`
}

type receipt struct {
	Error string `cbor:"1,keyasint,omitempty"`
	// Refused lists the additions and updates that were invalid. The holder has no copy of those messages.
	Refused []key `cbor:"2,keyasint,omitempty"`
}

// digestOf summarizes a message's identity, and its recipients with their states. It is 0 only if there are no recipients.
func digestOf(id queue.ID, t *queue.Transfer) uint64 {
	if len(t.Rcpts) == 0 {
		return 0
	}
	var recipients []string
	for i := range t.Rcpts {
		recipients = append(recipients, t.Rcpts[i].Key())
	}

	hash := sha256.New()
	fmt.Fprintf(hash, "%s %s %q", id, t.Envelope.ID, t.Quarantine)
	for _, keys := range [][]string{recipients, t.Held, t.Released} {
		fmt.Fprintf(hash, " %q", slices.Sorted(slices.Values(keys))) // rerouting changes the order
	}
	return binary.BigEndian.Uint64(hash.Sum(nil)) | 1
}
