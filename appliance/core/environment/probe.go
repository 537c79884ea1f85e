package environment

import (
	"errors"
	"io/fs"
	"path/filepath"

	"posthouse/mailstore/log"
)

// probeDisk implements Environment.ProbeDisk. It overwrites one byte in place, which costs the disk a single block.
func probeDisk(dir string) error {
	name := filepath.Join(dir, "disk-probe")
	f, err := log.Disk{}.OpenFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		f, err = log.Disk{}.Create(name)
	}
	if err != nil {
		return err
	}
	if _, err = f.WriteAt([]byte{'\n'}, 0); err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}
