// Package replica keeps a copy of a mailbox current at another node, with its folders, UIDs, flags,
// delivery IDs, recoverable deleted mail and associated rows.
//
// The home sends rounds. A round carries the changes since the replica's checkpoint, so its cost does
// not depend on the size of the mailbox, and rounds for many mailboxes share one exchange. The package
// does not decide where replicas are stored or when to send; see appliance/data/replicas/replicator and DESIGN.md.
package replica

import (
	"bufio"
	"crypto/sha256"
	"errors"
	"io"

	"posthouse/mailstore"
	"posthouse/mailstore/journal"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/transport"
)

// Deps are the stores of either end.
type Deps struct {
	Store   *mailstore.Store
	Rows    *rows.Store
	Journal *journal.Journal
	// RowPrefixes returns the key prefixes of a mailbox's rows. Each is also the space in which they are changed.
	RowPrefixes func(mesh.MailboxID) []string
	// History is needed only at a home that sends marks.
	History History
}

// Mark is a random point in the history of a home's disk. A copy of the disk lacks all later marks. The zero value means none.
type Mark struct {
	Seq    uint64 `cbor:"1,keyasint"`
	Random uint64 `cbor:"2,keyasint"`
}

// History is what a home knows about its own marks.
type History interface {
	// Contains reports whether a mark is part of this disk's history.
	Contains(Mark) bool
	// ReportFork is called if a replica is from another history, and the mailbox has not been renewed since. It must not block.
	ReportFork()
}

// Checkpoint is the state of a replica after its last finished round.
type Checkpoint struct {
	// Round counts the changes to the replica. The home's next round must name it.
	Round    uint64             `cbor:"1,keyasint,omitempty"`
	Position mailstore.Position `cbor:"2,keyasint"`
	// IsComplete reports that the first copy has finished.
	IsComplete bool `cbor:"3,keyasint,omitempty"`
	// IsDiverged reports that the home's mailbox is not a continuation of this complete replica, which
	// therefore accepts no more rounds.
	IsDiverged bool `cbor:"4,keyasint,omitempty"`
	// AsOf is when the replica last had every change, in Unix seconds by its own node's clock.
	AsOf int64 `cbor:"5,keyasint,omitempty"`
	// Mark follows the last round in the home's history. It means nothing to another home. It is older, or zero, if the home
	// sent none with that round.
	Mark Mark `cbor:"6,keyasint,omitzero"`
	// Incarnation counts the home's rollbacks before the last round. The Holder sets it; it is nil if an older version stored the checkpoint.
	Incarnation *uint64 `cbor:"7,keyasint,omitempty"`
	// Untrusted is the office whose removals the next round may carry, if those must be safeguarded. The Holder sets it, and
	// a round that is not partial resets it.
	Untrusted mesh.NodeID `cbor:"8,keyasint,omitempty"`
}

// MaxRounds is the number of rounds that one exchange can carry.
const MaxRounds = 256

// These errors end one round without affecting the others in its exchange.
var (
	// ErrStale reports that the replica is not at the checkpoint that the round assumed.
	ErrStale = errors.New("the replica has changed")
	// ErrNoRoom reports that the replica's node lacks disk space.
	ErrNoRoom = errors.New("not enough disk space for the replica")
)

// request opens an exchange. A reply follows. If that accepts any delta, the home sends the shared
// bodies of all, then the missing messages and rows of each, and a second reply ends the exchange.
type request struct {
	Plans []plan `cbor:"1,keyasint,omitempty"`
	// IsHeartbeat confirms that all of the home's replicas are current, except for those in Behind. It
	// gets no reply.
	IsHeartbeat bool             `cbor:"2,keyasint,omitempty"`
	Behind      []mesh.MailboxID `cbor:"3,keyasint,omitempty"`
	// Mark becomes the Checkpoint.Mark of each round that succeeds.
	Mark Mark `cbor:"4,keyasint,omitzero"`
	// WaitMillis is the time since the oldest delta was described. Storing the mark takes seconds on a slow disk.
	WaitMillis uint32 `cbor:"5,keyasint,omitempty"`
}

