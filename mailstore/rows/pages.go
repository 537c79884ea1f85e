package rows

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Moves and replicas compare a mailbox's rows by a list of names. A list that does not fit in one frame travels in pages, in
// key order. The receiver answers each page with the indexes of the rows that differ, and the sender with their values.

// pageBytes is the size at which a page ends.
const pageBytes = 1 << 20

// Name identifies a row and its value.
type Name struct {
	_   struct{} `cbor:",toarray"`
	Key string
	Sum []byte
}

// Sum returns the Name.Sum of a value.
func Sum(value []byte) []byte {
	sum := sha256.Sum256(value)
	return sum[:12]
}

// Matches reports whether value, which is nil for a missing row, is the named one.
func (n Name) Matches(value []byte) bool { return value != nil && bytes.Equal(Sum(value), n.Sum) }

// AppendNames appends the names of the rows under each prefix.
func (s *Store) AppendNames(names []Name, prefixes ...string) ([]Name, error) {
	for _, prefix := range prefixes {
		err := s.Scan(prefix, func(key string, value []byte) bool {
			names = append(names, Name{Key: key, Sum: Sum(value)})
			return true
		})
		if err != nil {
			return nil, err
		}
	}
	return names, nil
}

// Stream carries values between two offices, each in a frame of bounded size.
type Stream interface {
	Write(v any) error
	Read(v any) error
}

// SendPages sends a list of any length to ReceivePages, with the rows that it requests. It sorts names.
func (s *Store) SendPages(c Stream, names []Name) error {
	slices.SortFunc(names, func(a, b Name) int { return strings.Compare(a.Key, b.Key) })
	for len(names) > 0 {
		n := 0
		for size := 0; n < len(names) && size < pageBytes; n++ {
			size += len(names[n].Key) + len(names[n].Sum)
		}
		if err := s.sendPage(c, names[:n]); err != nil {
			return err
		}
		names = names[n:]
	}
	return c.Write([]Name{})
}

func (s *Store) sendPage(c Stream, page []Name) error {
	if err := c.Write(page); err != nil {
		return err
	}
	var missing []uint
	if err := c.Read(&missing); err != nil {
		return err
	}

	for _, i := range missing {
		if i >= uint(len(page)) {
			return errors.New("the other office requested a row that was not listed")
		}
		value, err := s.Get(page[i].Key)
		if err != nil {
			return err
		}
		if err := c.Write(value); err != nil {
			return err
		}
	}
	return nil
}

// ReceivePages calls set for each row under the prefixes that differs from the sender's list, with nil for one that the sender
// lacks. Once set has returned false, the remaining pages are skipped, which leaves the stream usable. isExact reports that
// the calls of set lead to exactly the listed rows.
func (s *Store) ReceivePages(c Stream, prefixes []string, set func(key string, value []byte) bool) (isExact bool, err error) {
	r := pageReceiver{store: s, stream: c, prefixes: prefixes, set: set}
	for {
		var page []Name
		if err := c.Read(&page); err != nil {
			return false, err
		}
		if err := r.removeUnlisted(page); err != nil {
			return false, err
		}
		if len(page) == 0 {
			return !r.hasChanged && !r.isStopped, nil
		}
		if err := r.fetchMissing(page); err != nil {
			return false, err
		}
	}
}

type pageReceiver struct {
	store    *Store
	stream   Stream
	prefixes []string
	set      func(key string, value []byte) bool

	next       string // the lowest key that no page has covered
	isStopped  bool
	hasChanged bool // a row has changed at the sender since it was listed
}

func (r *pageReceiver) apply(key string, value []byte) {
	r.isStopped = r.isStopped || !r.set(key, value)
}

// removeUnlisted checks a page, and removes the other rows up to its last key. An empty page covers all remaining keys.
func (r *pageReceiver) removeUnlisted(page []Name) error {
	from, to := r.next, ""
	isListed := map[string]bool{}
	for _, name := range page {
		isOwn := slices.ContainsFunc(r.prefixes, func(prefix string) bool { return strings.HasPrefix(name.Key, prefix) })
		if !isOwn || name.Key < r.next {
			return fmt.Errorf("row %.50q is out of order or does not belong to the mailbox", name.Key)
		}
		isListed[name.Key] = true
		r.next = name.Key + "\x00"
		to = r.next
	}

	for _, prefix := range r.prefixes {
		err := r.store.Range(prefix, from, to, func(key string, _ []byte) bool {
			if !isListed[key] {
				r.apply(key, nil)
			}
			return true
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *pageReceiver) fetchMissing(page []Name) error {
	var missing []int
	for i := 0; i < len(page) && !r.isStopped; i++ {
		value, err := r.store.Get(page[i].Key)
		if err != nil {
			return err
		}
		if !page[i].Matches(value) {
			missing = append(missing, i)
		}
	}
	if err := r.stream.Write(missing); err != nil {
		return err
	}

	for _, i := range missing {
		var value []byte
		if err := r.stream.Read(&value); err != nil {
			return err
		}
		r.hasChanged = r.hasChanged || !page[i].Matches(value)
		r.apply(page[i].Key, value)
	}
	return nil
}
