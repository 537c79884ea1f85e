package tail

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/fxamacker/cbor/v2"
	"github.com/klauspost/compress/zstd"

	"posthouse/mailstore/log"
	"posthouse/mesh/domain"
)

// Piece is the content of a frame. It is stored as CBOR, compressed with zstd.
type Piece struct {
	// Base is the time of the nightly backup, in Unix nanoseconds.
	Base int64 `cbor:"1,keyasint"`
	// Number counts the pieces of the log, or those of the office, from 1.
	Number  int          `cbor:"2,keyasint"`
	Extents []log.Extent `cbor:"3,keyasint,omitempty"`
	// Rows has the metas of the urgent records of log.KindRows that are later than the extents. Only the last piece's count.
	Rows [][]byte `cbor:"7,keyasint,omitempty"`

	// Office is the office file without its domain state. It has the node's key, which a forger lacks and cannot copy from the base.
	Office []byte `cbor:"4,keyasint,omitempty"`
	// State turns the previous domain state into the current one.
	State []Run `cbor:"5,keyasint,omitempty"`
	// StateHash is the SHA-256 of the result, so that a forged earlier piece cannot alter it.
	StateHash []byte `cbor:"6,keyasint,omitempty"`
}

// Run is a part of the previous snapshot, followed by new bytes.
type Run struct {
	_            struct{} `cbor:",toarray"`
	Offset, Size uint32
	Data         []byte
}

const windowBytes = 1 << 20

// Compressor writes pieces. The zero value is ready for use by one goroutine.
type Compressor struct{ encoder *zstd.Encoder }

// Write writes a piece in its stored form.
func (c *Compressor) Write(w io.Writer, p Piece) error {
	plain, err := cbor.Marshal(p)
	if err == nil && c.encoder == nil {
		c.encoder, err = zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(windowBytes),
			zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithAllLitEntropyCompression(true), zstd.WithEncoderCRC(false))
	}
	if err != nil {
		return err
	}

	_, err = w.Write(c.encoder.EncodeAll(plain, nil))
	return err
}

// ReadPiece reads what a Compressor has written.
func ReadPiece(r io.Reader) (p Piece, err error) {
	plain, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(windowBytes))
	if err != nil {
		return p, err
	}
	defer plain.Close()

	err = cbor.NewDecoder(io.LimitReader(plain, MaxDataBytes)).Decode(&p)
	return p, err
}

// Sum identifies a snapshot of the domain state.
func Sum(snapshot []byte) uint64 {
	hash := sha256.Sum256(snapshot)
	return binary.BigEndian.Uint64(hash[:])
}

// SetState stores the records of a snapshot that the previous one lacks. previous may be nil.
func (p *Piece) SetState(previous, snapshot []byte) {
	offsets := map[string]uint32{}
	offset := uint32(0)
	for record := range domain.SnapshotRecords(previous) {
		offsets[string(record)] = offset
		offset += uint32(len(record))
	}

	p.State = []Run{{}}
	for record := range domain.SnapshotRecords(snapshot) {
		run := &p.State[len(p.State)-1]
		offset, isKnown := offsets[string(record)]
		switch {
		case !isKnown:
			run.Data = append(run.Data, record...)
		case len(run.Data) == 0 && offset == run.Offset+run.Size:
			run.Size += uint32(len(record))
		default:
			p.State = append(p.State, Run{Offset: offset, Size: uint32(len(record))})
		}
	}

	hash := sha256.Sum256(snapshot)
	p.StateHash = hash[:]
}

// ApplyState returns the snapshot that SetState was given. An error matches log.ErrDamaged.
func (p *Piece) ApplyState(previous []byte) (snapshot []byte, err error) {
	for _, run := range p.State {
		end := int64(run.Offset) + int64(run.Size)
		if end > int64(len(previous)) || len(snapshot) > MaxDataBytes {
			return nil, fmt.Errorf("a change of the company state is out of bounds: %w", log.ErrDamaged)
		}
		snapshot = append(snapshot, previous[run.Offset:end]...)
		snapshot = append(snapshot, run.Data...)
	}

	if hash := sha256.Sum256(snapshot); string(hash[:]) != string(p.StateHash) {
		return nil, fmt.Errorf("a change does not fit the company state: %w", log.ErrDamaged)
	}
	return snapshot, nil
}
