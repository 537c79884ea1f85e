// Package simfs implements an in-memory file system with the failure modes of a real disk. Writes
// go to a volatile cache, a sync makes a file durable, and a new name is durable only once its
// directory is synced. In a crash, each unsynced sector independently survives, is lost or is
// corrupted. Tests can also inject errors and fill the disk. The package is for tests and the
// whole-node simulator; it starts no goroutines and runs in synctest bubbles.
package simfs

import (
	"errors"
	"fmt"
	"os"
	"path"
	"sync"
	"time"
)

// ErrCrashed is returned by every operation on a crashed disk. After returns the disk for the next start.
var ErrCrashed = errors.New("simulated disk: crashed")

// Op is one operation that changes the disk, as the fault hook sees it.
type Op struct {
	N    int    // counts from 1 since New
	Name string // "create", "write", "sync", "truncate", "rename", "remove", "mkdir", "syncdir"
	Path string
	Off  int64 // of a write, or the size of a truncate
	Len  int   // of a write
}

func (o Op) String() string {
	return fmt.Sprintf("%d %s %s @%d+%d", o.N, o.Name, path.Base(o.Path), o.Off, o.Len)
}

// Fault is the result of the hook. The zero value lets the operation succeed.
type Fault struct {
	// Err fails the operation. A failed write keeps half its bytes in the
	// cache; a failed sync drops the dirty data: reads show it until the crash,
	// and no later sync writes it.
	Err error
	// Written makes a failed sync write the data anyway, as when the error concerned other data. The data then survives
	// a crash.
	Written bool
	// Crash stops the disk. The operation reaches only the cache (a sync does nothing), and it and all later ones
	// return ErrCrashed.
	Crash bool
}

// FS is a simulated disk. It is safe for concurrent use.
type FS struct {
	// Hook, if not nil, is called under the disk's lock before every operation that changes the disk. Set it before
	// use.
	Hook func(Op) Fault
	// SyncTime is how long a sync sleeps.
	SyncTime time.Duration
	// WholeSectors makes sector writes atomic, so a crash never garbles one. Not every disk guarantees that, but
	// raft-wal relies on it.
	WholeSectors bool

	mu      sync.Mutex
	ops     int
	crashed bool
	free    int64 // bytes that files may still grow by; -1: no bound
	cur     tree
	durable tree
	pending []nameOp // unsynced directory operations, in order
	locked  map[string]bool
	handles int
	lastOp  *write
}

type tree struct {
	files map[string]*inode
	dirs  map[string]bool
}

// inode is a file's content, both as reads see it and as it is on disk.
type inode struct {
	cur     []byte
	durable []byte
	dirty   map[int64]bool // sectors written since the last sync
}

// write is the last write to a file, for Torn.
type write struct {
	ino *inode
	off int64
	n   int
}

// nameOp is a change to a directory, which becomes durable when the directory is synced.
type nameOp struct {
	dir  string
	do   func(tree)
	path string
	// moved is the old name of a renamed directory. Pending operations inside it become durable first.
	moved string
}

// New returns an empty disk.
func New() *FS {
	t := tree{files: map[string]*inode{}, dirs: map[string]bool{"/": true, ".": true}}
	return &FS{free: -1, cur: t, durable: t.clone(), locked: map[string]bool{}}
}

// SetFree bounds the bytes by which files may still grow; -1: no bound.
func (s *FS) SetFree(n int64) { s.mu.Lock(); s.free = n; s.mu.Unlock() }

// Free returns the bytes by which files may still grow; -1: no bound.
func (s *FS) Free() int64 { s.mu.Lock(); defer s.mu.Unlock(); return s.free }

// SetSyncTime changes SyncTime while the disk is in use.
func (s *FS) SetSyncTime(d time.Duration) { s.mu.Lock(); s.SyncTime = d; s.mu.Unlock() }

// Ops returns how many operations that change the disk took place.
func (s *FS) Ops() int { s.mu.Lock(); defer s.mu.Unlock(); return s.ops }

// Handles counts the files that are open.
func (s *FS) Handles() int { s.mu.Lock(); defer s.mu.Unlock(); return s.handles }

// Files returns the number of files.
func (s *FS) Files() int { s.mu.Lock(); defer s.mu.Unlock(); return len(s.cur.files) }

// Crash stops the disk.
func (s *FS) Crash() { s.mu.Lock(); s.crashed = true; s.mu.Unlock() }

// do counts an operation and calls the hook. s.mu is held.
func (s *FS) do(o Op) (Fault, error) {
	if s.crashed {
		return Fault{}, &os.PathError{Op: o.Name, Path: o.Path, Err: ErrCrashed}
	}
	s.ops++
	o.N = s.ops
	if s.Hook == nil {
		return Fault{}, nil
	}
	f := s.Hook(o)
	if f.Err != nil {
		f.Err = &os.PathError{Op: o.Name, Path: o.Path, Err: f.Err}
	}
	if f.Crash {
		s.crashed = true
		f.Err = &os.PathError{Op: o.Name, Path: o.Path, Err: ErrCrashed}
	}
	return f, nil
}

func fail(op, name string, err error) error { return &os.PathError{Op: op, Path: name, Err: err} }
