package archive

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mailstore/log"
)

// The search index of NAME.arc is NAME.2.idx. It has one entry for each record from the start of the
// file, which lets Search skip records without reading them. An entry is
//
//	4 bytes   length of the filter
//	8 bytes   offset at which the record ends
//	8 bytes   Record.At
//	32 bytes  the record's chained hash
//	1 byte    1 for a held calendar entry, otherwise 0
//	n bytes   Bloom filter of the folded text's n-grams; empty if the record has no searchable text
//	4 bytes   CRC-32C of the above
//
// The index is derived data. It is never synced or copied, and Search reads the records that it
// does not cover. The hash in its last entry ties it to all the records up to that one. A change to
// the format or to the searchable text needs a new indexVersion. Every release removes the
// index files of the others, so none finds a stale one after an update or a rollback.
const (
	indexVersion    = ".2"
	indexSuffix     = ".idx"
	entryHeadBytes  = 4 + 8 + 8 + sha256.Size + 1
	crcBytes        = 4
	indexWriteBytes = 1 << 20 // collected before a write
)

// indexEntry describes one record.
type indexEntry struct {
	end     int64
	at      int64
	hash    []byte
	isEvent bool // see Record.isEvent
	filter  ngramFilter
}

func indexName(archiveFile string) string {
	return strings.TrimSuffix(archiveFile, ".arc") + indexVersion + indexSuffix
}

func checksum(b []byte) uint32 { return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)) }

func (e *indexEntry) appendTo(b []byte) []byte {
	start := len(b)
	b = binary.BigEndian.AppendUint32(b, uint32(len(e.filter)))
	b = binary.BigEndian.AppendUint64(b, uint64(e.end))
	b = binary.BigEndian.AppendUint64(b, uint64(e.at))
	b = append(b, e.hash...)
	b, _ = binary.Append(b, binary.BigEndian, e.isEvent) // cannot fail for a bool
	b = append(b, e.filter...)
	return binary.BigEndian.AppendUint32(b, checksum(b[start:]))
}

// readIndex returns the intact entries at the start of the index of the archive file f, and their
// length in bytes. An index that is missing, unreadable or made for other records has no entries.
func readIndex(fs log.FS, archiveFile string, f log.File) (entries []indexEntry, length int64) {
	b, err := readFile(fs, indexName(archiveFile))
	if err != nil {
		return nil, 0
	}
	entries, length = parseEntries(b)
	if n := len(entries); n == 0 || !hasHashAt(f, entries[n-1].end, entries[n-1].hash) {
		return nil, 0
	}
	return entries, length
}

// parseEntries returns the intact entries at the start of b, and their length in bytes.
func parseEntries(b []byte) (entries []indexEntry, length int64) {
	for len(b) >= entryHeadBytes {
		n := entryHeadBytes + int64(binary.BigEndian.Uint32(b))
		if n+crcBytes > int64(len(b)) || checksum(b[:n]) != binary.BigEndian.Uint32(b[n:]) {
			break
		}
		entries = append(entries, indexEntry{end: int64(binary.BigEndian.Uint64(b[4:])), at: int64(binary.BigEndian.Uint64(b[12:])),
			hash: b[20 : 20+sha256.Size], isEvent: b[entryHeadBytes-1] != 0, filter: b[entryHeadBytes:n]})
		b, length = b[n+crcBytes:], length+n+crcBytes
	}
	return entries, length
}

func readFile(fs log.FS, name string) ([]byte, error) {
	f, err := fs.OpenFile(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}

	b := make([]byte, size)
	_, err = f.ReadAt(b, 0)
	return b, err
}

func openOrCreate(fs log.FS, name string) (log.File, error) {
	if f, err := fs.OpenFile(name); err == nil {
		return f, nil
	}
	return fs.Create(name)
}

// Indexer maintains the search indexes of archives and their copies. It is not safe for concurrent
// use, but it may run while the archives are written and searched.
type Indexer struct {
	fs           log.FS
	indexedSizes map[string]int64 // of each archive file when it was last indexed
}

