// Package publish replicates small named values (pieces of a few kilobytes) from one node to all
// others, such as the free/busy information of the users hosted there. Each node writes its own
// publication and keeps a durable copy of every other node's, so reads are local and work while the
// owner is unreachable.
//
// Each change receives the owner's next sequence number. Gossip announces only the latest number; a
// node that is behind fetches the newer changes from the owner over a stream. A node is trusted
// only for its own publication.
//
// The package does not interpret the pieces or know where users are hosted: the caller specifies
// the owner to read from. It is wired up in appliance/cluster/membership.
package publish

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/mesh"
)

// Service is the link service name of publication streams.
const Service = "publish/1"

// Audience selects the nodes that may receive the pieces of a kind.
type Audience uint8

// The audiences. A piece for Candidates is never sent to a plain member.
const (
	Members    Audience = 1
	Candidates Audience = 2
)

// Size limits of a piece.
const (
	MaxName = 255       // bytes
	MaxData = 256 << 10 // bytes
)

// Piece is the value that a node publishes under one name.
type Piece struct {
	Data   []byte
	Number uint64    // the owner's sequence number of the last change
	At     time.Time // time of that change by the owner's clock, in UTC and whole seconds
}

// Rows is a durable key-value store. It is safe for concurrent use.
type Rows interface {
	// Get returns nil for a key that has no value.
	Get(key string) ([]byte, error)
	// Scan calls each for every key that begins with prefix, and stops at the first error. The value is valid only
	// during the call.
	Scan(prefix string, each func(key string, value []byte) error) error
	// Update changes the rows atomically and returns once they are on disk. A nil value deletes a row. After an error,
	// including cancellation, either nothing has changed or the store has stopped.
	Update(ctx context.Context, rows map[string][]byte) error
}

// Deps holds the dependencies of a Publisher. Candidate and Now must not call the Publisher.
type Deps struct {
	Self mesh.NodeID
	Rows Rows
	// Kinds lists every kind of piece that this node publishes. The kind is the name up to the first slash, such as
	// "busy" in "busy/anna@company.test". Never change the audience of a kind; add a new kind instead.
	Kinds map[string]Audience
	// Epoch must change whenever the newest rows may have been lost and their numbers could be reused, as when the node
	// runs on an older copy of its disk.
	Epoch func() uint64
	// Changed is called when this node has published something. It must not block.
	Changed func()
	// Dial opens a stream to a node. ctx bounds the opening only.
	Dial func(ctx context.Context, node mesh.NodeID, service string) (net.Conn, error)
	// Candidate and Revoked report a node's status in the domain state.
	Candidate func(mesh.NodeID) bool
	Revoked   func(mesh.NodeID) bool
	Now       func() time.Time // the wall clock
	Name      func(mesh.NodeID) string
	Logger    *slog.Logger
}

// Publisher holds this node's publication and the copies of the others. It is safe
// for concurrent use.
type Publisher struct {
	d       Deps
	writing chan struct{} // a lock, held while changing this node's publication
	wake    chan struct{} // wakes Run to start following new owners

	mu     sync.Mutex // never held during I/O
	own    index
	owners map[mesh.NodeID]*owner
}

// New loads the stored publications. Run brings the copies up to date.
func New(d Deps) (*Publisher, error) {
	p := &Publisher{d: d, writing: make(chan struct{}, 1), wake: make(chan struct{}, 1), owners: map[mesh.NodeID]*owner{}}
	err := d.Rows.Scan(stateKey, func(key string, value []byte) error {
		id, err := mesh.ParseNodeID(strings.TrimPrefix(key, stateKey))
		if err != nil {
			return err
		}
		var s state
		if err := decode(value, &s); err != nil {
			return err
		}
		if id == d.Self {
			p.own.forgotten = s.Number
		} else {
			p.owner(id).copy = s
			p.owner(id).asOf = s.asOf()
		}
		return nil
	})
	if err == nil {
		err = p.scan(d.Self, "", func(x *piece) error {
			p.own.changes = append(p.own.changes, change{x.Number, x.Name, x.Gone})
			return nil
		})
	}
	if err != nil {
		return nil, fmt.Errorf("read publications: %w", err)
	}
	p.own.sort()
	return p, nil
}

// Get returns a piece from the local copy, or false if there is none. AsOf tells how current the copy is.
func (p *Publisher) Get(owner mesh.NodeID, name string) (Piece, bool) {
	x, err := p.read(owner, name)
	if err != nil {
		p.d.Logger.Error("a published piece cannot be read", "peer", p.d.Name(owner), "name", name, "err", err)
	}
	if x == nil || x.Gone {
		return Piece{}, false
	}
	return x.piece(), true
}

// Scan calls each, in name order, for every piece of an owner whose name begins with prefix. It stops at the first
// error and returns it.
func (p *Publisher) Scan(owner mesh.NodeID, prefix string, each func(name string, x Piece) error) error {
	return p.scan(owner, prefix, func(x *piece) error {
		if x.Gone {
			return nil
		}
		return each(x.Name, x.piece())
	})
}

// AsOf returns when the copy of an owner's publication was last known to be complete and current, by this node's clock.
// That is now if the owner is alive and has announced nothing newer, and zero if the copy has never been complete.
func (p *Publisher) AsOf(id mesh.NodeID) time.Time {
	if id == p.d.Self {
		return p.d.Now()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	o := p.owners[id]
	if o == nil {
		return time.Time{}
	}
	p.confirm(o)
	return o.asOf
}

func (p *Publisher) read(owner mesh.NodeID, name string) (*piece, error) {
	b, err := p.d.Rows.Get(pieceKey(owner) + name)
	if b == nil || err != nil {
		return nil, err
	}
	x := &piece{}
	if err := decode(b, x); err != nil {
		return nil, err
	}
	x.Name = name
	return x, nil
}

func (p *Publisher) scan(owner mesh.NodeID, prefix string, each func(*piece) error) error {
	key := pieceKey(owner)
	return p.d.Rows.Scan(key+prefix, func(k string, value []byte) error {
		var x piece
		if err := decode(value, &x); err != nil {
			return err
		}
		x.Name = strings.TrimPrefix(k, key)
		return each(&x)
	})
}

// index holds the last change of each name in this node's publication, ordered by sequence number.
type index struct {
	changes   []change
	removed   int    // number of removals in changes
	forgotten uint64 // sequence number of the newest pruned removal
}

type change struct {
	number uint64
	name   string
	gone   bool
}

func (i *index) sort() {
	slices.SortFunc(i.changes, func(a, b change) int { return cmp.Compare(a.number, b.number) })
	for _, c := range i.changes {
		if c.gone {
			i.removed++
		}
	}
}

// number returns the sequence number of the newest change, which is never pruned.
func (i *index) number() uint64 {
	if len(i.changes) == 0 {
		return 0
	}
	return i.changes[len(i.changes)-1].number
}

// after returns the index of the first change with a higher number.
func (i *index) after(number uint64) int {
	at, _ := slices.BinarySearchFunc(i.changes, number, func(c change, n uint64) int {
		if c.number <= n {
			return -1
		}
		return 1
	})
	return at
}

// drop removes the change with the given number.
func (i *index) drop(number uint64) {
	if at := i.after(number) - 1; at >= 0 && i.changes[at].number == number {
		if i.changes[at].gone {
			i.removed--
		}
		i.changes = slices.Delete(i.changes, at, at+1)
	}
}
