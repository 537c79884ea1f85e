package replica

import "io"

// maxPieceBytes is the size of a compressed stream's blocks.
const maxPieceBytes = 128 << 10

// pieceWriter buffers writes like a bufio.Writer, but never joins what EndPiece has separated. The stream compresses
// each piece alone, so the size of one message reveals nothing about another.
type pieceWriter struct {
	w      io.Writer
	buffer []byte
	pieces [][]byte // finished, within buffer
	start  int      // of the unfinished piece
}

// Write implements io.Writer.
func (w *pieceWriter) Write(p []byte) (written int, err error) {
	for written < len(p) {
		if len(w.buffer) == maxPieceBytes {
			if w.start == 0 {
				w.EndPiece()
			}
			if err := w.writePieces(); err != nil {
				return written, err
			}
		}
		n := min(len(p)-written, maxPieceBytes-len(w.buffer))
		w.buffer = append(w.buffer, p[written:written+n]...)
		written += n
	}
	return written, nil
}

// WriteByte implements io.ByteWriter.
func (w *pieceWriter) WriteByte(b byte) error {
	_, err := w.Write([]byte{b})
	return err
}

// EndPiece separates the following bytes from those before.
func (w *pieceWriter) EndPiece() {
	if w.start < len(w.buffer) {
		w.pieces, w.start = append(w.pieces, w.buffer[w.start:]), len(w.buffer)
	}
}

// Flush writes everything.
func (w *pieceWriter) Flush() error {
	w.EndPiece()
	return w.writePieces()
}

// writePieces writes the finished pieces, together if the stream is a link.Conn.
func (w *pieceWriter) writePieces() error {
	if stream, ok := w.w.(interface{ WriteEach([][]byte) error }); ok && len(w.pieces) > 1 {
		if err := stream.WriteEach(w.pieces); err != nil {
			return err
		}
	} else {
		for _, p := range w.pieces {
			if _, err := w.w.Write(p); err != nil {
				return err
			}
		}
	}
	w.buffer, w.pieces, w.start = append(w.buffer[:0], w.buffer[w.start:]...), nil, 0
	return nil
}