// NewIndexer returns an Indexer for the archives on fs.
func NewIndexer(fs log.FS) *Indexer { return &Indexer{fs: fs, indexedSizes: map[string]int64{}} }

// Update indexes the new records in dir, the newest file first, and removes the indexes of expired files and of other releases.
// If ctx ends, it stops without an error, and the next call continues at the same record.
func (x *Indexer) Update(ctx context.Context, dir string) error {
	all, err := x.fs.ReadDir(dir)
	if err != nil {
		if _, missing := x.fs.Stat(dir); missing != nil {
			return nil
		}
		return err
	}
	sizes := map[string]int64{}
	for _, f := range all {
		sizes[f.Name] = f.Size
	}
	exists := func(name string) bool { _, ok := sizes[name]; return ok }

	var errs []error // one unreadable file must not keep the others from being indexed
	for _, f := range all {
		suffix := filepath.Ext(f.Name)
		name, isCurrent := strings.CutSuffix(f.Name, indexVersion+suffix)
		if (suffix == indexSuffix || suffix == datesSuffix) && (!isCurrent || !exists(name+".arc")) {
			delete(x.indexedSizes, filepath.Join(dir, name+".arc"))
			errs = append(errs, x.fs.Remove(filepath.Join(dir, f.Name)))
		}
	}

	slices.SortFunc(all, func(a, b log.FileInfo) int { return strings.Compare(b.Name, a.Name) })
	for _, f := range all {
		path := filepath.Join(dir, f.Name)
		hasIndex := exists(indexName(f.Name)) && exists(datesName(f.Name))
		if filepath.Ext(f.Name) != ".arc" || f.Size <= header || hasIndex && x.indexedSizes[path] == f.Size {
			continue
		}
		if !isIndexed(x.fs, path, f.Size, sizes[indexName(f.Name)]) {
			err := extendIndex(ctx, x.fs, path, f.Size)
			if ctx.Err() != nil {
				break
			}
			if err != nil {
				errs = append(errs, fmt.Errorf("index %s: %w", path, err))
				continue
			}
		}
		x.indexedSizes[path] = f.Size
	}
	return errors.Join(errs...)
}

// extendIndex adds the missing entries for the first size bytes of an archive file. It stops at a
// damaged record, because Fetch may still repair that record in a copy.
func extendIndex(ctx context.Context, fs log.FS, archiveFile string, size int64) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	f, err := fs.OpenFile(archiveFile)
	if err != nil {
		return err
	}
	defer f.Close()
	_, previous, err := readHead(f)
	if err != nil {
		return err
	}
	at := int64(header)
	entries, length := readIndex(fs, archiveFile, f)
	if n := len(entries); n > 0 {
		at, previous = entries[n-1].end, [sha256.Size]byte(entries[n-1].hash)
	}
	var blocks indexBlocks
	for i := range entries {
		blocks = blocks.with(&entries[i])
	}
	index, err := openOrCreate(fs, indexName(archiveFile))
	if err != nil {
		return err
	}
	defer index.Close()
	if err := index.Truncate(length); err != nil {
		return err
	}
	w := io.NewOffsetWriter(index, length)
	var pending []byte
	var ngrams ngramSet
	for ctx.Err() == nil {
		b, hash, end, err := readBytes(f, at, size)
		if err != nil && err != io.EOF && !errors.Is(err, errCut) {
			return err
		}
		var r Record
		if err != nil || chained(previous, b) != hash || cbor.Unmarshal(b, &r) != nil {
			break
		}
		e := indexEntry{end: end, at: r.At, hash: hash[:], isEvent: r.isEvent()}
		if r.Kind == Taken {
			e.filter = ngrams.filterOf(foldAll(append(r.envelope(), r.texts()...))...)
		}
		blocks = blocks.with(&e)
		if pending = e.appendTo(pending); len(pending) >= indexWriteBytes {
			if _, err := w.Write(pending); err != nil {
				return err
			}
			pending = pending[:0]
		}
		at, previous = end, hash
	}
	if _, err := w.Write(pending); err != nil {
		return err
	}
	return errors.Join(blocks.write(fs, archiveFile), ctx.Err())
}
