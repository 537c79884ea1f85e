package archive

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"time"

	"posthouse/mailstore/log"
)

// NAME.2.dates divides the search index into blocks, and has the earliest and the latest date of each. A search within a period
// reads only the blocks that overlap it, in whatever order the records are dated. The file is a sequence of indexBlock values,
// big-endian, followed by their CRC-32C. Like the index, it is derived data and is never synced or copied.
const (
	datesSuffix  = ".dates"
	blockEntries = 16
)

// indexBlock describes consecutive entries of an index.
type indexBlock struct {
	Entries          uint8
	IndexEnd, End    int64   // where the block ends in the index and in the archive file
	Earliest, Latest int64   // Unix seconds
	Hash             [8]byte // the start of its last record's chained hash
	HasEvent         bool    // see Record.isEvent
}

func datesName(archiveFile string) string {
	return strings.TrimSuffix(archiveFile, ".arc") + indexVersion + datesSuffix
}

// indexBlocks describes an index from its start.
type indexBlocks []indexBlock

// with returns the blocks for an index that has one more entry.
func (blocks indexBlocks) with(e *indexEntry) indexBlocks {
	if len(blocks) == 0 || blocks.last().Entries == blockEntries {
		blocks = append(blocks, indexBlock{IndexEnd: blocks.last().IndexEnd, Earliest: e.at, Latest: e.at})
	}

	b := &blocks[len(blocks)-1]
	b.Entries++
	b.IndexEnd += entryHeadBytes + int64(len(e.filter)) + crcBytes
	b.End = e.end
	b.Earliest = min(b.Earliest, e.at)
	b.Latest = max(b.Latest, e.at)
	b.HasEvent = b.HasEvent || e.isEvent
	copy(b.Hash[:], e.hash)
	return blocks
}

// last returns the zero value if there are no blocks.
func (blocks indexBlocks) last() indexBlock {
	if len(blocks) == 0 {
		return indexBlock{}
	}
	return blocks[len(blocks)-1]
}

func (blocks indexBlocks) write(fs log.FS, archiveFile string) error {
	b, err := binary.Append(nil, binary.BigEndian, blocks)
	if err != nil {
		return err
	}
	b = binary.BigEndian.AppendUint32(b, checksum(b))

	f, err := openOrCreate(fs, datesName(archiveFile))
	if err != nil {
		return err
	}
	_, err = f.WriteAt(b, 0)
	return errors.Join(err, f.Truncate(int64(len(b))), f.Close())
}

// readBlocks returns the blocks of the archive file f, or none if they are missing, damaged or made for other records.
func readBlocks(fs log.FS, archiveFile string, f log.File) indexBlocks {
	b, err := readFile(fs, datesName(archiveFile))
	n := len(b) - crcBytes
	if err != nil || n < 0 || checksum(b[:n]) != binary.BigEndian.Uint32(b[n:]) {
		return nil
	}

	blocks := make(indexBlocks, n/binary.Size(indexBlock{}))
	if _, err := binary.Decode(b, binary.BigEndian, blocks); err != nil {
		return nil
	}
	if last := blocks.last(); !hasHashAt(f, last.End, last.Hash[:]) {
		return nil
	}
	return blocks
}

// hasHashAt reports whether a record of f ends at an offset with a hash that begins with prefix.
func hasHashAt(f log.File, end int64, prefix []byte) bool {
	if end < header {
		return false
	}
	var hash [sha256.Size]byte
	_, err := f.ReadAt(hash[:], end-sha256.Size)
	return err == nil && bytes.HasPrefix(hash[:], prefix)
}

// overlaps reports whether a block may have a record within the query's date range.
func (q *Query) overlaps(b indexBlock) bool {
	isTooEarly := !q.From.IsZero() && time.Unix(b.Latest, 0).Before(q.From)
	isTooLate := !q.To.IsZero() && !time.Unix(b.Earliest, 0).Before(q.To)
	return b.HasEvent || !isTooEarly && !isTooLate
}

// readIndexFor is readIndex for a search. The entries of a block outside the query's dates match nothing, and all end where it does.
func readIndexFor(fs log.FS, archiveFile string, f log.File, q *Query) []indexEntry {
	if blocks := readBlocks(fs, archiveFile, f); len(blocks) > 0 {
		if entries, ok := blocks.readEntries(fs, archiveFile, q); ok {
			return entries
		}
		fs.Remove(datesName(archiveFile)) // the Indexer then repairs the index
	}
	entries, _ := readIndex(fs, archiveFile, f)
	return entries
}

// readEntries returns false if the index does not match the blocks.
func (blocks indexBlocks) readEntries(fs log.FS, archiveFile string, q *Query) (entries []indexEntry, ok bool) {
	index, err := fs.OpenFile(indexName(archiveFile))
	if err != nil {
		return nil, false
	}
	defer index.Close()
	size, err := index.Size()
	if err != nil {
		return nil, false
	}

	entries = make([]indexEntry, 0, len(blocks)*blockEntries)
	for i, block := range blocks {
		start := blocks[:i].last().IndexEnd
		if block.IndexEnd <= start || block.IndexEnd > size {
			return nil, false
		}
		if !q.overlaps(block) {
			entries = append(entries, slices.Repeat([]indexEntry{{end: block.End}}, int(block.Entries))...)
			continue
		}

		b := make([]byte, block.IndexEnd-start)
		_, err := index.ReadAt(b, start)
		read, _ := parseEntries(b)
		isWhole := err == nil && len(read) > 0 && len(read) == int(block.Entries)
		if !isWhole || !bytes.HasPrefix(read[len(read)-1].hash, block.Hash[:]) {
			return nil, false
		}
		entries = append(entries, read...)
	}
	return entries, true
}

// isIndexed reports whether the index of an archive file covers all of it, without reading the index.
func isIndexed(fs log.FS, archiveFile string, sizeBytes, indexBytes int64) bool {
	f, err := fs.OpenFile(archiveFile)
	if err != nil {
		return false
	}
	defer f.Close()
	last := readBlocks(fs, archiveFile, f).last()
	return last.End == sizeBytes && last.IndexEnd == indexBytes
}
