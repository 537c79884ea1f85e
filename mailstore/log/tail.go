package log

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
)

// The tail of a log is what was written after a copy of its complete files. Adding the tail's extents to that copy gives
// the files that a crash at the end of the tail would have left, if there had been no checkpoint or compaction since.

// Cursor is the place at which a tail continues. The zero value is the start of a new log.
type Cursor struct {
	_       struct{}  `cbor:",toarray"`
	Segment SegmentID `json:"segment"`
	// Offset is that of the next group, or wholeSegment.
	Offset int64 `json:"offset"`
	// Seq is the last sequence before that group.
	Seq uint64 `json:"seq"`
	// SentBytes is how much of that group was read already. Its bodies count first.
	SentBytes int64 `json:"sent,omitempty"`
	// Next is the segment after a whole one, which compaction may remove at any time.
	Next SegmentID `json:"next"`
}

// SegmentID identifies a log segment. A log that was restored or rolled back reuses numbers, but not salts.
type SegmentID struct {
	_      struct{} `cbor:",toarray"`
	Number uint64   `json:"number"`
	Salt   uint64   `json:"salt"`
}

const wholeSegment = math.MaxInt64

// Extent is a part of a log file.
type Extent struct {
	_      struct{} `cbor:",toarray"`
	Name   string
	Offset int64
	Data   []byte
}

// Tail is a part of a log's tail.
type Tail struct {
	Extents   []Extent
	SizeBytes int64 // of the extents' data
	End       Cursor
	// IsComplete reports that no synced group follows End.
	IsComplete bool
}

// Errors of ReadTail. Only a new copy of the log's files helps.
var (
	ErrCompacted = errors.New("the log was compacted before its tail was read")
	ErrOtherLog  = errors.New("the log does not continue its copy")
)

// span is the state of a segment at one time.
type span struct {
	h           *header
	syncedBytes int64
	until       uint64
}

func (s span) id() SegmentID { return SegmentID{Number: s.h.number, Salt: s.h.salt} }

func (s span) isCompacted() bool { return s.h.flags&flagCompacted != 0 }

// spansFrom returns the segments from the one that contains a cursor, and the cursor within it.
func (l *Log) spansFrom(c Cursor) (spans []span, _ Cursor, _ error) {
	l.mu.Lock()
	defer l.mu.Unlock()

	err := ErrOtherLog
	for _, segment := range slices.Backward(l.segs) {
		s := span{h: segment.h, syncedBytes: max(segment.size, segment.syncedBytes), until: segment.until}
		spans = append(spans, s)
		if s.id() == c.Next {
			c = s.start()
		}
		if s.id() == c.Segment {
			slices.Reverse(spans)
			return spans, c, nil
		}
		if s.isCompacted() && s.until >= c.Seq {
			err = ErrCompacted
		}
	}

	if c.Segment != (SegmentID{}) || errors.Is(err, ErrCompacted) {
		return nil, c, err
	}
	slices.Reverse(spans)
	if len(spans) > 0 {
		c = spans[0].start()
	}
	return spans, c, nil
}

func (s span) start() Cursor { return Cursor{Segment: s.id(), Seq: s.h.prevEnd} }

// CursorAfter returns the start of the tail that follows a result of Files. Compact must not have run since.
func (l *Log) CursorAfter(names []string) (c Cursor) {
	l.mu.Lock()
	defer l.mu.Unlock()

	// Files lists the segments last, and in order.
	for i, s := range slices.Backward(l.segs) {
		if len(names) > 0 && s.name == names[len(names)-1] {
			next := span{h: l.segs[i+1].h}
			return Cursor{Segment: span{h: s.h}.id(), Offset: wholeSegment, Seq: s.until, Next: next.id()}
		}
	}
	return c
}

