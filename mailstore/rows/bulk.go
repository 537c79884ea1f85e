package rows

import (
	"context"
	"fmt"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mailstore/log"
)

// PutEntry returns a log record that sets one row, for a caller that must write it in one group with
// another engine's record. It bypasses the spaces of Update, so no update may write the key meanwhile.
func PutEntry(key string, value []byte) (log.Entry, error) {
	if len(value) == 0 {
		return log.Entry{}, fmt.Errorf("row %.100q is empty", key)
	}
	if err := checkRow(key, value); err != nil {
		return log.Entry{}, err
	}

	meta, err := cbor.Marshal(&record{Version: recordVersion, Changes: []change{{Key: key, Value: value}}})
	return log.Entry{Kind: log.KindRows, Meta: meta}, err
}

// Page calls f with at most limit rows under prefix, starting at the key from. It returns the key at
// which the next page starts, or "" after the last page. Unlike Scan, it needs memory for one page only.
func (s *Store) Page(prefix, from string, limit int, f func(key string, value []byte) bool) (next string, err error) {
	err = s.j.View().Scan(rowKey(prefix), rowKey(from), func(k, _ []byte) bool {
		if limit--; limit < 0 {
			next = string(k[len(rowPrefix):])
		}
		return next == ""
	})
	if err != nil {
		return "", err
	}
	return next, s.Range(prefix, from, next, f)
}

// BatchRows is how many rows one transaction should remove from a list that has no bound.
const BatchRows = 5000

// DeleteAll removes the rows under the prefixes, except for the keys in keep, in as many updates of space as that takes.
func (s *Store) DeleteAll(ctx context.Context, space string, prefixes []string, keep map[string]bool) error {
	for _, prefix := range prefixes {
		for from := prefix; from != ""; {
			var keys []string
			next, err := s.Page(prefix, from, BatchRows, func(key string, _ []byte) bool {
				if !keep[key] {
					keys = append(keys, key)
				}
				return true
			})
			if err == nil && len(keys) > 0 {
				err = s.Update(ctx, space, func(t *Tx) error {
					for _, key := range keys {
						t.Delete(key)
					}
					return nil
				})
			}
			if err != nil {
				return err
			}
			from = next
		}
	}
	return nil
}
