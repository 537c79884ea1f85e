package link

import (
	"encoding/binary"
	"fmt"
	"io"
	"sync"

	"github.com/klauspost/compress/zstd"
)

// A compressed stream consists of blocks in both directions. Each begins with 4 bytes, big-endian: its length, plus
// blockIsCompressed if the rest is a zstd frame (RFC 8878) rather than the data itself.
const (
	blockHead         = 4
	blockIsCompressed = 1 << 31
	maxBlock          = 128 << 10 // bytes, before and after decompression
	minCompressible   = 256       // shorter writes gain nothing
	// compressorRate is the bytes per second of a line from which compression would slow a stream down.
	compressorRate = 50 << 20
)

type blockBuffer [blockHead + maxBlock + 1<<10]byte // incompressible data grows by a few bytes

// codec compresses the blocks of all streams of an endpoint. It is safe for concurrent use.
type codec struct {
	encoder *zstd.Encoder
	decoder *zstd.Decoder
	buffers sync.Pool // of *blockBuffer
}

func newCodec() (*codec, error) {
	// Entropy coding of blocks without matches recovers the quarter that base64 adds to attachments.
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(maxBlock), zstd.WithLowerEncoderMem(true),
		zstd.WithAllLitEntropyCompression(true), zstd.WithEncoderCRC(false))
	if err != nil {
		return nil, err
	}
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxBlock))
	if err != nil {
		return nil, err
	}
	return &codec{encoder: encoder, decoder: decoder, buffers: sync.Pool{New: func() any { return new(blockBuffer) }}}, nil
}

func (c *codec) buffer() *blockBuffer { return c.buffers.Get().(*blockBuffer) }

// writeBlocks writes p as blocks that depend on no other write, so that the size of one message reveals nothing about
// another. It compresses them while isSlow reports true.
func (c *codec) writeBlocks(write func([]byte) (int, error), p []byte, isSlow func() bool) (written int, err error) {
	buf := c.buffer()
	defer c.buffers.Put(buf)
	for written < len(p) {
		data := p[written:min(len(p), written+maxBlock)]
		var block []byte
		var flag uint32
		if len(data) >= minCompressible && isSlow() {
			block, flag = c.encoder.EncodeAll(data, buf[:blockHead]), blockIsCompressed
		}
		if block == nil || len(block)-blockHead >= len(data) {
			block, flag = append(buf[:blockHead], data...), 0
		}
		binary.BigEndian.PutUint32(block, uint32(len(block)-blockHead)|flag)
		if _, err := write(block); err != nil {
			return written, err
		}
		written += len(data)
	}
	return written, nil
}

// blockReader reads the data in a stream of blocks. It can continue after a timeout, and holds buffers only while it
// is inside a compressed block.
type blockReader struct {
	codec *codec
	read  func([]byte) (int, error)

	head  [blockHead]byte
	heads int          // bytes of head that have arrived
	left  int          // bytes of the block that have not
	buf   *blockBuffer // holds frame or data
	frame []byte       // of a compressed block, as far as it has arrived
	data  []byte       // decompressed and not yet returned
	err   error        // of a malformed block
}

// Read implements io.Reader.
func (r *blockReader) Read(p []byte) (int, error) {
	for r.err == nil {
		switch {
		case len(r.data) > 0:
			n := copy(p, r.data)
			if r.data = r.data[n:]; len(r.data) == 0 {
				r.codec.buffers.Put(r.buf)
				r.buf, r.data = nil, nil
			}
			return n, nil
		case r.left == 0:
			if err := r.readHead(); err != nil {
				return 0, err
			}
		case r.buf == nil:
			return r.readBody(p)
		default:
			n, err := r.readBody(r.frame[len(r.frame):cap(r.frame)])
			if r.frame = r.frame[:len(r.frame)+n]; err != nil {
				return 0, err
			}
			if r.left == 0 {
				r.decompress()
			}
		}
	}
	return 0, r.err
}

func (r *blockReader) readHead() error {
	for r.heads < blockHead {
		n, err := r.read(r.head[r.heads:])
		r.heads += n
		if err == io.EOF && r.heads > 0 {
			return io.ErrUnexpectedEOF
		}
		if err != nil && r.heads < blockHead {
			return err
		}
	}
	head := binary.BigEndian.Uint32(r.head[:])
	r.heads, r.left = 0, int(head&^blockIsCompressed)
	if r.left == 0 || r.left > maxBlock {
		r.err = fmt.Errorf("%w: block of %d bytes", ErrReset, r.left)
	} else if head&blockIsCompressed != 0 {
		r.buf = r.codec.buffer()
		r.frame = r.buf[:0]
	}
	return r.err
}

// readBody reads from the current block. An error that comes with its last byte is left for the next read.
func (r *blockReader) readBody(p []byte) (int, error) {
	n, err := r.read(p[:min(len(p), r.left)])
	switch r.left -= n; {
	case r.left == 0:
		return n, nil
	case err == io.EOF:
		return n, io.ErrUnexpectedEOF
	}
	return n, err
}

func (r *blockReader) decompress() {
	out := r.codec.buffer()
	data, err := r.codec.decoder.DecodeAll(r.frame, out[:0])
	r.codec.buffers.Put(r.buf)
	r.buf, r.frame = out, nil
	switch {
	case err != nil:
		r.err = fmt.Errorf("%w: decompress block: %w", ErrReset, err)
	case len(data) == 0 || len(data) > maxBlock:
		r.err = fmt.Errorf("%w: block of %d bytes", ErrReset, len(data))
	default:
		r.data = data
	}
}
