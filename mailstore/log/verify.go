package log

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"path/filepath"
	"slices"
)

// Summary is what Verify read.
type Summary struct {
	Segments, Bodies int
	Records          int
	Bytes            int64  // of all files of the log
	First, Last      uint64 // sequences of the first and the last record
	Damaged          int    // calls of report
	Orphans          int    // unreferenced bodies; the next Open may remove them
	Leftovers        int    // unfinished files; the next open removes them
	Foreign          int    // files that are not the log's
}

// Verify reads the whole log in dir, including bodies, verifies all checksums and reports damage. It changes nothing.
// The log should be closed, or its last write may look unfinished.
func Verify(ctx context.Context, fs FS, dir string, report func(Damage)) (Summary, error) {
	v := &verifier{ctx: ctx, fs: fs, dir: dir, report: report, bodies: map[uint64]recHead{}}
	if err := v.run(); err != nil {
		return v.Summary, fmt.Errorf("verify log %s: %w", dir, err)
	}
	return v.Summary, nil
}

type verifier struct {
	Summary
	ctx    context.Context
	fs     FS
	dir    string
	report func(Damage)
	bodies map[uint64]recHead // the records that refer to them, by body segment
}

func (v *verifier) damage(d Damage) {
	v.Damaged++
	v.report(d)
}

func (v *verifier) run() error {
	d, err := readListing(v.ctx, v.fs, v.dir)
	if err != nil {
		return err
	}
	v.Segments, v.Leftovers, v.Foreign = len(d.segs)+len(d.lost), len(d.temps), len(d.other)
	for _, x := range d.damage {
		v.damage(x)
	}
	for i, s := range d.segs {
		if err := v.segment(d, i, s); err != nil {
			return err
		}
	}
	for _, n := range slices.Sorted(maps.Keys(d.bodies)) {
		if err := v.body(n, d.bodies[n]); err != nil {
			return err
		}
	}
	for n, r := range v.bodies {
		if _, ok := d.bodies[n]; !ok {
			v.damage(Damage{File: fileName(n, extBody), What: "a body is missing", First: r.seq, Last: r.seq})
		}
	}
	return nil
}

func (v *verifier) segment(d *listing, i int, s *segment) error {
	f, err := v.fs.OpenFile(filepath.Join(v.dir, s.name))
	if err != nil {
		return err
	}
	defer f.Close()
	v.Bytes += s.size
	w := newWalker(f, s.name, s.size, s.h)
	w.strict = s.until != math.MaxUint64
	w.until, w.bodies, w.onDamage = s.until, true, v.damage
	w.onRecord = func(r *scanned) error {
		v.Records++
		if v.First == 0 {
			v.First = r.seq
		}
		v.Last = max(v.Last, r.seq)
		if r.external {
			v.bodies[r.bodySeg] = r.recHead
		}
		return context.Cause(v.ctx)
	}
	tail, err := w.walk()
	if err != nil {
		return err
	}
	if tail >= 0 {
		clean, err := w.zeros(tail, s.size)
		if err != nil {
			return err
		}
		if !clean {
			v.damage(Damage{File: s.name, Offset: tail,
				What: "the log ends in an incomplete group, which is removed at the next start if it was never finished"})
		}
	}
	if !isTruncated(w, s) {
		return nil
	}
	x := Damage{File: s.name, Offset: w.end, What: "the segment is truncated", First: w.last + 1, Last: s.until}
	if next := d.segs[i+1].h; next.prev != s.number && !slices.Contains(s.h.replaces, next.prev) {
		x.File, x.Offset, x.What = fileName(next.prev, extLog), 0, "the segment is missing or has no header"
	}
	v.damage(x)
	return nil
}

// body verifies a body segment, and that it matches its record.
func (v *verifier) body(number uint64, size int64) error {
	name := fileName(number, extBody)
	r, named := v.bodies[number]
	if !named {
		v.Orphans++
	}
	v.Bodies++
	v.Bytes += size
	f, err := v.fs.OpenFile(filepath.Join(v.dir, name))
	if err != nil {
		return err
	}
	defer f.Close()
	h, bad, why, size, err := readHeader(f)
	if err != nil {
		return fmt.Errorf("read %s: %w", name, err)
	}
	for _, off := range bad {
		v.damage(Damage{File: name, Offset: off, What: "segment header: " + why.Error(), First: r.seq, Last: r.seq})
	}
	if h == nil {
		return nil
	}
	if h.number != number || h.flags&flagBody == 0 || named && (h.bodySize != r.bodyLen || h.bodySum != r.bodyCRC) {
		v.damage(Damage{File: name, What: "the body does not match its record", First: r.seq, Last: r.seq})
		return nil
	}
	o := &openFile{f: f, name: name, h: h, seed: h.seed()}
	chunks := (h.bodySize + chunkSize - 1) / chunkSize
	buf := make([]byte, chunkStep)
	for i := range chunks {
		if at := dataStart + i*chunkStep; at >= size {
			v.damage(Damage{File: name, Offset: size, What: "the file ends within the body", First: r.seq, Last: r.seq})
			return nil
		}
		if err := context.Cause(v.ctx); err != nil {
			return err
		}
		if _, err := o.chunk(i, buf); errors.Is(err, ErrDamaged) {
			v.damage(Damage{File: name, Offset: dataStart + i*chunkStep, What: "body chunk checksum mismatch", First: r.seq,
				Last: r.seq})
		} else if err != nil {
			return err
		}
	}
	if end := dataStart + h.bodySize + 4*chunks; size > end {
		v.damage(Damage{File: name, Offset: end, What: "unexpected data after the body"})
	}
	return nil
}
