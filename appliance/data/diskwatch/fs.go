package diskwatch

import (
	"sync/atomic"

	"posthouse/mailstore/log"
)

// Watch returns a file system that times the writes and syncs of disk. Use it only for the data directory: a backup's
// network share may hang without harm to the office.
func (m *Monitor) Watch(disk log.FS) log.FS { return watchedFS{disk, m} }

type watchedFS struct {
	log.FS
	m *Monitor
}

func (d watchedFS) Create(name string) (log.File, error) {
	defer d.m.begin(0)()
	return d.watch(d.FS.Create(name))
}

func (d watchedFS) OpenFile(name string) (log.File, error) { return d.watch(d.FS.OpenFile(name)) }

func (d watchedFS) watch(f log.File, err error) (log.File, error) {
	if err != nil {
		return nil, err
	}
	return &watchedFile{File: f, m: d.m}, nil
}

func (d watchedFS) Rename(from, to string) error {
	defer d.m.begin(0)()
	return d.FS.Rename(from, to)
}

func (d watchedFS) SyncDir(dir string) error {
	defer d.m.begin(0)()
	return d.FS.SyncDir(dir)
}

type watchedFile struct {
	log.File
	m             *Monitor
	unsyncedBytes atomic.Int64
}

func (f *watchedFile) WriteAt(p []byte, off int64) (int, error) {
	f.unsyncedBytes.Add(int64(len(p)))
	defer f.m.begin(int64(len(p)))()
	return f.File.WriteAt(p, off)
}

func (f *watchedFile) Truncate(size int64) error {
	defer f.m.begin(0)()
	return f.File.Truncate(size)
}

func (f *watchedFile) Sync() error {
	defer f.m.begin(f.unsyncedBytes.Swap(0))()
	return f.File.Sync()
}
