package replica

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"

	"github.com/fxamacker/cbor/v2"
)

const (
	maxFrameBytes = 64 << 20
	// maxElements bounds the array elements in a frame, all arrays together. An element of one byte can
	// take 140 bytes once decoded, so the size of the frame does not bound the memory.
	maxElements = 1 << 21
)

var errFrameSize = errors.New("a round exceeds the limit of 64 MiB of descriptions or two million messages and rows")

var decoding = func() cbor.DecMode {
	mode, err := cbor.DecOptions{MaxArrayElements: maxElements, MaxMapPairs: 64, IndefLength: cbor.IndefLengthForbidden}.DecMode()
	if err != nil {
		panic(err)
	}
	return mode
}()

// writeFrame writes the length of a value's CBOR, in 4 bytes, and then the CBOR. After errFrameSize, it has written nothing.
func writeFrame(w io.Writer, v any) error {
	b, err := cbor.Marshal(v)
	if err != nil {
		return err
	}
	if len(b) > maxFrameBytes || countElements(b) > maxElements {
		return errFrameSize
	}
	if _, err = w.Write(binary.BigEndian.AppendUint32(nil, uint32(len(b)))); err == nil {
		_, err = w.Write(b)
	}
	return err
}

// readFrame returns io.EOF only if the stream ends before the frame.
func readFrame(r io.Reader, v any) error {
	var length [4]byte
	if _, err := io.ReadFull(r, length[:]); err != nil {
		return err
	}
	size := int64(binary.BigEndian.Uint32(length[:]))
	if size > maxFrameBytes {
		return errFrameSize
	}
	var b bytes.Buffer // grows only with what arrives
	if _, err := io.CopyN(&b, r, size); err != nil {
		return unexpected(err)
	}
	if err := decoding.Wellformed(b.Bytes()); err != nil {
		return unexpected(err)
	}
	if countElements(b.Bytes()) > maxElements {
		return errFrameSize
	}
	return decoding.Unmarshal(b.Bytes(), v)
}

// countElements adds up the lengths of the arrays in well-formed CBOR with definite lengths (RFC 8949 section 3).
func countElements(b []byte) (n uint64) {
	const byteString, textString, array, firstLong = 2, 3, 4, 24
	for len(b) > 0 {
		major, argument := b[0]>>5, uint64(b[0]&31)
		if b = b[1:]; argument >= firstLong {
			size := 1 << (argument - firstLong)
			argument = 0
			for _, x := range b[:size] {
				argument = argument<<8 | uint64(x)
			}
			b = b[size:]
		}
		switch major {
		case byteString, textString:
			b = b[argument:]
		case array:
			n += argument
		}
	}
	return n
}
