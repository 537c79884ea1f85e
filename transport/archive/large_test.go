package archive

import (
	"context"
	"errors"
	"net"
	"os"
	"testing"

	"posthouse/mailstore/log"
)

// fullFiles is a directory of full archive files, of which only one can be open.
type fullFiles struct {
	log.FS
	log.File
	count  int
	isOpen bool
}

func (f *fullFiles) ReadDir(string) (all []log.FileInfo, _ error) {
	for i := range f.count {
		all = append(all, log.FileInfo{Name: fileName(uint64(1000*i + 1))})
	}
	return all, nil
}

func (f *fullFiles) OpenFile(string) (log.File, error) {
	if f.isOpen {
		return nil, errors.New("too many open files")
	}
	f.isOpen = true
	return f, nil
}

func (f *fullFiles) Close() error {
	f.isOpen = false
	return nil
}

func (f *fullFiles) Stat(string) (log.FileInfo, error) { return log.FileInfo{}, os.ErrNotExist }
func (f *fullFiles) Size() (int64, error)              { return fileSize, nil }

func TestListOfAnArchiveOfTenTerabytes(t *testing.T) {
	fs := &fullFiles{count: 150_000}
	served := make(chan error, 1)
	names, _, err := list(t.Context(), func(context.Context) (net.Conn, error) {
		here, there := net.Pipe()
		go func() { served <- ServeCopy(there, fs, "copy") }()
		return here, nil
	})
	if err = errors.Join(err, <-served); err != nil || len(names) != fs.count {
		t.Errorf("the list has %d of %d files: %v", len(names), fs.count, err)
	}
}
