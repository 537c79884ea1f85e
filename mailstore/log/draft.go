package log

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"sync/atomic"

	"posthouse/transport"
)

// Draft is a body being written. It is held in memory up to Options.SpoolThreshold, and beyond that in a spool file
// that becomes a body segment. One goroutine writes and seals it; after Seal it is read-only.
type Draft struct {
	l      *Log
	mem    []byte // the body, or once spooled the part of the file that is not written yet
	size   int64
	crc    uint32 // of the body or, once spooled, of its chunks' checksums
	sealed bool
	err    error       // of an earlier Write
	gone   atomic.Bool // appended or discarded

	number   uint64 // of the body segment; 0 while in memory
	h        *header
	seed     uint32
	f        File
	written  int64  // bytes of the file before mem
	chunkCRC uint32 // of the chunk being filled, so far
}

// doublingFrom is the size in bytes from which a body in memory grows by doubling. Most bodies end below it.
const doublingFrom = 32 << 10

// NewDraft starts a body.
func (l *Log) NewDraft() *Draft { return &Draft{l: l} }

func (d *Draft) spooled() bool { return d.number != 0 }

// Write implements io.Writer. On a full disk it fails with transport.ErrNoSpace. After an error, only Discard may be
// called.
func (d *Draft) Write(p []byte) (int, error) {
	if d.sealed || d.gone.Load() {
		return 0, errors.New("write to a draft that is sealed or discarded")
	}
	if d.err != nil {
		return 0, d.err
	}
	if !d.spooled() {
		if int64(len(d.mem)+len(p)) <= d.l.opt.SpoolThreshold {
			// Doubling copies a long body about once, append's own growth about four times.
			if len(d.mem) >= doublingFrom && cap(d.mem)-len(d.mem) < len(p) {
				d.mem = slices.Grow(d.mem, max(len(p), min(len(d.mem), int(d.l.opt.SpoolThreshold)-len(d.mem))))
			}
			d.mem = append(d.mem, p...)
			d.size += int64(len(p))
			return len(p), nil
		}
		if d.err = d.spool(); d.err != nil {
			return 0, d.err
		}
	}
	before := d.size
	d.err = d.addChunks(p)
	return int(d.size - before), d.err
}

// Grow reserves memory for n more bytes, so that several writes need only one allocation.
func (d *Draft) Grow(n int) {
	if !d.spooled() && int64(len(d.mem)+n) <= d.l.opt.SpoolThreshold {
		d.mem = slices.Grow(d.mem, n)
	}
}

// WriteString implements io.StringWriter.
func (d *Draft) WriteString(s string) (int, error) { return d.Write([]byte(s)) }

// spool moves the body from memory to a file.
func (d *Draft) spool() error {
	var salt [8]byte
	if _, err := io.ReadFull(d.l.opt.Rand, salt[:]); err != nil {
		return err
	}
	l := d.l
	l.mu.Lock()
	switch {
	case l.dead != nil:
		defer l.mu.Unlock()
		return l.dead
	case l.closing:
		defer l.mu.Unlock()
		return ErrClosed
	}
	number := l.number
	l.number++
	l.live[number] = struct{}{}
	l.mu.Unlock()
	f, err := l.fs.Create(l.path(number, extTemp))
	if err != nil {
		l.forget(number)
		return fmt.Errorf("begin spool file: %w", l.noRoom(err))
	}
	d.number, d.f = number, f
	d.h = &header{flags: flagBody, number: number, epoch: l.epoch, salt: binary.LittleEndian.Uint64(salt[:])}
	d.seed = d.h.seed()
	buf, ok := l.spoolBuffers.Get().(*[spoolBlock]byte)
	if !ok {
		buf = new([spoolBlock]byte)
	}
	had := d.mem
	d.mem, d.size = buf[:dataStart], 0
	clear(d.mem) // Seal writes the header here
	return d.addChunks(had)
}

// forget removes a body segment from l.live.
func (l *Log) forget(number uint64) {
	l.mu.Lock()
	delete(l.live, number)
	l.mu.Unlock()
}

// spoolBlock is the number of bytes of a spool file that are written and synced at a time. It is small because other
// syncs wait behind these writes, and dirty pages count as memory. Unlike chunks, blocks are aligned in the file, so
// that no page is written twice.
const spoolBlock = 256 << 10

// addChunks appends body bytes to the spool file, with a checksum after each full chunk.
func (d *Draft) addChunks(p []byte) error {
	for len(p) > 0 {
		filled := int(d.size % chunkSize)
		if filled == 0 {
			d.chunkCRC = chunkSum(d.seed, d.size/chunkSize, nil)
		}
		n := min(chunkSize-filled, len(p))
		d.chunkCRC = crc32.Update(d.chunkCRC, castagnoli, p[:n])
		if err := d.buffer(p[:n]); err != nil {
			return err
		}
		d.size += int64(n)
		p = p[n:]
		if filled+n == chunkSize {
			if err := d.endChunk(); err != nil {
				return err
			}
		}
	}
	return nil
}

// endChunk appends the checksum of the chunk being filled.
func (d *Draft) endChunk() error {
	b := binary.LittleEndian.AppendUint32(nil, d.chunkCRC)
	d.crc = crc32.Update(d.crc, castagnoli, b)
	return d.buffer(b)
}

