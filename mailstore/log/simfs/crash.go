package simfs

import (
	"maps"
	"math/rand/v2"
	"slices"
)

// Sector is the unit in which unsynced bytes survive a crash, in bytes.
const Sector = 512

// Mode determines what a crash does to unsynced data.
type Mode int

// The modes.
const (
	LoseAll Mode = iota // none of it survives
	KeepAll             // all of it does
	Random              // the seed decides for each sector, size and name; some sectors are garbled
	Torn                // like KeepAll, but only part of the last write survives
)

func (m Mode) String() string { return [...]string{"lose all", "keep all", "random", "torn"}[m] }

func (t tree) clone() tree {
	return tree{files: maps.Clone(t.files), dirs: maps.Clone(t.dirs)}
}

// Copy returns a disk with the same files, all synced. No file should be open. It does not change s.
func (s *FS) Copy() *FS {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := New()
	out.free, out.WholeSectors = s.free, s.WholeSectors
	for d := range s.cur.dirs {
		out.cur.dirs[d] = true
	}
	for name, ino := range s.cur.files {
		out.cur.files[name] = &inode{cur: slices.Clone(ino.cur), durable: slices.Clone(ino.cur), dirty: map[int64]bool{}}
	}
	out.durable = out.cur.clone()
	return out
}

// After crashes the disk, if it has not crashed yet, and returns the disk that the next start finds. It may be called
// again with another mode or seed.
func (s *FS) After(mode Mode, seed uint64) *FS {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.crashed = true
	return s.image(mode, seed)
}

// Image is After without the crash, for a process that cannot be stopped at that instant. Ignore what it does
// afterward.
func (s *FS) Image(mode Mode, seed uint64) *FS {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.image(mode, seed)
}

func (s *FS) image(mode Mode, seed uint64) *FS {
	rnd := rand.New(rand.NewPCG(seed, uint64(mode)))
	t := s.durable.clone()
	for _, op := range s.pending {
		if mode == KeepAll || mode == Torn || mode == Random && rnd.IntN(2) == 0 {
			op.do(t)
		}
	}
	out := New()
	out.free, out.WholeSectors = s.free, s.WholeSectors
	out.cur.dirs = t.dirs
	copies := map[*inode]*inode{}
	for _, name := range slices.Sorted(maps.Keys(t.files)) {
		ino := t.files[name]
		if copies[ino] == nil {
			b := ino.after(mode, rnd, s.lastOp, s.WholeSectors)
			copies[ino] = &inode{cur: b, durable: slices.Clone(b), dirty: map[int64]bool{}}
		}
		out.cur.files[name] = copies[ino]
	}
	out.durable = out.cur.clone()
	return out
}

// after returns the content that a crash leaves.
func (i *inode) after(mode Mode, rnd *rand.Rand, last *write, wholeSectors bool) []byte {
	if len(i.dirty) == 0 && len(i.cur) == len(i.durable) {
		return slices.Clone(i.durable)
	}
	size := len(i.durable)
	switch {
	case mode == KeepAll || mode == Torn:
		// Data that a failed sync dropped is not dirty, so it is lost in every mode.
		size = len(i.cur)
		if len(i.dirty) == 0 {
			size = len(i.durable)
		}
	case mode == Random:
		lo, hi := min(len(i.cur), len(i.durable)), max(len(i.cur), len(i.durable))
		switch rnd.IntN(4) {
		case 0:
			size = lo
		case 1:
			size = lo + (hi-lo)/2/Sector*Sector
		default:
			size = len(i.cur)
		}
	}
	out := make([]byte, size)
	copy(out, i.durable)
	for off := int64(0); off < int64(size); off += Sector {
		if !i.dirty[off/Sector] {
			continue
		}
		end := min(off+Sector, int64(size))
		keep := mode == KeepAll
		switch mode {
		case Torn:
			keep = last == nil || last.ino != i || off < (last.off+int64(last.n)/2)/Sector*Sector
		case Random:
			switch rnd.IntN(5) {
			case 0:
				for k := off; k < end && !wholeSectors; k++ {
					out[k] = byte(rnd.Uint32())
				}
			case 1, 2:
				keep = true
			}
		}
		if keep {
			clear(out[off:end])
			if off < int64(len(i.cur)) {
				copy(out[off:end], i.cur[off:])
			}
		}
	}
	return out
}
