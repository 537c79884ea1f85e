package kv

import (
	"bytes"
	"slices"

	"github.com/google/btree"
)

// row is one operation as the overlay and the memory store keep it.
type row struct {
	key, value []byte
	del        bool
	first      bool // there is no older row with this key
}

func rowLess(a, b row) bool { return bytes.Compare(a.key, b.key) < 0 }

// rowCost is the overhead of a row in bytes. It covers the overlay's tree, and exceeds Badger's estimate (timestamp,
// flags, header).
const rowCost = 32

// generation is a part of the overlay that becomes one commit: the rows of adjacent records, each key once in run and once in
// rows. Apply writes to the last generation under View.mu; the others are immutable.
type generation struct {
	run   []row // immutable, in key order, and older than rows
	rows  *btree.BTreeG[row]
	shot  *btree.BTreeG[row] // clone of rows as they are now, or nil
	bytes int
	seq   uint64 // of the last record in it
}

func newGeneration() *generation { return &generation{rows: btree.NewG(32, rowLess)} }

// minRun is the number of rows from which avoiding the tree is worth starting a generation.
const minRun = 2048

// leadingRun returns the rows at the start of a batch whose keys ascend, and their size, if there are at least minRun. A change
// of many messages has such rows.
func leadingRun(rows []row) (run []row, size int) {
	if len(rows) < minRun {
		return nil, 0
	}
	n := 0
	for ; n < len(rows) && (n == 0 || rowLess(rows[n-1], rows[n])); n++ {
		size += len(rows[n].key) + len(rows[n].value) + rowCost
	}
	if n < minRun {
		return nil, 0
	}
	return rows[:n], size
}

// search returns the index of the first row whose key is at least key, and whether it is equal.
func search(run []row, key []byte) (int, bool) {
	return slices.BinarySearchFunc(run, key, func(r row, key []byte) int { return bytes.Compare(r.key, key) })
}

func (g *generation) len() int { return len(g.run) + g.rows.Len() }

func (g *generation) put(r row) (bytes, rows int) {
	g.shot = nil
	old, had := g.rows.ReplaceOrInsert(r)
	n := len(r.key) + len(r.value) + rowCost
	if had {
		n -= len(old.key) + len(old.value) + rowCost
	} else {
		rows = 1
	}
	if r.del && old.first {
		g.rows.Delete(r)
		n, rows = n-len(r.key)-rowCost, -1
	}
	g.bytes += n
	return n, rows
}

func (g *generation) get(key []byte) (row, bool) {
	if r, ok := g.rows.Get(row{key: key}); ok {
		return r, true
	}
	if i, ok := search(g.run, key); ok {
		return g.run[i], true
	}
	return row{}, false
}

// runIn returns the part of the run in [from, end).
func (g *generation) runIn(from, end []byte) []row {
	first, _ := search(g.run, from)
	last := len(g.run)
	if end != nil {
		last, _ = search(g.run, end)
	}
	return g.run[first:last]
}

// touches reports whether the generation's tree has a row in [from, end).
func (g *generation) touches(from, end []byte) (found bool) {
	g.rows.AscendGreaterOrEqual(row{key: from}, func(r row) bool {
		found = end == nil || bytes.Compare(r.key, end) < 0
		return false
	})
	return found
}

func (g *generation) sorted() []row {
	rs, run := make([]row, 0, g.len()), g.run
	g.rows.Ascend(func(r row) bool {
		i, isReplaced := search(run, r.key)
		if rs, run = append(append(rs, run[:i]...), r), run[i:]; isReplaced {
			run = run[1:]
		}
		return true
	})
	return append(rs, run...)
}

// prefixEnd returns the first key after all that start with prefix; nil: none.
func prefixEnd(prefix []byte) []byte {
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] != 0xff {
			end := bytes.Clone(prefix[:i+1])
			end[i]++
			return end
		}
	}
	return nil
}

// treeIter iterates over an immutable tree in chunks, so that a scan that ends early is cheap. Without a tree, buf is all.
type treeIter struct {
	tree *btree.BTreeG[row]
	end  []byte
	buf  []row
	at   int
	more bool
}

func newTreeIter(t *btree.BTreeG[row], from, end []byte) *treeIter {
	it := &treeIter{tree: t, end: end, buf: make([]row, 0, 8)}
	it.fill(from, false)
	return it
}

func (it *treeIter) fill(from []byte, after bool) {
	n := min(max(8, 4*len(it.buf)), 512)
	it.buf, it.at, it.more = it.buf[:0], 0, false
	it.tree.AscendGreaterOrEqual(row{key: from}, func(r row) bool {
		if after && bytes.Equal(r.key, from) {
			return true
		}
		if it.end != nil && bytes.Compare(r.key, it.end) >= 0 {
			return false
		}
		if len(it.buf) == n {
			it.more = true
			return false
		}
		it.buf = append(it.buf, r)
		return true
	})
}

func (it *treeIter) valid() bool { return it.at < len(it.buf) }
func (it *treeIter) row() row    { return it.buf[it.at] }
func (it *treeIter) next() {
	if it.at++; it.at == len(it.buf) && it.more {
		it.fill(it.buf[it.at-1].key, true)
	}
}

// The remaining methods implement iterator for the memory store.

func (it *treeIter) key() []byte            { return it.row().key }
func (it *treeIter) value() ([]byte, error) { return it.row().value, nil }
func (it *treeIter) err() error             { return nil }
func (it *treeIter) close()                 {}

// merge calls f once for each key in the overlay's layers, which are newest first, and in the committed rows below
// them.
func merge(layers []*treeIter, base iterator, f func(key, value []byte) bool) error {
	for {
		var least []byte
		top := -1 // the newest layer that has the least key; -1: base
		found := base.valid()
		if found {
			least = base.key()
		}
		for i, l := range layers {
			if !l.valid() {
				continue
			}
			if k := l.row().key; !found || bytes.Compare(k, least) < 0 || (top < 0 && bytes.Equal(k, least)) {
				least, top, found = k, i, true
			}
		}
		if !found {
			return base.err()
		}
		if top < 0 {
			val, err := base.value()
			if err != nil {
				return err
			}
			if !f(least, val) {
				return nil
			}
			base.next()
			continue
		}
		r := layers[top].row()
		for _, l := range layers {
			if l.valid() && bytes.Equal(l.row().key, r.key) {
				l.next()
			}
		}
		if base.valid() && bytes.Equal(base.key(), r.key) {
			base.next()
		}
		if !r.del && !f(r.key, r.value) {
			return nil
		}
	}
}
