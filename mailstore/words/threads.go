package words

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"slices"

	"posthouse/mailstore/kv"
	"posthouse/mesh"
)

// The thread index maps each message to the message IDs in its header, and each message ID to the
// messages that mention it. It has its own position in the log, so that it can be rebuilt ahead of
// the much larger word index.
const (
	keyThreadPosition = 'b'
	keyMessage        = 'm'
	keyMentions       = 't'

	// maxMentions is the number of messages listed for one message ID: the newest. Some senders put
	// the same ID into all of their messages.
	maxMentions = 4000
	// rowsPerChange keeps each change of the thread index small.
	rowsPerChange = 1000
	// bytesPerChange bounds the rows that are read for one change.
	bytesPerChange = 4 << 20
)

// IDHash is the hash of a message ID (RFC 5322 section 3.6.4). It is never 0.
type IDHash uint64

// HashID returns the hash of a message ID. Collisions are rare but possible.
func HashID(id string) IDHash {
	h := fnv.New64a()
	h.Write([]byte(id))
	return IDHash(max(h.Sum64(), 1))
}

// Links are the message IDs that connect a message to its thread.
type Links struct {
	Own IDHash   // hash of the message's own Message-ID; 0 if there is none
	All []IDHash // hashes of the IDs in Message-ID, In-Reply-To and References
}

// ThreadEntry is what the thread index stores for a message.
type ThreadEntry struct {
	Mailbox  mesh.MailboxID
	Record   uint64   // sequence number in the message log
	StableID [18]byte // the message's access.StableID, which identifies it across moves
	Links    Links
}

func (e *ThreadEntry) row() []byte {
	row := binary.BigEndian.AppendUint64(slices.Clone(e.StableID[:]), uint64(e.Links.Own))
	for _, id := range e.Links.All {
		row = binary.BigEndian.AppendUint64(row, uint64(id))
	}
	return row
}

func (e *ThreadEntry) parse(row []byte) error {
	row = row[copy(e.StableID[:], row):]
	if len(row) == 0 || len(row)%8 != 0 {
		return errRow
	}
	e.Links.Own = IDHash(binary.BigEndian.Uint64(row))
	for id := range slices.Chunk(row[8:], 8) {
		e.Links.All = append(e.Links.All, IDHash(binary.BigEndian.Uint64(id)))
	}
	return nil
}

// packRecords encodes ascending sequence numbers as differences.
func packRecords(records []uint64) (row []byte) {
	previous := uint64(0)
	for _, record := range records {
		row, previous = binary.AppendUvarint(row, record-previous), record
	}
	return row
}

func unpackRecords(row []byte) (records []uint64, err error) {
	r := reader{b: row}
	for record := uint64(0); len(r.b) > 0; {
		record += r.uint()
		records = append(records, record)
	}
	if r.bad {
		return nil, errRow
	}
	return records, nil
}

// ThreadPosition returns how far thread indexing has progressed, as a sequence number in the message
// log. All messages up to that number are in the thread index.
func (x *Index) ThreadPosition() (uint64, error) {
	row, _, err := x.get([]byte{keyThreadPosition})
	if err != nil || len(row) != 8 {
		return 0, err
	}
	return binary.BigEndian.Uint64(row), nil
}

// ThreadEntry returns the thread index's entry for the message with the given sequence number in the
// message log, and false if there is none.
func (x *Index) ThreadEntry(m mesh.MailboxID, record uint64) (ThreadEntry, bool, error) {
	e := ThreadEntry{Mailbox: m, Record: record}
	row, ok, err := x.get(numberedKey(keyMessage, m, record))
	if err == nil && ok {
		err = e.parse(row)
	}
	return e, ok && err == nil, err
}

// Mentions finds the messages in mailbox m whose headers mention a message ID (see Links). It returns
// their sequence numbers in the message log, in ascending order. Some of the messages may have been
// deleted.
func (x *Index) Mentions(m mesh.MailboxID, id IDHash) ([]uint64, error) {
	row, _, err := x.get(numberedKey(keyMentions, m, uint64(id)))
	if err != nil {
		return nil, err
	}
	return unpackRecords(row)
}

