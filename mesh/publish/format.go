package publish

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mesh"
)

// Rows are stored as CBOR under "state/OWNER" and "piece/OWNER/NAME". A stream carries one request and the frames of
// its response, each a 4-byte big-endian length followed by CBOR. Later versions may add keys, which this one ignores.
const (
	version     = 1
	stateKey    = "state/"
	maxRequest  = 64      // bytes
	maxFrame    = 1 << 20 // bytes
	framePieces = 1000
	frameData   = 256 << 10 // a frame takes no more pieces once it has this many bytes
)

func pieceKey(owner mesh.NodeID) string { return "piece/" + owner.String() + "/" }

// piece is the stored and wire form of a Piece.
type piece struct {
	V      uint8  `cbor:"1,keyasint,omitempty"` // only in a row
	Name   string `cbor:"2,keyasint,omitempty"` // only on the wire; a row has the name in its key
	Number uint64 `cbor:"3,keyasint"`
	At     int64  `cbor:"4,keyasint"` // Unix seconds
	Data   []byte `cbor:"5,keyasint,omitempty"`
	Gone   bool   `cbor:"6,keyasint,omitempty"`
	Sweep  uint64 `cbor:"7,keyasint,omitempty"` // only in a copy: the full fetch that the piece belongs to
}

func (x *piece) piece() Piece {
	return Piece{Data: x.Data, Number: x.Number, At: time.Unix(x.At, 0).UTC()}
}

func (x piece) row() []byte {
	x.V, x.Name = version, ""
	return encode(&x)
}

// state is the progress of a copy. For this node's own publication only Number is stored, and it is the number of the
// newest pruned removal.
type state struct {
	V        uint8  `cbor:"1,keyasint"`
	Epoch    uint64 `cbor:"2,keyasint,omitempty"`
	Number   uint64 `cbor:"3,keyasint"`
	Private  bool   `cbor:"4,keyasint,omitempty"` // the copy includes the pieces for candidates only
	Sweep    uint64 `cbor:"5,keyasint,omitempty"` // counts the full fetches
	Sweeping bool   `cbor:"6,keyasint,omitempty"` // the last full fetch is unfinished, so older pieces remain
	Bytes    int64  `cbor:"7,keyasint,omitempty"` // total size of the piece rows
	AsOf     int64  `cbor:"8,keyasint,omitempty"` // Unix seconds; 0 if the copy has never been complete
}

func (s *state) asOf() time.Time {
	if s.AsOf == 0 {
		return time.Time{}
	}
	return time.Unix(s.AsOf, 0).UTC()
}

// request asks for the changes since a copy's state.
type request struct {
	V       uint8  `cbor:"1,keyasint"`
	Epoch   uint64 `cbor:"2,keyasint,omitempty"`
	Number  uint64 `cbor:"3,keyasint,omitempty"`
	Private bool   `cbor:"4,keyasint,omitempty"`
}

// frame is one part of a response. Applying its pieces brings the copy up to Number.
type frame struct {
	V       uint8   `cbor:"1,keyasint"`
	Epoch   uint64  `cbor:"2,keyasint,omitempty"`
	Number  uint64  `cbor:"3,keyasint,omitempty"`
	Private bool    `cbor:"4,keyasint,omitempty"`
	Full    bool    `cbor:"5,keyasint,omitempty"` // all pieces follow; any others were removed
	More    bool    `cbor:"6,keyasint,omitempty"` // another frame follows
	Pieces  []piece `cbor:"7,keyasint,omitempty"`
}

// errFormat is wrapped by every error about malformed data from a peer.
var errFormat = errors.New("not a publication")

var decMode = func() cbor.DecMode {
	m, err := cbor.DecOptions{MaxNestedLevels: 4, MaxArrayElements: framePieces, MaxMapPairs: 16}.DecMode()
	if err != nil {
		panic(err) // the options are constants
	}
	return m
}()

func encode(v any) []byte {
	b, err := cbor.Marshal(v)
	if err != nil {
		panic(err) // plain structs
	}
	return b
}

func decode(b []byte, v any) error {
	if err := decMode.Unmarshal(b, v); err != nil {
		return fmt.Errorf("%w: %w", errFormat, err)
	}
	return nil
}

func write(w io.Writer, v any) error {
	b := encode(v)
	_, err := w.Write(append(binary.BigEndian.AppendUint32(make([]byte, 0, 4+len(b)), uint32(len(b))), b...))
	return err
}

func read(r io.Reader, limit uint32, v any) error {
	var n [4]byte
	if _, err := io.ReadFull(r, n[:]); err != nil {
		return err
	}
	size := binary.BigEndian.Uint32(n[:])
	if size > limit {
		return fmt.Errorf("%w: %d bytes exceeds the limit", errFormat, size)
	}
	b, err := io.ReadAll(io.LimitReader(r, int64(size)))
	if err == nil && len(b) < int(size) {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return err
	}
	return decode(b, v)
}

// readFrame reads a frame and checks its limits.
func readFrame(r io.Reader) (a frame, err error) {
	if err := read(r, maxFrame, &a); err != nil {
		return a, err
	}
	if a.V == 0 {
		return a, fmt.Errorf("%w: no version", errFormat)
	}
	for _, x := range a.Pieces {
		if x.Name == "" || len(x.Name) > MaxName || len(x.Data) > MaxData {
			return a, fmt.Errorf("%w: piece of %d bytes with a name of %d bytes", errFormat, len(x.Data), len(x.Name))
		}
	}
	return a, nil
}
