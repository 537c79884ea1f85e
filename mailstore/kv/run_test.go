package kv

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

func openInMemory(t *testing.T, kept *Memory) *View {
	v, err := Open(t.Context(), Options{Memory: true, Kept: kept, Delay: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { v.Close() })
	return v
}

func TestLargeSortedBatchesReadAsAMapDoes(t *testing.T) {
	const keys = 2 * minRun
	key := func(i int) string { return fmt.Sprintf("%05d", i) }
	random, model, kept := rand.New(rand.NewPCG(1, 1)), map[string]string{}, new(Memory)
	v := openInMemory(t, kept)
	for seq := uint64(1); seq <= 60; seq++ {
		var b Batch
		change := func(k string) {
			if random.IntN(4) == 0 {
				b.Delete([]byte(k))
				delete(model, k)
			} else {
				model[k] = fmt.Sprint(seq, "/", b.Len())
				b.Put([]byte(k), []byte(model[k]))
			}
		}
		first := random.IntN(minRun)
		for i := range []int{0, 0, minRun - 1, minRun, minRun + 500}[random.IntN(5)] {
			change(key(first + i))
		}
		for range random.IntN(20) {
			change(key(random.IntN(keys)))
		}
		if err := v.Apply(seq, &b); err != nil {
			t.Fatal(err)
		}
		if seq%10 == 0 {
			if err := v.Flush(t.Context()); err != nil {
				t.Fatal(err)
			}
			if bytes, rows := v.Pending(); bytes != 0 || rows != 0 {
				t.Fatalf("record %d: %d bytes and %d rows are pending after a flush", seq, bytes, rows)
			}
			v.Abort()
			v = openInMemory(t, kept)
		}
		for range 50 {
			k := key(random.IntN(keys))
			if got, ok, err := v.Get([]byte(k)); err != nil || ok != (model[k] != "") || string(got) != model[k] {
				t.Fatalf("record %d: Get(%s) = %q, %v, %v; want %q", seq, k, got, ok, err, model[k])
			}
		}
		prefix, from := key(random.IntN(keys))[:random.IntN(4)], key(random.IntN(keys))[:random.IntN(6)]
		var got, want []string
		for _, k := range slices.Sorted(maps.Keys(model)) {
			if strings.HasPrefix(k, prefix) && k >= from {
				want = append(want, k+"="+model[k])
			}
		}
		err := v.Scan([]byte(prefix), []byte(from), func(k, value []byte) bool {
			got = append(got, string(k)+"="+string(value))
			return true
		})
		if err != nil || !slices.Equal(got, want) {
			t.Fatalf("record %d: Scan(%q, %q) has %d rows that differ from the model's %d: %v", seq, prefix, from, len(got), len(want), err)
		}
	}
}

func TestLargeSortedBatchBypassesTheTree(t *testing.T) {
	v := openInMemory(t, nil)
	var b Batch
	for i := range minRun {
		b.Put(fmt.Appendf(nil, "m%05d", i), nil)
	}
	b.Put([]byte("folder"), nil)
	if err := v.Apply(1, &b); err != nil {
		t.Fatal(err)
	}
	v.mu.RLock()
	defer v.mu.RUnlock()
	if got := v.gens[0].rows.Len(); got != 1 {
		t.Errorf("%d rows in the tree, want 1", got)
	}
}
