package election

import (
	"errors"
	"io"
	"io/fs"
	"os"

	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/types"
)

// disk is the file system that FileStorage uses. osDisk is the real one; the tests have one that loses unsynced data.
type disk interface {
	mkdir(dir string) error                    // including missing parents
	read(name string) ([]byte, error)          // a whole file
	create(name string) (file, error)          // truncates an existing file
	open(name string) (file, error)            // an existing file, for reading and writing
	rename(from, to string) error              // a file or a directory
	remove(name string) error                  // a file
	removeAll(dir string) error                // a directory, if it exists
	exists(name string) (bool, error)          // a file or a directory
	list(dir string) (names []string, _ error) // a missing directory is not an error
	sync(dir string) error                     // makes the directory's entries durable
	segments() types.VFS                       // the file system for raft-wal
}

// file is an open file.
type file interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	Sync() error
}

type osDisk struct{}

func (osDisk) mkdir(dir string) error           { return os.MkdirAll(dir, 0o700) }
func (osDisk) read(name string) ([]byte, error) { return os.ReadFile(name) }
func (osDisk) rename(from, to string) error     { return os.Rename(from, to) }
func (osDisk) remove(name string) error         { return os.Remove(name) }
func (osDisk) removeAll(dir string) error       { return os.RemoveAll(dir) }
func (osDisk) segments() types.VFS              { return walfs.New() }
func (osDisk) create(name string) (file, error) {
	return opening(os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600))
}
func (osDisk) open(name string) (file, error) { return opening(os.OpenFile(name, os.O_RDWR, 0)) }

func opening(f *os.File, err error) (file, error) {
	if err != nil {
		return nil, err
	}
	return f, nil
}

func (osDisk) exists(name string) (bool, error) {
	_, err := os.Stat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

func (osDisk) list(dir string) (names []string, _ error) {
	es, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range es {
		names = append(names, e.Name())
	}
	return names, err
}

func (osDisk) sync(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	return d.Sync()
}
