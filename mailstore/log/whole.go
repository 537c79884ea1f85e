package log

import (
	"errors"
	"fmt"
	"io"
)

// RecordWithBody is RecordInto that also returns the verified body, from a single read of len(buf) bytes. BufferSize
// plus the body size is enough for most records. The body is nil if it does not fit or is a separate segment. Meta and
// body are valid until buf is reused.
func (l *Log) RecordWithBody(ref Ref, buf []byte) (rec Record, body []byte, err error) {
	o, ref, err := l.find(ref)
	if err == nil {
		rec, body, err = o.recordWithBody(ref, buf)
		l.files.put(o)
	}
	if err != nil {
		return Record{}, nil, fmt.Errorf("record %d: %w", ref.Seq, l.reportRead(ref.Seq, err))
	}
	return rec, body, nil
}

func (o *openFile) recordWithBody(ref Ref, buf []byte) (Record, []byte, error) {
	n, err := o.f.ReadAt(buf, ref.Offset)
	if err != nil && !errors.Is(err, io.EOF) {
		return Record{}, nil, fmt.Errorf("read %s at %d: %w", o.name, ref.Offset, err)
	}
	var r recHead
	if r.decode(buf[:n], o.seed) && r.seq == ref.Seq && r.crc == ref.CRC && recordSize+r.metaLen+r.inline() <= int64(n) {
		start, end := recordSize+r.metaLen, recordSize+r.metaLen+r.inline()
		if meta := buf[recordSize:start:start]; sum(meta) == r.metaCRC {
			body := buf[start:end:end]
			if r.external || sum(body) != r.bodyCRC {
				body = nil // opening the body reports any damage
			}
			return r.record(ref.Segment, ref.Offset, meta), body, nil
		}
	}
	r, meta, err := o.record(ref, buf)
	return r.record(ref.Segment, ref.Offset, meta), nil, err
}
