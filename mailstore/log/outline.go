package log

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
)

// An outline is a log segment without its inline bodies. It is enough to replay the segment and to read
// the meta of each record, so a backup can be searched without downloading the messages.
//
// After a version byte, it is a series of extents: the number of bytes that follow, those bytes, and
// the number of bytes omitted after them, which is 0 in the last extent. Numbers are unsigned varints.

const (
	outlineVersion = 1
	// maxOutlinedBytes bounds the segment that an outline describes: a full one plus the largest group.
	maxOutlinedBytes = 2 * maxBatch
)

// OutlinedFile is a File that ExpandOutline has written. If an FS returns one for a segment, the log
// reads inline bodies with ReadBodyAt and everything else with ReadAt.
type OutlinedFile interface {
	File
	// ReadBodyAt is ReadAt for exactly one body.
	ReadBodyAt(p []byte, off int64) (int, error)
}

func readBodyAt(f File, p []byte, off int64) (int, error) {
	if outlined, ok := f.(OutlinedFile); ok {
		return outlined.ReadBodyAt(p, off)
	}
	return f.ReadAt(p, off)
}

// IsSegmentName reports whether name is that of a log segment.
func IsSegmentName(name string) bool { _, ext, ok := parseName(name); return ok && ext == extLog }

// IsBodyName reports whether name is that of a file that holds one large body.
func IsBodyName(name string) bool { _, ext, ok := parseName(name); return ok && ext == extBody }

// WriteOutline writes the outline of a complete log segment. Damaged parts are copied unchanged.
func WriteOutline(w io.Writer, segment File) error {
	bodies, size, err := inlineBodies(segment)
	if err != nil {
		return err
	}
	out, at := bufio.NewWriter(w), int64(0)
	out.WriteByte(outlineVersion) // Flush reports the errors of out
	for _, body := range append(bodies, extent{off: size}) {
		out.Write(binary.AppendUvarint(out.AvailableBuffer(), uint64(body.off-at)))
		if _, err := io.CopyN(out, io.NewSectionReader(segment, at, body.off-at), body.off-at); err != nil {
			return err
		}
		out.Write(binary.AppendUvarint(out.AvailableBuffer(), uint64(body.size)))
		at = body.off + body.size
	}
	return out.Flush()
}

type extent struct{ off, size int64 }

// inlineBodies returns the bodies that an outline omits, in order, and the size of the segment.
func inlineBodies(segment File) (bodies []extent, size int64, err error) {
	h, _, _, size, err := readHeader(segment)
	if err != nil || h == nil {
		return nil, size, err
	}
	w := newWalker(segment, fileName(h.number, extLog), size, h)
	w.strict = true
	w.onRecord = func(r *scanned) error {
		if r.inline() > 0 {
			bodies = append(bodies, extent{r.off + recordSize + r.metaLen, r.inline()})
		}
		return nil
	}
	if _, err := w.walk(); err != nil {
		return nil, 0, err
	}
	// Without a seal, Open checks the bodies of the last group to detect a torn write.
	for !w.sealed && len(bodies) > 0 && bodies[len(bodies)-1].off > w.groupStart {
		bodies = bodies[:len(bodies)-1]
	}
	return bodies, size, nil
}

// ExpandOutline writes the segment that an outline describes into an empty file, with holes in place of
// the bodies.
func ExpandOutline(segment File, outline io.Reader) error {
	r := bufio.NewReader(outline)
	if version, err := r.ReadByte(); err != nil {
		return fmt.Errorf("read outline: %w", err)
	} else if version != outlineVersion {
		return fmt.Errorf("outline version %d is not known to this release", version)
	}
	at, buf := int64(0), make([]byte, 32<<10)
	readLength := func() (int64, error) {
		n, err := binary.ReadUvarint(r)
		if err == nil && n > uint64(maxOutlinedBytes-at) {
			err = fmt.Errorf("the segment is too large: %w", ErrDamaged)
		}
		return int64(n), err
	}
	for {
		kept, err := readLength()
		if err == nil { // after a short copy, the next length is missing
			_, err = io.CopyBuffer(io.NewOffsetWriter(segment, at), io.LimitReader(r, kept), buf)
		}
		omitted := int64(0)
		if at += kept; err == nil {
			omitted, err = readLength()
		}
		if err != nil {
			return fmt.Errorf("expand outline: %w", err)
		}
		if omitted == 0 {
			return segment.Truncate(at)
		}
		at += omitted
	}
}
