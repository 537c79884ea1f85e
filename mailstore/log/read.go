package log

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"

	"posthouse/transport"
)

// files is an LRU cache of segments that are open for reading.
type files struct {
	l    *Log
	mu   sync.Mutex
	open map[uint64]*openFile
	tick uint64
	shut bool
}

type openFile struct {
	f    File
	name string
	h    *header
	seed uint32
	// guarded by files.mu
	users int
	used  uint64
	stale bool // to be closed by its last user
}

func newFiles(l *Log) *files { return &files{l: l, open: map[uint64]*openFile{}} }

func (c *files) len() int { c.mu.Lock(); defer c.mu.Unlock(); return len(c.open) }

// get returns an open segment. The caller must release it with put.
func (c *files) get(number uint64, ext string) (*openFile, error) {
	c.mu.Lock()
	if o := c.open[number]; o != nil {
		c.take(o)
		c.mu.Unlock()
		return o, nil
	}
	c.mu.Unlock()
	o, err := c.l.openSegment(number, ext)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	if had := c.open[number]; had != nil || c.shut {
		if had != nil {
			c.take(had)
		} else {
			err = ErrClosed
		}
		c.mu.Unlock()
		o.f.Close()
		return had, err
	}
	c.open[number] = o
	c.take(o)
	var close []File
	for len(c.open) > c.l.opt.OpenFiles {
		var oldest uint64
		for n, o := range c.open {
			if o.users == 0 && (oldest == 0 || o.used < c.open[oldest].used) {
				oldest = n
			}
		}
		if oldest == 0 {
			break
		}
		close = append(close, c.open[oldest].f)
		delete(c.open, oldest)
	}
	c.mu.Unlock()
	for _, f := range close {
		f.Close()
	}
	return o, nil
}

// take adds a user of o. c.mu is held.
func (c *files) take(o *openFile) {
	c.tick++
	o.users++
	o.used = c.tick
}

func (c *files) put(o *openFile) {
	c.mu.Lock()
	o.users--
	last := o.stale && o.users == 0
	c.mu.Unlock()
	if last {
		o.f.Close()
	}
}

// forget closes a segment's file, or lets its last user do so.
func (c *files) forget(number uint64) {
	c.mu.Lock()
	o := c.open[number]
	delete(c.open, number)
	idle := o != nil && o.users == 0
	if o != nil {
		o.stale = true
	}
	c.mu.Unlock()
	if idle {
		o.f.Close()
	}
}

// close closes all files, each once its last user is done.
func (c *files) close() {
	c.mu.Lock()
	c.shut = true
	var fs []File
	for n, o := range c.open {
		if o.stale = true; o.users == 0 {
			fs = append(fs, o.f)
		}
		delete(c.open, n)
	}
	c.mu.Unlock()
	for _, f := range fs {
		f.Close()
	}
}

