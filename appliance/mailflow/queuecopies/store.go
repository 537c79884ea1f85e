package queuecopies

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mailstore/journal"
	"posthouse/mailstore/kv"
	"posthouse/mailstore/log"
	"posthouse/mesh"
	"posthouse/transport/queue"
)

// Keys of the view. Numbers are big endian.
const (
	copyPrefix   = "w/c" // origin, queue ID, message ID: a copyRow
	originPrefix = "w/o" // origin: an originRow, while it has any copyRow
)

// record is the meta of a log.KindWaiting record. The body of an opAdd is the message.
type record struct {
	Origin mesh.NodeID `cbor:"1,keyasint"`
	Change change      `cbor:"2,keyasint"`
	// StateIndex is that of the round's hello, and At the holder's Unix time.
	StateIndex uint64 `cbor:"3,keyasint,omitempty"`
	At         int64  `cbor:"4,keyasint,omitempty"`
}

func (r *record) entry(body *log.Draft) (log.Entry, error) {
	meta, err := cbor.Marshal(r)
	return log.Entry{Kind: log.KindWaiting, Meta: meta, Body: body}, err
}

type copyRow struct {
	Key     key     `cbor:"1,keyasint"`
	Digest  uint64  `cbor:"2,keyasint"`
	History history `cbor:"3,keyasint"`
	// Body is the record with the message, and Latest the one with its current recipients.
	Body      log.Ref `cbor:"4,keyasint"`
	Latest    log.Ref `cbor:"5,keyasint"`
	SizeBytes int64   `cbor:"6,keyasint"`
	// StateIndex and At are those of the opAdd.
	StateIndex uint64 `cbor:"7,keyasint"`
	At         int64  `cbor:"8,keyasint"`
	// TakenOverAs is the message's ID in this office's queue, or 0. The row then keeps no record.
	TakenOverAs queue.ID `cbor:"9,keyasint,omitempty"`
}

// originRow sums up the copyRows of one origin.
type originRow struct {
	Rows int    `cbor:"1,keyasint"`
	Sum  uint64 `cbor:"2,keyasint"`
	// Waiting and Bytes omit what was taken over.
	Waiting int   `cbor:"3,keyasint"`
	Bytes   int64 `cbor:"4,keyasint"`
	// StateIndex is that of the last complete round.
	StateIndex uint64 `cbor:"5,keyasint"`
}

// count adds a row, or removes it if sign is -1. A nil row changes nothing.
func (o *originRow) count(row *copyRow, sign int) {
	if row == nil {
		return
	}
	o.Rows += sign
	o.Sum += uint64(sign) * row.Digest
	if row.TakenOverAs == 0 {
		o.Waiting += sign
		o.Bytes += int64(sign) * (row.SizeBytes + copyOverheadBytes)
	}
}

func originKey(prefix string, origin mesh.NodeID) []byte {
	return binary.BigEndian.AppendUint64([]byte(prefix), uint64(origin))
}

func copyKey(origin mesh.NodeID, k key) []byte {
	return append(binary.BigEndian.AppendUint64(originKey(copyPrefix, origin), uint64(k.Queue)), k.Message[:]...)
}

// Store is the engine for the copies at a holder.
type Store struct{ j *journal.Journal }

// Register registers a Store with a journal that has not started yet.
func Register(j *journal.Journal) *Store {
	s := &Store{j}
	j.Register(s, log.KindWaiting)
	return s
}

// Apply implements journal.Engine.
func (s *Store) Apply(rec log.Record, b *kv.Batch, _ bool) error {
	var r record
	if err := cbor.Unmarshal(rec.Meta, &r); err != nil {
		return fmt.Errorf("copy of waiting mail: %w", err)
	}
	if rec.Compacted { // the records that have changed the copy since may be gone
		r.StateIndex = 0
	}
	o, err := s.origin(r.Origin)
	if err != nil {
		return err
	}

	if r.Change.Op == opEnd {
		o.StateIndex = r.StateIndex
	} else if err := s.applyToCopy(rec, &r, &o, b); err != nil {
		return err
	}
	if o.Rows == 0 {
		b.Delete(originKey(originPrefix, r.Origin))
		return nil
	}
	return putRow(b, originKey(originPrefix, r.Origin), &o)
}

func (s *Store) applyToCopy(rec log.Record, r *record, o *originRow, b *kv.Batch) error {
	c := &r.Change
	row, err := s.copy(r.Origin, c.Key)
	if err != nil {
		return err
	}

	o.count(row, -1)
	switch {
	case c.Op == opAdd:
		row = &copyRow{
			Key:        c.Key,
			Digest:     c.Digest,
			History:    c.History,
			Body:       rec.Ref,
			Latest:     rec.Ref,
			SizeBytes:  rec.BodySize,
			StateIndex: r.StateIndex,
			At:         r.At,
		}
	case row == nil:
		return nil
	case c.Op == opUpdate:
		row.Digest = c.Digest
		row.Latest = rec.Ref
	case c.Op == opTakenOver:
		row.TakenOverAs = queue.ID(rec.Seq - 1)
		row.Digest++ // so that the origin's next round has a list
	case c.Op == opDrop:
		b.Delete(copyKey(r.Origin, c.Key))
		return nil
	}
	o.count(row, 1)
	return putRow(b, copyKey(r.Origin, c.Key), row)
}

