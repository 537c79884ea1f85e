// Package deflate compresses mail quickly, in the format of RFC 1951. The fast levels of compress/flate store a block without
// repetitions as it is, but most such blocks of a message are base64, which Huffman coding alone shrinks by a quarter.
package deflate

import (
	"bytes"
	"compress/flate"
	"io"
)

// blockSize is the most that compress/flate puts into one block at its fast levels.
const blockSize = 1<<16 - 1

// Writer writes one stream after another. Reuse it, because allocating one costs more than compressing a message.
type Writer struct {
	out     io.Writer
	block   []byte       // not compressed yet
	packed  bytes.Buffer // what either compressor has made of block
	fast    *flate.Writer
	huffman *flate.Writer
}

// NewWriter returns a Writer. Call Reset before each stream.
func NewWriter() *Writer {
	w := &Writer{block: make([]byte, 0, blockSize)}
	w.fast, _ = flate.NewWriter(nil, flate.BestSpeed) // both fail only for an unknown level
	w.huffman, _ = flate.NewWriter(nil, flate.HuffmanOnly)
	return w
}

// Reset begins a stream to out, and abandons an unfinished one.
func (w *Writer) Reset(out io.Writer) {
	w.out = out
	w.block = w.block[:0]
	w.fast.Reset(&w.packed)
}

// Write adds p to the stream. After an error, the stream is incomplete.
func (w *Writer) Write(p []byte) (written int, err error) {
	for written < len(p) {
		if len(w.block) == blockSize {
			if err := w.writeBlock((*flate.Writer).Flush); err != nil {
				return written, err
			}
		}
		n := min(len(p)-written, blockSize-len(w.block))
		w.block = append(w.block, p[written:written+n]...)
		written += n
	}
	return written, nil
}

// Close ends the stream. It does not close the destination.
func (w *Writer) Close() error { return w.writeBlock((*flate.Writer).Close) }

// writeBlock may substitute one compressor's output for the other's, because both begin and end on a byte boundary, and later
// blocks refer only to the decoded bytes. The compressors write to memory, which cannot fail.
func (w *Writer) writeBlock(end func(*flate.Writer) error) error {
	pack := func(compressor *flate.Writer) {
		w.packed.Reset()
		compressor.Write(w.block)
		end(compressor)
	}

	pack(w.fast)
	if w.packed.Len() >= len(w.block) {
		w.huffman.Reset(&w.packed)
		pack(w.huffman)
	}
	w.block = w.block[:0]
	_, err := w.out.Write(w.packed.Bytes())
	return err
}
