package rows_test

import (
	"errors"
	"maps"
	"net"
	"strings"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/rows"
	"posthouse/mailstore/rows/rowstest"
)

type stream struct {
	*cbor.Encoder
	*cbor.Decoder
}

func (s stream) Write(v any) error { return s.Encode(v) }
func (s stream) Read(v any) error  { return s.Decode(v) }

func TestPagesCarryOnlyTheDifferences(t *testing.T) {
	from, to := open(t, journaltest.NewDisk(t)), open(t, journaltest.NewDisk(t))
	const n = 2500 // three pages
	prefixes, long := []string{"c/", "a/"}, "a/"+strings.Repeat("k", 1000)
	rowstest.Fill(t, from, long, n, []byte("same"))
	rowstest.Fill(t, to, long, n, []byte("same"))
	update(t, from, func(tx *rows.Tx) {
		tx.Put("c/changed", []byte("new"))
		tx.Put("c/empty", nil)
	})
	want := map[string]string{"a/": "removed", "c/changed": "new", "c/empty": "", "c/last": "removed"}
	for i := range n {
		want[rowstest.Key(long, i)+"+"] = "removed"
	}
	update(t, to, func(tx *rows.Tx) {
		tx.Put("b/other", nil)
		for key := range want {
			tx.Put(key, []byte("old"))
		}
	})
	names, err := from.AppendNames(nil, prefixes...)
	if err != nil {
		t.Fatal(err)
	}

	transfer := func(accepts bool) (got map[string]string, isExact bool) {
		a, b := net.Pipe()
		sent := make(chan error, 1)
		go func() { sent <- from.SendPages(stream{cbor.NewEncoder(a), cbor.NewDecoder(a)}, names) }()
		got = map[string]string{}
		isExact, err := to.ReceivePages(stream{cbor.NewEncoder(b), cbor.NewDecoder(b)}, prefixes, func(key string, value []byte) bool {
			got[key] = string(value)
			if value == nil {
				got[key] = "removed"
			}
			return accepts
		})
		b.Close()
		if err = errors.Join(err, <-sent); err != nil {
			t.Fatal(err)
		}
		return got, isExact
	}

	if got, isExact := transfer(true); !maps.Equal(got, want) || !isExact {
		t.Errorf("%d changes, want %d; exact: %t", len(got), len(want), isExact)
	}
	if got, isExact := transfer(false); len(got) != 1 || isExact {
		t.Errorf("after a refusal: %d changes; exact: %t", len(got), isExact)
	}
	update(t, from, func(tx *rows.Tx) { tx.Delete("c/changed") })
	if got, isExact := transfer(true); got["c/changed"] != "removed" || isExact {
		t.Errorf("a row that was removed after it was listed is %q; exact: %t", got["c/changed"], isExact)
	}
}
