// Package tail implements the format of a continuous backup: the changes that an office has made since one nightly backup, its
// base. Package backup sends, stores and encrypts them.
//
// A tail is one file that only grows. It is a series of frames, each with a piece of the log or a change of the office file:
//
//	4 bytes  length of the state
//	4 bytes  length of the data
//	4 bytes  CRC32 of the data
//	4 bytes  CRC32 of the above and the state
//	         the State after this frame, as CBOR
//	         the data: an encrypted Piece
//
// Numbers are big-endian. The storing office can read only the states.
package tail

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mailstore/log"
)

// Position says how much of an office a backup contains.
type Position struct {
	_   struct{}   `cbor:",toarray"`
	Log log.Cursor `json:"log"`
	// StateSum is the Sum of the domain state.
	StateSum uint64 `json:"state"`
}

// State describes a tail up to one frame. The zero value describes an empty tail.
type State struct {
	_            struct{} `cbor:",toarray"`
	LogPieces    int      `json:"log_pieces"`
	OfficePieces int      `json:"office_pieces"`
	// LogBytes is the size of the log's extents.
	LogBytes int64    `json:"log_bytes"`
	End      Position `json:"end"`
	// SentAt is the time of the last frame, in Unix nanoseconds. It grows with each frame, even if the clock is set back.
	SentAt int64 `json:"sent_at"`
	// CompleteAt is the last time at which the tail had all changes, in Unix nanoseconds, or 0 if it never had.
	CompleteAt int64 `json:"complete_at"`
}

// Pieces returns the number of frames.
func (s State) Pieces() int { return s.LogPieces + s.OfficePieces }

// ErrFrame reports a frame that is damaged or incomplete.
var ErrFrame = errors.New("invalid frame of a continuous backup")

const (
	prefixBytes   = 16
	maxStateBytes = 256
	// MaxDataBytes bounds a piece. It allows for a whole domain state.
	MaxDataBytes = 256 << 20
)

// Head is the part of a frame before its data.
type Head struct {
	State     State
	DataBytes int64
	dataSum   uint32
	encoded   []byte
}

// NewHead returns the head for the given data.
func NewHead(state State, data []byte) (Head, error) {
	encoded, err := cbor.Marshal(state)
	if err != nil {
		return Head{}, err
	}

	b := binary.BigEndian.AppendUint32(nil, uint32(len(encoded)))
	b = binary.BigEndian.AppendUint32(b, uint32(len(data)))
	b = binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(data))
	b = binary.BigEndian.AppendUint32(b, crc32.Update(crc32.ChecksumIEEE(b), crc32.IEEETable, encoded))
	return ReadHead(bytes.NewReader(append(b, encoded...)))
}

// ReadHead reads a head. It returns io.EOF if r is empty.
func ReadHead(r io.Reader) (h Head, err error) {
	prefix := make([]byte, prefixBytes)
	if _, err := io.ReadFull(r, prefix); err != nil {
		return h, err
	}
	stateBytes := binary.BigEndian.Uint32(prefix)
	h.DataBytes = int64(binary.BigEndian.Uint32(prefix[4:]))
	h.dataSum = binary.BigEndian.Uint32(prefix[8:])
	if stateBytes == 0 || stateBytes > maxStateBytes || h.DataBytes > MaxDataBytes {
		return Head{}, ErrFrame
	}

	state := make([]byte, stateBytes)
	if _, err := io.ReadFull(r, state); err != nil {
		return Head{}, err
	}
	sum := crc32.Update(crc32.ChecksumIEEE(prefix[:12]), crc32.IEEETable, state)
	if sum != binary.BigEndian.Uint32(prefix[12:]) || cbor.Unmarshal(state, &h.State) != nil {
		return Head{}, ErrFrame
	}
	h.encoded = append(prefix, state...)
	return h, nil
}

// Copy writes the frame to w, and takes its data from r. If the data has another checksum, the error is ErrFrame.
func (h Head) Copy(w io.Writer, r io.Reader) error {
	if _, err := w.Write(h.encoded); err != nil {
		return err
	}
	sum := crc32.NewIEEE()
	if _, err := io.CopyN(io.MultiWriter(w, sum), r, h.DataBytes); err != nil {
		return err
	}
	if sum.Sum32() != h.dataSum {
		return ErrFrame
	}
	return nil
}

// Frame is a frame in a file. The zero value stands for the start of the file.
type Frame struct {
	Head
	Offset int64
}

// End returns the offset of the next frame.
func (f Frame) End() int64 { return f.Offset + int64(len(f.encoded)) + f.DataBytes }

// Data returns the frame's data.
func (f Frame) Data(file io.ReaderAt) io.Reader {
	return io.NewSectionReader(file, f.End()-f.DataBytes, f.DataBytes)
}

// Walk calls visit with each frame from an offset on, until the file ends or a head is invalid.
func Walk(file *io.SectionReader, offset int64, visit func(Frame) error) error {
	for {
		head, err := ReadHead(io.NewSectionReader(file, offset, file.Size()-offset))
		f := Frame{Head: head, Offset: offset}
		if isInvalid(err) || err == nil && f.End() > file.Size() {
			return nil
		}
		if err == nil {
			err = visit(f)
		}
		if err != nil {
			return err
		}
		offset = f.End()
	}
}

func isInvalid(err error) bool {
	return errors.Is(err, ErrFrame) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// Last returns the last complete frame of a file. hint is the offset of an earlier result, or 0. Each frame is synced before
// the next begins, so only the last one can be torn.
func Last(file *io.SectionReader, hint int64) (Frame, error) {
	var previous, last Frame
	err := Walk(file, min(hint, file.Size()), func(f Frame) error {
		previous, last = last, f
		return nil
	})
	if err == nil {
		err = last.Copy(io.Discard, last.Data(file))
	}
	if isInvalid(err) {
		last, err = previous, nil
	}

	if err == nil && last.End() == 0 && hint > 0 {
		return Last(file, 0)
	}
	return last, err
}
