package archive

import (
	"archive/zip"
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
)

// Fixed sizes of the records of a ZIP archive (APPNOTE.TXT sections 4.3.12 to 4.3.16).
const (
	entryBytes   = 46
	end64Bytes   = 56
	locatorBytes = 20
	endBytes     = 22
)

// directory reads the central directory of a ZIP archive in pieces. Package zip would load all of it, which takes more than
// 400 MB for MaxFiles entries.
type directory struct {
	archive      *io.SectionReader
	start, count int64
}

func findDirectory(r io.ReaderAt, size int64) (*directory, error) {
	const maxCommentBytes = 1 << 16
	le := binary.LittleEndian
	tail := make([]byte, min(size, locatorBytes+endBytes+maxCommentBytes))
	if n, _ := r.ReadAt(tail, size-int64(len(tail))); n < max(len(tail), endBytes) {
		return nil, ErrDamaged
	}
	i := bytes.LastIndex(tail[:len(tail)-endBytes+4], []byte("PK\x05\x06"))
	if i < 0 {
		return nil, ErrDamaged
	}
	end := size - int64(len(tail)-i)
	count, length, start := int64(le.Uint16(tail[i+10:])), int64(le.Uint32(tail[i+12:])), int64(le.Uint32(tail[i+16:]))
	record := make([]byte, end64Bytes)
	hasRecord := func(offset int64, signature string) bool {
		n, _ := io.NewSectionReader(r, 0, size).ReadAt(record, offset)
		return n == len(record) && string(record[:4]) == signature
	}
	if locator := tail[max(0, i-locatorBytes):]; string(locator[:4]) == "PK\x06\x07" {
		if end = int64(le.Uint64(locator[8:])); !hasRecord(end, "PK\x06\x06") {
			return nil, ErrDamaged
		}
		count, length, start = int64(le.Uint64(record[32:])), int64(le.Uint64(record[40:])), int64(le.Uint64(record[48:]))
	}
	if min(count, length, start) < 0 || length > end || start > end-length || count > length/entryBytes {
		return nil, ErrDamaged
	}
	var prefix int64 // bytes before the archive, which its offsets do not include
	if !hasRecord(start, "PK\x01\x02") {
		prefix = end - length - start
	}
	return &directory{io.NewSectionReader(r, prefix, size-prefix), start, count}, nil
}

// walk calls visit with each entry, and with a function that opens the entry without keeping it in memory.
func (d *directory) walk(visit func(f *zip.File, open func() (io.ReadCloser, error)) error) error {
	const pieceBytes = 64 << 10
	le, in := binary.LittleEndian, bufio.NewReader(io.NewSectionReader(d.archive, d.start, d.archive.Size()-d.start))
	for offset, count := d.start, 0; ; {
		bounds := []int64{offset}
		for offset-bounds[0] < pieceBytes {
			h, err := in.Peek(entryBytes)
			if err != nil || string(h[:4]) != "PK\x01\x02" {
				break
			}
			n, _ := in.Discard(entryBytes + int(le.Uint16(h[28:])) + int(le.Uint16(h[30:])) + int(le.Uint16(h[32:]))) // load detects truncation
			offset, count = offset+int64(n), count+1
			bounds = append(bounds, offset)
		}
		if len(bounds) == 1 {
			if uint16(count) != uint16(d.count) { // some programs let the count overflow
				return ErrDamaged
			}
			return nil
		}
		files, err := d.load(bounds[0], offset, len(bounds)-1)
		if err != nil {
			return err
		}
		for i, f := range files {
			from, to := bounds[i], bounds[i+1]
			if err := visit(f, func() (io.ReadCloser, error) { return d.open(from, to) }); err != nil {
				return err
			}
		}
	}
}

func (d *directory) open(from, to int64) (io.ReadCloser, error) {
	files, err := d.load(from, to, 1)
	if err != nil {
		return nil, err
	}
	return files[0].Open()
}

// load parses the count entries between two offsets. Package zip sees the archive followed by a directory of only those.
func (d *directory) load(from, to int64, count int) ([]*zip.File, error) {
	le, size, length := binary.LittleEndian, d.archive.Size(), to-from
	tail := make([]byte, length+end64Bytes+locatorBytes+endBytes)
	if _, err := d.archive.ReadAt(tail[:length], from); err != nil {
		return nil, ErrDamaged
	}
	end64, locator, end := tail[length:], tail[length+end64Bytes:], tail[len(tail)-endBytes:]
	copy(end64, "PK\x06\x06")
	le.PutUint64(end64[32:], uint64(count))
	le.PutUint64(end64[40:], uint64(length))
	le.PutUint64(end64[48:], uint64(size))
	copy(locator, "PK\x06\x07")
	le.PutUint64(locator[8:], uint64(size+length))
	le.PutUint32(locator[16:], 1) // disks
	copy(end, "PK\x05\x06")
	le.PutUint16(end[10:], 0xffff) // the count is in end64
	z, err := zip.NewReader(extendedArchive{d.archive, bytes.NewReader(tail)}, size+int64(len(tail)))
	if err != nil && !errors.Is(err, zip.ErrInsecurePath) || len(z.File) != count {
		return nil, ErrDamaged
	}
	return z.File, nil
}

type extendedArchive struct {
	archive *io.SectionReader
	tail    *bytes.Reader
}

// ReadAt implements io.ReaderAt for the archive followed by the tail.
func (e extendedArchive) ReadAt(p []byte, offset int64) (int, error) {
	n, err := e.archive.ReadAt(p, offset)
	if err != io.EOF {
		return n, err
	}
	more, err := e.tail.ReadAt(p[n:], offset+int64(n)-e.archive.Size())
	return n + more, err
}
