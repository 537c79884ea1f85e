// Package rowstest fills a rows.Store for tests of long lists.
package rowstest

import (
	"fmt"
	"testing"

	"posthouse/mailstore/rows"
)

// ManyRows is more than one transaction can change.
const ManyRows = 132_000

// Key returns the key of the ith row that Fill writes.
func Key(prefix string, i int) string { return fmt.Sprintf("%s%06d", prefix, i) }

// Fill writes n rows with the same value.
func Fill(tb testing.TB, s *rows.Store, prefix string, n int, value []byte) {
	tb.Helper()
	perUpdate := 1 + (1<<20)/(len(prefix)+len(value)+16)
	for first := 0; first < n; first += perUpdate {
		err := s.Update(tb.Context(), prefix, func(t *rows.Tx) error {
			for i := first; i < min(first+perUpdate, n); i++ {
				t.Put(Key(prefix, i), value)
			}
			return nil
		})
		if err != nil {
			tb.Fatal(err)
		}
	}
}

// Count returns the number of rows under a prefix.
func Count(tb testing.TB, r rows.Reader, prefix string) (n int) {
	tb.Helper()
	err := r.Scan(prefix, func(string, []byte) bool {
		n++
		return true
	})
	if err != nil {
		tb.Fatal(err)
	}
	return n
}