// AddThreads adds entries to the thread index and records position as the new ThreadPosition. Every
// message up to that sequence number in the message log must be among these or earlier entries. If
// AddThreads is interrupted, the entries may safely be added again.
func (x *Index) AddThreads(ctx context.Context, entries []ThreadEntry, position uint64) error {
	for chunk := range slices.Chunk(entries, rowsPerChange/4) {
		x.YieldCPU(ctx)
		if err := x.addThreads(ctx, chunk); err != nil {
			return fmt.Errorf("update the thread index: %w", err)
		}
	}
	var b kv.Batch
	b.Put([]byte{keyThreadPosition}, binary.BigEndian.AppendUint64(nil, position))
	return x.apply(ctx, &b)
}

func (x *Index) addThreads(ctx context.Context, entries []ThreadEntry) error {
	type mention struct {
		mailbox mesh.MailboxID
		id      IDHash
	}
	var b kv.Batch
	added := map[mention][]uint64{}
	for _, e := range entries {
		b.Put(numberedKey(keyMessage, e.Mailbox, e.Record), e.row())
		for _, id := range e.Links.All {
			added[mention{e.Mailbox, id}] = append(added[mention{e.Mailbox, id}], e.Record)
		}
	}
	for key, newRecords := range added {
		records, err := x.Mentions(key.mailbox, key.id)
		if err != nil {
			return err
		}
		records = append(records, newRecords...)
		slices.Sort(records)
		records = slices.Compact(records)
		b.Put(numberedKey(keyMentions, key.mailbox, uint64(key.id)), packRecords(records[max(0, len(records)-maxMentions):]))
	}
	return x.apply(ctx, &b)
}

// RetainThreads keeps the messages that still exist in the thread index and removes the rest.
// recordsOf lists a mailbox's existing messages by their sequence numbers in the message log, in
// ascending order.
func (x *Index) RetainThreads(ctx context.Context, recordsOf func(mesh.MailboxID) ([]uint64, error)) error {
	var mailbox mesh.MailboxID
	var live []uint64
	isDeleted := func(record uint64) bool { _, ok := slices.BinarySearch(live, record); return !ok }
	retain := func(b *kv.Batch, key, row []byte) (err error) {
		if m := mesh.MailboxID(key[1:17]); m != mailbox {
			if live, err = recordsOf(m); err != nil {
				return err
			}
			mailbox = m
		}
		records := []uint64{binary.BigEndian.Uint64(key[17:])}
		if key[0] == keyMentions {
			if records, err = unpackRecords(row); err != nil {
				return err
			}
		}
		if rest := slices.DeleteFunc(records, isDeleted); len(rest) == 0 {
			b.Delete(key)
		} else if len(rest) < len(records) {
			b.Put(key, packRecords(rest))
		}
		return nil
	}
	if err := x.rewriteRows(ctx, keyMentions, retain); err != nil {
		return err
	}
	return x.rewriteRows(ctx, keyMessage, retain)
}

// rewriteRows calls rewrite for each row whose key starts with first, and applies its changes.
func (x *Index) rewriteRows(ctx context.Context, first byte, rewrite func(b *kv.Batch, key, row []byte) error) error {
	for from := []byte{first}; ctx.Err() == nil; {
		var keys, rows [][]byte
		size := 0
		if err := x.v.Scan([]byte{first}, from, func(key, row []byte) bool {
			keys, rows = append(keys, bytes.Clone(key)), append(rows, bytes.Clone(row))
			size += len(row)
			return len(keys) < rowsPerChange && size < bytesPerChange
		}); err != nil || len(keys) == 0 {
			return err
		}
		from = append(bytes.Clone(keys[len(keys)-1]), 0)
		var b kv.Batch
		for i, key := range keys {
			if err := rewrite(&b, key, rows[i]); err != nil {
				return err
			}
		}
		if b.Len() > 0 {
			if err := x.apply(ctx, &b); err != nil {
				return err
			}
		}
		x.YieldCPU(ctx)
	}
	return context.Cause(ctx)
}
