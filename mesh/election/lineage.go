package election

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mesh"
)

// Lineage is one unbroken history of the domain state.
type Lineage struct {
	ID         mesh.ID `cbor:"1,keyasint"`
	Generation uint64  `cbor:"2,keyasint"`
	// Fork is the last index that it is known to share with the previous lineage.
	Fork uint64 `cbor:"3,keyasint,omitempty"`
}

// chain is a lineage with its ancestors, oldest first. A node that belongs to no mesh has an empty chain.
type chain []Lineage

func (c chain) current() (l Lineage) {
	if len(c) > 0 {
		l = c[len(c)-1]
	}
	return l
}

// relation is how a peer's chain relates to ours.
type relation uint8

const (
	same      relation = iota
	ahead              // theirs was promoted later: we follow
	behind             // ours was promoted later: they will follow
	apart              // both were promoted to the same generation: an administrator must decide
	unrelated          // nothing in common: another mesh
)

func (c chain) compare(theirs chain) relation {
	mine, other := c.current(), theirs.current()
	switch {
	case mine.ID == other.ID && len(c) > 0 == (len(theirs) > 0):
		return same
	case len(c) == 0:
		return ahead
	case len(theirs) == 0:
		return behind
	case c[0].ID != theirs[0].ID:
		return unrelated
	case other.Generation > mine.Generation:
		return ahead
	case other.Generation < mine.Generation:
		return behind
	}
	return apart
}

// fork returns the last index that both chains are known to share.
func (c chain) fork(theirs chain) uint64 {
	shared := 0
	for shared < min(len(c), len(theirs)) && c[shared].ID == theirs[shared].ID {
		shared++
	}
	at := ^uint64(0)
	for _, rest := range []chain{c[shared:], theirs[shared:]} {
		if len(rest) > 0 {
			at = min(at, rest[0].Fork)
		}
	}
	return at
}

// header opens every Raft connection, in both directions. It is sent as a 2-byte big-endian length followed by CBOR.
type header struct {
	Version uint8 `cbor:"1,keyasint"`
	Chain   chain `cbor:"2,keyasint"`
	// HasRepeats is always set. Release 1.6 uses repeatConn only if the other end sets it.
	HasRepeats bool `cbor:"3,keyasint,omitempty"`
}

const (
	headerVersion = 1
	maxHeader     = 8 << 10
	// maxChain is how many lineages a mesh can have. Each takes a manual promotion.
	maxChain = 64
	// handshakeTime limits the exchange, which is one round trip on the slowest line.
	handshakeTime = 5 * time.Second
)

var headerDec, _ = cbor.DecOptions{MaxArrayElements: maxChain, MaxMapPairs: 16, MaxNestedLevels: 6, IndefLength: cbor.IndefLengthForbidden,
	TagsMd: cbor.TagsForbidden}.DecMode()

func writeHeader(w io.Writer, h header) error {
	b, err := cbor.Marshal(h)
	if err != nil {
		return fmt.Errorf("write the lineage header: %w", err)
	}
	if _, err := w.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(b))), b...)); err != nil {
		return fmt.Errorf("write the lineage header: %w", err)
	}
	return nil
}

func readHeader(r io.Reader) (*header, error) {
	n := make([]byte, 2)
	if _, err := io.ReadFull(r, n); err != nil {
		return nil, fmt.Errorf("read the lineage header: %w", err)
	}
	size := binary.BigEndian.Uint16(n)
	if size > maxHeader {
		return nil, fmt.Errorf("read the lineage header: %d bytes", size)
	}
	b := make([]byte, size)
	if _, err := io.ReadFull(r, b); err != nil {
		return nil, fmt.Errorf("read the lineage header: %w", err)
	}
	return parseHeader(b)
}

func parseHeader(b []byte) (*header, error) {
	var h header
	if err := headerDec.Unmarshal(b, &h); err != nil {
		return nil, fmt.Errorf("read the lineage header: %w", err)
	}
	for i, l := range h.Chain {
		if l.ID.IsZero() || l.Generation == 0 || i > 0 && l.Generation <= h.Chain[i-1].Generation {
			return nil, fmt.Errorf("read the lineage header: lineage %d is invalid", i)
		}
	}
	return &h, nil
}

// exchange sends our chain and reads the peer's. The dialing side sends first.
// It returns the stream for Raft.
func exchange(c net.Conn, mine chain, dialled bool) (_ net.Conn, theirs chain, err error) {
	if err := c.SetDeadline(time.Now().Add(handshakeTime)); err != nil {
		return nil, nil, fmt.Errorf("exchange lineages: %w", err)
	}

	sent := header{Version: headerVersion, Chain: mine, HasRepeats: true}
	var received *header
	if dialled {
		if err = writeHeader(c, sent); err == nil {
			received, err = readHeader(c)
		}
	} else {
		if received, err = readHeader(c); err == nil {
			err = writeHeader(c, sent)
		}
	}
	if err != nil {
		return nil, nil, err
	}

	if err := c.SetDeadline(time.Time{}); err != nil {
		return nil, nil, fmt.Errorf("exchange lineages: %w", err)
	}
	return newRepeatConn(c), received.Chain, nil
}