// plan describes one round. Without a delta, it asks for the checkpoint.
type plan struct {
	Mailbox mesh.MailboxID   `cbor:"1,keyasint"`
	Version uint64           `cbor:"2,keyasint"` // the mailbox's home version
	Round   uint64           `cbor:"3,keyasint,omitempty"`
	Delta   *mailstore.Delta `cbor:"4,keyasint,omitempty"`
	// Bytes is the size of the whole mailbox.
	Bytes int64 `cbor:"5,keyasint,omitempty"`
	// Rows has the changed rows, oldest first.
	Rows []row `cbor:"6,keyasint,omitempty"`
	// ListsRows reports that RowList names every row.
	ListsRows bool        `cbor:"7,keyasint,omitempty"`
	RowList   []rows.Name `cbor:"8,keyasint,omitempty"`
	// WantsDigest asks for answer.RowsDigest along with the checkpoint.
	WantsDigest bool `cbor:"9,keyasint,omitempty"`
	// IsDiverged replaces a delta that cannot be made; see mailstore.ErrDiverged.
	IsDiverged bool `cbor:"10,keyasint,omitempty"`
	// PagedDelta replaces Delta if RowList does not fit. The pages of rows.Store.SendPages then follow the messages.
	PagedDelta *mailstore.Delta `cbor:"11,keyasint,omitempty"`
}

// row is the new value of a row, or nil if it was deleted.
type row struct {
	_     struct{} `cbor:",toarray"`
	Key   string
	Value []byte
}

type reply struct {
	Answers []answer `cbor:"1,keyasint,omitempty"` // one for each plan
}

type answer struct {
	Error string `cbor:"1,keyasint,omitempty"`
	// Reason is 1 + the index of the error in reasons, or 0 for any other error.
	Reason      int         `cbor:"2,keyasint,omitempty"`
	Checkpoint  *Checkpoint `cbor:"3,keyasint,omitempty"`
	RowsDigest  []byte      `cbor:"4,keyasint,omitempty"`
	Missing     []int       `cbor:"5,keyasint,omitempty"` // indexes into Delta.Messages
	MissingRows []int       `cbor:"6,keyasint,omitempty"` // indexes into RowList
	Repaired    int         `cbor:"7,keyasint,omitempty"`
	// WantsRound asks for a round even if nothing has changed.
	WantsRound bool `cbor:"8,keyasint,omitempty"`
	// Bodies has the indexes of the offered messages whose bodies the node lacks. Each body is named in only
	// one answer of a reply. Messages that share a body are not in Missing.
	Bodies []int `cbor:"9,keyasint,omitempty"`
}

// reasons lists the errors that keep their identity between nodes. Its order is part of the protocol.
func reasons() []error { return []error{ErrStale, ErrNoRoom, mailstore.ErrDiverged} }

func refusal(err error) answer {
	for i, reason := range reasons() {
		if errors.Is(err, reason) {
			return answer{Error: err.Error(), Reason: i + 1}
		}
	}
	return answer{Error: err.Error()}
}

func (a *answer) err() error {
	if all := reasons(); a.Reason > 0 && a.Reason <= len(all) {
		return all[a.Reason-1]
	}
	if a.Error != "" {
		return errors.New(a.Error)
	}
	return nil
}

// header precedes the bytes of a message, which are followed by one bodyStatus.
type header struct {
	Size      int64  `cbor:"1,keyasint,omitempty"`
	Delivered []byte `cbor:"2,keyasint,omitempty"` // the transport.MessageID, if any
}

func (h *header) delivered() (id transport.MessageID) {
	if len(h.Delivered) == len(id) {
		copy(id[:], h.Delivered)
	}
	return id
}

// The bytes of a message may turn out to be unreadable after its header was sent.
const (
	bodyIntact  = 0
	bodyDamaged = 1 // the round continues without the message
	bodyFailed  = 2 // the round fails, and is repeated
)

// Conn is a stream between a home and the node that stores its replicas. It carries one exchange at a time.
type Conn struct {
	r      *bufio.Reader
	w      *pieceWriter
	buffer []byte // for copying messages
}

// NewConn returns a Conn over c.
func NewConn(c io.ReadWriter) *Conn {
	const size = 64 << 10
	return &Conn{r: bufio.NewReaderSize(c, size), w: &pieceWriter{w: c}, buffer: make([]byte, size)}
}

func (c *Conn) send(v any) error {
	if err := writeFrame(c.w, v); err != nil {
		return err
	}
	return c.w.Flush()
}

// rowStream implements rows.Stream.
type rowStream struct{ *Conn }

func (s rowStream) Write(v any) error { return writeFrame(s.w, v) }

func (s rowStream) Read(v any) error {
	if err := s.w.Flush(); err != nil {
		return err
	}
	return unexpected(readFrame(s.r, v))
}

func digest(names []rows.Name) []byte {
	h := sha256.New()
	for _, n := range names {
		h.Write(append(append([]byte(n.Key), 0), n.Sum...))
	}
	return h.Sum(nil)[:16]
}
