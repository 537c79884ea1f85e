package environment

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// Files stores a node's small files, such as its identity, join parameters and certificates.
type Files interface {
	// MkdirAll creates a directory and any missing parents.
	MkdirAll(dir string) error
	// Read returns the content of a file. If the file is missing, the error wraps fs.ErrNotExist.
	Read(name string) ([]byte, error)
	// Write replaces a file atomically: after a crash at any point, the file has either its old or
	// its new content in full.
	Write(name string, content []byte, mode fs.FileMode) error
	// Remove deletes a file. A missing file is not an error.
	Remove(name string) error
}

// DiskFiles returns a Files backed by the operating system's file system.
func DiskFiles() Files { return osFiles{} }

// osFiles implements Files on the operating system's file system.
type osFiles struct{}

// MkdirAll implements Files: it creates a directory and any missing parents with mode 0700.
func (osFiles) MkdirAll(dir string) error { return os.MkdirAll(dir, 0o700) }

// Read implements Files: it returns the content of a file.
func (osFiles) Read(name string) ([]byte, error) { return os.ReadFile(name) }

// Remove implements Files: it deletes a file, and returns nil if the file is already missing.
func (osFiles) Remove(name string) error {
	if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Write implements Files: it replaces a file atomically by syncing a temporary file and renaming it.
func (osFiles) Write(name string, content []byte, mode fs.FileMode) (err error) {
	dir := filepath.Dir(name)
	f, err := os.CreateTemp(dir, "."+filepath.Base(name)+"-*")
	if err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	defer func() {
		if err != nil {
			os.Remove(f.Name())
			err = fmt.Errorf("write %s: %w", name, err)
		}
	}()
	if _, err = f.Write(content); err == nil {
		err = f.Chmod(mode)
	}
	if err == nil {
		err = f.Sync()
	}
	if e := f.Close(); err == nil {
		err = e
	}
	if err != nil {
		return err
	}
	if err = os.Rename(f.Name(), name); err != nil {
		return err
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	return d.Sync()
}
