package log

import (
	"context"
	"errors"
	"hash/crc32"
	"io"
	"slices"
	"syscall"
)

// IsDamage reports whether an error of a read means that stored data is corrupt or that its sectors are unreadable.
func IsDamage(err error) bool { return errors.Is(err, ErrDamaged) || errors.Is(err, syscall.EIO) }

// reportRead passes a record to Options.Damaged if err is damage, and returns err.
func (l *Log) reportRead(seq uint64, err error) error {
	if IsDamage(err) {
		l.opt.Damaged(seq, seq)
	}
	return err
}

// reportRecords passes the records of d to Options.Damaged. Damage with an unknown end is always followed by a report
// of the records that are missing.
func (l *Log) reportRecords(d Damage) {
	if d.Last != 0 && d.Last >= d.First {
		l.opt.Damaged(d.First, d.Last)
	}
}

// CheckSegment reads a complete segment and the bodies that it refers to, and passes damaged records to Options.Damaged.
// It ignores the names of other files. The caller must prevent compaction meanwhile.
func (l *Log) CheckSegment(ctx context.Context, name string) error {
	l.mu.Lock()
	i := slices.IndexFunc(l.segs, func(s *segment) bool { return s.name == name })
	if i < 0 {
		l.mu.Unlock()
		return nil
	}
	s := l.segs[i]
	size, until := s.size, s.until
	l.mu.Unlock()
	f, err := l.fs.OpenFile(l.path(s.number, extLog))
	if err != nil {
		return err
	}
	defer f.Close()
	w := newWalker(f, s.name, size, s.h)
	w.strict, w.bodies, w.until, w.onDamage = true, true, until, l.reportRecords
	w.onRecord = func(r *scanned) error {
		if !r.external {
			return context.Cause(ctx)
		}
		body, err := l.Body(r.record(s.number, r.off, nil).Ref).Open()
		if err == nil {
			_, err = io.Copy(io.Discard, body)
			body.Close()
		}
		if IsDamage(err) { // the read has reported it
			return nil
		}
		return err
	}
	if _, err = w.walk(); IsDamage(err) || err == nil && isTruncated(w, s) {
		l.opt.Damaged(w.last+1, until)
	}
	return err
}

// MatchesBody reports whether text has the size and checksum that the record at ref states for its body. It does not
// read that body. The checksum is a CRC, so it reveals a different message but not a forgery.
func (l *Log) MatchesBody(ref Ref, text *io.SectionReader) (bool, error) {
	o, r, _, err := (&body{l: l, ref: ref}).load()
	if err != nil {
		return false, err
	}
	l.files.put(o)
	if text.Size() != r.bodyLen {
		return false, nil
	}
	crc := crc32.New(castagnoli)
	if !r.external {
		_, err := io.Copy(crc, text)
		return crc.Sum32() == r.bodyCRC, err
	}
	if o, err = l.files.get(r.bodySeg, extBody); err != nil {
		return false, err
	}
	defer l.files.put(o)
	buf := make([]byte, chunkSize)
	for off := int64(0); off < r.bodyLen; off += chunkSize {
		chunk := buf[:min(chunkSize, r.bodyLen-off)]
		if _, err := io.ReadFull(text, chunk); err != nil {
			return false, err
		}
		crc.Write(le.AppendUint32(nil, chunkSum(o.seed, off/chunkSize, chunk)))
	}
	return crc.Sum32() == r.bodyCRC, nil
}
