package log

import (
	"errors"
	"fmt"
	"io"
	"slices"
)

// aheadBytes is how much RecordWithBody reads at once from records that follow each other, as those of an import do.
const aheadBytes = 64 << 10

// Window is the buffer of RecordWithBody. The zero value is ready for use by one goroutine.
type Window struct {
	data  []byte
	start Ref   // the record at which data begins
	next  int64 // the offset after the last record that was returned
}

// RecordWithBody is Record that also returns the verified body, with at most one read. The body is nil if it is much larger
// than bodySize or is a separate segment. Meta and body are valid until w is reused.
func (l *Log) RecordWithBody(ref Ref, bodySize int, w *Window) (rec Record, body []byte, err error) {
	o, ref, err := l.find(ref)
	if err == nil {
		rec, body, err = o.recordWithBody(ref, BufferSize+bodySize, w)
		l.files.put(o)
	}
	if err != nil {
		return Record{}, nil, fmt.Errorf("record %d: %w", ref.Seq, l.reportRead(ref.Seq, err))
	}
	return rec, body, nil
}

func (o *openFile) recordWithBody(ref Ref, size int, w *Window) (Record, []byte, error) {
	if rec, body, ok := w.find(ref, o); ok && body != nil {
		return rec, body, nil
	}
	if gap := ref.Offset - w.next; ref.Segment == w.start.Segment && gap >= 0 && gap < BufferSize {
		size = max(size, aheadBytes)
	}
	buf := slices.Grow(w.data[:0], size)[:size]
	n, err := o.f.ReadAt(buf, ref.Offset)
	if w.data, w.start = buf[:n], ref; err != nil && !errors.Is(err, io.EOF) {
		w.data = buf[:0] // the unreadable part may belong to another record
	}
	if rec, body, ok := w.find(ref, o); ok {
		return rec, body, nil
	}
	w.data = buf[:0]
	r, meta, err := o.record(ref, buf[:BufferSize])
	return r.record(ref.Segment, ref.Offset, meta), nil, err
}

// find returns a record if the window has all of it. The checksums also reject what was read before the record was written.
func (w *Window) find(ref Ref, o *openFile) (rec Record, body []byte, ok bool) {
	at := ref.Offset - w.start.Offset
	if ref.Segment != w.start.Segment || at < 0 || at >= int64(len(w.data)) {
		return rec, nil, false
	}
	var r recHead
	buf := w.data[at:]
	if !r.decode(buf, o.seed) || r.seq != ref.Seq || r.crc != ref.CRC || recordSize+r.metaLen+r.inline() > int64(len(buf)) {
		return rec, nil, false
	}
	start, end := recordSize+r.metaLen, recordSize+r.metaLen+r.inline()
	meta, body := buf[recordSize:start:start], buf[start:end:end]
	if r.external || sum(body) != r.bodyCRC {
		body = nil // opening the body reports any damage
	}
	w.next = ref.Offset + end
	return r.record(ref.Segment, ref.Offset, meta), body, sum(meta) == r.metaCRC
}
