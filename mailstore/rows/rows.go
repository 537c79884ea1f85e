// Package rows is a durable key-value store for small data kept alongside mail: calendars,
// contacts, user rules and data published by other offices.
//
// Rows are changed in transactions. Each transaction is one message log record, so it is atomic
// across a crash and is on disk before Update returns. The package does not interpret values.
package rows

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mailstore/journal"
	"posthouse/mailstore/kv"
	"posthouse/mailstore/log"
)

// Bounds of a row.
const (
	MaxKey   = 1 << 10 // bytes of UTF-8
	MaxValue = 4 << 20 // bytes
	// partSize is the largest piece of a value that one row of the view holds.
	partSize = 256 << 10
)

const recordVersion = 1

// maxChanges bounds a transaction. Releases before 1.6 stop at a longer record, although they can write one.
const maxChanges = 1 << 17

// decoding accepts every record that fits in the log.
var decoding, _ = cbor.DecOptions{MaxArrayElements: log.MaxMeta, UTF8: cbor.UTF8DecodeInvalid}.DecMode()

// record is KindRows.
type record struct {
	Version uint8    `cbor:"1,keyasint"`
	Changes []change `cbor:"2,keyasint"`
}

// change sets a row, or removes it when Value is nil.
type change struct {
	_     struct{} `cbor:",toarray"`
	Key   string
	Value []byte
}

// Store holds the rows of a node. It is safe for concurrent use.
type Store struct {
	j       *journal.Journal
	now     func() time.Time
	watches []watch
	urgency func(key string) Urgency // may be nil

	mu       sync.Mutex
	updating map[string]chan struct{} // updates in progress, by space; closed when they end
	held     map[string]bool          // see Hold
}

// New returns a Store on j. It must be called before j is started.
func New(j *journal.Journal, now func() time.Time) *Store {
	s := &Store{j: j, now: now, updating: map[string]chan struct{}{}, held: map[string]bool{}}
	j.Register(s, log.KindRows)
	return s
}

type watch struct {
	prefix string
	f      func(key string, value []byte)
}

// Watch calls f for each changed row under prefix, just before the new value becomes readable. The value is nil for a
// removed row. Watch must be called before the journal is started.
func (s *Store) Watch(prefix string, f func(key string, value []byte)) {
	s.watches = append(s.watches, watch{prefix, f})
}

// Apply implements journal.Engine.
func (s *Store) Apply(rec log.Record, b *kv.Batch, _ bool) error {
	var r record
	if err := decoding.Unmarshal(rec.Meta, &r); err != nil {
		return fmt.Errorf("record of rows: %w", err)
	}
	if r.Version != recordVersion {
		return fmt.Errorf("record of rows has version %d", r.Version)
	}
	// Releases before 1.6 log such a transaction, report its failure and stop. Later records do not rely on it.
	if slices.ContainsFunc(r.Changes, func(c change) bool { return !utf8.ValidString(c.Key) }) {
		return nil
	}
	if err := s.reportUrgency(rec.Seq, r); err != nil {
		return err
	}

	for _, c := range r.Changes {
		for _, w := range s.watches {
			if strings.HasPrefix(c.Key, w.prefix) {
				w.f(c.Key, c.Value)
			}
		}
		old, ok, err := s.j.View().Get(rowKey(c.Key))
		if err != nil {
			return err
		}
		if ok {
			for _, k := range partsOf(c.Key, old) {
				b.Delete(k)
			}
		}
		if c.Value == nil {
			b.Delete(rowKey(c.Key))
			continue
		}
		head, parts := split(c.Value)
		for i, p := range parts {
			b.Put(partKey(c.Key, head, i), p)
		}
		b.Put(rowKey(c.Key), head)
	}
	return nil
}

// Live implements journal.Keeper. No record is live, because the rows hold all data.
func (s *Store) Live(func(uint64, int64)) error { return nil }

// Lasting implements journal.Keeper.
func (s *Store) Lasting(log.Kind) bool { return false }

// epochKey is the key of the row that stores Epoch.
const epochKey = "epoch"

// Renew implements journal.Renewer: it begins a new epoch.
func (s *Store) Renew(ctx context.Context) error {
	return s.Update(ctx, epochKey, func(t *Tx) error {
		old, err := s.Epoch()
		if err != nil {
			return err
		}
		t.Put(epochKey, binary.BigEndian.AppendUint64(nil, max(old+1, uint64(s.now().Unix()))))
		return nil
	})
}