// BytesAfter estimates the size of the tail after a cursor. It takes the sizes of the body files from u.
func (l *Log) BytesAfter(c Cursor, u Usage) (total int64) {
	bodyBytes := map[uint64]int64{u.Current.Number: u.Current.Bodies}
	for _, s := range u.Segments {
		bodyBytes[s.Number] = s.Bodies
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.segs {
		size := max(s.size, s.syncedBytes, 1)
		unread := size
		if s.number == c.Segment.Number {
			unread -= min(c.Offset, size)
		}
		if s.until > c.Seq {
			total += unread + int64(float64(bodyBytes[s.number])*float64(unread)/float64(size))
		}
	}
	return total
}

// ReadTail returns about maxBytes of what was synced after a cursor. Checkpoints are replaced with empty records, because a
// replay from an older one gives the same state, and their size would delay the mail behind them.
func (l *Log) ReadTail(from Cursor, maxBytes int64) (Tail, error) {
	spans, from, err := l.spansFrom(from)
	if err != nil {
		return Tail{}, err
	}

	r := tailReader{log: l, maxBytes: maxBytes, Tail: Tail{End: from}}
	for i, s := range spans {
		if i > 0 {
			r.End = s.start()
		}
		if r.End.Offset == wholeSegment {
			continue
		}
		if s.isCompacted() {
			return Tail{}, ErrCompacted
		}

		err := r.readSegment(s)
		if errors.Is(err, fs.ErrNotExist) {
			return Tail{}, ErrCompacted
		}
		if err != nil || r.isFull() {
			return r.Tail, err
		}
	}
	r.IsComplete = true
	return r.Tail, nil
}

type tailReader struct {
	Tail
	log      *Log
	maxBytes int64
}

func (r *tailReader) isFull() bool { return r.SizeBytes >= r.maxBytes }

// add appends a part of a file, and returns its bytes in the extent.
func (r *tailReader) add(f File, name string, offset, sizeBytes int64) ([]byte, error) {
	n := len(r.Extents)
	isAdjacent := n > 0 && r.Extents[n-1].Name == name && r.Extents[n-1].Offset+int64(len(r.Extents[n-1].Data)) == offset
	if !isAdjacent {
		r.Extents = append(r.Extents, Extent{Name: name, Offset: offset})
	}

	e := &r.Extents[len(r.Extents)-1]
	e.Data = append(e.Data, make([]byte, sizeBytes)...)
	added := e.Data[int64(len(e.Data))-sizeBytes:]
	r.SizeBytes += sizeBytes
	if _, err := io.ReadFull(io.NewSectionReader(f, offset, sizeBytes), added); err != nil {
		return nil, fmt.Errorf("read %s at %d: %w", name, offset, err)
	}
	return added, nil
}

// readSegment reads groups until the segment ends or the tail is full.
func (r *tailReader) readSegment(s span) error {
	if r.End.Offset > max(alignGroup(s.syncedBytes), dataStart) {
		return ErrOtherLog
	}
	if r.End.Offset > 0 && r.End.Offset >= s.syncedBytes {
		return nil
	}

	name := fileName(s.h.number, extLog)
	f, err := r.log.fs.OpenFile(r.log.path(s.h.number, extLog))
	if err != nil {
		return err
	}
	defer f.Close()
	if r.End.Offset == 0 {
		if _, err := r.add(f, name, 0, dataStart); err != nil {
			return err
		}
		r.End.Offset = dataStart
	}

	w := newWalker(f, name, s.syncedBytes, s.h)
	w.bodies = true
	for r.End.Offset < s.syncedBytes && !r.isFull() {
		g, isValid, err := w.group(r.End.Offset)
		if err != nil {
			return err
		}
		if r.End.Seq >= s.until && (!isValid || g.count > 0) { // the next segment has voided the rest
			return nil
		}
		if !isValid {
			return fmt.Errorf("%s at %d: %w", name, r.End.Offset, ErrDamaged)
		}
		if g.prev != r.End.Seq {
			return ErrOtherLog
		}
		if err := r.readGroup(w, g); err != nil {
			return err
		}
	}
	return nil
}

// readGroup reads as much of the group at the cursor as fits. Its bodies come first, so no record lacks its body.
func (r *tailReader) readGroup(w *walker, g group) error {
	start := r.End.Offset
	records, bad, soft, err := w.records(g, start)
	if err != nil {
		return err
	}
	if damage := append(bad, soft...); len(damage) > 0 {
		return fmt.Errorf("%v: %w", damage[0], ErrDamaged)
	}

	skipBytes := r.End.SentBytes
	for _, record := range records {
		if !record.external || record.kind == KindCheckpoint {
			continue
		}
		if skipBytes, err = r.readBody(record.bodySeg, skipBytes); err != nil || r.isFull() {
			return err
		}
	}

	end := alignGroup(start + groupSize + g.length)
	from := start + skipBytes
	data, err := r.add(w.win.f, w.name, from, min(min(end, w.win.size)-from, r.maxBytes-r.SizeBytes))
	if err != nil {
		return err
	}
	for _, record := range records {
		if record.kind == KindCheckpoint {
			overlay(data, record.emptied(w.seed), record.off-from)
		}
	}

	r.End.SentBytes += int64(len(data))
	if from+int64(len(data)) == min(end, w.win.size) {
		r.End = Cursor{Segment: r.End.Segment, Offset: end, Seq: g.prev}
		if len(records) > 0 {
			r.End.Seq = records[len(records)-1].seq
		}
	}
	return nil
}

// readBody reads as much of a body file after skipBytes as fits, and returns what is left of skipBytes.
func (r *tailReader) readBody(number uint64, skipBytes int64) (int64, error) {
	f, err := r.log.fs.OpenFile(r.log.path(number, extBody))
	if err != nil {
		return 0, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil || skipBytes >= size {
		return skipBytes - size, err
	}

	data, err := r.add(f, fileName(number, extBody), skipBytes, min(size-skipBytes, r.maxBytes-r.SizeBytes))
	r.End.SentBytes += int64(len(data))
	return 0, err
}

// emptied returns a record of the same sequence and size that nothing applies or refers to.
func (r *recHead) emptied(seed uint32) []byte {
	b := make([]byte, r.total())
	filler := b[recordSize:]
	empty := recHead{kind: KindContent, seq: r.seq, metaCRC: sum(nil), bodyLen: int64(len(filler)), bodyCRC: sum(filler)}
	empty.encode(b, seed)
	return b
}

// overlay copies patch to an offset of data. Either end of the patch may be outside.
func overlay(data, patch []byte, offset int64) {
	if offset < int64(len(data)) && -offset < int64(len(patch)) {
		copy(data[max(offset, 0):], patch[max(-offset, 0):])
	}
}

// WriteExtents adds the extents of a tail to the copy of a log in dir, and syncs them. They must come in the order in which
// they were read. An extent that does not continue its file is ErrDamaged.
func WriteExtents(disk FS, dir string, extents []Extent) error {
	for _, e := range extents {
		if !IsSegmentName(e.Name) && !IsBodyName(e.Name) {
			return fmt.Errorf("%q is not a file of the log: %w", e.Name, ErrDamaged)
		}
		if err := writeExtent(disk, filepath.Join(dir, e.Name), e); err != nil {
			return err
		}
	}
	return disk.SyncDir(dir)
}

func writeExtent(disk FS, path string, e Extent) error {
	existing, err := disk.Stat(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	isRepeatedBody := IsBodyName(e.Name) && e.Offset == 0 // the copy may have a body whose record is in the tail
	if e.Offset != existing.Size && !isRepeatedBody {
		return fmt.Errorf("%s does not end at %d: %w", e.Name, e.Offset, ErrDamaged)
	}

	open := disk.OpenFile
	if err != nil {
		open = disk.Create
	}
	f, err := open(path)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(e.Data, e.Offset)
	return errors.Join(err, f.Truncate(e.Offset+int64(len(e.Data))), f.Sync(), f.Close())
}