// buffer appends p to the spool file. A full block is written and synced once more bytes follow it;
// the last block is left to Seal.
func (d *Draft) buffer(p []byte) error {
	for len(p) > 0 {
		if len(d.mem) == spoolBlock {
			if err := d.writeBlock(); err != nil {
				return err
			}
			if err := d.sync(); err != nil {
				return d.failed(err)
			}
		}
		n := min(spoolBlock-len(d.mem), len(p))
		d.mem = append(d.mem, p[:n]...)
		p = p[n:]
	}
	return nil
}

// writeBlock writes d.mem and empties it. Drafts take turns, so that many large bodies keep only
// one processor busy and small messages do not queue behind them all.
func (d *Draft) writeBlock() error {
	d.l.chunks <- struct{}{}
	_, err := d.f.WriteAt(d.mem, d.written)
	<-d.l.chunks
	if err != nil {
		return fmt.Errorf("write spool file %s: %w", fileName(d.number, extTemp), d.l.noRoom(err))
	}
	d.written += int64(len(d.mem))
	d.mem = d.mem[:0]
	return nil
}

// sync makes the spool file durable.
func (d *Draft) sync() error { return d.l.syncInTurn(d.f) }

// syncInTurn syncs a file other than the current segment. Only one such sync runs at a time.
func (l *Log) syncInTurn(f File) error {
	l.spools <- struct{}{}
	defer func() { <-l.spools }()
	return f.Sync()
}

// chunkSum returns a checksum that also covers the chunk's segment and index.
func chunkSum(seed uint32, index int64, data []byte) uint32 {
	var b [8]byte
	binary.LittleEndian.PutUint64(b[:], uint64(index))
	return crc32.Update(crc32.Update(seed, castagnoli, b[:]), castagnoli, data)
}

// Seal ends writing. A spooled body is synced on the caller's goroutine. The draft is then a valid transport.Body until
// it is appended or discarded.
func (d *Draft) Seal(ctx context.Context) error {
	if d.sealed || d.gone.Load() {
		return errors.New("seal a draft that is sealed or discarded")
	}
	if d.err == nil {
		d.err = context.Cause(ctx)
	}
	if d.err == nil && d.spooled() {
		d.err = d.settle()
	} else if d.err == nil {
		d.crc = sum(d.mem)
	}
	d.sealed = d.err == nil
	return d.err
}

func (d *Draft) settle() error {
	if d.size%chunkSize != 0 {
		if err := d.endChunk(); err != nil {
			return err
		}
	}
	if err := d.writeBlock(); err != nil {
		return err
	}
	d.l.spoolBuffers.Put((*[spoolBlock]byte)(d.mem[:spoolBlock]))
	d.mem = nil
	d.h.bodySize, d.h.bodySum = d.size, d.crc
	if _, err := d.f.WriteAt(d.h.encode(), 0); err != nil {
		return fmt.Errorf("write spool file %s: %w", fileName(d.number, extTemp), d.l.noRoom(err))
	}
	err := d.sync()
	if err == nil {
		err = d.l.publish(d.number, extBody)
	}
	if err == nil {
		err = d.f.Close()
		d.f = nil
	}
	if err == nil {
		return nil
	}
	return d.failed(err)
}

// failed handles a failed sync of the spool file. Any error other than a full disk stops the log.
func (d *Draft) failed(err error) error {
	err = fmt.Errorf("sync spool file %s: %w", fileName(d.number, extTemp), err)
	d.l.mu.Lock()
	closing := d.l.closing
	d.l.mu.Unlock()
	if closing { // Close has removed the file
		return fmt.Errorf("%w: %w", ErrClosed, err)
	}
	if !isDiskFull(err) {
		return d.l.die(err)
	}
	if _, ok := errors.AsType[failure](err); ok {
		return d.l.die(err)
	}
	return d.l.noRoom(err)
}

// Discard drops a draft that will not be appended. After Append it does nothing.
func (d *Draft) Discard() {
	if !d.gone.Swap(true) {
		d.drop()
	}
}

// drop removes the file. No record may refer to it.
func (d *Draft) drop() {
	d.mem = nil
	if !d.spooled() {
		return
	}
	if d.f != nil {
		d.f.Close()
		d.f = nil
	}
	// The file may be in the cache of open files, which would keep its disk space allocated.
	d.l.files.forget(d.number)
	// If this fails, the next Open removes the file.
	if d.l.fs.Remove(d.l.path(d.number, extTemp)) != nil {
		d.l.fs.Remove(d.l.path(d.number, extBody))
	}
	d.l.forget(d.number)
}

// Size implements transport.Body.
func (d *Draft) Size() int64 { return d.size }

// Open implements transport.Body.
func (d *Draft) Open() (transport.BodyReader, error) {
	if !d.sealed {
		return nil, errors.New("open a draft that is not sealed")
	}
	if d.spooled() {
		return d.l.openBody(d.number, d.size, d.crc)
	}
	return memReader{bytes.NewReader(d.mem), d.mem}, nil
}

type memReader struct {
	*bytes.Reader
	all []byte
}

// Whole returns the body without copying it. The caller must not modify it.
func (m memReader) Whole() []byte { return m.all }

func (memReader) Close() error { return nil }