// Epoch returns a number that increases whenever changes that others have seen may have been lost. Callers include it
// in any change counters that they hand out.
func (s *Store) Epoch() (uint64, error) {
	v, err := s.Get(epochKey)
	if err != nil || len(v) != 8 {
		return 0, err
	}
	return binary.BigEndian.Uint64(v), nil
}

// Get returns the value of key, or nil if there is none. The caller must not modify it.
func (s *Store) Get(key string) ([]byte, error) {
	for range 8 {
		head, ok, err := s.j.View().Get(rowKey(key))
		if err != nil || !ok {
			return nil, err
		}
		v, whole, err := s.join(key, head)
		if err != nil || whole {
			return v, err
		}
		// It was replaced between two reads.
	}
	return nil, fmt.Errorf("row %q changes all the time", key)
}

// Scan calls f with the rows whose key starts with prefix, in the order of keys,
// until f returns false. It reads them all before the first call, so use Page for the first few of many.
func (s *Store) Scan(prefix string, f func(key string, value []byte) bool) error {
	return s.scan(prefix, "", "", nil, f)
}

// Range is Scan for the keys in [from, to). An empty to means no upper bound.
func (s *Store) Range(prefix, from, to string, f func(key string, value []byte) bool) error {
	return s.scan(prefix, from, to, nil, f)
}

func (s *Store) scan(prefix, from, to string, over map[string][]byte, f func(key string, value []byte) bool) error {
	type row struct {
		key  string
		head []byte
	}
	var found []row
	err := s.j.View().Scan(rowKey(prefix), rowKey(from), func(k, v []byte) bool {
		key := string(k[len(rowPrefix):])
		if to != "" && key >= to {
			return false
		}
		if !has(over, key) {
			found = append(found, row{key, slices.Clone(v)})
		}
		return true
	})
	if err != nil {
		return err
	}
	if len(over) > 0 {
		for k, v := range over {
			if strings.HasPrefix(k, prefix) && v != nil {
				found = append(found, row{key: k})
			}
		}
		slices.SortFunc(found, func(a, b row) int { return strings.Compare(a.key, b.key) })
	}
	for _, r := range found {
		v := over[r.key]
		if v == nil {
			var whole bool
			if v, whole, err = s.join(r.key, r.head); err != nil {
				return err
			}
			if !whole {
				if v, err = s.Get(r.key); err != nil {
					return err
				}
			}
		}
		if v != nil && !f(r.key, v) {
			return nil
		}
	}
	return nil
}

func has(m map[string][]byte, k string) bool { _, ok := m[k]; return ok }

// Reader is what Store and Tx have in common.
type Reader interface {
	Get(key string) ([]byte, error)
	Scan(prefix string, f func(key string, value []byte) bool) error
}

// Tx is a transaction, which sees its own writes. It is not safe for concurrent use.
type Tx struct {
	s    *Store
	over map[string][]byte // nil: removed

	removal bool
}

// Get is Store.Get.
func (t *Tx) Get(key string) ([]byte, error) {
	if v, ok := t.over[key]; ok {
		return v, nil
	}
	return t.s.Get(key)
}

// Scan is Store.Scan. f may write.
func (t *Tx) Scan(prefix string, f func(key string, value []byte) bool) error {
	return t.s.scan(prefix, "", "", maps.Clone(t.over), f)
}

// Put sets a row. It takes ownership of value.
func (t *Tx) Put(key string, value []byte) {
	if value == nil {
		value = []byte{}
	}
	t.over[key] = value
}

// Delete removes a row, if it exists.
func (t *Tx) Delete(key string) { t.over[key] = nil }

// Removal marks a transaction that also puts rows as a removal, so that it is written even on a full disk.
func (t *Tx) Removal() { t.removal = true }