func putRow(b *kv.Batch, key []byte, row any) error {
	value, err := cbor.Marshal(row)
	if err == nil {
		b.Put(key, value)
	}
	return err
}

// Live implements journal.Keeper.
func (s *Store) Live(mark func(seq uint64, size int64)) error {
	return s.scan([]byte(copyPrefix), nil, func(row *copyRow) bool {
		if row.TakenOverAs == 0 {
			mark(row.Body.Seq, row.SizeBytes)
			mark(row.Latest.Seq, 0)
		}
		return true
	})
}

// Lasting implements journal.Keeper.
func (s *Store) Lasting(log.Kind) bool { return false }

func (s *Store) scan(prefix, from []byte, f func(*copyRow) bool) error {
	var decodeErr error
	err := s.j.View().Scan(prefix, from, func(_, value []byte) bool {
		row := new(copyRow)
		decodeErr = cbor.Unmarshal(value, row)
		return decodeErr == nil && f(row)
	})
	return errors.Join(err, decodeErr)
}

// eachPage calls f with the copies of an origin, oldest first. f may change them.
func (s *Store) eachPage(origin mesh.NodeID, f func([]*copyRow) error) error {
	var from []byte
	for {
		var page []*copyRow
		err := s.scan(originKey(copyPrefix, origin), from, func(row *copyRow) bool {
			page = append(page, row)
			return len(page) < pageCopies
		})
		if err != nil || len(page) == 0 {
			return err
		}
		if err := f(page); err != nil {
			return err
		}
		from = append(copyKey(origin, page[len(page)-1].Key), 0)
	}
}

// copy returns nil if there is no such row.
func (s *Store) copy(origin mesh.NodeID, k key) (*copyRow, error) {
	value, exists, err := s.j.View().Get(copyKey(origin, k))
	if err != nil || !exists {
		return nil, err
	}
	row := new(copyRow)
	return row, cbor.Unmarshal(value, row)
}

// origin returns the zero value if there are no copies.
func (s *Store) origin(id mesh.NodeID) (o originRow, _ error) {
	value, exists, err := s.j.View().Get(originKey(originPrefix, id))
	if err != nil || !exists {
		return o, err
	}
	return o, cbor.Unmarshal(value, &o)
}

func (s *Store) origins() (map[mesh.NodeID]originRow, error) {
	all := map[mesh.NodeID]originRow{}
	var decodeErr error
	err := s.j.View().Scan([]byte(originPrefix), nil, func(k, value []byte) bool {
		var o originRow
		decodeErr = cbor.Unmarshal(value, &o)
		all[mesh.NodeID(binary.BigEndian.Uint64(k[len(originPrefix):]))] = o
		return decodeErr == nil
	})
	return all, errors.Join(err, decodeErr)
}

// transfer returns the envelope and the current recipients of a copy that has not been taken over.
func (s *Store) transfer(row *copyRow) (*queue.Transfer, error) {
	rec, err := s.j.Record(row.Latest)
	if err != nil {
		return nil, err
	}
	var r record
	if err := cbor.Unmarshal(rec.Meta, &r); err != nil {
		return nil, fmt.Errorf("record %d is %w: %w", rec.Seq, log.ErrDamaged, err)
	}
	return queue.DecodeTransfer(r.Change.Transfer)
}

// batch collects records that are written together.
type batch struct {
	j       *journal.Journal
	entries []log.Entry
	bytes   int64
}

const (
	batchBytes   = 1 << 20
	batchRecords = 256
)

// add takes over body, which may be nil, and writes the batch if it is full.
func (b *batch) add(ctx context.Context, r *record, body *log.Draft) error {
	entry, err := r.entry(body)
	if err != nil {
		return err
	}
	b.entries = append(b.entries, entry)
	b.bytes += int64(len(entry.Meta)) + r.Change.SizeBytes
	if b.bytes < batchBytes && len(b.entries) < batchRecords {
		return nil
	}
	return b.flush(ctx)
}

// flush returns when reads see the records. Without bodies, it works on a full disk.
func (b *batch) flush(ctx context.Context) error {
	entries := b.entries
	size := b.bytes
	b.entries = nil
	b.bytes = 0
	if len(entries) == 0 {
		return nil
	}

	admit := b.j.AdmitRemoval
	if slices.ContainsFunc(entries, func(e log.Entry) bool { return e.Body != nil }) {
		admit = b.j.Admit
	}
	err := admit(ctx, size)
	if err == nil {
		return b.j.Append(entries...).Applied(ctx)
	}
	for _, e := range entries {
		if e.Body != nil {
			e.Body.Discard()
		}
	}
	return err
}