// openSegment opens a segment and checks its header. A file that is missing or
// has no good header is ErrDamaged.
func (l *Log) openSegment(number uint64, ext string) (*openFile, error) {
	name := fileName(number, ext)
	f, err := l.fs.OpenFile(l.path(number, ext))
	if errors.Is(err, os.ErrNotExist) {
		return nil, damaged(name, 0, "the file is missing")
	}
	if err != nil {
		return nil, fmt.Errorf("open segment %s: %w", name, err)
	}
	h, bad, why, _, err := readHeader(f)
	switch {
	case err != nil:
		err = fmt.Errorf("read segment %s: %w", name, err)
	case h == nil:
		err = damaged(name, bad[0], why.Error())
	case h.number != number || (h.flags&flagBody != 0) != (ext == extBody):
		err = damaged(name, 0, fmt.Sprintf("the file belongs to segment %d", h.number))
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return &openFile{f: f, name: name, h: h, seed: h.seed()}, nil
}

// readHeader reads the header of an open segment; see decodeHeader.
func readHeader(f File) (h *header, bad []int64, why error, size int64, err error) {
	if size, err = f.Size(); err != nil {
		return nil, nil, nil, 0, err
	}
	b := make([]byte, min(size, dataStart))
	if _, err := f.ReadAt(b, 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, nil, nil, 0, err
	}
	h, bad, why = decodeHeader(b)
	return h, bad, why, size, nil
}

func damaged(name string, off int64, what string) error {
	return fmt.Errorf("segment %s at %d: %s: %w", name, off, what, ErrDamaged)
}

// recordReadBytes is the size of the first read of a record, which is enough for the header and most metas.
const recordReadBytes = 2 << 10

// Record reads and verifies the record at ref.
func (l *Log) Record(ref Ref) (Record, error) { return l.RecordInto(ref, nil) }

// BufferSize is the capacity of a buffer that RecordInto needs for most records.
const BufferSize = recordReadBytes

// RecordInto is Record with a buffer for the meta, which is used if it is large enough. The record is valid until buf
// is reused.
func (l *Log) RecordInto(ref Ref, buf []byte) (Record, error) {
	o, ref, err := l.find(ref)
	if err != nil {
		return Record{}, fmt.Errorf("record %d: %w", ref.Seq, l.reportRead(ref.Seq, err))
	}
	defer l.files.put(o)
	r, meta, err := o.record(ref, buf)
	if err != nil {
		return Record{}, fmt.Errorf("record %d: %w", ref.Seq, l.reportRead(ref.Seq, err))
	}
	return r.record(ref.Segment, ref.Offset, meta), nil
}

// find opens the segment that holds a record, and returns the record's current location. The caller must call put.
func (l *Log) find(ref Ref) (o *openFile, now Ref, err error) {
	for tried := uint64(0); ; tried = now.Segment {
		if now, err = l.resolve(ref); err != nil {
			return nil, ref, err
		}
		if o, err = l.files.get(now.Segment, extLog); err == nil {
			return o, now, nil
		}
		if now.Segment == tried { // otherwise it may have been compacted between resolve and get
			return nil, ref, err
		}
	}
}

// record reads and checks the header and meta at ref, into buf if it is large
// enough.
func (o *openFile) record(ref Ref, buf []byte) (r recHead, meta []byte, err error) {
	if cap(buf) < recordReadBytes {
		buf = make([]byte, recordReadBytes)
	}
	b := buf[:recordReadBytes]
	n, err := o.f.ReadAt(b, ref.Offset)
	if err != nil && !errors.Is(err, io.EOF) {
		return r, nil, fmt.Errorf("read %s at %d: %w", o.name, ref.Offset, err)
	}
	if b = b[:n]; !r.decode(b, o.seed) || r.seq != ref.Seq || r.crc != ref.CRC {
		return r, nil, damaged(o.name, ref.Offset, "no such record at this offset")
	}
	if want := int(recordSize + r.metaLen); want <= n {
		meta = b[recordSize:want:want]
	} else {
		meta = make([]byte, r.metaLen)
		if _, err := o.f.ReadAt(meta, ref.Offset+recordSize); errors.Is(err, io.EOF) {
			return r, nil, damaged(o.name, ref.Offset, "the file ends within the record")
		} else if err != nil {
			return r, nil, fmt.Errorf("read %s at %d: %w", o.name, ref.Offset, err)
		}
	}
	if sum(meta) != r.metaCRC {
		return r, nil, damaged(o.name, ref.Offset+recordSize, "metadata checksum mismatch")
	}
	return r, meta, nil
}

// Body returns the body of the record at ref. It opens nothing yet.
func (l *Log) Body(ref Ref) transport.Body { return &body{l: l, ref: ref} }

// BodyOfSize is Body for a caller that knows the size, which saves a read.
func (l *Log) BodyOfSize(ref Ref, size int64) transport.Body {
	b := &body{l: l, ref: ref}
	b.size.Store(size + 1)
	return b
}

type body struct {
	l    *Log
	ref  Ref
	size atomic.Int64 // plus one; 0 while unknown
}

// load opens the segment that holds the record and reads the record's header. The caller must call put.
func (b *body) load() (o *openFile, r recHead, ref Ref, err error) {
	if o, ref, err = b.l.find(b.ref); err != nil {
		return nil, r, ref, err
	}
	buf, ok := b.l.buffers.Get().(*[recordReadBytes]byte)
	if !ok {
		buf = new([recordReadBytes]byte)
	}
	defer b.l.buffers.Put(buf)
	if r, _, err = o.record(ref, buf[:]); err != nil {
		b.l.files.put(o)
		return nil, r, ref, err
	}
	b.size.Store(r.bodyLen + 1)
	return o, r, ref, nil
}

// Size implements transport.Body. It returns 0 if the record cannot be read; Open then returns the error.
func (b *body) Size() int64 {
	if n := b.size.Load(); n > 0 {
		return n - 1
	}
	o, r, _, err := b.load()
	if err != nil {
		return 0
	}
	b.l.files.put(o)
	return r.bodyLen
}

// Open implements transport.Body.
func (b *body) Open() (transport.BodyReader, error) {
	r, err := b.open()
	if spooled, ok := r.(*bodyReader); ok {
		spooled.seq = b.ref.Seq
	}
	return r, b.l.reportRead(b.ref.Seq, err)
}

func (b *body) open() (transport.BodyReader, error) {
	o, r, ref, err := b.load()
	if err != nil {
		return nil, fmt.Errorf("body of record %d: %w", b.ref.Seq, err)
	}
	defer b.l.files.put(o)
	if r.external {
		br, err := b.l.openBody(r.bodySeg, r.bodyLen, r.bodyCRC)
		if err != nil {
			// Compaction may have dropped record and body since the record was read.
			if o, _, _, again := b.load(); again == nil {
				b.l.files.put(o)
			} else if errors.Is(again, ErrGone) {
				return nil, fmt.Errorf("body of record %d: %w", b.ref.Seq, ErrGone)
			}
		}
		return br, err
	}
	off := ref.Offset + recordSize + r.metaLen
	p := make([]byte, r.bodyLen)
	if n, err := readBodyAt(o.f, p, off); n < len(p) && errors.Is(err, io.EOF) {
		return nil, damaged(o.name, off, "the file ends within a body")
	} else if n < len(p) {
		return nil, fmt.Errorf("read %s at %d: %w", o.name, off, err)
	}
	if sum(p) != r.bodyCRC {
		return nil, damaged(o.name, off, "body checksum mismatch")
	}
	return memReader{bytes.NewReader(p), p}, nil
}

// openBody opens a body segment and verifies its size and checksum against the record's.
func (l *Log) openBody(number uint64, size int64, crc uint32) (transport.BodyReader, error) {
	o, err := l.files.get(number, extBody)
	if err != nil {
		return nil, err
	}
	if o.h.bodySize != size || o.h.bodySum != crc {
		l.files.put(o)
		return nil, damaged(o.name, 0, "the body does not match its record")
	}
	return &bodyReader{c: l.files, o: o}, nil
}

// bodyReader reads a body segment and verifies each chunk. ReadAt is safe for concurrent use.
type bodyReader struct {
	c   *files
	o   *openFile
	seq uint64 // of its record; 0 for a draft
	pos int64

	last atomic.Pointer[chunkBuffer] // the chunk read last; nil while a ReadAt is using it
	shut atomic.Bool
}

// chunkBuffer holds one checked chunk. It belongs to one goroutine at a time.
type chunkBuffer struct {
	space *[chunkStep]byte
	data  []byte // the chunk, within space; nil: none
	index int64
}

// takeBuffer returns the buffer with the chunk read last, or an empty one if that is in use.
func (r *bodyReader) takeBuffer() *chunkBuffer {
	if b := r.last.Swap(nil); b != nil {
		return b
	}
	if b, ok := r.c.l.chunkBuffers.Get().(*chunkBuffer); ok {
		return b
	}
	return &chunkBuffer{space: new([chunkStep]byte)}
}

// replaceBuffer stores b, which may be nil, for the next read and releases the buffer stored before.
func (r *bodyReader) replaceBuffer(b *chunkBuffer) {
	if old := r.last.Swap(b); old != nil {
		old.data = nil
		r.c.l.chunkBuffers.Put(old)
	}
}

// chunk reads one chunk into buf, which holds chunkStep bytes, and checks it.
func (o *openFile) chunk(index int64, buf []byte) ([]byte, error) {
	n := min(chunkSize, o.h.bodySize-index*chunkSize)
	off := dataStart + index*chunkStep
	b := buf[:n+4]
	if got, err := o.f.ReadAt(b, off); got < len(b) && errors.Is(err, io.EOF) {
		return nil, damaged(o.name, off, "the file ends within the body")
	} else if got < len(b) {
		return nil, fmt.Errorf("read %s at %d: %w", o.name, off, err)
	}
	if chunkSum(o.seed, index, b[:n]) != le.Uint32(b[n:]) {
		return nil, damaged(o.name, off, "body chunk checksum mismatch")
	}
	return b[:n:n], nil
}

// ReadAt implements io.ReaderAt.
func (r *bodyReader) ReadAt(p []byte, off int64) (n int, err error) {
	if off < 0 {
		return 0, errors.New("negative offset")
	}
	if r.shut.Load() {
		return 0, os.ErrClosed
	}
	b := r.takeBuffer()
	defer r.replaceBuffer(b)
	for n < len(p) {
		if off >= r.o.h.bodySize {
			return n, io.EOF
		}
		if index := off / chunkSize; b.data == nil || b.index != index {
			b.index = index
			if b.data, err = r.o.chunk(index, b.space[:]); err != nil {
				return n, r.c.l.reportRead(r.seq, err)
			}
		}
		k := copy(p[n:], b.data[off%chunkSize:])
		n += k
		off += int64(k)
	}
	return n, nil
}

// Read implements io.Reader.
func (r *bodyReader) Read(p []byte) (int, error) {
	if r.pos >= r.o.h.bodySize {
		return 0, io.EOF
	}
	p = p[:min(int64(len(p)), r.o.h.bodySize-r.pos)]
	n, err := r.ReadAt(p, r.pos)
	r.pos += int64(n)
	return n, err
}

// Close implements io.Closer.
func (r *bodyReader) Close() error {
	if !r.shut.Swap(true) {
		r.replaceBuffer(nil)
		r.c.put(r.o)
	}
	return nil
}