// Update runs f and atomically writes its changes, unless f returns an error. It returns once they are on disk and
// visible. Updates of one space, such as a user's calendars, are serialized, so f may rely on rows that only updates of
// the same space write.
func (s *Store) Update(ctx context.Context, space string, f func(*Tx) error) error {
	if err := s.lock(ctx, space); err != nil {
		return err
	}
	defer s.unlock(space)
	t := &Tx{s: s, over: map[string][]byte{}}
	if err := f(t); err != nil || len(t.over) == 0 {
		return err
	}
	r, size, puts := record{Version: recordVersion}, int64(64), false
	for _, k := range slices.Sorted(maps.Keys(t.over)) {
		v := t.over[k]
		if err := checkRow(k, v); err != nil {
			return err
		}
		r.Changes = append(r.Changes, change{Key: k, Value: v})
		size += int64(len(k) + len(v) + 8)
		puts = puts || v != nil
	}
	if size > log.MaxMeta || len(r.Changes) > maxChanges {
		return errors.New("a change exceeds the limit of 131,072 rows or 16 MiB")
	}
	meta, err := cbor.Marshal(&r)
	if err != nil {
		return err
	}
	admit := s.j.Admit
	if t.removal || !puts {
		admit = s.j.AdmitRemoval
	}
	if err := admit(ctx, size); err != nil {
		return err
	}
	// Ignore cancellation: the outcome is known only when the log has replied.
	return s.j.Append(log.Entry{Kind: log.KindRows, Meta: meta}).Applied(context.WithoutCancel(ctx))
}

// checkRow refuses a row that a record cannot hold.
func checkRow(key string, value []byte) error {
	if key == "" || len(key) > MaxKey || len(value) > MaxValue {
		return fmt.Errorf("row %.100q with %d bytes is out of bounds", key, len(value))
	}
	if !utf8.ValidString(key) {
		return fmt.Errorf("the key of row %.100q is not valid UTF-8", key)
	}
	return nil
}

// ErrHeld is returned by an Update of a space that is held.
var ErrHeld = errors.New("changes are temporarily unavailable, try again in a moment")

// Hold refuses updates of a space until Release. It waits for an update in progress.
func (s *Store) Hold(ctx context.Context, space string) error {
	if err := s.lock(ctx, space); errors.Is(err, ErrHeld) {
		return nil
	} else if err != nil {
		return err
	}
	s.mu.Lock()
	s.held[space] = true
	s.mu.Unlock()
	s.unlock(space)
	return nil
}

// Release ends Hold.
func (s *Store) Release(space string) { s.mu.Lock(); delete(s.held, space); s.mu.Unlock() }

func (s *Store) lock(ctx context.Context, space string) error {
	for {
		s.mu.Lock()
		c := s.updating[space]
		if s.held[space] {
			s.mu.Unlock()
			return ErrHeld
		}
		if c == nil {
			s.updating[space] = make(chan struct{})
			s.mu.Unlock()
			return nil
		}
		s.mu.Unlock()
		select {
		case <-c:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (s *Store) unlock(space string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.updating[space])
	delete(s.updating, space)
}

// A row's key in the view is "r/" and its own key. A value of more than partSize bytes is stored in parts, under "rp/",
// its key, its hash and a number.
const (
	rowPrefix  = "r/"
	partPrefix = "rp/"
	hashSize   = 16
)

func rowKey(key string) []byte { return []byte(rowPrefix + key) }

func partKey(key string, head []byte, i int) []byte {
	k := append([]byte(partPrefix+key+"\x00"), head[5:5+hashSize]...)
	return append(k, byte(i))
}

// split returns the value of the main row, and any parts. The former is a zero byte and v, or the number of parts, the
// length (4 bytes) and the hash of v.
func split(v []byte) (head []byte, parts [][]byte) {
	if len(v) <= partSize {
		return append([]byte{0}, v...), nil
	}
	for p := range slices.Chunk(v, partSize) {
		parts = append(parts, p)
	}
	h := sha256.Sum256(v)
	head = binary.BigEndian.AppendUint32([]byte{byte(len(parts))}, uint32(len(v)))
	return append(head, h[:hashSize]...), parts
}

func partsOf(key string, head []byte) (keys [][]byte) {
	if len(head) == 0 || head[0] == 0 {
		return nil
	}
	for i := range int(head[0]) {
		keys = append(keys, partKey(key, head, i))
	}
	return keys
}

// join is the inverse of split. whole is false if the value was replaced meanwhile.
func (s *Store) join(key string, head []byte) (v []byte, whole bool, err error) {
	if len(head) == 0 {
		return nil, false, fmt.Errorf("row %q has no value", key)
	}
	if head[0] == 0 {
		return head[1:], true, nil
	}
	for _, k := range partsOf(key, head) {
		p, ok, err := s.j.View().Get(k)
		if err != nil || !ok {
			return nil, false, err
		}
		v = append(v, p...)
	}
	return v, len(v) == int(binary.BigEndian.Uint32(head[1:])), nil
}
