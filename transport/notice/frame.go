package notice

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mesh"
)

// Each frame of a stream holds the sender's complete state: its length (4 bytes, big endian), then CBOR.
const (
	version  = 1
	maxFrame = 64 + MaxMailboxes*len(mesh.MailboxID{}) // bytes after the length
)

// MaxMailboxes limits the number of mailboxes reported as full. Peers keep accepting mail for any others.
const MaxMailboxes = 4096

// errFrame is wrapped by every error for an invalid frame.
var errFrame = errors.New("not a notice")

// frame is Facts on the wire. A later version adds keys that this one ignores.
type frame struct {
	V    uint8  `cbor:"1,keyasint"`
	Full bool   `cbor:"2,keyasint,omitempty"`
	IDs  []byte `cbor:"3,keyasint,omitempty"` // of mailboxes, 16 bytes each
	Room uint64 `cbor:"4,keyasint,omitempty"`
}

var decMode = func() cbor.DecMode {
	m, err := cbor.DecOptions{MaxNestedLevels: 4, MaxArrayElements: 16, MaxMapPairs: 16}.DecMode()
	if err != nil {
		panic(err) // the options are constants
	}
	return m
}()

// encode returns the frame of f.
func encode(f Facts) ([]byte, error) {
	x := frame{V: version, Full: f.Full, Room: f.Room}
	for i := range f.Mailboxes {
		x.IDs = append(x.IDs, f.Mailboxes[i][:]...)
	}
	p, err := cbor.Marshal(&x)
	if err != nil {
		return nil, err
	}
	return append(binary.BigEndian.AppendUint32(make([]byte, 0, 4+len(p)), uint32(len(p))), p...), nil
}

// read reads the next frame. It returns io.EOF if the stream ends between frames.
func read(r io.Reader) (f Facts, err error) {
	var n [4]byte
	if _, err := io.ReadFull(r, n[:]); err != nil {
		return f, err
	}
	size := binary.BigEndian.Uint32(n[:])
	if size > uint32(maxFrame) {
		return f, fmt.Errorf("%w: %d bytes are too many", errFrame, size)
	}
	p, err := io.ReadAll(io.LimitReader(r, int64(size)))
	if err == nil && len(p) < int(size) {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return f, err
	}
	return decode(p)
}

func decode(p []byte) (f Facts, err error) {
	var x frame
	if err := decMode.Unmarshal(p, &x); err != nil {
		return f, fmt.Errorf("%w: %w", errFrame, err)
	}
	const size = len(mesh.MailboxID{})
	if x.V == 0 || len(x.IDs)%size != 0 || len(x.IDs) > MaxMailboxes*size {
		return f, fmt.Errorf("%w: version %d, %d bytes of ids", errFrame, x.V, len(x.IDs))
	}
	f.Full, f.Room = x.Full, x.Room
	for b := range slices.Chunk(x.IDs, size) {
		f.Mailboxes = append(f.Mailboxes, mesh.MailboxID(b))
	}
	return f.normalized(), nil
}

// normalized returns f with its mailboxes sorted, deduplicated and limited to MaxMailboxes.
func (f Facts) normalized() Facts {
	f.Mailboxes = slices.Clone(f.Mailboxes)
	slices.SortFunc(f.Mailboxes, compare)
	f.Mailboxes = slices.Compact(f.Mailboxes)
	f.Mailboxes = f.Mailboxes[:min(len(f.Mailboxes), MaxMailboxes)]
	return f
}

func compare(a, b mesh.MailboxID) int { return bytes.Compare(a[:], b[:]) }

func (f Facts) equal(g Facts) bool {
	return f.Full == g.Full && f.Room == g.Room && slices.Equal(f.Mailboxes, g.Mailboxes)
}

// has reports whether f lists a mailbox as full.
func (f Facts) has(m mesh.MailboxID) bool {
	_, ok := slices.BinarySearchFunc(f.Mailboxes, m, compare)
	return ok
}
